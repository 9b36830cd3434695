"""Stop a server when it makes a mistake that Python itself does not report, and name the line.

A server has one thread. While one line blocks or computes, the server answers no requests. A coroutine that is not
awaited does nothing at all.
"""

import ast
import asyncio
import faulthandler
import linecache
import os
import re
import resource
import signal
import sys
import threading
import time
import traceback
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from time import process_time
from types import CodeType, FrameType, TracebackType
from typing import Any, Final

from common.host import CallFailed
from common.platforms import THIS_THREAD

STDERR: Final = 2
"""The file descriptor of standard error."""
LOOK_EVERY: Final = 0.25
"""Seconds between two checks whether the event loop makes progress."""
BEAT_EVERY: Final = 0.5
"""A server's event loop postpones these checks this often, in seconds. So they do not wake a healthy server."""
LOOKS: Final = 4
"""A server is blocked if it waits at the same instruction in this many checks in a row."""
MOST_PER_WAKE_UP: Final = 0.001
"""Code that only waits uses at most this many seconds of processor time each time that it wakes up."""
MOST_COMPUTING: Final = 1.0
"""A server may use at most this many seconds of processor time while its event loop makes no progress.
"""
WATCH_LOOP: Final = 0.1
"""After that, it is watched for this many seconds of processor time, to find the loop that does not end."""
MOST_IN_ONE_CALL: Final = 2.0
"""Seconds of processor time that a single call such as `sum(range(10**12))` may take. Python cannot interrupt it."""
NOTE_ORIGINS: Final = 2.0
"""For this many seconds after its start, a server records where each coroutine is created.

Doing this all the time would make requests slower. After this time, the report of a forgotten `await` names the line
where the coroutine is thrown away. This is nearly always the line where it was created.
"""

BLOCKED: Final = (
    "This code blocks the whole server. If it is a loop that should end by itself, check why its condition stays true."
    " Otherwise wait with `await` (host.sleep, asyncio.Lock, asyncio.Queue), and do long computations in small steps."
)
AWAIT_DOES_NOT_WAIT: Final = (
    "An asyncio.Event that is already set does not wait, so call its clear() first. Awaiting a finished task or future,"
    " a free lock, or a function that never waits lets no time pass either. To poll, use `await host.sleep(0.01)`."
)
USE_SLEEP: Final = "time.sleep blocks the whole server: use await host.sleep(seconds)"
USE_SPAWN: Final = "a server has no threads: use host.spawn(coroutine)"
NO_PROMPT: Final = "breakpoint() has no prompt in this run"

_NEVER_AWAITED: Final = re.compile("coroutine .* was never awaited", re.IGNORECASE)
"""Python's warning. It is compiled before the fork, so that `warnings` finds it in the cache of `re` in each server."""

_stop: Callable[[BaseException], None] | None = None
"""The function to call with each mistake. None if this process is not a server."""


class Mistake(Exception):
    """The server's code does something that cannot work. The text says what to do instead."""


def mistake(text: str, frame: FrameType | None) -> Mistake:
    """Return an error that has a traceback to this frame, as if it had been raised there."""
    trace = None
    while frame is not None:
        trace = TracebackType(trace, frame, frame.f_lasti, frame.f_lineno)
        frame = frame.f_back
    return Mistake(text).with_traceback(trace)


def why_blocked(frame: FrameType) -> str:
    """Return the advice for code that blocks the event loop in this frame."""
    if _begins_loop_with_await(frame):
        return (
            "This code blocks the whole server: the loop's condition stays true, and its `await` is skipped or returns"
            f" at once. {AWAIT_DOES_NOT_WAIT}"
        )
    return BLOCKED


def _begins_loop_with_await(frame: FrameType) -> bool:
    try:
        module = ast.parse("".join(linecache.getlines(frame.f_code.co_filename)))
    except SyntaxError, ValueError, RecursionError:  # the file has changed, or the stack is nearly full
        return False
    for loop in ast.walk(module):
        if isinstance(loop, ast.While) and loop.lineno == frame.f_lineno:
            return any(isinstance(node, ast.Await | ast.AsyncWith | ast.AsyncFor) for node in ast.walk(loop))
    return False


