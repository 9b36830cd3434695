"""One server of a replica group: it executes operations, follows configurations, and hands shards over to other groups.

The group's state shows what must be done next (`core.py`). The leader of the group does it. The other replicas see in
the log whether it makes progress. If it makes no progress for a second, perhaps because the leader is dead or cut off,
they do the work themselves. No harm is done if two replicas do the same step.

The group that has a shard sends it. The new owner does not fetch it. The reason is that the sender deletes its copy
later, so it must know for certain that the new owner has everything.

Left out on purpose:

* Data is not moved while it is still being written. So a large shard cannot be used for a moment.
* If a group is lost, so are its shards. There is no way to replace them.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Final, TypeVar

from common.calls import Caller
from common.host import CallFailed, Host, every
from common.protocol import GetShards, Shards
from common.wire import Request
from lab2_kvpaxos.durable.replica import new_replica
from lab2_kvpaxos.paxosrsm.clients import ClientOps
from lab2_kvpaxos.paxosrsm.messages import ELSEWHERE, PASS_ON, Leader
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.shardkv.core import Group, Handover
from lab3_shardkv.shardkv.messages import (
    Awaited,
    Begin,
    Entry,
    Execute,
    Forget,
    Give,
    NextConfig,
    NotYet,
    Offer,
    Op,
    Part,
    Settled,
    Withdrawn,
    WrongGroup,
)
from lab3_shardkv.shardmaster.clerk import News

LOOK_INTERVAL: Final = 0.1
"""Seconds between two checks for a new configuration, and for shards that must be sent."""
PATIENCE: Final = 1.0
"""After this many seconds without progress, the other replicas do the leader's work."""
SEEK_PAUSE: Final = 0.01
"""Seconds between two requests when a group searches for a shard that does not arrive."""
SEEK_TIMEOUT: Final = 0.3
"""Seconds to wait for the reply when a group searches for a shard."""
PART_TIMEOUT: Final = 2.0
"""Seconds to wait until another group has written a part of a shard into its log."""
PART_PAUSE: Final = 0.02
"""Seconds before a part of a shard is sent again."""
PARTS_AT_ONCE: Final = 2
"""The number of parts of one shard that are sent at the same time."""
MOVE_RATE: Final = 9_500_000
"""A group sends at most this many bytes per second to another group. More would slow down the other servers on the same
machine."""
FIRST_PAUSE: Final = 0.005
LAST_PAUSE: Final = 0.1
"""Seconds between two tries. The pause begins with `FIRST_PAUSE` and doubles up to `LAST_PAUSE`."""


R = TypeVar("R")
Answer = NotYet | Awaited | Settled


