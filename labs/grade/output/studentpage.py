"""The page of one student: the points, the result of each test, and what helps to understand a failure."""

from typing import Final

from labs.grade.ledger.grades import Grade
from labs.grade.output.look import MARKS, clock
from labs.scoring.points import by_suite, percent
from labs.support.html import render

FEW: Final = 4
"""If a page has more failures than this, each explanation opens with a click."""


def page(grade: Grade, above: str) -> str:
    """Return the page. `above` is the address of the class's page."""
    name = grade.name if grade.name == grade.id else f"{grade.name} ({grade.id})"
    return render(
        "grade/output/studentpage.html",
        title=f"{name}: {grade.points:g} of {grade.max_points} points",
        name=name,
        above=above,
        grade=grade,
        percent=percent(grade.points, grade.max_points),
        scores=by_suite(grade.tests),
        few=len(grade.tests) - grade.count("passed", "skipped") <= FEW,
        marks=MARKS,
        clock=clock,
    )
