"""The facts of an output folder: what was handed in, what the tests gave, and what staff decided.

The journal stores them. `compute_grades` computes the grades, and `finality` decides which are final.
"""

import unicodedata
from collections.abc import Callable, Iterable
from pathlib import PurePath

import msgspec

from labs.grade.ledger.export_history import ExportedGrade
from labs.grade.ledger.grades import Grade, Outcome, Question, TestGrade
from labs.sandbox.layers import LayerName
from labs.scoring.pass_rate import Policy
from labs.scoring.results import Attempt, Points


class GradingSettings(msgspec.Struct, frozen=True):
    """The settings that must be the same for all submissions in an output folder, so that grades are comparable."""

    tests: tuple[str, ...]
    """The ids of the graded tests."""
    repeat: int | None
    until_confident: bool
    policy: Policy
    patience: float
    reference: str | None = None
    """The labs whose reference solutions the submissions may use, separated by commas."""


class Selection(msgspec.Struct, frozen=True):
    """How staff chose the tests. The same selection can mean other tests later, after tests were added or removed."""

    labs: tuple[str, ...]
    keyword: str | None = None
    hidden: str | None = None
    """The folder of `--tests`."""
    only: tuple[str, ...] = ()
    """If it is not empty, only these suites and tests are selected. A test is written as `suite::name`."""
    original: bool = False
    is_inferred: bool = False
    """Whether it was inferred from the graded tests, so that we do not know what staff have typed."""

    @property
    def targets(self) -> tuple[str, ...]:
        """The values of `--lab`, as far as they are known."""
        return () if self.is_inferred else self.labs


class Work(msgspec.Struct, frozen=True):
    """What one student has handed in, which may be nothing. `Grade` describes the fields that have no text here."""

    id: str
    name: str
    folder: str
    source: str
    digest: str = ""
    """The hash of the files as they were handed in, or "" if there are none. Staff may correct the copy later."""
    refused: str = ""
    """Why it cannot be graded, or ""."""
    remark: str = ""
    late: bool = False
    team: str = ""
    unmatched: bool = False
    doubt: str = ""
    """Why this work may no longer be the one that counts, or ""."""
    by: str = ""
    """In a team, the id of the member who handed it in. "" if this is not known."""
    platform: str = ""
    """The platform from which it was downloaded, such as "Canvas", or ""."""
    attempt: int = 0
    """The number that the platform gave this upload. A later attempt has a greater one. 0 if there is none."""
    time: str = ""
    """When the platform received it, in ISO format, or ""."""
    part: str = ""
    """Its name in the download, or ""."""
    labs: tuple[str, ...] | None = None
    """The graded packages in which the student has gone beyond the skeleton. None if this is not known."""
    has_other_lab: bool = False
    dated: str = ""
    """The time that staff gave with `--handed-in` when they first graded this work, or ""."""
    other_labs: tuple[str, ...] | None = None
    """Like `labs`, for the packages that are not graded in this folder. If it is None, see `has_other_lab`."""
    team_from: str = ""
    """The platform that named the student's team, if this work came another way, such as by mail. Otherwise ""."""
    fingerprint: str = ""
    platform_marks_late: bool = False
    """Whether the platform marks all late work, so that work without the mark is assumed to be on time."""
    choices: str = ""
    """What the submission claims about the choices of its handout (`labs.course.choices`), or ""."""
    split_team: str = ""
    """The team of a student who does not share its work, because its members have handed in different files."""
    parts: tuple[str, ...] = ()
    """All its names in the download, if it has several. `part` is the longest."""
    is_stray: bool = False
    unknown_origin: str = ""
    """If we do not know its platform, attempt and time: the words that say why, after "the attempt". Otherwise ""."""
    has_stored_files: bool = True
    """Whether the folder has kept its files, even if it does not count."""
    awaits_time_hints: bool = False
    """Whether it was graded without a look at its `TimeHints`. They must not change its grade without a question."""

    @property
    def label(self) -> str:
        """A short name by which staff recognise it."""
        if self.attempt:
            return self.part
        return "/".join(PurePath(self.source, self.part).parts[-2:])

    @property
    def team_platform(self) -> str:
        """The platform whose download has named the team, such as Gradescope. "" if the team is from the roster."""
        is_named_after_hand_in = bool(self.team) and self.team == self.part
        if is_named_after_hand_in:
            return self.platform
        return self.team_from

    @property
    def is_usable(self) -> bool:
        """Whether it could earn points."""
        return bool(self.digest) and self.labs != ()

    @property
    def content(self) -> tuple[str, str]:
        """A key for comparing hand-ins: the hash of the files, and the reason why they are refused, if any."""
        return self.digest, self.refused

    @property
    def is_missing(self) -> bool:
        """Whether nothing was handed in."""
        return not self.digest and not self.refused


def by_team[T](students: Iterable[T], work_of: Callable[[T], Work | Grade]) -> list[list[T]]:
    """Group the students who share one piece of work. Without a team or files, a student is alone."""
    teams: dict[str | tuple[str, str], list[T]] = {}
    for student in students:
        work = work_of(student)
        key = (work.team, work.digest) if work.team and work.digest else work.id
        teams.setdefault(key, []).append(student)
    return list(teams.values())


