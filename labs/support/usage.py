"""How a `lab` command ends: its exit status, and the exception for wrong usage."""

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from types import FrameType
from typing import Final

PASSED: Final = 0
FAILED: Final = 1
BAD_USAGE: Final = 2
INCONCLUSIVE: Final = 3
INTERRUPTED: Final = 130
NO_READER: Final = 141
"""The output was a pipe, and its reader has ended. A shell reports the same status after SIGPIPE."""


class BadUsage(ValueError):
    """The command cannot be run as it was typed. The text is one line for the user."""


@contextmanager
def handled(
    number: signal.Signals, handler: Callable[[int, FrameType | None], object] | signal.Handlers
) -> Iterator[None]:
    """Within this `with` block, use this handler for the signal. Afterwards, restore the old handler."""
    before = signal.signal(number, handler)
    try:
        yield
    finally:
        signal.signal(number, before)


def discard(*descriptors: int) -> None:
    """Redirect these file descriptors to the null device, because nobody can read their output any more."""
    with open(os.devnull, "w") as nowhere:
        for descriptor in descriptors:
            os.dup2(nowhere.fileno(), descriptor)


def interruptible() -> AbstractContextManager[None]:
    """Within this `with` block, SIGTERM has the same effect as Ctrl-C."""
    return handled(signal.SIGTERM, signal.default_int_handler)
