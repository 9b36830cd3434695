"""A process that runs the beginning of a few tests, either as the grader would or as `lab test` would.

It is a process of its own because it enters the sandbox's namespaces, and may have to import the official `common`.

    python -m labs.presubmit.worker SETUP

SETUP is a `WorkerSetup` as JSON (`worker_protocol.py`). The first line of input is the `Sandbox`, or null to run as
`lab test` does. It comes later than SETUP, so that the tests load while the sandbox is probed. The worker answers with
`WorkerReady`. Then it answers each `RoundRequest` with a list of `RehearsedTest`, until its input ends.
"""

import asyncio
import gc
import os
import sys
from contextlib import closing
from functools import wraps
from itertools import filterfalse
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

import msgspec

from labs.catalogue.course_overrides import course_tests, load_course
from labs.catalogue.discovery import graded_items
from labs.catalogue.graded_item import GradedItem
from labs.cluster import Cluster
from labs.cluster.grading import GradedTest
from labs.cluster.verdicts import run_check_judge, status_of
from labs.course import Course, inherited_course
from labs.course.submission import module_path
from labs.presubmit.worker_protocol import RehearsedTest, RoundRequest, WorkerReady, WorkerSetup
from labs.processes import shutdown_signals
from labs.processes.launcher import Launcher
from labs.processes.process_cluster import ProcessCluster
from labs.runner.built_programs import Program, ProgramCache
from labs.runner.options import TestOptions
from labs.sandbox.confined_launcher import ConfinedLauncher
from labs.sandbox.emulated_launcher import EmulatedLauncher
from labs.sandbox.policy import Sandbox
from labs.support.run_folders import Run

MAX_OTHER_TESTS: Final = 4
POLL_INTERVAL: Final = 0.05
"""Seconds between two checks whether a server has stopped."""
HANG_TIMEOUT: Final = 1.0
"""Seconds that a clerk must have waited for a test to count as hung."""
STARTUP_GRACE_PERIOD: Final = 1.0
"""The first seconds of a server's start do not count. So a test gets as far on a slow machine as on a quick one."""


def chosen_tests(course: Course, package: str, suites: list[str]) -> list[GradedItem]:
    """Return the first test of each suite, which starts its roles, and one essential test, which kills a server.

    A small lab has no essential test, and its first test may need no clerk. So it gets its next tests instead.
    """
    first: list[GradedItem] = []
    others: list[GradedItem] = []
    for suite in course.suites:
        if suite.package == package and suite.name in suites:
            items = list(filterfalse(course_tests(course).is_left_out, graded_items(course, suite).values()))
            first += items[:1]
            others += items[1:]
    essential = [item for item in others if item.grade.essential]
    return first + (essential[:1] or others[:MAX_OTHER_TESTS])


def _launcher(course: Course, run: str, sandbox: Sandbox | None) -> Launcher:
    if sandbox is None:
        return Launcher(course, run)
    if not sandbox.layers:
        return EmulatedLauncher(course, run, sandbox)
    sandbox.enter()
    return ConfinedLauncher(course, run, sandbox)


class _TestRunner:
    """Runs tests in parallel, each in a cluster of its own."""

    def __init__(self, course: Course, setup: WorkerSetup, launcher: Launcher, program: Program) -> None:
        self._setup = setup
        self._launcher = launcher
        self._language = program.language
        self._rules = course.rules(setup.package, program.parameters)
        folders = module_path(course, Path(setup.submission), setup.package)
        self._fork_server = launcher.fork_servers.get(setup.package, folders, program.command)

    async def run_all(self, tests: list[GradedItem], round_: RoundRequest) -> list[RehearsedTest]:
        return await asyncio.gather(*(self._run(test, round_[test.key]) for test in tests if test.key in round_))

    async def _run(self, test: GradedItem, seconds: float) -> RehearsedTest:
        folder = Path(mkdtemp(dir=self._setup.scratch))
        cluster = self._launcher.cluster(self._setup.package, self._fork_server, 1, folder)
        cluster.rules = self._rules
        cluster.language = self._language
        result = RehearsedTest(test.key)
        try:
            async with cluster:
                await cluster.prepare()
                await run_check_judge(_beginning_of(test, seconds, result), cluster)
                result.status = "passed"
        except _OutOfTime:
            pass
        except Exception as error:
            result.status = "failed" if status_of(error) == "failed" else "inconclusive"
            result.message = self._launcher.original_paths(str(error)).replace(f"{folder}/", "")
        return result


class _OutOfTime(Exception):
    """The time for the beginning of a test is over."""


def _beginning_of(item: GradedItem, seconds: float, result: RehearsedTest) -> GradedTest:
    """Return a test that raises `_OutOfTime` unless it ends within `seconds`. It notes its progress in `result`."""

    @wraps(item.function)
    async def beginning(cluster: Cluster) -> None:
        assert isinstance(cluster, ProcessCluster)
        test = cluster.spawn(item.function(cluster))
        while not test.done() and result.seconds < seconds:
            await asyncio.wait([test], timeout=POLL_INTERVAL)
            if all(cluster.now() - began > STARTUP_GRACE_PERIOD for began in cluster.starting.values()):
                result.seconds += POLL_INTERVAL
            cluster.check()
            result.roles |= {cluster.role(name) for name in cluster.names if name not in cluster.starting}
        result.starting = {cluster.role(name) for name in cluster.starting}
        await cluster.check_resources()
        if test.done():
            return test.result()
        if any(each.return_ is None and cluster.now() - each.call > HANG_TIMEOUT for each in cluster.history):
            result.status = "hung"
            result.message = f"a clerk got no answer for {HANG_TIMEOUT:g} s"
        raise _OutOfTime

    return beginning


def main() -> None:
    """Run the command."""
    answers = os.fdopen(os.dup(1), "wb", buffering=0)
    os.dup2(2, 1)  # a test may print
    setup = msgspec.json.decode(sys.argv[1], type=WorkerSetup)
    course = inherited_course()
    load_course(course)
    tests = chosen_tests(course, setup.package, setup.suites)
    gc.freeze()  # otherwise Python spends a tenth of a second collecting garbage when it exits
    sandbox = msgspec.json.decode(sys.stdin.readline(), type=Sandbox | None)
    with closing(_launcher(course, Run.begin(setup.scratch).id, sandbox)) as launcher:
        builds = None if sandbox is None else Path(setup.scratch, "builds")
        options = TestOptions(course=course, submission=Path(setup.submission), builds=builds)
        program = ProgramCache(launcher, options).get(setup.package, "process")
        runner = _TestRunner(course, setup, launcher, program)
        ready = WorkerReady([test.key for test in tests], program.error, program.has_verdict)
        answers.write(msgspec.json.encode(ready) + b"\n")
        for line in sys.stdin:
            result = shutdown_signals.run(runner.run_all(tests, msgspec.json.decode(line, type=RoundRequest)))
            answers.write(msgspec.json.encode(result) + b"\n")


if __name__ == "__main__":
    main()
