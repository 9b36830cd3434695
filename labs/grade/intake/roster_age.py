"""Tell a roster that was just exported from one that may be out of date.

Invariant: a roster gets at most one file to import. After that, staff may have imported the file and typed other grades
over it, and the roster shows neither. A file that is made from it again would replace those grades.
"""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple, Self

from labs.grade.ledger.journal import RosterUsed, now

CLOCK_TOLERANCE: Final = 60.0
"""The seconds by which the clock of the machine that saved a roster may be behind ours."""


class GivenRoster(NamedTuple):
    """The roster of a command."""

    path: Path
    saved_at: float
    """When its file was last changed before the command read it, in seconds since 1970."""

    @classmethod
    def at(cls, path: Path) -> Self:
        """Note the present state of a file."""
        return cls(path, path.stat().st_mtime)


def is_fresh(roster: GivenRoster, used: Sequence[RosterUsed]) -> bool:
    """Whether a roster was saved after all earlier files to import were written."""
    return all(roster.saved_at > each.outdated_until and roster.saved_at != each.saved_at for each in used)


def use(roster: GivenRoster) -> RosterUsed:
    """Return the note that a file to import is written for this roster now."""
    return RosterUsed(roster.saved_at, now() - CLOCK_TOLERANCE, os.fsencode(roster.path.absolute()))


def last_path(roster: GivenRoster | None, used: Sequence[RosterUsed]) -> Path:
    """Return the file in which staff will probably save the next roster."""
    if roster:
        return roster.path
    return Path(os.fsdecode(used[-1].path) if used and used[-1].path else "new-roster.csv")
