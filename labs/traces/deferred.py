"""How to repeat a simulated failure: a small file in its folder, for the records that are made only on demand.

Recording a trace takes longer than the run itself, and unfinished work fails most of its tests. So `lab test` traces
only the failure that it shows, and `labs/debugger/deferred_traces.py` records the others. The view inside the servers
is always deferred (`labs/inside`).
"""

from pathlib import Path
from typing import Final

import msgspec

from labs.traces import events

FILE: Final = "deferred.json"
"""The file's name in the folder of the failed run."""


class DeferredTrace(msgspec.Struct):
    """How to repeat a failed run, and how to recognise it. The paths are absolute, or empty for the default."""

    harness: str
    """The folder of the checkout or handout that has run the test."""
    course: str
    submission: str
    code: str
    """The version of the code, from `CodeVersions`."""
    test: str
    """The id of the test."""
    rank: int
    """The test's place in the order in which students should pass the tests of its run. 0 if it had a trace."""
    seed: int
    episode: str
    patience: float
    replay: str
    signature: tuple[str, str]
    """The type and the origin of the error."""
    steps: int
    """The length of the run, in steps of the event loop."""
    busy: tuple[float, str] | None = None
    """If a server in Go was in a busy loop: the time at which the loop began, and the server."""

    def write(self, folder: Path) -> None:
        """Save this in the folder of the failed run."""
        (folder / FILE).write_bytes(msgspec.json.encode(self))

    @classmethod
    def read(cls, folder: Path) -> DeferredTrace:
        """Read the file in this folder. Raises `OSError` and `msgspec.DecodeError`."""
        return msgspec.json.decode((folder / FILE).read_bytes(), type=cls)


def is_deferred(folder: Path) -> bool:
    """Whether the trace of the run in this folder is still to be recorded."""
    return (folder / FILE).is_file() and not (folder / events.FILE).exists()


def folders_in(place: Path, with_recorded: bool = False) -> list[Path]:
    """Return the folders with a deferred trace in `place`, which is any folder, or the path that a trace will have.

    `with_recorded` adds the folders of the simulated failures that have their trace.
    """
    files = [place.with_name(FILE)] if place.name == events.FILE else place.resolve().rglob(FILE)
    folders = sorted(file.parent.resolve() for file in files if file.is_file())
    return [folder for folder in folders if with_recorded or is_deferred(folder)]
