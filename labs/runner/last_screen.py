"""The end of `lab test`: the progress, what has changed, one failure, and the next command.

These always fit the terminal. If the failure's details do not fit, too, they are printed above.
"""

import os
import shlex
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.text import Text

from labs.course.submission import check_runnable
from labs.runner import failure_text, points_summary, result_changes
from labs.runner.graded_item import GradedItem
from labs.runner.options import TestOptions
from labs.runner.selection import are_whole_labs, select, whole_original_labs
from labs.runner.shown_failure import ShownFailure
from labs.scoring.failure_headlines import headline, unimplemented_headline
from labs.scoring.results import SEED_SEARCH_HINT, Attempt, Failure, by_test, failures_in_order, remarks, summarise
from labs.story.attach_to_failure import explain
from labs.support import explanation_errors
from labs.support.exit_status import BadUsage
from labs.support.paths import command, display_path

Simplifier = Callable[[str, Failure, Callable[[str], object]], Failure | None]
"""Finds the simplest run in which a test fails, and returns its failure, or None if there is no such run.

The arguments are the id of the test, its failure, and a function that shows the progress.
"""
MIN_STORY_WIDTH: Final = 40
"""The story of a failure gets at least this many columns."""
RESERVED_ROWS: Final = 2
"""The rows that stay free for the shell's prompt, or for the line of `--watch`."""
DETAILS_FILE: Final = ".details.txt"
"""The file in a run's folder with all details of the failure, in colour. Only a run under `--watch` writes it."""


def gets_ctrl_c(console: Console) -> bool:
    """Whether Ctrl-C goes to this process. Under `--watch` it goes to the watch, and ends it."""
    try:
        return os.tcgetpgrp(console.file.fileno()) == os.getpgrp()
    except OSError:
        return False


@dataclass(frozen=True, slots=True)
class FinishedRun:
    """What the last screen shows."""

    folder: Path
    attempts: list[Attempt]
    """The results of all selected tests. Those that have not run are "skipped"."""
    seconds: float
    interrupted: bool


