"""Write a grade in GitHub Actions: the step's outputs and summary, and a `result.json` for Classroom 50."""

import json
import math
import os
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from labs.grade.ledger.grades import RETRY_OUTCOMES, Grade, points_text
from labs.grade.output import formatting, provenance
from labs.scoring.points import SuiteScore, by_suite
from labs.support.exit_status import BadUsage
from labs.support.text import printable_line

MAX_MESSAGE_LENGTH: Final = 500
"""In the summary, longer messages are cut after this many characters."""
IDENTITY_VARIABLES: Final = {
    "classroom": "CLASSROOM",
    "assignment": "ASSIGNMENT",
    "submission": "SUBMISSION_TAG",
    "commit": "COMMIT_URL",
    "release": "RELEASE_URL",
}
"""Fields of Classroom 50's result, and the environment variables in which its runner passes them."""


def check(environment: Mapping[str, str] = os.environ) -> None:
    """Raise `BadUsage` if this is not a step of a GitHub workflow."""
    if "GITHUB_OUTPUT" not in environment:
        raise BadUsage("--github is for a step of a GitHub workflow, which has GITHUB_OUTPUT in its environment")


def write(grade: Grade, environment: Mapping[str, str] = os.environ, lab: str = "") -> None:
    """Write the outputs and the summary of this step. Under Classroom 50, also write `./result.json`."""
    with Path(environment["GITHUB_OUTPUT"]).open("a") as output:
        output.write(f"points={grade.total:g}\nmax_points={grade.max_points}\n")
    if "GITHUB_STEP_SUMMARY" in environment:
        with Path(environment["GITHUB_STEP_SUMMARY"]).open("a") as output:
            output.write(summary(grade, lab))
    if grade.outcome not in RETRY_OUTCOMES and all(name in environment for name in IDENTITY_VARIABLES.values()):
        Path("result.json").write_text(json.dumps(classroom50(grade, environment), indent=2))


def classroom50(grade: Grade, environment: Mapping[str, str]) -> dict[str, Any]:
    """Return the result for Classroom 50, whose runner later adds the owner of the repository.

    Classroom 50 takes only whole points, and the score must be the sum of the rows. So each suite is one row, and its
    points are rounded up.
    """
    rows = [_classroom50_row(score) for score in by_suite(grade.tests)]
    return {
        "schema": "classroom50/result/v1",
        **{field: environment[name] for field, name in IDENTITY_VARIABLES.items()},
        "review": environment.get("REVIEW_URL") or environment["COMMIT_URL"],
        "datetime": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}",
        "score": sum(row["score"] for row in rows),
        "max-score": sum(row["max-score"] for row in rows),
        "tests": rows,
    }


def _classroom50_row(score: SuiteScore) -> dict[str, Any]:
    is_inconclusive = any(test.status == "inconclusive" for test in score.tests)
    return {
        "test-name": f"{score.suite} (inconclusive)" if is_inconclusive else score.suite,
        "passed": score.points == score.max_points,
        "score": math.ceil(score.points),
        "max-score": math.ceil(score.max_points),
    }


def summary(grade: Grade, lab: str = "") -> str:
    """Return the grade as Markdown, with a table of the tests. `lab` names the graded lab."""
    lines = [f"## {grade.total:g} of {points_text(grade.max_points)}", ""]
    if grade.remarks:
        lines += [_plain(grade.remarks), ""]
    for label, text in provenance.facts(grade, lab):
        lines += [f"**{label}:** {text}", ""]
    lines += ["| | Test | Points | |", "|---|---|---|---|"]
    for test in grade.tests:
        sign, _ = formatting.STATUS_LABELS[test.status]
        lines.append(
            f"| {sign} | {test.suite}: {test.title} | {test.points:g}/{test.max_points} | {_plain(test.message)} |"
        )
    lines += _commands("To repeat the failed runs", [test.replay for test in grade.tests if test.replay])
    if any(test.replay and test.setup and test.setup.sandbox for test in grade.tests):
        lines += ["", provenance.NO_SANDBOX_ON_A_MAC]
    lines += _commands(provenance.SEED_SEARCH_HINT, [test.search for test in grade.tests if test.search])
    return "\n".join(lines) + "\n"


def _commands(purpose: str, commands: list[str]) -> list[str]:
    """Return the lines of a code block with its introduction, or [] if there are no commands."""
    return ["", f"{purpose}:", "", *(f"    {printable_line(command)}" for command in commands)] if commands else []


def _plain(text: str) -> str:
    """Escape a text from a submission, so that it cannot contain Markdown or HTML."""
    shown = " ".join(text.split())[:MAX_MESSAGE_LENGTH]
    return "".join(f"&#{ord(char)};" if char in "\\`*_{}[]<>()#+-.!|~&@:" else char for char in shown)
