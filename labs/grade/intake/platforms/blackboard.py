"""Blackboard: `Lab 1_alee_attempt_2026-03-02-21-14-03_lab1.zip` belongs to the user or group alee.

Each attempt also has a receipt, whose name ends with the time and `.txt`.
"""

import re
from collections.abc import Iterator, Sequence
from datetime import datetime
from os.path import commonprefix
from typing import Final

from labs.grade.intake.platforms.download_format import Content, DownloadPart, full_matches

_NAME: Final = re.compile(r"(?P<head>[^_]*_.+?)_[^\W\d_]+_(?P<time>\d{4}(-\d\d){5})(_.*|\.txt)")


def read(names: Sequence[str], _content: Content) -> Iterator[DownloadPart]:
    """Yield the parts of a download.

    A file's name begins with the assignment's title and the username, and both may contain `_`. We take the beginning
    that all names have in common as the title. But if the only users are `a_lee` and `a_kim`, that includes `a_`. So
    each possible username becomes an alias, the longest first: `a_lee`, then `lee`.
    """
    matches = full_matches(_NAME, names)
    beginning = commonprefix([match["head"] for match in matches])  # noqa: RUF071 (no paths)
    title_words = max(1, beginning.count("_"))
    for match in matches:
        words = match["head"].split("_")
        users = tuple("_".join(words[start:]) for start in range(1, title_words + 1))
        yield DownloadPart(
            path=match[0],
            id=users[-1],
            name=users[-1],
            attempt=int(match["time"].replace("-", "")),
            aliases=users,
            time=_time(match["time"]),
            written_time=match["time"],
        )


def _time(text: str) -> str:
    try:
        return str(datetime.strptime(text, "%Y-%m-%d-%H-%M-%S"))
    except ValueError:
        return ""
