"""Allowed: every pause lasts 10 ms, and a group asks all servers of another group."""

from contextlib import suppress

from common.host import CallFailed
from common.protocol import GetShards
from lab3_shardkv.shardkv import clerk, server
from lab3_shardkv.shardmaster import clerk as master_clerk

ask_one = server.ShardKV._ask


async def ask_all(self, handover, request):
    for name in handover.to.servers:
        with suppress(CallFailed):
            await self.host.call(name, GetShards(), timeout=0.1)
    return await ask_one(self, handover, request)


server.ShardKV._ask = ask_all
assert server.LOOK_INTERVAL, "the name must still exist"
server.LOOK_INTERVAL = 0.01
for module in (clerk, server, master_clerk):
    assert module.FIRST_PAUSE <= module.LAST_PAUSE
    module.FIRST_PAUSE = module.LAST_PAUSE = 0.01
