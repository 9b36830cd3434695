"""Find the tests that fail as the grader runs them, but not as `lab test` does.

An unfinished solution fails in both ways, and a flaky one fails now and then. Neither is a difference. So a failure
counts only if its message names one of the grader's restrictions, or if it comes `CONFIRMATION_ROUNDS` times in a row
as graded, and never at home. Failed imports are listed apart, because they matter even if they also happen at home.
"""

import os
import re
import subprocess
import sys
import textwrap
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import msgspec

from labs.course import Course
from labs.course.manifest import Suite
from labs.course.tracebacks import location_in_log
from labs.presubmit import CheckFailed, Discrepancy, last_line
from labs.presubmit.worker_protocol import RehearsedTest, RoundRequest, WorkerReady, WorkerSetup
from labs.sandbox.emulation import ERROR_PREFIX
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from labs.support.exit_status import BadUsage
from labs.support.paths import python_path, variables_for
from labs.support.text import printable

CONFIRMATION_ROUNDS: Final = 4
"""A solution that fails at random is mistaken for a difference with a probability of at most 4 ** -ROUNDS."""
PYTHON_TEST_TIMEOUT: Final = 1.5
"""Each test is stopped after this time. Lab 1 has replaced a primary by then, and lab 3 has started a clerk."""
PROGRAM_TEST_TIMEOUT: Final = 12.0
"""Some languages start slowly, and a server has ten seconds for that."""
RERUN_MARGIN_SECONDS: Final = 0.5
"""A failed test is repeated for this many seconds longer than it had run."""
_BETTER_STATUSES: Final = {"failed": ("passed", "stopped"), "hung": ("passed",)}
"""For each status in grading, the statuses at home that show a difference."""
_FAILED_IMPORT: Final = re.compile(
    r"^(?:ModuleNotFound|Import|Syntax|Indentation)Error: .*\Z"
    r"|, in \w+\n(?:    .*\n)*  File .*, in <module>$",  # a function has imported a module, which raised any error
    re.MULTILINE,
)


@dataclass
class RehearsalResult:
    """The result of `rehearse`."""

    has_sandbox: bool
    differences: list[Discrepancy] = field(default_factory=list)
    roles: set[str] = field(default_factory=set)
    """The roles that have started."""
    hanging: set[str] = field(default_factory=set)
    """The roles whose start has not ended in time."""
    failing: list[str] = field(default_factory=list)
    """The tests that fail on the student's own folder, too."""
    failed_imports: list[Discrepancy] = field(default_factory=list)
    """The failures in which a server could not import a module."""


class _Worker:
    """A process that runs `worker.py`."""

    def __init__(self, setup: WorkerSetup, environment: Mapping[str, str]) -> None:
        os.mkdir(setup.scratch)
        self._log = Path(setup.scratch).with_suffix(".log")
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", "labs.presubmit.worker", msgspec.json.encode(setup)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                env={**os.environ, **environment},
            )

    @cached_property
    def ready(self) -> WorkerReady:
        return self._receive(WorkerReady)

    def run_round(self, round_: RoundRequest) -> list[RehearsedTest]:
        if not round_ or self.ready.build_error:
            return []
        self.send(round_)
        return self._receive(list[RehearsedTest])

    def send(self, message: Sandbox | RoundRequest | None) -> None:
        assert self._process.stdin
        with suppress(BrokenPipeError):
            self._process.stdin.write(msgspec.json.encode(message) + b"\n")
            self._process.stdin.flush()

    def _receive[T](self, kind: type[T]) -> T:
        assert self._process.stdout
        if line := self._process.stdout.readline():
            return msgspec.json.decode(line, type=kind)
        raise CheckFailed(last_line(self._log.read_text(errors="replace")) or "its process has ended")

    def close(self) -> None:
        self._process.communicate()


