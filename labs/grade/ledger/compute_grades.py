"""Grades are computed from facts. This module has no clock and no IO.

    pending_runs(ledger, stage)   the runs whose results are missing
    grades(ledger)                the grade of each student whose results are complete

These grades have a `total`, but no `points`. Only `finality` gives them points, if they are final.

A `Ledger` is the sum of the facts so far. Commands only add facts, and run what is missing. These invariants hold:

* A grade depends on the scale, the work of the student's team, its results and its time, the due date, and the
  student's own corrections and extension.
* Results belong to the files that were handed in. If the files change, the tests run again. Otherwise the results stay.
* A result that is missing never adds points. A test that did not run gives none, and if it is essential, it limits its
  suite.
* A run without a verdict never replaces a verdict for the same files and the same test.
* What a submission claims about its handout can keep its tests from running, but changes no points.
* If the maximum changes, corrections are scaled with it: 5 points out of 50 become 10 out of 100.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from copy import copy
from enum import Enum, auto
from typing import NamedTuple

from msgspec.structs import replace

from labs.course.choices import decode
from labs.grade.ledger import arrival_times, counted_hand_in, deadlines, merge_results
from labs.grade.ledger.facts import (
    Accepted,
    Adjustment,
    Collected,
    Compared,
    Corrected,
    DatesChanged,
    Deadline,
    DeclaredFinal,
    Dropped,
    Extension,
    Fact,
    GradebookCompared,
    HandedIn,
    JournalHeader,
    Published,
    ReferenceAdded,
    Regraded,
    SetAside,
    TakenOver,
    Tested,
    TimeHints,
    Withdrawn,
    Work,
    WorkResults,
    by_team,
    reason_key,
)
from labs.grade.ledger.grades import (
    RETRY_OUTCOMES,
    Correction,
    Grade,
    HandIn,
    LatenessDetails,
    Question,
    TestGrade,
    catalogue_points,
    is_hidden,
    join_notes,
    points,
    rescale,
    test_grades,
)
from labs.grade.ledger.student import Student
from labs.scoring.points import max_points
from labs.scoring.results import Attempt, Points, round_points


class Ledger:
    """The sum of the facts so far."""

    def __init__(self, header: JournalHeader | None = None) -> None:
        self.header = header
        self.students: dict[str, Student] = {}
        self.deadline = Deadline()
        self.first_due = ""
        """The first due date that the folder has had."""
        self.confirmed_due = ""
        """The last due date that staff have named in `lab regrade`."""
        self.collected = 0.0
        """When the folder's first work was found, in seconds since 1970."""
        self.compared: Compared | None = None
        self.accepted_differences: frozenset[str] = frozenset()
        self.accepted_missing_labs: frozenset[str] = frozenset()
        self.trusts_listed_times = False
        self.gradebook_questions: Mapping[str, Question] = {}
        self.published = Published(frozenset())
        self.computed: dict[str, tuple[object, Grade]] = {}
        """A cache that all copies share: each student's last grade, with all that it was computed from."""
        self.scaled: dict[object, tuple[object, WorkResults]] = {}
        """Likewise for `_scaled_results`."""
        self._members: dict[str, list[str]] | None = None

    @property
    def has_results(self) -> bool:
        """Whether any hand-in has been tested."""
        return any(student.results or student.inactive_results for student in self.students.values())

    @property
    def references(self) -> set[str]:
        """The labs whose reference solutions the submissions may use."""
        reference = self.header.settings.reference if self.header else None
        return set(reference.split(",")) if reference else set()

    @property
    def maximum(self) -> Points:
        """The points of all tests."""
        return catalogue_points(self.header.catalogue) if self.header else 0

    @property
    def works(self) -> dict[str, Work]:
        """The work of each student."""
        return {name: student.work for name, student in self.students.items()}

    def after(self, *facts: Fact) -> Ledger:
        """Return a copy of this ledger, with these facts added. Without arguments, it is a plain copy."""
        other = copy(self)
        other.students = {name: copy(student) for name, student in self.students.items()}
        for fact in facts:
            other.note(fact)
        return other

    def of(self, students: Iterable[str]) -> Ledger:
        """Return a ledger with only these students. It shares their `Student` objects with this ledger."""
        other = copy(self)
        other.students, other._members = {name: self.students[name] for name in students}, None
        return other

    def for_regrade(self, header: JournalHeader, wanted: Mapping[str, Collection[str]]) -> Ledger:
        """Return a new ledger, without any results, in which only the tests of a regrade have to run.

        `wanted` has the ids of these tests for each student. Other students are left out.
        """
        other = Ledger(header)
        for name, tests in wanted.items():
            old = self.students[name]
            unclear = {test.id for test in old.tests if test.status == "inconclusive"}
            other.students[name] = Student(old.work, wanted=tests, needs_repeated_passes=set(tests) <= unclear)
        return other

    def note(self, fact: Fact) -> None:
        """Add a fact."""
        if isinstance(fact, HandedIn | SetAside | Dropped | Withdrawn | TakenOver):
            self._members = None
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
                self._set_deadline(fact)
            case DatesChanged():
                self._date(fact)
            case Collected():
                self._collect(fact)
            case Withdrawn():
                self.students.pop(fact.id, None)
            case Tested():
                self._add_results(fact)
            case Regraded():
                self._regrade(fact)
            case Corrected():
                self._correct(fact.adjustments, fact.confirms)
            case Compared():
                self.compared = fact
            case Accepted():
                self._accept(fact)
            case DeclaredFinal():
                for name in fact.points.keys() & self.students.keys():
                    self.students[name].declared_final = self.students[name].work.content, fact.points[name]
            case GradebookCompared():
                self.gradebook_questions = fact.questions
            case Published():
                self.published = fact
            case ReferenceAdded():
                self._add_reference(set(fact.labs), set(fact.digests))
            case TakenOver():
                self._take_over(fact)

    def history(self, name: str) -> tuple[Work, ...]:
        """Return the hand-ins of a student. A new student has none."""
        return self.students[name].history if name in self.students else ()

    def number_of(self, work: Work) -> int:
        """Return the number of a hand-in among those of its student, or 0 if it is new."""
        return counted_hand_in.number_of(work, self.history(work.id))

    def members(self, team: str) -> tuple[str, ...]:
        """Return the students of a team. There are none for ""."""
        if self._members is None:
            self._members = {}
            for name, student in self.students.items():
                if student.work.team and not student.dropped:
                    self._members.setdefault(student.work.team, []).append(name)
        return tuple(self._members.get(team, ()))

    def other_settings(self, work: Work) -> list[str]:
        """Return the differences between the folder and this work's handout that staff have not accepted."""
        mismatch = self.compared.mismatches.get(work.choices) if self.compared and work.digest else None
        return [each for each in mismatch.differences if each not in self.accepted_differences] if mismatch else []

    def missing_labs(self, work: Work) -> list[str]:
        """Return the labs that this work needs and lacks, unless staff have decided about them."""
        labs = self.compared.missing_labs.get(work.digest, []) if self.compared else []
        return [lab for lab in labs if lab not in self.references | self.accepted_missing_labs]

    def why_held(self, work: Work) -> str:
        """Return why this work is neither tested nor graded until staff decide, or ""."""
        if self.other_settings(work):
            return "its handout has other choices than this grading"
        if labs := self.missing_labs(work):
            return f"it builds on {' and '.join(labs)}, which it does not contain"
        return ""

    def _accept(self, fact: Accepted) -> None:
        self.accepted_differences |= set(fact.differences)
        self.accepted_missing_labs |= set(fact.missing_labs)
        with self._saving_old_points(self.students if fact.times else ()):
            self.trusts_listed_times |= fact.times
        for name in fact.questions.keys() & self.students.keys():
            self.students[name].accept(fact.questions[name])

    def _add_reference(self, labs: set[str], affected: set[str]) -> None:
        assert self.header
        for name, student in self.students.items():
            student.inactive_results = {
                digest: results for digest, results in student.inactive_results.items() if digest not in affected
            }
            if student.work.digest in affected:
                student.last_grade = grade(self, name) or student.last_grade
                student.results = student.stated = None
        settings = replace(self.header.settings, reference=",".join(sorted(self.references | labs)))
        self.header = replace(self.header, settings=settings)

    def _set_deadline(self, deadline: Deadline) -> None:
        affected = self.students if deadline != self.deadline else ()
        with self._saving_old_points(affected):
            self.deadline = deadline
        self.first_due = self.first_due or deadline.due
        for student in self.students.values():
            student.stated = None

    def _add_results(self, fact: Tested) -> None:
        for name in fact.students:
            student = self.students[name]
            student.remember_share(grade(self, name))
            digest, new = student.work.digest, fact.results
            if student.results and student.results.outcome in RETRY_OUTCOMES:  # the tests have begun from the start
                student.inactive_results = {**student.inactive_results, digest: student.results}
                student.results = None
            if (earlier := student.inactive_results.get(digest)) and not fact.replaces_verdicts:
                new = merge_results.with_earlier_verdicts(new, earlier)
            student.results = merge_results.continued(student.results, new)
            student.stated = None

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
            student.last_work_by_source = {**student.last_work_by_source, work.source: work}
        for name, question in fact.questions.items():
            self.students[name].question = question

    @contextmanager
    def _saving_old_points(self, names: Iterable[str]) -> Iterator[None]:
        """If the `with` block changes the points of one of these students, save the old points in `Student.before`."""
        old_grades = {name: grade(self, name) for name in names}
        yield
        for name, old in old_grades.items():
            new = grade(self, name) if old else None
            if old and new and new.total != old.total:
                self.students[name].before = self._shown_points(old)

    def _shown_points(self, old: Grade | None) -> Points | None:
        """Return the points of a grade, or None if it was pending, so that nobody has seen them."""
        return None if old is None or old.outcome == "held" or old.id in self.published.pending else old.total

    def _date(self, fact: DatesChanged) -> None:
        """Apply the extensions and the times of hand-ins that staff have named."""
        self.confirmed_due = fact.due or self.confirmed_due
        teams = {each.team for each in fact.extensions} - {""}
        # If a team gets a new extension, its former members lose the one that they had from this team.
        extensions: dict[str, Extension | None] = {
            name: None for name, each in self.students.items() if each.extension and each.extension.team in teams
        }
        extensions |= {each.student: replace(each, members=self.members(each.team)) for each in fact.extensions}
        times = self._for_whole_teams(fact.times)
        with self._saving_old_points({*extensions, *times}):
            for name, extension in extensions.items():
                self._extend(self.students[name], extension)
            for name, time in times.items():
                student = self.students[name]
                student.times = {**student.times, student.number: time}
                student.used_times |= {time}
                student.confirmed |= {student.number}

    def _for_whole_teams(self, named_times: Mapping[str, str]) -> dict[str, str]:
        """Return these times by student. A time that is named for one member holds for the whole team."""
        times: dict[str, str] = {}
        for team in _teams(self.students.values()):
            names = [member.work.id for member in team]
            for name in names:
                if name in named_times:
                    times |= dict.fromkeys(names, named_times[name])
        return times

    def _extend(self, student: Student, extension: Extension | None) -> None:
        earlier = student.extension
        student.extension = extension
        student.has_decided_extension = extension is not None
        is_longer = deadlines.extended_due_date(self.deadline, extension) > deadlines.extended_due_date(
            self.deadline, earlier
        )
        later_hand_ins = student.history[student.number :]
        if is_longer and student.is_chosen and any(work.is_usable for work in later_hand_ins):
            student.question = "an earlier attempt was chosen before this extension"

    def _collect(self, fact: Collected) -> None:
        with self._saving_old_points(fact.hints):
            for name, hints in fact.hints.items():
                self.students[name].hints = {**self.students[name].hints, **hints}
        for name, extension in fact.extensions.items():
            self.students[name].listed_extension = extension
            self.students[name].has_decided_extension = False

    def _hand_in(self, fact: HandedIn) -> None:
        self.collected = self.collected or fact.time
        for work in fact.works:
            self._take(work, fact.time, fact.is_chosen)
        for team in _teams(self.students.values()):
            if len(team) > 1:
                for member in team:
                    member.remember_share(grade(self, member.work.id))
                _share_results(team)
                _share_times(team, fact.time)
                if fact.is_chosen:
                    _share_earliest_listed_time(team)

    def _regrade(self, fact: Regraded) -> None:
        old_grades = grades(self)
        self.header = fact.header or self.header
        assert self.header, "only a folder with a scale can be graded again"
        catalogue, policy = self.header.catalogue, self.header.settings.policy
        for name, old_grade in old_grades.items():
            student = self.students[name]
            if name in fact.results:
                student.inactive_results = {}
                new = fact.results[name]
                old = student.results or new  # held work may have no results yet
                old = replace(old, tests=rescale(old.tests, catalogue, policy))
                new = replace(new, tests=rescale(new.tests, catalogue, policy, fill=False))
                if not fact.replaces_verdicts:
                    tested_files = old.digest or student.work.digest
                    new = merge_results.with_earlier_verdicts(new, replace(old, digest=tested_files))
                student.results = merge_results.regraded(old, new, fact.best, old_grade)
            if name in fact.results or fact.header:
                student.remember_share(old_grade)
                student.before = self._shown_points(old_grade)
                student.stated = None

    def _correct(self, adjustments: Collection[Adjustment], confirms: bool) -> None:
        old_grades = {each.student: grade(self, each.student) for each in adjustments}
        general_reasons = self._reasons_for_tested_work(adjustments)
        for adjustment in adjustments:
            student, old_grade = self.students[adjustment.student], old_grades[adjustment.student]
            if old_grade and old_grade.penalty:
                student.reasons_given_while_late |= {adjustment.reason}
            earlier = student.adjustments.get(adjustment.reason, replace(adjustment, points=0))
            with_members = replace(adjustment, members=self.members(adjustment.team))
            student.adjustments = {**student.adjustments, adjustment.reason: with_members}
            if old_grade and (confirms or not _is_repeated(earlier, adjustment)):
                student.corrected_grades = {**student.corrected_grades, adjustment.reason: old_grade}
                student.note_grading_by_hand(adjustment, is_general=reason_key(adjustment.reason) in general_reasons)
            if adjustment.amount != earlier.amount:
                student.stated = None
                student.before = self._shown_points(old_grade)

    def _reasons_for_tested_work(self, adjustments: Collection[Adjustment]) -> set[str]:
        """Return the reasons that these corrections give for work that the tests have judged, as a class bonus does."""
        reasons = set()
        for adjustment in adjustments:
            student = self.students[adjustment.student]
            if adjustment.points and student.results and not is_refused_or_unchanged(student):
                reasons.add(reason_key(adjustment.reason))
        return reasons

    def _take_over(self, fact: TakenOver) -> None:
        student = self._take(fact.work, 0.0)
        new = [each.reason for each in fact.adjustments if not _is_repeated(student.adjustments.get(each.reason), each)]
        student.adjustments = {each.reason: each for each in fact.adjustments}
        student.results, student.before, student.stated = fact.results, fact.before, fact.stated
        taken = grade_so_far(self, fact.work.id)
        student.corrected_grades = {**student.corrected_grades, **dict.fromkeys(new, taken)}
        student.remember_share(taken)


