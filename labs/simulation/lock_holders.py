"""Remember the line at which each `asyncio.Lock` was taken, for the report of a hang. Asyncio keeps no such record."""

import asyncio
import sys
from typing import Any

from common.snapshot import CodeLine, awaiting_frames
from labs.course.tracebacks import user_frame

_python_acquire = asyncio.Lock.acquire


async def acquire(lock: Any) -> bool:
    """The replacement for `asyncio.Lock.acquire`."""
    await _python_acquire(lock)
    frame = user_frame(sys._getframe())
    lock.lab_taken_at = (frame.f_code, frame.f_lineno) if frame else None
    return True


def taken_at(task: asyncio.Task[Any]) -> CodeLine | None:
    """If a task waits for a lock, return the line at which the holder has taken it."""
    for frame in awaiting_frames(task.get_coro()):
        if frame.f_code is acquire.__code__:
            lock = frame.f_locals["lock"]
            if lock.locked() and getattr(lock, "lab_taken_at", None):
                code, line = lock.lab_taken_at
                return CodeLine(code.co_filename, line, code.co_name).read()
    return None
