"""The `lab` command: its arguments, its help, and how it reports errors.

* `root_command`: `lab` itself, and the sections of its help.
* `student_commands`: `test`, `show`, `new`, `pack` and `update`.
* `debugging_commands`: `debug`, `shrink`, `replay`, `trace`, `up`, `linearizable` and `doctor`.
* `course_commands`: `demo`, `handout`, `new-lab`, `mistakes` and `freedoms`.
* `grading_commands`: `grade` and `regrade`.
* `maintainer_commands`: `manual`, `check`, `mutants` and `bench`.
* `subcommands`, `shared_options`: The behaviour and the options that the commands share.

These modules only declare the commands. Each command imports its implementation when it runs, so `lab` starts quickly.
"""

import io
import sys
from typing import NoReturn

import click

from labs.cli import debugging_commands, grading_commands, student_commands  # noqa: F401 (importing these modules adds their commands to `lab`)
from labs.cli.root_command import lab
from labs.support.disk_space import DISK_FULL_ERRNOS, DiskFull
from labs.support.exit_status import (
    EXIT_BAD_USAGE,
    EXIT_INCONCLUSIVE,
    EXIT_INTERRUPTED,
    BadUsage,
    FilesRemoved,
    redirect_to_devnull,
)
from labs.support.paths import HARNESS_FOLDER

__all__ = ["lab", "main"]

if (HARNESS_FOLDER / "handout").is_dir():  # the wheel for students has no tools for staff
    from labs.cli import course_commands, maintainer_commands  # noqa: F401
else:  # it grades only for an autograder
    lab.commands["grade"].hidden = lab.commands["regrade"].hidden = True


def main() -> NoReturn:
    """Run the command. Errors in its arguments are reported in one line."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # do not fail if the terminal cannot show a character
    try:
        status = lab.main(standalone_mode=False)
        sys.stdout.flush()
    except click.ClickException as error:
        _fail(error.format_message())
    except BadUsage as error:
        from labs.machine import machine_limits  # only now, so that `lab` starts quickly

        machine_limits.raise_if_reached(error, "go")  # such an error quotes a compiler that could not run
        _fail(str(error))
    except click.Abort, KeyboardInterrupt:
        sys.exit(EXIT_INTERRUPTED)
    except (DiskFull, FilesRemoved) as error:
        _flush_or_discard_output()
        _fail(str(error), EXIT_INCONCLUSIVE)
    except OSError as error:
        if error.errno not in DISK_FULL_ERRNOS:
            raise
        _flush_or_discard_output()
        _fail(f"cannot write: {error.strerror}")
    sys.exit(status)


def _flush_or_discard_output() -> None:
    """Write as much output as possible, and discard the rest. Otherwise Python would try again at its exit."""
    try:
        sys.stdout.flush()
    except OSError:
        redirect_to_devnull(sys.stdout.fileno())


def _fail(text: str, status: int = EXIT_BAD_USAGE) -> NoReturn:
    """Print an error message, and exit."""
    from labs.support.text import printable

    print(f"lab: {printable(text)}", file=sys.stderr)  # the text may contain names from a submission
    sys.exit(status)
