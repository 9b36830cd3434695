"""Decide whether something other than the solution may have made a test fail.

The invariant: **a test fails only for what the solution did.** Other modules collect the facts, and ask this one for an
`Excuse`. A run with an excuse has no verdict. The first of these rules that applies decides:

1. A wrong answer always counts: a history that is not linearizable, or a failed `safety_check`. So does breaking a rule
   of the sandbox.
2. A limit of the machine excuses a run if it is too low for a correct solution, and was reached (`machine_limits`). A
   solution that exhausts a sufficient limit fails.
3. If something outside has killed one of our processes or removed our files, that excuses a run.
4. A server that has crashed by itself counts, because no delay may cause that.
5. A delay excuses a run: the machine slept, the command was paused, or the machine was busy (`load_monitor`).

The status of a killed process does not say who sent the signal, and a solution can kill its own process, for example by
using up the memory. So such a kill counts if it happens in `MAX_INTERRUPTED_RUNS` runs of the same test.

A submission that is being graded would gain from any excuse that it can cause itself. So there, a pause and a killed
server are treated like a busy machine, after which the test has to pass several times. A killed fork server and
removed files excuse nothing.
"""

import re
import signal
import subprocess
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Literal, NamedTuple

from labs.machine import machine_limits
from labs.machine.interruptions import Interruptions
from labs.machine.load_monitor import LoadMonitor
from labs.support.soft_limits import Limit

MAX_INTERRUPTED_RUNS: Final = 3
"""After this many interrupted runs, a test is not repeated again."""
KILL_SIGNALS: Final = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
"""The signals with which users and the system end a process. The others report an error of the process itself."""
CRASH_SIGNALS: Final = (signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT)
SHELL_SIGNAL_OFFSET: Final = 128
"""After signal N, a shell or Java exits with this number plus N."""
_KILLED_COMPILER: Final = re.compile(r"signal: (killed|terminated)")
"""This is how `go build` reports that one of its compilers was killed."""


class Excuse(NamedTuple):
    """Why a run has no verdict."""

    kind: Literal["machine limit", "interrupted", "busy"]
    reason: str
    advice: str = ""
    """What the user can do if this happens in each run. Empty for the usual advice."""


@dataclass(frozen=True, slots=True)
class FailedRun:
    """The facts about a run in real processes that has not passed."""

    has_wrong_answer: Callable[[], bool]
    """This can take long, so it is called only if there is an excuse."""
    has_broken_rule: bool
    """Whether the harness has stopped the servers, for example because one has exceeded a limit of the sandbox."""
    has_server_crashed: bool
    """Whether a server has ended, except by SIGKILL or by a check of the sandbox that took too long."""
    may_be_load: bool
    """Whether a busy machine can cause this error. False if the test has already given up its verdict."""
    is_graded: bool
    shares_machine: bool
    """Whether other tests may have been running."""

    language: str
    servers: int
    harness_errors: list[str]
    """The texts of the harness's own errors."""
    output: Callable[[], Iterable[str]]
    """Returns the texts of all errors, and the servers' logs."""
    is_disk_full: bool
    file_limit: Limit | None
    """The limit for open files, if the harness was close to it."""

    interruptions: Interruptions
    has_lost_files: bool
    fork_server_exit_codes: list[int]
    """Those of the fork servers that have ended after the import, when they no longer ran any code of the solution."""
    exit_codes: list[int]
    """Those of the solution's processes that have ended, although the harness has not killed them."""
    kills_before: int
    """In how many earlier runs of this test one of these processes was killed."""
    load: LoadMonitor


def excuse_for_run(run: FailedRun) -> Excuse | None:
    """Return why a run in real processes has no verdict, or None if its failure counts."""
    if run.is_disk_full:
        excuse: Excuse | None = Excuse("machine limit", machine_limits.DISK_IS_FULL)
    elif run.has_broken_rule:
        return None
    else:
        excuse = _limit(run) or _destruction(run) or _shared_limit(run) or _delay(run)
    return None if excuse is None or run.has_wrong_answer() else excuse


def excuse_for_error(error: BaseException | str, language: str = "python", folder: Path | None = None) -> Excuse | None:
    """Return why a build, a simulation or the harness itself has stopped with this error, if a limit has caused that.

    `folder` is where it has written its files. Delays and interruptions cannot change the result of such work.
    """
    message = machine_limits.explain(error, language, folder)
    return Excuse("machine limit", message) if message else None


def is_kill(status: int) -> bool:
    """Whether a process with this exit status, which is -N after signal N, was told to end."""
    return -status in KILL_SIGNALS or status - SHELL_SIGNAL_OFFSET in KILL_SIGNALS


def has_harness_crashed(status: int) -> bool:
    """Whether a process of the harness has crashed. Servers can cause that, by using up its memory, so it counts.

    If it has ended with any other signal, its test has no verdict.
    """
    return -status in CRASH_SIGNALS


def excuses_exit(status: int, kills_before: int) -> bool:
    """Whether a process with the solution's code gets another run, after it has ended with this status."""
    return is_kill(status) and kills_before + 1 < MAX_INTERRUPTED_RUNS


def excuses_build(error: BaseException, kills_before: int) -> bool:
    """Like `excuses_exit`, for the error of a failed build."""
    process = error.__cause__
    if not isinstance(process, subprocess.CalledProcessError):
        return False
    return excuses_exit(
        -signal.SIGKILL if _KILLED_COMPILER.search(process.output) else process.returncode, kills_before
    )


def _limit(run: FailedRun) -> Excuse | None:
    limit = (
        machine_limits.reached_by_harness("\n".join(run.harness_errors), run.language)
        or machine_limits.reached_by_servers(run.output(), run.language, run.servers)
        or run.file_limit
    )
    return Excuse("machine limit", limit.message()) if limit else None


def _destruction(run: FailedRun) -> Excuse | None:
    if run.load.has_run_out_of_memory:  # then Linux has killed a process, which `_delay` reports
        return None
    if any(excuses_exit(code, run.kills_before) for code in run.exit_codes):
        return Excuse("busy" if run.is_graded else "interrupted", "a server was killed, and not by the test")
    if run.is_graded:
        return None
    if any(is_kill(code) or code == 0 for code in run.fork_server_exit_codes):  # after SIGTERM, it ends tidily
        return Excuse("interrupted", "the process that starts the servers was killed")
    return Excuse("interrupted", "the test's files were removed") if run.has_lost_files else None


def _shared_limit(run: FailedRun) -> Excuse | None:
    """Excuse a run that may have reached the limit for processes together with others."""
    if not run.shares_machine:
        return None
    limit = machine_limits.reached_together(run.harness_errors)
    if limit is None and machine_limits.has_few_processes_left(run.language):
        # A solution that leaks threads looks the same. A run without other tests will show the difference.
        limit = machine_limits.reached_together(run.output())
    if limit is None:
        return None
    return Excuse("busy", "no further process could start", f"Unless the servers leak threads, {limit.message()}")


def _delay(run: FailedRun) -> Excuse | None:
    if run.has_server_crashed:
        return None
    if run.interruptions.has_slept:
        return Excuse("interrupted", "the machine went to sleep")
    if run.interruptions.was_paused:
        return Excuse("busy" if run.is_graded else "interrupted", "the command was paused")
    if not run.may_be_load or not (reason := run.load.overload_reason()):
        return None
    return Excuse("busy", reason, machine_limits.memory_advice() if run.load.has_run_out_of_memory else "")
