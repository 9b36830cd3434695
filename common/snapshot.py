"""A snapshot of a server: which calls have no reply yet, and where each of its tasks waits.

On the signal SIGUSR1, a server writes its snapshot beside its socket file, as `net/<name>/.snapshot`. It cannot do
this while its event loop is blocked. On SIGUSR2, it writes a traceback to its log, even if the event loop is blocked.

Before it writes a snapshot, a server frees its garbage. So the harness can then measure the memory that is in use.
"""

import asyncio
import faulthandler
import gc
import linecache
import re
import signal
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from types import FrameType
from typing import Any, Final, NamedTuple

import msgspec

from common import platforms
from common.exception_text import traceback_text

FILE: Final = ".snapshot"
"""The snapshot's file name, beside the server's socket file. No server can have a name that begins with a dot."""
MOST_PLACES: Final = 6
"""A message shows at most this many lines of a stack."""
AWAITS_HANDLER: Final = "_wait"
"""The name of the harness's function that awaits a handler, in both worlds."""
MAIN_TASK: Final = "main"
"""The name of the task that runs a server's role."""


class CodeLine(NamedTuple):
    """A line of code."""

    file: str
    line: int
    function: str
    text: str = ""
    """The text of the line, or "" if nobody has read it."""

    def __str__(self) -> str:
        return f"{self.file}:{self.line} in {self.function}" + (f": {self.text}" if self.text else "")

    @classmethod
    def of(cls, frame: FrameType) -> CodeLine:
        """Return the current line of a frame, with its text."""
        code = frame.f_code
        return cls(code.co_filename, frame.f_lineno or code.co_firstlineno, code.co_name).read()

    def short(self) -> str:
        """Like `str`, but with only the last folder of the path."""
        return str(self._replace(file="/".join(self.file.split("/")[-2:])))

    def read(self) -> CodeLine:
        """Return the same place with the text of the line. Do this only in a process that may read the file."""
        return self._replace(text=linecache.getline(self.file, self.line).strip())


def stack_text(places: Sequence[CodeLine]) -> str:
    """Describe the last of these places and its callers, each on a new line. A recursion repeats no line."""
    text = ""
    for place in list(dict.fromkeys(reversed(places)))[:MOST_PLACES]:
        line = place.short() if place.file.startswith("/") else str(place)  # Go's paths are short already
        text += f"\n  called from {line}" if text else f"\n  at {line}"
    return text


class UnansweredCall(msgspec.Struct):
    """A call that has no reply yet."""

    to: str
    request: str
    seconds: float
    """How long ago the call was made."""


class Task(msgspec.Struct):
    """A task that has not finished."""

    name: str
    places: list[CodeLine]
    """Where the task waits: one line for each coroutine, the innermost last."""
    is_handler: bool = False
    """Whether it answers a request. Only servers in other languages set this and `activity`."""
    activity: str = ""
    """For example, "waits for a mutex"."""
    is_main: bool = False
    """Whether it runs the function that starts the server."""
    is_from_start: bool = False
    """Whether it is known to have begun with the server, as a ticker does."""
    locked_at: CodeLine | None = None
    """If it waits for a lock: the line at which the holder has taken the lock, if that is known."""


class Snapshot(msgspec.Struct):
    """The state of one server at one moment."""

    state: str = "running"
    calls: list[UnansweredCall] = []
    tasks: list[Task] = []
    requests: int | None = None
    """Requests that the server has sent since it started. None if they were not counted."""
    errors: list[str] = []
    """The tracebacks of some `failed_tasks`."""
    is_starting: bool = False
    """Whether the server has not begun to serve. The harness fills this in."""


