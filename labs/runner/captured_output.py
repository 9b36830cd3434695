"""`lab test -s`: the lines that all servers of a run printed, in one text.

The failure on the last screen shows the prints of its story's run instead (`labs.story.printed_lines`).
"""

from pathlib import Path
from typing import Final

from labs.cluster.outcome import Outcome
from labs.support.text import printable

OUTPUT_FILE: Final = "output.txt"


def save(folder: Path, title: str, outcome: Outcome) -> str:
    """Save the lines of a run of the test `title` in the order of their times. Return them, ready for a terminal."""
    by_time = sorted(outcome.output, key=lambda line: line[0])
    lines = "".join(f"{time:9.4f}  {server}  {text}\n" for time, server, text in by_time)
    run = f"with seed {outcome.seed}" if outcome.world == "sim" else "in real processes"
    heading = f'In the test "{title}" {run}, the servers printed'
    text = f"{heading}:\n{lines}" if lines else f"{heading} nothing.\n"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / OUTPUT_FILE).write_text(text)
    return printable(text.rstrip())
