"""Replace the one part of asyncio whose order of events depends on memory addresses."""

import asyncio
from collections.abc import Iterable, Iterator
from typing import Any

_python_as_completed = asyncio.as_completed


def as_completed(fs: Iterable[Any], *, timeout: float | None = None) -> Iterator[Any]:
    """`asyncio.as_completed`, but with a fixed order. Python's uses a set, whose order depends on memory addresses."""
    futures = [asyncio.ensure_future(f) for f in dict.fromkeys(fs)]
    return _python_as_completed(futures, timeout=timeout)
