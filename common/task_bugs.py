"""Log a bug that has ended one of a server's tasks, even if the server goes on.

`asyncio.gather(…, return_exceptions=True)` is the usual way to ask all peers, and it treats a typo like a failed call.
A server may also raise and catch an exception on purpose. So it is not stopped, and the line in its log matters only if
a test fails anyway.
"""

import asyncio
import sys
import traceback
from collections.abc import Callable
from typing import Any, Final

from common.host import CallRefused
from common.snapshot import CodeLine
from common.wire import error_text

PREFIX: Final = "lab: a task raised "
"""The line in the log has this text, the exception, `SEPARATOR`, and the line of code."""
SEPARATOR: Final = " -- at "

_BUGS: Final = frozenset(
    {
        AssertionError,
        AttributeError,
        CallRefused,
        IndexError,
        KeyError,
        NameError,
        NotImplementedError,
        RecursionError,
        RuntimeError,
        TypeError,
        UnboundLocalError,
        ValueError,
        ZeroDivisionError,
    }
)
"""Exceptions that usually mean a bug. Subclasses do not count, because a solution raises its own ones on purpose."""


class TaskBugs:
    """Logs the first exception of each type that ends a task of one process."""

    def __init__(self, log: Callable[[str], None]) -> None:
        self._log = log
        self._logged: set[type] = set()

    def task_ended(self, task: asyncio.Future[Any]) -> None:
        """Look at a task that is done."""
        error = task._exception  # after `Task.exception()`, asyncio would no longer report a task that nothing awaits
        if error is None or type(error) not in _BUGS or type(error) in self._logged:
            return
        self._logged.add(type(error))
        text, _, _ = error_text(error).partition("\n")
        summary = f"{type(error).__name__}: {text:.300}".removesuffix(": ")
        place = _own_line(error)
        self._log(f"{PREFIX}{summary}{SEPARATOR}{place.short()}" if place else f"{PREFIX}{summary}")

    def create_task(self, loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
        """Create a task and watch it. This is the task factory of a real process."""
        task = asyncio.Task(coroutine, loop=loop, **options)
        task.add_done_callback(self.task_ended)
        return task


def _own_line(error: BaseException) -> CodeLine | None:
    """Return the innermost line of the traceback that belongs neither to Python nor to the harness."""
    place = None
    for frame, line in traceback.walk_tb(error.__traceback__):
        package, _, _ = frame.f_globals.get("__name__", "").partition(".")
        if package not in ("common", "labs") and package not in sys.stdlib_module_names:
            place = CodeLine(frame.f_code.co_filename, line, frame.f_code.co_name)
    return place.read() if place else None
