"""Show a spinner or a live table, and leave the terminal as it was, whenever Ctrl-C comes."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TypeVar

from rich.live import Live
from rich.status import Status

from labs.support.exit_status import signal_handler

Animation = TypeVar("Animation", Live, Status)


@contextmanager
def animated(animation: Animation) -> Iterator[Animation]:
    """Show the animation within this `with` block. Use it in the main thread.

    rich cannot stop an animation that has only half started or half stopped, and the cursor would stay hidden.
    """
    try:
        with _uninterrupted():
            animation.start()
        yield animation
    finally:
        with _uninterrupted():
            animation.stop()


@contextmanager
def _uninterrupted() -> Iterator[None]:
    """Postpone Ctrl-C. The signal mask of `defer_interrupt` is not enough: any other thread takes the signal."""
    received: list[int] = []
    try:
        with signal_handler(signal.SIGINT, lambda number, _: received.append(number)):
            yield
    finally:
        if received:
            signal.raise_signal(signal.SIGINT)
