"""Show the progress of grading: a live table in a terminal, or else plain lines."""

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from labs.grade.ledger.facts import Work
from labs.grade.ledger.grades import Grade
from labs.scoring.results import Attempt
from labs.screen.animation import animated
from labs.support.text import pluralize

MAX_FINISHED_ROWS: Final = 6
"""The number of finished submissions in the live table. It shows the latest ones."""
MIN_PROGRESS_FOR_ETA: Final = 0.05
"""The remaining time is estimated only after this share of all tests has finished."""
PROGRESS_LINE_INTERVAL: Final = 15.0
"""Without a terminal, a line shows the progress after this many seconds."""
OUTCOME_COLOURS: Final = {
    "graded": "",
    "timed out": "yellow",
    "refused": "red",
    "missing": "dim",
    "broken": "red",
    "not built": "yellow",
    "held": "yellow",
}


@dataclass(slots=True)
class _RunningSubmission:
    """A submission that is being graded."""

    tests: int
    began: float
    attempts: list[Attempt] = field(default_factory=list)


class ProgressTable:
    """Shows the progress of grading."""

    def __init__(self, console: Console, heading: str, todo: int, tests: dict[str, int]) -> None:
        """`todo` is the number of students. `tests` has the number of tests of each submission that runs."""
        self._console = console
        self._heading = heading
        self._todo = todo
        self._tests = tests
        self._total = max(sum(tests.values()), 1)  # it is a divisor
        self._running: dict[str, _RunningSubmission] = {}
        self._interrupted: dict[str, int] = {}
        """The number of finished tests of each submission that waits for its remaining tests."""
        self._done: dict[str, Grade] = {}
        self._began = self._printed_at = time.monotonic()

    @contextmanager
    def shown(self) -> Iterator[None]:
        """Show the live table, if there is a terminal, until the context ends."""
        if not self._console.is_terminal:
            self._print_head()
            yield
            return
        with animated(Live(get_renderable=self._render, console=self._console, transient=True, refresh_per_second=4)):
            yield

    def begin(self, work: Work, tests: int) -> None:
        """Record that a submission was started."""
        self._running[work.id] = _RunningSubmission(tests, time.monotonic())

    def progress(self, work: Work, attempts: list[Attempt]) -> None:
        """Save the results of a submission so far."""
        if work.id in self._running:
            self._running[work.id].attempts = attempts
        if not self._console.is_terminal and time.monotonic() - self._printed_at >= PROGRESS_LINE_INTERVAL:
            self._print_head()

    def interrupt(self, work: Work) -> None:
        """Record that some tests of a submission are finished, and that the others run later."""
        self._interrupted[work.id] = self._running.pop(work.id).tests

    def say(self, line: str) -> None:
        """Print a line above the table."""
        self._console.print(line, markup=False, highlight=False, soft_wrap=True)

    def finish(self, grade: Grade) -> None:
        """Record that a submission is finished."""
        self._running.pop(grade.id, None)
        self._done[grade.id] = grade
        if not self._console.is_terminal:
            self._console.print(_line(grade), soft_wrap=True)

    def _print_head(self) -> None:
        self._printed_at = time.monotonic()
        self._console.print(self._head(), soft_wrap=True)

    def _head(self) -> Text:
        elapsed = time.monotonic() - self._began
        done = len(self._done)
        share = self._finished() / self._total
        left = elapsed / share - elapsed if share > MIN_PROGRESS_FOR_ETA else 0.0
        return Text.assemble(
            (self._heading, "bold"),
            f"  {done} of {pluralize(self._todo, 'submission')}, {share:.0%} of the tests  {_clock(elapsed)}",
            f", about {_clock(left)} to go" if left else "",
        )

    def _render(self) -> RenderableType:
        bar = Table.grid()  # without the table, no line break would follow the progress bar
        bar.add_row(ProgressBar(total=self._total, completed=self._finished(), width=60))
        table = Table("Submission", "Tests", "", "Passed", "Seconds", box=None, padding=(0, 2, 0, 0))
        for name, submission in self._running.items():
            table.add_row(*_cells(name, submission))
        latest = list(self._done.values())[-MAX_FINISHED_ROWS:]
        lines = [_line(grade) for grade in latest]
        for line in lines:
            line.no_wrap = True
            line.overflow = "ellipsis"
        return Group(self._head(), bar, table, *lines)

    def _finished(self) -> float:
        """Return the number of finished tests of all submissions."""
        finished = Counter(self._interrupted)
        for name, submission in self._running.items():
            finished[name] += len({attempt.test for attempt in submission.attempts})
        return sum(tests if name in self._done else finished[name] for name, tests in self._tests.items())


def _cells(name: str, submission: _RunningSubmission) -> Iterator[RenderableType]:
    ran = len({attempt.test for attempt in submission.attempts})
    failed = len({attempt.test for attempt in submission.attempts if attempt.status in ("failed", "error")})
    passed = len({attempt.test for attempt in submission.attempts if attempt.status == "passed"})
    yield Text(name)
    yield f"{ran} of {submission.tests}"
    yield Text(f"{failed} failed" if failed else "", "red")
    yield str(passed)
    yield f"{time.monotonic() - submission.began:.0f}"


def _line(grade: Grade) -> Text:
    """Describe the results of a submission in one line. It has no points, because the grade may not be final."""
    passed = f"  {grade.count('passed')} of {pluralize(len(grade.tests), 'test')} passed" if grade.has_results else ""
    return Text.assemble(
        (_plain(grade.label), "bold"),
        (passed, "red" if grade.count("failed", "error") else ""),
        (f"  {len(grade.unclear)} inconclusive" if grade.unclear else "", "yellow"),
        (f"  {_plain(grade.note)}" if grade.note else "", OUTCOME_COLOURS[grade.outcome]),
        f"  {grade.seconds:.0f} s" if grade.seconds >= 0.5 else "",
    )


def _plain(text: str) -> str:
    """Remove line breaks and control characters, because the text comes from a submission."""
    return "".join(each if each.isprintable() else " " for each in text)


def _clock(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes}:{rest:02d}"
