"""Examine submissions in a temporary folder, and later copy the new ones into an output folder."""

import dataclasses
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path, PurePath
from tempfile import TemporaryDirectory
from typing import Final

import msgspec
from rich.console import Console
lazy from rich.progress import track

from labs import starter
from labs.archives import commit_time, lab_search, unpacking
from labs.archives.limited_process import SubmissionRefused, map_with_limits, run_with_limits
from labs.course import Course, given_files, lab_files, lab_switch
from labs.course.submission import packages
from labs.grade.intake import platforms
from labs.grade.intake.platforms.download_format import LatenessSource
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger.facts import Work
from labs.grade.ledger.grades import join_notes
from labs.grade.running import known_hand_ins, missing_labs, submission_store
from labs.grade.running.known_hand_ins import Findings, KnownHandIns, StoredHandIn
from labs.support.exit_status import BadUsage
from labs.support.text import printable_filename, printable_line, shown_part

MIN_STEPS_FOR_PROGRESS: Final = 20


class Submission(Findings):
    """The work of a student, which may be nothing, and what we have found in it."""

    entry: StudentEntry
    others: Sequence[Submission] = ()
    """The other attempts in the same download."""
    changed: Sequence[str] = ()
    """If it is a new hand-in from a repository, the sources in which it differs from the one that counts."""
    lacks: missing_labs.LabsByPackage = msgspec.field(default_factory=dict)
    stored_in: Path | None = None
    """The folder of a known hand-in that has the same `digest`, if we have found one."""
    key: str = ""
    """The key under which the cache gets its `findings`, or ""."""

    @property
    def findings(self) -> Findings:
        """The fields that it has inherited."""
        return msgspec.convert(self, Findings, from_attributes=True)

    def work(self, graded: Collection[str] = ()) -> Work:
        """Return what the journal records about it, if these packages are graded."""
        entry = self.entry
        longest_part = max(entry.only, key=len, default="")
        other_labs = tuple(package for package in self.begun if package not in graded)
        return Work(
            id=entry.id,
            name=entry.name,
            folder=entry.folder,
            source=printable_filename(str(entry.source or "")),
            digest=self.digest,
            refused=join_notes(self.refused),
            remark=join_notes(entry.remark, self.remark),
            late=entry.late,
            team=entry.team,
            unmatched=entry.unmatched,
            is_stray=entry.is_stray,
            by=entry.by,
            platform=entry.platform,
            platform_marks_late=platforms.named(entry.platform).download.lateness is LatenessSource.MARK_IN_DOWNLOAD,
            attempt=entry.upload.attempt % 2**63,  # so that it fits into a signed 64-bit integer
            time=entry.upload.time,
            part=PurePath(longest_part).name,
            parts=tuple(PurePath(part).name for part in entry.only) if len(entry.only) > 1 else (),
            labs=tuple(package for package in self.begun if package in graded) if self.digest else None,
            has_other_lab=bool(other_labs),
            other_labs=other_labs,
            fingerprint="" if self.digest.startswith(self.fingerprint) else self.fingerprint,
            choices=self.choices,
            split_team=entry.split_team,
        )


def examine_all(course: Course, entries: Sequence[StudentEntry], known: KnownHandIns) -> list[Submission]:
    """Return a submission for each entry. Only a few are unpacked at a time, and nothing stays on the disk."""
    with submission_store.scratch(known.out) as scratch:
        return _in_parallel("Reading submissions", partial(_examine, course, known, scratch), entries)


def _in_parallel[T, R](title: str, work: Callable[[T], R], items: Sequence[T]) -> list[R]:
    results = map_with_limits(work, items)
    if sys.stderr.isatty() and len(items) >= MIN_STEPS_FOR_PROGRESS:  # without a thread, because we fork
        console = Console(stderr=True)
        return list(track(results, title, len(items), auto_refresh=False, console=console, transient=True))
    return list(results)


