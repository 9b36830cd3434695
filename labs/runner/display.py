"""Show a run of `lab test`: first the running tests, then a table of results, then each failure and how to repeat it.

`Reporter` is a pytest plugin. It replaces pytest's own terminal reporter in the main process.
"""

import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
import pytest
from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.panel import Panel
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text
from xdist.dsession import Interrupted as StoppedAfterFailure

from labs.processes.system import CRASHES
from labs.runner.one_test import SeedsLeft
from labs.runner.pytest_plugin import RUN
from labs.scoring.points import ESSENTIAL_RULE, limits, max_points, total
from labs.scoring.results import (
    ATTEMPTS,
    CATCHES,
    REMARK,
    STORY,
    Attempt,
    Failure,
    Status,
    TestResult,
    assume,
    by_test,
    folder_name,
    remarks,
    summarise,
)
from labs.support import jsonlines
from labs.support.paths import command, runs_folder, short
from labs.support.suites import EVERY_SUITE
from labs.support.usage import discard
from labs.traces import events, story

COLOURS: Final[dict[Status, str]] = {
    "passed": "green",
    "failed": "red",
    "error": "red",
    "skipped": "dim",
    "inconclusive": "yellow",
}
Simplify = Callable[[str, Failure, Callable[[str], object]], Failure | None]
"""Finds the simplest run in which a test fails, and returns its failure, or None if there is no such run.

The arguments are the name of the test, its failure, and a function that shows the progress.
"""
OTHERS: Final = 20
"""At most this many lines list the other failures."""
RUNNING_LINES: Final = 8
"""The greatest number of running tests that the terminal shows at once."""


class Terminal(Console):
    """Standard output. If its reader has ended, as in `lab test | head`, the tests continue without output."""

    def on_broken_pipe(self) -> None:
        """Discard all further output."""
        self.quiet = True
        discard(self.file.fileno(), sys.__stdout__.fileno() if sys.__stdout__ else 1)


