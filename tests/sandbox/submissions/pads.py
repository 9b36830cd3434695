
# The master clerk adds millions of short names to each configuration. The reply is still shorter than 16 MiB.

from common.protocol import Config as _Config


async def _query(self, num):
    return _Config(0, [0] * 10, {1: ["x"] * 5_000_000})


MasterClerk.query = _query
