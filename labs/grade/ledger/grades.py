"""The grades of a class, as they are written to `results.json`."""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property, lru_cache
from typing import Final, Literal, get_args

import msgspec

from labs.sandbox.layers import LayerName
from labs.scoring.pass_rate import Policy
from labs.scoring.points import SuiteScore, by_suite, cap_explanations
from labs.scoring.results import (
    Attempt,
    Points,
    Status,
    TestResult,
    by_test,
    result_with_status,
    round_points,
    summarise,
)
from labs.support.text import pluralize, printable, truncate_middle

FORMAT_VERSION: Final = 2
"""The version of the format of `ClassResult`. Increase it when a field changes its meaning or is removed."""

Outcome = Literal["graded", "timed out", "refused", "missing", "broken", "not built", "held", "not tested"]
"""How grading one submission ended.

- graded: all tests have run.
- timed out: the time limit was reached before all tests had run. The finished tests count.
- refused: it cannot be graded, for example because its archive is not safe to unpack, it has no lab package, or its
  `lab.toml` is invalid.
- missing: the student is in the roster, but has not handed in anything.
- broken: the harness itself failed twice. This does not judge the submission. Grade it again.
- not built: the machine lacks something that the submission needs, such as its compiler. This does not judge it either.
- held: it was written for other choices than those of the grading, such as another edition. Staff have to decide.
- not tested: some of its tests are still to run, because the grading was interrupted.
"""
RETRY_OUTCOMES: Final = ("broken", "not built")
"""After these outcomes, the next `lab grade` grades the submission again from the start."""
OUTCOMES: Final[Sequence[Outcome]] = get_args(Outcome)
HARNESS_ERROR_NOTE: Final = "the harness failed, so the submission must be graded again"
"""If the outcome is "broken", students see this text instead of the note."""
ALONE_REMARK: Final = "graded alone, because team "
"""The beginning of the last remark about the work of a member whose partner has uploaded other files."""


class RunSetup(msgspec.Struct, frozen=True, gc=False):
    """What a test ran on. After a regrade, or on a cluster, it may differ between the tests of one grade."""

    digest: str
    """The beginning of the files' digest. It differs from that of the grade if the files were edited."""
    fingerprint: str
    """The digest of these files that students see."""
    versions: str
    """The versions of Python and, if it was used, Go, and the system of the machine that ran the test."""
    sandbox: bool


class TestGrade(TestResult, kw_only=True, gc=False):
    """The result of a test of one submission, as in `lab test --json`, with details that help to understand it."""

    points: Points
    part: str
    where: str = ""
    """The line of the test that failed."""
    catches: str = ""
    """If the test failed: the hint, if one fits the failure."""
    logs: dict[str, str] = msgspec.field(default_factory=dict)
    """The last lines of the servers' logs, by server."""
    ran: bool = True
    before: Points | None = None
    """The points before the latest `lab regrade`, if it ran this test. Otherwise None."""
    setup: RunSetup | None = None
    """None if no job was started for the test, or if it is unknown."""
    search: str = ""
    """The command that looks for a failing seed, or "" if the simulation cannot help."""
    report: str = ""
    """If the test failed on this machine: the path of its run's report in the output folder."""
    diagram: bytes = b""
    """The diagram of the failure, in the private format of `labs.report.saved_diagrams`."""
    rules: list[str] = msgspec.field(default_factory=list)
    """If the test failed: the rules that the failed check is about, one line for each."""
    suite_version: str = ""
    """The hash of its suite's tests and the harness (`labs.course.version_hash`). "" if it is unknown."""
    version: str = ""
    """The hash of this test and its helpers, without the harness. "" if it is unknown."""

    @property
    def lasting_name(self) -> str:
        """A name that stays if a public test moves to another file, or a hidden one to another folder."""
        return self.id.rpartition("/")[2] if self.hidden else f"{self.suite}::{self.id.rpartition('::')[2]}"

    @property
    def has_verdict(self) -> bool:
        """Whether the test has run, and its result is about the work and not about the machine or the harness."""
        return self.ran and not self.is_unclear and self.status != "error"

    @property
    def hidden(self) -> bool:
        """Whether this test is hidden from students."""
        return is_hidden(self.id)

    @property
    def limits_suite(self) -> bool:
        """Whether this result caps the points of its suite, as a failed essential test does.

        An essential test that did not run counts, too. Otherwise a submission could gain points by running out of time
        before this test.
        """
        return super().limits_suite or (self.essential and not self.ran)

    def for_student(self) -> TestGrade:
        """Return what students may see. If a test is hidden, they see only its title and its result."""
        return self.without_details() if self.hidden else self

    def without_details(self, message: str = "") -> TestGrade:
        """Return only the title and the result, with this message."""
        # The time is left out, too. A server could leak a secret number by waiting for that many seconds.
        texts = dict.fromkeys(("where", "catches", "replay", "search", "report"), "")
        return msgspec.structs.replace(self, message=message, logs={}, rules=[], diagram=b"", seconds=0.0, **texts)


