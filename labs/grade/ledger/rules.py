"""Grades are computed from facts. This module has no clock and no IO.

    to_run(ledger, stage)   the runs whose results are missing
    grades(ledger)          the grade of each student whose results are complete

A `Ledger` is the sum of the facts so far. Commands only add facts, and run what is missing. These invariants hold:

* A grade depends on the scale, the work of the student's team, its results, and the student's own corrections.
* Results belong to the files that were handed in. Other files have none, and the same files keep them.
* A result that is missing never adds points. A test that did not run gives none, and if it is essential, it limits its
  suite. A student whose tests are still to run has no grade.
* A correction keeps its share of the maximum.
"""

from collections.abc import Collection, Iterable, Mapping
from copy import copy
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from msgspec.structs import replace

from labs.grade.ledger.facts import (
    Adjustment,
    Corrected,
    Fact,
    Graded,
    HandedIn,
    JournalHeader,
    Regraded,
    Rescaled,
    Results,
    Tested,
    Withdrawn,
    Work,
    by_team,
)
from labs.grade.ledger.grades import (
    UNJUDGED,
    Correction,
    Grade,
    TestGrade,
    is_hidden,
    joined,
    on_scale,
    points,
    test_grades,
)
from labs.scoring.points import max_points
from labs.scoring.results import Attempt, Points, rounded


@dataclass(slots=True)
class Student:
    """The facts about one student."""

    work: Work
    results: Results | None = None
    adjustments: Mapping[str, Adjustment] = field(default_factory=dict)
    """The corrections by hand, by reason."""
    before: Points | None = None
    """The points before the last regrade or correction."""
    released: Grade | None = None
    """The grade that an earlier release stored, until its results or corrections change."""
    replaced: Mapping[str, Work] = field(default_factory=dict)
    """The last work from each other place, which later work has replaced."""
    wanted: Collection[str] | None = None
    """In a regrade, the ids of the chosen tests. None means all tests."""
    must_prove: bool = False
    """Whether the chosen tests all had no verdict, and so must pass several times."""


class Ledger:
    """The sum of the facts so far."""

    def __init__(self, header: JournalHeader | None = None) -> None:
        self.header = header
        self.students: dict[str, Student] = {}

    @property
    def works(self) -> dict[str, Work]:
        """The work of each student."""
        return {name: student.work for name, student in self.students.items()}

    def after(self, *facts: Fact) -> "Ledger":
        """Return a copy with more facts."""
        other = Ledger(self.header)
        other.students = {name: copy(student) for name, student in self.students.items()}
        for fact in facts:
            other.note(fact)
        return other

    def of(self, students: Iterable[str]) -> "Ledger":
        """Return a view of some students."""
        other = Ledger(self.header)
        other.students = {name: self.students[name] for name in students}
        return other

    def for_regrade(self, header: JournalHeader, wanted: Mapping[str, Collection[str]]) -> "Ledger":
        """Return a ledger in which these students lack the results of these tests. It has no other students."""
        other = Ledger(header)
        for name, tests in wanted.items():
            old = self.students[name]
            unclear = {test.id for test in _tests(old.results) if test.status == "inconclusive"}
            other.students[name] = Student(old.work, wanted=tests, must_prove=set(tests) <= unclear)
        return other

    def note(self, fact: Fact) -> None:
        """Add a fact."""
        match fact:
            case JournalHeader():
                self.header = fact
            case HandedIn():
                self._hand_in(fact.works)
            case Withdrawn():
                self.students.pop(fact.id, None)
            case Tested():
                for student in map(self.students.__getitem__, fact.students):
                    student.results, student.released = _continued(student.results, fact.results), None
            case Regraded():
                self._regrade(fact)
            case Corrected():
                self._correct(fact.adjustments)
            case Graded():
                self._take_apart(fact.grade)
            case Rescaled():
                self.header = fact.header
                for old in fact.grades:
                    self._take_apart(old)

    def _hand_in(self, works: Iterable[Work]) -> None:
        for work in works:
            student = self.students.setdefault(work.id, Student(work))
            if work.content != student.work.content:
                student.results = student.before = student.released = None
            student.work, student.replaced = work, _replaced_by(work, student)
        for team in _teams(self.students.values()):  # a new member gets the results of the team
            shared = next(
                (each.results for each in team if each.results and each.results.outcome not in UNJUDGED), None
            )
            for each in team if shared else ():
                each.results = shared

    def _regrade(self, fact: Regraded) -> None:
        old = grades(self)
        self.header = fact.header or self.header
        assert self.header, "only a folder with a scale can be graded again"
        for name, had in old.items():
            student = self.students[name]
            if name in fact.results:
                assert student.results, "only files can be graded again, and these have a grade"
                tests = on_scale(student.results.tests, self.header.catalogue, self.header.settings.policy)
                new = on_scale(fact.results[name].tests, self.header.catalogue, self.header.settings.policy, fill=False)
                student.results = _regraded(
                    replace(student.results, tests=tests), replace(fact.results[name], tests=new), fact.best, had
                )
            if name in fact.results or fact.header:
                student.before, student.released = had.points, None

    def _correct(self, adjustments: Collection[Adjustment]) -> None:
        old = {each.student: grade(self, each.student) for each in adjustments}
        for each in adjustments:
            student, had = self.students[each.student], old[each.student]
            by_reason = {**student.adjustments, each.reason: each}
            by_reason = {reason: one for reason, one in by_reason.items() if one.points}
            if by_reason != student.adjustments:
                student.adjustments, student.released = by_reason, None
                student.before = had.points if had else None

    def _take_apart(self, old: Grade) -> None:
        assert self.header, "a journal begins with its scale"
        note, known = old.note.removesuffix(old.remark).removesuffix("; "), self.students.get(old.id)
        is_regraded = any(test.before is not None for test in old.tests)
        digest = old.digest
        if known and is_regraded and known.work.digest and known.work.source == old.source:
            digest = known.work.digest  # a regrade stored the hash of the copy, which staff may have corrected
        refused = note if old.outcome == "refused" and not digest else ""
        unmatched = old.unmatched or "has no row for" in refused  # the first releases have only this text
        work = Work(
            old.id, old.name, old.folder, old.source, digest, refused, old.remark, old.late, old.team, unmatched
        )
        tests = on_scale(old.tests, self.header.catalogue, self.header.settings.policy)
        results = Results(old.outcome, note, tests, old.seconds, old.began, old.slot, old.version, old.missing_layers)
        maximum = max_points(tests)
        adjustments = {each.reason: Adjustment(old.id, each.reason, each.points, maximum) for each in old.corrections}
        self.students[old.id] = Student(work, replace(results, repeated=True), adjustments, old.before, old)
        if known:
            self.students[old.id].replaced = _replaced_by(work, known)


