"""Recognise the hand-ins that an output folder has already.

A submission that has not changed at all is not unpacked again: the folder has a cache of the `Findings` about it.

Its files may also have changed only outside the graded labs, for example because lab 2 has begun. The folder keeps all
files of a hand-in, and the journal has the digest of all. So the tests get even a file that `lab_files` has overlooked.
A submission with the same sources as a known hand-in simply gets this hand-in's digest.
"""

import hashlib
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from labs.archives import commit_time, unpacking
from labs.course import Course, lab_files
from labs.course.given_files import FileMap
from labs.course.version_hash import version
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Work
from labs.grade.output import result_files, student_page
from labs.grade.running.submission_store import active_folder, inactive_folder
from labs.support.files import all_files

CACHE_FILE: Final = ".findings.json"


class Findings(msgspec.Struct, kw_only=True):
    """What we have found in the files of a submission."""

    digest: str = ""
    """The hash of its files, or "" if there are none."""
    refused: str = ""
    """Why it cannot be graded, or "" if it can."""
    remark: str = ""
    """The files that were left out of it, in words."""
    packages: tuple[str, ...] = ()
    """The packages of its labs."""
    begun: tuple[str, ...] = ()
    """The `packages` in which the student has gone beyond the skeleton."""
    commit: str = ""
    """The time of the last commit to the graded labs, or "". It is only looked for if the download has no time."""
    commit_error: str = ""
    """Why the last commit cannot be read, or ""."""
    fingerprint: str = ""
    """The digest of its files that students see."""
    choices: str = ""
    """What it claims about the choices of its handout, or ""."""
    is_handout: bool = False
    has_moved_on: bool = False
    """Whether it differs from a known hand-in only outside the graded labs. Then `digest` is that of the known one."""

    @property
    def is_repository(self) -> bool:
        """Whether it is a whole handout or a clone, even one that git cannot read."""
        return self.is_handout or bool(self.commit or self.commit_error)


class StoredHandIn(NamedTuple):
    """A hand-in, and the folder with its files. Staff may have edited or deleted them."""

    work: Work
    folder: Path


class KnownHandIns:
    """The hand-ins that an output folder has when a `lab grade` begins."""

    def __init__(
        self, course: Course, ledger: Ledger, out: Path, graded: Collection[str], entries: Iterable[StudentEntry]
    ) -> None:
        """`entries` are the students whom this command has found."""
        self._ledger = ledger
        self.out = out
        self.graded = graded
        """The graded packages. If they are not known yet, there are none, and all labs of a submission count."""
        self._teams: dict[str, list[str]] = defaultdict(list)
        for entry in entries:
            self._teams[entry.team].append(entry.id)
        self._version = _cache_version(course, graded)
        self.findings: dict[str, Findings] = {}
        """The cache, by `key_of`."""
        with suppress(OSError, KeyError, msgspec.MsgspecError):
            content = (out / CACHE_FILE).read_bytes()
            self.findings = msgspec.json.decode(content, type=dict[str, dict[str, Findings]])[self._version]

    def save(self, findings: Mapping[str, Findings]) -> None:
        """Add to the cache."""
        result_files.write_file(
            self.out / CACHE_FILE, msgspec.json.encode({self._version: {**self.findings, **findings}})
        )

    def has_files(self, entry: StudentEntry, digest: str) -> bool:
        """Whether the folder has this student's own copy of a hand-in."""
        work = Work(entry.id, entry.name, entry.folder, "", digest)
        student = self._ledger.students.get(entry.id)
        counts = student is not None and (student.work.digest, student.work.folder) == (digest, work.folder)
        return (counts and active_folder(work, self.out).is_dir()) or inactive_folder(work, self.out).is_dir()

    def of(self, entry: StudentEntry) -> list[StoredHandIn]:
        """Return the hand-ins of a student's team: those that count, and then the others, newest first.

        All members get the same list, so that their work keeps one digest.
        """
        names = {entry.id}
        if entry.team:
            names.update(self._ledger.members(entry.team), self._teams[entry.team])
        students = [self._ledger.students[name] for name in sorted(names) if name in self._ledger.students]
        stored = [StoredHandIn(student.work, active_folder(student.work, self.out)) for student in students]
        for student in students:
            stored += [StoredHandIn(work, inactive_folder(work, self.out)) for work in reversed(student.history)]
        return [each for each in stored if each.work.digest]


def _cache_version(course: Course, graded: Collection[str]) -> str:
    """Return a hash of all that findings depend on besides the submission: our code, the course and its skeletons."""
    skeletons = [file.read_bytes() for lab in course.labs for file in all_files(lab.skeleton)]
    parts = [student_page.code_digest(), version(course), course.packages, course.settings, sorted(graded), skeletons]
    return hashlib.sha256(msgspec.json.encode(parts, order="sorted", enc_hook=ascii)).hexdigest()


def key_of(entry: StudentEntry) -> str:
    """Return a hash of all that the findings about an entry depend on. Raises `SubmissionRefused`."""
    assert entry.source
    content = commit_time.checksum(entry.source, entry.only, entry.trusted)
    parts = entry.id, entry.source.name, entry.only, bool(entry.upload.time), content
    return hashlib.sha256(ascii(parts).encode()).hexdigest()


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
