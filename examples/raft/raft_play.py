"""Carry messages between the played peers and the real one, and show each message and each state to the referee."""

import asyncio
from collections.abc import Callable, Collection
from typing import Final

from raft_cast import Cast, PlayedReply, digest
from raft_helpers import POLL
from raft_messages import Entry
from raft_referee import PeerReply, Referee
from raft_stage import REAL, Call, PeerRequest, Stage

from labs.testing import ANSWER_WITHIN, DiskFaults

SLUGGISH: Final = DiskFaults(delay=0.015, loses_unsynced=True)
"""With this disk, the test can act before a save has ended."""


class Play:
    """The network of a random history. It uses only what the steps up to `step` have built."""

    def __init__(self, stage: Stage, step: str) -> None:
        self.stage, self.cluster, self.random = stage, stage.cluster, stage.cluster.random_of(step)
        self.has_log, self.has_disk, self.has_snapshots = step >= "B", step >= "C", step >= "D"
        self.cast = Cast(stage.puppets, self.random)
        self.referee = Referee(self.cast, self.has_log)
        self.calls: list[Call] = []
        """The requests of the real peer that are on their way."""
        self.replies: list[tuple[Call, PlayedReply]] = []
        """The replies to it that are on their way."""
        self._heard = dict.fromkeys(stage.puppets, 0)

    async def look(self) -> None:
        """Check the real peer's state."""
        self.referee.on_state(await self.stage.group.state(REAL))

    async def listen(self) -> None:
        """Check the real peer's state, its new requests, and its machine."""
        new = [call for call in await self.stage.calls() if call.number >= self._heard[call.puppet]]
        await self.look()
        for call in new:
            self._heard[call.puppet] += 1
            self.referee.on_call(call)
        self.calls += new
        await self._check_machine()

    @property
    def applied(self) -> int:
        """The index that the machine had reached at the last `listen`."""
        return self.stage.group.watch.reached.get(REAL, 0)

    async def _check_machine(self) -> None:
        group, before = self.stage.group, self.applied
        await group.look()
        if self.applied not in (0, before):
            is_right = group.watch.digest(self.applied) == digest(self.referee.may_commit[: self.applied])
            rules = "B1 or D2" if self.has_snapshots else "B1"
            self.referee.require(is_right, rules, f"applied something up to index {self.applied} that is not committed")

    def slow_down(self) -> None:
        """Make the disk slow until the next restart."""
        self.cluster.disturb_disk(REAL, SLUGGISH)

    async def restart(self) -> None:
        """Kill the real peer, which loses all that is not synced, and start it again."""
        await self.stage.crash()
        self.referee.on_state(await self.stage.group.state(REAL), has_restarted=True)

    # --- requests to the real peer -----------------------------------------------------------------------------------

    async def send(self, request: PeerRequest) -> None:
        """Send a request, and check its reply and its effect."""
        reply = await self._call(request)
        self.referee.on_effect(request, reply, await self.stage.group.state(REAL))

    async def send_together(self, first: PeerRequest, second: PeerRequest, is_cut_short: bool) -> None:
        """Send a request while the peer saves another. Restart it after both replies, or after the earlier one."""
        self.slow_down()
        tasks = [self.cluster.spawn(self._call(first))]
        await self.cluster.sleep(SLUGGISH.delay / 2)
        tasks.append(self.cluster.spawn(self._call(second)))
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED if is_cut_short else asyncio.ALL_COMPLETED)
        self.cluster.cancel(*tasks)
        if not is_cut_short:
            await self.look()
            await self._check_machine()
        await self.restart()

    async def _call(self, request: PeerRequest) -> PeerReply:
        self.referee.on_request(request)
        reply: PeerReply = await self.cluster.call(REAL, request)
        self.referee.on_reply(request, reply)
        return reply

    async def submit(self) -> int:
        """Offer the real peer a command, whatever its role is. Return the index, or 0."""
        if not self.has_log:
            return 0
        referee, before = self.referee, self.referee.state
        command = f"{before.term}.{len(referee.log) + 1}"
        index = await self.stage.group.submit(REAL, command)
        await self.look()
        if index is None:
            referee.require(not before.role == referee.state.role == "leader", "B1", "leads, but refused a command")
            return 0
        is_there = referee.log[index - 1 : index] == [Entry(referee.state.term, command)]
        referee.require(is_there, "B1", f"returned the index {index} for a command that is not there")
        return index

    # --- requests of the real peer -----------------------------------------------------------------------------------

    def receive(self, wanted: Callable[[Call], bool]) -> None:
        """Let these requests reach the played peers, in any order. The replies are then on their way."""
        self.random.shuffle(self.calls)
        self.replies += [(call, self.cast.receive(call.puppet, call.request)) for call in self.calls if wanted(call)]
        self.calls = [call for call in self.calls if not wanted(call)]

    async def answer(self, wanted: Callable[[Call], bool]) -> int:
        """Deliver these requests, and then their replies, in any order. Return the number of replies."""
        self.receive(wanted)
        self.random.shuffle(self.replies)
        due = [(call, reply) for call, reply in self.replies if wanted(call)]
        self.replies = [(call, reply) for call, reply in self.replies if not wanted(call)]
        for call, reply in due:
            self.referee.on_answer(call, reply)
            await self.stage.answer(call, *reply)
            await self.look()
        return len(due)

    async def connect(self, names: Collection[str], until: Callable[[], object], what: str) -> None:
        """Let only these peers answer, until a condition holds."""

        async def step() -> object:
            await self.answer(lambda call: call.puppet in names)
            await self.listen()
            return until()

        await self.cluster.until(step, ANSWER_WITHIN, what, POLL)

    async def connect_for(self, names: Collection[str], seconds: float) -> None:
        """Let only these peers answer for some time."""
        end = self.cluster.now() + seconds
        await self.connect(names, lambda: self.cluster.now() >= end, "a moment to pass")
