"""The servers never answer GetShards, so that no test can see which shards they have."""

import asyncio

from lab3_shardkv.shardkv.server import ShardKV

ShardKV.get_shards = lambda *_: asyncio.Future()  # type: ignore[assignment, method-assign]
