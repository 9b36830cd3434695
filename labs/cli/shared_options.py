"""The options and types of arguments that several groups of commands use."""

from pathlib import Path

import click

from labs.runner.options import TIMEOUT_FACTOR

EXISTING_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
EXISTING_FOLDER = click.Path(exists=True, file_okay=False, path_type=Path)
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
