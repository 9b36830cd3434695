"""The questions about attempts, times, extensions and corrections. This module has no clock and no IO.

A question stays open until staff answer it with a `lab regrade`, which adds a fact to the journal. For each possible
answer, the question has the options of that command, ready to be typed.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from datetime import time, timedelta
from typing import Final

from msgspec.structs import replace

from labs.grade.ledger import compute_grades, counted_hand_in, deadlines, decisions, sanity_checks, team_questions
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.decisions import answer_for, option
from labs.grade.ledger.double_counting import justified_part, overlap
from labs.grade.ledger.facts import Adjustment, Deadline, Extension, reason_key
from labs.grade.ledger.grades import Answer, Correction, Grade, Question, QuestionKind
from labs.grade.ledger.student import Student
from labs.grade.ledger.undo import RESTORED_POINTS_REASON
from labs.scoring.results import Points, round_points

TIMES_TABLE: Final = "times.csv"
EXTENSIONS_TABLE: Final = "listed-extensions.csv"
"""The tables in the output folder with which staff answer for many students at once."""
_FILL_IN_TIMES: Final = Answer(f"fill in the column 'handed in' of {TIMES_TABLE}, and run", table=TIMES_TABLE)
_GRANT_ALL: Final = Answer(f"to grant all extensions in {EXTENSIONS_TABLE}", table=EXTENSIONS_TABLE)


class ClassDecisions:
    """The due date and the teams of a class, with which the decisions about each student are compared."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._teams: dict[str, list[Student]] = {}
        for student in ledger.students.values():
            if not student.dropped:
                self._teams.setdefault(student.work.team, []).append(student)
        deadline = ledger.deadline
        self._about_due_date = []
        if deadline.due and ledger.confirmed_due != deadline.due:
            answers = [Answer("if all is right", option("due", deadline.due_with_zone))]
            for text in sanity_checks.doubts_about_due_date(ledger):
                self._about_due_date.append(Question("due date", text, answers, f"due date {deadline.due}"))

    def about(self, student: Student, grade: Grade) -> Iterator[Question]:
        """Yield the questions about one student."""
        ledger = self._ledger
        yield from _once_for_team(_about_choice, ledger, student)
        yield from _about_newer_upload(ledger, student)
        if ledger.deadline.due:
            if student.work.digest:
                yield from self._about_due_date
            for about in (_about_time, _about_early_time, _about_limit):
                yield from _once_for_team(about, ledger, student)
            yield from _about_extension(ledger, student)
        yield from _about_reasons(student, grade)
        if grade.outcome != "not tested":
            yield from _about_corrections(student, grade)
        if not student.dropped:
            yield from _about_team(student, self._teams, grade.max_points)


def _ask(kind: QuestionKind, key: str, text: str, *answers: Answer) -> Question:
    return Question(kind, text, list(answers), key)


def _answer(label: str, student: Student, options: str) -> Answer:
    return answer_for(student.work.id, label, options)


# --- hand-ins and their times ----------------------------------------------------------------------------------------


def _once_for_team(
    about: Callable[[Ledger, Student], Iterator[Question]], ledger: Ledger, student: Student
) -> Iterator[Question]:
    """Yield the student's questions of one kind. All members of a team who have one get that of the first."""
    questions = list(about(ledger, student))
    if not questions or not student.work.team:
        yield from questions
        return
    for name in sorted(ledger.members(student.work.team)):
        member = ledger.students[name]
        if member.work.content == student.work.content and (questions := list(about(ledger, member))):
            yield from (team_questions.for_whole_team(ledger, member, question) for question in questions)
            return
    yield from about(ledger, student)  # the student has left the class


def _about_choice(ledger: Ledger, student: Student) -> Iterator[Question]:
    if student.question:
        text = f"{student.question}. Attempt {student.number} counts for now"
        yield _choice(f"attempt {len(student.history)}", text, student, _alternatives(ledger, student))


def _about_newer_upload(ledger: Ledger, student: Student) -> Iterator[Question]:
    """Ask if a later roster has a time for the student's work that is after we got our copy of the files."""
    hints = student.hints_of(student.work)
    if not hints.relisted:
        return
    if ledger.deadline.due:
        is_newer = deadlines.is_after(hints.relisted, student.found_at[student.number], ledger.deadline)
    else:  # we do not know the zone of the roster's times
        is_newer = hints.relisted > hints.listed
    if is_newer:
        text = (
            "the roster shows a newer upload, but the files are the same as before. "
            "If your download is older than the roster, grade a new one"
        )
        answer = _answer("if the same files were uploaded again", student, "--accept match")
        yield _ask("upload", f"newer upload {hints.relisted}", text, answer)


