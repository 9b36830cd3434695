"""A plain solution of lab 3, for the table of freedoms. It needs only `PaxosRSM.submit`, so it runs on any lab 2.

No server leads. Each server of a group asks the masters for the next configuration, fetches the shards that its group
has got, and asks whether the shards that it has lost have arrived. It puts each answer into the log, where a second
copy does nothing. A server that has restarted fetches no state.
"""

from collections.abc import Callable, Coroutine
from typing import Any, Final

from lab3_shardkv.calls import PAUSE, NotYet, ask_in_turn

from common.host import Host, every
from common.protocol import Done, GetShards, Value
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.shardkv.core import Group
from lab3_shardkv.shardkv.messages import (
    Configure,
    Delete,
    Entry,
    Execute,
    Fetch,
    HasArrived,
    Install,
    ShardData,
    WrongGroup,
)
from lab3_shardkv.shardmaster.clerk import Clerk as MasterClerk

TICK: Final = 0.25
"""Seconds between two Queries that find no new configuration."""


class ShardKV:
    """One server of the group `gid`."""

    def __init__(self, host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
        self.host = host
        self.group = Group(gid)
        self.masters = MasterClerk(host, masters)
        self.rsm = PaxosRSM(host, servers, self.group, Entry)
        self._at_work: set[tuple[int, int]] = set()
        """The moves for which a task is running."""

    async def run(self) -> None:
        """Start to answer requests."""
        handlers = {Execute: self.execute, Fetch: self.fetch, HasArrived: self.has_arrived}
        handlers[GetShards] = lambda _: self.group.shards()
        await self.host.serve({**self.rsm.handlers, **handlers})
        self.host.spawn(self._follow())
        self.host.spawn(every(self.host, PAUSE, self._look_after))

    async def execute(self, request: Execute) -> Value | WrongGroup:
        return await self.rsm.submit(request.op)

    async def fetch(self, request: Fetch) -> ShardData | NotYet:
        _, data = self.group.leaving.get((request.num, request.shard), ([], NotYet()))
        return data

    def has_arrived(self, request: HasArrived) -> Done | NotYet:
        num = self.group.config.num
        waits = num < request.num or (num == request.num and request.shard in self.group.arriving)
        return NotYet() if waits else Done()

    async def _follow(self) -> None:
        while True:
            if self.group.arriving:
                await self.host.sleep(PAUSE / 5)
            elif not await self._tick():
                await self.host.sleep(TICK)

    async def _tick(self) -> bool:
        """Apply the next configuration. Return False if that is not possible yet."""
        num = self.group.config.num + 1
        config = await self.masters.query(num)
        if config.num != num:
            return False
        await self.rsm.submit(Configure(config))
        self._look_after()
        return True

    def _look_after(self) -> None:
        """Start a task for each open move that has none, so that no move waits for another."""
        for shard, servers in self.group.arriving.items():
            self._start(self._take, self.group.config.num, shard, servers)
        for (num, shard), (servers, _) in self.group.leaving.items():
            self._start(self._delete, num, shard, servers)

    def _start(self, step: Callable[..., Coroutine[Any, Any, None]], num: int, shard: int, servers: list[str]) -> None:
        async def work() -> None:
            await step(num, shard, servers)
            self._at_work.discard((num, shard))

        if (num, shard) not in self._at_work:
            self._at_work.add((num, shard))
            self.host.spawn(work())

    async def _take(self, num: int, shard: int, servers: list[str]) -> None:
        data = await ask_in_turn(self.host, servers, Fetch(num, shard))
        if data and shard in self.group.arriving:
            await self.rsm.submit(Install(num, shard, data))

    async def _delete(self, num: int, shard: int, servers: list[str]) -> None:
        if await ask_in_turn(self.host, servers, HasArrived(num, shard)):
            await self.rsm.submit(Delete(num, shard))
