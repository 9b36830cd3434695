"""A shard master. Every request goes through the log, even a group's regular Query."""

from common.host import Host
from common.protocol import Config, Min, Number
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.shardmaster.core import Configurations, Op


class ShardMaster:
    """One of the masters in `servers`."""

    def __init__(self, host: Host, servers: list[str], shards: int) -> None:
        self.host = host
        self.state = Configurations(shards)
        self.rsm = PaxosRSM(host, servers, self.state, Op)

    async def run(self) -> None:
        """Start to answer requests."""
        await self.host.serve({**self.rsm.handlers, Op: self.execute, Min: self.lowest})

    def lowest(self, request: Min) -> Number:
        return Number(self.rsm.paxos.min())

    async def execute(self, op: Op) -> Config:
        return await self.rsm.submit(op)