class ShardKV:
    """One server of the group `gid`. `servers` are all servers of the group, and `masters` the shard masters."""

    def __init__(self, host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
        self.host = host
        self.group = Group(gid, servers)
        self.rsm: PaxosRSM[Entry] = new_replica(host, servers, self, Entry)
        self._masters = News(host, masters)
        self.ops: ClientOps[Op | Part] = ClientOps(host, self.rsm)
        self._seeker = Caller(host)
        self._giver = Caller(host, lambda reply: not isinstance(reply, Leader | NotYet))
        self._at_work: set[str] = set()
        """The names of the tasks that are running."""
        self._steps: Counter[int] = Counter()
        """For each group, a counter that grows when the log shows progress.

        This group's own counter shows progress towards the next configuration. The counter of any other group shows
        progress in sending a shard to that group.
        """
        self._contacts: dict[int, str] = {}
        """For each shard, the server of its next owner that gets the next request."""
        self._giving: defaultdict[tuple[str, ...], asyncio.Lock] = defaultdict(asyncio.Lock)
        """A lock for each group, so that it gets one shard at a time. It can then serve the first one as early as
        possible."""

    async def run(self) -> None:
        """Start to answer requests."""
        await self.rsm.open()
        await self.host.serve(
            {
                **self.rsm.handlers,
                Execute: self.execute,
                Offer: self.offer,
                Give: self.give,
                GetShards: self.get_shards,
            }
        )
        self.host.spawn(every(self.host, LOOK_INTERVAL, self._look_after), name="look after")

    # --- the machine of the log --------------------------------------------------------------------------------------

    def apply(self, entry: Entry) -> Any:
        """Execute an entry of the log. If the state of a shard changes, start the work that this requires."""
        if isinstance(entry, Op):
            return self.group.execute(entry)
        if isinstance(entry, Begin | Forget):
            self._steps[self.group.holdings[entry.shard].to.gid] += 1
        else:
            self._steps[self.group.gid] += 1
        self.group.apply(entry)
        if self.group.news:
            self._look_after()
        return self.group.answer(self.group.gid, entry.num, entry.shard) if isinstance(entry, Part) else None

    def snapshot(self) -> bytes:
        """Return the group's state."""
        return self.group.snapshot()

    def restore(self, state: bytes) -> None:
        """Replace the group's state with that of another replica."""
        self.group.restore(state)
        self._look_after()

    # --- clerks ------------------------------------------------------------------------------------------------------

    def execute(self, request: Execute) -> Any:
        """Handle an operation that a clerk or another server has sent. Return the reply, or a future of it."""
        # The group checks again when it applies the operation, and only that check counts. The check here only saves
        # work: an operation that the group would refuse anyway does not get into the log.
        if self._leads() and self.group.holding(request.op.key).state != "serving":
            return WrongGroup()
        return self.ops.execute(request)

    def get_shards(self, request: GetShards) -> Shards:
        """Return the state of each shard on this server."""
        return Shards(self.group.config.num, self.group.shards())

    # --- which replica does the work ---------------------------------------------------------------------------------

    def _leads(self) -> bool:
        return self.rsm.leader in (None, self.host.name)

    async def _is_my_turn(self, gid: int) -> bool:
        """Return whether this replica should do the next step for the group `gid`.

        If another replica is the leader, wait for it first. Return False if that replica makes progress, and True after
        `PATIENCE` seconds without progress.
        """
        steps = self._steps[gid]
        end = self.host.now() + PATIENCE
        while not self._leads():
            if self._steps[gid] > steps:
                return False
            if self.host.now() > end:
                break
            await self.host.sleep(LOOK_INTERVAL)
        return True

    def _look_after(self) -> None:
        """Log what has changed, and start all necessary tasks that are not running yet."""
        while self.group.news:
            self.host.log(self.group.news.pop(0))
        for handover in self.group.handovers():
            self._start(self._hand_over, handover.num, handover.shard)
        self._start(self._follow)

    def _start(self, task: Callable[..., Coroutine[Any, Any, None]], *arguments: int) -> None:
        """Start a task, unless the same one is already running."""

        async def work() -> None:
            await task(*arguments)
            self._at_work.discard(name)

        name = " ".join([task.__name__, *map(str, arguments)])
        if name not in self._at_work:
            self._at_work.add(name)
            self.host.spawn(work(), name=name)

    # --- configurations ----------------------------------------------------------------------------------------------

    async def _follow(self) -> None:
        """Apply the next configurations.

        Stop when the masters have no newer one, or when the group is not ready for the next one.
        """
        while (config := await self._masters.get(self.group.config.num + 1)) is not None:
            if not await self._is_my_turn(self.group.gid):
                return
            if not self.group.can_follow(config):
                self._start(self._seek)
                break
            await self.rsm.submit(NextConfig(config))

    async def _seek(self) -> None:
        """Ask all groups that have ever joined for the shards that this group waits for."""
        for servers in await self._masters.groups():
            await self.host.sleep(SEEK_PAUSE)
            if not self.group.arriving():
                return
            with suppress(CallFailed):
                said = await self._seeker.call(self.host.random.choice(servers), GetShards(), timeout=SEEK_TIMEOUT)
                for shard in said.shards:
                    if self.group.waits_in_vain(shard):
                        await self.rsm.submit(Withdrawn(self.group.config.num, shard.shard, shard.since))

    # --- giving ------------------------------------------------------------------------------------------------------

    async def _hand_over(self, num: int, shard: int) -> None:
        """Do all steps of a handover, until it is over."""
        pause = FIRST_PAUSE
        while (handover := self.group.handover(num, shard)) is not None:
            if not await self._is_my_turn(handover.to.gid):
                continue
            if handover.begun:
                await self._give_parts(handover)
            reply = await self._ask(handover, Offer(handover.to.gid, num, shard))
            if isinstance(reply, Awaited) and not handover.begun:
                await self.rsm.submit(Begin(num, shard))
            elif isinstance(reply, Settled) and handover.begun:
                await self.rsm.submit(Forget(num, shard))
            else:
                await self.host.sleep(pause)
                pause = min(2 * pause, LAST_PAUSE)

    async def _give_parts(self, handover: Handover) -> None:
        """Send a whole shard."""
        seen = self.host.now()

        async def give_some() -> None:
            nonlocal seen
            for part in parts:
                await self.host.sleep(PARTS_AT_ONCE * len(part.data) / MOVE_RATE)
                route = ELSEWHERE
                while not isinstance(await self._ask(handover, Give(handover.to.gid, part, route)), Awaited | Settled):
                    route = PASS_ON  # If the next server is not the leader, it must pass the part on.
                    if self.group.handover(handover.num, handover.shard) is None:
                        return
                    await self.host.sleep(PART_PAUSE)
                if self.host.now() - seen > PATIENCE / 2:
                    seen = self.host.now()
                    self.rsm.submit(Begin(handover.num, handover.shard))  # This shows the other replicas the progress.

        async with self._giving[tuple(handover.to.servers)]:
            if self.group.handover(handover.num, handover.shard) is not None:
                parts = self.group.parts(handover)
                await asyncio.gather(*(give_some() for _ in range(PARTS_AT_ONCE)))

    async def _ask(self, handover: Handover, request: Request[R]) -> R | None:
        """Ask one server of the other group. Return None if it does not answer.

        If the answer does not help, the next request goes to another server: to the leader, if it is known.
        """
        servers = handover.to.servers
        server = self._contacts.get(handover.shard)
        if server not in servers:
            server = servers[0]
        reply: R | None
        try:
            reply = await self._giver.call(server, request, timeout=PART_TIMEOUT)
        except CallFailed:
            reply = None
        if isinstance(reply, Leader):
            server = reply.server
        elif reply is None or isinstance(reply, NotYet):
            server = servers[(servers.index(server) + 1) % len(servers)]
        self._contacts[handover.shard] = server
        return reply

    # --- getting -----------------------------------------------------------------------------------------------------

    def offer(self, request: Offer) -> Answer:
        """Answer another group that has a shard for this one."""
        return self.group.answer(request.gid, request.num, request.shard)

    def give(self, request: Give) -> Any:
        """Accept a part of a shard from another group, and write it into the log."""
        answer = self.group.answer(request.gid, request.op.num, request.op.shard)
        return self.ops.execute(request) if isinstance(answer, Awaited) else answer
