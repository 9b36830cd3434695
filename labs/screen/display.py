"""The terminal while `lab test` builds, runs tests and explains a failure."""

import os
import sys
import time
from contextlib import ExitStack
from typing import Final

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.status import Status
from rich.table import Table
from rich.text import Text

from labs.runner.options import TestOptions
from labs.runner.run_events import (
    Building,
    Built,
    Explaining,
    Finished,
    Hung,
    Planned,
    Printed,
    Progress,
    RunEvent,
    Started,
    Tick,
)
from labs.scoring.failure_headlines import unimplemented_headline
from labs.scoring.results import (
    Attempt,
    by_test,
    failures_in_order,
    folder_name,
    summarise,
)
from labs.screen import failure_text, points_summary
from labs.screen.animation import animated
from labs.screen.points_summary import STATUS_COLOURS
from labs.support.exit_status import redirect_to_devnull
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


def gets_ctrl_c(console: Console) -> bool:
    """Whether Ctrl-C goes to this process. Under `--watch` it goes to the watch, and ends it."""
    try:
        return os.tcgetpgrp(console.file.fileno()) == os.getpgrp()
    except OSError:
        return False


class Display:
    """Prints the events of the runner. In a terminal it shows the running tests; elsewhere, a line for each result."""

    def __init__(self, console: Console, options: TestOptions) -> None:
        self._console = console
        self._options = options
        self._started = time.monotonic()
        self._heading = ""
        self._expected: dict[str, Attempt] = {}
        """An empty result for each case, by its id."""
        self._unbuilt: set[str] = set()
        """The suites whose build has failed. The user has seen the error, so these suites' tests are not shown."""
        self._running: dict[str, float] = {}
        """The start time of each running case."""
        self._progress: dict[str, Progress] = {}
        self._output: dict[str, str] = {}
        """What the servers of a case have written. It is printed below the case's result."""
        self._held_output: list[tuple[Attempt, str]] = []
        """The same for simulated failures. It waits, because one of them will show the prints of another run."""
        self._finished: dict[str, Attempt | None] = {}
        self._has_announced = False
        """Whether a failure has been printed before the end of the run."""
        self._unwritten_lines: set[str] = set()
        """The lines that have been printed about unwritten code. Each stands for all tests that reach it."""
        self._animations = ExitStack()
        self._live: Live | None = None
        self._refreshed_at = 0.0
        self._status: Status | None = None

    def show(self, event: RunEvent) -> None:
        """Show one event."""
        match event:
            case Building(line):
                self._say(line)
            case Built():
                self._show_build(event)
            case Planned():
                self._begin(event)
            case Tick():
                self._refresh()
            case Started(case):
                self._running[case] = time.monotonic()
            case Progress(case):
                self._progress[case] = event
            case Hung():
                self._explain_early(event)
            case Printed(case, text):
                self._output[case] = text
            case Finished():
                self._finish(event)
            case Explaining():
                self._show_step(event)

    def close(self) -> None:
        """Remove all that was shown only for the moment."""
        self._animations.close()
        self._live = self._status = None

    # --- before the tests --------------------------------------------------------------------------------------------

    def _say(self, text: str, style: str = "") -> None:
        if text:
            self._console.print(Text(printable(text), style), soft_wrap=True)

    def _show_build(self, built: Built) -> None:
        self._say(built.hint, "yellow")
        if built.warning:
            self._say(f"Warning: {built.warning}", "yellow")
        if built.error:
            first_line, _, rest = built.error.partition("\n")
            self._say(f"No test of {built.lab} can run, because {first_line}", "bold red")
            self._say(rest)
            self._unbuilt |= built.suites

    def _begin(self, plan: Planned) -> None:
        self._expected = plan.blanks
        labs = " ".join(dict.fromkeys(blank.lab for blank in plan.blanks.values()))
        self._heading = (
            f"{labs}, both worlds" if self._options.world == "both" else f"{labs}, {self._options.world} world"
        )
        if plan.may_add_workers:
            self._heading += f", {plan.processes} or more workers"
        elif plan.processes > 1:
            self._heading += f", {plan.processes} workers"
        if self._console.is_terminal and not plan.has_prompt:  # the running tests would overwrite a prompt
            self._live = Live(
                get_renderable=self._live_view,
                console=self._console,
                transient=True,
                auto_refresh=not plan.forks,
                refresh_per_second=REFRESHES_PER_SECOND,
                redirect_stdout=False,  # pytest captures these streams
                redirect_stderr=False,
            )
            self._animations.enter_context(animated(self._live))

    # --- during the tests --------------------------------------------------------------------------------------------

    def _refresh(self) -> None:
        """Redraw the running tests, unless that was done just now."""
        if self._live is not None and time.monotonic() - self._refreshed_at >= 1 / REFRESHES_PER_SECOND:
            self._refreshed_at = time.monotonic()
            self._live.refresh()

    def _finish(self, finished: Finished) -> None:
        attempt = self._finished[finished.case] = finished.attempt
        self._running.pop(finished.case, None)
        server_output = self._output.pop(finished.case, "")
        if attempt is None or attempt.suite in self._unbuilt:
            return
        if server_output and attempt.world == "sim" and attempt.failure and not attempt.failure.finding.unwritten:
            self._held_output.append((attempt, server_output))
            server_output = ""
        if self._live is None or server_output:
            self._print_line(attempt)
        if server_output:
            self._console.print(Text(server_output), soft_wrap=True)
        goes_on = not self._options.first and len(self._finished) < len(self._expected)
        if self._live is None and goes_on:  # otherwise the last screen comes now
            self._announce()

    def _explain_early(self, hung: Hung) -> None:
        """Print the explanation of a test that has hung, if the run will end with that test."""
        rank, first = self._expected[hung.case].rank, self._first_failure()
        if self._has_finished_before(rank) and (first is None or first.rank > rank):
            self._console.out(printable(hung.explanation), highlight=False)

    def _attempts(self) -> list[Attempt]:
        """Return the results so far, ordered as in the files."""
        return [attempt for case in self._expected if (attempt := self._finished.get(case))]

    def _first_failure(self) -> Attempt | None:
        """Return the failure that the last screen would show if the run ended now."""
        attempts = [each for each in self._attempts() if each.suite not in self._unbuilt]
        return next((each for each in failures_in_order(attempts) if each.status != "inconclusive"), None)

    def _has_finished_before(self, rank: int) -> bool:
        return all(case in self._finished for case, blank in self._expected.items() if blank.rank < rank)

    def _is_settled(self, failed: Attempt) -> bool:
        """Whether the tests before this one have run.

        The simulation reports a failure when these have passed their first seed. A later seed can still fail.
        """
        return self._options.world == "sim" or self._has_finished_before(failed.rank)

    def _announce(self) -> None:
        """Print the first failure as soon as the tests before it have passed."""
        first = None if self._has_announced else self._first_failure()
        if first and not self._unwritten(first) and self._is_settled(first):
            self._console.print(failure_text.notice(first), soft_wrap=True)
            self._has_announced = True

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
                self._console.print(Text(f"not implemented: {line}"), soft_wrap=True)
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
            details += f", {pluralize(episodes_run, 'fault')} tried"
        if attempt.missed_episodes:
            details += f", {attempt.missed_episodes} more not injected"
        self._console.print(
            Text.assemble(
                (f"{attempt.status:12}", STATUS_COLOURS[attempt.status]),
                f" {attempt.world:7} {attempt.suite:11} {attempt.title} ({details})",
            ),
            soft_wrap=True,
        )

    def _live_view(self) -> RenderableType:
        now = time.monotonic()
        head = Text.assemble(
            (self._heading, "bold"),
            f"  {len(self._finished)} of {len(self._expected)}  ",
            points_summary.tally(summarise(attempts) for attempts in by_test(self._attempts())),
            f"  {now - self._started:.0f} s",
        )
        bar = Table.grid()  # without the table, no line break would follow the progress bar
        bar.add_row(ProgressBar(total=max(len(self._expected), 1), completed=len(self._finished), width=60))
        lines = Table.grid(padding=(0, 2))
        running = list(self._running.items())
        for case, started in running[:MAX_RUNNING_LINES]:
            elapsed = now - started
            lines.add_row(f"{elapsed:5.1f} s", str(folder_name(case)), self._progress_of(case, elapsed))
        if len(running) > MAX_RUNNING_LINES:
            lines.add_row("", f"and {len(running) - MAX_RUNNING_LINES} more", "")
        first = self._first_failure()
        if first and (self._is_settled(first) or not self._unwritten(first)):
            hint = Text("Ctrl-C skips the other tests, and explains this one.", "dim")
            hints = [hint] if gets_ctrl_c(self._console) else []
            return Group(failure_text.notice(first), *hints, head, bar, lines)
        return Group(head, bar, lines)

    def _progress_of(self, case: str, elapsed: float) -> str:
        progress = self._progress.get(case)
        if progress is None:
            return ""
        rate = progress.done / elapsed if elapsed > 0 else 0
        so_far = f"{progress.done} of {progress.total} seeds, {rate:.0f} a second"
        if self._expected[case].world == "process":  # with --until-confident, the total is not known
            so_far = f"{progress.done} runs"
        return so_far + (f", {progress.failed} failed" if progress.failed else "")

    # --- after the tests ---------------------------------------------------------------------------------------------

    def show_held_output(self, besides: Attempt | None) -> None:
        """Print the output of the failures in the simulation. The last screen has that of the attempt `besides`."""
        self.close()
        for attempt, output in self._held_output:
            if attempt != besides:
                self._console.print(Text(output), soft_wrap=True)

    def _show_step(self, explaining: Explaining) -> None:
        if self._status is None:
            self.close()
            self._status = self._animations.enter_context(animated(self._console.status(explaining.step)))
        step = Text(explaining.step)
        if explaining.is_search and gets_ctrl_c(self._console):
            step.append(" (Ctrl-C skips this)")
        if explaining.is_search and (first := self._first_failure()):  # the user can read it during the search
            step = Text.assemble(step, "\n", failure_text.notice(first))
        self._status.update(step)