class ScaledTests(list[TestGrade]):
    """The results of all tests of a grade. They never change, so what follows from them is computed only once."""

    @classmethod
    def of(cls, tests: Iterable[TestGrade]) -> ScaledTests:
        """Return `tests` itself if it has this type."""
        return tests if isinstance(tests, ScaledTests) else cls(tests)

    @cached_property
    def scores(self) -> list[SuiteScore]:
        """The score of each suite."""
        return by_suite(self)

    @cached_property
    def points(self) -> Points:
        """The points that count."""
        return round_points(sum(score.points for score in self.scores))

    @cached_property
    def is_capped(self) -> bool:
        """Whether an essential test costs points."""
        return any(score.points < score.earned for score in self.scores)

    @cached_property
    def without_verdict(self) -> list[TestGrade]:
        """The tests that have no verdict."""
        return [test for test in self if not test.has_verdict]

    @cached_property
    def versions(self) -> frozenset[tuple[str, str]]:
        """The id and the version of each test that has a verdict and a known version."""
        return _shared(frozenset((test.id, test.version) for test in self if test.version and test.has_verdict))

    @cached_property
    def for_student(self) -> ScaledTests:
        """What students may see."""
        has_hidden = any(is_hidden(test.id) for test in self)
        return ScaledTests(test.for_student() for test in self) if has_hidden else self

    @cached_property
    def checksum(self) -> bytes:
        """A hash of all results."""
        return hashlib.sha256(msgspec.msgpack.encode(self)).digest()


@lru_cache(maxsize=16)
def _shared(value: frozenset[tuple[str, str]]) -> frozenset[tuple[str, str]]:
    """Return one object for equal values, because most students have the same."""
    return value


class Correction(msgspec.Struct):
    """Points that staff added by hand, or took away."""

    points: Points
    reason: str
    """Students see it, too."""

    def __str__(self) -> str:
        return f"corrected by {points_text(self.points, signed=True)}: {self.reason}"


class HandIn(msgspec.Struct):
    """One of the hand-ins of a student."""

    number: int
    label: str
    time: str
    """When it was handed in, or ""."""
    days_late: int | None
    points: Points | None
    """The points of its tests, or None if they have not run."""
    counts: bool
    note: str
    source: str = ""
    """Where the time comes from, as in `LatenessDetails`."""

    def __str__(self) -> str:
        late = f"{pluralize(self.days_late, 'day')} late" if self.days_late else ""
        earned = "" if self.points is None else f"{points_text(self.points)} in the tests"
        time = f"{self.time} ({self.source})" if self.time else self.source
        text = ", ".join(part for part in (self.label, time, late, earned, self.note) if part)
        return f"{text} (counts)" if self.counts else text


