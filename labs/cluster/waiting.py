"""Time and tasks of a test: sleep, run in the background, and wait for a condition."""

import asyncio
import inspect
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Final, Literal, overload

from labs.cluster.errors import NotInTime

POLL: Final = 0.02
"""Seconds between two checks of a condition that a test waits for."""
BACKOFF_AFTER_SECONDS: Final = 2.0
"""Seconds after which a wait may check less often. Most waits that take so long will fail."""
BACKOFF_FRACTION: Final = 0.2
"""After `BACKOFF_AFTER_SECONDS`, the pause between two checks is this fraction of the time since then."""
MAX_REAL_PAUSE: Final = 0.2
"""The longest such pause in real processes, in seconds. The pauses count towards the time limit of the whole test."""
SERVER_CHECK_INTERVAL: Final = 0.1
"""While a test waits for a task, it checks this often whether a server has ended, in seconds."""


class Timing(ABC):
    """The part of a `Cluster` that waits."""

    world: Literal["process", "sim"]
    """Whether the servers are real processes or simulated."""
    patience: float
    """On a slow machine, time limits are multiplied by this. The intervals between Pings stay the same."""

    @abstractmethod
    def check(self) -> None:
        """Raise an error if the test has already failed, so that it need not wait any longer."""

    @abstractmethod
    def now(self) -> float:
        """Return the seconds since the run began."""

    @abstractmethod
    async def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`."""

    async def timed_sleep(self, seconds: float) -> float:
        """Sleep, and return how many seconds too long that took because the machine was busy with other programs."""
        began, computed_before = self.now(), self.processor_time()
        await self.sleep(seconds)
        overslept = self.now() - began - seconds
        computed = self.processor_time() - computed_before
        return max(0.0, overslept - computed)

    def processor_time(self) -> float:
        """Return the seconds for which the servers and the harness have computed. The simulation counts none."""
        return 0.0

    def spawn[T](self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Run a coroutine of the test in the background. Await the task, or give it to `cancel`."""
        return asyncio.get_running_loop().create_task(coroutine)

    def cancel(self, *tasks: asyncio.Task[Any]) -> None:
        """Cancel these tasks. If one of them has already failed, raise its exception."""
        for task in tasks:
            task.cancel()
        for task in tasks:
            if task.done() and not task.cancelled():
                task.result()

    async def gather[T](self, *coroutines: Coroutine[Any, Any, T]) -> list[T]:
        """Run coroutines concurrently and return their results, in order. The first exception cancels the others."""
        tasks = [self.spawn(coroutine) for coroutine in coroutines]
        try:
            return await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()

    async def finishes(self, task: asyncio.Task[Any], within: float) -> bool:
        """Whether a task ends within this many seconds. If not, it keeps running. Raises the exception of the task."""
        deadline = self.now() + within
        while not task.done() and self.now() < deadline:
            self.check()
            await asyncio.wait([task], timeout=min(SERVER_CHECK_INTERVAL, deadline - self.now()))
        if task.done():
            task.result()
            return True
        return False

    @overload
    async def until[T](
        self,
        condition: Callable[[], Awaitable[T]],
        within: float,
        what: str | Callable[[], str],
        every: float = POLL,
        back_off: bool = False,
    ) -> T: ...

    @overload
    async def until[T](
        self,
        condition: Callable[[], T],
        within: float,
        what: str | Callable[[], str],
        every: float = POLL,
        back_off: bool = False,
    ) -> T: ...

    async def until[T](
        self,
        condition: Callable[[], Awaitable[T] | T],
        within: float,
        what: str | Callable[[], str],
        every: float = POLL,
        back_off: bool = False,
    ) -> T:
        """Wait until `condition()` is true, and return its value.

        Raises `NotInTime` if the condition is still false after `within` seconds, multiplied by `patience`. `what`
        describes the condition in the error message. `every` is the number of seconds between two checks.

        Set `back_off` if the condition stays true once it is true. A long wait then checks less and less often, so it
        needs less CPU time, but it may return late. The time limit is the same.
        """
        started = self.now()
        while True:
            outcome = condition()
            result: T = await outcome if inspect.isawaitable(outcome) else outcome
            if result:
                return result
            self.check()
            waited = self.now() - started
            limit = within * self.patience
            if waited >= limit:
                description = what if isinstance(what, str) else what()
                raise NotInTime(f"waited {limit:g} s for this: {description}")
            pause = every
            if back_off:
                longer_pause = min((waited - BACKOFF_AFTER_SECONDS) * BACKOFF_FRACTION, limit - waited)
                if self.world == "process":
                    longer_pause = min(longer_pause, MAX_REAL_PAUSE)
                pause = max(every, longer_pause)
            await self.sleep(pause)
