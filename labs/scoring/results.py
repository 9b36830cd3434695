"""The results of tests, as they are written to `attempts.jsonl` and `result.json`."""

from collections import Counter
from collections.abc import Iterable, Sequence
from pathlib import Path, PurePosixPath
from typing import Final, Literal

import msgspec

from labs.scoring.pass_rate import Decision, Policy, RunCounts, interval, judge
from labs.support import jsonlines
from labs.support.run_pruning import ATTEMPTS_FILE as ATTEMPTS_FILE
from labs.traces.findings import Cause as Cause
from labs.traces.findings import Finding

Status = Literal["passed", "failed", "error", "skipped", "inconclusive"]
RepeatStatus = Literal["", "passed", "failed", "inconclusive"]
"""The result of repeating an essential test after a failure. It is empty if there was no repeat, as in old results."""
Points = int | float
"""Whole numbers stay `int` when they are written and read, so that the same grades always give the same files."""

RESULT_FILE: Final = "result.json"
"""The file in a run's folder with the `RunResult`. `--json` writes the same content."""
FORMAT_VERSION: Final = 1
"""The version of the format of `RunResult`. Increase it when a field changes its meaning or is removed."""
STATUSES_WORST_FIRST: Final[tuple[Status, ...]] = ("error", "failed", "inconclusive", "skipped", "passed")
_WORST_REPEAT_FIRST: Final[tuple[RepeatStatus, ...]] = ("failed", "inconclusive", "passed", "")

SEED_SEARCH_HINT: Final = "Real processes do not repeat exactly. To look for a seed that fails every time:"
HINT_PREFIX: Final = "This test looks for"


class Failure(msgspec.Struct, frozen=True):
    """A failed run of a test, described for the user. `labs.runner.failures` makes it from the run's `Outcome`."""

    message: str
    """What was expected and what happened instead."""
    seed: int
    replay: str
    """The command that repeats this run."""
    folder: str
    """The folder with the files of this run."""
    debug: str = ""
    """The command that steps through this run. Empty outside of the simulation."""
    where: str = ""
    """The line of the test that failed, as `at file:line: text`."""
    catches: str = ""
    """The hint: the mistakes that the failed check looks for, or "". Earlier releases added the rules' numbers."""
    logs: dict[str, str] = {}
    """The last lines of the servers' logs, by server. Only servers that wrote something themselves are included."""
    hang_report: str = msgspec.field(default="", name="stuck")
    """If a time limit was exceeded, this says which servers were waiting for which others, and which links were cut."""
    story: list[str] = []
    """A heading, and lines that tell what happened (`labs/story`). Only the failure that is shown first has them.

    With `-s`, the lines that simulated servers have printed stand between them.
    """
    table: list[str] = []
    """A heading, and the rows of the lab's state table at the end. Only the failure that is shown first has them."""
    rerun_note: str = msgspec.field(default="", name="again")
    """A note about the second run, in which a failed test records all messages. Empty in the simulation.

    It says how the second run ended if it did not fail in the same way. If the test hung and so had no second run, the
    note says how to record the messages.
    """
    cause: Cause = ""
    episode: str = ""
    """The name of the episode, if the test is a sweep or a generated scenario."""
    search: str = ""
    """The command that looks for a failing seed in the simulation. Only for real processes.

    Empty if a search would be of no use, for example because the failure has repeated in real processes.
    """
    finding: Finding = Finding()
    """The exception that ended the run. It is empty if there was none, for example after a failed build."""
    steps: int = 0
    """The length of a simulated run, in steps of the event loop."""
    rules: list[str] = []
    """The rules that the failed check is about, each as "Rule B3" or with its statement, as "Rule B3: …"."""

    def text(self) -> str:
        """Return the failure as plain text, without the hint."""
        logs = [f"--- {name}\n{tail}" for name, tail in self.logs.items()]
        search = f"{SEED_SEARCH_HINT} {self.search}" if self.search else ""
        parts = [self.message, self.where, rules_line(self.rules), self.hang_report, *logs]
        parts += [self.rerun_note, f"files:  {self.folder}", f"replay: {self.replay}", search]
        return "\n".join(part for part in parts if part)


def quoted_rule(rules: Sequence[str]) -> str:
    """If a failure has exactly one of `Failure.rules`, and its statement, return that line. Otherwise return ""."""
    return rules[0] if len(rules) == 1 and ":" in rules[0] else ""


