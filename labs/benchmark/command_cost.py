"""Measure the time and the memory of a `lab` command."""

import os
import subprocess
import sys
import time
from collections.abc import Sequence
from typing import Final, NamedTuple

import click

from labs.support.exit_status import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_PASSED

MAXRSS_PER_MIB: Final = 2**20 if sys.platform == "darwin" else 2**10
"""macOS counts `ru_maxrss` in bytes, and Linux in KiB."""


class CommandCost(NamedTuple):
    """What a command has used, together with the processes that it has started."""

    seconds: float
    cpu_seconds: float
    peak_mib: float
    """The most memory that any one of the processes has had."""


def time_command(
    words: Sequence[str], statuses: Sequence[int] = (EXIT_PASSED, EXIT_FAILED, EXIT_INCONCLUSIVE)
) -> CommandCost:
    """Run `lab` with these arguments, and discard its output. End the benchmark if it has another exit status."""
    began = time.perf_counter()
    with subprocess.Popen([sys.executable, "-m", "labs", *words], stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    code = os.waitstatus_to_exitcode(status)
    if code not in statuses:
        raise click.ClickException(f"cannot measure `lab {words[0]}`, because it exited with status {code}")
    return CommandCost(time.perf_counter() - began, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / MAXRSS_PER_MIB)
