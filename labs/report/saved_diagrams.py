"""Save the diagrams of a run's failures, so that a student's page can show them without the traces.

A trace may be large, or on another machine. So `lab test` lays out each diagram once, and the grader keeps the result.
"""

import zlib
from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from labs.report.sequence_diagram import Diagram

DIAGRAMS_FILE: Final = "diagrams.json"
MAX_DIAGRAM_LENGTH: Final = 50_000
"""A diagram with more characters of JSON is not kept, because the grader has those of a whole class in memory."""


class SavedDiagram(NamedTuple):
    """A diagram with the heading of its story."""

    heading: str
    diagram: Diagram


def write(run: Path, diagrams: Mapping[str, SavedDiagram]) -> None:
    """Write diagrams into the folder of a run. Each key is the `Failure.folder` of its failure."""
    fitted = {folder: _fitted(saved) for folder, saved in diagrams.items()}
    (run / DIAGRAMS_FILE).write_bytes(msgspec.json.encode(fitted))


def _fitted(saved: SavedDiagram) -> SavedDiagram:
    """Leave out the whole messages of a diagram that would be too long to be kept."""
    if len(msgspec.json.encode(saved)) <= MAX_DIAGRAM_LENGTH:
        return saved
    rows = [row._replace(messages=()) for row in saved.diagram.rows]
    return saved._replace(diagram=saved.diagram._replace(rows=rows))


def read(run: Path) -> dict[str, str]:
    """Return the JSON of each diagram that `write` has saved. A run that has passed or was killed has none."""
    try:
        diagrams = msgspec.json.decode((run / DIAGRAMS_FILE).read_bytes(), type=dict[str, msgspec.Raw])
    except OSError, msgspec.DecodeError:
        return {}
    return {folder: bytes(raw).decode() for folder, raw in diagrams.items() if len(raw) <= MAX_DIAGRAM_LENGTH}


def compress(json: str) -> bytes:
    """Compress a diagram that `read` has returned."""
    return zlib.compress(json.encode())


def decompress(data: bytes) -> SavedDiagram | None:
    """Return a `compress` diagram, or None if another release has saved it in a form that this one cannot draw."""
    try:
        return msgspec.json.decode(zlib.decompress(data), type=SavedDiagram)
    except zlib.error, msgspec.DecodeError:
        return None
