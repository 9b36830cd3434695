"""The clerk: a client that asks one server after another until one of them answers."""

from raftkv.messages import Operation

from common.host import CallFailed, Host


class Clerk:
    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host, self.servers = host, servers
        self.id = f"{host.name}/{host.lives}/{host.random.getrandbits(48):x}"
        self.number = self.at = 0

    async def run(self, kind: str, key: str, value: str = "") -> str:
        self.number += 1
        op = Operation(self.id, self.number, kind, key, value)
        while True:
            try:
                result = await self.host.call(self.servers[self.at], op, timeout=1.0)
                if result.ok:
                    return result.value
            except CallFailed:
                pass
            self.at = (self.at + 1) % len(self.servers)
            await self.host.sleep(0.03)

    async def get(self, key: str) -> str:
        return await self.run("get", key)

    async def put(self, key: str, value: str) -> None:
        await self.run("put", key, value)

    async def append(self, key: str, value: str) -> None:
        await self.run("append", key, value)
