"""Run a function in a separate process with limits, so that a harmful archive cannot bring down the grader."""

import errno
import os
import resource
import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from itertools import batched
from multiprocessing import get_context
from multiprocessing.connection import Connection
from typing import Any, Final, Self

from common import platforms
from labs.machine.available_resources import cores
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
MAX_BATCH_SIZE: Final = 25

_has_limits = False
"""Whether this is a process that `_LimitedProcess` has started."""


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
    if _has_limits:
        return _call(work, arguments)
    with _LimitedProcess[T](work, arguments) as process:
        return process.result()


def map_with_limits[T, R](work: Callable[[T], R], items: Sequence[T]) -> Iterator[R]:
    """Like `map`, for `work` that calls `run_with_limits` and can be repeated.

    To save forks, a batch of items shares one process with limits, and each core gets a batch. If anything goes wrong
    in a batch, its items are repeated here, one by one. So no item is blamed for another.
    """
    at_once = max(1, int(cores()))
    size = max(1, min(MAX_BATCH_SIZE, len(items) // at_once))
    for batches in batched(batched(items, size, strict=False), at_once, strict=False):
        with ExitStack() as stack:
            processes = [stack.enter_context(_LimitedProcess[list[R]](list, (map(work, each),))) for each in batches]
            for batch, process in zip(batches, processes, strict=True):
                try:
                    results = process.result()
                except SubmissionRefused, MachineFailed:
                    results = [work(item) for item in batch]
                yield from results


class _LimitedProcess[T]:
    """A running call of a function. The process ends with the `with` block."""

    def __init__(self, work: Callable[..., T], arguments: tuple[Any, ...]) -> None:
        context = get_context("fork")
        self._receiver, sender = context.Pipe(duplex=False)
        self._process = context.Process(target=_run, args=(sender, work, arguments), daemon=True)
        self._process.start()
        sender.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.join()
        self._receiver.close()

    def result(self) -> T:
        if not any(map(self._receiver.poll, awake_clock.timeouts(WALL_CLOCK_TIMEOUT))):
            self._process.kill()  # this closes the pipe
        try:
            result, error = self._receiver.recv()
        except EOFError:
            raise SubmissionRefused(
                "reading it takes too much memory or time", "hand in only the lab's folder"
            ) from None
        if error:
            raise error
        return result  # type: ignore[no-any-return]


def _run(sender: Connection, work: Callable[..., object], arguments: tuple[Any, ...]) -> None:
    global _has_limits
    try:
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # on Ctrl-C, the grader ends this process itself
        process_control.die_with_parent(os.getppid())
        process_control.lower_limits(
            {resource.RLIMIT_CPU: MAX_CPU_SECONDS, **platforms.memory_limits(MAX_EXTRA_MEMORY_BYTES)}
        )
    except Exception as error:
        sender.send((None, _machine_failed(error)))
        return
    _has_limits = True
    try:
        _call(lambda: sender.send((work(*arguments), None)), ())
    except MemoryError:
        return  # the parent sees that the pipe is closed, and refuses the submission
    except (SubmissionRefused, MachineFailed) as error:
        sender.send((None, error))


def _call[T](work: Callable[..., T], arguments: tuple[Any, ...]) -> T:
    try:
        return work(*arguments)
    except MemoryError, SubmissionRefused, MachineFailed:
        raise
    except Exception as error:  # damaged archives can cause many kinds of errors
        raise (_machine_failed(error) if is_machine_error(error) else _unreadable(error)) from None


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
