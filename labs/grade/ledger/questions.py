"""What only staff can decide. This module has no clock and no IO.

A question changes no grade. It needs attention until a fact answers it, and it names the options of `lab regrade` that
add such a fact.
"""

import re
import shlex
from collections.abc import Iterator, Mapping

from labs.grade.ledger import deadlines, rules
from labs.grade.ledger.facts import Adjustment, Extension, reason_key
from labs.grade.ledger.grades import UNJUDGED, Grade, Question, points
from labs.grade.ledger.rules import Ledger, Student


def grades_with_questions(ledger: Ledger) -> dict[str, Grade]:
    """Return `rules.grades`, each with its open questions."""
    grades = rules.grades(ledger)
    present = {name: grade for name, grade in grades.items() if not grade.dropped}
    teams: dict[str, list[Student]] = {}
    for name, grade in present.items():
        teams.setdefault(grade.team, []).append(ledger.students[name])
    for name, grade in present.items():
        student = ledger.students[name]
        team = teams[grade.team] if grade.team else [student]
        grade.questions = [*_about_hand_ins(ledger, student, grade), *_about_reasons(student, grade)]
        grade.questions += _about_team(student, team)
    for name, question in _about_identical_work(ledger, present):
        grades[name].questions.append(question)
    return grades


def option(name: str, value: object) -> str:
    """Return an option as a shell needs it."""
    return f"--{name} {shlex.quote(str(value))}"


def _about_hand_ins(ledger: Ledger, student: Student, grade: Grade) -> Iterator[Question]:
    who = option("student", grade.id)
    if student.question:
        yield Question(f"{student.question}. Hand-in {student.number} counts for now", f"{who} --choose NUMBER")
    if ledger.deadline.due and grade.digest and grade.days_late is None:
        why = "is marked as late" if grade.late else "was first seen after the due date"
        if student.work.platform is None:
            why = "is from an earlier release (grading its download again may be enough)"
        yield Question(f"the hand-in {why}, but has no time", f"{who} --handed-in TIME")
    if deadlines.is_too_late(grade.days_late, ledger.deadline) and not student.is_chosen:
        usable = [each for each in grade.hand_ins if student.history[each.number - 1].is_usable]
        if in_time := [each.number for each in usable if not deadlines.is_too_late(each.days_late, ledger.deadline)]:
            text = f"hand-in {student.number} is too late for any points, but hand-in {in_time[-1]} is not"
            yield Question(text, f"{who} --choose {in_time[-1]}")


def _about_reasons(student: Student, grade: Grade) -> Iterator[Question]:
    seen: dict[str, str] = {}
    for reason, each in student.adjustments.items():
        again = f"{option('student', grade.id)} {option('reason', reason)} --add"
        if each.points and (first := seen.setdefault(reason_key(reason), reason)) != reason:
            yield Question(f"the corrections {first!r} and {reason!r} both count", f"{again} POINTS")
        if (
            each.points < 0
            and grade.penalty
            and reason not in student.deliberate
            and re.search(r"(?i)\blate\b", reason)
        ):
            yield Question(f"the correction {reason!r} adds to the penalty. Repeat it, or remove it", f"{again} 0")


def _about_team(student: Student, team: list[Student]) -> Iterator[Question]:
    """Ask about each decision for a team that this student has left or joined since."""
    own, members = _decisions(student), {each.work.id for each in team}
    for what, each in own.items():
        if each.team and each.team != student.work.team and set(each.members) != members and _has_effect(each):
            yield _repeat(f"has left team {each.team}, but still has its {what}", each, student)
    of_partners = {
        what: each for partner in team for what, each in _decisions(partner).items() if each.team and _has_effect(each)
    }
    for what, each in of_partners.items():
        is_decided = what in own and (_has_effect(own[what]) or not own[what].team)
        if not is_decided and each.team == student.work.team:
            yield _repeat(f"has joined team {each.team}, but does not have its {what}", each, student)


def _decisions(student: Student) -> dict[str, Adjustment | Extension]:
    ordered = sorted(student.adjustments.values(), key=_has_effect)
    found: dict[str, Adjustment | Extension] = {f"correction {reason_key(each.reason)!r}": each for each in ordered}
    return found | ({"extension": student.extension} if student.extension else {})


def _has_effect(decision: Adjustment | Extension) -> bool:
    return bool(decision.points if isinstance(decision, Adjustment) else decision.days or decision.until)


def _repeat(text: str, decision: Adjustment | Extension, student: Student) -> Question:
    if isinstance(decision, Adjustment):
        what = f"{option('reason', decision.reason)} --add {decision.amount}"
    else:
        what = option("extension", decision.until or f"{decision.days:g}")
    advice = f"Repeat it for today's team, or decide with {option('student', student.work.id)}"
    return Question(f"{text}. {advice}", f"{option('team', decision.team)} {what}")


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
                yield grade.id, Question(text, f"{option('student', grade.id)} {option('student', best.id)}")