class Reporter:
    """Collects the results of the tests, and shows them."""

    def __init__(
        self,
        console: Console,
        heading: str,
        expected: dict[str, Attempt],
        report: "Callable[[Reporter], Path | None]",
        total: str = "total",
        simplify: Simplify | None = None,
    ) -> None:
        """`report` writes the report and returns its file, or returns None if there is nothing to report.

        `total` is the label before the sum of the points.
        """
        self._simplify = simplify
        self._total = total
        self.console = console
        self.heading = heading
        self._report = report
        self._expected = expected
        """The results before any test has run, by the id of the pytest item, in the order of the test files."""
        self.folder = Path()
        """The run's folder."""
        self._attempts: dict[str, Attempt] = {}
        """The result of each finished pytest item, by its id."""
        self.problems: list[str] = []
        """Errors outside of the tests, as text."""
        self.interrupted = False
        """Whether the user stopped the run early."""
        self._left = ""
        """If it stopped between two seeds, how to run the others."""
        self._started = time.monotonic()
        self._running: dict[str, float] = {}
        self._finished = 0
        self._live: Live | None = None

    # --- hooks of pytest ---------------------------------------------------------------------------------------------

    @pytest.hookimpl(trylast=True)
    def pytest_configure(self, config: pytest.Config) -> None:
        """Replace pytest's own reporter."""
        config.pluginmanager.unregister(name="terminalreporter")
        run = config.stash[RUN]
        run.make_folder()
        self.folder = run.folder

    def pytest_sessionstart(self) -> None:
        """In a terminal, start to show the running tests. Elsewhere, each finished test prints a line."""
        if self.console.is_terminal:
            self._live = Live(get_renderable=self._now, console=self.console, transient=True, refresh_per_second=5)
            self._live.start()

    @pytest.hookimpl(tryfirst=True)
    def pytest_unconfigure(self) -> None:
        """Show the results."""
        if self._live is not None:
            self._live.stop()
        self._show_results()

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        """Remember that the user stopped the run. With `-x`, it also stops after a failure."""
        self.interrupted = not isinstance(excinfo.value, StoppedAfterFailure)
        self._left = str(excinfo.value) if isinstance(excinfo.value, SeedsLeft) else ""

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """Remember the error if a file of tests cannot be imported."""
        if report.failed:
            self.problems.append(report.longreprtext)

    def pytest_internalerror(self, excrepr: object) -> None:
        """Remember an error in the harness."""
        self.problems.append(str(excrepr))

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        """Remember when a test began."""
        self._running[nodeid] = time.monotonic()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Save the result of a test. Pytest reports each phase of a test; one of these reports has the result."""
        told = getattr(report, "lab", None)
        if told is not None:
            self._attempts[report.nodeid] = attempt = msgspec.convert(told, Attempt)
            if file := next((self.folder / folder_name(report.nodeid)).rglob(REMARK), None):
                attempt.remark = file.read_text()
        elif report.failed and report.nodeid not in self._attempts:
            self._attempts[report.nodeid] = attempt = self._expected[report.nodeid]
            attempt.failure = Failure(report.longreprtext, seed=0, replay="", folder=str(self.folder))
            attempt.failure.tidy()
            if report.when not in ("setup", "call", "teardown"):  # its worker died, and so cannot report the end
                if _was_killed(report):  # by Linux, for example, because other programs needed too much memory
                    attempt.status, attempt.runs, attempt.undecided = "inconclusive", 1, 1
                self.pytest_runtest_logfinish(report.nodeid)

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        """Write the result of a test to `attempts.jsonl`, and print it if there is no terminal."""
        self._running.pop(nodeid, None)
        self._finished += 1
        if nodeid in self._attempts:
            jsonlines.append(self.folder / ATTEMPTS, self._attempts[nodeid])
            if self._live is None:
                self._line(self._attempts[nodeid])

    # --- while it runs -----------------------------------------------------------------------------------------------

    def _line(self, attempt: Attempt) -> None:
        failed = f", {len(attempt.failed_seeds)} failed" if attempt.failed_seeds else ""
        rate = f" at {attempt.runs / attempt.seconds:.1f} a second" if attempt.runs > 1 and attempt.seconds else ""
        seeds = f", {attempt.runs} seeds{rate}{failed}" if attempt.world == "sim" else ""
        self.console.print(
            Text.assemble(
                (f"{attempt.status:12}", COLOURS[attempt.status]),
                f" {attempt.world:7} {attempt.suite:11} {attempt.title} ({attempt.seconds:.1f} s{seeds})",
            ),
            soft_wrap=True,
        )

    def _now(self) -> RenderableType:
        now = time.monotonic()
        counts = [("  ", ""), *_counts([attempt.status for attempt in self._attempts.values()])]
        head = Text.assemble(
            (self.heading, "bold"),
            f"  {self._finished} of {len(self._expected)}",
            *counts,
            f"  {now - self._started:.0f} s",
        )
        bar = Table.grid()  # without the table, no line break would follow the progress bar
        bar.add_row(ProgressBar(total=max(len(self._expected), 1), completed=self._finished, width=60))
        lines = Table.grid(padding=(0, 2))
        running = list(self._running.items())
        for nodeid, started in running[:RUNNING_LINES]:
            lines.add_row(f"{now - started:5.1f} s", str(folder_name(nodeid)), self._seeds(nodeid, now - started))
        if len(running) > RUNNING_LINES:
            lines.add_row("", f"and {len(running) - RUNNING_LINES} more", "")
        return Group(head, bar, lines)

    def _seeds(self, nodeid: str, elapsed: float) -> str:
        try:
            done, total, failed = (self.folder / folder_name(nodeid) / "progress").read_text().split()
        except (OSError, ValueError):
            return ""
        rate = int(done) / elapsed if elapsed > 0 else 0
        so_far = f"{done} of {total} seeds, {rate:.0f} a second"
        if self._expected[nodeid].world == "process":  # with --until-confident, the total is not known
            so_far = f"{done} runs"
        return so_far + (f", {failed} failed" if int(failed) else "")

    # --- when it is over ---------------------------------------------------------------------------------------------

    def results(self) -> list[TestResult]:
        """Return one result for each test."""
        return [summarise(attempts) for attempts in self._tests()]

    def selected(self, lab: str | None = None) -> list[TestResult]:
        """Return a result for each selected test of all labs or of one lab, even if the test has not run."""
        blanks = {each.test: each for each in self._expected.values() if lab in (None, each.lab)}
        finished = {result.id: result for result in self.results()}
        return [finished.get(test) or assume(blank, "skipped") for test, blank in blanks.items()]

    def attempts(self) -> list[Attempt]:
        """Return the result of each finished pytest item, ordered as in the files."""
        return [attempt for attempts in self._tests() for attempt in attempts]

    def _tests(self) -> list[list[Attempt]]:
        """Return the attempts at each test, ordered as in the files."""
        return by_test(self._attempts[nodeid] for nodeid in self._expected if nodeid in self._attempts)

    def _show_results(self) -> None:
        """Print a table for each lab, and then the failures."""
        tests = self._tests()
        for lab in dict.fromkeys(attempts[0].lab for attempts in tests):
            self.console.print(self._table(lab, [attempts for attempts in tests if attempts[0].lab == lab]))
        for remark in remarks(self.attempts()):
            self.console.print(Text(f"* {remark}", "yellow"), soft_wrap=True)
        failed = [attempt for attempts in tests if (attempt := _failed(attempts)) is not None]
        if failed:
            self._failures(failed)
        for problem in self.problems:
            self.console.print(
                Panel(Text(problem), title="outside of the tests", border_style="red", title_align="left")
            )
        report = self._report(self)
        if report is not None:
            self.console.print(Text(f"report  {short(report)}", "bold"), soft_wrap=True)
        counts = _counts([summarise(attempts).status for attempts in tests])
        if missing := len(by_test(self._expected.values())) - len(tests):
            counts += [(f"{', ' if counts else ''}{missing} not run", "yellow")]
        took = f"{' in' if counts else 'after'} {time.monotonic() - self._started:.1f} s; files in {short(self.folder)}"
        stopped = ("interrupted: ", "red") if self.interrupted else ""
        self.console.print(Text.assemble(stopped, *counts, took), soft_wrap=True)
        if self._left:
            self.console.print(Text(self._left), soft_wrap=True)

    def _table(self, lab: str, tests: list[list[Attempt]]) -> Table:
        table = Table(title=lab, title_justify="left", title_style="bold", show_footer=True)
        results = [summarise(attempts) for attempts in tests]
        selected = self.selected(lab)
        points = f"{total(selected):g}/{max_points(selected):g}"
        if any(result.essential for result in results):
            table.caption = Text("\n".join([ESSENTIAL_RULE, *(f"{limit}." for limit in limits(selected))]))
            table.caption_justify = "left"
        table.add_column("Test", self._total, ratio=1)
        table.add_column("Part")
        table.add_column("World")
        table.add_column("Points", points, justify="right")
        table.add_column("Seconds", f"{sum(result.seconds for result in results):.1f}", justify="right")
        table.add_column("Verdict")
        suite = ""
        for attempts, result in zip(tests, results, strict=True):
            if result.suite != suite:
                suite = result.suite
                table.add_section()
                table.add_row(Text(suite, "bold"))
            worth = f"{result.points:g}/{result.max_points:g}" if result.max_points else ""
            part, world = attempts[0].part, attempts[0].world
            title = Text.assemble(result.title, (" (essential)" if result.essential else "", "bold"))
            table.add_row(title, part, world, worth, f"{result.seconds:.1f}", _verdict(attempts, result))
        return table

    def _failures(self, failed: list[Attempt]) -> None:
        """Show the failure that is best to read first. List the others, with one line for each message."""
        first = min(failed, key=_difficulty)
        kinds = {_name(attempt): attempt.failure.kind() for attempt in failed if attempt.failure}
        self._explain(first)
        if len(failed) > 1:
            why = "It is in the first part that fails, and its run is the shortest."
            self.console.print(Text(f"{len(failed)} tests fail. Begin with this one. {why}", "bold"), soft_wrap=True)
        self._panel(first)
        alike: dict[str, list[str]] = {}
        for name, kind in kinds.items():
            if name != _name(first):
                alike.setdefault(kind, []).append(name)
        if alike:
            self.console.print(Text("The report has the details of the other failures:", "bold"))
        for kind, names in list(alike.items())[:OTHERS]:
            more = f" and {len(names) - 1} more" if len(names) > 1 else ""
            message = "fails in the same way" if kind == kinds[_name(first)] else kind.strip().rpartition("\n")[2]
            self.console.print(Text(f"  {names[0]}{more}: {message}"), no_wrap=True, overflow="ellipsis")
        if len(alike) > OTHERS:
            self.console.print(f"  … and {len(alike) - OTHERS} more")

    def _explain(self, attempt: Attempt) -> None:
        """Replace the failure by the one of the simplest run, and add the story of this run."""
        assert attempt.failure
        if attempt.world == "sim" and attempt.status == "failed" and self._simplify and not self.interrupted:
            with self.console.status("looking for the simplest run that fails") as status, suppress(KeyboardInterrupt):
                attempt.failure = self._simplify(_name(attempt), attempt.failure, status.update) or attempt.failure
        with suppress(OSError, events.Unreadable):
            attempt.failure.story = story.tell(*events.read(Path(attempt.failure.folder) / events.FILE))
        jsonlines.write(self.folder / ATTEMPTS, self.attempts())

    def _panel(self, attempt: Attempt) -> None:
        """Print a failure with its story. If there is none, print the end of each server's log instead."""
        failure = attempt.failure
        assert failure
        parts: list[RenderableType] = [Text(failure.message)]
        if failure.where:
            parts.append(Text(failure.where, "dim"))
        if failure.catches:
            parts.append(Text(f"{CATCHES} {failure.catches}", "italic"))
        if failure.stuck:
            parts.append(Text(f"\n{failure.stuck}"))
        if failure.story:
            parts += [
                Text(f"\n{STORY}", "bold"),
                *(Text(line, no_wrap=True, overflow="ellipsis") for line in failure.story),
            ]
        else:
            for name, tail in failure.logs.items():
                parts += [Text(f"\n{name} wrote", "bold"), Text(tail)]
        if failure.parting:
            parts.append(Text(failure.parting))
        title = f"{attempt.suite} ({attempt.world}): {attempt.title}"
        colour = COLOURS[attempt.status]
        self.console.print(Panel(Group(*parts), title=Text(title), border_style=colour, title_align="left"))
        # Print these lines below the panel. Inside it, long commands would be wrapped, and hard to copy.
        if failure.again:
            self.console.print(Text(failure.again), soft_wrap=True)
        place = "" if self.folder.parent == runs_folder() else f" {short(self.folder)}"
        self.console.print(Text(f"picture {command()} show{place}"), soft_wrap=True)
        self.console.print(Text(f"files   {short(Path(failure.folder))}"), soft_wrap=True)
        if failure.replay:
            self.console.print(Text(f"replay  {failure.replay}", "bold"), soft_wrap=True)
        self.console.print()


