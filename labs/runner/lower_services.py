"""When a service fails, look at the services that it uses. A key/value service cannot work on a wrong Paxos.

This changes no points and no status. It only adds a few lines to the last screen.

Most unfinished solutions fail some test of a lower service that has nothing to do with the failure above. So a lower
failure is called a possible *cause* only if both of these hold. Any other is just mentioned.

* The test is basic: the service's first one, or one of its first stages without a plus in its part. The others are
  about rare situations, speed and memory.
* Its symptom can explain the upper one. A wrong Paxos can give a service a wrong value or a timeout, and one that hangs
  only a timeout. One that crashes would have crashed there, too. Other upper failures, such as an endless loop or too
  many calls, show their own cause, unless they break a rule of the lower test. For example, the tests of the sharded
  store check that the master divides the shards evenly.
"""

from collections.abc import Callable
from contextlib import suppress
from itertools import zip_longest
from typing import Final, NamedTuple

from labs.building import BuildFailed, NotBuilt
from labs.catalogue.graded_item import GradedItem, World
from labs.catalogue.order import in_learning_order
from labs.catalogue.selection import select
from labs.course import lab_files
from labs.course.manifest import Suite
from labs.course.submission import commands, packages
from labs.go.simulated_program import GoProgram
from labs.runner.built_programs import simulated_program
from labs.runner.failures import failure_of
from labs.runner.open_failures import WORLDS, Record, Verdict
from labs.runner.options import TestOptions
from labs.runner.sim_jobs import job_for
from labs.simulation.worker_pool import SimWorker
from labs.support import awake_clock
from labs.support.exit_status import BadUsage
from labs.traces.findings import Finding

FIRST_STAGES: Final = 2
"""This many stages of each lower service are simulated."""
MAX_SECONDS: Final = 3.0
"""The time for these simulations. Their results are recorded, so each test runs only once for the same code."""


class LowerFailure(NamedTuple):
    """A test of a lower service that fails with the current code."""

    test: GradedItem
    world: World
    headline: str
    may_be_the_cause: bool


