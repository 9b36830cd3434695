"""The options and types of arguments that several groups of commands use."""

import click

from labs.runner.options import TIMEOUT_FACTOR, TypedPath

EXISTING_FILE = TypedPath(exists=True, dir_okay=False)
EXISTING_FOLDER = TypedPath(exists=True, file_okay=False)
hidden_patience = click.option("--patience", type=TIMEOUT_FACTOR, default=1.0, metavar="F", hidden=True)
"""The option --patience, for commands whose help does not list it. It multiplies all time limits."""
language_option = click.option(
    "--language",
    type=click.Choice(["python", "go"]),
    help="The skeletons' language. By default, that of the code in DIR, or else the course's.",
)
open_option = click.option(
    "--open/--no-open", "opens", default=True, help="Whether to open the browser, if there is a screen."
)
