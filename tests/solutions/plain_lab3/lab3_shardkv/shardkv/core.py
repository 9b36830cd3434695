"""The state machine of a group. It applies the next configuration only when no shard is arriving."""

from typing import NamedTuple

from common.protocol import NOBODY, Config, Shard, Shards, Value, shard_of
from lab3_shardkv.shardkv.messages import ClientOp, Configure, Delete, Entry, Install, ShardData, WrongGroup


class Holder(NamedTuple):
    """The last group that got a shard, and the configuration in which it did."""

    gid: int
    servers: list[str]
    since: int


class Group:
    """The shards of the group `gid`."""

    def __init__(self, gid: int) -> None:
        self.gid = gid
        self.config = Config(0, [], {})
        self.data: dict[int, ShardData] = {}
        self.holders: dict[int, Holder] = {}
        self.arriving: dict[int, list[str]] = {}
        """The servers that have each shard which this group waits for."""
        self.leaving: dict[tuple[int, int], tuple[list[str], ShardData]] = {}
        """The new servers and the data of the shards that this group has lost, by configuration and shard."""

    def apply(self, entry: Entry) -> Value | WrongGroup | None:
        """Execute an entry of the log. Only the operations of clerks have a result."""
        match entry:
            case ClientOp():
                return self._execute(entry)
            case Configure() if entry.config.num == self.config.num + 1 and not self.arriving:
                self._configure(entry.config)
            case Install() if entry.num == self.config.num and entry.shard in self.arriving:
                del self.arriving[entry.shard]
                self.data[entry.shard] = entry.data
            case Delete():
                self.leaving.pop((entry.num, entry.shard), None)
        return None

    def _execute(self, op: ClientOp) -> Value | WrongGroup:
        shard = shard_of(op.key, len(self.config.shards) or 1)
        if self._state(shard) != "serving":
            return WrongGroup()
        data = self.data[shard]
        if op.kind == "get":
            return Value(data.values.get(op.key, ""))
        if op.seq > data.executed.get(op.client, 0):
            data.executed[op.client] = op.seq
            data.values[op.key] = data.values.get(op.key, "") + op.value if op.kind == "append" else op.value
        return Value("")

    def _configure(self, config: Config) -> None:
        self.config = config
        for shard, gid in enumerate(config.shards):
            old = self.holders.get(shard)
            if gid == NOBODY or (old and old.gid == gid):
                continue
            self.holders[shard] = Holder(gid, config.groups[gid], config.num)
            if shard in self.data:
                self.leaving[config.num, shard] = config.groups[gid], self.data.pop(shard)
            elif gid == self.gid and old:
                self.arriving[shard] = old.servers
            elif gid == self.gid:
                self.data[shard] = ShardData({}, {})

    def _state(self, shard: int) -> str:
        if shard in self.data:
            return "serving" if self.config.shards[shard] == self.gid else "leaving"
        if shard in self.arriving:
            return "arriving"
        return "leaving" if any(shard == each for _, each in self.leaving) else "gone"

    def shards(self) -> Shards:
        """Return the state of each shard. Before the first configuration, the list is empty."""
        kept = {shard: data for (_, shard), (_, data) in self.leaving.items()} | self.data
        states = [
            Shard(shard, self._state(shard), holder.since, len(kept[shard].values) if shard in kept else 0)
            for shard, holder in self.holders.items()
        ]
        return Shards(self.config.num, states)
