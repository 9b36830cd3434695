"""Show the running tests of `lab test`, and collect their results for the last screen.

`Reporter` is a pytest plugin. It replaces pytest's own terminal reporter in the main process.
"""

import sys
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
import pytest
from msgspec.structs import replace
from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.panel import Panel
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from labs.catalogue.graded_item import GradedItem
from labs.machine import machine_limits
from labs.runner import captured_output, failure_text, points_summary
from labs.runner.in_simulation import SeedsInterrupted
from labs.runner.last_screen import FinishedRun, LastScreen, Simplifier, gets_ctrl_c
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions
from labs.runner.parametrization import blank_attempts
from labs.runner.points_summary import STATUS_COLOURS
from labs.runner.pytest_plugin import RUN_KEY, RUNNER_KEY
from labs.scoring.failure_headlines import unimplemented_headline
from labs.scoring.results import (
    ATTEMPTS_FILE,
    REMARK_FILE,
    Attempt,
    Failure,
    TestResult,
    by_test,
    failures_in_order,
    folder_name,
    summarise,
)
from labs.support import jsonlines
from labs.support.exit_status import BadUsage, LimitReached, redirect_to_devnull
from labs.support.text import pluralize, printable

MAX_RUNNING_LINES: Final = 8
"""The greatest number of running tests that the terminal shows at once."""
REFRESHES_PER_SECOND: Final = 5


class Terminal(Console):
    """Standard output. If the pipe is closed, as in `lab test | head`, the tests continue without output."""

    def on_broken_pipe(self) -> None:
        """Discard all further output."""
        self.quiet = True
        redirect_to_devnull(self.file.fileno(), sys.__stdout__.fileno() if sys.__stdout__ else 1)


