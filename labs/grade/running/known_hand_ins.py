"""Recognise a hand-in whose files have changed only outside the graded labs, for example because lab 2 has begun.

The folder keeps all files of a hand-in, and the journal has the digest of all. So the tests get even a file that
`lab_files` has overlooked. A submission with the same sources as a known hand-in simply gets this hand-in's digest.
"""

from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from labs.archives import unpacking
from labs.course import Course, lab_files
from labs.course.given_files import FileMap
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Work
from labs.grade.running.submission_store import active_folder, inactive_folder


class StoredHandIn(NamedTuple):
    """A hand-in, and the folder with its files. Staff may have edited or deleted them."""

    work: Work
    folder: Path


class KnownHandIns(NamedTuple):
    """The hand-ins that an output folder has when a `lab grade` begins."""

    ledger: Ledger
    out: Path
    graded: Collection[str]
    """The graded packages. If they are not known yet, there are none, and all labs of a submission count."""
    entries: Sequence[StudentEntry]
    """The students whom this command has found."""

    def of(self, entry: StudentEntry) -> list[StoredHandIn]:
        """Return the hand-ins of a student's team: those that count, and then the others, newest first.

        All members get the same list, so that their work keeps one digest.
        """
        names = {entry.id}
        if entry.team:
            names.update(self.ledger.members(entry.team), (each.id for each in self.entries if each.team == entry.team))
        students = [self.ledger.students[name] for name in sorted(names) if name in self.ledger.students]
        stored = [StoredHandIn(student.work, active_folder(student.work, self.out)) for student in students]
        for student in students:
            stored += [StoredHandIn(work, inactive_folder(work, self.out)) for work in reversed(student.history)]
        return [each for each in stored if each.work.digest]


def graded_sources(course: Course, folder: Path, graded: Iterable[str]) -> FileMap:
    """Return the sources of several labs. Each key begins with the package that uses the file."""
    files: FileMap = {}
    for package in graded:
        files |= {package / name: file for name, file in lab_files.sources(course, folder, package).items()}
    return files


def with_same_sources(
    course: Course, folder: Path, graded: Collection[str], known: Iterable[StoredHandIn]
) -> StoredHandIn | None:
    """Return the first of the `known` hand-ins that came with the same sources as the submission in `folder`.

    We cannot just compare the files, because staff may have corrected the stored ones. Instead, we combine the new
    sources with the other files of the stored copy. If that gives the digest in the journal, no source has changed.
    """
    new = graded_sources(course, folder, graded)
    if not new:
        return None
    for stored in known:
        if not stored.folder.is_dir():
            continue
        old = graded_sources(course, stored.folder, graded)
        old_names = {key: file.relative_to(stored.folder) for key, file in old.items()}
        sources = {old_names.get(key, file.relative_to(folder)): file for key, file in new.items()}
        replaced = set(old.values())
        others = {name: file for name, file in unpacking.hashed_files(stored.folder).items() if file not in replaced}
        # Staff may also have added files to the copy, such as an editor's backup.
        without_added = {name: file for name, file in others.items() if (folder / name).exists()}
        if any(unpacking.checksum(rest | sources) == stored.work.digest for rest in (others, without_added)):
            return stored
    return None


def changed_sources(course: Course, folder: Path, graded: Collection[str], stored: StoredHandIn) -> list[str]:
    """Return the sources that the submission in `folder` has changed, added or deleted since the `stored` hand-in."""
    if not stored.folder.is_dir():
        return []
    old, new = (_contents(course, each, graded) for each in (stored.folder, folder))
    return sorted({name for name, _ in old ^ new})


def _contents(course: Course, folder: Path, graded: Collection[str]) -> set[tuple[str, bytes]]:
    files = graded_sources(course, folder, graded).values()
    return {(str(file.relative_to(folder)), file.read_bytes()) for file in files}