class LatenessDetails(msgspec.Struct, frozen=True):
    """Why a student's work is as late as it is. All times are in the zone of the due date."""

    due: str = ""
    """The due date of the class with its zone, or "" if there is none."""
    extension: str = ""
    """The student's extension, such as "of 2 days" or "until 2026-03-09 23:59", or ""."""
    own_due: str = ""
    """The due date with this extension."""
    handed_in: str = ""
    """The time of the hand-in that counts, or "" if it has none."""
    source: str = ""
    """Where this time comes from, or why work without a time is on time."""
    is_assumed: bool = False
    """Whether the work is assumed to be on time only because nothing points to lateness."""
    rule: str = ""
    """What late work costs, in words."""

    @property
    def extension_text(self) -> str:
        """The extension with its end, or ""."""
        return f"{self.extension}, until {self.own_due}" if self.extension.startswith("of") else self.extension

    @property
    def handed_in_text(self) -> str:
        """The time with its source."""
        text = self.handed_in or "at an unknown time"
        return f"{text} ({self.source})" if self.source else text


QuestionKind = Literal[
    "choices",
    "owner",
    "team",
    "upload",
    "attempt",
    "due date",
    "time",
    "extension",
    "not tested",
    "no verdict",
    "other tests",
    "same files",
    "no points",
    "correction",
    "gradebook",
    "zero",
    "no work",
    "not due",
]
"""The reasons why a grade can be pending, in the order in which staff should settle them."""
PENDING_REASONS: Final[dict[QuestionKind, str]] = {
    "choices": "the work was written for other settings",
    "owner": "it is unclear whose work is whose",
    "team": "the team is in doubt",
    "upload": "a newer upload may be missing",
    "attempt": "it is unclear which attempt counts",
    "due date": "the due date is in doubt",
    "time": "the time of the work is needed",
    "extension": "an extension is in doubt",
    "not tested": "the work is not tested yet",
    "no verdict": "some tests have no verdict",
    "other tests": "the rest of the class had other tests",
    "same files": "the same files got other points",
    "no points": "nobody has any points",
    "correction": "a correction is in doubt",
    "gradebook": "its cell in the gradebook is in doubt",
    "zero": "the work may not be the real one",
    "no work": "no work was found",
    "not due": "the work is not due yet",
}


class Answer(msgspec.Struct, frozen=True):
    """One way to decide a question."""

    label: str
    options: str = ""
    """The options of the command."""
    command: Literal["regrade", "grade"] = "regrade"
    table: str = ""
    """The name of a table in the output folder that the command takes as `--extensions`, or ""."""


class Question(msgspec.Struct):
    """A reason why a grade is pending."""

    kind: QuestionKind
    text: str
    answers: list[Answer]
    key: str
    """Says what exactly is in doubt. Staff who accept a grade settle the questions with these keys for this work.

    Journals store keys, so their form must not change.
    """
    answer: str = ""
    """The options of the first of the `answers`."""

    def __post_init__(self) -> None:
        self.answer = self.answers[0].options if self.answers else ""


