"""The view inside the servers of a simulated failure, as a file beside its trace.

`labs/inside` writes the file, and the report embeds it without the lines that it never shows. It is JSON, compressed
with gzip.
"""

import gzip
from itertools import groupby
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from labs.support import compressed
from labs.traces.variables import ValueKind

FILE: Final = "inside.json.gz"
CONTEXT_LINES: Final = 2
"""A report shows this many lines around each line that ran."""
SHORTEST_GAP: Final = 5
"""It also shows a stretch of fewer lines between these. `source.js` has the same two numbers."""


class SourceFile(msgspec.Struct):
    """A file of the user, as it was in the run."""

    name: str
    lines: list[str | None]
    """In a report, None stands for a line that is not shown."""


class StoredValue(NamedTuple):
    """A record or a collection. A value that is the same in many states is stored once."""

    summary: str
    """The value on one line."""
    kind: ValueKind
    size: int
    keys: list[str]
    parts: list[str | int]
    """For each key, the text of a scalar, or an index in `InsideRecord.values`."""


class Step(msgspec.Struct):
    """What a process has done for one event of a row, or in the time between two such events."""

    label: str
    is_own: bool
    """Whether the process handles an event of the row in this step."""
    began: float
    ended: float
    lines: list[tuple[int, int]]
    """The lines that ran, in the order in which they first did: an index in `InsideRecord.files`, and a number."""
    changes: list[tuple[str, str, str]]
    """The path, the old value and the new value of each variable that changed."""
    prints: list[str]
    notes: list[str]
    """Sentences on what is missing."""
    state: int | str
    """The variables after the step, as an index in `InsideRecord.values`. Or a sentence on why they are missing."""


class ProcessView(msgspec.Struct):
    """The part that one server or clerk has in a row."""

    name: str
    steps: list[Step]
    state: int | str
    """As in `Step`, at the end of the row."""
    note: str = ""


class RowView(msgspec.Struct):
    """The processes of one row of the story."""

    key: str
    """See `key_of_row`."""
    processes: list[ProcessView]
    first: str
    """The name of the process to show first."""


class InsideRecord(msgspec.Struct):
    """The views of all rows of a story, or the reason why there are none."""

    problem: str = ""
    command: str = ""
    """The command that runs the test again, if that is the remedy for `problem`."""
    rows: list[RowView] = []
    files: list[SourceFile] = []
    values: list[StoredValue] = []

    def write(self, folder: Path) -> None:
        """Save the record in the folder of its trace. An equal file stays, so the report stays up to date."""
        content = _packed(self)
        if not (folder / FILE).exists() or (folder / FILE).read_bytes() != content:
            draft = folder / f".{FILE}"
            draft.write_bytes(content)
            draft.replace(folder / FILE)


def for_report(folder: Path) -> bytes:
    """Return the record in a folder with only the lines near those that ran. People pass reports on."""
    record = msgspec.json.decode(compressed.read(folder / FILE), type=InsideRecord)
    steps = [step for row in record.rows for process in row.processes for step in process.steps]
    ran = {place for step in steps for place in step.lines}
    for index, file in enumerate(record.files):
        file.lines = _only_shown(file.lines, [number for each, number in ran if each == index])
    return _packed(record)


def _only_shown(lines: list[str | None], ran: list[int]) -> list[str | None]:
    near = {number + offset for number in ran for offset in range(-CONTEXT_LINES, CONTEXT_LINES + 1)}
    shown: list[str | None] = []
    for is_near, numbers in groupby(range(1, len(lines) + 1), near.__contains__):
        stretch = [lines[number - 1] for number in numbers]
        shown += stretch if is_near or len(stretch) < SHORTEST_GAP else [None] * len(stretch)
    return shown


def _packed(record: InsideRecord) -> bytes:
    return gzip.compress(msgspec.json.encode(record), compresslevel=5, mtime=0)


class RecordStatus(msgspec.Struct):
    """The fields of an `InsideRecord` that say whether it has views."""

    problem: str = ""
    command: str = ""


def status_in(folder: Path) -> RecordStatus | None:
    """Return the status of the record in a folder, or None if there is none that can be read."""
    try:
        return msgspec.json.decode(compressed.read(folder / FILE), type=RecordStatus)
    except OSError, msgspec.DecodeError:
        return None


def key_of_row(event: int, calls: tuple[int, ...], names: tuple[str, ...]) -> str:
    """Identify a row by its content. Its position would not do, because a later release may tell another story."""
    return " ".join(map(str, (event, *calls[:1], *names)))
