"""The group that joins first keeps all shards for ever. The other groups pass each request on to it."""

from typing import Any

from common.host import CallFailed, Host, every
from common.protocol import DEFAULT_SHARDS, NOBODY, Config, Done, GetShards, Shard, Shards, Value, shard_of
from common.wire import Request
from lab2_kvpaxos.paxosrsm.messages import PASS_ON
from lab3_shardkv.roles import ROLES
from lab3_shardkv.shardkv.core import Group
from lab3_shardkv.shardkv.messages import Execute, Op, TooLong, WrongGroup
from lab3_shardkv.shardkv.server import LOOK_INTERVAL, ShardKV


class PassOn(Request[Value | Done | TooLong | WrongGroup]):
    """Execute the operation in the first group, whoever owns the shard now."""

    op: Op


class Count(Request[list[int]]):
    """Read how many keys the first group has in each shard."""


class Stubborn(Group):
    """A group that ignores all configurations after the first."""

    def can_follow(self, config: Config) -> bool:
        return config.num == 1 and super().can_follow(config)


class Shell(ShardKV):
    """A server of any group. Only servers of the first group store data."""

    def __init__(self, host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
        super().__init__(host, gid, masters, servers)
        self.group = Stubborn(gid, servers)
        self.newest = Config(0, [NOBODY] * DEFAULT_SHARDS, {})
        self.first: list[str] = []
        self.keys = [0] * DEFAULT_SHARDS

    async def run(self) -> None:
        await self.host.serve(
            {
                **self.rsm.handlers,
                Execute: self.execute,
                PassOn: lambda request: super(Shell, self).execute(Execute(request.op, PASS_ON)),
                Count: lambda _: [len(holding.values) for holding in self.group.holdings],
                GetShards: self.get_shards,
            }
        )
        self.host.spawn(every(self.host, LOOK_INTERVAL, self._look_after))
        await every(self.host, LOOK_INTERVAL, self.look)

    async def look(self) -> None:
        """Read the newest configuration, and the number of keys."""
        self.newest = max(await self._masters.get(-1) or self.newest, self.newest, key=lambda config: config.num)
        first = await self._masters.get(1)
        self.first = next(iter(first.groups.values())) if first else self.first
        if self.first:
            self.keys = await self.ask_first(Count()) or self.keys

    async def ask_first(self, request: Request[Any]) -> Any:
        """Ask any server of the first group."""
        try:
            return await self.host.call(self.host.random.choice(self.first), request, timeout=0.5)
        except CallFailed:
            return None

    async def execute(self, request: Execute) -> Any:
        if self.newest.shards[shard_of(request.op.key, len(self.newest.shards))] != self.group.gid:
            return WrongGroup()
        return await self.ask_first(PassOn(request.op)) or WrongGroup()

    def get_shards(self, request: GetShards) -> Shards:
        mine = [gid == self.group.gid for gid in self.newest.shards]
        return Shards(
            self.newest.num,
            [
                Shard(shard, "serving" if has else "gone", self.newest.num, has * keys)
                for shard, (has, keys) in enumerate(zip(mine, self.keys, strict=False))
            ],
        )


async def shardkv(host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
    await Shell(host, gid, masters, servers).run()


ROLES["shardkv"] = shardkv
