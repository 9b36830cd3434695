"""The page of a student or a team: the points, the result of each test, and what helps to understand a failure.

Students get this one file, so it links to no other.
"""

import hashlib
from functools import cache
from typing import Final

import msgspec

from labs.grade.ledger.grades import Grade, points, points_text
from labs.grade.output import provenance
from labs.grade.output.formatting import STATUS_LABELS, format_duration
from labs.scoring.failure_headlines import headline, unimplemented_headline
from labs.scoring.points import by_suite, percent
from labs.scoring.results import HINT_PREFIX, failures_in_order, rules_line
from labs.scoring.server_errors import find_unimplemented
from labs.support.html import render
from labs.support.paths import HARNESS_FOLDER
from labs.support.text import pluralize
lazy from labs.report import saved_diagrams

MAX_EXPANDED_FAILURES: Final = 4
"""If a page has more failures than this, each explanation opens with a click."""
_WHY_PENDING: Final = {
    "missing": "we have found no work of yours so far",
    "not tested": "your work is still to be tested",
    "not built": "the grading machine could not build or run your work",
    "held": "staff have to decide how your work is graded",
}


def page(grade: Grade, lab: str = "", is_for_team: bool = False) -> str:
    """Return the page. `lab` names the graded lab. The grade of a team comes from `team_grade`."""
    name = (grade.team or "Your team") if is_for_team else grade.name_and_id
    score = "no grade yet" if grade.points is None else f"{grade.points:g} of {points_text(grade.max_points)}"
    first = next((test for test in failures_in_order(grade.tests) if test.message and not test.hidden), None)
    return render(
        "grade/output/student_page.html",
        title=f"{name}: {score} in {lab}" if lab else f"{name}: {score}",
        name=name,
        is_for_team=is_for_team,
        grade=grade,
        sentence=_sentence(grade, "Your team has" if is_for_team else "You have"),
        facts=provenance.facts(grade, lab),
        provenance=provenance,
        diagrams={test.id: saved_diagrams.decompress(test.diagram) for test in grade.tests if test.diagram},
        first=first,
        first_line=(unimplemented_headline(find_unimplemented(first.message)) or headline(first.message))
        if first
        else "",
        pluralize=pluralize,
        points_text=points_text,
        scores=by_suite(grade.tests),
        has_few_failures=len(grade.tests) - grade.count("passed", "skipped") <= MAX_EXPANDED_FAILURES,
        marks=STATUS_LABELS,
        rules_line=rules_line,
        hint_prefix=HINT_PREFIX,
        format_duration=format_duration,
    )


def cache_stamp(grade: Grade, lab: str) -> bytes:
    """Return the last line of a page's file: a comment that changes whenever the page could change.

    Drawing the diagrams of a large class takes many seconds, so a page with the right stamp is not made again.
    """
    rest = msgspec.structs.replace(grade, tests=[])
    checksum = hashlib.sha256(code_digest() + grade.scaled.checksum + msgspec.json.encode([rest, lab]))
    return f"\n<!-- {checksum.hexdigest()} -->\n".encode()


@cache
def code_digest() -> bytes:
    """Return a hash of the packages that make a page, with their templates."""
    checksum = hashlib.sha256()
    for package in ("grade", "report", "scoring", "support"):
        for file in sorted((HARNESS_FOLDER / package).rglob("[!.]*")):
            if file.suffix in (".py", ".html", ".css"):
                checksum.update(file.read_bytes())
    return checksum.digest()


def _sentence(grade: Grade, you_have: str) -> str:
    """Say how the points come about."""
    if grade.points is None:
        return f"You have no grade yet, because {_WHY_PENDING.get(grade.outcome, 'staff have to check something')}."
    parts = [f"{each.points:+g} ({each.reason})" for each in (*grade.corrections, grade.penalty) if each]
    sentence = f"{you_have} {grade.points:g} of {points_text(grade.max_points)}"
    if grade.max_points not in (0, 100):
        sentence += f", which is {percent(grade.points, grade.max_points):g}%"
    if parts:
        sentence += f": {points(grade.tests):g} from the tests, {', '.join(parts)}"
    before = "" if grade.before in (None, grade.points) else f" Before the last change, you had {grade.before:g}."
    return f"{sentence}.{before}"
