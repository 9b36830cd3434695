"""What only staff can decide. This module has no clock and no IO.

A question changes no grade. It needs attention until a fact answers it. Each of its answers has the options of a
`lab regrade` that adds such a fact, and can be typed as it is.
"""

import re
from collections.abc import Iterator, Mapping
from datetime import time, timedelta

from msgspec.structs import replace

from labs.grade.ledger import deadlines, decisions, hand_ins, rules
from labs.grade.ledger.decisions import option
from labs.grade.ledger.facts import Adjustment, Deadline, Extension, reason_key
from labs.grade.ledger.grades import UNJUDGED, Answer, Grade, Question, points
from labs.grade.ledger.rules import Ledger
from labs.grade.ledger.student import Student
from labs.scoring.results import Points


def grades_with_questions(ledger: Ledger) -> dict[str, Grade]:
    """Return `rules.grades`, each with its open questions."""
    grades = rules.grades(ledger)
    present = {name: grade for name, grade in grades.items() if not grade.dropped}
    teams: dict[str, list[Student]] = {}
    for name, grade in present.items():
        teams.setdefault(grade.team, []).append(ledger.students[name])
    for name, grade in present.items():
        student = ledger.students[name]
        grade.questions = [*about_hand_ins(ledger, student), *_about_reasons(student, grade)]
        grade.questions += _about_team(student, teams, grade.max_points)
    for name, question in _about_identical_work(ledger, present):
        grades[name].questions.append(question)
    return grades


def _ask(text: str, *answers: Answer) -> Question:
    return Question(text, answers[0].options, list(answers))


def _answer(label: str, student: Student, options: str) -> Answer:
    return Answer(label, f"{option('student', student.work.id)} {options}")


# --- hand-ins and their times ----------------------------------------------------------------------------------------


def about_hand_ins(ledger: Ledger, student: Student) -> Iterator[Question]:
    """Yield the questions that need no results, so a dry run can ask them, too."""
    if student.question:
        text = f"{student.question}. Hand-in {student.number} counts for now"
        yield _choice(text, student, _alternatives(ledger, student))
    if ledger.deadline.due:
        yield from _about_time(ledger, student)
        yield from _about_early_time(ledger, student)
        yield from _about_limit(ledger, student)
        yield from _about_extension(ledger, student)


def _alternatives(ledger: Ledger, student: Student) -> list[int]:
    """Return the other hand-ins that could count. That of a former team must not count for today's partners."""
    partners = [ledger.students[name] for name in ledger.members(student.work.team)]
    numbers = []
    for number, work in enumerate(student.history, 1):
        is_known_to_all = all(hand_ins.number_of(work, each.history) for each in partners)
        is_theirs = work.team in ("", student.work.team) or is_known_to_all
        if number != student.number and work.is_usable and is_theirs:
            numbers.append(number)
    return numbers


def _choice(text: str, student: Student, numbers: list[int]) -> Question:
    answers = [_answer(f"to keep hand-in {student.number}", student, f"--choose {student.number}")]
    for number in numbers:
        work = student.history[number - 1]
        if work.platform is None:  # an earlier release may not have kept its files
            text += f". To choose hand-in {number}, first grade {work.source} again"
        else:
            answers.append(_answer(f"to let hand-in {number} count", student, f"--choose {number}"))
    return _ask(text, *answers)


def _about_time(ledger: Ledger, student: Student) -> Iterator[Question]:
    arrival = rules.arrival(ledger, student, student.number)
    if not (student.work.digest and arrival.doubt):
        return
    if arrival.time:
        times = {"if the first is right": arrival.time, "if the second is right": arrival.likely}
        meanwhile = "The first counts for now"
    else:
        times = _possible_times(arrival.likely, ledger.deadline, student.extension)
        meanwhile = "It has no penalty until you name its time"
    answers = [
        _answer(label, student, option("handed-in", each))
        for label, each in times.items()
        if not deadlines.has_wrong_year(each, ledger.deadline)
    ]
    yield _ask(f"the hand-in {arrival.doubt}. {meanwhile}", *answers)