def _alternatives(ledger: Ledger, student: Student) -> list[int]:
    """Return the numbers of the student's other hand-ins that could count.

    A hand-in of a former team is left out, unless all of today's partners have it, too.
    """
    teammates = [ledger.students[name] for name in ledger.members(student.work.team)]
    numbers = []
    for number, work in enumerate(student.history, 1):
        is_known_to_all = all(counted_hand_in.number_of(work, partner.history) for partner in teammates)
        suits_team = work.team in ("", student.work.team) or is_known_to_all
        if number != student.number and work.is_usable and suits_team:
            numbers.append(number)
    return numbers


def _choice(key: str, text: str, student: Student, numbers: list[int]) -> Question:
    """Return a question whose answers are to keep the current hand-in, or to choose one with these `numbers`."""
    answers = [_answer(f"to keep attempt {student.number}", student, f"--choose {student.number}")]
    for number in numbers:
        work = student.history[number - 1]
        if not work.has_stored_files:
            text += f". To choose attempt {number}, first grade {work.source} again"
        else:
            answers.append(_answer(f"to let attempt {number} count", student, f"--choose {number}"))
    return _ask("attempt", key, text, *answers)


def _about_time(ledger: Ledger, student: Student) -> Iterator[Question]:
    arrival = compute_grades.arrival(ledger, student, student.number)
    if not (student.work.digest and arrival.doubt):
        return
    if arrival.is_contradicted:
        text = (
            "some times in the roster do not fit its late marks. Moodle writes times in the zone of your profile, and "
            f"counts lateness from its own due date. If that zone is not {ledger.deadline.zone}, correct it, and "
            "grade with a fresh worksheet"
        )
        yield _ask("due date", "late marks", text, Answer("if all times are right", "--accept times"))
    if arrival.time:
        times = {"if the first is right": arrival.time, "if the second is right": arrival.likely}
    elif student.work.late and not arrival.likely:  # only the platform knows how late it is
        times = {}
    else:
        times = _possible_times(arrival.likely, ledger.deadline, student.extension)
    answers = [
        _answer(label, student, option("handed-in", handed_in))
        for label, handed_in in times.items()
        if not deadlines.has_wrong_year(handed_in, ledger.deadline)
    ]
    if earlier := _last_with_time(ledger, student):  # the late change may be meant for the next lab
        answers.append(_answer(f"to let the earlier attempt {earlier} count", student, f"--choose {earlier}"))
    yield _ask("time", "time", f"the attempt {arrival.doubt}", _FILL_IN_TIMES, *answers)


def _last_with_time(ledger: Ledger, student: Student) -> int:
    """Return the number of the last earlier hand-in that could count and whose lateness is known, or 0."""
    for number in reversed(_alternatives(ledger, student)):
        is_stored = student.history[number - 1].has_stored_files
        is_known = compute_grades.arrival(ledger, student, number).days_late is not None
        if number < student.number and is_stored and is_known:
            return number
    return 0


def _about_early_time(ledger: Ledger, student: Student) -> Iterator[Question]:
    named = student.times.get(student.number)
    if named and student.number not in student.confirmed and deadlines.is_early(named, ledger.deadline):
        answers = [_answer("to remove it", student, "--handed-in none")]
        if not deadlines.has_wrong_year(named, ledger.deadline):
            answers.insert(0, _answer("if it is right", student, option("handed-in", named)))
        text = f"the time {named} is long before the due date. Is it left over from another lab?"
        yield _ask("time", f"early {named}", text, *answers)


def _possible_times(likely: str, deadline: Deadline, extension: Extension | None) -> dict[str, str]:
    """Return a punctual time and a late one, each with its label. One of them is the `likely` time, if there is one."""
    due = deadlines.extended_due_date(deadline, extension)
    punctual = due.isoformat(" ", "minutes")
    next_day = (due + timedelta(days=1)).isoformat(" ", "minutes")
    if likely and deadlines.days_late(likely, deadline, extension):
        return {"if it was on time": punctual, "if that is its time": likely}
    if likely and not deadlines.has_wrong_year(likely, deadline):
        punctual = likely
    return {"if it was on time": punctual, "if it was one day late": next_day}


