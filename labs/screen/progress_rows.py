"""The two rows with which the last screen begins: the numbers of tests, the points, and the state of each stage."""

from collections.abc import Iterable
from typing import Final, get_args

from rich.text import Text

from labs.catalogue.selection import are_whole_labs, whole_original_labs
from labs.runner.finished_run import FinishedRun
from labs.runner.open_failures import Change, Record
from labs.scoring.points import by_suite, cap_explanations
from labs.scoring.results import TestResult, by_test, summarise
from labs.screen import points_summary, stage_progress

NAMED_CHANGES: Final[tuple[Change, ...]] = ("fixed", "newly failing")
"""The details list the tests with these changes by their titles."""


def rows(run: FinishedRun, record: Record, width: int) -> list[Text]:
    """Return the rows. The record already has the run's results."""
    pieces = [_counts(run), *_points(run)]
    if stages := stage_progress.of_run(run, record):
        pieces.append(stages)
    return side_by_side(pieces, width)


def limits(run: FinishedRun) -> list[str]:
    """Return a sentence for each suite whose points an essential test has limited."""
    return [f"{limit}." for results in _scored_labs(run).values() for limit in cap_explanations(results)]


def details(run: FinishedRun) -> list[Text]:
    """Return the points of each suite, and the titles of the tests whose result has changed."""
    lines = []
    for lab, results in _scored_labs(run).items():
        scores = [f"{score.suite} {score.points:g}/{score.max_points:g}" for score in by_suite(results)]
        if len(scores) > 1:
            lines.append(f"{lab}: {', '.join(scores)}")
    lines += [f"{change}: {'; '.join(run.changes[change])}" for change in NAMED_CHANGES if change in run.changes]
    return [Text(line) for line in lines]


def side_by_side(pieces: Iterable[Text], width: int, gap: str = "   ") -> list[Text]:
    """Put short texts into as few lines as possible, without breaking any of them."""
    lines: list[Text] = []
    for piece in pieces:
        if lines and lines[-1].cell_len + len(gap) + piece.cell_len <= width:
            lines[-1] = Text.assemble(lines[-1], gap, piece)
        else:
            lines.append(piece)
    return lines


def _counts(run: FinishedRun) -> Text:
    counts = points_summary.tally(summarise(attempts) for attempts in by_test(run.shown))
    stopped = ("interrupted: ", "red") if run.interrupted else ""
    return Text.assemble(stopped, counts, f" in {run.seconds:.1f} s", _changes(run))


def _changes(run: FinishedRun) -> str:
    """Say what has changed since the last run, as in " (2 fixed, 1 newly failing)"."""
    if run.changes.keys() == {"failing as before"}:
        return " (as before)"
    news = [change for change in get_args(Change) if change in run.changes and change != "failing as before"]
    return f" ({', '.join(f'{len(run.changes[change])} {change}' for change in news)})" if news else ""


def _points(run: FinishedRun) -> list[Text]:
    options, pieces = run.options, []
    label = total_label(run)
    originals = whole_original_labs(options.course, run.items) if options.original and not options.keyword else []
    for lab, results in _scored_labs(run).items():
        pieces.append(points_summary.total_points(f"{lab} {label}", results))
        if lab in originals:
            pieces[-1].append(f" ({points_summary.out_of_100(results)})")
    return pieces


def total_label(run: FinishedRun) -> str:
    """Return the word for a sum of points, which says whether all tests of the labs were selected."""
    graded = [item for item in run.items if not item.is_generated]
    return "total" if are_whole_labs(run.options.course, graded) else "subtotal"


def _scored_labs(run: FinishedRun) -> dict[str, list[TestResult]]:
    """Return the results of each lab whose points are known. An unfinished test has lost no points."""
    scored = {}
    for lab, tests in run.by_lab().items():
        results = [summarise(attempts) for attempts in tests if not run.item_of(attempts[0]).is_generated]
        if results and all(result.status != "skipped" for result in results):
            scored[lab] = results
    return scored
