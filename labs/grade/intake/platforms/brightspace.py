"""Brightspace: `123-456 - Ann Lee - Mar 2, 2026 914 PM` is a folder, or the beginning of the name of a file.

The numbers are internal, so only the name leads to a row of the class list. Some sites put the student's id before the
name: `123-456 - N0042 - Ann Lee- 2 March 2026 2114`.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

from labs.grade.intake import dates
from labs.grade.intake.platforms.download_format import Content, DownloadPart, full_matches

_NAME: Final = re.compile(r"(?P<id>\d+-\d+) - (?P<name>.+?) ?- (?P<time>((?!- ).)*\d{4}\S* \d.*?)( - .*)?")


def read(names: Sequence[str], _content: Content) -> Iterator[DownloadPart]:
    """Yield the parts of a download."""
    matches = full_matches(_NAME, names)
    for match in matches:
        time = _time(match["time"])
        yield DownloadPart(
            path=match[0],
            id=match["id"],
            name=match["name"],
            attempt=int(f"{time:%Y%m%d%H%M}") if time else None,
            time=str(time) if time else "",
            written_time=match["time"],
        )
    if matches and "index.html" in names:
        yield DownloadPart("index.html", "")


def _time(text: str) -> datetime | None:
    """Return the time, or None if it cannot be read. A file name has no colon, so 120 PM is 1:20."""
    with_colon, count = re.subn(r"(?<= )(\d\d?)[:_.]?(\d\d(\s?[AP]\.?\s?M\.?)?)$", r"\1:\2", text, flags=re.IGNORECASE)
    with suppress(dates.UnclearTime):
        if count or re.search(r"\d ?h ?\d\d$", text):
            return dates.read(with_colon).clock
    return None