def _about_limit(ledger: Ledger, student: Student) -> Iterator[Question]:
    """Ask if lateness takes all points of the hand-in that counts, although another one would keep some."""
    deadline = ledger.deadline

    def gives_nothing(days: int | None) -> bool:
        return deadlines.forfeits_all_points(days, deadline, ledger.maximum)

    if student.is_chosen or not gives_nothing(compute_grades.arrival(ledger, student, student.number).days_late):
        return
    text = f"attempt {student.number} is too late for any points"
    others = _alternatives(ledger, student)
    with_points = [
        number for number in others if not gives_nothing(compute_grades.arrival(ledger, student, number).days_late)
    ]
    if with_points:
        newest = with_points[-1]
        yield _choice("too late", f"{text}, but attempt {newest} is not", student, [newest])
        return
    for upload in reversed(student.uploads_without_files):
        if not upload or not gives_nothing(deadlines.days_late(upload, deadline, student.extension)):
            when = f"from {deadlines.format_time(upload, deadline)}" if upload else "whose time we cannot read"
            advice = "Its files are not in the download. To grade it, activate it there, and export and grade again"
            yield _choice(
                "too late", f"{text}, but {student.work.platform} has another one {when}. {advice}", student, []
            )
            return


def _about_extension(ledger: Ledger, student: Student) -> Iterator[Question]:
    """Ask about an extension that may be lacking or mistyped, unless the work is on time without it."""
    if student.work.digest and compute_grades.arrival(ledger, student, student.number).days_late == 0:
        return
    if student.extension and student.extension.until:
        yield from _about_end_of_extension(student, student.extension.until, ledger.deadline)
    yield from _about_listed_extension(student, ledger.deadline)


def _about_end_of_extension(student: Student, until: str, deadline: Deadline) -> Iterator[Question]:
    end = deadlines.local_time(until, deadline)
    if end < deadlines.local_time(deadline.due, deadline):
        text = f"the extension until {until} ends before the due date. Repeat it with the right date, or remove it"
        yield _ask("extension", f"extension {until}", text, _answer("to remove it", student, "--extension 0"))
    elif end.time() == time(0, 0):
        # A spreadsheet shows a day alone as 00:00, and people say "midnight" for both ends of a day.
        yield _ask(
            "extension",
            f"extension {until}",
            f"the extension ends at 00:00 on {end.date()}, so it does not include this day",
            _answer("if that is right", student, option("extension", end.date() - timedelta(days=1))),
            _answer("to include the day", student, option("extension", end.date())),
        )


def _about_listed_extension(student: Student, deadline: Deadline) -> Iterator[Question]:
    own, listed = student.extension, student.listed_extension
    if not listed.text or student.has_decided_extension:
        return
    refusal = _answer("to change nothing", student, decisions.extension_option(own))
    granted = Extension(student.work.id, listed.days, listed.until, "")
    if not _has_effect(granted):
        text = f"we cannot read the extension {listed.text!r} in the roster. Grant it with --extension, or not at all"
        yield _ask("extension", f"listed extension {listed.text}", text, refusal)
    elif deadlines.extended_due_date(deadline, granted) > deadlines.extended_due_date(deadline, own):
        text = f"the roster shows an extension {deadlines.extension_text(granted, deadline)}, which does not count yet"
        grant = _answer("to grant it", student, decisions.extension_option(granted))
        yield _ask("extension", f"listed extension {listed.text}", text, _GRANT_ALL, refusal, grant)


# --- corrections and teams -------------------------------------------------------------------------------------------


def _about_reasons(student: Student, grade: Grade) -> Iterator[Question]:
    """Ask about corrections that may count twice: two with the same reason, or one for lateness beside a penalty."""

    def answer(label: str, adjustment: Adjustment) -> Answer:
        return _answer(label, student, decisions.correction_options(adjustment, grade.max_points))

    first_with_reason: dict[str, Adjustment] = {}
    for reason, adjustment in student.adjustments.items():
        if not adjustment.points:
            continue
        first = first_with_reason.setdefault(reason_key(reason), adjustment)
        if first is not adjustment:
            text = f"the corrections {first.reason!r} and {reason!r} both count"
            answers = answer("to keep the first", first), answer("to keep the second", adjustment)
            yield _ask("correction", f"same reason {reason}", text, *answers)
        is_for_lateness = adjustment.points < 0 and re.search(r"(?i)\blate\b", reason)
        if is_for_lateness and grade.penalty and reason not in student.reasons_given_while_late:
            text = f"the correction {reason!r} adds to the penalty"
            answers = answer("to keep it", adjustment), answer("to remove it", replace(adjustment, points=0))
            yield _ask("correction", f"penalty and {reason}", text, *answers)


def _about_corrections(student: Student, grade: Grade) -> Iterator[Question]:
    for correction in grade.corrections:
        if question := _about_undo(student, grade, correction) or _about_overlap(student, grade, correction):
            yield question


