"""The failure with which a run of `lab test` has ended. Plain `lab debug` and `lab shrink` take it."""

from pathlib import Path
from typing import Final

import msgspec

from labs.support.exit_status import BadUsage
from labs.support.paths import command, runs_folder
from labs.support.run_folders import LATEST_LINK, locate

SHOWN_FAILURE_FILE: Final = ".shown-failure.json"


class ShownFailure(msgspec.Struct, frozen=True):
    """All that is needed to repeat the failure. The paths are absolute, or empty for the default."""

    course: str
    submission: str
    test: str
    seed: int
    episode: str
    patience: float
    folder: str
    """The folder with the files of the failure."""
    search: str
    """If the test failed in real processes, the command that looks for a failing seed. Otherwise empty."""

    def write(self, run: Path) -> None:
        """Save the failure in the folder of its run."""
        (run / SHOWN_FAILURE_FILE).write_bytes(msgspec.json.encode(self))

    @classmethod
    def latest(cls) -> "ShownFailure":
        """Return the failure of the latest run. Raises `BadUsage` unless it is a failure in the simulation."""
        try:
            shown = msgspec.json.decode(locate(runs_folder() / LATEST_LINK / SHOWN_FAILURE_FILE).read_bytes(), type=cls)
        except (OSError, msgspec.MsgspecError):
            raise BadUsage(
                f"the latest run has shown no failure. Run `{command()} test --world sim` first, "
                "or name a graded test as SUITE::TEST"
            ) from None
        if shown.search:
            raise BadUsage(
                "the latest failure was in real processes, which cannot be repeated. "
                f"First find it in the simulation: {shown.search}"
            )
        return shown