class Grade(msgspec.Struct, kw_only=True):
    """The grade of one submission."""

    id: str
    """The id of the student in the roster, or else the name of the folder or archive."""
    name: str
    """The name of the student in the roster, or else the id."""
    folder: str
    """The name of its folder in the output folder: the id, without characters that file names cannot have."""
    source: str
    """The folder or archive that was handed in."""
    digest: str = ""
    """SHA-256 of all files that were handed in. If it changes, the submission is graded again."""
    fingerprint: str = ""
    """The digest that `lab pack` printed for these files, or "" if that is the beginning of `digest`."""
    tested_digest: str = ""
    """The `digest` of the files after the latest run, with any edits by staff."""
    outcome: Outcome
    note: str = ""
    """An explanation, if the outcome alone does not say everything."""
    remark: str = ""
    """The last part of `note`, which is about what was handed in, and not about a run. It stays after a regrade."""
    late: bool = False
    """Whether it was handed in late, according to the download or the roster."""
    team: str = ""
    """The name of the student's team, or "". All members have the same results, but their own corrections."""
    split_team: str = ""
    """The team of a student who does not share its work, because its members have handed in different files."""
    unmatched: bool = False
    """Whether the work has no row in the roster, or it is unclear which work belongs to the student."""
    is_stray: bool = False
    """Whether this is work that belongs to no row of the roster, and so is not a student."""
    points: Points | None = None
    """The grade if it is final: the points of all tests, plus the corrections and the penalty. None if it is pending.

    Only `finality` sets it.
    """
    corrections: list[Correction] = []
    """The corrections by staff. They are kept when the submission is graded again."""
    max_points: Points
    before: Points | None = None
    """The points before the last regrading, or None if there was no regrading."""
    version: str = ""
    """The version of the tests (`lab handout` prints it), or several versions if tests were graded again later."""
    began: float = 0.0
    """When its grading began, in seconds since 1970."""
    seconds: float = 0.0
    """How long its grading took."""
    slot: int = 0
    """The number of the slot in which it was graded. Each slot grades one submission at a time."""
    missing_layers: list[LayerName] = []
    """The protections of the sandbox that the machine does not support. docs/staff/sandbox.md explains them."""
    days_late: int | None = None
    """None if there is no due date or no work, or if the time is unknown."""
    penalty: Correction | None = None
    """What the days late cost."""
    penalty_share: float = 0.0
    """If the penalty is a share of the points earned, this share, from 0 to 1. Otherwise 0."""
    timing: LatenessDetails = LatenessDetails()
    dropped: bool = False
    """Whether the student has left the roster."""
    hand_ins: list[HandIn] = []
    questions: list[Question] = []
    """Why the grade is pending. Only a grade that is `DeclaredFinal` has both points and questions."""
    tests: list[TestGrade]

    @property
    def scaled(self) -> ScaledTests:
        """The `tests`, with what follows from them."""
        return ScaledTests.of(self.tests)

    @property
    def total(self) -> Points:
        """The points that the grade has or would have if it were final. Only an autograder may report these."""
        return points(self.tests, [*self.corrections, self.penalty] if self.penalty else self.corrections)

    @property
    def is_student(self) -> bool:
        """Whether this is the grade of somebody in the class."""
        return not (self.dropped or self.is_stray)

    @property
    def pending_reason(self) -> str:
        """Why the grade is pending in a few words, or "" if it is final."""
        if self.points is not None:
            return ""
        reasons = dict.fromkeys(PENDING_REASONS[question.kind] for question in self.questions)
        return ", and ".join(reasons) or "the roster does not have this student"

    @property
    def label(self) -> str:
        """The id of the student, and the name if it is known."""
        return self.id if self.name == self.id else f"{self.id} ({self.name})"

    @property
    def name_and_id(self) -> str:
        """Like `label`, but the name comes first."""
        return self.id if self.name in ("", self.id) else f"{self.name} ({self.id})"

    @property
    def has_results(self) -> bool:
        """Whether any test has run."""
        return any(test.ran for test in self.tests)

    @property
    def has_work(self) -> bool:
        """Whether there is work that can be graded. Without it, all points are from corrections."""
        return self.outcome not in ("missing", "refused")

    @property
    def number(self) -> int:
        """The number of the hand-in that counts, or 0."""
        return next((each.number for each in self.hand_ins if each.counts), 0)

    @property
    def lateness(self) -> str:
        """How late the work is, in words, or ""."""
        if self.penalty:
            return f"{self.penalty.reason}: {points_text(self.penalty.points)}"
        if self.days_late is None:
            return "handed in late" if self.late else ""
        return f"{pluralize(self.days_late, 'day')} late" if self.days_late else ""

    @property
    def remarks(self) -> str:
        """The note, a remark if the submission was late, limits on the points, and the corrections, as one text."""
        remarks = (
            "no longer in the roster" if self.dropped else "",
            self.note,
            self.lateness,
            *(cap_explanations(self.tests) if self.points is not None and self.scaled.is_capped else ()),
            *map(str, self.corrections),
        )
        return "; ".join(remark for remark in remarks if remark)

    def for_student(self) -> Grade:
        """Return what the student may see.

        If the harness failed, the note contains its output, which may have messages of hidden tests. With hidden tests,
        students do not see how long the grading took either. A note about whose work is whose names other students.
        """
        note = self.note
        if self.outcome == "broken":
            note = HARNESS_ERROR_NOTE
        elif self.unmatched:
            note = PENDING_REASONS["owner"]
        elif ALONE_REMARK in note:
            note = note.partition(ALONE_REMARK)[0] + "graded without the team"
        tests = self.scaled.for_student
        seconds = 0.0 if any(is_hidden(test.id) for test in tests) else self.seconds
        return msgspec.structs.replace(self, note=note, seconds=seconds, tests=tests, hand_ins=[], questions=[])

    def count(self, *statuses: Status) -> int:
        """Return how many of its tests have one of these statuses."""
        return len([test for test in self.tests if test.status in statuses])

    @property
    def harness_failed(self) -> bool:
        """Whether the harness failed, as a whole or in a test. Then the points may be too low."""
        return self.outcome == "broken" or self.count("error") > 0

    @property
    def not_loaded(self) -> list[TestGrade]:
        """The tests that have failed because the work did not build or import."""
        return [test for test in self.tests if test.cause == "not loaded"]

    @property
    def reports(self) -> dict[str, bool]:
        """The paths of the reports that show its failures, and whether each shows a hidden test."""
        hidden = {test.report for test in self.tests if test.report and test.hidden}
        return {test.report: test.report in hidden for test in self.tests if test.report}

    @property
    def unclear(self) -> list[TestGrade]:
        """The tests without a verdict."""
        return [test for test in self.scaled.without_verdict if test.is_unclear]