def _is_repeated(earlier: Adjustment | None, new: Adjustment) -> bool:
    """Whether a correction has the same points as before, or the same share of the maximum."""
    return earlier is not None and (earlier.points == new.points or earlier.amount == new.amount)


def _share_results(team: list[Student]) -> None:
    """Give all members of a team the first results that one of them has, so that a new member needs no run.

    Results of a run that failed through no fault of the work (`RETRY_OUTCOMES`) are not shared.
    """
    judged = [member.results for member in team if member.results and member.results.outcome not in RETRY_OUTCOMES]
    if judged:
        for member in team:
            member.results = judged[0]


def _share_times(team: list[Student], now: float) -> None:
    """Give all members what the team knows about the time of the hand-in that counts."""
    named_times = [member.times[member.number] for member in team if member.number in member.times]
    hints = [member.hints[member.number] for member in team if member.number in member.hints]
    first_found_at = min(member.found_at.get(member.number, now) for member in team)
    for member in team:
        if hints:
            member.hints = {member.number: hints[0], **member.hints}  # the member's own hints stay
        member.found_at = {**member.found_at, member.number: first_found_at}
        if named_times and named_times[0]:
            member.times = {**member.times, member.number: named_times[0]}


def _share_earliest_listed_time(team: list[Student]) -> None:
    """Members who were graded alone may each have uploaded the files that staff have now chosen for their team."""
    timed = [hints for member in team if (hints := member.hints_of(member.work)).listed_counts]
    if timed:
        earliest = min(timed, key=lambda hints: hints.listed)
        for member in team:
            member.hints = {**member.hints, member.number: earliest}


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
    needs_repeated_passes: bool
    """Whether the tests had no verdict before, and so must pass several times."""


