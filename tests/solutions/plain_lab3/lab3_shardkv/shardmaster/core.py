"""The state machine of the masters."""

from collections import Counter
from typing import Literal

from common.protocol import NOBODY, Config
from common.wire import Request


class Op(Request[Config]):
    """A clerk's request, and its entry in the log. `number` is that of a shard or of a configuration."""

    kind: Literal["join", "leave", "move", "query"]
    client: int
    seq: int
    gid: int
    servers: list[str]
    number: int


class Configurations:
    """All configurations so far, and the `seq` of each client's newest change."""

    def __init__(self, shards: int) -> None:
        self.configs = [Config(0, [NOBODY] * shards, {})]
        self.executed: dict[int, int] = {}

    def apply(self, op: Op) -> Config:
        """Execute an operation, unless it is a change that was executed before."""
        if op.kind == "query":
            return self.configs[op.number if op.number < len(self.configs) else -1]
        if op.seq > self.executed.get(op.client, 0):
            self.executed[op.client] = op.seq
            self._change(op)
        return self.configs[-1]

    def _change(self, op: Op) -> None:
        current = self.configs[-1]
        shards, groups = list(current.shards), dict(current.groups)
        if op.kind == "join" and op.gid not in groups:
            groups[op.gid] = op.servers
            shards = rebalance(shards, sorted(groups))
        elif op.kind == "leave" and op.gid in groups:
            del groups[op.gid]
            shards = rebalance(shards, sorted(groups))
        elif op.kind == "move" and op.gid in groups and 0 <= op.number < len(shards):
            shards[op.number] = op.gid
        if (shards, groups) != (current.shards, current.groups):
            self.configs.append(Config(current.num + 1, shards, groups))


def rebalance(shards: list[int], gids: list[int]) -> list[int]:
    """Give one shard after the other to the poorest group: first those without a group, then those of the richest."""
    if not gids:
        return [NOBODY] * len(shards)
    new = [gid if gid in gids else NOBODY for gid in shards]
    while True:
        has = Counter(new)
        poorest, richest = min(gids, key=has.__getitem__), max(gids, key=has.__getitem__)
        if not has[NOBODY] and has[richest] - has[poorest] <= 1:
            return new
        new[new.index(NOBODY if has[NOBODY] else richest)] = poorest
