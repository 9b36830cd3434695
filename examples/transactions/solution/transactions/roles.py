"""The roles: the harness starts these functions by name. The shard master and its clerk are those of lab 3."""

import asyncio

from transactions_messages import MultiGet, MultiPut, Swap, Values

from common.host import BadRequest, Host
from common.protocol import Append, Done, Get, Put, Value
from lab3_shardkv.roles import masterclerk, shardmaster
from transactions.clerk import Clerk
from transactions.server import Server


async def shardkv(host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
    """Run one server of a group."""
    await Server(host, gid, masters, servers).run()


async def clerk(host: Host, masters: list[str]) -> None:
    """Run a client. The harness sends it requests, and the client handles one at a time."""
    it = Clerk(host, masters)
    one_at_a_time = asyncio.Lock()

    async def execute(request: Get | Put | Append | MultiGet | MultiPut | Swap) -> Value | Values | Done:
        if request in (MultiGet([]), MultiPut({})):
            raise BadRequest("Name at least one key.")
        async with one_at_a_time:
            match request:
                case Get(key):
                    return Value(await it.get(key))
                case MultiGet(keys):
                    return Values(await it.multi_get(keys))
                case Put(key, value):
                    await it.put(key, value)
                case Append(key, value):
                    await it.append(key, value)
                case MultiPut(values):
                    await it.multi_put(values)
                case Swap(first, second):
                    await it.swap(first, second)
        return Done()

    await host.serve(dict.fromkeys((Get, Put, Append, MultiGet, MultiPut, Swap), execute))


ROLES = {"shardmaster": shardmaster, "masterclerk": masterclerk, "shardkv": shardkv, "clerk": clerk}