def pending_runs(ledger: Ledger, stage: GradingStage) -> list[PlannedRun]:
    """Return the runs of a stage whose results are missing. Work that could not be judged is graded from the start."""
    runs = []
    for team in _teams(ledger.students.values()):
        student = team[0]
        if student.results and student.results.outcome in RETRY_OUTCOMES and stage is GradingStage.PUBLIC:
            # Leave out the results.
            student = Student(student.work, wanted=student.wanted, needs_repeated_passes=student.needs_repeated_passes)
        tests = _tests_to_run(ledger, student, stage)
        if tests and student.work.digest and not ledger.why_held(student.work):
            spent = student.results.seconds if student.results else 0.0
            needs_repeated_passes = student.needs_repeated_passes or stage is GradingStage.UNCLEAR
            runs.append(PlannedRun([member.work for member in team], tests, spent, needs_repeated_passes))
    return runs


def _tests_to_run(ledger: Ledger, student: Student, stage: GradingStage) -> list[Attempt]:
    if stage is GradingStage.PUBLIC:
        return [test for test in pending_tests(ledger, student) if not is_hidden(test.test)]
    if stage is GradingStage.HIDDEN:
        return [test for test in pending_tests(ledger, student) if is_hidden(test.test)]
    results = student.results
    if results is None or results.repeated or results.outcome in RETRY_OUTCOMES:
        return []
    unclear = {test.id for test in results.tests if test.status == "inconclusive"}
    return [test for test in _chosen(ledger, student) if test.test in unclear]