def cited_rules(rules: Sequence[str]) -> str:
    """Return the numbers of some `Failure.rules`, as in "rules A2, A3"."""
    numbers = [line.partition(":")[0].removeprefix("Rule ") for line in rules]
    return f"rule {numbers[0]}" if len(numbers) == 1 else f"rules {', '.join(numbers)}"


def rules_line(rules: Sequence[str]) -> str:
    """Return a line that quotes or cites some `Failure.rules`, or "" if there are none."""
    return quoted_rule(rules) or (f"See {cited_rules(rules)} of the assignment." if rules else "")


class Attempt(msgspec.Struct):
    """The result of a test in one world, with a run for each of its seeds. With `--repeat`, a test has several."""

    test: str
    """The id of the test. In a run of both worlds, it ends with the world, as in `[sim]`."""
    title: str
    part: str
    suite: str
    lab: str
    world: str
    points: Points
    """The points that the test gives if it passes."""
    status: Status = "error"
    runs: int = 0
    seconds: float = 0.0
    failed_seeds: list[int] = []
    failure: Failure | None = None
    """The first failure."""
    undecided: int = 0
    """How many runs were inconclusive."""
    starved: int = 0
    """How many runs failed on a busy machine and were repeated. They are not counted in `runs`."""
    decision: Decision = ""
    """With `--until-confident`: whether the test is reliable."""
    policy: Policy = "all"
    """The policy that decides which runs must pass for the points."""
    remark: str = ""
    """Names what the test left out: a measurement that the system cannot make, or episodes that were not triggered."""
    essential: bool = False
    """Whether a failure limits the points of the suite, see `labs.scoring.points`."""
    repeat: RepeatStatus = ""
    """If the test is essential and has failed: the result of its second run."""
    episodes: tuple[int, int] = 0, 0
    """If the test is a sweep: how many episodes were run, and how many there are."""
    missed_episodes: int = 0
    """If the test is a sweep: how many more episodes were tried, but were not triggered."""
    stage: int = 0
    """The number of the test's stage, or 0 if its lab has none."""
    rank: int = 0
    """The test's place among those of its run, in the order in which students should pass them."""

    @property
    def item_id(self) -> str:
        """The id of the graded test. In a run of both worlds, `test` also has the world."""
        return self.test.removesuffix(f"[{self.world}]")


class TestResult(msgspec.Struct):
    """The result of one test over all its seeds or repeats."""

    id: str
    title: str
    suite: str
    points: float
    max_points: Points
    status: Status
    runs: int
    passes: int
    pass_rate: float | None
    """The number of passes, divided by the number of passes and failures. None if there were neither."""
    interval: tuple[float, float] | None
    """The 95 % confidence interval of the pass rate."""
    decision: Decision
    """With `--until-confident`: whether the test is reliable."""
    starved: int
    """How many runs failed on a busy machine and were repeated."""
    failed_seeds: list[int]
    seconds: float
    message: str
    replay: str
    essential: bool = False
    cause: Cause = ""
    repeat: RepeatStatus = ""
    stage: int = 0
    rank: int = 0

    @property
    def is_unclear(self) -> bool:
        """Whether the test has no verdict, or it is unknown whether its failure limits the suite."""
        return self.status == "inconclusive" or (self.status == "failed" and self.repeat == "inconclusive")

    @property
    def limits_suite(self) -> bool:
        """Whether this result limits its suite to half of its points. An inconclusive test or an error never does."""
        return self.essential and self.status == "failed" and self.repeat in ("", "failed")


class RunResult(msgspec.Struct):
    """The result of a whole `lab test`, as `--json` writes it."""

    version: int
    lab: str
    submission: str | None
    world: str
    points: float
    max_points: Points
    """The points of all selected tests, including those that have not run."""
    tests: list[TestResult]
    """The tests that have run."""
    interrupted: bool = False
    """Whether the user stopped the run before all tests had run."""
    missing_layers: list[str] = []
    """If there was a sandbox: the protections that this machine does not support."""
    limits: list[str] = []
    """If `points` is less than the sum of the tests' points: which essential tests are the reason."""


def failures_in_order[R: Attempt | TestResult](results: Iterable[R]) -> list[R]:
    """Return the failures in the order in which a student should fix them. Those without a verdict come last.

    The terminal, the report and the page of a grade all lead with the first one.
    """

    def key(result: R) -> tuple[bool, int, bool]:
        can_be_repeated = isinstance(result, Attempt) and result.world == "sim"
        return result.status == "inconclusive", result.rank, not can_be_repeated

    return sorted((result for result in results if result.status not in ("passed", "skipped")), key=key)


