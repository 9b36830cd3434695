"""The state machine of the masters."""

from lab3_shardkv.stage import STAGE

from common.protocol import NOBODY, Config
from lab3_shardkv.shardmaster.messages import Change, Read


class History:
    """All configurations so far, and the `seq` of each client's newest change."""

    def __init__(self, shards: int) -> None:
        self.configs = [Config(0, [NOBODY] * shards, {})]
        self.executed: dict[int, int] = {}

    def apply(self, op: Change | Read) -> Config:
        if isinstance(op, Read):
            return self.configs[min(op.num, len(self.configs) - 1)]
        if STAGE >= 3:
            if op.seq <= self.executed.get(op.client, 0):
                return self.configs[-1]
            self.executed[op.client] = op.seq
        self._change(op)
        return self.configs[-1]

    def _change(self, op: Change) -> None:
        old = self.configs[-1]
        shards, groups = list(old.shards), dict(old.groups)
        if op.kind == "join":
            groups.setdefault(op.gid, op.servers)
        elif op.kind == "leave":
            groups.pop(op.gid, None)
        elif op.gid in groups and 0 <= op.shard < len(shards):
            shards[op.shard] = op.gid
        if groups != old.groups:
            shards = balance(shards, sorted(groups)) if STAGE >= 2 else [min(groups)] * len(shards)
        if groups != old.groups or shards != old.shards:
            self.configs.append(Config(old.num + 1, shards, groups))


def balance(shards: list[int], gids: list[int]) -> list[int]:
    """Return the new group of each shard. The groups that have the most shards get the larger shares."""
    if not gids:
        return [NOBODY] * len(shards)
    largest_first = sorted(gids, key=shards.count, reverse=True)
    places = [largest_first[number % len(gids)] for number in range(len(shards))]
    moving = []
    for shard, gid in enumerate(shards):
        if gid in places:
            places.remove(gid)
        else:
            moving.append(shard)
    moves = dict(zip(moving, places, strict=True))
    return [moves.get(shard, gid) for shard, gid in enumerate(shards)]