def pending_tests(ledger: Ledger, student: Student) -> list[Attempt]:
    """Return the tests that still have to run for a student.

    There are none if a run has ended early, as by a timeout. Its unfinished tests then count as not run.
    """
    if not student.work.digest or (student.results and student.results.outcome != "graded"):
        return []
    known = {test.id for test in student.tests}
    return [test for test in _chosen(ledger, student) if test.test not in known]


def _chosen(ledger: Ledger, student: Student) -> list[Attempt]:
    tests = ledger.header.catalogue if ledger.header else []
    return [test for test in tests if student.wanted is None or test.test in student.wanted]


def _teams(students: Iterable[Student]) -> list[list[Student]]:
    """Group the students who share their results, sorted by id."""
    return by_team(sorted(students, key=lambda each: each.work.id), lambda each: each.work)


# --- grades ----------------------------------------------------------------------------------------------------------


def grades(ledger: Ledger) -> dict[str, Grade]:
    """Return the grades by id, sorted. Students whose tests are still to run are left out."""
    all_grades = {name: grade(ledger, name) for name in sorted(ledger.students)}
    return {name: each for name, each in all_grades.items() if each}


def grade(ledger: Ledger, name: str) -> Grade | None:
    """Return the grade of one student, or None if tests are still to run."""
    student = ledger.students[name]
    is_waiting = student.work.digest and not student.results and not ledger.why_held(student.work)
    if ledger.header is None or is_waiting:
        return None
    so_far = grade_so_far(ledger, name)
    return None if so_far.outcome == "not tested" else so_far


