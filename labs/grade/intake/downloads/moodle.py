"""Moodle: `Ann Lee_123_assignsubmission_file` belongs to participant 123. These words are not translated.

The folder of a group looks the same, but has the name and the id of the group. The default group has no id.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from labs.grade.intake.downloads.part import Content, DownloadPart

_NAME: Final = re.compile(r"(?P<name>.*?)(_(?P<id>\d+))?_assignsubmission_.*", re.ASCII)


def read(names: Sequence[str], _content: Content) -> Iterator[DownloadPart]:
    """Yield the parts of a download."""
    for match in filter(None, map(_NAME.fullmatch, names)):
        unclear = match[0].count("_assignsubmission_") > 1
        yield DownloadPart(
            match[0], match["id"] or (not unclear and match["name"]) or match[0], match["name"], unclear=unclear
        )