def is_mistake(context: dict[str, Any]) -> bool:
    """Whether asyncio reports an exception that the server's code should have caught.

    Two cases are not mistakes: a connection breaks, or a call fails after the server has stopped waiting for the reply.
    """
    if "handle" in context:
        return "exception" in context
    return ("task" in context or "future" in context) and not isinstance(context.get("exception"), CallFailed | None)


@cache
def prepare() -> None:
    """Replace functions that no server may use. Call this before a lab imports the originals."""
    for owner, name, instead in ((time, "sleep", USE_SLEEP), (threading.Thread, "start", USE_SPAWN)):
        setattr(owner, name, _forbidden(getattr(owner, name), instead))


def _forbidden(original: Callable[..., Any], instead: str) -> Callable[..., Any]:
    def function(*arguments: Any, **options: Any) -> Any:
        if _stop is not None:
            _stop(mistake(instead, sys._getframe(1)))
        return original(*arguments, **options)

    return function


def _forget() -> None:
    """Stop reporting mistakes. This runs in each process that a server has forked."""
    global _stop
    _stop = None


def _set_timers(first_look: float) -> None:
    signal.setitimer(signal.ITIMER_REAL, first_look, LOOK_EVERY)
    signal.setitimer(signal.ITIMER_VIRTUAL, MOST_IN_ONE_CALL)


def stop_timers() -> None:
    """End the checks of `watched`."""
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.setitimer(signal.ITIMER_VIRTUAL, 0)


@contextmanager
def timers_paused() -> Iterator[None]:
    """Leave out the checks of `watched` inside this `with` block."""
    timers = {timer: signal.setitimer(timer, 0) for timer in (signal.ITIMER_REAL, signal.ITIMER_VIRTUAL)}
    try:
        yield
    finally:
        for timer, (delay, interval) in timers.items():
            signal.setitimer(timer, delay, interval)


class _LoopFinder:
    """Finds the first line of an endless loop, wherever a timer has interrupted it.

    The loop is in the outermost frame that still executes lines, and begins at the first of these lines. When the code
    comes to that line again after `WATCH_LOOP`, `found` is called with the frame.
    """

    def __init__(self, frame: FrameType, found: Callable[[FrameType], None], progress: Callable[[], int]) -> None:
        self._found = found
        self._progress = progress
        self._step = progress()
        self._began = process_time()
        self._first = (0, sys.maxsize)
        """The level and the line of the best candidate. The interrupted frame has level 0, and its caller -1."""
        self._levels: dict[FrameType, int] = {}
        if sys.gettrace() is None:  # do not disturb a debugger, or the measuring of coverage
            for depth, (each, _) in enumerate(traceback.walk_stack(frame)):
                self._levels[each] = -depth
                each.f_trace = self._trace
            sys.settrace(self._trace)  # it returns None, so the lines of new frames are not traced

    def _trace(self, frame: FrameType, event: str, _argument: object) -> None:
        if self._progress() != self._step:  # the computation has ended after all
            self.stop()
        if event != "line" or frame not in self._levels:
            return
        place = self._levels[frame], frame.f_lineno
        if place == self._first and process_time() - self._began > WATCH_LOOP:
            self.stop()
            self._found(frame)
        self._first = min(self._first, place)

    def is_searching(self) -> bool:
        """Whether the loop may still be found."""
        return bool(self._levels) and process_time() - self._began < 4 * WATCH_LOOP

    def stop(self) -> None:
        if self._levels:
            sys.settrace(None)
        for frame in self._levels:
            frame.f_trace = None
        self._levels = {}


