"""How a `lab` command ends: its exit status, and the exception for wrong usage."""

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from types import FrameType
from typing import Final

EXIT_PASSED: Final = 0
EXIT_FAILED: Final = 1
EXIT_BAD_USAGE: Final = 2
EXIT_INCONCLUSIVE: Final = 3
EXIT_INTERRUPTED: Final = 130
EXIT_BROKEN_PIPE: Final = 141
"""The output was a pipe, and its reader has ended. A shell reports the same status after SIGPIPE."""


class BadUsage(ValueError):
    """The command cannot be run as it was typed. The text is one line for the user."""


class LimitReached(Exception):
    """A limit of the machine has stopped the command, which ends as inconclusive. The text is one line for the user."""


class FilesRemoved(Exception):
    """Files that the command needs were removed while it ran. It ends as inconclusive. The text is one line."""


@contextmanager
def signal_handler(
    number: signal.Signals, handler: Callable[[int, FrameType | None], object] | signal.Handlers
) -> Iterator[None]:
    """Within this `with` block, use this handler for the signal. Afterwards, restore the old handler."""
    before = signal.signal(number, handler)
    try:
        yield
    finally:
        signal.signal(number, before)


def redirect_to_devnull(*descriptors: int) -> None:
    """Redirect these file descriptors to the null device, because nobody can read their output any more."""
    with open(os.devnull, "w") as nowhere:
        for descriptor in descriptors:
            os.dup2(nowhere.fileno(), descriptor)


def interruptible() -> AbstractContextManager[None]:
    """Within this `with` block, SIGTERM has the same effect as Ctrl-C."""
    return signal_handler(signal.SIGTERM, signal.default_int_handler)
