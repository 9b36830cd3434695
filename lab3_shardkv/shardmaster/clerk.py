"""The clerk of the shard master: a client that asks one master after another until one of them answers."""

from contextlib import suppress
from itertools import count, cycle
from typing import Any, Final, TypeVar

from common.calls import Caller, Retries
from common.host import BadRequest, CallFailed, Host
from common.protocol import NOBODY, Config
from common.wire import Request
from lab3_shardkv.shardmaster.messages import Execute, Found, GetConfig, GetGroups, Op

OPERATION_TIMEOUT: Final = 1.0
"""Seconds to wait for a master before asking the next."""
NEWS_TIMEOUT: Final = 0.3
"""Seconds to wait for a master that answers from its own memory."""
FIRST_PAUSE: Final = 0.005
LAST_PAUSE: Final = 0.1
"""Seconds between two tries. The pause begins with `FIRST_PAUSE` and doubles up to `LAST_PAUSE`."""

R = TypeVar("R")


class Clerk:
    """One client. It does one operation at a time. `servers` are the masters that it knows: one, some or all."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.servers = servers
        self.client = host.random.getrandbits(62)
        self._numbers = count(1)
        self._asked = 0
        """The index of the master to ask next."""

    async def join(self, gid: int, servers: list[str]) -> None:
        """Add a group. Raises `BadRequest` if `gid` is below 1, or if `servers` is empty or has a name twice."""
        if gid <= NOBODY:
            raise BadRequest(f"Group {gid} cannot join. Groups are numbered from 1.")
        if not servers or len(set(servers)) < len(servers):
            raise BadRequest(f"Group {gid} cannot join with {servers}. Name at least one server, and none twice.")
        await self._ask(Op("join", self.client, next(self._numbers), gid=gid, servers=servers))

    async def leave(self, gid: int) -> None:
        """Remove a group."""
        await self._ask(Op("leave", self.client, next(self._numbers), gid=gid))

    async def move(self, shard: int, gid: int) -> None:
        """Give a shard to a group."""
        await self._ask(Op("move", self.client, next(self._numbers), gid=gid, number=shard))

    async def query(self, num: int = -1) -> Config:
        """Return the configuration `num`, or the newest if `num` is -1 or too high.

        Raises `BadRequest` if `num` is below -1.
        """
        if num < -1:
            raise BadRequest(f"There is no configuration {num}. Use -1 for the newest.")
        found: Found = await self._ask(Op("query", self.client, next(self._numbers), number=num))
        return found.config

    async def _ask(self, op: Op) -> Any:
        retries = Retries(self.host)
        pause = FIRST_PAUSE
        while True:
            try:
                return await retries.call(self.servers[self._asked], Execute(op), timeout=OPERATION_TIMEOUT)
            except CallFailed:
                self._asked = (self._asked + 1) % len(self.servers)
                await self.host.sleep(pause)
                pause = min(2 * pause, LAST_PAUSE)


class News:
    """A reader of new configurations. Each request asks the next master, which answers from its own memory."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self._caller = Caller(host)
        self._servers = cycle(host.random.sample(servers, len(servers)))

    async def get(self, num: int) -> Config | None:
        """Return the configuration `num`, or the newest if it is -1. Return None if this master does not know it."""
        reply = await self._ask(GetConfig(num))
        return reply.config if isinstance(reply, Found) else None

    async def groups(self) -> list[list[str]]:
        """Return the servers of all groups that the next master knows, the newest first."""
        reply = await self._ask(GetGroups())
        return reply.servers if reply is not None else []

    async def _ask(self, request: Request[R]) -> R | None:
        with suppress(CallFailed):
            return await self._caller.call(next(self._servers), request, timeout=NEWS_TIMEOUT)
        return None
