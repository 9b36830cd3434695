"""Grades are computed from facts. This module has no clock and no IO.

    to_run(ledger, stage)   the runs whose results are missing
    grades(ledger)          the grade of each student whose results are complete

A `Ledger` is the sum of the facts so far. Commands only add facts, and run what is missing. These invariants hold:

* A grade depends on the scale, the work of the student's team, its results and its time, the due date, and the
  student's own corrections and extension.
* Results belong to the files that were handed in. Other files have none, and the same files keep them.
* A result that is missing never adds points. A test that did not run gives none, and if it is essential, it limits its
  suite. A student whose tests are still to run has no grade.
* A correction keeps its share of the maximum.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from copy import copy
from enum import Enum, auto
from typing import NamedTuple

from msgspec.structs import replace

from labs.grade.ledger import arrivals, deadlines, hand_ins
from labs.grade.ledger.facts import (
    Adjustment,
    Clues,
    Collected,
    Corrected,
    Dated,
    Deadline,
    Dropped,
    Extension,
    Fact,
    Graded,
    HandedIn,
    JournalHeader,
    Regraded,
    Rescaled,
    Results,
    SetAside,
    Tested,
    Withdrawn,
    Work,
    by_team,
)
from labs.grade.ledger.grades import (
    UNJUDGED,
    Correction,
    Grade,
    HandIn,
    LateReason,
    TestGrade,
    catalogue_points,
    is_hidden,
    joined,
    on_scale,
    points,
    test_grades,
)
from labs.grade.ledger.student import Student
from labs.scoring.points import max_points
from labs.scoring.results import Attempt, Points, rounded


class Ledger:
    """The sum of the facts so far."""

    def __init__(self, header: JournalHeader | None = None) -> None:
        self.header = header
        self.students: dict[str, Student] = {}
        self.deadline = Deadline()
        self.first_due = ""
        self.confirmed_due = ""
        """The last due date that staff have named in `lab regrade`."""
        self.collected = 0.0
        """When the first work was found."""
        self.last_collected = 0.0
        """When we last saw the work of the whole class."""

    @property
    def maximum(self) -> Points:
        """The points of all tests."""
        return catalogue_points(self.header.catalogue) if self.header else 0

    @property
    def works(self) -> dict[str, Work]:
        """The work of each student."""
        return {name: student.work for name, student in self.students.items()}

    def after(self, *facts: Fact) -> "Ledger":
        """Return a copy with more facts."""
        other = copy(self)
        other.students = {name: copy(student) for name, student in self.students.items()}
        for fact in facts:
            other.note(fact)
        return other

    def of(self, students: Iterable[str]) -> "Ledger":
        """Return a view of some students."""
        other = copy(self)
        other.students = {name: self.students[name] for name in students}
        return other

    def for_regrade(self, header: JournalHeader, wanted: Mapping[str, Collection[str]]) -> "Ledger":
        """Return a ledger in which these students lack the results of these tests. It has no other students."""
        other = Ledger(header)
        for name, tests in wanted.items():
            old = self.students[name]
            unclear = {test.id for test in old.tests if test.status == "inconclusive"}
            other.students[name] = Student(old.work, wanted=tests, must_prove=set(tests) <= unclear)
        return other

    def note(self, fact: Fact) -> None:
        """Add a fact."""
        match fact:
            case JournalHeader():
                self.header = fact
            case HandedIn():
                self._hand_in(fact)
            case SetAside():
                self._set_aside(fact)
            case Dropped():
                for name, student in self.students.items():
                    student.dropped = name in fact.students
            case Deadline():
                with self._remembering(self.students if fact != self.deadline else ()):
                    self.deadline = fact
                self.first_due = self.first_due or fact.due
                for student in self.students.values():
                    student.released = None
            case Dated():
                self._date(fact)
            case Collected():
                self._collect(fact)
            case Withdrawn():
                self.students.pop(fact.id, None)
            case Tested():
                for student in map(self.students.__getitem__, fact.students):
                    student.results, student.released = _continued(student.results, fact.results), None
                    student.check_old_choice()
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

    def history(self, name: str) -> tuple[Work, ...]:
        """Return the hand-ins of a student. A new student has none."""
        return self.students[name].history if name in self.students else ()

    def number_of(self, work: Work) -> int:
        """Return the number of a hand-in among those of its student, or 0 if it is new."""
        return hand_ins.number_of(work, self.history(work.id))

    def members(self, team: str | None) -> tuple[str, ...]:
        """Return the students of a team. There are none for "" and None."""
        return (
            tuple(name for name, each in self.students.items() if each.work.team == team and not each.dropped)
            if team
            else ()
        )

    def _take(self, work: Work, time: float, is_chosen: bool = False) -> Student:
        student = self.students.setdefault(work.id, Student(work))
        if work.content != student.work.content:
            student.last_grade = grade(self, work.id) or student.last_grade
        student.take(work, time, is_chosen)
        return student

    def _set_aside(self, fact: SetAside) -> None:
        for work in fact.works:
            student = self.students.setdefault(work.id, Student(Work(work.id, work.name, work.folder, "")))
            student.remember(work, fact.time)
            student.places = {**student.places, work.source: work}
        for name, question in fact.questions.items():
            self.students[name].question = question

    @contextmanager
    def _remembering(self, names: Iterable[str]) -> Iterator[None]:
        """If the body changes the points of one of these students, keep the old ones for the student's page."""
        old = {name: grade(self, name) for name in names}
        yield
        for name, had in old.items():
            if had and (has := grade(self, name)) and has.points != had.points:
                self.students[name].before = had.points

    def _date(self, fact: Dated) -> None:
        self.confirmed_due = fact.due or self.confirmed_due
        teams = {each.team for each in fact.extensions} - {""}
        # A team's new extension also replaces that of former members.
        extensions: dict[str, Extension | None] = {
            name: None for name, each in self.students.items() if each.extension and each.extension.team in teams
        }
        extensions |= {each.student: replace(each, members=self.members(each.team)) for each in fact.extensions}
        times: dict[str, str] = {}
        for team in _teams(self.students.values()):
            for time in (fact.times[each.work.id] for each in team if each.work.id in fact.times):
                times |= {each.work.id: time for each in team}
        with self._remembering({*extensions, *times}):
            for name, extension in extensions.items():
                self._extend(self.students[name], extension)
            for name, time in times.items():
                student = self.students[name]
                student.times = {**student.times, student.number: time}
                student.used_times |= {time}
                student.confirmed |= {student.number}

    def _extend(self, student: Student, extension: Extension | None) -> None:
        earlier, student.extension = student.extension, extension
        student.has_decided_extension = extension is not None
        is_longer = deadlines.own_due(self.deadline, extension) > deadlines.own_due(self.deadline, earlier)
        if is_longer and student.is_chosen and any(work.is_usable for work in student.history[student.number :]):
            student.question = "an earlier hand-in was chosen before this extension"

    def _collect(self, fact: Collected) -> None:
        if fact.is_whole_class:
            self.last_collected = fact.time
        with self._remembering(fact.clues):
            for name, clues in fact.clues.items():
                self.students[name].clues = {**self.students[name].clues, **clues}
        for name, extension in fact.extensions.items():
            self.students[name].listed_extension, self.students[name].has_decided_extension = extension, False

    def _hand_in(self, fact: HandedIn) -> None:
        self.collected = self.collected or fact.time
        if not fact.is_chosen and any(work.digest and work.other_labs is None for work in fact.works):
            self.last_collected = fact.time  # earlier releases recorded no `Collected`
        for work in fact.works:
            self._take(work, fact.time, fact.is_chosen)
        for team in _teams(self.students.values()):  # a new member gets the results of the team
            shared = next(
                (each.results for each in team if each.results and each.results.outcome not in UNJUDGED), None
            )
            for each in team if shared else ():
                each.results = shared
            time = next((each.times[each.number] for each in team if each.number in each.times), "")
            found = min(each.found.get(each.number, fact.time) for each in team)
            clues = next((each.clues[each.number] for each in team if each.number in each.clues), None)
            for each in team if team[1:] else ():
                each.clues = {each.number: clues, **each.clues} if clues else each.clues
                each.found = {**each.found, each.number: found}
                each.times = {**each.times, each.number: time} if time else each.times

    def _regrade(self, fact: Regraded) -> None:
        old = grades(self)
        self.header = fact.header or self.header
        assert self.header, "only a folder with a scale can be graded again"
        for name, had in old.items():
            student = self.students[name]
            if name in fact.results:
                student.shelved = {}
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
            team = each.team if each.team is not None else self._team_in(adjustments, each)
            student.deliberate |= {each.reason} if had and had.penalty else set()
            earlier = student.adjustments.get(each.reason)
            student.adjustments = {
                **student.adjustments,
                each.reason: replace(each, team=team, members=self.members(team)),
            }
            if each.amount != (earlier or replace(each, points=0)).amount:
                student.released = None
                student.before = had.points if had else None

    def _team_in(self, adjustments: Collection[Adjustment], one: Adjustment) -> str:
        """Return the team for which an earlier release has made a correction: all its members got the same."""
        team = self.students[one.student].work.team
        members = self.members(team)
        return team if members[1:] and all(replace(one, student=name) in adjustments for name in members) else ""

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
        student = self._take(work, 0.0)
        student.results, student.adjustments = replace(results, repeated=True), adjustments
        student.before, student.released = old.before, old
        student.check_old_choice()


