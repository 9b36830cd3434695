"""Canvas: `leeann_LATE_123_45678_lab1.zip` is the file 45678 of the user 123.

The file of a group has the name of the group, and the id of one member.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from labs.grade.intake.platforms.download_format import Content, DownloadPart, full_matches

_NAME: Final = re.compile(
    r"(?P<name>.*?)_(?P<late>LATE_)?(?P<id>\d+)_((?P<upload>\d{5,30})_(?P<file>.*)|text\.html|link\.html)", re.ASCII
)
_ID: Final = re.compile(r"_\d+(?=_(?:\d{5,}_|text\.html|link\.html))", re.ASCII)
"""Matches each place in a name at which the id of the user could be."""
_COPY: Final = re.compile(r"-\d+(?=(\.tar)?\.\w+$)")
"""Matches the number that Canvas adds to a repeated upload: the second `lab1.zip` is called `lab1-1.zip`."""


def read(names: Sequence[str], _content: Content) -> Iterator[DownloadPart]:
    """Yield the parts of a download."""
    for match in full_matches(_NAME, names):
        unclear = len(_ID.findall(match[0])) > 1
        yield DownloadPart(
            path=match[0],
            id=match["id"],
            name=match["name"],
            late=bool(match["late"]) or (unclear and "_LATE_" in match[0]),
            attempt=int(match["upload"]) if match["upload"] else None,
            series=_COPY.sub("", match["file"] or ""),
            unclear=unclear,
        )
