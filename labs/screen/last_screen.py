"""The end of `lab test`: the progress, what has changed, one failure, and the next command.

If all this does not fit the terminal, the details of the failure are printed first. Below them follows a short screen,
in which the failure's evidence gets its rows before the commands do.
"""

from contextlib import suppress
from functools import cached_property
from typing import Final, get_args

from msgspec.structs import replace
from rich.console import Console
from rich.panel import Panel
from rich.text import Text

from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import are_whole_labs, select, whole_original_labs
from labs.runner.finished_run import FinishedRun
from labs.runner.lower_services import LowerFailure
from labs.runner.open_failures import Change, Record
from labs.scoring.failure_headlines import unimplemented_headline
from labs.scoring.results import Attempt, Failure, TestResult, by_test, remarks, summarise
from labs.screen import failure_text, points_summary, stage_progress
from labs.screen.next_steps import NextSteps
from labs.screen.screen_rows import Room, side_by_side
from labs.support import explanation_errors
from labs.support.exit_status import BadUsage
from labs.support.paths import display_path

MIN_STORY_WIDTH: Final = 40
"""The story of a failure gets at least this many columns."""
PROMPT_ROWS: Final = 1
WATCH_ROWS: Final = 2
"""The rows that stay free for the shell's prompt, or for the note and the keys of `--watch`."""
DETAILS_FILE: Final = ".details.txt"
"""The file in a run's folder with all details of the failure, in colour. Only a run under `--watch` writes it."""
NAMED_CHANGES: Final[tuple[Change, ...]] = ("fixed", "newly failing")
"""The tests with these changes are listed by their titles."""


def story_width(console: Console) -> int:
    """Return the columns that the story of a failure gets."""
    return max(MIN_STORY_WIDTH, console.width - len(failure_text.INDENT))


