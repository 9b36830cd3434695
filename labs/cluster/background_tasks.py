"""Background tasks of a test, such as a clerk that appends again and again.

Sessions of `lab up` use them, and so do saved tests of such sessions.
"""

from collections.abc import Coroutine
from typing import Any, ClassVar, Final
from weakref import WeakKeyDictionary

from labs.cluster import Clerk, Cluster, NotInTime
from labs.cluster.failure_subjects import about
from labs.support.moved_names import add_old_names

STREAM_INTERVAL: Final = 0.05
"""Seconds between the answer to an append and the next append."""
HELD_REQUEST_TIMEOUT: Final = 10.0
"""Seconds to wait for a request on a link that holds requests back."""
LAST_ANSWER_TIMEOUT: Final = 20.0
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

    def __init__(self, ck: Clerk, key: str, every: float = STREAM_INTERVAL) -> None:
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
            asked_at = self.cluster.now()
            number = self._numbers.get(self.ck, 0) + 1
            self._numbers[self.ck] = number
            await self.ck.append(self.key, f"{self.ck.name}:{number} ")
            self.longest = max(self.longest, self.cluster.now() - asked_at)
            self.answered += 1
            await self.cluster.sleep(self._every)

    async def stop(self) -> int:
        """Stop appending, and wait for the last answer. Return how many appends were answered.

        Raises `NotInTime` if the last answer does not come.
        """
        self._stopped = True
        within = LAST_ANSWER_TIMEOUT * self.cluster.patience
        if not await self.cluster.finishes(self._task, within):
            self._task.cancel()
            with about(asked=self.ck.name, key=self.key):
                raise NotInTime(f"the last Append to {self.key!r} by {self.ck.name} was not answered in {within:g} s")
        return self.answered


async def held_request(cluster: Cluster, src: str, dst: str, number: int) -> None:
    """Wait until the request or reply with this number is held on a link. Raises `NotInTime`."""
    await cluster.until(
        lambda: any(each.number == number for each in cluster.held(src, dst)),
        HELD_REQUEST_TIMEOUT,
        f"request {number} to be held from {src} to {dst}",
    )


add_old_names(globals())
