"""Three replicas on Paxos as the stage of a sweep, whatever service they offer."""

from abc import ABC, abstractmethod
from collections.abc import Coroutine, Sequence
from typing import Any, Final

from lab2_parameters import allow_for_long_pauses

from labs.testing import Cluster, Episode, Routine, Stage, Step

SOON: Final = 0.4
"""Seconds to wait for an answer from a majority. It may first have to notice that its leader is stalled."""
MOMENT: Final = 0.015
"""Seconds that a request gets to reach a server that probably cannot answer it."""
CLERK: Final = "ck-1"
"""The clerk whose steps are swept. It knows all replicas, and asks the first."""

Operation = Coroutine[Any, Any, object]


class Replicas(Stage, ABC):
    """The replicas, `CLERK`, and for each replica a clerk that knows only this one."""

    def __init__(self, cluster: Cluster, names: Sequence[str]) -> None:
        super().__init__(cluster)
        allow_for_long_pauses(cluster)
        self.names = names
        self.swept_clerk = CLERK
        self.at = {name: f"ck-at-{name}" for name in names}
        self._restarted = ""

    @abstractmethod
    async def start_clerk(self, name: str, servers: Sequence[str]) -> None:
        """Start a clerk that knows these replicas."""

    @abstractmethod
    def change(self, clerk: str) -> Operation:
        """Return a change whose result depends on its order with the swept operation."""

    @abstractmethod
    def look(self, clerk: str) -> Operation:
        """Return an operation that reads what all changes have done."""

    async def start_clerks(self, last: int) -> None:
        """Start the clerks. The replica with the number `last` makes the last change, so it may be the leader."""
        known = {self.swept_clerk: self.names} | {clerk: [name] for name, clerk in self.at.items()}
        await self.cluster.gather(*(self.start_clerk(*each) for each in known.items()))
        self.confine(self.swept_clerk, self.names[0])
        last_clerk = self.at[self.names[last]]
        writers = [last_clerk, self.swept_clerk]
        if last > 0:
            writers.append(last_clerk)
        for clerk in writers:
            await self.write(clerk)
            await self.finish_all()
        await self.cluster.sleep(MOMENT)  # the others hear of the decision

    def role(self, name: str) -> str:
        return name if name in (self.swept_clerk, self.names[0]) else "a peer" if name in self.names else ""

    def callee_role(self, caller: str, callee: str) -> str:
        """A leader may ask only the replica that has answered soonest."""
        return "the others" if caller in self.names[1:] else self.role(callee)

    def group(self, name: str) -> Sequence[str]:
        return self.names if name in self.names else ()

    def weight(self, episode: Episode, is_routine: bool) -> float:
        is_clerks = episode.step.caller == self.swept_clerk
        if episode.meanwhile == self.a_rival_answers_with_the_slow_servers_vote.__name__:
            is_useful = episode.trap == "held" and not is_clerks and not is_routine  # a server that stalls cannot vote
            return 4.0 if is_useful else 0.0
        if is_routine:
            return 0.1
        if episode.is_outage and episode.step.is_reply:
            return 100.0  # the request was executed, but the caller does not know that
        if is_clerks:
            return 0.1 if episode.trap == "held" else 0.6
        return 1.0

    def is_needed(self, step: Step) -> bool:
        return step.caller == self.names[0]

    @property
    def meanwhiles(self) -> list[Routine]:
        """All that can happen while a step is stopped."""
        return [
            self.others_write_and_read,
            self.the_clerk_reads_elsewhere,
            self.the_clerk_writes_elsewhere_and_returns,
            self.the_clerk_restarts,
            self.many_requests_pile_up,
            self.a_rival_answers_and_is_cut_off,
            self.a_rival_answers_with_the_slow_servers_vote,
        ]

    @property
    def restarts(self) -> list[Routine]:
        """Further meanwhiles, in which a replica loses its memory. One sweep of each suite has them."""
        return [self.the_slow_server_restarts, self.a_rival_answers_and_its_voter_restarts]

    @property
    def crashes(self) -> list[Routine]:
        """Further meanwhiles for replicas with disks. A crash loses all that was not synced."""
        return [
            self.the_sender_crashes,
            self.the_receiver_crashes,
            self.all_servers_crash,
            self.the_peers_crash_and_go_on_alone,
            self.a_rival_answers_and_its_voter_crashes_twice,
        ]

    @property
    def voters(self) -> list[str]:
        """The replicas that have not lost their memory."""
        return [name for name in self.names if name != self._restarted]

    async def write(self, clerk: str, within: float = 0) -> bool:
        """Begin a change, if the clerk is free. Return whether it is answered in time."""
        return self.is_free(clerk) and await self.attempt(clerk, self.change(clerk), "a change", within)

    async def read(self, clerk: str, within: float = 0) -> bool:
        """Like `write`, for an operation that only reads."""
        return self.is_free(clerk) and await self.attempt(clerk, self.look(clerk), "a read", within)

    @property
    def _cast(self) -> tuple[str, str, str]:
        """The replica whose step is stopped, and the two others."""
        assert self.caught
        ends = (self.stalled, self.caught.src, self.caught.dst)
        slow = next(name for name in ends if name in self.names)
        rival, witness = (name for name in self.names if name != slow)
        return slow, rival, witness

    # --- meanwhile ---------------------------------------------------------------------------------------------------

    async def others_write_and_read(self) -> None:
        """Make a change at another replica, and read at the two others.

        Catches: a replica that skips or repeats an operation, or answers from an old state, when another operation
        takes its instance.
        """
        slow, rival, witness = self._cast
        await self.write(self.at[rival], SOON)
        await self.read(self.at[witness], SOON)
        await self.read(self.at[slow], MOMENT)

    async def the_clerk_reads_elsewhere(self) -> None:
        """Let the clerk turn to the other replicas, and read there. Then others write and read.

        Catches: a repeated request that takes effect twice; a read that is answered with the result of an earlier
        request.
        """
        await self._go_elsewhere()
        await self.read(self.swept_clerk, SOON)
        await self.others_write_and_read()

    async def the_clerk_writes_elsewhere_and_returns(self) -> None:
        """Let the clerk turn to the other replicas and make another change there. Then it reads at the slow one.

        Catches: an old request that takes effect after a newer one of its clerk; a request that is answered with the
        result of an earlier one.
        """
        slow, rival, _ = self._cast
        await self._go_elsewhere()
        await self.write(self.at[rival], SOON)
        await self.write(self.swept_clerk, SOON)
        self.confine(self.swept_clerk, slow)
        await self.read(self.swept_clerk, 3 * MOMENT)

    async def the_clerk_restarts(self) -> None:
        """Restart the clerk, and let it make a change at the other replicas. Then others write and read.

        Catches: a restarted clerk whose new requests are mistaken for those from before its restart.
        """
        self.abandon(self.swept_clerk)
        await self._restart(self.swept_clerk)
        await self._go_elsewhere()
        await self.write(self.swept_clerk, SOON)
        await self.others_write_and_read()

    async def the_slow_server_restarts(self) -> None:
        """Restart the replica whose step is stopped, without its memory. Then others write and read.

        Catches: a replica that votes although it has lost its memory, or that the others go on waiting for.
        """
        self._restarted = self._cast[0]
        await self._restart(self._restarted)
        await self.release()
        await self.others_write_and_read()

    async def many_requests_pile_up(self) -> None:
        """Send the slow replica more requests, while the others get six changes.

        Catches: a replica that takes another operation for its own, or that loses or repeats a waiting one while it
        catches up.
        """
        slow, rival, witness = self._cast
        await self.write(self.at[slow], MOMENT)
        self.hang_up(self.swept_clerk)
        await self.cluster.sleep(3 * MOMENT)
        for name in 3 * (rival, witness):
            await self.write(self.at[name], SOON)

    async def a_rival_answers_and_is_cut_off(self) -> None:
        """Let the two other replicas make a change, and cut its proposer off before it can announce the decision.

        Catches: a message from an old ballot that replaces a decided operation; a replica that applies what it proposed
        instead of what was decided.
        """
        await self._change_unannounced()
        await self._go_on_without_the_rival()

    async def a_rival_answers_with_the_slow_servers_vote(self) -> None:
        """Like `a_rival_answers_and_is_cut_off`, but the second vote comes from the slow replica.

        Catches: a proposer that goes on with its old ballot as if its own acceptor had not promised a higher one since.
        """
        await self._change_unannounced(by_slow_server=True)
        await self._go_on_without_the_rival()

    async def a_rival_answers_and_its_voter_restarts(self) -> None:
        """Let the two other replicas make a change. Cut its proposer off, and restart the voter without its memory.

        Catches: a replica that votes, or answers from its empty state, although it has lost its memory.
        """
        slow, _, self._restarted = self._cast
        await self._change_unannounced()
        await self._restart(self._restarted)
        await self.release()
        await self.read(self.at[slow], 3 * MOMENT)
        await self.read(self.at[self._restarted], MOMENT)

    async def the_sender_crashes(self) -> None:
        """Crash the sender of the stopped message. Then others write and read.

        Catches: a message that is sent before the sync that it relies on.
        """
        await self.crash(self.ends_with_disks()[0])
        await self.release()
        await self.others_write_and_read()

    async def the_receiver_crashes(self) -> None:
        """Crash the receiver of the stopped message. Then others write and read.

        Catches: a restarted replica that has forgotten a promise, a vote or an executed request.
        """
        await self.crash(self.ends_with_disks()[1])
        await self.others_write_and_read()

    async def all_servers_crash(self) -> None:
        """Crash all replicas, and let two of them go on without the slow one.

        Catches: an answer before a majority has synced; a vote or an executed request that a restarted replica has
        forgotten.
        """
        await self._crash_and_go_on_without_the_slow_server(*self.names)

    async def the_peers_crash_and_go_on_alone(self) -> None:
        """Crash the two other replicas, and let them go on without the slow one.

        Catches: a promise or a vote that is sent before its sync, or that is not read back from the disk.
        """
        await self._crash_and_go_on_without_the_slow_server(*self._cast[1:])

    async def a_rival_answers_and_its_voter_crashes_twice(self) -> None:
        """Let the two other replicas make a change. Cut its proposer off, and crash the voter twice.

        Catches: a promise or a vote that is not synced, or that is missing in a snapshot.
        """
        slow, _, witness = self._cast
        await self._change_unannounced()
        await self.crash_twice(witness)
        await self.release()
        await self.is_answered(self.swept_clerk, SOON)
        await self.read(self.at[slow], SOON)

    async def go_on(self) -> None:
        await self.others_write_and_read()

    async def crash_twice(self, *names: str) -> None:
        """Crash replicas twice. Many read their log after the first crash, and a snapshot of it after the second."""
        await self.crash(*names)
        await self.cluster.sleep(3 * MOMENT)
        await self.crash(*names)

    async def _crash_and_go_on_without_the_slow_server(self, *names: str) -> None:
        """The stopped step may still lead to an answer. The two others must then know the change from their disks."""
        slow, *others = self._cast
        self.cluster.partition([slow], others)
        await self.crash(*names)
        await self.release()
        await self.is_answered(self.swept_clerk, MOMENT)
        await self.others_write_and_read()

    async def _go_on_without_the_rival(self) -> None:
        slow, _, witness = self._cast
        await self.release()
        await self.is_answered(self.swept_clerk, SOON)
        for name in slow, witness:
            await self.read(self.at[name], SOON)

    async def _restart(self, name: str) -> None:
        await self.cluster.kill(name)
        await self.cluster.restart(name)

    async def _go_elsewhere(self) -> None:
        """Let the clerk give up on its server, and repeat its request at the others."""
        self.confine(self.swept_clerk, *self._cast[1:])
        await self.is_answered(self.swept_clerk, SOON)

    async def _change_unannounced(self, by_slow_server: bool = False) -> None:
        """Let the rival make a change with a bare majority, and cut it off before it can announce the decision.

        The other vote comes from the third server, or else from the slow one.
        """
        slow, rival, witness = self._cast
        voter, unaware = (slow, witness) if by_slow_server else (witness, slow)

        async def is_done() -> bool:
            return self.is_free(self.at[rival])

        self.cluster.partition([unaware], [rival])
        await self.write(self.at[rival])
        news = await self.in_rounds([rival], self.names, is_done)
        self.cluster.partition([rival], [voter])
        news.drop()

    # --- afterwards --------------------------------------------------------------------------------------------------

    async def check(self) -> None:
        """End all faults, wait for all operations, and read at each replica. One that has restarted need not answer."""
        await self.heal()
        if self._restarted:
            await self.is_answered(self.at[self._restarted], 3 * MOMENT)
            self.abandon(self.at[self._restarted])
            self.confine(self.swept_clerk, *self.voters)
        await self.finish_all()
        self.repeat()
        for name in self.voters:
            await self.read(self.at[name])
            await self.finish_all()
