"""A Paxos peer that knows which of its changes are on the disk. The package's docstring explains the rules."""

from dataclasses import dataclass, field
from typing import Final

from lab2_kvpaxos.durable.messages import Disks, Entry, Image, Memory, Recall, Votes
from lab2_kvpaxos.paxos.core import DECIDED, NO_BALLOT, UNTOLD, Peer, owner
from lab2_kvpaxos.paxos.messages import Abstained, Accepted, Rejected

UNKNOWN: Final = 2**62


@dataclass
class Changes:
    """Changes that must still be written. The fields mean the same as in `Entry`."""

    accepted: dict[int, tuple[int, bytes]] = field(default_factory=dict)
    chosen: list[int] = field(default_factory=list)
    learned: list[tuple[int, bytes]] = field(default_factory=list)


class DurablePeer(Peer):
    """The state of a peer with a disk.

    Every start except the first begins as if the disk had been lost.
    """

    def __init__(self, me: int, size: int, lives: int = 0) -> None:
        super().__init__(me, size, lives)
        self.disks: Disks = [0] * size
        self.disks[me] = lives
        self.lost_up_to = UNKNOWN if lives else -1
        """The highest instance that the application may have been done with when the disk was lost."""
        self.finished = self.done[me]
        """The last instance that the application is done with. `done[me]` is updated when the decisions are durable."""
        self._changes = Changes()
        self._remembered: dict[int, int] = {}
        """The peers that have sent their memory, each with its own entry in `disks` at that time."""

    # --- what the disk needs -----------------------------------------------------------------------------------------

    def accept(self, ballot: int, seq: int, value: bytes) -> Accepted | Rejected | Abstained:
        """Answer an Accept. Before sending the answer, write the next entry to the disk."""
        reply = super().accept(ballot, seq, value)
        if self.accepted.get(seq) == (ballot, value):
            self._changes.accepted[seq] = (ballot, value)
        return reply

    def vote_from(self, peer: int, ballot: int, seq: int) -> None:
        """Count a vote. This peer's own vote counts only when it is on the disk: see `written`."""
        if peer != self.me:
            super().vote_from(peer, ballot, seq)

    def learn(self, seq: int, value: bytes, ballot: int = NO_BALLOT) -> None:
        """Store a decided value."""
        if self.is_open(seq):
            if self.accepted.get(seq, (NO_BALLOT, None))[1] == value:
                self._changes.chosen.append(seq)
            else:
                self._changes.learned.append((seq, value))
        super().learn(seq, value, ballot)

    @property
    def has_changed(self) -> bool:
        """Whether there is something to write."""
        return self._changes != Changes() or self.finished > self.done[self.me]

    def take_changes(self) -> Entry:
        """Return what has changed since the last call."""
        changes, self._changes = self._changes, Changes()
        accepted = [(seq, ballot, value) for seq, (ballot, value) in changes.accepted.items()]
        return self._entry(accepted, changes.chosen, changes.learned)

    def take_all(self) -> Entry:
        """Return everything that this peer knows, including what has changed since the last call of `take_changes`."""
        self._changes = Changes()
        accepted = [(seq, ballot, value) for seq, (ballot, value) in self.accepted.items()]
        return self._entry(accepted, [], [*self.decided.items()])

    def _entry(self, accepted: Votes, chosen: list[int], learned: list[tuple[int, bytes]]) -> Entry:
        done = [*self.done]
        done[self.me] = max(done[self.me], self.finished)
        return Entry(self.promised, done, self.disks, accepted, chosen, learned)

    def written(self, entry: Entry) -> None:
        """Record that an entry is on the disk.

        This peer's own votes count only from now on. The other peers may now learn which instances this peer is done
        with.
        """
        self.merge_done(entry.done)
        for seq, ballot, _ in entry.accepted:
            if owner(ballot) == self.me:
                super().vote_from(self.me, ballot, seq)

    def restore(self, image: Image, entries: list[Entry]) -> None:
        """Restore the state from the disk. Call `merge_done` when the application has applied the decisions."""
        for entry in (image.entry, *entries):
            self.promised, self.disks, self.finished = entry.promised, entry.disks, entry.done[self.me]
            self.accepted.update((seq, (ballot, value)) for seq, ballot, value in entry.accepted)
            for seq in entry.chosen:
                self.learn(seq, self.accepted[seq][1])
            for seq, value in entry.learned:
                self.learn(seq, value)
        self.highest = max(self.highest, *self.accepted, *entry.done)
        self.lost_up_to = image.lost_up_to
        self.lost_memory = False

    # --- lost disks --------------------------------------------------------------------------------------------------

    def hear_of_disks(self, disks: Disks) -> None:
        """Record which peers have lost their disks.

        This peer may have counted votes and promises that were lost with such a disk. So this peer needs another
        ballot.
        """
        newest = [*map(max, disks, self.disks, strict=True)]
        if newest != self.disks:
            self.disks = newest
            self.change_ballot(NO_BALLOT)

    def what_to_recall(self) -> Recall:
        """Return the request for everything that this peer has not taken over yet."""
        accepted = [(seq, ballot) for seq, (ballot, _) in self.accepted.items()]
        return Recall([*self.decided], self.disks, accepted, self.minimum)

    def recall(self, request: Recall) -> Memory | Abstained:
        """Answer a peer that has lost its disk. Leave out the values that it has, so that the others fit.

        Before sending the answer, write the next entry to the disk.
        """
        if self.lost_memory:
            return Abstained(self.done)
        self.hear_of_disks(request.disks)
        known = {seq for seq, ballot in request.accepted if seq in self.accepted and self.accepted[seq][0] <= ballot}
        report = self._report(request.first, {*self.decided}, skip={*known, *request.known})
        return Memory(self.promised, report, self.highest, self.disks, self.done)

    def remember(self, peer: int, memory: Memory) -> bool:
        """Take over what another peer remembers. Return whether this peer now knows enough to vote again.

        If the memory is too long for one message, the caller must ask again for the rest.
        """
        self.merge_done(memory.done)
        self.hear_of_disks(memory.disks)
        self.promised = max(self.promised, memory.promised)
        self.highest = max(self.highest, memory.highest, *memory.done)
        for seq, ballot, value in memory.accepted:
            if ballot == DECIDED:
                self.learn(seq, value)
            elif ballot != UNTOLD and self.is_open(seq):
                self.accepted[seq] = max(self.accepted.get(seq, (NO_BALLOT, b"")), (ballot, value))
        if not any(ballot == UNTOLD and self.is_open(seq) for seq, ballot, _ in memory.accepted):
            self._remembered[peer] = memory.disks[peer]
        valid = [peer for peer, disk in self._remembered.items() if disk == self.disks[peer]]
        return len(valid) >= self.quorum