def failed_tasks(objects: Iterable[Any]) -> list[tuple[Any, str]]:
    """Return the tasks among these objects whose exception nobody has asked for, each with its traceback.

    Asyncio reports such an exception only when the task is deleted, so never if the server keeps the task. It is no
    reason to stop the server, which may still await the task. `Task.exception` would mark the exception as seen.

    Tasks that the server is awaiting as a group are left out. It gets their exceptions when the last one ends.
    """
    futures: list[Any] = [each for each in objects if issubclass(type(each), asyncio.Future)]
    failed: list[Any] = [each for each in futures if isinstance(each, asyncio.Task) and each._log_traceback]
    awaited = {task for future in futures for task in _group_awaited_by(future)} if failed else set()
    return [(task, traceback_text(task._exception)) for task in failed if task not in awaited]


def _group_awaited_by(future: Any) -> Iterator[Any]:
    """Yield the tasks for which a future of `asyncio.gather`, or a task in `asyncio.wait`, is still waiting."""
    if not isinstance(future, asyncio.Task):
        if type(future).__name__ == "_GatheringFuture" and not future.done():
            yield from future._children
        return
    for frame in awaiting_frames(future.get_coro()):
        if frame.f_code is asyncio.wait.__code__:
            yield from frame.f_locals["fs"]


def await_chain(coroutine: Any) -> list[CodeLine]:
    """Return where a coroutine waits. Each coroutine that it awaits has its own line. The innermost is last."""
    return [CodeLine.of(frame) for frame in awaiting_frames(coroutine)]


def awaiting_frames(coroutine: Any) -> Iterator[FrameType]:
    """Yield the frame of a coroutine, then that of the coroutine that it awaits, and so on."""
    while coroutine is not None:
        for kind in ("cr", "gi", "ag"):  # coroutine, generator, asynchronous generator
            frame: FrameType | None = getattr(coroutine, f"{kind}_frame", None)
            if frame is not None:
                yield frame
        coroutine = (
            getattr(coroutine, "cr_await", None)
            or getattr(coroutine, "gi_yieldfrom", None)
            or getattr(coroutine, "ag_await", None)
        )


def places_of(tasks: Iterable[asyncio.Task[Any]]) -> list[Task]:
    """Describe these tasks, and where each of them waits."""
    return [Task(task.get_name(), await_chain(task.get_coro()), is_main=task.get_name() == MAIN_TASK) for task in tasks]


_FRAME: Final = re.compile(r'^  File "(.+)", line (\d{1,9}) in (.+)$', re.MULTILINE)
_LAST: Final = re.compile(r'^  (?:File ".+", line \d+ in _run_module_as_main|\.\.\.)\n', re.MULTILINE)
"""The last line of a complete traceback: where `python -m` begins, or "..." if the traceback was too long."""


def read_trace(text: str) -> list[CodeLine]:
    """Return the places in the traceback that SIGUSR2 has written, the innermost last."""
    return [CodeLine(file, int(line), function) for file, line, function in reversed(_FRAME.findall(text))]


def is_whole(text: str) -> bool:
    """Whether this text contains the whole traceback that SIGUSR2 writes. It is written in pieces."""
    return _LAST.search(text) is not None


def answer_signals(folder: Path, look: Callable[[], Snapshot]) -> None:
    """Make this process answer SIGUSR1 and SIGUSR2 as described above. `folder` contains its socket file."""
    loop = asyncio.get_running_loop()
    if main := asyncio.current_task():
        main.set_name(MAIN_TASK)

    def write() -> None:
        snapshot = look()
        snapshot.tasks = places_of(asyncio.all_tasks(loop))
        gc.collect()
        snapshot.errors = list(dict.fromkeys(text for _, text in failed_tasks(gc.get_objects())))[:10]
        platforms.return_freed_memory()
        draft = folder / f"{FILE}.draft"
        draft.write_bytes(msgspec.json.encode(snapshot))
        draft.rename(folder / FILE)

    loop.add_signal_handler(signal.SIGUSR1, write)
    faulthandler.register(signal.SIGUSR2, sys.stderr)


# The names that these classes had in earlier releases.
Place = CodeLine
Waiting = UnansweredCall