class LowerServices:
    """The student's own services below the test `failed`, whose failure is `finding`."""

    def __init__(self, options: TestOptions, failed: GradedItem, finding: Finding, record: Record) -> None:
        self._options = options
        self._failed = failed
        self._finding = finding
        self._record = record
        self._tests: dict[Suite, list[GradedItem]] = {}
        """The tests of each lower service in learning order, the lowest service first."""
        course = options.course
        for lower in _own_services_below(options, failed.suite):
            with suppress(BadUsage):  # the course has none of its tests
                tests = in_learning_order(course, select(course, [lower.name], original=options.original))
                tests = [test for test in tests if test.suite == lower]  # a lab may have the name of its first suite
                if due := [test for test in tests if not _comes_after(test, failed)]:
                    self._tests[lower] = due

    def failure(self) -> LowerFailure | None:
        """Return the first known failure of the lowest service that has one. A possible cause comes before others."""
        failures = []
        for tests in self._written().values():
            for test in tests:
                if world := self._record.failing_world(test):
                    verdict = self._record.verdict(test, world)
                    may_be_the_cause = self._is_basic(test) and self._can_explain(test, verdict)
                    failures.append(LowerFailure(test, world, verdict.headline, may_be_the_cause))
        return min(failures, key=lambda failure: not failure.may_be_the_cause, default=None)

    def _is_basic(self, test: GradedItem) -> bool:
        return test is self._tests[test.suite][0] or (test.grade.is_original and self._is_early(test))

    def _is_early(self, test: GradedItem) -> bool:
        stages = sorted({other.position.stage for other in self._tests[test.suite]})
        return test.position.stage in stages[:FIRST_STAGES]

    def _can_explain(self, test: GradedItem, lower: Verdict) -> bool:
        upper = self._finding
        if lower.symptom == "stop":
            return False
        if self._breaks_rule_of(test):
            return True
        if upper.symptom == "hang":
            return not upper.subject.is_busy
        return upper.symptom == "wrong" and bool(upper.subject.values or upper.proof) and lower.symptom != "hang"

    def _breaks_rule_of(self, lower: GradedItem) -> bool:
        """Whether the failed check is mainly about a rule of this test, and its own test is not about that rule."""
        rules, upper = self._finding.subject.rules, self._failed
        is_same_lab = lower.suite.lab == upper.suite.lab
        return is_same_lab and bool(rules) and rules[0] in set(lower.grade.rules) - set(upper.grade.rules)

    def not_passed(self) -> list[Suite]:
        """Return the services that have not passed all their tests with the current code."""
        return [suite for suite, tests in self._written().items() if not all(map(self._record.has_passed, tests))]

    def _written(self) -> dict[Suite, list[GradedItem]]:
        """Return the tests, without those that reach unwritten code, and without services that are not begun.

        Such code is not the cause, because the upper service would have stopped there, too.
        """
        return {
            suite: [test for test in tests if not self._is_unwritten(test)]
            for suite, tests in self._tests.items()
            if not self._is_unwritten(tests[0])
        }

    def _is_unwritten(self, test: GradedItem) -> bool:
        verdicts = (self._record.verdict(test, world) for world in WORLDS)
        return any(verdict.is_unwritten and verdict.code == self._record.code(test) for verdict in verdicts)

    def simulate_first_stages(self, progress: Callable[[str], object]) -> None:
        """Simulate the tests that have no result with the current code, until the time is over."""
        tests = [test for test in self._untried() if self._is_worth_running(test)]
        if not tests:
            return
        progress(f"checking {' and '.join(dict.fromkeys(test.suite.name for test in tests))}")
        try:
            used_packages = {test.suite.package for test in tests}
            go = {package: simulated_program(self._options, package, progress) for package in used_packages}
        except (BuildFailed, NotBuilt):
            return
        with SimWorker() as worker:
            worker.deadline = awake_clock.now() + MAX_SECONDS
            for test in tests:
                if self._is_worth_running(test):
                    self._simulate(worker, test, go[test.suite.package])

    def _simulate(self, worker: SimWorker, test: GradedItem, go: GoProgram | None) -> None:
        """Run a test with one seed, and record its verdict. After the worker's deadline, nothing runs."""
        for outcome in worker.run(job_for(test, self._options, [1], go=go, failed_twice=False)):
            if outcome.status == "passed":
                self._record.add_first_seed(test, None)
            elif outcome.status == "failed":
                self._record.add_first_seed(test, failure_of(test, outcome))

    def _is_worth_running(self, test: GradedItem) -> bool:
        """Whether the test's service is begun, and its failure would be shown in place of the one that is known."""
        services = list(self._written())
        failure = self.failure()
        if failure and failure.may_be_the_cause:
            services = services[: services.index(failure.test.suite)]
        return test.suite in services and (failure is None or self._is_basic(test))

    def _untried(self) -> list[GradedItem]:
        """Return the tests to simulate, the basic ones first. The services take turns, so that each gets some time."""
        by_service = []
        for suite, tests in self._tests.items():
            if self._can_simulate(suite):
                early = filter(self._is_early, tests)
                by_service.append([test for test in early if _is_quick(test) and not self._has_result(test)])
        in_turns = [test for turn in zip_longest(*by_service) for test in turn if test]
        return sorted(in_turns, key=lambda test: not self._is_basic(test))

    def _has_result(self, test: GradedItem) -> bool:
        return any(self._record.verdict(test, world).code == self._record.code(test) for world in WORLDS)

    def _can_simulate(self, suite: Suite) -> bool:
        """Whether a simulation is safe and quick. It has no sandbox, and its first build of Go takes a minute."""
        options = self._options
        if options.sandbox:
            return False
        command = commands(options.course, options.submission).get(suite.package) if options.submission else None
        return command is None or (bool(command.kit) and "sim" in options.worlds)


def _own_services_below(options: TestOptions, upper: Suite) -> list[Suite]:
    """Return the lower services that the submission has.

    The reference solution stands in for a missing lab. And a solution of the original course has a folder for each of
    its services, but none for `paxosrsm`.
    """
    course, submission = options.course, options.submission
    below = course.suites_below(upper)
    if submission is None or not below:
        return below
    sources = lab_files.sources(course, submission, upper.package)
    names = {part for file in sources for part in file.with_suffix("").parts}
    if upper.name in names:
        below = [lower for lower in below if lower.name in names]
    own_packages = packages(course, submission)
    return [lower for lower in below if lower.package in own_packages]


def _comes_after(test: GradedItem, other: GradedItem) -> bool:
    """Whether a test is in a later stage of the same lab. Lab 2 returns to Paxos in its last stage."""
    return test.suite.lab == other.suite.lab and test.position.stage > other.position.stage


def _is_quick(test: GradedItem) -> bool:
    return not (test.grade.long or test.has_episodes or test.combines_faults)