def worst(statuses: Iterable[Status]) -> Status:
    """Return the worst of these statuses."""
    return min(statuses, key=STATUSES_WORST_FIRST.index)


def summarise(attempts: list[Attempt]) -> TestResult:
    """Combine all attempts at a test into its result. There must be at least one attempt."""
    first = attempts[0]
    tally = count_runs(attempts)
    bounds = interval(tally)
    status, share = _verdict(attempts, tally)
    failures = [attempt.failure for attempt in attempts if attempt.status == status and attempt.failure]
    failure = failures[0] if failures else None
    decisions = [attempt.decision for attempt in attempts if attempt.decision]
    return TestResult(
        id=first.test,
        title=first.title,
        suite=first.suite,
        points=round_points(first.points * share),
        max_points=first.points,
        status=status,
        runs=sum(attempt.runs for attempt in attempts),
        passes=tally.passed,
        pass_rate=None if tally.rate is None else round(tally.rate, 4),
        interval=None if bounds is None else (round(bounds[0], 4), round(bounds[1], 4)),
        decision=decisions[0] if decisions else "",
        starved=sum(attempt.starved for attempt in attempts),
        failed_seeds=sorted(seed for attempt in attempts for seed in attempt.failed_seeds),
        seconds=round(sum(attempt.seconds for attempt in attempts), 3),
        message=_message_of(failure) if failure else "",
        replay=failure.replay if failure else "",
        essential=first.essential,
        cause=failure.cause if failure else "",
        repeat=min((attempt.repeat for attempt in attempts), key=_WORST_REPEAT_FIRST.index),
        stage=first.stage,
        rank=first.rank,
    )


def _message_of(failure: Failure) -> str:
    return "\n".join(part for part in (failure.message, failure.hang_report) if part)


def result_with_status(blank: Attempt, status: Status) -> TestResult:
    """Return the result that the test of the empty attempt `blank` would have with this status, such as "skipped"."""
    return summarise([msgspec.structs.replace(blank, status=status, policy="all")])


def count_runs(attempts: Iterable[Attempt]) -> RunCounts:
    """Count the runs of these attempts by outcome."""
    passed = failed = undecided = starved = 0
    for attempt in attempts:
        passed += attempt.runs - len(attempt.failed_seeds) - attempt.undecided
        failed += len(attempt.failed_seeds)
        if not attempt.runs and attempt.status in ("failed", "error"):  # it could not even begin a run
            failed += 1
        undecided += attempt.undecided
        starved += attempt.starved
    return RunCounts(passed, failed, undecided, starved)


def round_points(points: float) -> Points:
    """Round points to two decimal places. Return an `int` if the result is a whole number."""
    points = round(points, 2)
    return int(points) if points == int(points) else points


def _verdict(attempts: list[Attempt], tally: RunCounts) -> tuple[Status, float]:
    """Return the status of a test, and its share of the points."""
    status = worst(attempt.status for attempt in attempts)
    if attempts[0].policy == "all":
        return status, 1.0 if status == "passed" else 0.0
    judged, share = judge(attempts[0].policy, tally)
    if judged == "failed":  # `judge` does not distinguish an error from a failure
        return status, share
    return judged, share


def remarks(attempts: Iterable[Attempt]) -> list[str]:
    """Return each remark of these attempts once, with the number of tests that it concerns."""
    remark_of_test = {attempt.test: attempt.remark for attempt in attempts if attempt.remark}
    lines = []
    for remark, count in Counter(remark_of_test.values()).items():
        noun = "tests" if count > 1 else "test"
        lines.append(f"in {count} {noun}, {remark}")
    return lines


def read_attempts(file: Path) -> list[Attempt]:
    """Read the attempts that a run has saved so far. This works for interrupted runs too."""
    return jsonlines.read(file, Attempt)


def by_test(attempts: Iterable[Attempt]) -> list[list[Attempt]]:
    """Group the attempts by test."""
    groups: dict[str, list[Attempt]] = {}
    for attempt in attempts:
        groups.setdefault(attempt.test, []).append(attempt)
    return list(groups.values())


def folder_name(nodeid: str) -> PurePosixPath:
    """Return a test's folder within the run's folder: `paxos/test_x.sim` for `…/test_paxos.py::test_x[sim]`.

    For a test outside of the project, the folder is not named after the file, because pytest's id lacks the file then.
    """
    file, _, name = nodeid.rpartition("::")
    suite = "" if file.startswith("/") else PurePosixPath(file).stem.removeprefix("test_")
    return PurePosixPath(suite, name.replace("[", ".").replace("]", "").replace("/", "_"))
