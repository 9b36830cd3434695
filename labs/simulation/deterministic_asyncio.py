"""Replace the parts of asyncio whose order of events depends on the Python version or on memory addresses.

Everything else in asyncio that a server may use behaves the same on all supported versions. The tests check this by
comparing the digests of runs.
"""

import asyncio
from collections.abc import Awaitable, Iterable, Iterator
from typing import Any, TypeVar

T = TypeVar("T")


async def wait_for(fut: Awaitable[T], timeout: float | None) -> T:
    """`asyncio.wait_for` as in Python 3.12 and later. Older versions create a task, so the order of events differs."""
    if timeout is not None and timeout <= 0:
        future = asyncio.ensure_future(fut)
        if not future.done():
            future.cancel()
            await asyncio.wait([future])
        try:
            return future.result()
        except asyncio.CancelledError as error:
            raise TimeoutError from error
    async with asyncio.timeout(timeout):
        return await fut


async def wait(condition: Any) -> bool:
    """`Condition.wait` as in Python 3.13 and later: a cancelled waiter wakes another, so no notification is lost."""
    if not condition.locked():
        raise RuntimeError("cannot wait on un-acquired lock")
    waiter = asyncio.get_running_loop().create_future()
    condition.release()
    try:
        condition._waiters.append(waiter)
        try:
            await waiter
        finally:
            condition._waiters.remove(waiter)
            await _acquire(condition)
    except BaseException:
        condition.notify(1)
        raise
    return True


async def _acquire(condition: Any) -> None:
    """Acquire the condition's lock, even if this task is cancelled in the meantime."""
    cancelled = None
    while True:
        try:
            await condition.acquire()
            break
        except asyncio.CancelledError as error:
            cancelled = error
    if cancelled is not None:
        raise cancelled


_python_as_completed = asyncio.as_completed


def as_completed(fs: Iterable[Any], *, timeout: float | None = None) -> Iterator[Any]:
    """`asyncio.as_completed`, but with a fixed order. Python's uses a set, whose order depends on memory addresses."""
    futures = [asyncio.ensure_future(f) for f in dict.fromkeys(fs)]
    return _python_as_completed(futures, timeout=timeout)
