"""`lab demo`: plant one mistake that the tests of 2015 miss, and let one of our tests find it.

The demo runs `lab test` as a user would. It checks that the old tests pass and that ours fails before it says so.
"""

import os
import subprocess
import sys
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import click

from labs.course import ENVIRONMENT_VARIABLE, activate_course, built_in_labs, inherited_course, mistakes
from labs.course.manifest import Lab
from labs.inside import recording
from labs.report import show_command
from labs.support import shell_words
from labs.support.exit_status import EXIT_FAILED, EXIT_PASSED, BadUsage
from labs.support.files import copy_all, glob_files
from labs.support.paths import command, display_path, python_path, runs_folder

LAB: Final = "lab1"
SERVICE: Final = "pbservice"
"""The folder with the mistake. The report has no code from the rest of the solution."""
MISTAKE: Final = "Gets do not ask the backup, and a server gives up its part when a Ping fails"
ORIGINAL_TESTS: Final = ("pbservice", "--original")
OUR_TEST: Final = "pbservice::test_pings_that_hang"
SIMULATION_OPTIONS: Final = ("--world", "sim", "--seed", "1")
EXPLANATION: Final = """\
This primary/backup service has a mistake that public solutions have, too: the primary answers a Get
without asking its backup. It stops serving when a Ping to the view service fails, so that looks safe.
But a Ping can also hang, and meanwhile another server can become primary."""


def run(opens: bool) -> int:
    """Show the demo, and open its report if `opens` is true. Return the exit status. Raises `BadUsage`."""
    (lab,) = (each for each in built_in_labs() if each.name == LAB)
    os.environ.pop(ENVIRONMENT_VARIABLE, None)
    if inherited_course().file:  # the course.toml of this checkout may have other labs, tests or rules
        activate_course(lab.folder)
    folder = _wrong_solution(lab)
    submission = ("--submission", display_path(folder))
    _heading("1. A wrong solution")
    click.echo(f"{EXPLANATION}\nThe code is in {display_path(folder)}.")

    _heading("2. The tests of MIT 6.824 (2015) for this service, replayed in the simulation")
    if _test(*ORIGINAL_TESTS, *submission) != EXIT_PASSED:
        raise BadUsage(f"these tests should have passed. `{command()} doctor` checks this machine")

    _heading("3. One of the tests that this project adds")
    if _test(OUR_TEST, *submission) != EXIT_FAILED:
        raise BadUsage(f"this test should have failed. `{command()} doctor` checks this machine")

    _heading("4. The tests of 2015 have passed. Ours has found a stale read, and the report draws it")
    record = partial(recording.record, course=inherited_course(), only=Path(lab.package, SERVICE))
    show_command.show(str(runs_folder() / "latest"), opens, record=record)
    click.echo(f"The report shows lines of our solution of {SERVICE}, so do not publish it to students.")
    click.echo(f"The same test in real processes: {command()} test {OUR_TEST} {shell_words.join(submission)}")
    return EXIT_PASSED


def _wrong_solution(lab: Lab) -> Path:
    """Write the solution with the mistake into `runs/demo`, and return that folder. Raises `BadUsage`.

    If the user has changed the solution of an earlier demo, it stays, and the new one gets a folder such as `demo-2`.
    """
    (mistake,) = (each for each in mistakes.load(lab.mistakes / f"{LAB}.py") if each.name == MISTAKE)
    package = lab.solution / lab.package
    with TemporaryDirectory() as scratch:
        fresh = Path(scratch)
        try:
            mistakes.plant(mistake, package, fresh)
        except ValueError:
            raise BadUsage(f"the demo needs the unchanged reference solution in {package}") from None
        folder = runs_folder() / "demo"
        number = 1
        while folder.exists() and _contents(folder) != _contents(fresh):
            number += 1
            folder = runs_folder() / f"demo-{number}"
        try:
            copy_all(glob_files(fresh), folder)
        except OSError as error:
            raise BadUsage(f"cannot write {display_path(folder)}: {error.strerror}") from None
    return folder


def _contents(folder: Path) -> dict[Path, bytes]:
    return {name: file.read_bytes() for name, file in glob_files(folder).items()}


def _heading(text: str) -> None:
    click.secho(f"\n{text}", bold=True)


def _test(*words: str) -> int:
    """Show a command of `lab test`, and run it in the simulation. Return its exit status."""
    arguments = ["test", *words, *SIMULATION_OPTIONS]
    click.secho(f"$ {command()} {shell_words.join(arguments)}", dim=True)
    environment = os.environ | {"PYTHONPATH": python_path()}
    return subprocess.run([sys.executable, "-P", "-m", "labs", *arguments], env=environment, check=False).returncode
