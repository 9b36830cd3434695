"""Convert a grade to the `results.json` that Gradescope expects from an autograder.

An autograder has nobody to ask, so it reports what has run. Students see hidden tests only after staff publish the
grades, and until then Gradescope hides the total, too. So the text at the top says nothing about these tests.
"""

from collections.abc import Iterator
from typing import Any, Final

from msgspec.structs import replace

from labs.grade.ledger.grades import Grade, TestGrade, points_text
from labs.grade.output import formatting, provenance
from labs.scoring.results import Status
from labs.support.text import pluralize

STATUSES: Final[dict[Status, str]] = {"passed": "passed", "failed": "failed", "error": "failed"}
"""The only two statuses in Gradescope. A test that did not run or gave no verdict has no status there."""


def results(grade: Grade, lab: str = "") -> dict[str, Any]:
    """Return the content of the file. `lab` names the graded lab."""
    facts = [f"{label}: {text}" for label, text in provenance.facts(grade, lab)]
    return {
        "score": grade.total,
        "execution_time": round(grade.seconds),
        "output": "\n".join([_headline(grade), *facts]),
        "output_format": "text",
        "visibility": "visible",
        "stdout_visibility": "hidden",
        "extra_data": {
            "submission": grade.digest,
            "outcome": grade.outcome,
            "version": grade.version,
            "missing_layers": grade.missing_layers,  # for staff: students do not see this
        },
        "tests": list(_tests(grade)),
    }


def _headline(grade: Grade) -> str:
    if grade.outcome in ("not built", "held"):
        return (
            f"This is not a grade: {grade.remarks}\nIf that is a mistake of yours, submit again. Otherwise tell staff."
        )
    public = replace(grade, tests=[test for test in grade.tests if not test.hidden])
    has_hidden_tests = len(public.tests) < len(grade.tests)
    if has_hidden_tests:  # the note is about the runs of all tests
        note = "the time limit was reached" if grade.outcome == "timed out" else grade.remark
        public = replace(public, note=grade.note if grade.outcome == "refused" else note, points=None, before=None)
    passed = f"{public.count('passed')} of {pluralize(len(public.tests), 'test')} passed"
    hidden = "The results of the hidden tests appear when the grades are published." if has_hidden_tests else ""
    before = f"before: {points_text(public.before)}" if public.before is not None else ""
    unclear = f"{len(public.unclear)} inconclusive: submit again, or ask staff to grade again" if public.unclear else ""
    return "\n".join(line for line in (public.remarks, passed, hidden, unclear, before) if line)


def _tests(grade: Grade) -> Iterator[dict[str, Any]]:
    suites = list(dict.fromkeys(test.suite for test in grade.tests))
    numbers = dict.fromkeys(suites, 0)
    for test in grade.tests:
        numbers[test.suite] += 1
        entry: dict[str, Any] = {
            "name": f"{test.suite}: {test.title}",
            "number": f"{suites.index(test.suite) + 1}.{numbers[test.suite]}",
            "output": _output(test),
            "output_format": "text",
            "tags": [test.suite, f"part {test.part}"],
            "visibility": "after_published" if test.hidden else "visible",
        }
        if test.status in STATUSES:
            entry |= {"status": STATUSES[test.status], "score": test.points, "max_score": test.max_points}
        else:  # Gradescope shows every score below the maximum as a failure, so the name carries the points
            _, description = formatting.STATUS_LABELS[test.status]
            entry["name"] += f" ({description}: {test.points:g} of {points_text(test.max_points)})"
        yield entry


def _output(test: TestGrade) -> str:
    logs = [f"\n{name} wrote\n{log}" for name, log in test.logs.items()]
    verdict = "inconclusive: neither passed nor failed" if test.status == "inconclusive" else ""
    again = f"\nagain: {test.replay}" if test.replay else ""
    on_a_mac = provenance.NO_SANDBOX_ON_A_MAC if test.replay and test.setup and test.setup.sandbox else ""
    search = f"{provenance.SEED_SEARCH_HINT}: {test.search}" if test.search else ""
    return "\n".join(part for part in (verdict, test.message, test.where, *logs, again, on_a_mac, search) if part)
