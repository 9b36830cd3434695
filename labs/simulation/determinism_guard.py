"""Stop simulated code that would make a run depend on more than its seed, and say what to use instead.

Such code uses real time, real sleep, threads, processes, sockets, or random numbers without a seed. During a run, each
of these ends the run with `NotSimulated`, which names the line. Python's audit events report some of them. To notice
the others, this module replaces some of Python's functions. Outside a run, the replaced functions work as usual.

The functions must be replaced before a lab's code is imported, because `from time import monotonic` keeps the function
that it finds.
"""

import _thread
import asyncio
import datetime
import os
import random
import signal
import sys
import threading
import time
import traceback
import types
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from io import TextIOWrapper
from itertools import takewhile
from typing import Any, Final

from common.mistakes import watched, why_blocked
from common.snapshot import CodeLine
from labs.course.tracebacks import is_user_code, user_frame
from labs.simulation import deterministic_asyncio, lock_holders
from labs.simulation.busy_loops import runaway
from labs.simulation.errors import (
    USE_CALL,
    USE_CLUSTER,
    USE_NAME,
    USE_NOW,
    USE_RANDOM,
    USE_SLEEP,
    USE_SPAWN,
    ForgottenAwait,
    Runaway,
)
from labs.simulation.event_loop import OWNER, SimLoop
from labs.simulation.network import request_in
from labs.simulation.server_stdout import Output


class _ActiveRun:
    """The run that is in progress in this thread."""

    def __init__(self, loop: SimLoop, test_output: Callable[[str], object]) -> None:
        self.loop = loop
        self.test_output = test_output
        self.thread = threading.get_ident()


_active: _ActiveRun | None = None
_installed = 0
"""The number of nested `with installed()` blocks that have begun and not ended."""


def _in_run() -> bool:
    return _active is not None and _active.thread == threading.get_ident() and not is_debugger_attached()


def is_debugger_attached() -> bool:
    """Whether an editor's debugger controls this process.

    Such a debugger needs clocks, threads and sockets, so the guard then allows them.
    """
    return "pydevd" in sys.modules


def current_loop() -> SimLoop | None:
    """Return the loop of the run that is in progress."""
    return None if _active is None else _active.loop


@contextmanager
def suspended() -> Iterator[None]:
    """Turn the guard off inside this `with` block, so that real time, threads and processes may be used."""
    global _active
    before, _active = _active, None
    try:
        yield
    finally:
        _active = before


def running_name() -> str:
    """Return the name of the server whose code is running, or "the test"."""
    owner = OWNER.get()
    return "the test" if owner is None else str(owner.name)


def forbid(what: str, alternative: str) -> None:
    """End the current run, if there is one, because its code did something that cannot be repeated."""
    if _active is not None and _in_run():
        _active.loop.forbid(what, alternative)


# --- audit events ----------------------------------------------------------------------------------------------------

_FORBIDDEN_AUDIT_EVENTS: Final = {
    "subprocess.Popen": USE_CLUSTER,
    "os.fork": USE_CLUSTER,
    "os.forkpty": USE_CLUSTER,
    "os.posix_spawn": USE_CLUSTER,
    "os.exec": USE_CLUSTER,
    "os.system": USE_CLUSTER,
    "os.kill": USE_CLUSTER,
}
"""The audit events that end a run, each with the hint about what to use instead."""


def _audit(event: str, _arguments: tuple[Any, ...]) -> None:
    if _active is not None:
        alternative = _FORBIDDEN_AUDIT_EVENTS.get(event)
        if alternative is not None:
            forbid(event, alternative)
        elif event.startswith("socket."):
            forbid(event, USE_CALL)


_audit_hook_added = False


# --- replacements for Python's functions -----------------------------------------------------------------------------


def _clock(original: Callable[..., Any], name: str, scale: int) -> Callable[..., Any]:
    """Return a replacement for one of Python's clocks.

    During a run, it returns the virtual time, and only logging and asyncio may call it. `scale` is the number of the
    clock's units in a second.
    """

    def clock(*arguments: Any) -> Any:
        if _active is not None and _in_run():
            calling_module = sys._getframe(1).f_globals.get("__name__", "")
            if not calling_module.startswith(("logging", "asyncio.")):
                forbid(f"time.{name}()", USE_NOW)
            return int(_active.loop.now * scale) if scale > 1 else _active.loop.now
        return original(*arguments)

    return clock


