"""Decide which grades are final. This module has no clock and no IO.

Invariant: a grade has points only if its work was found, each test has a verdict, these are the tests of the rest of
the class, and no other question about it is open. Or else staff have accepted it as it is, or it is `DeclaredFinal`.
Every file, page and line reads `Grade.points` and `Grade.questions` from here, and decides nothing itself.
"""

from collections.abc import Collection, Iterable
from typing import Final

from labs.grade.ledger import compute_grades, result_questions, staff_questions, work_questions
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Accepted
from labs.grade.ledger.grades import Grade, Question, QuestionKind

ACCEPTED_KINDS: Final[dict[str, tuple[QuestionKind, ...] | None]] = {
    "grade": None,
    "match": ("owner", "team", "upload"),
    "results": ("no verdict", "other tests", "no points"),
    "zero": ("zero", "no work"),
}
"""The kinds of question that each value of `--accept` settles, or None for all.

A printed answer must not settle other questions, too. Otherwise, accepting a timeout could waive a late penalty.
"""


def grades(ledger: Ledger, now: float) -> dict[str, Grade]:
    """Return all grades by id, sorted. A final grade has its points, and a pending one has the reasons instead.

    `now` is in seconds since 1970. It can change why a grade is pending, but never whether it is.
    """
    if ledger.header is None:
        return {}
    grades = {name: compute_grades.grade_so_far(ledger, name) for name in sorted(ledger.students)}
    results = result_questions.ClassResults(ledger, grades)
    decisions = staff_questions.ClassDecisions(ledger)
    for name, grade in grades.items():
        student = ledger.students[name]
        questions = [
            *work_questions.about(ledger, student, grade, now),
            *results.about(grade),
            *decisions.about(student, grade),
        ]
        if name in ledger.gradebook_questions:
            questions.append(ledger.gradebook_questions[name])
        content, total = student.work.content, grade.total
        questions = [each for each in questions if (content, each.key) not in student.accepted]
        if not grade.is_stray and (not questions or student.declared_final == (content, total)):
            grade.points = total
        grade.questions = [] if grade.dropped else questions
    return grades


def acceptance(grades: Iterable[Grade], kinds: Collection[QuestionKind] | None = None) -> Accepted:
    """Return the fact that settles the questions of these grades: those of these `kinds`, or else all."""
    keys = {grade.id: _keys(grade.questions, kinds) for grade in grades}
    return Accepted(questions={name: own for name, own in keys.items() if own})


def _keys(questions: Iterable[Question], kinds: Collection[QuestionKind] | None) -> list[str]:
    return [question.key for question in questions if kinds is None or question.kind in kinds]
