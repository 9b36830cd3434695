"""End tidily after Ctrl-C or SIGTERM. For example, a coroutine is cancelled, and can clean up first."""

import asyncio
import signal
import sys
from collections.abc import Coroutine, Iterator
from contextlib import ExitStack, contextmanager
from types import FrameType
from typing import Any

from common.main import new_event_loop
from labs.support.exit_status import signal_handler


@contextmanager
def defer_interrupt() -> Iterator[None]:
    """Postpone Ctrl-C until the end of this `with` block. Use it in the main thread.

    A child process that is started in the block also has Ctrl-C postponed. So the child prints no traceback if Ctrl-C
    comes while Python is starting.
    """
    received_signals: list[int] = []
    try:
        with ExitStack() as stack:
            # The mask is for children. We also need a handler, because any other thread can take the signal.
            if callable(signal.getsignal(signal.SIGINT)):  # a signal that a background job ignores stays ignored
                stack.enter_context(signal_handler(signal.SIGINT, lambda number, _: received_signals.append(number)))
            before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
            stack.callback(signal.pthread_sigmask, signal.SIG_SETMASK, before)
            yield
    finally:
        if received_signals:
            signal.raise_signal(signal.SIGINT)


def hide_errors_of_abandoned_generators() -> None:
    """From now on, print no traceback if the cleanup of an abandoned generator fails. Call this when a process ends.

    Ctrl-C can come anywhere, even between a `with` block and its cleanup. If the cleanup is a part of a generator, it
    then runs only when the generator is garbage collected. Pytest has many such generators, and their cleanup fails if
    pytest has already ended.
    """
    show = sys.unraisablehook

    def show_others(unraisable: sys.UnraisableHookArgs) -> None:
        is_of_generator = "closing generator" in (unraisable.err_msg or "")  # Python does not pass the generator itself
        if not (is_of_generator and isinstance(unraisable.exc_value, Exception)):
            show(unraisable)

    sys.unraisablehook = show_others


def run[T](main: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine on a new event loop.

    SIGINT and SIGTERM cancel the coroutine. When the coroutine has ended, the signal is raised again, and now has its
    usual effect.

    The signal handler must not raise an exception, because the exception could get lost. For example, uvloop closes a
    connection if its callback raises an exception, and then continues. If the coroutine does not end, a second signal
    raises `KeyboardInterrupt` at once.
    """
    received_signals: list[int] = []
    task: asyncio.Task[T] | None = None

    def interrupt(number: int, frame: FrameType | None) -> None:
        received_signals.append(number)
        if len(received_signals) > 1:
            raise KeyboardInterrupt
        if task is not None and not task.done():
            task.get_loop().call_soon_threadsafe(task.cancel)  # call_soon would not wake a sleeping loop

    async def cancellable() -> T:
        nonlocal task
        task = asyncio.current_task()
        if received_signals and task is not None:
            task.cancel()
        return await main

    try:
        with ExitStack() as handlers:
            for number in (signal.SIGINT, signal.SIGTERM):
                if callable(signal.getsignal(number)):  # a signal that a background job ignores stays ignored
                    handlers.enter_context(signal_handler(number, interrupt))
            with asyncio.Runner(loop_factory=new_event_loop) as runner:
                return runner.run(cancellable())
    finally:
        if received_signals:
            signal.raise_signal(received_signals[0])
