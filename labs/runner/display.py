"""Show a run of `lab test`: first the running tests, then the points, one failure, and how to repeat it.

`Reporter` is a pytest plugin. It replaces pytest's own terminal reporter in the main process.
"""

import subprocess
import sys
import time
from collections.abc import Callable, Collection, Generator
from contextlib import suppress
from functools import partial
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

from labs.course import Course
from labs.processes.system import CRASHES
from labs.runner import output, summary
from labs.runner.in_simulation import SeedsLeft
from labs.runner.pytest_plugin import RUN
from labs.runner.summary import COLOURS
from labs.scoring.results import (
    ATTEMPTS,
    REMARK,
    SEARCH,
    Attempt,
    Failure,
    TestResult,
    assume,
    by_test,
    folder_name,
    remarks,
    summarise,
)
from labs.story.explaining import explain
from labs.support import jsonlines
from labs.support.paths import command, runs_folder, short
from labs.support.text import counted
from labs.support.usage import BadUsage, discard

Simplify = Callable[[str, Failure, Callable[[str], object]], Failure | None]
"""Finds the simplest run in which a test fails, and returns its failure, or None if there is no such run.

The arguments are the id of the test, its failure, and a function that shows the progress.
"""
RUNNING_LINES: Final = 8
"""The greatest number of running tests that the terminal shows at once."""
PANEL_MARGINS: Final = 4
"""The columns that the borders and the padding of a panel take up."""
NARROWEST_STORY: Final = 40
"""The story of a failure gets at least this many columns."""


