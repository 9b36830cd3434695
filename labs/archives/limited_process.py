"""Run a function in a separate process with limits, so that a harmful archive cannot bring down the grader."""

import errno
import os
import resource
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing import get_context
from multiprocessing.connection import Connection
from typing import Any, Final

from common import platforms
from labs.processes import process_control
from labs.support import awake_clock
from labs.support.exit_status import BadUsage
from labs.support.text import printable_line, truncate_middle

MAX_CPU_SECONDS: Final = 30
"""The limit on the CPU time of the process."""
MAX_EXTRA_MEMORY_BYTES: Final = 2**30
"""The bytes that the process may add to the memory that it inherits."""
WALL_CLOCK_TIMEOUT: Final = 600
"""The limit on the time of the process, on `awake_clock`. It is high, because the machine may be busy."""
MACHINE_ERRORS: Final = (errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO, errno.ENFILE)


class SubmissionRefused(ValueError):
    """The submission cannot be graded. The message says why. Students see it too."""

    def __init__(self, reason: str, advice: str = "") -> None:
        super().__init__(f"{reason}: {advice}" if advice else reason)
        self.reason = reason
        """The message without the advice on what to hand in."""
        self.archive = ""
        """The name of the archive that could not be unpacked, or ""."""


class MachineFailed(BadUsage):
    """This machine cannot read submissions. Grading stops, so that nobody loses points for it."""


def is_machine_error(error: Exception) -> bool:
    """Whether an error has nothing to do with the submission, such as a full disk."""
    return isinstance(error, OSError) and error.errno in MACHINE_ERRORS


def run_with_limits[T](work: Callable[..., T], *arguments: object) -> T:
    """Return the result of `work(*arguments)`.

    If it fails or exceeds a limit, raise `SubmissionRefused` with the reason. If the submission is not to blame, raise
    `MachineFailed`.
    """
    context = get_context("fork")
    receiver, sender = context.Pipe(duplex=False)
    process = context.Process(target=_run, args=(sender, work, arguments), daemon=True)
    process.start()
    sender.close()
    try:
        if not any(map(receiver.poll, awake_clock.timeouts(WALL_CLOCK_TIMEOUT))):
            process.kill()  # this closes the pipe
        result, error = receiver.recv()
    except EOFError:
        result = None
        error = SubmissionRefused("reading it takes too much memory or time", "hand in only the lab's folder")
    finally:
        process.kill()
        process.join()
        receiver.close()
    if error:
        raise error
    return result  # type: ignore[no-any-return]


def _run(sender: Connection, work: Callable[..., object], arguments: tuple[Any, ...]) -> None:
    try:
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # on Ctrl-C, the grader ends this process itself
        process_control.die_with_parent(os.getppid())
        process_control.lower_limits(
            {resource.RLIMIT_CPU: MAX_CPU_SECONDS, **platforms.memory_limits(MAX_EXTRA_MEMORY_BYTES)}
        )
    except Exception as error:
        sender.send((None, _machine_failed(error)))
        return
    try:
        sender.send((work(*arguments), None))
    except MemoryError:
        return  # `run_with_limits` sees that the pipe is closed, and refuses the submission
    except SubmissionRefused as error:
        sender.send((None, error))
    except Exception as error:  # damaged archives can cause many kinds of errors
        sender.send((None, _machine_failed(error) if is_machine_error(error) else _unreadable(error)))


@contextmanager
def reading_archive(name: str) -> Iterator[None]:
    """If the `with` block fails because of the submission, raise a `SubmissionRefused` that names this archive."""
    try:
        yield
    except Exception as error:
        if is_machine_error(error) or isinstance(error, MemoryError):
            raise
        refused = error if isinstance(error, SubmissionRefused) else _unreadable(error)
        refused.archive = name
        raise refused from None


def _unreadable(error: Exception) -> SubmissionRefused:
    return SubmissionRefused(f"it cannot be read ({_why(error)})", "hand in a new .zip of the lab's folder")


def _machine_failed(error: Exception) -> MachineFailed:
    return MachineFailed(
        f"This machine cannot unpack submissions: {_why(error)}. No grade has changed. Correct this, and run the same "
        "command again."
    )


def _why(error: Exception) -> str:
    """Describe an error in one short line: by the system's text, or else by its message, or else by its type."""
    why = getattr(error, "strerror", None) or str(error) or type(error).__name__
    return printable_line(truncate_middle(why.partition("\n")[0]))
