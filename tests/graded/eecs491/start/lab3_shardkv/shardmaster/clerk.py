"""The clerk of the shard master: a client that asks one master after another until one of them answers."""

from common.host import Host
from common.protocol import Config


class Clerk:
    """One client. It does one operation at a time. `servers` are the masters that it knows: one, some or all."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.servers = servers

    async def join(self, gid: int, servers: list[str]) -> None:
        """Add a group, and wait until it serves its shards."""
        raise NotImplementedError("Clerk.join is still to be written: lab3_shardkv/shardmaster/clerk.py")

    async def leave(self, gid: int) -> None:
        """Remove a group, and wait until the others serve its shards."""
        raise NotImplementedError("Clerk.leave is still to be written: lab3_shardkv/shardmaster/clerk.py")

    async def move(self, shard: int, gid: int) -> None:
        """Give a shard to a group, and wait until the group serves it."""
        raise NotImplementedError("Clerk.move is still to be written: lab3_shardkv/shardmaster/clerk.py")

    async def query(self, num: int = -1) -> Config:
        """Return the configuration `num`, or the newest if `num` is -1 or too high."""
        raise NotImplementedError("Clerk.query is still to be written: lab3_shardkv/shardmaster/clerk.py")
