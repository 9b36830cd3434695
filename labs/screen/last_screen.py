"""The end of `lab test`: the progress, one failure, and the next commands.

There is one layout, whatever the height of the terminal. The *details* are the same layout with a few more rows. They
are printed with `-v`, and saved for a key of `--watch`.
"""

from typing import Final

from rich.console import Console
from rich.panel import Panel
from rich.text import Text

from labs.runner.finished_run import FinishedRun
from labs.runner.open_failures import Record
from labs.runner.selected_tests import all_tests_of
from labs.scoring.failure_headlines import unimplemented_headline
from labs.scoring.results import Attempt, remarks
from labs.screen import failure_text, points_summary, progress_rows
from labs.screen.next_steps import NextSteps
from labs.support import explanation_errors
from labs.support.paths import display_path

MIN_STORY_WIDTH: Final = 40
"""The story of a failure gets at least this many columns."""
SCREEN_FILE: Final = ".screen.txt"
DETAILS_FILE: Final = ".details.txt"
"""Under `--watch`, a failure is not printed. These files in the run's folder have it, in colour, for the watch."""


def story_width(console: Console) -> int:
    """Return the columns that the story of a failure gets."""
    return max(MIN_STORY_WIDTH, console.width - len(failure_text.INDENT))


class LastScreen:
    """Prints the end of a run. The record already has the run's results."""

    def __init__(self, console: Console, run: FinishedRun, record: Record) -> None:
        self._console = console
        self._options = run.options
        self._run = run
        self._record = record
        self._steps = NextSteps(run.options, record)

    def show(self) -> None:
        """Print the screen. If nothing could be built, the user has already seen why."""
        run = self._run
        if run.shown:
            self._show_tables()
            if run.failed:
                self._show_failure(run.failed[0])
            else:
                self._print([*self._effort(), *self._progress(self._options.table), *self._after_passing()])
            if run.unbuilt:
                self._console.print(Text(f"Not built, and so not tested: {', '.join(sorted(run.unbuilt))}", "red"))
        if run.seeds_left:
            self._print([Text(run.seeds_left)])
        for problem in run.problems:
            self._console.print(
                Panel(Text(problem), title="outside of the tests", border_style="red", title_align="left")
            )
        if run.leftovers:
            self._print([Text(run.leftovers)])

    def _print(self, lines: list[Text]) -> None:
        for line in lines:
            self._console.print(line, soft_wrap=True)  # a command with line breaks could not be copied

    def _show_tables(self) -> None:
        options = self._options
        # If tests are repeated, always show the table, because it has their pass rates.
        if options.table or options.until_confident or options.repeat is not None:
            for lab, tests in self._run.by_lab().items():
                self._console.print(points_summary.table_of_tests(lab, tests, progress_rows.total_label(self._run)))

    def _progress(self, in_detail: bool) -> list[Text]:
        run = self._run
        details = progress_rows.details(run) if in_detail else []
        left_out = [Text(f"* {remark}", "yellow") for remark in remarks(run.shown)]
        return [*left_out, *details, *progress_rows.rows(run, self._record, self._console.width)]

    # --- a failure ---------------------------------------------------------------------------------------------------

    def _show_failure(self, attempt: Attempt) -> None:
        in_detail = self._options.table
        others = failure_text.format_others(self._console, self._run.failed)
        progress = [*self._progress(in_detail), Text()]
        evidence, commands = self._failure(attempt, in_detail)
        if self._options.watched:
            all_evidence, all_commands = self._failure(attempt, in_detail=True)
            details = [*self._progress(in_detail=True), Text(), *all_evidence, *all_commands, *others]
            if self._save(DETAILS_FILE, details) and self._save(SCREEN_FILE, [*progress, *evidence, *commands]):
                return
        if self._console.is_terminal and not failure_text.fits(self._console, [*evidence, *commands]):
            evidence += [*failure_text.format_reminder(self._console, attempt), Text()]
        self._print([*others, Text(), *progress, *evidence, *commands])

    def _failure(self, attempt: Attempt, in_detail: bool) -> tuple[list[Text], list[Text]]:
        """Return the rows of a failure, and the commands below them."""
        console, steps, failure = self._console, self._steps, attempt.failure
        assert failure
        test, lower = self._run.item_of(attempt), self._run.explanation.lower_fact
        notes = failure_text.format_notes(console, self._notes(attempt))
        if file := self._run.explanation.traceback_file:  # not wrapped, so that the path can be copied
            notes.append(Text(f"{explanation_errors.NOTE} Traceback: {display_path(file)}", "yellow"))
        prints = self._run.explanation.prints
        if line := unimplemented_headline(failure.finding.unwritten, self._options.submission):
            start = [steps.suite(lower.suite)] if lower else steps.page(attempt.lab, attempt.stage)
            rows = [Text(line, "bold"), *failure_text.format_test(console, attempt), *notes]
            if not self._options.show_output:  # `-s` has shown them, because this screen has no story
                rows += failure_text.format_prints(console, prints, in_detail)
            return [*rows, Text()], [*start, *steps.replay(failure)]
        output = failure_text.format_output(console, failure, prints, in_detail, self._options.show_output)
        rows = failure_text.format_failure(console, attempt, output, in_detail, has_hint=self._options.table)
        if in_detail:
            commands = steps.all_commands(test, failure, attempt.world, self._run.folder)
        else:
            commands = steps.main_commands(failure, self._run.folder)
        return [*rows, *([Text(), *notes] if notes else []), Text()], commands

    def _notes(self, attempt: Attempt) -> list[str]:
        """Return the facts that a reader of this failure has to know, besides its evidence."""
        explanation, notes = self._run.explanation, []
        if stage := self._unfinished_before(attempt):
            notes.append(f"The tests of {attempt.lab}::stage{stage} come first, but have not finished.")
        if lower := explanation.lower_fact:
            notes.append(f"{lower.suite.name}, which {attempt.suite} uses, {lower.text}")
        if explanation.reached_limit:
            notes.append(f"The explanation is incomplete, because {explanation.reached_limit}")
        return [*notes, *progress_rows.limits(self._run)]

    def _unfinished_before(self, failed: Attempt) -> int:
        """If a run in real processes was stopped before an earlier stage had finished, return that stage, or else 0."""
        unfinished = [each for each in self._run.shown if each.status == "skipped" and each.world == "process"]
        stage = min((each.stage for each in unfinished if each.lab == failed.lab), default=failed.stage)
        return stage if stage < failed.stage else 0

    def _save(self, name: str, lines: list[Text]) -> bool:
        """Write a file into the run's folder. Return False if that fails, for example because the disk is full."""
        with self._console.capture() as text:
            self._print(lines)
        try:
            (self._run.folder / name).write_text(text.get(), encoding="utf-8")
        except OSError:
            return False
        return True

    # --- no failure --------------------------------------------------------------------------------------------------

    def _effort(self) -> list[Text]:
        """Say how hard the simulation has looked for a failure."""
        simulated = [attempt for attempt in self._run.shown if attempt.world == "sim"]
        seeds = points_summary.seeds(simulated) if self._options.seeds_by_time else ""
        sweeps = points_summary.sweeps(
            ran=sum(attempt.episodes[0] for attempt in simulated),
            missed=sum(attempt.missed_episodes for attempt in simulated),
            known=sum(attempt.episodes[1] for attempt in simulated),
        )
        return [Text(line) for line in (seeds, sweeps) if line]

    def _after_passing(self) -> list[Text]:
        return self._open_failures() or self._after_stage()

    def _open_failures(self) -> list[Text]:
        """Describe the first test that has passed now, but whose earlier failure is still open."""
        passed = [attempt for attempt in self._run.shown if attempt.status == "passed"]
        for attempt in sorted(passed, key=lambda attempt: attempt.rank):
            if lines := self._steps.open_failure(self._run.item_of(attempt), attempt.world):
                return lines
        return []

    def _after_stage(self) -> list[Text]:
        """If all tests have passed, and they include all of their last stage, say what comes after that stage."""
        run = self._run
        attempts = [attempt for attempt in run.shown if not run.item_of(attempt).is_generated]
        if not attempts or self._options.episode or any(attempt.status != "passed" for attempt in attempts):
            return []
        last = run.item_of(max(attempts, key=lambda attempt: attempt.rank))
        lab, stage = last.suite.lab, last.position.stage
        tests, selected = all_tests_of(self._options.course, lab), {item.id for item in run.items}
        wanted = {test.id for test in tests if test.position.stage == stage}
        if not wanted or not wanted <= selected:
            return []
        is_whole_lab = all(test.id in selected for test in tests)
        target = lab if is_whole_lab else f"{lab}::{last.stage_name}"
        race = self._steps.race(last, target, "These tests have not looked for data races. To do that:")
        if not stage or len(run.by_lab()) > 1:
            return race
        return [*race, *self._steps.next_stage(last, tests, is_whole_lab)]
