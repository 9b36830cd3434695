"""Run a function in a separate process with limits, so that a harmful file that it reads cannot harm the grader."""

import os
import resource
import signal
from collections.abc import Callable
from multiprocessing import get_context
from multiprocessing.connection import Connection
from typing import Any, Final, TypeVar

import psutil

from labs.processes import system
from labs.support.text import shortened, visible

T = TypeVar("T")

SECONDS, MEMORY = 30, 2**30
"""The limits of the process: its processor time, and the bytes that it may add to the memory that it inherits."""
PATIENCE: Final = 600
"""The time limit in seconds. It is high, because the machine may be busy."""


class SubmissionRefused(ValueError):
    """The submission cannot be graded. The message says why. Students see it too."""


def apart(work: Callable[..., T], *arguments: object) -> T:
    """Return the result of `work(*arguments)`.

    If it fails or exceeds a limit, raise `SubmissionRefused` with the reason.
    """
    context = get_context("fork")
    receiver, sender = context.Pipe(duplex=False)
    process = context.Process(target=_run, args=(sender, work, arguments), daemon=True)
    process.start()
    sender.close()
    try:
        result, reason = receiver.recv()
    except EOFError:
        result, reason = None, "reading it takes too much memory or time: hand in only the lab's folder"
    finally:
        process.kill()
        process.join()
        receiver.close()
    if reason:
        raise SubmissionRefused(reason)
    return result  # type: ignore[no-any-return]


def _run(sender: Connection, work: Callable[..., object], arguments: tuple[Any, ...]) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # on Ctrl-C, the grader ends this process itself
    system.die_with_parent(os.getppid())
    signal.alarm(PATIENCE)
    inherited = getattr(psutil.Process().memory_info(), "data", 0)  # only Linux reports it
    system.lower_limits({resource.RLIMIT_CPU: SECONDS, resource.RLIMIT_DATA: inherited + MEMORY})
    try:
        sender.send((work(*arguments), ""))
    except MemoryError:
        return
    except SubmissionRefused as error:
        sender.send((None, str(error)))
    except Exception as error:  # damaged archives can cause many kinds of errors
        why = (getattr(error, "strerror", None) or str(error) or type(error).__name__).partition("\n")[0]
        sender.send((None, f"it cannot be read ({visible(shortened(why))}): hand in a new .zip of the lab's folder"))