def _about_early_time(ledger: Ledger, student: Student) -> Iterator[Question]:
    named = student.times.get(student.number)
    if named and student.number not in student.confirmed and deadlines.is_early(named, ledger.deadline):
        answers = [_answer("to remove it", student, "--handed-in none")]
        if not deadlines.has_wrong_year(named, ledger.deadline):
            answers.insert(0, _answer("if it is right", student, option("handed-in", named)))
        yield _ask(f"the time {named} is long before the due date. Is it left over from another lab?", *answers)


def _possible_times(likely: str, deadline: Deadline, extension: Extension | None) -> dict[str, str]:
    """Return a punctual time and a late one, each with its label. One of them is the `likely` time, if there is one."""
    due = deadlines.own_due(deadline, extension)
    punctual, next_day = (each.isoformat(" ", "minutes") for each in (due, due + timedelta(days=1)))
    if likely and deadlines.days_late(likely, deadline, extension):
        return {"if it was in time": punctual, "if that is its time": likely}
    if likely and not deadlines.has_wrong_year(likely, deadline):
        punctual = likely
    return {"if it was in time": punctual, "if it was one day late": next_day}


def _about_limit(ledger: Ledger, student: Student) -> Iterator[Question]:
    """Ask if lateness takes all points of the hand-in that counts, although another one would keep some."""
    deadline = ledger.deadline

    def gives_nothing(days: int | None) -> bool:
        return deadlines.gives_nothing(days, deadline, ledger.maximum)

    if student.is_chosen or not gives_nothing(rules.arrival(ledger, student, student.number).days_late):
        return
    text = f"hand-in {student.number} is too late for any points"
    others = _alternatives(ledger, student)
    if numbers := [each for each in others if not gives_nothing(rules.arrival(ledger, student, each).days_late)]:
        yield _choice(f"{text}, but hand-in {numbers[-1]} is not", student, numbers[-1:])
        return
    for upload in reversed(student.uploads_without_files):
        if not upload or not gives_nothing(deadlines.days_late(upload, deadline, student.extension)):
            when = f"from {deadlines.shown(upload, deadline)}" if upload else "whose time we cannot read"
            advice = "Its files are not in the download. To grade it, activate it there, and export and grade again"
            yield _choice(f"{text}, but {student.work.platform} has another one {when}. {advice}", student, [])
            return


def _about_extension(ledger: Ledger, student: Student) -> Iterator[Question]:
    """Ask about an extension that may be lacking or mistyped, unless the work is in time without it."""
    if student.work.digest and rules.arrival(ledger, student, student.number).days_late == 0:
        return
    deadline, own, listed = ledger.deadline, student.extension, student.listed_extension
    if own and own.until and deadlines.local(own.until, deadline) < deadlines.local(deadline.due, deadline):
        text = f"the extension until {own.until} ends before the due date. Repeat it with the right date, or remove it"
        yield _ask(text, _answer("to remove it", student, "--extension 0"))
    elif own and own.until and (end := deadlines.local(own.until, deadline)).time() == time():
        # A spreadsheet shows a day alone as 00:00, and people say "midnight" for both ends of a day.
        yield _ask(
            f"the extension ends at 00:00 on {end.date()}, so it does not include this day",
            _answer("if that is right", student, option("extension", end.date() - timedelta(days=1))),
            _answer("to include the day", student, option("extension", end.date())),
        )
    if not listed.text or student.has_decided_extension:
        return
    refusal = _answer("to change nothing", student, decisions.extension_option(own))
    granted = Extension(student.work.id, listed.days, listed.until, "")
    if not _has_effect(granted):
        text = (
            f"we cannot read the extension {listed.text!r} in the class list. Grant it with --extension, or not at all"
        )
        yield _ask(text, refusal)
    elif deadlines.own_due(deadline, granted) > deadlines.own_due(deadline, own):
        text = (
            f"the class list shows an extension {deadlines.extension_text(granted, deadline)}, which does not count yet"
        )
        yield _ask(text, refusal, _answer("to grant it", student, decisions.extension_option(granted)))


