"""Brightspace: `123-456 - Ann Lee - Mar 2, 2026 914 PM` is a folder, or the beginning of the name of a file.

The numbers are internal, so only the name leads to a row of the class list. Some sites put the student's id before the
name: `123-456 - N0042 - Ann Lee- 2 March 2026 2114`.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

from labs.grade.intake.downloads.part import Content, Part

_NAME: Final = re.compile(r"(?P<id>\d+-\d+) - (?P<name>.+?) ?- (?P<time>((?!- ).)*\d{4}\S* \d.*?)( - .*)?")
_TIMES: Final = [f"{day} %Y {clock}" for day in ("%b %d", "%B %d", "%d %b", "%d %B") for clock in ("%I:%M %p", "%H:%M")]


def read(names: Sequence[str], _content: Content) -> Iterator[Part]:
    """Yield the parts of a download."""
    matches = list(filter(None, map(_NAME.fullmatch, names)))
    for match in matches:
        time = _time(match["time"])
        attempt = int(f"{time:%Y%m%d%H%M}") if time else None
        yield Part(match[0], match["id"], match["name"], attempt=attempt, time=str(time or ""))
    if matches and "index.html" in names:
        yield Part("index.html", "")


def _time(text: str) -> datetime | None:
    """Return the time, or None if the date is not in English."""
    text = re.sub(r"[:_]?(\d\d( [AP]M)?)$", r":\1", re.sub(r"[.,]", "", text).upper())  # 120 PM is 1:20, not 12:00
    for form in _TIMES:
        with suppress(ValueError):
            return datetime.strptime(text, form)
    return None
