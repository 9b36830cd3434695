"""The state machine of the masters: the configurations, and the handovers that they still need."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from common.protocol import NOBODY, Config
from lab3_shardkv.shardkv.messages import Assign
from lab3_shardkv.shardmaster.messages import AddGroup, Change, Changed, Completed, MoveShard, Op, RemoveGroup


class Handover(NamedTuple):
    """The servers of a shard's new group, and the request that one of them must answer."""

    servers: list[str]
    request: Assign


class Configurations:
    """All configurations so far."""

    def __init__(self, shards: int) -> None:
        self.configs = [Config(0, [NOBODY] * shards, {})]
        self.pending: dict[int, list[Handover]] = {}
        """The handovers of each configuration that is not complete, oldest first."""
        self._holders: list[list[str]] = [[] for _ in range(shards)]
        """The servers that have each shard after all pending handovers."""
        self._executed: dict[int, int] = {}
        """The `seq` of each client's newest change. Our clerk repeats a change that takes long."""

    def find(self, num: int) -> Config:
        """Return the configuration `num`, or the newest if there is no such configuration."""
        return self.configs[num if 0 <= num < len(self.configs) else -1]

    def apply(self, op: Op) -> None:
        """Execute an operation that was decided."""
        match op:
            case Changed(client, seq, change) if seq > self._executed.get(client, 0):
                self._executed[client] = seq
                if config := next_config(self.configs[-1], change):
                    self._add(config)
            case Completed(num):
                self.pending.pop(num, None)

    def _add(self, config: Config) -> None:
        self.configs.append(config)
        for shard, gid in enumerate(config.shards):
            if gid != NOBODY and config.groups[gid] != self._holders[shard]:
                handover = Handover(config.groups[gid], Assign(config.num, shard, self._holders[shard]))
                self.pending.setdefault(config.num, []).append(handover)
                self._holders[shard] = handover.servers


def next_config(config: Config, change: Change) -> Config | None:
    """Return the configuration after a change, or None if the change is impossible."""
    shards, groups = list(config.shards), dict(config.groups)
    match change:
        case AddGroup(gid, servers) if gid != NOBODY and gid not in groups and servers:
            groups[gid] = servers
            shards = rebalance(shards, groups)
        case RemoveGroup(gid) if gid in groups:
            del groups[gid]
            shards = rebalance(shards, groups)
        case MoveShard(shard, gid) if gid in groups and 0 <= shard < len(shards):
            shards[shard] = gid
        case _:
            return None
    return Config(config.num + 1, shards, groups)


def rebalance(shards: Sequence[int], gids: Iterable[int]) -> list[int]:
    """Divide the shards evenly among these groups, and move as few shards as possible.

    `shards[s]` is the current group of shard s, which may be a group that has left. With n shards and k groups, each
    group gets n // k shards, and n % k groups get an extra one. Each group keeps as many of its old shards as its new
    number of shards allows. So the number of moves depends only on which groups get an extra shard. Choose the groups
    that have the most shards now: if a group has more than n // k shards, it can then keep one more of them.
    """
    had = Counter(shards)
    groups = sorted(gids, key=lambda gid: (-had[gid], gid))
    if not groups:
        return [NOBODY] * len(shards)
    share, more = divmod(len(shards), len(groups))
    room = {gid: share + (place < more) for place, gid in enumerate(groups)}
    new = []
    for gid in shards:
        keeps = room.get(gid, 0) > 0
        if keeps:
            room[gid] -= 1
        new.append(gid if keeps else NOBODY)
    takers = iter([gid for gid in groups for _ in range(room[gid])])
    return [next(takers) if gid == NOBODY else gid for gid in new]
