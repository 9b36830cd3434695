"""`lab test -s`: the lines that all servers of a test wrote, in one file."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from labs.support.text import printable

OUTPUT_FILE: Final = "output.txt"


def write(folder: Path, seed: int, lines: Iterable[tuple[float, str, str]]) -> None:
    """Save lines, given as time, server and text, in the order of their times."""
    by_time = sorted(lines, key=lambda line: line[0])
    output = "".join(f"{time:9.4f}  {server}  {text}\n" for time, server, text in by_time)
    if output:
        (folder / OUTPUT_FILE).write_text(f"With seed {seed}, the servers wrote:\n{output}")
    else:
        (folder / OUTPUT_FILE).write_text(f"With seed {seed}, the servers wrote nothing.\n")


def read(folder: Path) -> str:
    """Return the saved lines of a test, ready for a terminal. Return "" if none were saved."""
    return printable((folder / OUTPUT_FILE).read_text().rstrip()) if (folder / OUTPUT_FILE).exists() else ""
