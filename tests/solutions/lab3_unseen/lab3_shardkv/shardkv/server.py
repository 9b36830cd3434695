"""One server of a group."""

import asyncio
from collections.abc import Callable

from common.host import Host
from common.protocol import NOBODY, Config, GetShards, Shard, Shards, Value, shard_of
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM

from ..shardmaster.clerk import Clerk as MasterClerk
from ..shardmaster.clerk import Dialer
from .messages import Advance, Deliver, Discard, Operation, Store, WrongGroup

Entry = Operation | Advance | Deliver | Discard
POLL = 0.2
PAUSE = 0.05


class Group:
    """The state machine. A move is named by its shard and configuration."""

    def __init__(self, gid: int, on_leaving: Callable[[int, int, list[str]], object]) -> None:
        self.gid = gid
        self.on_leaving = on_leaving
        self.config = Config(0, [], {})
        self.serving: dict[int, Store] = {}
        self.parked: dict[int, Store] = {}  # shards that belong to nobody, and that this group had last
        self.arriving: set[int] = set()
        self.outbox: dict[tuple[int, int], Store] = {}
        self.since: dict[int, int] = {}

    def apply(self, op: Entry) -> Value | WrongGroup | None:
        """Execute an entry of the log."""
        match op:
            case Operation():
                store = self.serving.get(shard_of(op.key, len(self.config.shards) or 1))
                return WrongGroup() if store is None else store.apply(op)
            case Advance(config) if config.num == self.config.num + 1 and not self.arriving:
                self._advance(config)
            case Deliver() if self.expects(op.shard, op.num):
                self.serving[op.shard] = op.store
                self.arriving.remove(op.shard)
            case Discard():
                self.outbox.pop((op.shard, op.num), None)
        return None

    def expects(self, shard: int, num: int) -> bool:
        """Whether the group is waiting for the data of this move."""
        return num == self.config.num and shard in self.arriving

    def describe(self, shard: int) -> Shard:
        """Return the state of a shard."""
        since = self.since.get(shard, 0)
        if shard in self.serving:
            return Shard(shard, "serving", since, len(self.serving[shard].values))
        if shard in self.arriving:
            return Shard(shard, "arriving", since, 0)
        copies = (store for (number, _), store in reversed(self.outbox.items()) if number == shard)
        if kept := self.parked.get(shard) or next(copies, None):
            return Shard(shard, "leaving", since, len(kept.values))
        return Shard(shard, "gone", since, 0)

    def _advance(self, config: Config) -> None:
        self.config = config
        for shard, owner in enumerate(config.shards):
            if (owner == self.gid) == (shard in self.serving) and shard not in self.parked:
                continue
            self.since[shard] = config.num
            store = self.serving.pop(shard, None) or self.parked.pop(shard, None)
            if config.num == 1:
                self.serving[shard] = Store({}, {})
            elif store is None:
                self.arriving.add(shard)
            elif owner == self.gid:
                self.serving[shard] = store
            elif owner == NOBODY:
                self.parked[shard] = store
            else:
                self.outbox[shard, config.num] = store
                self.on_leaving(shard, config.num, config.groups[owner])


class ShardKV:
    """One server of the group `gid`. `servers` are all servers of the group, and `masters` the shard masters."""

    def __init__(self, host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
        self.host = host
        self.masters = MasterClerk(host, masters)
        self.dialer = Dialer(host)
        self.group = Group(gid, lambda shard, num, to: host.spawn(self._hand_over(shard, num, to)))
        self.rsm = PaxosRSM(host, servers, self.group, Entry)
        self.receiving: dict[tuple[int, int], asyncio.Future[None]] = {}

    async def run(self) -> None:
        """Start to answer requests."""
        await self.rsm.open()
        own = {Operation: self.operation, Deliver: self.deliver, GetShards: self.get_shards}
        await self.host.serve({**self.rsm.handlers, **own})
        self.host.spawn(self._follow_masters())

    async def operation(self, request: Operation) -> Value | WrongGroup:
        """Execute an operation through the log."""
        reply: Value | WrongGroup = await self.rsm.submit(request)
        return reply

    async def deliver(self, request: Deliver) -> bool:
        """Put a shard's data into the log. All copies of the request share one entry."""
        if request.num > self.group.config.num:
            return False
        move = request.shard, request.num
        if move in self.receiving:
            await self.receiving[move]
        elif self.group.expects(*move):
            entry = self.receiving[move] = self.rsm.submit(request)
            await entry
            del self.receiving[move]
        return True

    def get_shards(self, request: GetShards) -> Shards:
        """Return the state of each shard on this server."""
        config = self.group.config
        return Shards(config.num, [self.group.describe(shard) for shard in range(len(config.shards))])

    async def _follow_masters(self) -> None:
        while True:
            while self.group.arriving:
                await self.host.sleep(0.02)
            wanted = self.group.config.num + 1
            config = await self.masters.query(wanted)
            if config.num < wanted:
                await self.host.sleep(POLL)
            elif self.group.config.num < wanted:
                await self.rsm.submit(Advance(config))

    async def _hand_over(self, shard: int, num: int, servers: list[str]) -> None:
        while store := self.group.outbox.get((shard, num)):
            if await self.dialer.once(servers, Deliver(shard, num, store)):
                await self.rsm.submit(Discard(shard, num))
            else:
                await self.host.sleep(PAUSE)
