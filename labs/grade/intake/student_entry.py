"""A student of the class, and the place of this student's work."""

import hashlib
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

from labs.grade.ledger.facts import LateMark

MAX_FOLDER_ID_LENGTH: Final = 80
"""A folder's name contains at most this many characters of the id."""


class Upload(NamedTuple):
    """One attempt in a download. `DownloadPart` explains the attempt's number and the times."""

    only: tuple[str, ...] = ()
    """The files and folders in the download that belong to this attempt."""
    attempt: int = 0
    time: str = ""
    unread_time: str = ""
    """A time that we could not read, as the platform wrote it, or ""."""
    other_times: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class StudentEntry:
    """A student or submission to grade."""

    id: str
    name: str
    source: Path | None
    """The folder or archive, or None if nothing was handed in."""
    only: tuple[str, ...] = ()
    """The files and folders in `source` that belong to this student, or () if all of them do."""
    late: bool = False
    """Whether the download or the roster marks the submission as late."""
    refused: str = ""
    """Why the work is not graded, although something was handed in."""
    trusted: Path | None = None
    """A folder above `source` that the staff have made, such as `repos` for `repos/eve/mine`.

    The path to this folder may contain symbolic links. The rest of the path to `source` must not.
    """
    team: str = ""
    """The student's team, or "". All members of a team have the same `source` and `only`."""
    remark: str = ""
    """A text for the note of the grade, such as which of several attempts counts."""
    unmatched: bool = False
    """Whether this work has no row in the roster, or it is not clear which work is this student's."""
    is_stray: bool = False
    """Whether this is work without a row in the roster, and not a student."""
    platform: str = ""
    """The platform whose download contains this work, or ""."""
    aliases: tuple[str, ...] = ()
    """Logins, addresses or student numbers to look for in the roster in place of `id`. The best comes first."""
    by: str = ""
    """In a team, the id of the member who handed the work in, or ""."""
    split_team: str = ""
    """The student's team in the roster if it has several submissions, which `team_uploads` compares. Else ""."""
    has_row: bool = False
    """Whether this is a student of the roster."""
    listed_time: str = ""
    listed_extension: str = ""
    """The time of the hand-in and the extension, as they are written in the roster, or ""."""
    late_mark: LateMark | None = None
    """It is from the same row as `listed_time`."""
    is_listed_as_missing: bool = False
    """Whether the roster says that this student has handed in nothing."""
    later_times: tuple[str, ...] = ()
    """The times in the roster of the partners who have uploaded the same files after `listed_time`."""
    upload: Upload = field(default_factory=Upload)
    others: tuple[Upload, ...] = ()
    """The attempts in the same download that do not count, oldest first."""

    @property
    def folder(self) -> str:
        """A unique folder name for this id."""
        return safe_name(self.id)


def safe_name(name: str) -> str:
    """Return a name that is valid on every file system, and differs for different texts.

    If the text is not safe as a name, it is simplified, and `~` and a long hash of it are added. No other name contains
    `~`. So students cannot choose an id that leads to the folder of another student.
    """
    plain = re.sub(r"[^A-Za-z0-9._-]", "_", name)[:MAX_FOLDER_ID_LENGTH]
    plain = plain.lstrip(".-").rstrip(".")  # FAT ignores a last dot
    if plain and plain == name:
        return plain
    digest = hashlib.sha256(name.encode()).hexdigest()[:16]
    return f"{plain or '_'}~{digest}"