class GradingStats(msgspec.Struct):
    """How long one `lab grade` or `lab regrade` took, and why."""

    began: float
    seconds: float
    submissions: int
    """The number of graded submissions."""
    at_once: int
    """The number of submissions that were graded at the same time."""
    workers: int
    """The usual number of tests of each submission that ran at the same time. More may have run on idle cores."""
    where: str
    """Where the tests ran: "this machine", or the address of the cluster."""
    busy: float | None
    """The share of the time for which this machine's CPUs were busy. None if a cluster did the work."""
    bottleneck: str = msgspec.field(name="limit")
    """What limited the speed, in one sentence."""


class ClassResult(msgspec.Struct):
    """The content of `results.json`."""

    version: int
    lab: str
    """The names of the graded labs or checkpoints. For another part of a lab, the names of its graded suites."""
    tests: int
    max_points: Points
    policy: Policy
    grading_stats: list[GradingStats] = msgspec.field(name="efforts")
    """The duration of each `lab grade` and `lab regrade`, except those that graded nothing."""
    submissions: list[Grade]
    """All grades, sorted by id."""
    original: bool = False
    """Whether only the tests of 2015 were graded."""
    due: str = ""
    """The due date with its zone, or ""."""
    late_rule: str = ""
    """The due date and its penalty in words, or ""."""

    @property
    def seconds(self) -> float:
        """The total time of all `grading_stats`."""
        return sum(stats.seconds for stats in self.grading_stats)

    @property
    def handed_in_points(self) -> list[Points]:
        """The points from which statistics are made: the final grades of the students who have handed in work."""
        present = (grade for grade in self.submissions if grade.is_student and grade.outcome != "missing")
        return [grade.points for grade in present if grade.points is not None]

    @property
    def students(self) -> int:
        """The number of students in the class."""
        return sum(grade.is_student for grade in self.submissions)

    @property
    def pending(self) -> int:
        """The number of students in the class whose grade is pending."""
        return sum(grade.is_student and grade.points is None for grade in self.submissions)