def _forbidden(original: Callable[..., Any], what: str, alternative: str) -> Callable[..., Any]:
    """Return a replacement for `original` that ends the run, unless the module `logging` calls it."""

    def function(*arguments: Any, **options: Any) -> Any:
        if _active is not None:
            calling_module = sys._getframe(1).f_globals.get("__name__", "")
            if not calling_module.startswith("logging"):
                forbid(what, alternative)
        return original(*arguments, **options)

    return function


class _DatetimeType(type):
    """Lets `isinstance` treat the guarded `datetime` and Python's own as the same type."""

    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, _datetime)

    def __subclasscheck__(cls, subclass: type) -> bool:
        return issubclass(subclass, _datetime)


_datetime = datetime.datetime


class _GuardedDatetime(datetime.datetime, metaclass=_DatetimeType):
    def __new__(cls, *arguments: Any, **options: Any) -> Any:
        return _datetime(*arguments, **options)

    @classmethod
    def now(cls, tz: datetime.tzinfo | None = None) -> Any:
        forbid("datetime.now()", USE_NOW)
        return _datetime.now(tz)

    @classmethod
    def utcnow(cls) -> Any:
        forbid("datetime.utcnow()", USE_NOW)
        return _datetime.utcnow()


_GuardedDatetime.__name__ = _GuardedDatetime.__qualname__ = "datetime"


def _seed(original: Callable[..., None]) -> Callable[..., None]:
    """Return a replacement for `Random.seed` that ends the run if no seed is given."""

    def seed(self: random.Random, a: Any = None, version: int = 2) -> None:
        if a is None and _active is not None:
            forbid("random.Random() without a seed", USE_RANDOM)
        original(self, a, version)

    return seed


def _replacements() -> Iterator[tuple[Any, str, Any]]:
    """Yield each replacement: the module or class, the name, and the new function."""
    for name in ("time", "monotonic", "perf_counter", "process_time", "thread_time"):
        yield time, name, _clock(getattr(time, name), name, scale=1)
        name_ns = f"{name}_ns"
        yield time, name_ns, _clock(getattr(time, name_ns), name_ns, scale=1_000_000_000)
    yield time, "sleep", _forbidden(time.sleep, "time.sleep()", USE_SLEEP)
    yield threading.Thread, "start", _forbidden(threading.Thread.start, "a thread", USE_SPAWN)
    yield _thread, "start_new_thread", _forbidden(_thread.start_new_thread, "a thread", USE_SPAWN)
    yield datetime, "datetime", _GuardedDatetime
    for name in random.__all__:
        function = getattr(random, name)
        if isinstance(getattr(function, "__self__", None), random.Random):  # a method of the module's global generator
            yield random, name, _forbidden(function, f"random.{name}()", USE_RANDOM)
    yield random.Random, "seed", _seed(random.Random.seed)
    yield os, "urandom", _forbidden(os.urandom, "the system's random numbers", USE_RANDOM)
    yield random, "_urandom", _forbidden(os.urandom, "the system's random numbers", USE_RANDOM)
    if hasattr(os, "getrandom"):
        yield os, "getrandom", _forbidden(os.getrandom, "the system's random numbers", USE_RANDOM)
    yield os, "write", _write(os.write)
    yield os, "getpid", _forbidden(os.getpid, "os.getpid()", USE_NAME)
    for module in (asyncio, asyncio.tasks):
        yield module, "as_completed", deterministic_asyncio.as_completed
    yield asyncio.Lock, "acquire", lock_holders.acquire
    yield warnings, "_warn_unawaited_coroutine", _unawaited(warnings._warn_unawaited_coroutine)  # type: ignore[attr-defined]


def _unawaited(original: Callable[[Any], None]) -> Callable[[Any], None]:
    """Return a replacement for Python's warning about a coroutine that was never awaited. It ends the run."""

    def unawaited(coroutine: Any) -> None:
        if _active is None:
            original(coroutine)
            return
        origin = getattr(coroutine, "cr_origin", None)
        place = CodeLine(*origin[-1]).read() if origin else None
        where = f" It was created at {place}" if place else ""
        message = f"{running_name()} never awaited the coroutine {coroutine.__qualname__}: is an await missing?{where}"
        _active.loop.halt(ForgottenAwait(message, place))

    return unawaited