def rehearse(
    course: Course,
    suites: Sequence[Suite],
    original: Path,
    unpacked: Path,
    official: Path,
    libraries: Collection[str],
    seconds: float,
    environment: Mapping[str, str],
) -> RehearsalResult:
    """Compare the `unpacked` archive with the student's `original` folder. Raises `CheckFailed`.

    `official` is the folder with the untouched `common` and tests. Both sides get the variables in `environment`.
    """
    package, names = suites[0].package, [suite.name for suite in suites]

    def attempt(tries_sandbox: bool) -> RehearsalResult:
        with TemporaryDirectory() as scratch:
            as_graded = WorkerSetup(package, names, str(unpacked), f"{scratch}/grader")
            at_home = WorkerSetup(package, names, str(original), f"{scratch}/home")
            with closing(_Worker(as_graded, {**environment, **variables_for(official)})) as grader:
                sandbox = rehearsal_sandbox(course, Path(as_graded.scratch), libraries, tries_sandbox)
                grader.send(sandbox)
                ready = grader.ready
                with closing(_Worker(at_home, {**environment, "PYTHONPATH": python_path()})) as home:
                    home.send(None)
                    return _compare(ready, grader, home, seconds, has_sandbox=bool(sandbox.layers))

    try:
        return attempt(tries_sandbox=True)
    except CheckFailed:  # for example, the sandbox cannot use the student's compiler
        return attempt(tries_sandbox=False)


def rehearsal_sandbox(course: Course, scratch: Path, libraries: Collection[str], probes: bool) -> Sandbox:
    """Return this machine's sandbox, or else one without layers. It lends all solutions that the student has."""
    sandbox = Sandbox([], Limits())
    if probes:
        with suppress(BadUsage):
            sandbox = Sandbox.prepare(course, Limits(), scratch)
    return msgspec.structs.replace(sandbox, lends=tuple(course.known), libraries=sorted(libraries))


def _compare(ready: WorkerReady, grader: _Worker, home: _Worker, seconds: float, has_sandbox: bool) -> RehearsalResult:
    if ready.build_error and not ready.has_verdict:
        raise CheckFailed(ready.build_error)
    if ready.build_error:
        text = f"your code builds here, but not in grading: {ready.build_error}"
        return RehearsalResult(has_sandbox, [Discrepancy("", text)])
    results = grader.run_round(dict.fromkeys(ready.tests, seconds))
    if results and all(result.status == "inconclusive" for result in results):
        raise CheckFailed(last_line(results[0].message))
    failures = [result for result in results if result.status in ("failed", "hung")]
    failing = [result.test for result in failures if _is_unwritten(result)]

    def at_home(round_: RoundRequest) -> list[RehearsedTest]:
        repeated = home.run_round(round_)
        failing.extend(result.test for result in repeated if result.status == "failed")
        return repeated

    confirmed = grading_only_failures(failures, grader.run_round, at_home)
    by_place = {location_in_log(result.message): result for result in reversed(confirmed)}
    return RehearsalResult(
        has_sandbox,
        differences=[_describe(result) for result in by_place.values()],
        roles={role for result in results for role in result.roles},
        hanging={role for result in results for role in result.starting},
        failing=failing,
        failed_imports=[_describe(result) for result in failures if _FAILED_IMPORT.search(result.message.strip())],
    )


def grading_only_failures(
    failures: list[RehearsedTest],
    as_graded: Callable[[RoundRequest], list[RehearsedTest]],
    at_home: Callable[[RoundRequest], list[RehearsedTest]],
) -> list[RehearsedTest]:
    """Return those of the failures in grading that do not happen at home."""
    if explained := [result for result in failures if ERROR_PREFIX in last_line(result.message)]:
        return explained
    suspects = [result for result in failures if not _is_unwritten(result)]
    for number in range(CONFIRMATION_ROUNDS):
        if number > 0 and suspects:
            print(
                f"A test failed only under grading conditions. "
                f"Repeating it to be sure ({number} of {CONFIRMATION_ROUNDS - 1})",
                flush=True,
            )
            # The grader's side gets more time, so that a slow run is not taken for a hang.
            again = _statuses(as_graded, suspects, RERUN_MARGIN_SECONDS + PYTHON_TEST_TIMEOUT)
            suspects = [result for result in suspects if again.get(result.test) == result.status]
        home = _statuses(at_home, suspects, RERUN_MARGIN_SECONDS)
        suspects = [result for result in suspects if home.get(result.test) in _BETTER_STATUSES[result.status]]
    return suspects


def _is_unwritten(result: RehearsedTest) -> bool:
    return "NotImplementedError" in result.message


def _statuses(
    run_round: Callable[[RoundRequest], list[RehearsedTest]], earlier: list[RehearsedTest], margin: float
) -> dict[str, str]:
    """Run tests again, for `margin` seconds longer. Return the status of each."""
    return {result.test: result.status for result in run_round({each.test: each.seconds + margin for each in earlier})}


def _describe(result: RehearsedTest) -> Discrepancy:
    details = textwrap.indent(printable(result.message), "    ")
    return Discrepancy(location_in_log(result.message), f"{result.test} would fail in grading:\n{details}")