def _failed(attempts: list[Attempt]) -> Attempt | None:
    """Return the first attempt at a test that failed, or None."""
    return next((attempt for attempt in attempts if attempt.failure), None)


def _difficulty(attempt: Attempt) -> tuple[bool, int, int]:
    """Order failures from the easiest to the hardest.

    Tests that could not run come first, then the earlier parts of the assignment, and then the shorter runs.
    """
    assert attempt.failure
    trace = Path(attempt.failure.folder) / events.FILE
    suites = [suite.name for suite in EVERY_SUITE]
    return attempt.status != "error", suites.index(attempt.suite), trace.stat().st_size if trace.is_file() else 0


def _name(attempt: Attempt) -> str:
    """Return the short name of a test, as in `kvpaxos::test_basic`."""
    return f"{attempt.suite}::{folder_name(attempt.test).name.removesuffix(f'.{attempt.world}')}"


def _counts(statuses: list[Status]) -> list[tuple[str, str]]:
    """For each status, return a text that says how often it occurs, and the colour of this text."""
    said = [
        (f"{count} {status}{'s' if status == 'error' and count > 1 else ''}", COLOURS[status])
        for status in COLOURS
        if (count := statuses.count(status))
    ]
    return [part for number, each in enumerate(said) for part in ([(", ", "")] if number else []) + [each]]


def _verdict(attempts: list[Attempt], result: TestResult) -> Text:
    said = result.status + ("*" if remarks(attempts) else "")
    if result.runs > 1 and attempts[0].world == "sim":
        failed = len(result.failed_seeds)
        said += f" ({f'{failed} of {result.runs} seeds failed' if failed else f'{result.runs} seeds'})"
    elif result.runs > 1:
        said += f" ({result.passes} of {result.runs} passed)"
        if result.interval:
            low, high = result.interval
            said += f"\n{low:.0%} to {high:.0%}" + (f", {result.decision}" if result.decision else "")
    if result.starved:
        said += f"\n{result.starved} more failed while the machine was too busy"
    return Text(said, COLOURS[result.status])


def _was_killed(report: pytest.TestReport) -> bool:
    """Whether the worker that died during this test was killed. Pytest-xdist has no public way to ask that."""
    with suppress(AttributeError, subprocess.TimeoutExpired):
        number: int = -report.node.gateway._io.popen.wait(timeout=5)
        return number > 0 and number not in CRASHES
    return False