def is_hidden(test: str) -> bool:
    """Whether the test with this id is hidden from students. Such an id contains the whole path of the test's file."""
    return test.startswith("/")


def test_grades(
    catalogue: Iterable[Attempt], attempts: Iterable[Attempt], absent: Mapping[str, str], otherwise: str
) -> list[TestGrade]:
    """Return an entry for each test of the catalogue, whether it ran or not.

    `absent` contains a reason for each suite that is not in the submission. For all other tests that did not run, the
    reason is `otherwise`.
    """
    attempts_of = {runs[0].test: runs for runs in by_test(attempts)}
    grades = []
    for blank in catalogue:
        if blank.test in attempts_of:
            grades.append(_ran(attempts_of[blank.test]))
        else:
            grades.append(_did_not_run(blank, absent.get(blank.suite, otherwise)))
    return grades


def _ran(attempts: list[Attempt]) -> TestGrade:
    result = summarise(attempts)
    failures = [attempt.failure for attempt in attempts if attempt.status == result.status and attempt.failure]
    failure = failures[0] if failures else None
    return TestGrade(
        **msgspec.structs.asdict(result),
        part=attempts[0].part,
        where=failure.where if failure else "",
        catches=failure.catches if failure else "",
        rules=failure.rules if failure else [],
        logs=failure.logs if failure else {},
    )


def _did_not_run(blank: Attempt, why: str) -> TestGrade:
    grade = TestGrade(**msgspec.structs.asdict(result_with_status(blank, "skipped")), part=blank.part, ran=False)
    grade.message = why
    return grade


def points(tests: Iterable[TestGrade], corrections: Iterable[Correction] = ()) -> Points:
    """Add the points of these tests and corrections. Return an `int` if the sum is a whole number."""
    return max(0, round_points(ScaledTests.of(tests).points + sum(each.points for each in corrections)))


def points_text(number: Points, signed: bool = False) -> str:
    """Return a text such as "1 point", "2.5 points" or, if `signed`, "+1 point"."""
    digits = f"{number:+g}" if signed else f"{number:g}"
    return f"{digits} point" if abs(number) == 1 else f"{digits} points"


def catalogue_points(tests: Iterable[Attempt]) -> Points:
    """Return the points of all these tests."""
    return round_points(sum(test.points for test in tests))


def rescale(tests: Iterable[TestGrade], catalogue: Iterable[Attempt], policy: Policy, fill: bool = True) -> ScaledTests:
    """Return these results with the order, points and essential marks of `catalogue`. No test has to run for this.

    Results of other tests are dropped. With `fill`, tests without a result count as not run.
    """
    results = {test.id: test for test in tests}
    scaled = ScaledTests()
    for blank in catalogue:
        if not fill and blank.test not in results:
            continue
        test = results.get(blank.test) or _did_not_run(blank, "it did not run")
        if test.max_points != blank.points:
            earned = round_points(_share_of_points(test, policy) * blank.points)
            test = msgspec.structs.replace(test, points=earned, max_points=blank.points)
        if test.essential != blank.essential or test.stage != blank.stage or test.rank != blank.rank:
            test = msgspec.structs.replace(test, essential=blank.essential, stage=blank.stage, rank=blank.rank)
        scaled.append(test)
    return scaled


def _share_of_points(test: TestGrade, policy: Policy) -> float:
    """Return the share of its points that a test has earned, from 0 to 1."""
    if policy == "weighted" and test.status in ("failed", "error"):
        return test.pass_rate or 0.0
    return 1.0 if test.status == "passed" else 0.0


def join_notes(*notes: str) -> str:
    """Join the parts of a grade's note."""
    return "; ".join(printable(truncate_middle(note)) for note in notes if note)
