"""A shard master that answers a change when the groups serve their new shards."""

from lab3_shardkv.calls import PAUSE, Caller
from lab3_shardkv.stage import STAGE

from common.host import Host, every
from common.protocol import Config
from common.wire import Record
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.shardkv.messages import Assign
from lab3_shardkv.shardmaster.core import History
from lab3_shardkv.shardmaster.messages import Ask, Change, Read


class Completed(Record, tag=True):
    """All shards of the configuration `num` have arrived."""

    num: int


Op = Change | Read | Completed


class State:
    """The configurations, and the number of the newest one that is complete."""

    def __init__(self, shards: int) -> None:
        self.history = History(shards)
        self.completed = 0

    def apply(self, op: Op) -> Config | None:
        if isinstance(op, Completed):
            self.completed = max(self.completed, op.num)
            return None
        return self.history.apply(op)


class ShardMaster:
    """One of the masters in `servers`. If it is `alone`, it calls no group."""

    def __init__(self, host: Host, servers: list[str], shards: int, alone: bool) -> None:
        self.host = host
        self.alone = alone
        self.state = State(shards)
        self.caller = Caller(host)
        self.rsm: PaxosRSM[Op] = PaxosRSM(host, servers, self.state, Op)

    async def run(self) -> None:
        await self.host.serve({**self.rsm.handlers, Ask: self.ask})
        if STAGE >= 10 and not self.alone:  # finish the change of a master that has died
            self.host.spawn(every(self.host, 1.0, lambda: self._complete(self.state.history.configs[-1].num)))

    async def ask(self, request: Ask) -> Config:
        config: Config = await self.rsm.submit(request.op)
        if STAGE >= 5 and isinstance(request.op, Change) and not self.alone:
            await self._complete(config.num)
        return config

    async def _complete(self, num: int) -> None:
        if STAGE < 8:
            await self._carry_out(num)
            return
        while self.state.completed < num:
            oldest = self.state.completed + 1
            await self._carry_out(oldest)
            await self.rsm.submit(Completed(oldest))

    async def _carry_out(self, num: int) -> None:
        old, new = self.state.history.configs[num - 1 : num + 1]
        for shard, gid in enumerate(new.shards):
            if gid != old.shards[shard]:
                await self._assign(new.groups[gid], Assign(num, shard, old.groups.get(old.shards[shard], [])))

    async def _assign(self, servers: list[str], request: Assign) -> None:
        while not await self.caller.ask(servers, request):
            if STAGE >= 9 and request.num <= self.state.completed:  # the group may have been switched off since
                return
            await self.host.sleep(PAUSE)