# --- corrections and teams -------------------------------------------------------------------------------------------


def _about_reasons(student: Student, grade: Grade) -> Iterator[Question]:
    def answer(label: str, adjustment: Adjustment) -> Answer:
        return _answer(label, student, decisions.correction_options(adjustment, grade.max_points))

    seen: dict[str, Adjustment] = {}
    for reason, each in student.adjustments.items():
        if each.points and (first := seen.setdefault(reason_key(reason), each)) is not each:
            text = f"the corrections {first.reason!r} and {reason!r} both count"
            yield _ask(text, answer("to keep the first", first), answer("to keep the second", each))
        is_for_lateness = each.points < 0 and re.search(r"(?i)\blate\b", reason)
        if is_for_lateness and grade.penalty and reason not in student.deliberate:
            text = f"the correction {reason!r} adds to the penalty"
            yield _ask(text, answer("to keep it", each), answer("to remove it", replace(each, points=0)))


def _about_team(student: Student, teams: Mapping[str, list[Student]], maximum: Points) -> Iterator[Question]:
    """Ask about each decision for a team that this student has left or joined since."""

    def options(decision: Adjustment | Extension) -> str:
        if isinstance(decision, Adjustment):
            return decisions.correction_options(decision, maximum)
        return decisions.extension_option(decision)

    def ask(text: str, decision: Adjustment | Extension) -> Question:
        nothing = replace(decision, points=0) if isinstance(decision, Adjustment) else None
        answers = [
            _answer("if this student has it", student, options(decision)),
            _answer("if not", student, options(nothing) if nothing else "--extension 0"),
        ]
        if decision.team in teams:
            for_team = f"{option('team', decision.team)} {options(decision)}"
            answers.append(Answer("if exactly today's members have it", for_team))
        return _ask(text, *answers)

    team = teams[student.work.team] if student.work.team else [student]
    own, members = _decisions(student), {each.work.id for each in team}
    for what, each in own.items():
        if each.team and each.team != student.work.team and set(each.members) != members and _has_effect(each):
            yield ask(f"has left team {each.team} or is graded alone, but still has its {what}", each)
    of_partners = {
        what: each for partner in team for what, each in _decisions(partner).items() if each.team and _has_effect(each)
    }
    for what, each in of_partners.items():
        is_decided = what in own and (_has_effect(own[what]) or not own[what].team)
        if not is_decided and each.team == student.work.team:
            yield ask(f"has joined team {each.team}, but does not have its {what}", each)


def _decisions(student: Student) -> dict[str, Adjustment | Extension]:
    ordered = sorted(student.adjustments.values(), key=_has_effect)
    found: dict[str, Adjustment | Extension] = {f"correction {reason_key(each.reason)!r}": each for each in ordered}
    return found | ({"extension": student.extension} if student.extension else {})


def _has_effect(decision: Adjustment | Extension) -> bool:
    return bool(decision.points if isinstance(decision, Adjustment) else decision.days or decision.until)


def _about_identical_work(ledger: Ledger, grades: Mapping[str, Grade]) -> Iterator[tuple[str, Question]]:
    """Ask if the tests gave the same files different points, unless corrections have evened that out."""
    groups: dict[str, list[Grade]] = {}
    for name, grade in grades.items():
        results = ledger.students[name].results
        if results and grade.digest and grade.outcome not in UNJUDGED:
            groups.setdefault(results.digest or grade.digest, []).append(grade)
    for group in groups.values():
        best = max(group, key=lambda grade: points(grade.tests))
        for grade in group:
            if max(points(grade.tests), points(grade.tests, grade.corrections)) < points(best.tests):
                text = (
                    f"{best.id} got {points(best.tests):g} points for the same files, and not {points(grade.tests):g}"
                )
                both = _answer("to grade both again", ledger.students[grade.id], option("student", best.id))
                yield grade.id, _ask(text, both)