class LastScreen:
    """Prints the end of a run. The record already has the run's results."""

    def __init__(self, console: Console, run: FinishedRun, record: Record) -> None:
        self._console = console
        self._options = run.options
        self._items = {item.id: item for item in run.items}
        self._run = run
        self._attempts = run.shown
        self._failed = run.failed
        self._changes = run.changes
        self._explanation = run.explanation
        self._record = record
        self._steps = NextSteps(run.options, record)

    @property
    def _lower_cause(self) -> LowerFailure | None:
        failure = self._explanation.lower_failure
        return failure if failure and failure.may_be_the_cause else None

    def _item(self, attempt: Attempt) -> GradedItem:
        return self._items[attempt.item_id]

    def show(self) -> None:
        """Print the screen. If nothing could be built, the user has already seen why."""
        run = self._run
        if self._attempts:
            self._show_results()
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

    def _show_results(self) -> None:
        self._show_tables()
        self._print([Text(f"* {remark}", "yellow") for remark in remarks(self._attempts)])
        if self._failed:
            self._show_failure(self._failed[0])
        else:
            self._print([*self._effort(), *self._status(), *(self._open_failures() or self._after_passing())])

    def _print(self, lines: list[Text]) -> None:
        for line in lines:
            self._console.print(line, soft_wrap=True)  # a command with line breaks could not be copied

    # --- a failure ---------------------------------------------------------------------------------------------------

    def _show_failure(self, attempt: Attempt) -> None:
        console, failure = self._console, attempt.failure
        assert failure
        if self._lower_cause:  # the hint blames the upper service, which may be correct
            failure = replace(failure, catches="")
        head = [*self._status(), Text(), *self._title(attempt)]
        if line := unimplemented_headline(failure.finding.unwritten, self._options.submission):
            where = self._unfinished_before(attempt) or self._steps.unwritten_below(self._item(attempt), failure)
            foot = [*(where or self._page(attempt)), *self._replay(failure)]
            self._print([Text(), *head, Text(failure_text.INDENT + line), *foot])
            return
        others = failure_text.format_others(console, self._failed)
        whole = failure_text.format_full(console, failure, self._explanation.is_simplified)
        searches = self._steps.searches(self._item(attempt), failure, attempt.world)
        tools = [Text(f"{label:7} {command}") for label, command in self._tools(failure).items()]
        commands = [*tools, *self._replay(failure), *searches]
        foot = [*self._warnings(attempt), *self._lower_note(attempt), *self._page(attempt), *commands]
        details = [Text(attempt.title, "bold"), *whole, *foot]
        if self._options.watched:  # a pager opens at the top, and a terminal shows the end
            self._save([*details, *others, Text(), *self._status()])
        elif not console.is_terminal or self._room().fits([*head, *whole, *foot]):
            self._print([*others, Text(), *head, *whole, *foot])
            return
        else:
            self._print([*others, Text(), *self._status(), Text(), *details])
        self._print([Text(), *self._short_screen(attempt, failure, searches)])

    def _short_screen(self, attempt: Attempt, failure: Failure, searches: list[Text]) -> list[Text]:
        """Return as much as fits the terminal. Under `--watch`, keys replace most commands."""
        console, room, is_watched = self._console, self._room(), self._options.watched
        stages = room.take_all(self._stages)
        title = room.take_all(self._title(attempt))
        warnings = room.take_all(self._warnings(attempt))
        tools = [Text(f"{label}: {command}") for label, command in self._tools(failure).items()]
        tools.append(Text("Scroll up for all details.", "dim"))
        tools = [] if is_watched else room.take_all(side_by_side(tools, console.width))
        with room.keeping(failure_text.main_evidence(console, failure, room)):
            scores = room.take_all(self._scores()) if self._run.interrupted else room.take(self._scores())
            warnings += room.take(self._lower_note(attempt))
        commands = searches or ([] if is_watched else self._replay(failure))
        evidence, commands = failure_text.format_shortened(console, failure, room, commands)
        page = room.take(self._page(attempt))
        gap = room.take([Text()])
        return [*scores, *stages, *gap, *title, *evidence, *warnings, *page, *commands, *tools]

    def _room(self) -> Room:
        reserved = WATCH_ROWS if self._options.watched else PROMPT_ROWS
        return Room(self._console.height - reserved, self._console.width)

    def _save(self, details: list[Text]) -> None:
        with self._console.capture() as text:
            self._print(details)
        with suppress(OSError):  # for example, the disk is full. The results are still shown
            (self._run.folder / DETAILS_FILE).write_text(text.get(), encoding="utf-8")

    def _title(self, attempt: Attempt) -> list[Text]:
        title = Text.assemble(("Next: ", "bold red"), (attempt.title, "bold"))
        return list(title.wrap(self._console, self._console.width))

    def _warnings(self, attempt: Attempt) -> list[Text]:
        """Return the reasons why the failure's cause may lie elsewhere, or why it has no explanation."""
        lines = self._unfinished_before(attempt)
        if not lines and (failure := self._lower_cause):
            lines = self._steps.lower_cause(failure, attempt.suite, self._console.width)
        if self._explanation.reached_limit:
            lines.append(Text(f"The explanation is incomplete, because {self._explanation.reached_limit}", "yellow"))
        if file := self._explanation.traceback_file:
            lines.append(Text(f"{explanation_errors.NOTE} Traceback: {display_path(file)}", "yellow"))
        return lines

    def _lower_note(self, attempt: Attempt) -> list[Text]:
        if self._lower_cause or self._unfinished_before(attempt):
            return []
        if self._explanation.lower_failure:
            return self._steps.lower_aside(self._explanation.lower_failure, self._console.width)
        return self._steps.lower_untested(self._explanation.lower_not_passed, attempt.suite)

    def _unfinished_before(self, failed: Attempt) -> list[Text]:
        """If a run in real processes was stopped before an earlier stage had finished, lead to that stage."""
        unfinished = [each for each in self._attempts if each.status == "skipped" and each.world == "process"]
        stage = min((each.stage for each in unfinished if each.lab == failed.lab), default=failed.stage)
        return self._steps.earlier_stage(failed.lab, stage) if stage < failed.stage else []

    def _page(self, attempt: Attempt) -> list[Text]:
        """Say where to read about the failure's stage, unless the cause may be in any other."""
        is_elsewhere = attempt.status == "inconclusive" or self._unfinished_before(attempt) or self._lower_cause
        return [] if is_elsewhere or self._item(attempt).is_generated else self._steps.page(attempt.lab, attempt.stage)

    def _tools(self, failure: Failure) -> dict[str, str]:
        return self._steps.tools(failure, self._run.folder)

    def _replay(self, failure: Failure) -> list[Text]:
        return [Text(f"replay  {failure.replay}", "bold")] if failure.replay else []

    # --- no failure --------------------------------------------------------------------------------------------------

    def _open_failures(self) -> list[Text]:
        """Describe the first test that has passed now, but whose earlier failure is still open."""
        passed = [attempt for attempt in self._attempts if attempt.status == "passed"]
        for attempt in sorted(passed, key=lambda attempt: attempt.rank):
            if lines := self._steps.open_failure(self._item(attempt), attempt.world):
                return lines
        return []

    def _after_passing(self) -> list[Text]:
        """If all tests have passed, and they include all of their last stage, say what comes after that stage."""
        attempts = [attempt for attempt in self._attempts if not self._item(attempt).is_generated]
        if not attempts or self._options.episode or any(attempt.status != "passed" for attempt in attempts):
            return []
        last = self._item(max(attempts, key=lambda attempt: attempt.rank))
        lab, stage = last.suite.lab, last.position.stage
        tests = self._tests_of(lab)
        wanted = {test.id for test in tests if test.position.stage == stage}
        if not wanted or not wanted <= self._items.keys():
            return []
        is_whole_lab = all(test.id in self._items for test in tests)
        target = lab if is_whole_lab else f"{lab}::{last.stage_name}"
        race = self._steps.race(last, target, "These tests have not looked for data races. To do that:")
        if not stage or len(self._by_lab()) > 1:
            return race
        return [*race, *self._steps.next_stage(last, tests, is_whole_lab)]

    def _tests_of(self, lab: str, original: bool = False) -> list[GradedItem]:
        try:
            return select(self._options.course, [lab], original=original)
        except BadUsage:  # tests that the user has not asked for have an error
            return []

    def _effort(self) -> list[Text]:
        """Say how hard the simulation has looked for a failure."""
        simulated = [attempt for attempt in self._attempts if attempt.world == "sim"]
        seeds = points_summary.seeds(simulated) if self._options.seeds_by_time else ""
        sweeps = points_summary.sweeps(
            ran=sum(attempt.episodes[0] for attempt in simulated),
            missed=sum(attempt.missed_episodes for attempt in simulated),
            known=sum(attempt.episodes[1] for attempt in simulated),
        )
        return [Text(line) for line in (seeds, sweeps) if line]

    # --- progress ----------------------------------------------------------------------------------------------------

    def _status(self) -> list[Text]:
        """Return the numbers of tests, the points of each lab, the stages of the lab to work on, and the changes."""
        lines = [self._counts()]
        for lab, results in self._scored_labs().items():
            lines += points_summary.points_of_lab(f"{lab} {self._total_label}", results)
            lines += self._out_of_100(lab, results)
        lines += [*self._stages, *self._changes_line()]
        if self._changes.keys() == {"failing as before"}:
            lines.append(Text("Since the last run: nothing fixed, nothing newly failing."))
        for change in NAMED_CHANGES:
            if change in self._changes:
                lines.append(Text(f"  {change}: {'; '.join(self._changes[change])}"))
                lines[-1].truncate(self._console.width, overflow="ellipsis")
        return lines

    def _scores(self) -> list[Text]:
        """Return the figures of `_status` in one or two rows."""
        scores = [self._counts()]
        for lab, results in self._scored_labs().items():
            scores.append(points_summary.total_points(f"{lab} {self._total_label}", results))
        return side_by_side([*scores, *self._changes_line()], self._console.width)

    def _counts(self) -> Text:
        counts = points_summary.tally([summarise(attempts) for attempts in by_test(self._attempts)])
        stopped = ("interrupted: ", "red") if self._run.interrupted else ""
        return Text.assemble(stopped, counts, f" in {self._run.seconds:.1f} s")

    def _changes_line(self) -> list[Text]:
        news = [change for change in get_args(Change) if change in self._changes and change != "failing as before"]
        counts = ", ".join(f"{len(self._changes[change])} {change}" for change in news)
        return [Text(f"Since the last run: {counts}.")] if counts else []

    @cached_property
    def _stages(self) -> list[Text]:
        """The state of each stage of the lab to work on."""
        options, labs = self._options, self._by_lab()
        if not self._failed and len(labs) > 1:
            return []
        lab = (self._failed or self._attempts)[0].lab
        selected = [item for item in self._items.values() if item.suite.lab == lab and not item.is_generated]
        if not selected:  # generated scenarios say nothing about the stages
            return []
        tests = [*selected, *self._tests_of(lab, options.original)]
        states = stage_progress.states_of_stages(tests, self._record, options.worlds)
        current = self._failed[0].stage if self._failed and self._item(self._failed[0]) in selected else 0
        results = [summarise(attempts) for attempts in labs[lab]]
        return stage_progress.rows(options.course.known[lab], states, current, results, self._console.width)

    def _by_lab(self) -> dict[str, list[list[Attempt]]]:
        """Return the attempts at each test, by lab."""
        labs: dict[str, list[list[Attempt]]] = {}
        for attempts in by_test(self._attempts):
            labs.setdefault(attempts[0].lab, []).append(attempts)
        return labs

    def _scored_labs(self) -> dict[str, list[TestResult]]:
        """Return the results of each lab whose points are known. An unfinished test has lost no points."""
        scored = {}
        for lab, tests in self._by_lab().items():
            results = [summarise(attempts) for attempts in tests if not self._item(attempts[0]).is_generated]
            if results and all(result.status != "skipped" for result in results):
                scored[lab] = results
        return scored

    @cached_property
    def _total_label(self) -> str:
        graded = [item for item in self._items.values() if not item.is_generated]
        return "total" if are_whole_labs(self._options.course, graded) else "total of these tests"

    def _out_of_100(self, lab: str, results: list[TestResult]) -> list[Text]:
        options = self._options
        if not options.original or options.keyword:
            return []
        is_whole = lab in whole_original_labs(options.course, list(self._items.values()))
        return [points_summary.out_of_100(lab, results)] if is_whole else []

    def _show_tables(self) -> None:
        options = self._options
        # If tests are repeated, always show the table, because it has their pass rates.
        if options.table or options.until_confident or options.repeat is not None:
            for lab, tests in self._by_lab().items():
                self._console.print(points_summary.table_of_tests(lab, tests, self._total_label))
