"""A shard master. Each one has a replica of all configurations."""

from collections.abc import Collection

from common.host import Host
from common.protocol import DEFAULT_SHARDS, NOBODY, Config, Done, Min, Number
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM

from .messages import Change, Lookup


def balance(shards: list[int], gids: Collection[int]) -> list[int]:
    """Divide the shards evenly, with the fewest moves."""
    result = [NOBODY] * len(shards)
    if not gids:
        return result
    share, extra = divmod(len(shards), len(gids))
    ranking = sorted(gids, key=lambda gid: (-shards.count(gid), gid))
    room = {gid: share + (rank < extra) for rank, gid in enumerate(ranking)}
    for shard, gid in enumerate(shards):
        if room.get(gid):
            result[shard] = gid
            room[gid] -= 1
    free = (gid for gid in ranking for _ in range(room[gid]))
    return [next(free) if gid == NOBODY else gid for gid in result]


class History:
    """The state machine: all configurations, and the number of each client's last change."""

    def __init__(self, shards: int) -> None:
        self.configs = [Config(0, [NOBODY] * shards, {})]
        self.executed: dict[int, int] = {}

    def apply(self, op: Change | Lookup) -> Config | Done:
        """Execute an operation, unless it is a repeated change."""
        if isinstance(op, Lookup):
            return self.configs[op.num if 0 <= op.num < len(self.configs) else -1]
        if op.number > self.executed.get(op.client, 0):
            self.executed[op.client] = op.number
            self._change(op)
        return Done()

    def _change(self, op: Change) -> None:
        old = self.configs[-1]
        shards, groups = list(old.shards), dict(old.groups)
        if op.kind == "join" and op.gid not in groups and op.gid != NOBODY:
            groups[op.gid] = op.servers
            shards = balance(shards, groups)
        elif op.kind == "leave" and op.gid in groups:
            del groups[op.gid]
            shards = balance(shards, groups)
        elif op.kind == "move" and op.gid in groups and 0 <= op.shard < len(shards):
            shards[op.shard] = op.gid
        if shards != old.shards or groups != old.groups:
            self.configs.append(Config(old.num + 1, shards, groups))


class ShardMaster:
    """One shard master. `servers` are the names of all masters, including this one."""

    def __init__(self, host: Host, servers: list[str], shards: int = DEFAULT_SHARDS) -> None:
        self.host = host
        self.history = History(shards)
        self.rsm = PaxosRSM(host, servers, self.history, Change | Lookup)

    async def run(self) -> None:
        """Start to answer requests."""
        await self.rsm.open()
        await self.host.serve({**self.rsm.handlers, Change: self.change, Lookup: self.lookup, Min: self.lowest})

    async def change(self, request: Change) -> Done:
        """Execute a change through the log."""
        await self.rsm.submit(request)
        return Done()

    async def lookup(self, request: Lookup) -> Config:
        """Answer a Query. A known configuration never changes, so it needs no agreement."""
        if 0 <= request.num < len(self.history.configs):
            return self.history.configs[request.num]
        config: Config = await self.rsm.submit(request)
        return config

    def lowest(self, request: Min) -> Number:
        """Return the lowest instance that is not forgotten."""
        return Number(self.rsm.paxos.min())