class LastScreen:
    """Prepares and prints the end of a run of the tests `items`."""

    def __init__(self, console: Console, options: TestOptions, items: Sequence[GradedItem], run: FinishedRun) -> None:
        self._console = console
        self._options = options
        self._items = items
        self._run = run
        self._failed = failures_in_order(run.attempts)
        self._changes = result_changes.record(options, run.attempts, run.folder)
        self._is_simplified = False
        first = self._failed[0].failure if self._failed else None
        self._failure_folder = Path(first.folder) if first else run.folder
        """The folder of the shown failure's original run. A simpler run is in a subfolder."""

    @property
    def can_simplify(self) -> bool:
        """Whether to look for a simpler run of the failure that will be shown."""
        attempt = self._failed[0]
        return attempt.world == "sim" and attempt.status == "failed" and not self._run.interrupted

    def catching_errors(self) -> AbstractContextManager[None]:
        """Return a guard for a step of the explanation. If the step raises an exception, the screen says so."""
        return explanation_errors.saved_in(self._failure_folder)

    def explain_failure(self, simplify: Simplifier | None, progress: Callable[[str], object]) -> None:
        """Add a story to the failure that will be shown. In the simulation, first look for a simpler run.

        If Ctrl-C ends the search, explain the original run before `KeyboardInterrupt` is passed on.
        """
        attempt = self._failed[0]
        failure = attempt.failure
        assert failure
        try:
            if simplify and self.can_simplify:
                test = self._item(attempt).id
                hint = " (Ctrl-C skips this)" if gets_ctrl_c(self._console) else ""
                simpler = None
                with self.catching_errors():
                    simpler = simplify(test, failure, lambda step: progress(step + hint))
                self._is_simplified = simpler is not None and headline(simpler.message) != headline(failure.message)
                if simpler and simpler.episode != failure.episode:  # the replay command has the shrunk program
                    self._is_simplified = False
                attempt.failure = failure = simpler or failure
        finally:
            progress("explaining the failure")
            self._remember(attempt, failure)
            width = max(MIN_STORY_WIDTH, self._console.width - len(failure_text.INDENT))
            with self.catching_errors():
                attempt.failure = explain(failure, self._options.course, width)

    def _remember(self, attempt: Attempt, failure: Failure) -> None:
        options, item = self._options, self._item(attempt)
        shown = ShownFailure(
            course=str(options.course.file or ""),
            submission=os.path.abspath(options.submission) if options.submission else "",
            test=item.target,
            seed=failure.seed,
            episode=failure.episode,
            patience=options.patience,
            folder=failure.folder,
            search="" if attempt.world == "sim" else item.search(options),
        )
        with suppress(OSError):  # for example, the disk is full. The results are still shown
            shown.write(self._run.folder)

    def _item(self, attempt: Attempt) -> GradedItem:
        return next(item for item in self._items if item.id == attempt.item_id)

    def show(self) -> None:
        """Print the screen."""
        self._show_tables()
        self._print([Text(f"* {remark}", "yellow") for remark in remarks(self._run.attempts)])
        if self._failed:
            self._show_failure(self._failed[0])
        else:
            self._print([*self._effort(), self._counts(), *self._progress(), *self._next_stage()])

    def _show_failure(self, attempt: Attempt) -> None:
        console, failure = self._console, attempt.failure
        assert failure
        title = Text.assemble(("Next: ", "bold red"), (attempt.title, "bold"))
        head = [Text(), self._counts(), *self._progress(), Text(), *title.wrap(console, console.width)]
        page = self._unfinished_before(attempt) or self._page(attempt.lab, attempt.stage)
        if self._item(attempt).is_generated:  # its failure can come from any stage
            page = []
        if line := unimplemented_headline(failure.finding.unwritten, self._options.submission):
            self._print([*head, Text(failure_text.INDENT + line), *page, Text(f"replay  {failure.replay}", "bold")])
            return
        others = failure_text.format_others(console, self._failed)
        whole = failure_text.format_full(console, failure, self._is_simplified)
        if self._options.watched:
            with console.capture() as details:
                self._print([Text(attempt.title, "bold"), *whole, *self._failure_commands(failure), *others])
            with suppress(OSError):  # for example, the disk is full. The results are still shown
                (self._run.folder / DETAILS_FILE).write_text(details.get(), encoding="utf-8")
            room = console.height - RESERVED_ROWS - self._height(head[1:])
            self._print([*head, *failure_text.format_shortened(console, failure, room)])
            return
        self._print(others)
        foot = [*self._explanation_error(), *page, *self._failure_commands(failure)]
        room = console.height - RESERVED_ROWS - self._height([*head[1:], *foot])
        if console.is_terminal and self._height(whole) > room:
            self._print([Text(), Text(attempt.title, "bold"), *whole])
            whole = failure_text.format_shortened(console, failure, room)
        self._print([*head, *whole, *foot])

    def _explanation_error(self) -> list[Text]:
        file = self._failure_folder / explanation_errors.TRACEBACK_FILE
        if not file.exists():
            return []
        return [Text(f"{explanation_errors.NOTE} Traceback: {display_path(file)}", "yellow")]

    def _print(self, lines: list[Text]) -> None:
        for line in lines:
            self._console.print(line, soft_wrap=True)  # a command with line breaks could not be copied

    def _height(self, lines: list[Text]) -> int:
        return sum(1 + max(0, line.cell_len - 1) // self._console.width for line in lines)

    # --- progress ----------------------------------------------------------------------------------------------------

    def _by_lab(self) -> dict[str, list[list[Attempt]]]:
        """Return the attempts at each test, by lab."""
        labs: dict[str, list[list[Attempt]]] = {}
        for attempts in by_test(self._run.attempts):
            labs.setdefault(attempts[0].lab, []).append(attempts)
        return labs

    @cached_property
    def _total_label(self) -> str:
        return "total" if are_whole_labs(self._options.course, self._items) else "total of these tests"

    def _show_tables(self) -> None:
        options = self._options
        # If tests are repeated, always show the table, because it has their pass rates.
        if options.table or options.until_confident or options.repeat is not None:
            for lab, tests in self._by_lab().items():
                self._console.print(points_summary.table_of_tests(lab, tests, self._total_label))

    def _progress(self) -> list[Text]:
        """Return the points of each lab, the stages of the lab to work on, and the changes."""
        options, labs = self._options, self._by_lab()
        scaled = whole_original_labs(options.course, self._items) if options.original and not options.keyword else ()
        current = self._failed[0] if self._failed else None
        lines = []
        for lab, tests in labs.items():
            results = [summarise(attempts) for attempts in tests]
            if all(item.is_generated for item in self._items if item.suite.lab == lab):
                continue  # these have no points, and say nothing about the stages
            if all(result.status != "skipped" for result in results):  # an unfinished test has lost no points
                lines += points_summary.points_of_lab(f"{lab} {self._total_label}", results)
                if lab in scaled:
                    lines.append(points_summary.out_of_100(lab, results))
            if len(labs) == 1 or (current and current.lab == lab):
                lines += points_summary.stages(options.course.known[lab], results, current)
        for number, line in enumerate(self._changes.splitlines()):
            lines.append(Text(line))
            if number:  # a list of titles
                lines[-1].truncate(self._console.width, overflow="ellipsis")
        return lines

    def _effort(self) -> list[Text]:
        """Say how hard the simulation has looked for a failure."""
        simulated = [attempt for attempt in self._run.attempts if attempt.world == "sim"]
        seeds = points_summary.seeds(simulated) if self._options.seeds_by_time else ""
        sweeps = points_summary.sweeps(
            ran=sum(attempt.episodes[0] for attempt in simulated),
            missed=sum(attempt.missed_episodes for attempt in simulated),
            known=sum(attempt.episodes[1] for attempt in simulated),
        )
        return [Text(line) for line in (seeds, sweeps) if line]

    def _counts(self) -> Text:
        counts = points_summary.tally([summarise(attempts) for attempts in by_test(self._run.attempts)])
        stopped = ("interrupted: ", "red") if self._run.interrupted else ""
        return Text.assemble(stopped, counts, f" in {self._run.seconds:.1f} s")

    # --- what to do next ---------------------------------------------------------------------------------------------

    def _next_stage(self) -> list[Text]:
        """If all tests have passed, and they include all of their last stage, name the stage after it."""
        options, attempts = self._options, self._run.attempts
        last = max(attempts, key=lambda attempt: attempt.rank)
        have_all_passed = all(attempt.status == "passed" for attempt in attempts)
        if not have_all_passed or not last.stage or options.episode or len(self._by_lab()) > 1:
            return []
        try:
            stage_of = {item.id: item.position.stage for item in select(options.course, [last.lab])}
        except BadUsage:  # tests that the user has not asked for have an error
            return []
        wanted = {test for test, stage in stage_of.items() if stage == last.stage}
        is_whole_stage = wanted and wanted <= {item.id for item in self._items}
        if not is_whole_stage:
            return []
        if following := min((stage for stage in stage_of.values() if stage > last.stage), default=0):
            title = options.course.known[last.lab].stages[following - 1].title
            line = Text(f"Stage {last.stage} passes. Next is stage {following}: {title}.", "bold green")
            return [line, *self._page(last.lab, following), self._stage_command(last.lab, following)]
        lines = [Text(f"Stage {last.stage} passes. It is the last one.", "bold green")]
        if options.world == "sim" or len(self._items) < len(stage_of):
            lines.append(Text(f"For your points, use real processes: {self._test_command(last.lab)}"))
        if self._can_be_simulated():
            lines.append(Text(f"To search for rarer bugs: {self._test_command(last.lab)} --world sim --for 2m"))
        return lines

    def _can_be_simulated(self) -> bool:
        course, submission = self._options.course, self._options.submission
        try:
            if submission is not None:
                check_runnable(course, submission, self._items[0].suite.package, "sim")
        except BadUsage:
            return False
        return True

    def _unfinished_before(self, failed: Attempt) -> list[Text]:
        """If a run in real processes was stopped before an earlier stage had finished, lead to that stage."""
        unfinished = [each for each in self._run.attempts if each.status == "skipped" and each.world == "process"]
        stage = min((each.stage for each in unfinished if each.lab == failed.lab), default=failed.stage)
        if stage >= failed.stage:
            return []
        line = Text(f"But test stage {stage} first, because it has not finished:", "yellow")
        return [line, self._stage_command(failed.lab, stage)]

    def _page(self, lab: str, stage: int) -> list[Text]:
        """Say where to read about a stage, if the submission has the assignment."""
        page = Path(self._options.submission or "", self._options.course.known[lab].package, "README.md")
        return [Text(f"read    stage {stage} in {display_path(page)}")] if stage and os.path.isfile(page) else []

    def _stage_command(self, lab: str, stage: int) -> Text:
        return Text("test    " + self._test_command(f"{lab}::stage{stage}", "world", "sandbox", "reference"), "bold")

    def _test_command(self, target: str, *kept_options: str) -> str:
        submission = Path(display_path(self._options.submission)) if self._options.submission else None
        words = replace(self._options, submission=submission).words("submission", "patience", *kept_options)
        return f"{command()} test {shlex.join([target, *words])}"

    def _failure_commands(self, failure: Failure) -> list[Text]:
        if self._options.out:  # the plain commands would take `runs/latest`
            show, debug = f"{command()} show {shlex.quote(display_path(self._run.folder))}", failure.debug
        else:
            show, debug = f"{command()} show", f"{command()} debug"
        lines = [Text(f"diagram {show}")]
        if failure.debug:
            lines.append(Text(f"debug   {debug}"))
        if failure.replay:
            lines.append(Text(f"replay  {failure.replay}", "bold"))
        if failure.search:
            lines += [Text(SEED_SEARCH_HINT), Text(f"search  {failure.search}")]
        return lines
