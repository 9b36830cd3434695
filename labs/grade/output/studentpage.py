"""The page of one student: the points, the result of each test, and what helps to understand a failure."""

from typing import Final

from labs.grade.ledger.grades import Grade, points
from labs.grade.output.look import MARKS, clock
from labs.scoring.points import by_suite, percent
from labs.support.html import render

FEW: Final = 4
"""If a page has more failures than this, each explanation opens with a click."""


def page(grade: Grade, class_page: str) -> str:
    """Return the page. `class_page` is the address of the class's page."""
    name = grade.name if grade.name == grade.id else f"{grade.name} ({grade.id})"
    return render(
        "grade/output/studentpage.html",
        title=f"{name}: no grade yet" if grade.is_pending else f"{name}: {grade.points:g} of {grade.max_points} points",
        name=name,
        class_page=class_page,
        grade=grade,
        sentence=_sentence(grade),
        scores=by_suite(grade.tests),
        has_few_failures=len(grade.tests) - grade.count("passed", "skipped") <= FEW,
        marks=MARKS,
        clock=clock,
    )


def _sentence(grade: Grade) -> str:
    """Say how the points come about."""
    if grade.outcome == "not built":
        return "You have no grade yet, because the grading machine could not build your work."
    if grade.is_awaited:
        return f"You have no grade yet. Your work is due {grade.timing.own_due}."
    parts = [f"{each.points:+g} ({each.reason})" for each in (*grade.corrections, grade.penalty) if each]
    sentence = f"You have {grade.points:g} of {grade.max_points} points"
    if grade.max_points not in (0, 100):
        sentence += f", which is {percent(grade.points, grade.max_points):g}%"
    if parts:
        sentence += f": {points(grade.tests):g} from the tests, {', '.join(parts)}"
    before = "" if grade.before in (None, grade.points) else f" Before the last change, you had {grade.before:g}."
    return f"{sentence}.{before}"