def _replaced_by(work: Work, student: Student) -> dict[str, Work]:
    earlier = {**student.replaced, student.work.source: student.work}
    return {source: each for source, each in earlier.items() if source not in ("", work.source)}


# --- what has to run -------------------------------------------------------------------------------------------------


class Stage(Enum):
    """The stages of grading, in their order."""

    PUBLIC = auto()
    HIDDEN = auto()
    """Students see the messages of public tests. So these must be over before any server sees a hidden test."""
    UNCLEAR = auto()
    """Tests without a verdict run once more, while nothing else runs."""


class Run(NamedTuple):
    """Tests that have to run on the work of a student or a team."""

    team: list[Work]
    tests: list[Attempt]
    spent: float
    """The seconds that the earlier stages took."""
    must_prove: bool
    """Whether the tests had no verdict before, and so must pass several times."""


def to_run(ledger: Ledger, stage: Stage) -> list[Run]:
    """Return the runs of a stage whose results are missing. Work that could not be judged begins again."""
    runs = []
    for team in _teams(ledger.students.values()):
        first, results = team[0], team[0].results
        if results and results.outcome in UNJUDGED and stage is Stage.PUBLIC:
            first, results = Student(first.work, wanted=first.wanted, must_prove=first.must_prove), None
        if stage is Stage.UNCLEAR:
            unclear = {test.id for test in _tests(results) if test.status == "inconclusive"}
            is_due = results is not None and not results.repeated and results.outcome not in UNJUDGED
            tests = [test for test in _chosen(ledger, first) if is_due and test.test in unclear]
        else:
            tests = [test for test in lacking(ledger, first) if is_hidden(test.test) == (stage is Stage.HIDDEN)]
        if tests and first.work.digest:
            must_prove = first.must_prove or stage is Stage.UNCLEAR
            runs.append(Run([each.work for each in team], tests, results.seconds if results else 0.0, must_prove))
    return runs


def lacking(ledger: Ledger, student: Student) -> list[Attempt]:
    """Return the tests that still have to run. After a run that ended early, the others count as not run."""
    if not student.work.digest or (student.results and student.results.outcome != "graded"):
        return []
    known = {test.id for test in _tests(student.results)}
    return [test for test in _chosen(ledger, student) if test.test not in known]


def _chosen(ledger: Ledger, student: Student) -> list[Attempt]:
    tests = ledger.header.catalogue if ledger.header else []
    return [test for test in tests if student.wanted is None or test.test in student.wanted]


