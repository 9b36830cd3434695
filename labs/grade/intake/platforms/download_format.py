"""The interface between the readers of the platforms and the rest of the grader."""

import re
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple


class DownloadPart(NamedTuple):
    """A file or folder at the top of a download, and its owner."""

    path: str
    id: str
    """The platform's id of the student or group, or "" for a file that the platform itself has added."""
    name: str = ""
    late: bool = False
    attempt: int | None = None
    """Greater for a later attempt. None if the platform does not give their order."""
    series: str = ""
    """An attempt replaces only earlier ones of the same series. In Canvas, each file name has its own series."""
    aliases: tuple[str, ...] = ()
    """See `StudentEntry.aliases`."""
    team: str = ""
    unclear: bool = False
    """Whether several places in the path could be the id.

    The path begins with the student's name and ends with a file name. Students choose both, and can put an id there.
    """
    time: str = ""
    """When it was handed in, in ISO format, or ""."""
    written_time: str = ""
    """The same time as the platform wrote it. If this is set and `time` is "", we could not read it."""
    other_times: tuple[str, ...] = ()
    """The times of other uploads, whose files are not in the download. A time that we cannot read is given as ""."""


Content = Callable[[str], bytes]
"""Returns the content of a file at the top of the download."""
Reader = Callable[[Sequence[str], Content], Iterable[DownloadPart]]
"""Gets the names at the top of a download. Returns a part for each owner of each name that it recognises."""


def full_matches(pattern: re.Pattern[str], names: Iterable[str]) -> list[re.Match[str]]:
    """Return the match for each name that fits the pattern as a whole."""
    matches = (pattern.fullmatch(name) for name in names)
    return [match for match in matches if match]
