"""The clerk: a client that finds the group of a key's shard, and asks one server of that group after another."""

from collections import Counter
from itertools import count
from typing import Any, Final

from common.calls import Retries
from common.host import BadRequest, CallFailed, Host
from common.protocol import NOBODY, Config, Value, shard_of
from lab2_kvpaxos.paxosrsm.messages import ELSEWHERE, PASS_ON, Leader
from lab3_shardkv.shardkv.core import MAX_VALUE
from lab3_shardkv.shardkv.messages import Execute, Kind, Op, TooLong, WrongGroup
from lab3_shardkv.shardmaster.clerk import News

OPERATION_TIMEOUT: Final = 1.0
"""Seconds to wait for a server before asking the next."""
FIRST_PAUSE: Final = 0.005
LAST_PAUSE: Final = 0.05
"""Seconds between two tries. The pause begins with `FIRST_PAUSE` and doubles up to `LAST_PAUSE`."""


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, masters: list[str]) -> None:
        self.host = host
        self.client = host.random.getrandbits(62)
        self._numbers = count(1)
        self._masters = News(host, masters)
        self._config = Config(0, [NOBODY], {})
        """The newest configuration that this clerk knows. If it is out of date, the groups answer `WrongGroup`."""
        self._asked: Counter[int] = Counter()
        """For each group, the index of the server to ask next."""
        self._retries: Retries
        """The tries of the current operation."""

    async def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        reply: Value = await self._ask("get", key)
        return reply.value

    async def put(self, key: str, value: str) -> None:
        """Set the value of `key`. Raises `BadRequest` if it is too long."""
        await self._write("put", key, value)

    async def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`. Raises `BadRequest` if the result would be too long."""
        await self._write("append", key, value)

    async def _write(self, kind: Kind, key: str, value: str) -> None:
        if len(value) > MAX_VALUE or isinstance(await self._ask(kind, key, value), TooLong):
            raise BadRequest(f"The value of {key[:100]!r} would be too long: at most {MAX_VALUE} characters.")

    async def _ask(self, kind: Kind, key: str, value: str = "") -> Any:
        self._retries = Retries(self.host)
        # Every try sends the same `op`, so that it is executed once.
        op = Op(kind, self.client, next(self._numbers), key, value)
        route = ELSEWHERE
        pause = FIRST_PAUSE
        while True:
            gid = self._config.shards[shard_of(key, len(self._config.shards))]
            reply = await self._ask_group(gid, Execute(op, route)) if gid != NOBODY else None
            route = PASS_ON  # If the next server is not the leader, it must pass the operation on.
            if isinstance(reply, Leader):
                continue
            if reply is not None and not isinstance(reply, WrongGroup):
                return reply
            config = await self._masters.get(-1)
            if config is not None and config.num > self._config.num:
                self._config = config
            await self.host.sleep(pause * (0.5 + self.host.random.random()))
            pause = min(2 * pause, LAST_PAUSE)

    async def _ask_group(self, gid: int, request: Execute) -> Any:
        """Return the answer of one server of the group, or None if it does not answer.

        In that case, the next request goes to another server. This is also done after `WrongGroup`, because a server
        that is cut off from its group may not know that the group has the shard.
        """
        servers = self._config.groups[gid]
        asked = self._asked[gid] % len(servers)
        reply: Any
        try:
            reply = await self._retries.call(servers[asked], request, timeout=OPERATION_TIMEOUT)
        except CallFailed:
            reply = None
        if isinstance(reply, Leader) and reply.server in servers:
            self._asked[gid] = servers.index(reply.server)
        elif reply is None or isinstance(reply, WrongGroup):
            self._asked[gid] = (asked + 1) % len(servers)
        return reply
