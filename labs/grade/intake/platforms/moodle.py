"""Moodle: `Ann Lee_123_assignsubmission_file` belongs to participant 123.

Moodle writes `assignsubmission` in every language.

The folder of a group looks the same, but has the name and the id of the group. The default group has no id.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from labs.grade.intake.platforms.download_format import Content, DownloadPart, full_matches

_NAME: Final = re.compile(r"(?P<name>.*?)(_(?P<id>\d+))?_assignsubmission_.*", re.ASCII)


def read(names: Sequence[str], _content: Content) -> Iterator[DownloadPart]:
    """Yield the parts of a download."""
    for match in full_matches(_NAME, names):
        path = match[0]
        unclear = path.count("_assignsubmission_") > 1
        if match["id"]:
            owner = match["id"]
        elif match["name"] and not unclear:
            owner = match["name"]
        else:
            owner = path
        yield DownloadPart(path, owner, match["name"], unclear=unclear)
