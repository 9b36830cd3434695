"""The state machine of a group that knows no configurations."""

from lab3_shardkv.shardkv.store import ClientOp, Store, WrongGroup

from common.protocol import Value
from lab3_shardkv.shardkv.messages import Install, Op


class Group:
    """The shards that a group serves, or has served."""

    def __init__(self) -> None:
        self.stores: dict[int, Store] = {}
        self.serving: set[int] = set()
        self.since: dict[int, int] = {}
        """The configuration in which each shard last came or went."""

    def is_new(self, num: int, shard: int) -> bool:
        """Whether the group has yet to do its step of this move."""
        return num > self.since.get(shard, 0)

    def apply(self, op: Op) -> Value | WrongGroup | None:
        if isinstance(op, ClientOp):
            return self.stores[op.shard].execute(op) if op.shard in self.serving else WrongGroup()
        if self.is_new(op.num, op.shard):
            self.since[op.shard] = op.num
            if isinstance(op, Install):
                self.stores[op.shard] = op.store
                self.serving.add(op.shard)
            else:
                self.serving.discard(op.shard)
        return None
