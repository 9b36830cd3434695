"""The facts of an output folder: what was handed in, what the tests gave, and what staff decided.

Each fact is one line of the journal. No fact contains a grade, except those that earlier releases wrote. `rules`
computes the grades.
"""

from collections.abc import Callable, Iterable
from typing import TypeVar

import msgspec

from labs.grade.ledger.grades import Grade, Outcome, TestGrade
from labs.sandbox.layers import Name
from labs.scoring.confidence import Policy
from labs.scoring.results import Attempt, Points

T = TypeVar("T")


class Settings(msgspec.Struct, frozen=True):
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
    """How staff chose the tests. It can mean other tests later, when tests have been added or removed."""

    labs: tuple[str, ...]
    keyword: str | None = None
    hidden: str | None = None
    """The folder of `--tests`."""
    only: tuple[str, ...] = ()
    """If it is not empty, only these suites and tests are selected. A test is written as `suite::name`."""
    original: bool = False


class Work(msgspec.Struct, frozen=True):
    """What one student has handed in, which may be nothing. `Grade` describes the fields that it has, too."""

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

    @property
    def content(self) -> tuple[str, str]:
        """A value that is equal for the same files, and for the same reason to refuse them."""
        return self.digest, self.refused

    @property
    def is_missing(self) -> bool:
        """Whether nothing was handed in."""
        return not self.digest and not self.refused


def by_team(students: Iterable[T], work_of: Callable[[T], Work | Grade]) -> list[list[T]]:
    """Group the students who share one piece of work. Without a team or files, a student is alone."""
    found: dict[str | tuple[str, str], list[T]] = {}
    for each in students:
        work = work_of(each)
        found.setdefault((work.team, work.digest) if work.team and work.digest else work.id, []).append(each)
    return list(found.values())


class Results(msgspec.Struct, frozen=True):
    """What some tests gave on one piece of work. `Grade` describes the fields."""

    outcome: Outcome
    note: str
    tests: list[TestGrade]
    seconds: float = 0.0
    began: float = 0.0
    slot: int = 0
    version: str = ""
    missing_layers: list[Name] = []
    repeated: bool = False
    """Whether the tests without a verdict have had their second chance."""


class Adjustment(msgspec.Struct, frozen=True):
    """A correction by hand. It replaces an earlier one of this student with the same reason."""

    student: str
    reason: str
    points: Points
    out_of: Points
    """The maximum that `points` refers to. So a correction keeps its share when the maximum changes."""


class JournalHeader(msgspec.Struct, tag="opened", tag_field="event"):
    """The first line of a journal: how the submissions in this folder are graded."""

    settings: Settings
    catalogue: list[Attempt]
    """The tests, each with an empty result. All grades use these tests, points and essential marks."""
    time: float
    selection: Selection | None = None
    """None in the folders of releases that did not record it."""
    course: str = ""
    """The file of `--course`, if there was one."""


class HandedIn(msgspec.Struct, tag="handed in", tag_field="event"):
    """These students have this work from now on."""

    works: list[Work]
    time: float


class Withdrawn(msgspec.Struct, tag="withdrawn", tag_field="event"):
    """Work that matched no student is gone, or has found its student. It no longer counts."""

    id: str
    time: float


class Tested(msgspec.Struct, tag="tested", tag_field="event"):
    """Tests have run on the work of a student or a team."""

    students: list[str]
    results: Results
    time: float


class Regraded(msgspec.Struct, tag="regraded", tag_field="event"):
    """Tests have run again, or the folder has a new scale. This is one line, so all grades change or none."""

    results: dict[str, Results]
    time: float
    header: JournalHeader | None = None
    best: bool = False
    """Whether a test keeps its old result if that was better."""


class Corrected(msgspec.Struct, tag="corrected", tag_field="event"):
    """Staff have corrected grades by hand."""

    adjustments: list[Adjustment]
    time: float


class Graded(msgspec.Struct, tag="graded", tag_field="event"):
    """A whole grade, as earlier releases stored it. `rules` takes it apart into work, results and corrections."""

    grade: Grade
    time: float


class Rescaled(msgspec.Struct, tag="rescaled", tag_field="event"):
    """A new scale with all grades, as earlier releases stored it."""

    header: JournalHeader
    grades: list[Grade]


Fact = JournalHeader | HandedIn | Withdrawn | Tested | Regraded | Corrected | Graded | Rescaled
