"""The programs of a submission that is not in Python. A run builds each of them once for each world."""

from pathlib import Path
from typing import Any, Final, NamedTuple

from labs.building import BuildFailed, NotBuilt, ProgressCallback, diagnosis
from labs.building.go_simulation_build import build_for_simulation
from labs.catalogue.graded_item import World
from labs.cluster.outcome import Outcome
from labs.course.submission import SubmissionCommand, commands
from labs.go.simulated_program import GoProgram
from labs.machine import blame
from labs.processes.launcher import Launcher
from labs.runner.options import TestOptions
from labs.runner.parametrization import Case
from labs.support import soft_limits

MAX_QUOTED_LINES: Final = 4
"""If a limit of the machine has stopped a build, this many lines of its error are shown. Stacks follow them."""


class Program(NamedTuple):
    """The result of building the servers of one lab for one world. For a lab in Python, all fields have defaults."""

    command: SubmissionCommand | None = None
    """The command that starts real processes. None if the lab is in Python, or could not be built."""
    warning: str = ""
    error: str = ""
    """Why the servers could not be built, or ""."""
    has_verdict: bool = True
    """Whether `error` is the submission's fault. False if the machine may have caused it."""
    parameters: dict[str, Any] | None = None
    hint: str = ""
    """A remark for the user, from `SubmissionCommand.edition_hint`."""
    language: str = "python"
    """As in `Cluster.language`."""
    simulated: GoProgram | None = None
    """The program for the simulation, if the lab is in Go."""

    def not_built(self, case: Case) -> Outcome:
        """Return the outcome of a test that cannot run, because this program could not be built."""
        if self.has_verdict:
            return case.without_run("failed", self.error, "not loaded")
        is_limit = self.error.startswith(soft_limits.PREFIX)
        return case.without_run("inconclusive", self.error, "machine limit" if is_limit else "not built")


class ProgramCache:
    """Builds the labs of a submission when they are first needed."""

    def __init__(self, launcher: Launcher, options: TestOptions) -> None:
        self._launcher = launcher
        self._options = options
        self._known: dict[tuple[str, World], Program] = {}
        """The results of the builds so far, by package and world."""

    def get(self, package: str, world: World, announce: ProgressCallback = str) -> Program:
        """Return the program of a lab. A build shows its progress with `announce`; the default shows nothing."""
        if (package, world) not in self._known:
            self._known[package, world] = self._build(package, world, announce)
        return self._known[package, world]

    def folders(self) -> list[Path]:
        """Return the folders from which servers start: the submission, and its builds so far."""
        built = [each for program in self._known.values() for each in (program.command, program.simulated) if each]
        submission = [self._options.submission] if self._options.submission else []
        return [*submission, *(Path(each.folder) for each in built)]

    def _build(self, package: str, world: World, announce: ProgressCallback) -> Program:
        options = self._options
        command = _command(options, package)
        if command is None:
            return Program()
        program = Program(hint=command.edition_hint(options.course), language=command.language)
        try:
            if world == "sim":
                return program._replace(simulated=simulated_program(options, package, announce))
            built = self._launcher.build(command, options.builds, options.race, announce) if command.build else command
        except (BuildFailed, NotBuilt) as error:
            if excuse := blame.excuse_for_error(error, command.language):
                beginning = "\n".join(str(error).splitlines()[:MAX_QUOTED_LINES])
                return Program(error=f"{excuse.reason}\nThis happened: {beginning}", has_verdict=False)
            return Program(error=str(error), has_verdict=isinstance(error, BuildFailed))
        warning = "" if command.kit else diagnosis.warning(built)
        return program._replace(command=built, warning=warning, parameters=command.parameters())


def simulated_program(
    options: TestOptions, package: str, announce: ProgressCallback, is_inspectable: bool = True
) -> GoProgram | None:
    """Build a lab in Go for the simulation. Return None for other languages. Raises `BuildFailed` and `NotBuilt`."""
    command = _command(options, package)
    if command is None or not command.kit:
        return None
    return build_for_simulation(command, options.builds, announce, is_inspectable)


def _command(options: TestOptions, package: str) -> SubmissionCommand | None:
    return commands(options.course, options.submission).get(package) if options.submission else None