def _tests(results: Results | None) -> list[TestGrade]:
    return results.tests if results else []


def _teams(students: Iterable[Student]) -> list[list[Student]]:
    """Group the students who share their results, sorted by id."""
    return by_team(sorted(students, key=lambda each: each.work.id), lambda each: each.work)


# --- grades ----------------------------------------------------------------------------------------------------------


def grades(ledger: Ledger) -> dict[str, Grade]:
    """Return the grades by id, sorted. Students whose tests are still to run are left out."""
    return {name: found for name in sorted(ledger.students) if (found := grade(ledger, name))}


def grade(ledger: Ledger, name: str) -> Grade | None:
    """Return the grade of one student, or None if tests are still to run."""
    student, header = ledger.students[name], ledger.header
    if header is None or lacking(ledger, student):
        return None
    work = student.work
    results = finished(ledger, student)
    tests = on_scale(results.tests, header.catalogue, header.settings.policy)
    maximum = max_points(tests)
    corrections = [
        Correction(rounded(each.points * maximum / each.out_of) if each.out_of else each.points, each.reason)
        for each in student.adjustments.values()
    ]
    total, old = points(tests, corrections), student.released
    return Grade(
        id=work.id,
        name=work.name,
        folder=work.folder,
        source=work.source,
        digest=work.digest,
        outcome=results.outcome,
        note=joined(results.note.removesuffix(work.remark).removesuffix("; "), work.doubt, work.remark),
        remark=work.remark,
        late=work.late,
        team=work.team,
        unmatched=work.unmatched or bool(work.doubt),
        points=total,
        corrections=corrections,
        max_points=maximum,
        before=old.points if old and (old.points, old.max_points) != (total, maximum) else student.before,
        version=results.version,
        began=results.began,
        seconds=results.seconds,
        slot=results.slot,
        missing_layers=results.missing_layers,
        tests=tests,
    )


def finished(ledger: Ledger, student: Student) -> Results:
    """Return a result for each chosen test of a student who lacks none. A test that did not run has the reason."""
    refused = student.work.refused
    results = student.results or Results("refused" if refused else "missing", refused or "nothing was handed in", [])
    known = {test.id for test in results.tests}
    rest = [test for test in _chosen(ledger, student) if test.test not in known]
    why = "it did not run" if results.outcome == "broken" else results.note  # that note is only for staff
    return replace(results, tests=[*results.tests, *test_grades(rest, [], {}, why)])


# --- combining results -----------------------------------------------------------------------------------------------


def _continued(old: Results | None, new: Results) -> Results:
    """Return the results of an earlier stage together with those of a later one."""
    if old is None or old.outcome in UNJUDGED:
        return new
    seconds, version = round(old.seconds + new.seconds, 3), _versions(old, new)
    if new.repeated:  # a second chance that ends early takes nothing away
        ran = {test.id: test for test in new.tests if test.ran}
        tests = [ran.get(test.id, test) for test in old.tests]
        return replace(old, tests=tests, seconds=seconds, version=version, repeated=True)
    note = new.note if new.outcome != "graded" else joined(*dict.fromkeys(f"{old.note}; {new.note}".split("; ")))
    layers = [*dict.fromkeys([*old.missing_layers, *new.missing_layers])]
    return Results(new.outcome, note, [*old.tests, *new.tests], seconds, old.began, new.slot, version, layers)


def _regraded(old: Results, new: Results, best: bool, had: Grade) -> Results:
    """Return the old results, with the new ones of the tests that ran again. Both must be on the same scale.

    If a regrade ends early, its unfinished tests give no points, as in the first grading. Otherwise a submission that
    fails a corrected test could keep its old points, for example by wasting time.
    """
    all_count = new.outcome != "graded" and not best
    fresh = {test.id: test for test in new.tests if test.ran or all_count}
    points_before = {test.id: test.points for test in had.tests}
    tests = []
    for test in old.tests:
        other = fresh.get(test.id)
        chosen = test if other is None or (best and test.points > other.points) else other
        tests.append(replace(chosen, before=points_before.get(test.id) if other else None))
    chosen_ids = {test.id for test in new.tests}
    is_whole = all(test.ran or test.id in chosen_ids for test in tests)
    told = new if new.outcome != "graded" or is_whole else old
    version = new.version if all(test.id in chosen_ids for test in tests) else _versions(old, new)
    return replace(new, outcome=told.outcome, note=told.note, tests=tests, version=version, repeated=True)


def _versions(old: Results, new: Results) -> str:
    return " ".join(dict.fromkeys(f"{old.version} {new.version}".split()))
