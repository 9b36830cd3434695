"""Nothing is replicated. Each clerk remembers the values that it has seen, and writes them back to a new primary."""

from typing import Any

from common.clerk import serve_clerk
from common.host import CallFailed, Host
from common.protocol import PING_INTERVAL, Done, GetView
from common.wire import Request
from lab1_pbservice.pbservice.clerk import Clerk
from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import Accepted, Forward, NotBackup, NotPrimary, NotSynced, Transfer, Write
from lab1_pbservice.pbservice.server import PBServer
from lab1_pbservice.roles import ROLES


class Restore(Request[Done | NotPrimary]):
    """Store these values, except those of keys that the server already has."""

    values: dict[str, str]
    newest: dict[int, int]


class Forgetful(Replica):
    """A backup that confirms everything and stores nothing."""

    def transferred(self, request: Transfer) -> Accepted | NotSynced | NotBackup:
        return super().transferred(Transfer(request.viewnum, request.incarnation, 0, 1, {}, {}))

    def forwarded(self, request: Forward) -> Accepted | NotSynced | NotBackup:
        return super().forwarded(Forward(request.viewnum, []))


class Lonely(PBServer):
    """A server that gets its values back from the clerks."""

    def __init__(self, host: Host, viewserver: str) -> None:
        super().__init__(host, viewserver)
        self.replica = Forgetful(host.name, self.replica.incarnation)

    def restore(self, request: Restore) -> Done | NotPrimary:
        if not self.replica.is_primary:
            return NotPrimary()
        self.replica.values = request.values | self.replica.values
        self.replica.newest = request.newest | self.replica.newest
        return Done()

    async def run(self) -> None:
        serve = self.host.serve
        self.host.serve = lambda handlers: serve({**handlers, Restore: self.restore})  # type: ignore[method-assign]
        await super().run()


class Elephant(Clerk):
    """A clerk that never forgets."""

    def __init__(self, host: Host, viewserver: str) -> None:
        super().__init__(host, viewserver)
        self.values: dict[str, str] = {}
        self.newest: dict[int, int] = {}
        self.restored = ""

    async def get(self, key: str) -> str:
        self.values[key] = await super().get(key)
        return self.values[key]

    async def _write(self, key: str, value: str, append: bool) -> None:
        await super()._write(key, value, append)
        await self.get(key)

    async def _ask(self, request: Request[Any]) -> Any:
        while True:
            try:
                self.primary = self.primary or (await self.host.call(self.viewserver, GetView())).primary
                if not self.primary:
                    raise CallFailed("there is no primary")
                if self.primary != self.restored:
                    await self.host.call(self.primary, Restore(self.values, self.newest))
                    self.restored = self.primary
                reply = await self.host.call(self.primary, request, timeout=1.0)
                if not isinstance(reply, NotPrimary):
                    if isinstance(request, Write):
                        self.newest[self.client] = request.seq
                    return reply
            except CallFailed:
                pass
            self.primary = self.restored = ""
            await self.host.sleep(PING_INTERVAL / 2)


async def pbserver(host: Host, viewserver: str) -> None:
    await Lonely(host, viewserver).run()


async def clerk(host: Host, viewserver: str) -> None:
    await serve_clerk(host, Elephant(host, viewserver))


ROLES |= {"pbserver": pbserver, "clerk": clerk}