class LateMark(msgspec.Struct, frozen=True, omit_defaults=True):
    """How many minutes late a platform calls a hand-in. Unlike a time, this does not depend on a time zone."""

    least: int = 0
    most: int = 0
    is_extended: bool = False
    """Whether the minutes count from the student's own due date, and not from that of the class."""


class TimeHints(msgspec.Struct, frozen=True, omit_defaults=True):
    """Hints about the time of a hand-in, besides `Work.time`. Times are in ISO format, and "" means none."""

    listed: str = ""
    """The time of the hand-in according to the first roster that showed one."""
    listed_counts: bool = False
    """Whether `listed` is surely the time of this hand-in."""
    late_mark: LateMark | None = None
    """How late that roster has called it. None if it did not say."""
    is_listed_as_missing: bool = False
    """Whether the roster, which should have its time, says that nothing was handed in."""
    relisted: str = ""
    """Another time that a later roster showed."""
    commit: str = ""
    """The time of the last commit."""
    in_download: str = ""
    """The time in the download, if the hand-in was first recorded without it."""
    unreadable: str = ""
    """Describes a source of the time that we cannot read, such as the last commit."""
    unreadable_in_list: str = ""
    """The time in the roster as it is written, if it cannot be read."""
    other_uploads: tuple[str, ...] = ()
    """The times of uploads that the platform lists without their files. An unreadable time is stored as ""."""


class ListedExtension(msgspec.Struct, frozen=True, omit_defaults=True):
    """An extension in the roster. It counts only when staff grant it. If it cannot be read, it has only `text`."""

    text: str = ""
    days: float = 0.0
    until: str = ""


class WorkResults(msgspec.Struct, frozen=True):
    """The results of some tests on one piece of work. `Grade` describes the fields."""

    outcome: Outcome
    note: str
    tests: list[TestGrade]
    seconds: float = 0.0
    began: float = 0.0
    slot: int = 0
    version: str = ""
    missing_layers: list[LayerName] = []
    repeated: bool = False
    """Whether the tests without a verdict have already run a second time."""
    digest: str = ""
    """The hash of the files that were tested, with any edits by staff, or "" if it is unknown."""

    @property
    def suite_versions(self) -> set[str]:
        """The versions of the suites that were tested, or else that of the whole course."""
        return {test.suite_version or self.version for test in self.tests}


class Adjustment(msgspec.Struct, frozen=True):
    """A manual correction. It replaces an earlier one of this student with the same reason."""

    student: str
    reason: str
    points: Points
    out_of: Points
    """The maximum that `points` refers to. So a correction keeps its share when the maximum changes."""
    team: str = ""
    """The team for which staff have made it, or ""."""
    members: tuple[str, ...] = ()
    """The members of this team when the correction was made. The ledger fills them in."""

    @property
    def amount(self) -> str:
        """The value of `--add` that makes this correction, whatever the maximum is."""
        return f"{100 * self.points / self.out_of:.10g}%" if self.out_of else f"{self.points:g}"


def reason_key(reason: str) -> str:
    """Return a text that is equal for all spellings of a reason."""
    return " ".join(unicodedata.normalize("NFKC", reason).casefold().split()).strip(".!")


class Extension(msgspec.Struct, frozen=True):
    """A later due date for one student, by some `days` or `until` a time. It replaces an earlier extension."""

    student: str
    days: float
    until: str
    team: str
    members: tuple[str, ...] = ()
    """`team` and `members` have the same meaning as in `Adjustment`."""


class JournalHeader(msgspec.Struct, tag="opened", tag_field="event"):
    """The first line of a journal: how the submissions in this folder are graded."""

    settings: GradingSettings
    catalogue: list[Attempt]
    """The tests, each with an empty result. All grades use these tests, points and essential marks."""
    time: float
    selection: Selection = Selection(())
    course: str = ""
    """The file of `--course`, if there was one."""


class HandedIn(msgspec.Struct, tag="handed in", tag_field="event"):
    """These students have this work from now on."""

    works: list[Work]
    time: float
    is_chosen: bool = False
    """Whether staff have chosen it among the hand-ins."""


class SetAside(msgspec.Struct, tag="set aside", tag_field="event"):
    """These hand-ins were found, but do not count."""

    works: list[Work]
    time: float
    questions: dict[str, str] = {}
    """By student, why such a hand-in should perhaps count."""


class Dropped(msgspec.Struct, tag="dropped", tag_field="event"):
    """The complete list of the students who have left the class. They keep their grades, but are not exported."""

    students: list[str]
    time: float


class Deadline(msgspec.Struct, frozen=True, tag="deadline", tag_field="event"):
    """The due date from now on, or "" for none. `deadlines` explains the times."""

    due: str = ""
    zone: str = ""
    penalty: float = 0.0
    """The share of the maximum that each day late costs, such as 0.1 for 10%."""
    max_late_days: int | None = msgspec.field(default=None, name="most_days")
    points: float = 0.0
    """The points that each day late costs, if staff gave the penalty in points."""
    is_of_earned: bool = False
    """Whether `penalty` is a share of the points that the work has earned in the tests, instead of the maximum."""

    @property
    def due_with_zone(self) -> str:
        """The due date as `--due` takes it, or "" if there is none."""
        return f"{self.due} {self.zone}" if self.due else ""


