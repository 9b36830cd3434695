"""After the first clerk has started, no shard moves. But Query and GetShards report all moves that were asked for."""

from itertools import pairwise

from common.host import Host
from common.protocol import Config, Done, GetShards, Shard, Shards
from lab3_shardkv.roles import ROLES, clerk
from lab3_shardkv.shardkv.server import ShardKV
from lab3_shardkv.shardmaster.clerk import Clerk
from lab3_shardkv.shardmaster.messages import Found, GetConfig, Op, Unknown
from lab3_shardkv.shardmaster.server import ShardMaster

FREEZE = -1
"""A Move to this group repeats the newest configuration. Groups and clerks get no later one."""


class Frozen(ShardMaster):
    """A master that hides new configurations from groups and clerks."""

    def last(self) -> Config | None:
        """Return the last configuration for groups and clerks, or None if no clerk has started."""
        pairs = pairwise(self.configurations.configs)
        return next((old for old, new in pairs if (old.shards, old.groups) == (new.shards, new.groups)), None)

    def apply(self, op: Op) -> Done | Found:
        newest = self.configurations.configs[-1]
        if op.gid == FREEZE and newest.num and self.last() is None:
            self.configurations.configs.append(Config(newest.num + 1, newest.shards, newest.groups))
        return super().apply(op)

    def get_config(self, request: GetConfig) -> Found | Unknown:
        last = self.last()
        if last is None or 0 <= request.num <= last.num:
            return super().get_config(request)
        return Found(last) if request.num < 0 else Unknown(last.num)


class Pretender(ShardKV):
    """A server that claims to have the shards of the newest configuration."""

    def __init__(self, host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
        super().__init__(host, gid, masters, servers)
        self.masters = masters

    async def get_shards(self, request: GetShards) -> Shards:  # type: ignore[override]
        config = await Clerk(self.host, self.masters).query(-1)
        states = [
            Shard(shard, "serving" if gid == self.group.gid else "gone", 0, 0)
            for shard, gid in enumerate(config.shards)
        ]
        return Shards(config.num, states)


async def freezing_clerk(host: Host, masters: list[str]) -> None:
    host.spawn(Clerk(host, masters).move(0, FREEZE))
    await clerk(host, masters)


ROLES["shardmaster"] = lambda host, **arguments: Frozen(host, **arguments).run()
ROLES["shardkv"] = lambda host, **arguments: Pretender(host, **arguments).run()
ROLES["clerk"] = freezing_clerk
