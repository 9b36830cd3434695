"""`lab` itself, to which the other modules add their subcommands."""

import click

from labs.cli.subcommands import LabCommand, course_options
from labs.support.paths import handout_folder, root
from labs.update.release import version_of

HELP_SECTIONS = {
    "Every day": ("test", "show", "new", "pack", "update"),
    "To find a mistake": ("debug", "trace", "shrink", "replay", "up", "linearizable", "doctor"),
    "For a course": ("demo", "handout", "grade", "regrade", "new-lab", "mistakes", "freedoms"),
    "For this project": ("manual", "check", "mutants", "bench"),
}
"""The commands, grouped as in `lab --help`."""


@click.group(
    cls=LabCommand,
    sections=HELP_SECTIONS,
    context_settings={"help_option_names": ["-h", "--help"]},
    invoke_without_command=True,
)
@course_options(hidden=False)
@click.version_option(version_of(root()) if handout_folder() else None, package_name="distributed-systems-labs")
@click.pass_context
def lab(context: click.Context) -> None:
    """The distributed-systems labs: run, break and check your servers.

    `lab COMMAND --help` explains a command. If it uses a course, --edition and --course may also come after it. Exit
    status: 0 all passed, 1 some test failed, 2 bad usage or an error, 3 inconclusive.
    """
    if context.invoked_subcommand is None:
        click.echo(context.get_help())
