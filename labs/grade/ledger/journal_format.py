"""The format of a journal, and what today's rules need to know about the lines that earlier releases wrote."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec

from labs.archives import unpacking
from labs.catalogue.discovery import current_id
from labs.course import Course
from labs.course.version_hash import test_versions
from labs.grade.ledger.grades import TestGrade
from labs.support.files import glob_files

NUMBER: Final = 2


class JournalFormat(msgspec.Struct, tag="format", tag_field="event", omit_defaults=True):
    """The lines from here on have this format. Earlier lines are from releases up to 0.9.0.

    Those releases recorded no version for each test, and only one `hidden_digest` for all hidden tests of a run. The
    other fields have these at the time of the upgrade, so that a later change of a test is noticed.
    """

    number: int
    hidden_digest: str = ""
    versions: dict[str, str] = {}
    """By the `lasting_name` of each test."""

    def add_versions(self, tests: Iterable[TestGrade], digest: str) -> None:
        """Give old results their version. Their run had this `hidden_digest`, or "" if that was not recorded."""
        for test in tests:
            has_changed = test.hidden and digest not in ("", self.hidden_digest)
            test.version = digest if has_changed else self.versions.get(test.lasting_name, "")


def for_earlier_journal(course: Course, hidden: str, recorded: str, tests: Iterable[TestGrade]) -> JournalFormat:
    """Return the line that follows those of an earlier release, which has run these `tests`.

    The hidden ones are in the folder `hidden` today, and that release saw them in the folder `recorded`.
    """
    ids = {}
    for name, test in {test.lasting_name: test for test in tests}.items():
        if found := f"{hidden}/{Path(test.id).name}" if test.hidden else current_id(course, test.id, test.suite):
            ids[name] = found
    versions = test_versions(course, ids.values())
    digest = hidden_digest([Path(hidden)], recorded) if hidden else ""
    return JournalFormat(NUMBER, digest, {name: versions[test] for name, test in ids.items()})


def hidden_digest(folders: Iterable[Path], place: str = "") -> str:
    """Return a digest of the Python files in these folders, or "". It depends on their `place`, if they have moved."""
    files: dict[Path, Path] = {}
    for folder in folders:
        files |= {Path(place or folder, name): file for name, file in glob_files(folder, ["*.py"]).items()}
    return unpacking.checksum(files) if files else ""