# --- what has to run -------------------------------------------------------------------------------------------------


class GradingStage(Enum):
    """The stages of grading, in their order."""

    PUBLIC = auto()
    HIDDEN = auto()
    """Students see the messages of public tests. So these must be over before any server sees a hidden test."""
    UNCLEAR = auto()
    """Tests without a verdict run once more, while nothing else runs."""


class PlannedRun(NamedTuple):
    """Tests that have to run on the work of a student or a team."""

    team: list[Work]
    tests: list[Attempt]
    spent: float
    """The seconds that the earlier stages took."""
    must_prove: bool
    """Whether the tests had no verdict before, and so must pass several times."""


def to_run(ledger: Ledger, stage: GradingStage) -> list[PlannedRun]:
    """Return the runs of a stage whose results are missing. Work that could not be judged begins again."""
    runs = []
    for team in _teams(ledger.students.values()):
        first, results = team[0], team[0].results
        if results and results.outcome in UNJUDGED and stage is GradingStage.PUBLIC:
            first, results = Student(first.work, wanted=first.wanted, must_prove=first.must_prove), None
        if stage is GradingStage.UNCLEAR:
            unclear = {test.id for test in _tests(results) if test.status == "inconclusive"}
            is_due = results is not None and not results.repeated and results.outcome not in UNJUDGED
            tests = [test for test in _chosen(ledger, first) if is_due and test.test in unclear]
        else:
            tests = [test for test in lacking(ledger, first) if is_hidden(test.test) == (stage is GradingStage.HIDDEN)]
        if tests and first.work.digest:
            must_prove = first.must_prove or stage is GradingStage.UNCLEAR
            runs.append(
                PlannedRun([each.work for each in team], tests, results.seconds if results else 0.0, must_prove)
            )
    return runs