class _WaitDetector:
    """Distinguishes code that waits from a computation that gets little of the processor, or is paused at times.

    Whenever a computation runs, it runs for a time slice. Code that waits goes back to sleep at once.
    """

    def __init__(self) -> None:
        self._used, self._sleeps = 0.0, 0

    def has_waited(self, frame: FrameType) -> bool:
        """Whether the code in this frame has only waited since the last call."""
        used, sleeps = self._used, self._sleeps
        self._used, self._sleeps = process_time(), resource.getrusage(THIS_THREAD).ru_nvcsw
        # macOS does not count the sleeps in a lock. The signal has woken the code once in any case. Events and queues
        # wait in a `Condition`, and a short timeout may wake them much more often.
        wake_ups = max(1, self._sleeps - sleeps)
        return self._used - used < wake_ups * MOST_PER_WAKE_UP or frame.f_code is threading.Condition.wait.__code__


@contextmanager
def watched(progress: Callable[[], int], blocked: Callable[[FrameType], None]) -> Iterator[None]:
    """Call `blocked` if the event loop makes no progress. Its frame is at the blocking line, or at the start of a loop.

    `progress` returns a new number whenever the event loop has made progress. If a single call takes so long that this
    function cannot run, the signal SIGVTALRM makes the process write a traceback and end.
    """
    step, looks, since = -1, 0, process_time()
    detector = _WaitDetector()
    place: tuple[CodeType, int] | None = None
    finder: _LoopFinder | None = None

    def begin_again() -> None:
        nonlocal step, looks, since, place, finder
        if finder:
            finder.stop()
        step, looks, since, place, finder = progress(), 0, process_time(), None, None

    def report(frame: FrameType) -> None:
        begin_again()  # the next look may come before an exception from `blocked` has left the code
        blocked(frame)

    def look(_signal: int, frame: FrameType | None) -> None:
        nonlocal looks, place, finder
        signal.setitimer(signal.ITIMER_VIRTUAL, MOST_IN_ONE_CALL)
        if progress() != step or frame is None:
            begin_again()
            return
        looks = looks + 1 if detector.has_waited(frame) and place == (frame.f_code, frame.f_lasti) else 0
        place = frame.f_code, frame.f_lasti
        if looks >= LOOKS:
            report(frame)
        elif process_time() - since > MOST_COMPUTING:
            finder = finder or _LoopFinder(frame, report, progress)
            if not finder.is_searching():
                report(frame)

    faulthandler.register(signal.SIGVTALRM, STDERR, chain=True)  # writes a traceback, then the process ends
    old = signal.signal(signal.SIGALRM, look)
    _set_timers(LOOK_EVERY)
    try:
        yield
    finally:
        stop_timers()
        if finder:
            finder.stop()
        signal.signal(signal.SIGALRM, old)


@contextmanager
def noticed(received: Callable[[], int], stop: Callable[[BaseException], None]) -> Iterator[None]:
    """Watch the server in this process for mistakes, such as a missing `await`, and pass each one to `stop`.

    `received` returns the number of requests so far. Thousands of requests can arrive at once. They keep the server
    busy, but this is not a mistake.
    """
    global _stop
    loop = asyncio.get_running_loop()
    beats = 0

    def beat() -> None:
        nonlocal beats
        beats += 1
        _set_timers(BEAT_EVERY + LOOK_EVERY)
        loop.call_later(BEAT_EVERY, beat)

    def unraisable(thrown: sys.UnraisableHookArgs) -> None:
        if isinstance(thrown.exc_value, RuntimeWarning):
            what, _, origin = str(thrown.exc_value).partition("\nCoroutine created at (most recent call last)\n")
            text = f"{what}: is an await missing?"
            stop(Mistake(f"{text}\n{origin}") if origin else mistake(text, sys._getframe(1)))
        sys.__unraisablehook__(thrown)

    _stop = stop
    if not os.isatty(0):
        sys.breakpointhook = lambda *_arguments, **_options: stop(mistake(NO_PROMPT, sys._getframe(1)))
    os.register_at_fork(after_in_child=_forget)
    warnings.filterwarnings("error", _NEVER_AWAITED.pattern, RuntimeWarning)
    sys.unraisablehook = unraisable
    sys.set_coroutine_origin_tracking_depth(1)
    loop.call_later(NOTE_ORIGINS, sys.set_coroutine_origin_tracking_depth, 0)
    with watched(lambda: beats + received(), lambda frame: stop(mistake(why_blocked(frame), frame))):
        beat()
        yield
