"""A clock for time limits. It stands still while this process cannot run, as after Ctrl-Z or in a sleeping laptop.

No clock of the system does that, and a process gets no notice of SIGSTOP or of a paused virtual machine. So this clock
counts only the beginning of a long gap between two readings. Code that waits with a time limit must therefore read the
clock every `POLL_INTERVAL` seconds; `timeouts` does that.
"""

import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

POLL_INTERVAL: Final = 0.1
MAX_GAP: Final = 0.5
"""The clock advances by at most this many seconds between two readings."""

_last_reading = time.monotonic(), 0.0
"""The system's clock and this one. They are replaced together, so that several threads can read the clock."""


def now() -> float:
    """Return the time in seconds. Only the difference between two results has a meaning."""
    global _last_reading
    system_before, seconds = _last_reading
    system = time.monotonic()
    seconds += min(system - system_before, MAX_GAP)
    _last_reading = system, seconds
    return seconds


def timeouts(seconds: float) -> Iterator[float]:
    """Divide a long wait into short ones: yield the timeout for each, until `seconds` have passed."""
    deadline = now() + seconds
    while (seconds_left := deadline - now()) > 0:
        yield min(seconds_left, POLL_INTERVAL)


def check_output(words: Sequence[str], timeout: float, **settings: Any) -> bytes:
    """Like `subprocess.check_output`, with a timeout on this clock. Error output is captured, too."""
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **settings) as process:
        try:
            for seconds in timeouts(timeout):
                with suppress(subprocess.TimeoutExpired):
                    output, errors = process.communicate(timeout=seconds)
                    if process.returncode:
                        raise subprocess.CalledProcessError(process.returncode, words, output, errors)
                    return bytes(output)
            raise subprocess.TimeoutExpired(words, timeout)
        finally:
            process.kill()