@contextmanager
def installed() -> Iterator[None]:
    """Replace Python's functions inside this `with` block."""
    global _installed, _audit_hook_added
    if not _audit_hook_added:
        sys.addaudithook(_audit)
        _audit_hook_added = True
    _installed += 1
    undo: list[tuple[Any, str, Any]] = []
    if _installed == 1:
        for owner, name, function in list(_replacements()):
            undo.append((owner, name, getattr(owner, name)))
            setattr(owner, name, function)
    try:
        yield
    finally:
        _installed -= 1
        for owner, name, function in undo:
            setattr(owner, name, function)


def _output(real_stream: Any) -> Output:
    """Return a stream that replaces `sys.stdout` and `sys.stderr`.

    During a run, the stream passes its text to `_print`. At other times, the text goes to `real_stream`.
    """

    def write(text: str) -> None:
        if _active is None:
            real_stream.write(text)
        else:
            _print(text)

    return Output(write, real_stream.fileno)


def _print(text: str) -> None:
    """Add text to the log of the process that is running, or to the output of the test."""
    assert _active is not None
    owner = OWNER.get()
    if owner is None:
        _active.test_output(text)
    else:
        owner.write(text)


_STDOUT_AND_STDERR: Final = (1, 2)


def _write(original: Callable[[int, Any], int]) -> Callable[[int, Any], int]:
    """Return a replacement for `os.write`, which adds a server's standard output and error to its log."""

    def write(descriptor: int, data: Any) -> int:
        if descriptor not in _STDOUT_AND_STDERR or not _in_run():
            return original(descriptor, data)
        return _output(sys.__stderr__).buffer.write(data)

    return write


def capture_output() -> None:
    """Replace `sys.stdout` and `sys.stderr` for good.

    Call this before a lab is imported, because a handler of `logging` keeps the stream that it finds when it is made.
    """
    if isinstance(sys.stdout, TextIOWrapper):  # a server can still reach the old stream, as `sys.__stdout__`
        sys.stdout.reconfigure(errors="backslashreplace")
    sys.stdout = sys.stderr = _output(sys.stderr)


@contextmanager
def active(loop: SimLoop, test_output: Callable[[str], object], record_origins: bool = False) -> Iterator[None]:
    """Watch a run on this loop. Forbidden calls and endless loops end the run. Printed text is added to the logs.

    If `record_origins` is set, the error about a forgotten `await` names the line where the coroutine was created. This
    makes a run 12 % slower.
    """
    global _active
    assert _active is None, "one run at a time"
    old_output, old_errors = sys.stdout, sys.stderr
    old_depth = sys.get_coroutine_origin_tracking_depth()
    with installed():
        sys.stdout = sys.stderr = _output(old_errors)
        sys.set_coroutine_origin_tracking_depth(1 if record_origins else 0)
        _active = _ActiveRun(loop, test_output)
        try:
            with _alarm(loop):
                yield
        finally:
            _active = None
            sys.set_coroutine_origin_tracking_depth(old_depth)
            sys.stdout, sys.stderr = old_output, old_errors


def _blocked_at(frame: types.FrameType) -> Runaway:
    """Return the error for code that blocks the event loop in this frame."""
    stack = (each for each, _ in traceback.walk_stack(frame))
    frames = list(takewhile(lambda each: each.f_code is not SimLoop._run_all.__code__, stack))
    places = [CodeLine.of(each) for each in reversed(frames) if is_user_code(each.f_code.co_filename)]
    owner = OWNER.get()
    return runaway(owner.name if owner else "", "makes no progress", request_in(frames), places, why_blocked(frame))


@contextmanager
def _alarm(loop: SimLoop) -> Iterator[None]:
    """End the run if some code blocks the event loop for too long."""

    def blocked(frame: types.FrameType) -> None:
        if user_frame(frame) is None or _active is None:
            return  # the harness itself waits, for example for the user of a debugger or for a Go server
        if loop.is_halted:
            # The code has caught the `Runaway` from an earlier call of this function, and still blocks the loop.
            # This signal makes the whole process write a traceback and end.
            signal.raise_signal(signal.SIGVTALRM)
        error = _blocked_at(frame)
        loop.halt(error)
        raise error

    if threading.current_thread() is threading.main_thread() and not is_debugger_attached():
        with watched(lambda: loop.steps, blocked):
            yield
    else:
        yield