class DatesChanged(msgspec.Struct, tag="dated", tag_field="event"):
    """Staff have granted extensions, or named the times of the hand-ins that count for these students."""

    extensions: list[Extension]
    times: dict[str, str]
    """By student, the time of the hand-in that counts. "" removes the time that staff had named before."""
    time: float
    due: str = ""
    """The due date, if staff have named it in the same `lab regrade`."""


class Collected(msgspec.Struct, tag="collected", tag_field="event"):
    """A `lab grade` has looked for work. This fact has the hints about times and the extensions that it found."""

    time: float
    hints: dict[str, dict[int, TimeHints]] = msgspec.field(default_factory=dict, name="clues")
    """By student, and by the number of the hand-in."""
    extensions: dict[str, ListedExtension] = {}


class Withdrawn(msgspec.Struct, tag="withdrawn", tag_field="event"):
    """Work that matched no student has since been removed, or matched to a student. Its own entry is deleted."""

    id: str
    time: float


class Tested(msgspec.Struct, tag="tested", tag_field="event"):
    """Tests have run on the work of a student or a team."""

    students: list[str]
    results: WorkResults
    time: float
    replaces_verdicts: bool = False
    """Whether a test without a verdict loses its earlier one."""


class Regraded(msgspec.Struct, tag="regraded", tag_field="event"):
    """Tests have run again, or the folder has a new scale (its tests and their points).

    A whole regrade is one line of the journal, so either all grades change or none.
    """

    results: dict[str, WorkResults]
    time: float
    header: JournalHeader | None = None
    best: bool = False
    """Whether a test keeps its old result if that was better."""
    replaces_verdicts: bool = False
    """As in `Tested`."""


class Corrected(msgspec.Struct, tag="corrected", tag_field="event"):
    """Staff have corrected grades by hand."""

    adjustments: list[Adjustment]
    time: float
    confirms: bool = False
    """Whether a correction that stays the same is meant for today's results, too.

    This is true of `--add`. It is not true of a table, which staff pass again whenever it gets a new row.
    """


class Mismatch(msgspec.Struct, frozen=True, omit_defaults=True):
    """How the choices that a submission claims differ from those of the folder."""

    differences: list[str]
    """Each setting with its two values, in words."""
    remedy: str | None = None
    """The options of the `lab regrade` that gives the class the claimed choices, or None if we suggest none."""
    advice: str = ""


class Compared(msgspec.Struct, tag="compared", tag_field="event"):
    """All hand-ins were compared with the choices of staff. This replaces the previous comparison.

    Autograders do not record this fact. Without it, no work is held.
    """

    settings: dict[str, str]
    """The settings of the course with which the folder has got its tests."""
    mismatches: dict[str, Mismatch]
    """By `Work.choices`."""
    missing_labs: dict[str, list[str]]
    """The labs that a hand-in builds on and does not contain, by its digest."""


class Accepted(msgspec.Struct, tag="accepted", tag_field="event", omit_defaults=True):
    """Staff have accepted what was in doubt. Differences and missing labs are accepted for later work, too."""

    differences: list[str] = []
    missing_labs: list[str] = []
    times: bool = False
    """Whether the times in rosters count even if they do not fit their late marks."""
    questions: dict[str, list[str]] = {}
    """By student, the keys of the questions that are settled for the current work."""


class DeclaredFinal(msgspec.Struct, tag="exported earlier", tag_field="event"):
    """These grades are final until they change, whatever is asked about them."""

    points: dict[str, Points]


class GradebookCompared(msgspec.Struct, tag="gradebook", tag_field="event"):
    """The grades were compared with their cells in the roster. This replaces the previous comparison."""

    questions: dict[str, Question]
    """For each student whose cell does not take the grade without an answer of staff."""


class Published(msgspec.Struct, tag="published", tag_field="event"):
    """The files and pages were written. This replaces the previous such fact."""

    pending: frozenset[str]
    """The students who had no points in them."""


class ReferenceAdded(msgspec.Struct, tag="reference", tag_field="event"):
    """Submissions may use the reference solutions of these labs, too."""

    labs: list[str]
    digests: list[str]
    """The hand-ins that need one of them. They lose their results, and so are tested again."""


class TakenOver(msgspec.Struct, tag="taken over", tag_field="event"):
    """A student has this work, these results and these corrections, in place of all earlier ones."""

    work: Work
    results: WorkResults
    adjustments: list[Adjustment]
    before: Points | None
    stated: ExportedGrade
    """The points that staff were told for them."""


Fact = (
    JournalHeader
    | HandedIn
    | SetAside
    | Dropped
    | Deadline
    | DatesChanged
    | Collected
    | Withdrawn
    | Tested
    | Regraded
    | Corrected
    | Compared
    | Accepted
    | DeclaredFinal
    | GradebookCompared
    | Published
    | ReferenceAdded
    | TakenOver
)
