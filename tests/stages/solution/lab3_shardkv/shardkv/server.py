"""One server of a group. Each server works on every move, because a second copy of a step does nothing in the log."""

from collections.abc import Awaitable, Callable

from lab3_shardkv.calls import PAUSE, Caller, NotYet
from lab3_shardkv.shardkv.store import Execute, Store, WrongGroup
from lab3_shardkv.stage import STAGE

from common.host import Handlers, Host, every
from common.protocol import Done, GetShards, Shards, Value
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.shardkv.core import Group
from lab3_shardkv.shardkv.messages import Configure, Delete, Fetch, HasArrived, Install, MoveId, Op
from lab3_shardkv.shardmaster.clerk import Clerk as MasterClerk


class ShardKV:
    """One server of the group `gid`."""

    def __init__(self, host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
        self.host = host
        self.group = Group(gid)
        self.masters = MasterClerk(host, masters)
        self.caller = Caller(host)
        self.rsm: PaxosRSM[Op] = PaxosRSM(host, servers, self.group, Op)
        self.running: set[MoveId] = set()
        """The moves for which a task is running."""

    async def run(self) -> None:
        if STAGE < 5:
            raise NotImplementedError("the server is still to be written: lab3_shardkv/shardkv/server.py")
        handlers: Handlers = {Execute: self.execute, Fetch: self.fetch, HasArrived: self.has_arrived}
        if STAGE >= 9:
            handlers = {**handlers, GetShards: self.get_shards}
        await self.host.serve({**self.rsm.handlers, **handlers})
        self.host.spawn(every(self.host, PAUSE, self._follow_masters))
        if STAGE >= 6:
            self.host.spawn(every(self.host, PAUSE, self._receive_shards))
        if STAGE >= 9:
            self.host.spawn(every(self.host, PAUSE, self._delete_shards))

    async def execute(self, request: Execute) -> Value | WrongGroup:
        reply: Value | WrongGroup = await self.rsm.submit(request.op)
        return reply

    def get_shards(self, request: GetShards) -> Shards:
        config = self.group.config
        return Shards(config.num, [self.group.describe(shard) for shard in range(len(config.shards))])

    def fetch(self, request: Fetch) -> Store | NotYet:
        leaving = self.group.leaving.get(request.move)
        return leaving.store.export() if leaving else NotYet()

    def has_arrived(self, request: HasArrived) -> Done | NotYet:
        is_missing = self.group.config.num < request.move.num or request.move in self.group.arriving
        return NotYet() if is_missing else Done()

    async def _follow_masters(self) -> None:
        while self.group.is_ready():
            num = self.group.config.num + 1
            config = await self.masters.query(num)
            if config.num != num:
                return
            await self.rsm.submit(Configure(config))

    async def _receive_shards(self) -> None:
        for move in list(self.group.arriving):
            if STAGE >= 10:
                self._start(self._receive, move)
            else:
                await self._receive(move)

    def _delete_shards(self) -> None:
        for move in self.group.leaving:
            self._start(self._delete, move)

    def _start(self, step: Callable[[MoveId], Awaitable[None]], move: MoveId) -> None:
        """Start a task for this move, unless it has one."""

        async def work() -> None:
            await step(move)
            self.running.remove(move)

        if move not in self.running:
            self.running.add(move)
            self.host.spawn(work())

    async def _receive(self, move: MoveId) -> None:
        while servers := self.group.arriving.get(move):
            store = await self.caller.ask(servers, Fetch(move))
            if not isinstance(store, Store):
                await self.host.sleep(PAUSE)
            elif move in self.group.arriving:
                await self.rsm.submit(Install(move, store))

    async def _delete(self, move: MoveId) -> None:
        leaving = self.group.leaving.get(move)
        if leaving is None:
            return
        if await self.caller.ask(leaving.new_servers, HasArrived(move)):
            await self.rsm.submit(Delete(move))
