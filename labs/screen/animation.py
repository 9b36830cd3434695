"""Show a spinner or a live table, and leave the terminal as it was, whenever Ctrl-C comes."""

from collections.abc import Iterator
from contextlib import contextmanager

from rich.live import Live
from rich.status import Status

from labs.processes.shutdown_signals import defer_interrupt


@contextmanager
def animated[Animation: (Live, Status)](animation: Animation) -> Iterator[Animation]:
    """Show the animation within this `with` block. Use it in the main thread.

    rich cannot stop an animation that has only half started or half stopped, and the cursor would stay hidden.
    """
    try:
        with defer_interrupt():
            animation.start()
        yield animation
    finally:
        with defer_interrupt():
            animation.stop()
