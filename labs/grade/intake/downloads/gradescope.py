"""Gradescope: each submission is a folder such as `submission_123`. One more file names the students of each."""

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from labs.grade.intake.downloads.part import Content, Part
from labs.support.text import readable
from labs.support.usage import BadUsage

METADATA: Final = "submission_metadata.yml"


def read(names: Sequence[str], content: Content) -> Iterator[Part]:
    """Yield the parts of a download. Raises `BadUsage`."""
    folders = [name for name in names if re.fullmatch(r"submission_\d+", name)]
    if not folders or METADATA not in names:
        return
    yield Part(METADATA, "")
    submitters = _submitters(content(METADATA))
    for folder in folders:
        time, students = submitters.get(folder, ("", []))
        for name, number, email in students or [["", "", ""]]:
            aliases = tuple(filter(None, (email, number)))
            team = folder if len(students) > 1 else ""
            yield Part(folder, number or email or name or folder, name, aliases=aliases, team=team, time=time)


def _time(text: str) -> str:
    """Convert a time of Ruby's, such as "2026-03-02 21:14:03.123456000 Z". Return "" if it is none."""
    try:
        time = datetime.fromisoformat(re.sub(r" (?=Z$|[-+][\d:]+$)", "", text))
    except ValueError:
        return ""
    return (time.astimezone(UTC) if time.tzinfo else time.replace(tzinfo=UTC)).isoformat(" ", "seconds")


def _created(submission: dict[str, Any]) -> str:
    created = submission.get(":created_at", "")
    return str(created.get("utc", "") if isinstance(created, dict) else created)  # Rails may write a time as an object


def _submitters(metadata: bytes) -> dict[str, tuple[str, list[list[str]]]]:
    """Return the time of each folder, and the name, number and email address of its students."""
    try:
        import yaml
    except ImportError:
        raise BadUsage("A download from Gradescope needs PyYAML: pip install PyYAML") from None
    try:
        # The base loader makes only strings, lists and dicts. So it ignores Ruby's tags, and 0012 is no octal number.
        submissions = yaml.load(metadata, getattr(yaml, "CBaseLoader", yaml.BaseLoader))
        return {
            folder: (
                _time(_created(submission)),
                [
                    [readable(student.get(key, "")).strip() for key in (":name", ":sid", ":email")]
                    for student in submission.get(":submitters", ())
                ],
            )
            for folder, submission in submissions.items()
        }
    except (yaml.YAMLError, AttributeError, TypeError):
        raise BadUsage(f"{METADATA} is damaged. Export the submissions from Gradescope again.") from None
