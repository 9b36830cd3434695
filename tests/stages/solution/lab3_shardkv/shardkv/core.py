"""The state machine of a group. It applies the next configuration only when no shard is arriving (stage 8)."""

from typing import NamedTuple

from lab3_shardkv.shardkv.store import ClientOp, Store, WrongGroup
from lab3_shardkv.stage import STAGE

from common.protocol import NOBODY, Config, Shard, Value
from lab3_shardkv.shardkv.messages import Configure, Delete, Install, MoveId, Op


class Leaving(NamedTuple):
    new_servers: list[str]
    store: Store


class Group:
    """The shards of the group `gid`."""

    def __init__(self, gid: int) -> None:
        self.gid = gid
        self.config = Config(0, [], {})
        self.placement = self.config
        """The configuration that says where the data is: the newest one with groups."""
        self.stores: dict[int, Store] = {}
        self.since: dict[int, int] = {}
        self.arriving: dict[MoveId, list[str]] = {}
        """The servers of the old group, for each shard that this group waits for."""
        self.leaving: dict[MoveId, Leaving] = {}

    def apply(self, op: Op) -> Value | WrongGroup | None:
        match op:
            case ClientOp():
                return self.stores[op.shard].execute(op) if self._serves(op.shard) else WrongGroup()
            case Configure(config) if config.num == self.config.num + 1 and self.is_ready():
                self._configure(config)
            case Install(move, store) if move in self.arriving:
                del self.arriving[move]
                self.stores[move.shard] = store
            case Delete(move):
                self.leaving.pop(move, None)
        return None

    def is_ready(self) -> bool:
        """Whether the group may apply the next configuration."""
        return STAGE < 8 or not self.arriving

    def _serves(self, shard: int) -> bool:
        return shard in self.stores and self.config.shards[shard] == self.gid

    def _configure(self, config: Config) -> None:
        self.config = config
        if STAGE >= 7 and not config.groups:
            return
        for shard, new in enumerate(config.shards):
            old = self.placement.shards[shard] if self.placement.groups else NOBODY
            if old != new and self.gid in (old, new):
                self._begin_move(MoveId(config.num if STAGE >= 7 else 0, shard), old, new)
        self.placement = config

    def _begin_move(self, move: MoveId, old: int, new: int) -> None:
        if STAGE < 7 and new == self.gid and move.shard in self.since:
            raise NotImplementedError("a shard that comes back is still to be written: lab3_shardkv/shardkv/core.py")
        self.since[move.shard] = move.num
        if old == NOBODY:
            self.stores[move.shard] = Store({}, {})
        elif STAGE < 6:
            raise NotImplementedError("moving a shard is still to be written: lab3_shardkv/shardkv/core.py")
        elif new == self.gid:
            self.arriving[move] = self.placement.groups[old]
        else:
            self.leaving[move] = Leaving(self.config.groups.get(new, []), self.stores.pop(move.shard))

    def describe(self, shard: int) -> Shard:
        since = self.since.get(shard, 0)
        move = MoveId(since, shard)
        if shard in self.stores:
            return Shard(shard, "serving" if self._serves(shard) else "leaving", since, len(self.stores[shard].values))
        if move in self.leaving:
            return Shard(shard, "leaving", since, len(self.leaving[move].store.values))
        return Shard(shard, "arriving" if move in self.arriving else "gone", since, 0)
