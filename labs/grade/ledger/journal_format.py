"""The format of a journal, and what today's rules need to know about the lines that earlier releases wrote."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec

from labs.archives import unpacking
from labs.course import Course
from labs.course.version_hash import test_versions
from labs.grade.ledger.grades import TestGrade
from labs.support.files import glob_files

NUMBER: Final = 2


class JournalFormat(msgspec.Struct, tag="format", tag_field="event", omit_defaults=True):
    """The lines from here on have this format. Earlier lines are from releases up to 0.9.0.

    Those releases recorded one `hidden_digest` for all hidden tests of a run. The other fields say what that digest
    and the version of each hidden test were at the upgrade, so that old and new results can be compared.
    """

    number: int
    hidden_digest: str = ""
    hidden_versions: dict[str, str] = {}
    """By the test's id without its folder."""

    def add_versions(self, tests: Iterable[TestGrade], digest: str) -> None:
        """Give the hidden ones among these old results their version. Their run had this `hidden_digest`."""
        for test in tests:
            if test.hidden and digest:
                known = self.hidden_versions if digest == self.hidden_digest else {}
                test.version = known.get(Path(test.id).name, digest)


def for_earlier_journal(course: Course, folder: str, tests: Iterable[str]) -> JournalFormat:
    """Return the line that follows those of an earlier release, whose hidden `tests` are in `folder` today."""
    if not folder:
        return JournalFormat(NUMBER)
    versions = test_versions(course, [f"{folder}/{Path(test).name}" for test in tests])
    return JournalFormat(NUMBER, hidden_digest([Path(folder)]), {Path(test).name: versions[test] for test in versions})


def hidden_digest(folders: Iterable[Path]) -> str:
    """Return a digest of the Python files in these folders, or "". On NFS, their times follow another clock."""
    files = {folder / name: file for folder in folders for name, file in glob_files(folder, ["*.py"]).items()}
    return unpacking.checksum(files) if files else ""
