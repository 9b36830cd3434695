"""`lab test -s`: the lines that all servers of a run wrote, in one text."""

from pathlib import Path
from typing import Final

from labs.cluster.outcome import Outcome
from labs.support.text import printable

OUTPUT_FILE: Final = "output.txt"


def save(folder: Path, outcome: Outcome) -> str:
    """Save the lines of a run in the order of their times. Return them, ready for a terminal."""
    by_time = sorted(outcome.output, key=lambda line: line[0])
    lines = "".join(f"{time:9.4f}  {server}  {text}\n" for time, server, text in by_time)
    heading = f"With seed {outcome.seed}, the servers wrote"
    text = f"{heading}:\n{lines}" if lines else f"{heading} nothing.\n"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / OUTPUT_FILE).write_text(text)
    return printable(text.rstrip())