def _examine(course: Course, known: KnownHandIns, scratch: str, entry: StudentEntry) -> Submission:
    if entry.source is None or entry.refused:
        return Submission(entry, refused=entry.refused)
    stored = known.of(entry)
    others = [dataclasses.replace(entry, only=each.only, upload=each, others=(), remark="") for each in entry.others]
    attempts = []
    with TemporaryDirectory(dir=scratch) as folder, given_files.temporary_copies():
        for number, each in enumerate([*others, entry]):
            files = Path(folder, str(number))
            attempts.append(_examine_attempt(course, each, files, known, stored))
            if attempts[-1].digest:
                stored.append(StoredHandIn(attempts[-1].work(), files))
    attempts[-1].others = attempts[:-1]
    return attempts[-1]


def _examine_attempt(
    course: Course, entry: StudentEntry, folder: Path, known: KnownHandIns, stored: list[StoredHandIn]
) -> Submission:
    """Unpack an attempt into `folder`, unless it is one of the `stored` hand-ins, and has not changed since."""
    key = ""
    with suppress(SubmissionRefused):
        key = run_with_limits(known_hand_ins.key_of, entry)
    # Which hand-in a submission has moved on from also depends on the others that its team has.
    team_key = " ".join([key, *dict.fromkeys(each.work.digest for each in stored)]) if key else ""
    if findings := known.findings.get(key) or known.findings.get(team_key):
        for each in stored:
            if each.work.digest == findings.digest and each.folder.is_dir():
                return Submission(entry, stored_in=each.folder, **msgspec.structs.asdict(findings))
    submission = _unpack(course, entry, folder, known.graded)
    if submission.digest:
        submission.lacks = missing_labs.of_submission(course, submission.packages, folder)
        _recognise(course, submission, folder, known.graded or submission.packages, stored)
        # Work stays the student's own, even if a later release hands out the same files.
        own = {lab for each in stored if each.work.digest == submission.digest for lab in each.work.labs or ()}
        submission.begun = tuple(lab for lab in submission.packages if lab in (*submission.begun, *own))
        if not submission.commit_error:  # the error may be that of this machine
            submission.key = team_key if submission.has_moved_on else key
    return submission


def _recognise(
    course: Course, submission: Submission, folder: Path, graded: Collection[str], stored: list[StoredHandIn]
) -> None:
    """If a `stored` hand-in has the same sources, give the submission in `folder` that hand-in's digest."""
    if not stored or any(each.work.digest == submission.digest for each in stored):
        return
    with suppress(SubmissionRefused):  # in doubt, the hand-in is new
        if same := run_with_limits(known_hand_ins.with_same_sources, course, folder, graded, stored):
            submission.digest, submission.has_moved_on, submission.stored_in = same.work.digest, True, same.folder
            if submission.is_repository:  # an archive keeps the fingerprint that `lab pack` printed
                submission.fingerprint = same.work.fingerprint or same.work.digest[:12]
            unpacking.discard(folder)
        elif submission.is_repository:
            submission.changed = run_with_limits(known_hand_ins.changed_sources, course, folder, graded, stored[0])


def _unpack(course: Course, entry: StudentEntry, folder: Path, graded: Collection[str]) -> Submission:
    assert entry.source
    try:
        unpacked = run_with_limits(unpacking.unpack, course, entry.source, folder, entry.only, entry.trusted, graded)
        submission = Submission(entry, remark=unpacked.remark, choices=unpacked.choices, is_handout=unpacked.is_handout)
        submission.digest, submission.fingerprint = unpacking.digest(folder), unpacking.fingerprint(folder)
    except SubmissionRefused as error:
        files = ", ".join(shown_part(part.rstrip("/")) for part in entry.only[: lab_search.MAX_NAMES_SHOWN])
        refused = str(error)
        if len(entry.only) > 1:
            refused += f" ({len(entry.only)} files have the name of this student: {files})"
        remark = f"not unpacked: {shown_part(error.archive)}" if error.archive else ""
        return Submission(entry, refused=refused, remark=remark)
    with suppress(BadUsage):  # its grade will show this error
        submission.packages = tuple(packages(course, folder))
        submission.begun = tuple(each for each in submission.packages if not starter.is_skeleton(course, each, folder))
    if unpacked.unchanged:
        with suppress(SubmissionRefused):
            submission.begun = run_with_limits(_changed_labs, course, folder, submission.begun, unpacked.unchanged)
    if not entry.upload.time:
        sources = partial(_sources_and_others, course, folder, graded or submission.packages, unpacked.origins)
        try:
            submission.commit = run_with_limits(
                commit_time.last_commit_time, entry.source, entry.only, entry.trusted, sources
            )
        except SubmissionRefused as error:
            submission.commit_error = error.reason
    return submission