def lacking(ledger: Ledger, student: Student) -> list[Attempt]:
    """Return the tests that still have to run. After a run that ended early, the others count as not run."""
    if not student.work.digest or (student.results and student.results.outcome != "graded"):
        return []
    known = {test.id for test in student.tests}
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
        if each.points
    ]
    days = arrival(ledger, student, student.number).days_late if work.digest else None
    penalty = deadlines.penalty(days, ledger.deadline, points(tests), maximum)
    total, old = points(tests, [*corrections, *filter(None, [penalty])]), student.released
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
        days_late=days,
        penalty=penalty,
        timing=timing(ledger, student),
        is_awaited=is_awaited(ledger, student),
        dropped=student.dropped,
        hand_ins=[_described(ledger, student, number + 1, tests) for number in range(len(student.history))],
        tests=tests,
    )


def arrival(ledger: Ledger, student: Student, number: int) -> arrivals.Arrival:
    """Return when a hand-in arrived, and how late that is. The number 0 stands for no hand-in."""
    if not number:
        return arrivals.Arrival()
    work, found = student.history[number - 1], student.found[number]
    named, clues = student.times.get(number, ""), student.clues.get(number, Clues())
    evidence = arrivals.Evidence(work, named, clues, found, came_first=found <= ledger.collected)
    return arrivals.arrival(evidence, ledger.deadline, student.extension)


def timing(ledger: Ledger, student: Student) -> LateReason:
    """Return the times from which a student's days late follow."""
    deadline, came = ledger.deadline, arrival(ledger, student, student.number)
    if not deadline.due:
        return LateReason(handed_in=came.time, source=came.source)
    return LateReason(
        due=deadline.due_with_zone,
        extension=deadlines.extension_text(student.extension, deadline),
        own_due=deadlines.own_due(deadline, student.extension).isoformat(" ", "minutes"),
        handed_in=came.time,
        source=came.source,
        is_assumed=came.is_assumed and bool(student.work.digest),
    )


def is_awaited(ledger: Ledger, student: Student) -> bool:
    """Whether a student without work could still hand in when we last looked. The clock alone does not show a 0."""
    if student.work.digest or student.work.unmatched or not (ledger.deadline.due and ledger.last_collected):
        return False
    return not deadlines.days_late(deadlines.at(ledger.last_collected), ledger.deadline, student.extension)


def _described(ledger: Ledger, student: Student, number: int, tests: list[TestGrade]) -> HandIn:
    """Describe a hand-in. `tests` are the results of the one that counts."""
    assert ledger.header
    work = student.history[number - 1]
    if work.content != student.work.content:
        results = student.shelved.get(work.digest)
        tests = on_scale(results.tests, ledger.header.catalogue, ledger.header.settings.policy) if results else []
    note = work.refused or ("nothing of this lab" if work.labs == () else "marked as late" * work.late)
    came, earned = arrival(ledger, student, number), points(tests) if tests else None
    return HandIn(number, work.label, came.time, came.days_late, earned, number == student.number, note, came.source)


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
    return Results(
        new.outcome, note, [*old.tests, *new.tests], seconds, old.began, new.slot, version, layers, digest=new.digest
    )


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
