"""The downloads and rosters of Gradescope.

In a download, each submission is a folder such as `submission_123`. A file of metadata names its students.
"""

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from functools import cached_property
from typing import Any, Final, NamedTuple

from labs.grade.intake.platforms.download_format import DownloadFormat, DownloadPart, FileReader
from labs.grade.intake.platforms.list_format import Headings, ListReader, Placeholders, maximum_in_column
from labs.grade.intake.platforms.record import Platform
from labs.grade.intake.spreadsheet import Row
from labs.support.exit_status import BadUsage
from labs.support.paths import how_to_install
from labs.support.text import printable_filename

METADATA_FILE: Final = "submission_metadata.yml"
_LATENESS_HEADING: Final = "lateness (h:m:s)"
_NO_POINTS: Final = re.compile(r" - (Max Points|Submission Time|Lateness.*)$")
"""Matches the heading of a column that belongs to an assignment, but does not take its points."""


class _FolderMetadata(NamedTuple):
    """The metadata of one folder."""

    created: str
    students: list[list[str]]
    """The name, student number and email address of each student who has handed in this folder."""
    history: list[str]
    """When the other uploads were created."""


def read(names: Sequence[str], content: FileReader) -> Iterator[DownloadPart]:
    """Yield the parts of a download. Raises `BadUsage`."""
    folders = [name for name in names if re.fullmatch(r"submission_\d+", name)]
    if not folders or METADATA_FILE not in names:
        return
    yield DownloadPart(METADATA_FILE, "")
    submissions = _submissions(content(METADATA_FILE))
    for folder in folders:
        created, students, history = submissions.get(folder, _FolderMetadata("", [], []))
        if not students:  # the folder still becomes a part, whose id is the folder's name
            students = [["", "", ""]]
        for name, number, email in students:
            yield DownloadPart(
                path=folder,
                id=number or email or name or folder,
                name=name,
                aliases=tuple(alias for alias in (email, number) if alias),
                team=folder if len(students) > 1 else "",
                time=_time(created),
                written_time=created,
                other_times=tuple(map(_time, history)),
            )


def _time(text: str) -> str:
    """Convert a time in Ruby's format, such as "2026-03-02 21:14:03.123456000 Z". Return "" for any other text."""
    try:
        time = datetime.fromisoformat(re.sub(r" (?=Z$|[-+][\d:]+$)", "", text.replace(" UTC", " Z")))
    except ValueError:
        return ""
    in_utc = time.astimezone(UTC) if time.tzinfo else time.replace(tzinfo=UTC)
    return in_utc.isoformat(" ", "seconds")


def _created(submission: dict[str, Any]) -> str:
    created = submission.get(":created_at", "")
    return str(created.get("utc", "") if isinstance(created, dict) else created)  # Rails may write a time as an object


def _submission(fields: dict[str, Any]) -> _FolderMetadata:
    students = [
        [printable_filename(student.get(key, "")).strip() for key in (":name", ":sid", ":email")]
        for student in fields.get(":submitters", ())
    ]
    return _FolderMetadata(_created(fields), students, [_created(each) for each in fields.get(":history", ())])


def _submissions(metadata: bytes) -> dict[str, _FolderMetadata]:
    """Return the submission in each folder. Raises `BadUsage`."""
    try:
        import yaml
    except ImportError:
        raise BadUsage(f"A download from Gradescope needs PyYAML. {how_to_install('grading')}") from None
    # Gradescope sometimes ends the document after a submission, and goes on without beginning a new one.
    text = re.sub(rb"(?m)^(\.\.\.|---)[ \t\r]*$", b"", metadata)
    try:
        # The base loader makes only strings, lists and dicts. So it ignores Ruby's tags, and 0012 is no octal number.
        submissions = yaml.load(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader))
        return {folder: _submission(fields) for folder, fields in submissions.items()}
    except yaml.YAMLError, AttributeError, TypeError:
        raise BadUsage(f"{METADATA_FILE} is damaged. Export the submissions from Gradescope again.") from None


class _GradescopeReader(ListReader):
    """Reads the list of one assignment, and that of a whole course, which has headings like "Lab 1 - Max Points"."""

    def find_columns(self) -> None:
        # In a list without a maximum, "Total Score" is the sum of several assignments.
        total = self.table.column("total score")
        if total is not None and self.table.column("max points") is not None:
            self.table.add_alias("grade", total)

    def excludes_column(self, position: int) -> bool:
        return bool(_NO_POINTS.search(self.table.head[position].strip()))

    def maximum(self, position: int) -> float | None:
        if position == self.table.column("grade"):  # the list is about one assignment
            return None
        return maximum_in_column(self.table, f"{self.table.head[position].strip()} - max points")

    @cached_property
    def _assignments(self) -> list[str]:
        return [name for name in self.table.head if self.table.column(f"{name} - {_LATENESS_HEADING}") is not None]

    def assignments(self) -> list[str]:
        return self._assignments

    def is_late(self, row: Row, assignment: str) -> bool:
        lateness = self.table.cell(row, f"{assignment} - {_LATENESS_HEADING}", _LATENESS_HEADING)
        return bool(re.search("[1-9]", lateness))

    def time_column(self, assignment: str) -> int | None:
        return self.table.column(f"{assignment} - submission time")


PLATFORM: Final = Platform(
    name="Gradescope",
    download=DownloadFormat(read, outer_folder=r"assignment_\d+_export"),
    headings=Headings(student_numbers=("sid",)),
    placeholders=Placeholders(no_work=("missing",)),
    list_reader=_GradescopeReader,
)