def grade_so_far(ledger: Ledger, name: str) -> Grade:
    """Return the grade of one student. Tests that are still to run count as not run."""
    student = ledger.students[name]
    held = [ledger.why_held(work) for work in (student.work, *student.history)]
    inputs = student, held, ledger.header, ledger.deadline, ledger.collected, ledger.trusts_listed_times
    if name not in ledger.computed or ledger.computed[name][0] != inputs:
        ledger.computed[name] = (copy(student), *inputs[1:]), _compute(ledger, student)
    return copy(ledger.computed[name][1])


def _scaled_results(ledger: Ledger, student: Student) -> WorkResults:
    """Return the `final_results` on the folder's scale. Students without results share them."""
    assert ledger.header, "a folder gets its scale before anything is graded"
    work = student.work
    state = bool(work.digest), work.refused, ledger.why_held(work)
    key, inputs = work.id if student.results else state, (ledger.header, student.results, student.wanted, state)
    if key not in ledger.scaled or ledger.scaled[key][0] != inputs:
        results = final_results(ledger, student)
        tests = rescale(results.tests, ledger.header.catalogue, ledger.header.settings.policy)
        ledger.scaled[key] = inputs, replace(results, tests=tests)
    return ledger.scaled[key][1]


def _compute(ledger: Ledger, student: Student) -> Grade:
    work, results = student.work, _scaled_results(ledger, student)
    tests = results.tests
    maximum = max_points(tests)
    corrections = [_scaled(each, maximum) for each in student.adjustments.values() if each.points]
    days = arrival(ledger, student, student.number).days_late if work.digest else None
    penalty = deadlines.penalty(days, ledger.deadline, points(tests), maximum)
    before = student.before
    if stated := student.stated:
        total = points(tests, [*corrections, penalty] if penalty else corrections)
        before = before if (stated.points, stated.max_points) == (total, maximum) else stated.points
    note = results.note.removesuffix(work.remark).removesuffix("; ")
    return Grade(
        id=work.id,
        name=work.name,
        folder=work.folder,
        source=work.source,
        digest=work.digest,
        fingerprint=work.fingerprint,
        tested_digest=results.digest,
        outcome=results.outcome,
        note=join_notes(_unchanged_note(work, results), note, work.doubt, work.remark),
        remark=work.remark,
        late=work.late,
        team=work.team,
        split_team=work.split_team,
        unmatched=work.unmatched or bool(work.doubt),
        is_stray=work.is_stray,
        corrections=corrections,
        max_points=maximum,
        before=before,
        version=results.version,
        began=results.began,
        seconds=results.seconds,
        slot=results.slot,
        missing_layers=results.missing_layers,
        days_late=days,
        penalty=penalty,
        penalty_share=deadlines.share_of_earned(days, ledger.deadline),
        timing=timing(ledger, student),
        dropped=student.dropped,
        hand_ins=[_described(ledger, student, number + 1, tests) for number in range(len(student.history))],
        tests=tests,
    )


