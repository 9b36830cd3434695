"""The advice and the commands at the end of `lab test`. Each command ends its line, after a label such as `replay`."""

import os
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Final

from rich.text import Text

from labs.catalogue.graded_item import GradedItem
from labs.course.manifest import Suite
from labs.course.submission import SubmissionCommand, commands
from labs.runner import repeat_commands
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions
from labs.scoring.results import SEED_SEARCH_HINT, Failure
from labs.support import shell_words
from labs.support.paths import command, display_path

RACE_HINT: Final = "The simulation cannot see data races. To look for them:"


class NextSteps:
    """Makes the lines that say what to do next, for a run with these options."""

    def __init__(self, options: TestOptions, record: Record) -> None:
        self._options = options
        self._record = record

    # --- after a failure ---------------------------------------------------------------------------------------------

    def page(self, lab: str, stage: int) -> list[Text]:
        """Say where to read about a stage, if the submission has the assignment."""
        page = Path(self._options.submission or "", self._options.course.known[lab].package, "README.md")
        return [Text(f"read    stage {stage} in {display_path(page)}")] if stage and os.path.isfile(page) else []

    def replay(self, failure: Failure) -> list[Text]:
        """Return the command that repeats the run of a failure."""
        return [Text(f"replay  {failure.replay}", "bold")] if failure.replay else []

    def main_commands(self, failure: Failure, folder: Path) -> list[Text]:
        """Return the replay, and the commands that show more. `folder` is that of the run."""
        lines = [*self.replay(failure), Text(f"more    {self._show(folder)}")]
        if failure.search:
            lines.append(Text(f"or, to find a seed that fails: {failure.search}"))
        elif failure.debug and self._record.is_saved:
            lines.append(Text(f"or      {command()} debug"))
        return lines

    def all_commands(self, test: GradedItem, failure: Failure, world: str, folder: Path) -> list[Text]:
        """Return the lines for the details: the files of a failure, and each command that can show more about it."""
        lines = [Text(f"files   {display_path(Path(failure.folder))}")]
        if not test.is_generated:
            lines += self.page(test.suite.lab, test.position.stage)
        lines.append(Text(f"diagram {self._show(folder)}"))
        if failure.debug:
            lines.append(Text(f"debug   {failure.debug}"))
        lines += self.replay(failure)
        if failure.search:
            lines += [Text(SEED_SEARCH_HINT), Text(f"search  {failure.search}")]
        may_be_race = failure.finding.server_error not in ("unwritten", "breakpoint") and failure.cause != "not loaded"
        if world == "process" and may_be_race and self._record.failing_world(test) != "sim":
            lines += self.race(test, test.key, RACE_HINT)
        return lines

    def _show(self, folder: Path) -> str:
        if self._record.is_saved:
            return f"{command()} show"
        return f"{command()} show {shell_words.quote(display_path(folder))}"  # the plain command would take another run

    def suite(self, suite: Suite) -> Text:
        """Return the command that tests a service."""
        return Text(f"test    {self._test_command([suite.name], self._options.world)}", "bold")

    def race(self, test: GradedItem, target: str, reason: str) -> list[Text]:
        """If the test's service is in Go, return `reason` and the command that runs `target` with the race detector."""
        program = self._program(test)
        if self._options.race or not (program and program.kit):
            return []
        return [Text(reason), Text(f"race    {self._test_command([target])} --race")]

    # --- after a run without a failure -------------------------------------------------------------------------------

    def open_failure(self, test: GradedItem, world: str) -> list[Text]:
        """If a test has passed in this world although it has an open failure, say so, and how to see that failure."""
        title = f'"{test.grade.title}"'
        failing_world = self._record.failing_world(test)
        if runs := self._record.open_runs(test, world):
            problem = f"{title} has failed in the simulation with seed {runs[0].seed}, which has not passed since."
            steps = [Text(f"test    {self._test_command([test.key], 'sim')}", "bold")]
        elif failing_world == "process" and world == "sim":
            problem = f"{title} has failed with this code in real processes."
            steps = [Text(f"test    {self._test_command([test.key], 'process')}", "bold")]
            steps += self.race(test, test.key, RACE_HINT)
        elif failing_world:
            problem = f"{title} has passed now, but has also failed with this same code."
            steps = (
                [Text(f"search  {repeat_commands.search(test, self._options)}", "bold")]
                if self._can_be_simulated(test)
                else []
            )
            steps += self.race(test, test.key, RACE_HINT) if failing_world == "process" else []
        elif self._record_with_race.failing_world(test):
            problem = f"{title} has failed with this code under the race detector."
            steps = self.race(test, test.key, "To see that failure again:")
        else:
            return []
        return [Text(f"Still open: {problem}", "yellow"), *steps]

    @cached_property
    def _record_with_race(self) -> Record:
        return Record(replace(self._options, race=True, sandbox=False, limits=None, reference=None))

    def next_stage(self, last: GradedItem, tests_of_lab: Sequence[GradedItem], is_whole_lab: bool) -> list[Text]:
        """Say what follows after the stage of the test `last`, which has passed as a whole."""
        options, lab, stage = self._options, last.suite.lab, last.position.stage
        later = [test.position.stage for test in tests_of_lab if test.position.stage > stage]
        if later:
            following = min(later)
            title = options.course.known[lab].stages[following - 1].title
            line = Text(f"Stage {stage} passes. Next is stage {following}: {title}.", "bold green")
            return [line, *self.page(lab, following), self._stage_command(lab, following)]
        lines = [Text(f"Stage {stage} passes. It is the last one.", "bold green")]
        if options.world == "sim":
            lines.append(Text(f"For your points, use real processes: {self._test_command([lab], 'process')}"))
        elif not is_whole_lab:
            lines.append(Text(f"For your points, test the whole lab: {self._test_command([lab], options.world)}"))
        if self._can_be_simulated(last):
            lines.append(Text(f"To search for rarer bugs: {self._test_command([lab], 'sim')} --for 2m"))
        return lines

    # --- commands ----------------------------------------------------------------------------------------------------

    def _program(self, test: GradedItem) -> SubmissionCommand | None:
        """Return the command that starts the test's servers, or None if they are in Python."""
        options = self._options
        return commands(options.course, options.submission).get(test.suite.package) if options.submission else None

    def _can_be_simulated(self, test: GradedItem) -> bool:
        program = self._program(test)
        return program is None or bool(program.kit)

    def _stage_command(self, lab: str, stage: int) -> Text:
        return Text(f"test    {self._test_command([f'{lab}::stage{stage}'], self._options.world)}", "bold")

    def _test_command(self, targets: list[str], world: str = "") -> str:
        """Return the command that runs other tests in a world. Without one, it uses real processes but no sandbox."""
        submission = Path(display_path(self._options.submission)) if self._options.submission else None
        options = replace(self._options, submission=submission)
        words = options.words("submission", "patience")
        if world == "process":
            words += options.words("sandbox", "reference")
        elif world:
            words += ["--world", world]
        return f"{command()} test {shell_words.join([*targets, *words])}"