def _changed_labs(course: Course, folder: Path, labs: Sequence[str], unchanged: set[Path]) -> tuple[str, ...]:
    """Return the packages in `labs` that differ from the handout's skeleton, which may be older than ours."""
    present = packages(course, folder)
    changed = []
    for package in labs:
        bases = [base for base in course.borrows(package) if base in present]
        files = set(lab_files.sources(course, folder, package).values())
        own = files - set(known_hand_ins.graded_sources(course, folder, bases).values())
        if not (own or files) <= unchanged:
            changed.append(package)
    return tuple(changed)


def _sources_and_others(
    course: Course, folder: Path, graded: Collection[str], origins: Mapping[Path, Path]
) -> tuple[set[Path], set[Path]]:
    """Return the sources of the graded labs and the other files, with the paths that they had in the submission."""
    files = {origins[file] for file in known_hand_ins.graded_sources(course, folder, graded).values()}
    others = set(origins.values()) - files
    borrowed = {base for package in graded for base in course.borrows(package)}
    for package in graded:  # a switch to the given lab 2 changes lab 3, but not lab 2
        init = folder / package / lab_switch.INIT_FILE
        if init not in origins:
            continue
        place = origins[init].parent
        files.update(place.parent / base / init.name for base in course.borrows(package))
        if package not in borrowed and not starter.has_code(init):
            others.update((place / init.name, origins[init]))
    return files, others


def unread_commits(submissions: Iterable[Submission]) -> Iterator[str]:
    """Yield a line for each reason why a last commit cannot be read, with the students whom it concerns."""
    students: dict[str, list[str]] = {}
    for submission in submissions:
        if submission.commit_error:
            students.setdefault(submission.commit_error, []).append(submission.entry.id)
    for reason, names in students.items():
        yield f"Warning: cannot read the last commit of {unpacking.abbreviated_list(names)}: {reason}"


# --- copying ---------------------------------------------------------------------------------------------------------


def copy_all(course: Course, submissions: Sequence[Submission], known: KnownHandIns) -> None:
    """Put the files that the folder lacks into its `hand-ins`, all of them or none. Raises `BadUsage`."""
    new: dict[Path, Submission] = {}
    for submission in submissions:
        for attempt in (*submission.others, submission):
            if attempt.digest and not known.has_files(attempt.entry, attempt.digest):
                new.setdefault(submission_store.inactive_folder(attempt.work(), known.out), attempt)
    with submission_store.drafts(known.out) as drafts:
        copies = [(drafts / str(number) / "files", each) for number, each in enumerate(new.values())]
        _in_parallel("Copying submissions", partial(_copy, course, known.graded), copies)
        for (draft, _), place in zip(copies, new, strict=True):
            submission_store.move(draft, place)
    known.save({each.key: each.findings for one in submissions for each in (*one.others, one) if each.key})


def _copy(course: Course, graded: Collection[str], copy: tuple[Path, Submission]) -> None:
    target, submission = copy
    entry = submission.entry
    unpacking.discard(target.parent)  # `map_with_limits` may have begun this before
    target.parent.mkdir(parents=True)
    if submission.has_moved_on and submission.stored_in:
        submission.stored_in.copy(target, follow_symlinks=False, preserve_metadata=True)
        return
    with suppress(SubmissionRefused):
        run_with_limits(unpacking.unpack, course, entry.source, target, entry.only, entry.trusted, graded)
        if unpacking.digest(target) == submission.digest:
            return
    raise BadUsage(printable_line(f"the work of {entry.id} has changed while it was read. Run the same command again"))