def is_refused_or_unchanged(student: Student) -> bool:
    """Whether a student has handed in something, but nothing in it is gradable work of their own."""
    if student.results is None:
        return bool(student.work.refused)
    return student.results.outcome == "refused" or bool(_unchanged_note(student.work, student.results))


def _unchanged_note(work: Work, results: WorkResults) -> str:
    """Return a note if the student has written nothing of the graded labs, or else ""."""
    is_mended_by_staff = results.digest != work.digest and points(results.tests) > 0
    if work.labs != () or results.outcome not in ("graded", "timed out") or is_mended_by_staff:
        return ""
    if work.choices and decode(work.choices).references and 0 < points(results.tests) == max_points(results.tests):
        return "the graded files are the solution that was handed out"
    if any(test.ran for test in results.tests):
        return "the graded files are the unchanged skeleton"
    return "no test could run"


def _scaled(adjustment: Adjustment, maximum: Points) -> Correction:
    """Return a correction for a lab with `maximum` points. For example, 5 points out of 50 become 10 out of 100."""
    if not adjustment.out_of:
        return Correction(adjustment.points, adjustment.reason)
    return Correction(round_points(adjustment.points * maximum / adjustment.out_of), adjustment.reason)


def arrival(ledger: Ledger, student: Student, number: int) -> arrival_times.Arrival:
    """Return when a hand-in arrived, and how late that is. The number 0 stands for no hand-in."""
    if not number:
        return arrival_times.Arrival()
    found_at = student.found_at[number]
    evidence = arrival_times.ArrivalEvidence(
        work=student.history[number - 1],
        named=student.times.get(number, ""),
        hints=student.hints.get(number, TimeHints()),
        found_at=found_at,
        came_first=found_at <= ledger.collected,
        trusts_list=ledger.trusts_listed_times,
    )
    return arrival_times.arrival(evidence, ledger.deadline, student.extension)


