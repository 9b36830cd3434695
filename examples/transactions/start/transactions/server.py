"""One server of a group. See README.md."""

from common.host import Host


class Server:
    """One server of the group `gid`. `servers` are all servers of the group, and `masters` the shard masters."""

    def __init__(self, host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
        self.host = host
        self.gid = gid
        self.masters = masters
        self.servers = servers

    async def run(self) -> None:
        """Start to answer requests, including `GetShards` and `GetLocks`."""
        raise NotImplementedError("the server is still to be written: transactions/server.py")
