"""Clerks that append again and again, and servers that only ping the view service.

Sessions of `lab up` use them, and so do saved tests of such sessions.
"""

import contextlib
from collections.abc import Coroutine, Mapping
from typing import Any, ClassVar, Final
from weakref import WeakKeyDictionary

from common.host import CallFailed
from common.protocol import PING_INTERVAL, GetShards, GetView, Ping, Query, View
from labs.cluster import Clerk, Cluster, NotInTime, ServerStopped

MASTER_CLERK: Final = "mck"
"""The clerk that sends Join, Leave, Move and Query to the shard masters."""
STREAM_EVERY: Final = 0.05
"""Seconds between the answer to an append and the next append."""
VIEW_WITHIN: Final = 10.0
"""Seconds to wait for a view."""
SETTLE_WITHIN: Final = 20.0
"""Seconds to wait until a configuration is carried out."""
HELD_WITHIN: Final = 10.0
"""Seconds to wait for a request on a link that holds requests back."""
NOBODY: Final = "nobody"
"""The word for "no server" in commands."""
LAST_ANSWER_WITHIN: Final = 20.0
"""Seconds to wait for the last answer after a stream was stopped."""


class Actor:
    """A background task that runs until it is stopped."""

    def __init__(self, cluster: Cluster, life: Coroutine[Any, Any, None]) -> None:
        self.cluster = cluster
        self._task = cluster.spawn(life)

    @property
    def over(self) -> bool:
        """Whether the task has ended, for any reason."""
        return self._task.done()

    def abandon(self) -> None:
        """Stop the task at once."""
        self._task.cancel()


class Stream(Actor):
    """A stream of appends by one clerk: again and again, it appends its name and a number (1, 2, 3, …) to a key."""

    _numbers: ClassVar[WeakKeyDictionary[Clerk, int]] = WeakKeyDictionary()
    """The last number that each clerk has appended. The clerk's next stream continues with the next number."""

    def __init__(self, ck: Clerk, key: str, every: float = STREAM_EVERY) -> None:
        self.ck = ck
        self.key = key
        self.answered = 0
        self.longest = 0.0
        """The longest time until an answer, in seconds."""
        self._every = every
        self._stopped = False
        super().__init__(ck.cluster, self._append())

    async def _append(self) -> None:
        while not self._stopped:
            asked = self.cluster.now()
            self._numbers[self.ck] = number = self._numbers.get(self.ck, 0) + 1
            await self.ck.append(self.key, f"{self.ck.name}:{number} ")
            self.longest = max(self.longest, self.cluster.now() - asked)
            self.answered += 1
            await self.cluster.sleep(self._every)

    async def stop(self) -> int:
        """Stop appending, and wait for the last answer. Return how many appends were answered.

        Raises `NotInTime` if the last answer does not come.
        """
        self._stopped = True
        within = LAST_ANSWER_WITHIN * self.cluster.patience
        if not await self.cluster.finishes(self._task, within):
            self._task.cancel()
            raise NotInTime(f"the last Append to {self.key!r} by {self.ck.name} was not answered in {within:g} s")
        return self.answered


class PlayedServer(Actor):
    """An imitated server.

    It only sends Pings to the view service, each with the newest view number in the replies so far.
    """

    def __init__(self, cluster: Cluster, name: str, viewserver: str = "vs") -> None:
        self.name = name
        self.view = View(0, "", "")
        """The view in the last answer."""
        self._viewserver = viewserver
        super().__init__(cluster, self._ping())

    async def _ping(self) -> None:
        while True:
            with contextlib.suppress(CallFailed, ServerStopped):  # the view service may be dead, so keep trying
                ping = Ping(self.name, self.view.viewnum)
                self.view = await self.cluster.call(self._viewserver, ping, timeout=PING_INTERVAL)
            await self.cluster.sleep(PING_INTERVAL)


async def held_request(cluster: Cluster, src: str, dst: str, number: int) -> None:
    """Wait until the request with this number is held on a link. Raises `NotInTime`."""
    await cluster.until(
        lambda: any(each.number == number for each in cluster.held(src, dst)),
        HELD_WITHIN,
        f"request {number} to be held from {src} to {dst}",
    )


async def until_view(cluster: Cluster, primary: str, backup: str, within: float = VIEW_WITHIN) -> None:
    """Wait for a view with this primary and this backup. An empty name means nobody. Raises `NotInTime`."""
    seen = "no view was seen"

    async def is_there() -> bool:
        nonlocal seen
        try:
            view = await cluster.peek("vs", GetView(), timeout=1.0)
        except CallFailed:
            return False
        seen = f"the view is {view}"
        return (view.primary, view.backup) == (primary, backup)

    what = f"a view with primary {primary or 'nobody'} and backup {backup or 'nobody'}"
    await cluster.until(is_there, within, lambda: f"{what} ({seen})")


async def until_replicated(cluster: Cluster, within: float = VIEW_WITHIN) -> None:
    """In lab 1, wait until the primary and its backup know the view, and the backup has the data.

    The harness cannot see this directly. But both servers learn the view from the reply to a Ping, and an idle primary
    then sends the data at once. So when both have sent five more Pings, the backup has the data. Raises `NotInTime`.
    """
    view = await cluster.peek("vs", GetView(), timeout=within)
    for name in filter(cluster.running, (view.primary, view.backup)):
        await cluster.until_sent(name, "vs", 5, within)


async def until_settled(cluster: Cluster, groups: Mapping[int, list[str]], within: float = SETTLE_WITHIN) -> None:
    """In lab 3, wait until the newest configuration is carried out: each shard is only at its owner.

    Servers that are not running or do not answer are ignored. Raises `NotInTime`.
    """
    config = await cluster.call(MASTER_CLERK, Query(-1), timeout=within)

    async def is_settled(gid: int, name: str) -> bool:
        try:
            said = await cluster.peek(name, GetShards(), timeout=1.0 * cluster.patience)
        except CallFailed:
            return True
        follows = said.num == config.num or gid not in config.groups
        return follows and all(
            has.state == ("serving" if config.shards[has.shard] == gid else "gone") for has in said.shards
        )

    async def are_settled() -> bool:
        servers = [(gid, name) for gid, names in groups.items() for name in names if cluster.running(name)]
        return all(await cluster.gather(*(is_settled(*server) for server in servers)))

    await cluster.until(are_settled, within, f"configuration {config.num} to be carried out", every=0.1)