class Terminal(Console):
    """Standard output. If the pipe is closed, as in `lab test | head`, the tests continue without output."""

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
        table: bool = False,
        out_of_100: Collection[str] = (),
        counts_seeds: bool = False,
        course: Course | None = None,
    ) -> None:
        """`expected` has an empty result for each pytest item that will run.

        `report` is a function that writes the HTML report and returns its file, or None if there is nothing to report.

        `total` is the label before the sum of the points. With `table`, the results have a row for each test. The
        points of the labs in `out_of_100` are also scaled to 100. With `counts_seeds`, a line says how many seeds ran.
        """
        self._out_of_100 = out_of_100
        self._counts_seeds = counts_seeds
        self._table = table
        self._course = course
        self._announced = False
        """Whether the first failure has been printed."""
        self.animated = console.is_terminal
        """Whether to show the running tests. Turn this off for a debugger, whose prompt they would overwrite."""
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
        self.unbuilt: set[str] = set()
        """The suites whose build has failed. The user has seen the error, so these suites' tests are not shown."""
        self.interrupted = False
        """Whether the user stopped the run early."""
        self._seeds_left = ""
        """If the run was stopped between two seeds, this text says how to run the remaining seeds."""
        self._started = time.monotonic()
        self._running: dict[str, float] = {}
        """The start time of each running pytest item, by its id."""
        self._finished = 0
        """The number of finished pytest items."""
        self._live: Live | None = None

    # --- hooks of pytest ---------------------------------------------------------------------------------------------

    @pytest.hookimpl(wrapper=True)
    def pytest_cmdline_main(self) -> Generator[None, object, object]:
        """Raise `BadUsage` if the plugin refuses the run, for example because the sandbox does not work here."""
        try:
            return (yield)
        except pytest.UsageError as error:
            raise BadUsage(str(error)) from None

    @pytest.hookimpl(trylast=True)
    def pytest_configure(self, config: pytest.Config) -> None:
        """Replace pytest's own reporter."""
        config.pluginmanager.unregister(name="terminalreporter")
        run = config.stash[RUN]
        run.make_folder()
        self.folder = run.folder

    def pytest_sessionstart(self) -> None:
        """In a terminal, start to show the running tests. Elsewhere, each finished test prints a line."""
        if self.animated:
            self._live = Live(
                get_renderable=self._live_view, console=self.console, transient=True, refresh_per_second=5
            )
            self._live.start()

    @pytest.hookimpl(tryfirst=True)
    def pytest_unconfigure(self, config: pytest.Config) -> None:
        """Show the results, unless the run ended with `BadUsage` before it began, or no suite could be built."""
        if self._live is not None:
            self._live.stop()
        if RUN in config.stash and any(each.suite not in self.unbuilt for each in self._expected.values()):
            self._show_results()

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        """Remember whether the user stopped the run. With `-x`, pytest also calls this hook after a failure."""
        from xdist.dsession import Interrupted as StoppedAfterFailure  # a run without workers need not import it

        self.interrupted = not isinstance(excinfo.value, StoppedAfterFailure)
        self._seeds_left = str(excinfo.value) if isinstance(excinfo.value, SeedsLeft) else ""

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
        result = getattr(report, "lab", None)
        if result is not None:
            self._attempts[report.nodeid] = attempt = msgspec.convert(result, Attempt)
            test_folder = self.folder / folder_name(report.nodeid)
            if file := next(test_folder.rglob(REMARK), None):
                attempt.remark = file.read_text()
        elif report.failed and report.nodeid not in self._attempts:
            self._attempts[report.nodeid] = attempt = self._expected[report.nodeid]
            attempt.failure = Failure(report.longreprtext, seed=0, replay="", folder=str(self.folder))
            attempt.failure.tidy()
            has_worker_died = report.when not in ("setup", "call", "teardown")
            if has_worker_died:
                if _was_killed(report):  # by Linux, for example, because other programs needed too much memory
                    attempt.status = "inconclusive"
                    attempt.runs = attempt.undecided = 1
                self.pytest_runtest_logfinish(report.nodeid)  # the dead worker cannot call this hook

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        """Write the result of a test to `attempts.jsonl`, and print it if there is no terminal."""
        self._running.pop(nodeid, None)
        self._finished += 1
        if nodeid in self._attempts:
            jsonlines.append(self.folder / ATTEMPTS, self._attempts[nodeid])
            if self._attempts[nodeid].suite in self.unbuilt:
                return
            server_output = output.read(self.folder / folder_name(nodeid))
            if self._live is None or server_output:
                self._print_line(self._attempts[nodeid])
            if server_output:
                self.console.print(Text(server_output), soft_wrap=True)
            self._announce(self._attempts[nodeid])

    # --- while it runs -----------------------------------------------------------------------------------------------

    def _announce(self, attempt: Attempt) -> None:
        """Print the first failure at once, so that the user need not wait for the other tests."""
        if attempt.failure and attempt.status != "inconclusive" and not self._announced:
            self._announced = True
            hint = " (Ctrl-C skips the other tests)" if self._live and self._finished < len(self._expected) else ""
            text = Text.assemble(("First failure: ", "bold red"), attempt.title, (hint, "dim"))
            self.console.print(text, Text(f"  {summary.headline(attempt)}"), sep="\n", soft_wrap=True)

    def _print_line(self, attempt: Attempt) -> None:
        details = f"{attempt.seconds:.1f} s"
        if attempt.world == "sim":
            details += ", 1 seed" if attempt.runs == 1 else f", {attempt.runs} seeds"
            if attempt.runs > 1 and attempt.seconds:
                details += f" at {attempt.runs / attempt.seconds:.1f} a second"
            if attempt.failed_seeds:
                details += f", {len(attempt.failed_seeds)} failed"
        played_episodes, known_episodes = attempt.episodes
        if known_episodes:
            details += f", {counted(played_episodes, 'episode')}"
        if attempt.missed_episodes:
            details += f", {attempt.missed_episodes} more did not arise"
        self.console.print(
            Text.assemble(
                (f"{attempt.status:12}", COLOURS[attempt.status]),
                f" {attempt.world:7} {attempt.suite:11} {attempt.title} ({details})",
            ),
            soft_wrap=True,
        )

    def _live_view(self) -> RenderableType:
        now = time.monotonic()
        counts = [("  ", ""), *summary.counts([attempt.status for attempt in self._attempts.values()])]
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
            elapsed = now - started
            lines.add_row(f"{elapsed:5.1f} s", str(folder_name(nodeid)), self._progress_of(nodeid, elapsed))
        if len(running) > RUNNING_LINES:
            lines.add_row("", f"and {len(running) - RUNNING_LINES} more", "")
        return Group(head, bar, lines)

    def _progress_of(self, nodeid: str, elapsed: float) -> str:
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
        blanks = {blank.test: blank for blank in self._expected.values() if lab is None or blank.lab == lab}
        finished = {result.id: result for result in self.results()}
        return [finished.get(test) or assume(blank, "skipped") for test, blank in blanks.items()]

    def attempts(self) -> list[Attempt]:
        """Return the result of each finished pytest item, ordered as in the files."""
        return [attempt for attempts in self._tests() for attempt in attempts]

    def _tests(self) -> list[list[Attempt]]:
        """Return the attempts at each test, ordered as in the files."""
        return by_test(self._attempts[nodeid] for nodeid in self._expected if nodeid in self._attempts)

    def _show_results(self) -> None:
        """Print the points of each lab, and then the failures."""
        tests = self._tests()
        for lab in dict.fromkeys(attempts[0].lab for attempts in tests):
            self._show_points(lab, [attempts for attempts in tests if attempts[0].lab == lab])
        if self._counts_seeds and (line := summary.seeds(self.attempts())):
            self.console.print(Text(line), soft_wrap=True)
        self._show_sweeps()
        for remark in remarks(self.attempts()):
            self.console.print(Text(f"* {remark}", "yellow"), soft_wrap=True)
        failed = []
        for attempts in tests:
            attempt = _first_failed(attempts)
            if attempt is not None and attempt.suite not in self.unbuilt:
                failed.append(attempt)
        shown = self._show_failures(failed) if failed else None
        for problem in self.problems:
            self.console.print(
                Panel(Text(problem), title="outside of the tests", border_style="red", title_align="left")
            )
        report = self._report(self)
        if report is not None:
            self.console.print(Text(f"report  {short(report)}"), soft_wrap=True)
        if shown is not None:
            self._show_commands(shown)
        self._show_counts(tests)

    def _show_points(self, lab: str, tests: list[list[Attempt]]) -> None:
        """Print the points of a lab. `tests` has the attempts at each of its finished tests."""
        if self._table:
            self.console.print(summary.table_of_tests(lab, tests, self.selected(lab), self._total))
        else:
            parts = {blank.test: blank.part for blank in self._expected.values()}
            self.console.print(summary.points_of_parts(lab, parts, self.selected(lab), self._total))
        if lab in self._out_of_100:
            self.console.print(summary.out_of_100(lab, self.selected(lab)))

    def _show_sweeps(self) -> None:
        """Print how many episodes the simulated sweeps have played, unless a simulated test has failed."""
        simulated = [attempt for attempt in self.attempts() if attempt.world == "sim"]
        episodes = [attempt.episodes for attempt in simulated]
        line = summary.sweeps(
            played=sum(played for played, _ in episodes),
            missed=sum(attempt.missed_episodes for attempt in simulated),
            known=sum(known for _, known in episodes),
        )
        if line and not any(attempt.failure for attempt in simulated):
            self.console.print(Text(line), soft_wrap=True)

    def _show_counts(self, tests: list[list[Attempt]]) -> None:
        """Print how many tests have each status, how long the run took, and where its files are."""
        counts = summary.counts([summarise(attempts).status for attempts in tests])
        not_run = len(by_test(self._expected.values())) - len(tests)
        if not_run:
            separator = ", " if counts else ""
            counts.append((f"{separator}{not_run} not run", "yellow"))
        preposition = " in" if counts else "after"
        took = f"{preposition} {time.monotonic() - self._started:.1f} s; files in {short(self.folder)}"
        stopped = ("interrupted: ", "red") if self.interrupted else ""
        self.console.print(Text.assemble(stopped, *counts, took), soft_wrap=True)
        if self._seeds_left:
            self.console.print(Text(self._seeds_left), soft_wrap=True)

    def _show_failures(self, failed: list[Attempt]) -> Failure | None:
        """Show the failure that is best to read first, and return it. List the others by their causes."""
        first = min(failed, key=partial(summary.difficulty, [*self._expected.values()]))
        others = summary.other_failures(failed, first, self.console.width)
        if others:
            self.console.print(Text(summary.begin_with(failed, first), "bold"), soft_wrap=True)
        assert first.failure
        announced = first.failure
        first.failure = self._explained(first)
        jsonlines.write(self.folder / ATTEMPTS, self.attempts())
        if first.failure.message != announced.message:
            self.console.print(Text("This is a simpler run of that test, which fails, too:"), soft_wrap=True)
        self.console.print(summary.panel(first))
        if first.failure.again:
            self.console.print(Text(first.failure.again), soft_wrap=True)
        if others:
            self.console.print(Text("The other failures (the report has their details; -v lists all tests):", "bold"))
            self.console.print(Text("\n".join(others)), no_wrap=True, overflow="ellipsis")
        return first.failure

    def _explained(self, attempt: Attempt) -> Failure:
        """Return the failure of an attempt, with its story and its state table added.

        In the simulation, first look for a simpler run that fails, too. If there is one, return its failure instead.
        """
        failure = attempt.failure
        assert failure
        if attempt.world == "sim" and attempt.status == "failed" and self._simplify and not self.interrupted:
            test = attempt.test.removesuffix("[sim]")
            with self.console.status("looking for the simplest run that fails") as status, suppress(KeyboardInterrupt):
                failure = self._simplify(test, failure, status.update) or failure
        return explain(failure, self._course, max(NARROWEST_STORY, self.console.width - PANEL_MARGINS))

    def _show_commands(self, failure: Failure) -> None:
        """Print what to do next. Inside the panel, long commands would be wrapped, and hard to copy."""
        place = "" if self.folder.parent == runs_folder() else f" {short(self.folder)}"
        self.console.print(Text(f"picture {command()} show{place}"), soft_wrap=True)
        self.console.print(Text(f"files   {short(Path(failure.folder))}"), soft_wrap=True)
        if failure.replay:
            self.console.print(Text(f"replay  {failure.replay}", "bold"), soft_wrap=True)
        if failure.search:
            self.console.print(Text(f"{SEARCH}\nsearch  {failure.search}"), soft_wrap=True)


def _first_failed(attempts: list[Attempt]) -> Attempt | None:
    """Return the first attempt at a test that failed, or None."""
    return next((attempt for attempt in attempts if attempt.failure), None)


def _was_killed(report: pytest.TestReport) -> bool:
    """Whether the worker that died during this test was killed from outside, and did not crash or exit by itself.

    This uses private attributes, because pytest-xdist has no public way to get a worker's exit status.
    """
    with suppress(AttributeError, subprocess.TimeoutExpired):
        signal_number: int = -report.node.gateway._io.popen.wait(timeout=5)
        return signal_number > 0 and signal_number not in CRASHES
    return False
