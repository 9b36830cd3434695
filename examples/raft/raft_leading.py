"""The scenes of a random history in which the real peer sends the requests."""

from typing import Final

from raft_cast import end_of
from raft_following import Following
from raft_helpers import ELECTION_WITHIN, POLL
from raft_messages import AppendEntries, InstallSnapshot, RequestVote
from raft_stage import REAL, Call, PeerRequest

ROUND: Final = 0.12
"""Seconds in which a leader usually calls each follower."""
PROMPT: Final = 0.08
"""Every design still waits for a reply after this many seconds."""
SNAPSHOT_EVERY: Final = 4


class Leading:
    """The real peer as a candidate and a leader. Messages that a scene leaves on their way arrive in later ones."""

    def __init__(self, following: Following) -> None:
        self.following, self.play = following, following.play
        self.cast, self.referee, self.cluster = self.play.cast, self.play.referee, self.play.cluster
        self.too_few: list[str] = []
        """With the real peer, they are one short of a majority."""
        self.enough: list[str] = []
        self.straggler = ""
        """A peer that is not among `enough`."""

    # --- scenes ------------------------------------------------------------------------------------------------------

    async def loses_an_election(self) -> None:
        """Too few votes come. The next played leader may have the same term."""
        await self._campaign()
        await self.play.connect_for(self.too_few, 2 * ROUND)

    async def is_refused_as_a_candidate(self) -> None:
        """The replies to its requests for votes have a higher term."""
        await self._campaign()
        await self._depose(RequestVote)

    async def is_cut_off_as_a_leader(self) -> None:
        """All get its last entries, but their replies come only in its next election, or after that."""
        await self._lead()
        await self._leave_uncommitted()
        self.play.receive(lambda _: True)

    async def is_refused_as_a_leader(self) -> None:
        """The replies to its entries have a higher term."""
        await self._lead()
        await self._leave_uncommitted()
        await self._depose(AppendEntries)

    async def repairs_a_straggler(self) -> None:
        """It can commit only with a peer that has missed many entries. With a disk, it dies right afterwards."""
        await self._lead()
        await self._leave_behind()
        await self._leave_uncommitted()
        if self.play.has_disk:
            self.play.slow_down()
        await self._commit([*self.too_few, self.straggler])
        if self.play.has_disk:
            await self.play.restart()

    async def has_its_snapshot_refused(self) -> None:
        """The replies to its snapshot have a higher term."""

        def is_snapshot(call: Call) -> bool:
            return call.puppet == self.straggler and isinstance(call.request, InstallSnapshot)

        def is_due() -> bool:
            return any(map(is_snapshot, self.play.calls)) or self.cast.logs[self.straggler] == self.referee.log

        await self._lead()
        await self._leave_behind()
        await self.play.connect([self.straggler], is_due, f"{REAL} to send {self.straggler} a snapshot (rule D2)")
        await self._depose(InstallSnapshot)

    # --- their parts -------------------------------------------------------------------------------------------------

    async def _campaign(self) -> None:
        async def has_begun() -> bool:
            await self.following.old_requests()
            await self.play.look()
            return self.referee.state.role == "candidate" and self.referee.state.term > self.cast.term

        await self.following.catch_up()
        # The oldest log comes first, so that the new leader has to repair it before it has committed anything.
        by_log = sorted(self.cast.names, key=lambda name: end_of(self.cast.logs[name]))
        *self.enough, self.straggler = by_log[: self.cast.majority]
        self.too_few = self.enough[:-1]
        what = f"{REAL} to start an election. Requests of old terms must not restart its timer (rule A4)"
        await self.cluster.until(has_begun, ELECTION_WITHIN, what, 2 * POLL)
        await self.play.submit()
        await self.play.listen()

    async def _lead(self) -> None:
        """Let a bare majority elect the real peer. Then let changing groups of peers answer it."""
        play, random = self.play, self.play.random
        await self._campaign()
        what = f"{REAL} to lead with the votes of {' and '.join(self.enough)} (rule A1)"
        await play.connect(self.enough, lambda: self.referee.state.role == "leader", what)
        await self.following.old_requests()
        for names in self.too_few, random.sample(self.cast.names, 2), self.cast.names:
            for _ in range(random.randint(0, 2)):
                await play.submit()
            await play.connect_for(names, ROUND if names is self.too_few else ROUND / 2)
            if random.random() < 0.5:
                await self.following.ask_for_second_vote()

    async def _commit(self, names: list[str]) -> None:
        index = await self.play.submit()
        what = f"{REAL} to commit and apply index {index}, while {' and '.join(names)} answer (rules B5 and B7)"
        await self.play.connect(names, lambda: self.play.applied >= index, what)

    async def _leave_uncommitted(self) -> None:
        await self.play.submit()
        await self.play.connect_for(self.too_few, ROUND)

    async def _leave_behind(self) -> None:
        """Commit enough entries for a snapshot, and lose the requests to the straggler."""
        for _ in range(SNAPSHOT_EVERY):
            await self.play.submit()
        await self._commit(self.enough)
        self.play.calls = [call for call in self.play.calls if call.puppet != self.straggler]

    async def _depose(self, kind: type[PeerRequest]) -> None:
        """Show a higher term only in replies to one kind of request. A reply that was late may be ignored."""
        play, cluster, referee = self.play, self.cluster, self.referee
        await play.answer(lambda call: call.request.term < referee.state.term)
        self.cast.adopt(term := referee.state.term + 100)
        was_prompt, previous, end = False, 0.0, cluster.now() + ELECTION_WITHIN
        while referee.state.term < term and (began := cluster.now()) < end:
            await play.listen()
            if not was_prompt and cluster.now() > previous + PROMPT / 2:
                play.calls.clear()  # wait for a fresh request
            elif await play.answer(lambda call: isinstance(call.request, kind)):
                was_prompt |= cluster.now() < previous + PROMPT
            previous = began
            await cluster.sleep(POLL / 2)
        is_ignored = was_prompt and referee.state.term < term
        referee.require(not is_ignored, "A3", f"ignores the higher term {term} in the replies to {kind.__name__}")
        referee.require((referee.state.role, referee.state.term) != ("candidate", term), "A3", "is still a candidate")
        await self.following.old_requests()
        if play.has_disk:
            await play.restart()
