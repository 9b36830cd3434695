"""Notice that the machine has slept, or that this process was paused, as with Ctrl-Z."""

import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from labs.support.exit_status import signal_handler

MIN_SLEEP_SECONDS: Final = 0.5
"""If the clocks differ by less, the system has only corrected the time of day."""


class Interruptions:
    """The interruptions since this object was made."""

    def __init__(self) -> None:
        self._asleep_before = _seconds_asleep()
        self.was_paused = False

    @property
    def has_slept(self) -> bool:
        """Whether the machine has slept. On macOS, the timers of an event loop then expire all at once."""
        return _seconds_asleep() - self._asleep_before > MIN_SLEEP_SECONDS

    @contextmanager
    def noting_pauses(self) -> Iterator[None]:
        """Within this block, a pause sets `was_paused`. Use it in the main thread."""

        def note(*_: object) -> None:
            self.was_paused = True

        with signal_handler(signal.SIGCONT, note):  # a process cannot catch SIGSTOP, but the signal that resumes it
            signal.siginterrupt(signal.SIGCONT, False)
            yield


def _seconds_asleep() -> float:
    """Return a number that grows by the time that the machine sleeps, because `time.monotonic` stands still then."""
    # Linux has a clock for this, which does not jump when somebody sets the time of day. WSL does that often.
    with_sleep = time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.time()
    return with_sleep - time.monotonic()
