"""The page of a class: the distribution of points, the tests that fail most, all grades, and how long it took."""

import statistics
from functools import cache
from typing import Final, NamedTuple

from markupsafe import Markup, escape

from labs.grade.ledger.facts import by_team
from labs.grade.ledger.grades import OUTCOMES, ClassResult, Grade, GradingStats, TestGrade, points_text
from labs.grade.ledger.shared_questions import SharedQuestion
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output.formatting import STATUS_LABELS, format_duration
from labs.grade.output.result_files import STUDENTS_FOLDER
from labs.scoring.points import ESSENTIAL_RULE, SuiteScore
from labs.scoring.results import Status
from labs.support.html import render
from labs.support.text import pluralize

HISTOGRAM_BINS: Final = 10
"""The number of bars in the distribution of points. Submissions with all points have an extra bar."""


def page(result: ClassResult, questions: list[SharedQuestion], commands: CommandBuilder) -> str:
    """Return the page."""
    teams = by_team(result.submissions, lambda grade: grade)
    team_grades = [members[0] for members in teams]  # one for each team, as its members share their results
    final = [members for members in teams if any(each.is_student and each.points is not None for each in members)]
    has_teams = any(grade.team or grade.split_team for grade in result.submissions)
    return render(
        "grade/output/class_page.html",
        title=f"{result.lab}: {pluralize(result.students, 'student')}",
        result=result,
        students=STUDENTS_FOLDER,
        tiles=_tiles(result),
        steps=_distribution(result),
        failing=_failing([members[0] for members in final]),
        limited=_limited_suites(final),
        questions=questions,
        commands=commands,
        grades={grade.id: grade for grade in result.submissions},
        has_teams=has_teams,
        essential_rule=ESSENTIAL_RULE,
        named=any(grade.name != grade.id for grade in result.submissions),
        regraded=any(grade.before is not None for grade in result.submissions),
        graded=[members for members in teams if members[0].has_results],
        grading_stats=[(stats, _graded_in(stats, team_grades)) for stats in result.grading_stats if stats.seconds],
        marks=STATUS_LABELS,
        map_cells=_map_cells,
        format_duration=format_duration,
        pluralize=pluralize,
        points_text=points_text,
    )


def _map_cells(grade: Grade) -> Markup:
    """Return a grade's cells in the table of all results. The template would need a second for 1,000 students."""
    owner = str(escape(grade.team or grade.id))
    cells, suite = [], ""
    for test in grade.tests:
        cells.append(owner.join(_map_cell(test.title, test.status, test.suite != suite)))
        suite = test.suite
    return Markup("".join(cells))


@cache
def _map_cell(title: str, status: Status, begins_suite: bool) -> tuple[str, str]:
    """Return the HTML of a cell before and after the name of its owner."""
    sign, description = STATUS_LABELS[status]
    kind = f"{status} first" if begins_suite else status
    return f'<td class="{kind}" title="', f': {escape(title)}: {description}">{"" if status == "passed" else sign}</td>'


def _limited_suites(teams: list[list[Grade]]) -> list[tuple[list[Grade], SuiteScore]]:
    """Return `(grades of a team, score of a suite)` wherever an essential test caps the team's points in a suite."""
    limited = []
    for members in teams:
        limited += [(members, score) for score in members[0].scaled.scores if _is_limited(score)]
    return limited


def _is_limited(score: SuiteScore) -> bool:
    """Whether an essential test has failed, or costs points because it did not run."""
    return score.points < score.earned or any(test.status == "failed" for test in score.failed_essential)


def _tiles(result: ClassResult) -> list[tuple[str, str]]:
    """Return the most important figures, each with its caption."""
    points = result.handed_in_points
    tiles = []
    if points:
        tiles = [
            (f"{statistics.median(points):g}", "median points"),
            (f"{statistics.mean(points):.1f}", "average points"),
            (f"{min(points):g} to {max(points):g}", "lowest and highest points"),
        ]
    if result.pending:
        tiles.append((str(result.pending), "pending, and not in the statistics"))
    for outcome in OUTCOMES:
        if number := sum(grade.outcome == outcome and grade.is_student for grade in result.submissions):
            tiles.append((str(number), "missing, and not in the statistics" if outcome == "missing" else outcome))
    if teams := len({grade.team for grade in result.submissions} - {""}):
        tiles.append((str(teams), "team" if teams == 1 else "teams"))
    unclear = sum(bool(grade.unclear) for grade in result.submissions)
    if unclear:
        tiles.append((str(unclear), "with inconclusive tests"))
    if not_loaded := sum(bool(grade.not_loaded) for grade in result.submissions):
        tiles.append((str(not_loaded), "did not build or import"))
    if result.seconds:
        tiles.append((format_duration(result.seconds), "grading time"))
    return tiles


def _distribution(result: ClassResult) -> list[int]:
    """Return the number of submissions in each bar of the distribution."""
    counts = [0] * (HISTOGRAM_BINS + 1)
    for points in result.handed_in_points:
        bar = int(HISTOGRAM_BINS * points / result.max_points) if result.max_points else 0
        counts[min(bar, HISTOGRAM_BINS)] += 1
    return counts


class _FailingTest(NamedTuple):
    """A test, with the numbers of submissions that failed it and that ran it."""

    test: TestGrade
    failures: int
    runs: int


def _failing(grades: list[Grade]) -> list[_FailingTest]:
    """Return the failed tests, worst first."""
    runs: dict[str, list[TestGrade]] = {}
    for grade in grades:
        for test in grade.tests:
            if test.ran:
                runs.setdefault(test.id, []).append(test)
    failing = []
    for tests in runs.values():
        failures = sum(test.status in ("failed", "error") for test in tests)
        if failures:
            failing.append(_FailingTest(tests[0], failures, len(tests)))
    return sorted(failing, key=lambda each: each.failures / each.runs, reverse=True)


def _graded_in(stats: GradingStats, grades: list[Grade]) -> list[Grade]:
    """Return the grades whose tests began during the `lab grade` or `lab regrade` that `stats` describes."""
    end = stats.began + stats.seconds
    return [grade for grade in grades if stats.began <= grade.began <= end and grade.seconds]