def _about_undo(student: Student, grade: Grade, correction: Correction) -> Question | None:
    """Ask if the undo of a regrade gives back more than is lost. Typing it again is no answer."""
    if reason_key(correction.reason) != RESTORED_POINTS_REASON:
        return None
    lost = justified_part(correction.points, student.best_shares.get(grade.digest, 0.0), grade)
    if lost == correction.points:
        return None
    adjustment = student.adjustments[correction.reason]
    choices = {"to remove it": replace(adjustment, points=0)}
    if lost:
        choices = {"to keep only the difference": replace(adjustment, points=lost, out_of=grade.max_points), **choices}
    why = f"It gives back more than regrades have taken from this attempt ({lost:g}). A bonus needs another reason"
    return _counts_twice(student, grade, correction, why, choices)


def _about_overlap(student: Student, grade: Grade, correction: Correction) -> Question | None:
    """Ask if the points of a correction may since have come in another way, as from a fixed test."""
    then = student.corrected_grades.get(correction.reason)
    change = overlap(correction.points, then, grade) if then else None
    if change is None:
        return None
    adjustment = student.adjustments[correction.reason]
    choices = {"to remove it": replace(adjustment, points=0), "if it is for something else": adjustment}
    if abs(change.points) < abs(correction.points):
        rest = replace(adjustment, points=round_points(correction.points - change.points), out_of=grade.max_points)
        choices = {"to keep only the difference": rest, **choices}
    return _counts_twice(student, grade, correction, f"Since it was made, {change.cause}", choices)


def _counts_twice(
    student: Student, grade: Grade, correction: Correction, why: str, choices: Mapping[str, Adjustment]
) -> Question:
    answers = [
        _answer(label, student, decisions.correction_options(choice, grade.max_points))
        for label, choice in choices.items()
    ]
    text = f"the correction {correction.reason!r} ({correction.points:+g}) may count twice. {why}"
    return _ask("correction", f"counts twice at {grade.total:g}: {correction.reason}", text, *answers)


def _about_team(student: Student, teams: Mapping[str, list[Student]], maximum: Points) -> Iterator[Question]:
    """Ask about each correction or extension that was made for a team which this student has since left or joined."""

    def options(decision: Adjustment | Extension) -> str:
        if isinstance(decision, Adjustment):
            return decisions.correction_options(decision, maximum)
        return decisions.extension_option(decision)

    def ask(text: str, label: str, decision: Adjustment | Extension) -> Question:
        removal = options(replace(decision, points=0)) if isinstance(decision, Adjustment) else "--extension 0"
        answers = [
            _answer("if this student has it", student, options(decision)),
            _answer("if not", student, removal),
        ]
        if decision.team in teams:
            for_team = f"{option('team', decision.team)} {options(decision)}"
            answers.append(Answer("if exactly today's members have it", for_team))
        return _ask("team", f"team {decision.team}: {label}", f"{text} {label}", *answers)

    team = teams[student.work.team] if student.work.team else [student]
    members = {member.work.id for member in team}
    own = _decisions(student)
    for label, decision in own.items():
        is_for_other_team = decision.team and decision.team != student.work.team and set(decision.members) != members
        if is_for_other_team and _has_effect(decision):
            yield ask(f"has left team {decision.team} or is graded alone, but still has its", label, decision)
    for label, decision in _team_decisions(team).items():
        is_decided = label in own and (_has_effect(own[label]) or not own[label].team)
        if not is_decided and decision.team == student.work.team:
            yield ask(f"has joined team {decision.team}, but does not have its", label, decision)


def _decisions(student: Student) -> dict[str, Adjustment | Extension]:
    """Return a student's corrections and extension, each with the label by which a question names it."""
    by_label: dict[str, Adjustment | Extension] = {}
    # If a reason has several spellings, a correction with points comes last, and so replaces those without.
    for adjustment in sorted(student.adjustments.values(), key=_has_effect):
        by_label[f"correction {reason_key(adjustment.reason)!r}"] = adjustment
    if student.extension:
        by_label["extension"] = student.extension
    return by_label


def _team_decisions(members: list[Student]) -> dict[str, Adjustment | Extension]:
    """Like `_decisions`, for all members, but only the decisions that were made for a team and have an effect."""
    by_label: dict[str, Adjustment | Extension] = {}
    for member in members:
        by_label |= {label: each for label, each in _decisions(member).items() if each.team and _has_effect(each)}
    return by_label


def _has_effect(decision: Adjustment | Extension) -> bool:
    if isinstance(decision, Adjustment):
        return bool(decision.points)
    return bool(decision.days or decision.until)