class Reporter:
    """Collects the results of the tests, and shows them."""

    def __init__(
        self,
        console: Console,
        heading: str,
        options: TestOptions,
        items: Sequence[GradedItem],
        save: "Callable[[Reporter], object]",
        report: "Callable[[Reporter], None]",
        simplify: Simplifier | None,
    ) -> None:
        """`items` are the tests that will run. `save` writes `result.json`, and `report` writes the HTML report."""
        self._options = options
        self._items = items
        self._record = Record(options, items)
        self._announced: Attempt | None = None
        """The failure that has been printed before the end of the run."""
        self._unwritten_lines: set[str] = set()
        """The lines that have been printed about unwritten code. Each stands for all tests that reach it."""
        self.animated = console.is_terminal
        """Whether to show the running tests. Turn this off for a debugger, whose prompt they would overwrite."""
        self.has_own_thread = True
        """Whether a thread redraws the running tests. Otherwise, somebody has to call `refresh`."""
        self._simplify = simplify
        self.console = console
        self.heading = heading
        self._save = save
        self._report = report
        self._expected = blank_attempts(options, items)
        """The results before any test has run, by the id of the pytest item, in the order of the test files."""
        self.folder = Path()
        """The run's folder."""
        self._attempts: dict[str, Attempt] = {}
        """The result of each finished pytest item, by its id."""
        self.problems: list[str] = []
        """Errors outside of the tests, as text."""
        self.unbuilt: set[str] = set()
        """The suites whose build has failed. The user has seen the error, so these suites' tests are not shown."""
        self.shows_results = True
        """False if the run has no results, because of a full disk or another limit of the machine."""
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
        self._refreshed_at = 0.0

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
        run = config.stash[RUN_KEY]
        run.make_folder()
        self.folder = run.folder
        config.stash[RUNNER_KEY].explain_early = self._explain_early

    def pytest_sessionstart(self) -> None:
        """In a terminal, start to show the running tests. Elsewhere, each finished test prints a line."""
        if self.animated:
            self._live = Live(
                get_renderable=self._live_view,
                console=self.console,
                transient=True,
                auto_refresh=self.has_own_thread,
                refresh_per_second=REFRESHES_PER_SECOND,
            )
            self._live.start()

    @pytest.hookimpl(tryfirst=True)
    def pytest_unconfigure(self, config: pytest.Config) -> None:
        """Show the results, unless the run ended with `BadUsage` before it began, or no suite could be built."""
        if self._live is not None:
            self._live.stop()
        has_begun = RUN_KEY in config.stash and any(each.suite not in self.unbuilt for each in self._expected.values())
        if has_begun and self.shows_results:
            self._show_results()

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        """Remember that the user stopped the run."""
        self.interrupted = True
        self._seeds_left = str(excinfo.value) if isinstance(excinfo.value, SeedsInterrupted) else ""

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """Remember the error if a file of tests cannot be imported."""
        if report.failed:
            self.problems.append(report.longreprtext)

    def pytest_internalerror(self, excrepr: object, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        """Remember an error in the harness. Raises `LimitReached` if a limit of the machine has caused it."""
        if limit := machine_limits.explain(excinfo.value):
            self.shows_results = False
            raise LimitReached(limit)
        self.problems.append(str(excrepr))

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        """Remember when a test began."""
        self._running[nodeid] = time.monotonic()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Save the result of a test. Pytest reports each phase of a test; one of these reports has the result."""
        result = getattr(report, "lab", None)
        if result is not None:
            attempt = replace(msgspec.convert(result, Attempt), rank=self._expected[report.nodeid].rank)
            self._attempts[report.nodeid] = attempt
            test_folder = self.folder / folder_name(report.nodeid)
            if file := next(test_folder.rglob(REMARK_FILE), None):
                attempt.remark = file.read_text()
        elif report.failed and report.nodeid not in self._attempts:
            self._attempts[report.nodeid] = attempt = self._expected[report.nodeid]
            attempt.failure = Failure(report.longreprtext, seed=0, replay="", folder=str(self.folder))
            attempt.failure.tidy()
            if limit := machine_limits.explain(report.longreprtext):
                attempt.failure.blame_limit(limit)
            if limit or getattr(report, "is_inconclusive", False):  # its worker was killed, see `dispatcher`
                attempt.status = "inconclusive"
                attempt.runs = attempt.undecided = 1

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        """Write the result of a test to `attempts.jsonl`, and print it if there is no terminal."""
        self._running.pop(nodeid, None)
        self._finished += 1
        if nodeid in self._attempts:
            jsonlines.append(self.folder / ATTEMPTS_FILE, self._attempts[nodeid])
            if self._attempts[nodeid].suite in self.unbuilt:
                return
            server_output = captured_output.read(self.folder / folder_name(nodeid))
            if self._live is None or server_output:
                self._print_line(self._attempts[nodeid])
            if server_output:
                self.console.print(Text(server_output), soft_wrap=True)
            if self._live is None:
                self._announce()

    # --- while it runs -----------------------------------------------------------------------------------------------

    def refresh(self) -> None:
        """Redraw the running tests, unless that was done just now."""
        if self._live is not None and time.monotonic() - self._refreshed_at >= 1 / REFRESHES_PER_SECOND:
            self._refreshed_at = time.monotonic()
            self._live.refresh()

    def _explain_early(self, test: str, explanation: str) -> None:
        """Print the explanation of a test that has hung, if the run will end with that test."""
        rank = next(blank.rank for blank in self._expected.values() if blank.item_id == test)
        first = self._first_failure()
        if self._has_finished_before(rank) and (first is None or first.rank > rank):
            self.console.out(printable(explanation), highlight=False)

    def _first_failure(self) -> Attempt | None:
        """Return the failure that the last screen would show if the run ended now."""
        attempts = [each for each in self.attempts() if each.suite not in self.unbuilt]
        return next((each for each in failures_in_order(attempts) if each.status != "inconclusive"), None)

    def _has_finished_before(self, rank: int) -> bool:
        return all(nodeid in self._attempts for nodeid, blank in self._expected.items() if blank.rank < rank)

    def _is_settled(self, failed: Attempt) -> bool:
        """Whether the tests before this one have run.

        The simulation reports a failure when these have passed their first seed. A later seed can still fail.
        """
        return self._options.world == "sim" or self._has_finished_before(failed.rank)

    def _announce(self) -> None:
        """Print the first failure as soon as the tests before it have passed."""
        first = self._first_failure()
        if first is None or self._unwritten(first) or (self._announced and self._announced.rank == first.rank):
            return
        if self._is_settled(first):
            label = "An earlier test fails with more seeds" if self._announced else "First failure"
            self.console.print(failure_text.notice(first, label), soft_wrap=True)
            self._announced = first

    def _unwritten(self, attempt: Attempt) -> str:
        return (
            unimplemented_headline(attempt.failure.finding.unwritten, self._options.submission)
            if attempt.failure
            else ""
        )

    def _print_line(self, attempt: Attempt) -> None:
        if line := self._unwritten(attempt):
            if line not in self._unwritten_lines:
                self._unwritten_lines.add(line)
                self.console.print(Text(f"not implemented: {line}"), soft_wrap=True)
            return
        details = f"{attempt.seconds:.1f} s"
        if attempt.world == "sim":
            details += ", 1 seed" if attempt.runs == 1 else f", {attempt.runs} seeds"
            if attempt.runs > 1 and attempt.seconds:
                details += f" at {attempt.runs / attempt.seconds:.1f} a second"
            if attempt.failed_seeds:
                details += f", {len(attempt.failed_seeds)} failed"
        episodes_run, known_episodes = attempt.episodes
        if known_episodes:
            details += f", {pluralize(episodes_run, 'episode')}"
        if attempt.missed_episodes:
            details += f", {attempt.missed_episodes} more not triggered"
        self.console.print(
            Text.assemble(
                (f"{attempt.status:12}", STATUS_COLOURS[attempt.status]),
                f" {attempt.world:7} {attempt.suite:11} {attempt.title} ({details})",
            ),
            soft_wrap=True,
        )

    def _live_view(self) -> RenderableType:
        now = time.monotonic()
        head = Text.assemble(
            (self.heading, "bold"),
            f"  {self._finished} of {len(self._expected)}  ",
            points_summary.tally(self.results()),
            f"  {now - self._started:.0f} s",
        )
        bar = Table.grid()  # without the table, no line break would follow the progress bar
        bar.add_row(ProgressBar(total=max(len(self._expected), 1), completed=self._finished, width=60))
        lines = Table.grid(padding=(0, 2))
        running = list(self._running.items())
        for nodeid, started in running[:MAX_RUNNING_LINES]:
            elapsed = now - started
            lines.add_row(f"{elapsed:5.1f} s", str(folder_name(nodeid)), self._progress_of(nodeid, elapsed))
        if len(running) > MAX_RUNNING_LINES:
            lines.add_row("", f"and {len(running) - MAX_RUNNING_LINES} more", "")
        first = self._first_failure()
        if first and (self._is_settled(first) or not self._unwritten(first)):
            hint = Text("Ctrl-C skips the other tests, and explains this one.", "dim")
            hints = [hint] if gets_ctrl_c(self.console) else []
            return Group(failure_text.notice(first, "First failure so far"), *hints, head, bar, lines)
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

    def selected(self) -> list[TestResult]:
        """Return a result for each selected test, even if the test has not run."""
        return [summarise(attempts) for attempts in by_test(self._with_skipped())]

    def _with_skipped(self) -> list[Attempt]:
        """Return the attempts, and a skipped one for each test that has not run."""
        blanks = self._expected.values()
        tests = {blank.test: [replace(blank, status="skipped", policy="all")] for blank in blanks}
        tests |= {attempts[0].test: attempts for attempts in self._tests()}
        return [attempt for attempts in tests.values() for attempt in attempts]

    def attempts(self) -> list[Attempt]:
        """Return the result of each finished pytest item, ordered as in the files."""
        return [attempt for attempts in self._tests() for attempt in attempts]

    def _tests(self) -> list[list[Attempt]]:
        """Return the attempts at each test, ordered as in the files."""
        return by_test(self._attempts[nodeid] for nodeid in self._expected if nodeid in self._attempts)

    def _show_results(self) -> None:
        """Explain one failure, write the report, and print the last screen."""
        attempts = [each for each in self._with_skipped() if each.suite not in self.unbuilt]
        run = FinishedRun(self.folder, attempts, time.monotonic() - self._started, self.interrupted)
        screen = LastScreen(self.console, self._options, self._items, run, self._record)
        if any(each.failure and each.failure.cause != "machine limit" for each in attempts):
            with suppress(KeyboardInterrupt):
                self._explain(screen)
        screen.show()
        if self.unbuilt:
            self.console.print(Text(f"Not built, and so not tested: {', '.join(sorted(self.unbuilt))}", "red"))
        if self._seeds_left:
            self.console.print(Text(self._seeds_left), soft_wrap=True)
        for problem in self.problems:
            self.console.print(
                Panel(Text(problem), title="outside of the tests", border_style="red", title_align="left")
            )

    def _explain(self, screen: LastScreen) -> None:
        """Explain the first failure, and write the report. This can take long, so save the plain results first."""
        with suppress(OSError):  # for example, the disk is full. The results are still shown
            self._save(self)
        if screen.can_simplify:  # the user can read the message during the search
            self._announce()
        with self.console.status("explaining the failure") as status:
            try:
                screen.explain_failure(self._simplify, status.update)
            finally:  # even after Ctrl-C, a simpler run may have replaced the original one
                with screen.catching_errors():
                    jsonlines.write(self.folder / ATTEMPTS_FILE, self.attempts())
            status.update("writing the report")
            with screen.catching_errors():
                self._report(self)
            with screen.catching_errors():
                screen.check_lower_services(status.update)