def timing(ledger: Ledger, student: Student) -> LatenessDetails:
    """Return the times from which a student's days late follow."""
    deadline, arrived = ledger.deadline, arrival(ledger, student, student.number)
    if not deadline.due:
        return LatenessDetails(handed_in=arrived.time, source=arrived.source)
    return LatenessDetails(
        due=deadline.due_with_zone,
        extension=deadlines.extension_text(student.extension, deadline),
        own_due=deadlines.extended_due_date(deadline, student.extension).isoformat(" ", "minutes"),
        handed_in=arrived.time,
        source=arrived.source,
        is_assumed=arrived.is_assumed and bool(student.work.digest),
        rule=deadlines.describe_penalty(deadline),
    )


def _described(ledger: Ledger, student: Student, number: int, tests: list[TestGrade]) -> HandIn:
    """Describe a hand-in. `tests` are the results of the one that counts."""
    assert ledger.header
    work = student.history[number - 1]
    if work.content != student.work.content:
        results = student.inactive_results.get(work.digest)
        tests = rescale(results.tests, ledger.header.catalogue, ledger.header.settings.policy) if results else []
    arrived = arrival(ledger, student, number)
    return HandIn(
        number=number,
        label=work.label,
        time=arrived.time,
        days_late=arrived.days_late,
        points=points(tests) if tests and not ledger.why_held(work) else None,
        counts=number == student.number,
        note=_note_about(work),
        source=arrived.source,
    )


def _note_about(work: Work) -> str:
    if work.refused:
        return work.refused
    if work.labs == ():
        return "nothing of this lab"
    return "marked as late" if work.late else ""


def final_results(ledger: Ledger, student: Student) -> WorkResults:
    """Return the student's results, with an entry added for each chosen test that did not run, which says why."""
    if reason := ledger.why_held(student.work):
        results = replace(student.results or WorkResults("held", "", []), outcome="held", note=reason)
    elif pending_tests(ledger, student):
        results = WorkResults("not tested", "not tested yet", student.tests)
    elif student.results:
        results = student.results
    elif student.work.refused:
        results = WorkResults("refused", student.work.refused, [])
    else:
        results = WorkResults("missing", "nothing was handed in", [])
    known = {test.id for test in results.tests}
    rest = [test for test in _chosen(ledger, student) if test.test not in known]
    why = "it did not run" if results.outcome == "broken" else results.note  # a broken run's note is for staff
    return replace(results, tests=[*results.tests, *test_grades(rest, [], {}, why)])
