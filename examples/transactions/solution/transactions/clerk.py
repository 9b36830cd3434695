"""The clerk: a client that sends each operation to the group of its smallest key."""

from itertools import count
from typing import Final, Literal

from common.host import Host
from common.protocol import Config, shard_of
from lab3_shardkv.shardmaster.clerk import News
from transactions.calls import GroupCaller
from transactions.messages import Execute, Refused, Result

FIRST_PAUSE: Final = 0.01
LAST_PAUSE: Final = 0.2
"""The pause between two tries is random, so that rivals do not meet again. Its limit doubles up to `LAST_PAUSE`."""
GROUP_PATIENCE: Final = 0.5
"""If a group is silent for this many seconds, the clerk looks for a newer configuration."""


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, masters: list[str]) -> None:
        self.host = host
        self.client = host.random.getrandbits(62)
        self.config = Config(0, [], {})
        self._numbers = count(1)
        self._masters = News(host, masters)
        self._groups = GroupCaller(host)

    async def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        return (await self.multi_get([key]))[key]

    async def put(self, key: str, value: str) -> None:
        """Set the value of `key`."""
        await self.multi_put({key: value})

    async def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`."""
        await self._execute("append", [key], [value])

    async def multi_get(self, keys: list[str]) -> dict[str, str]:
        """Return the values that these keys have at one moment."""
        return await self._execute("get", keys, [])

    async def multi_put(self, values: dict[str, str]) -> None:
        """Set all these keys at one moment."""
        await self._execute("put", list(values), list(values.values()))

    async def swap(self, first: str, second: str) -> None:
        """Exchange the values of two keys."""
        await self._execute("swap", [first, second], [])

    async def _execute(
        self, kind: Literal["get", "put", "append", "swap"], keys: list[str], values: list[str]
    ) -> dict[str, str]:
        op, pause = Execute(self.client, next(self._numbers), kind, keys, values), FIRST_PAUSE
        while True:
            reply = None
            if self.config.groups:
                gid = self.config.shards[shard_of(min(keys), len(self.config.shards))]
                reply = await self._groups.call(self.config.groups[gid], op, GROUP_PATIENCE)
            if isinstance(reply, Result):
                return reply.values
            if not isinstance(reply, Refused):
                config = await self._masters.get(-1)
                if config is not None and config.num > self.config.num:
                    self.config = config
            pause = min(2 * pause, LAST_PAUSE)
            await self.host.sleep(self.host.random.uniform(FIRST_PAUSE, pause))
