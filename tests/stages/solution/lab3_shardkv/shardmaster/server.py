"""A shard master. Every request goes through the log."""

from lab3_shardkv.stage import STAGE

from common.host import Handlers, Host
from common.protocol import Config, Min, Number
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.shardmaster.core import History
from lab3_shardkv.shardmaster.messages import Ask, Change, Read


class ShardMaster:
    """One of the masters in `servers`."""

    def __init__(self, host: Host, servers: list[str], shards: int) -> None:
        self.host = host
        self.rsm: PaxosRSM[Change | Read] = PaxosRSM(host, servers, History(shards), Change | Read)

    async def run(self) -> None:
        handlers: Handlers = {**self.rsm.handlers, Ask: self.ask}
        if STAGE >= 4:
            handlers = {**handlers, Min: self.lowest}
        await self.host.serve(handlers)

    async def ask(self, request: Ask) -> Config:
        config: Config = await self.rsm.submit(request.op)
        return config

    def lowest(self, request: Min) -> Number:
        return Number(self.rsm.paxos.min())
