"""Copy submissions into an output folder, and decide which work each student has from now on."""

import shutil
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from dataclasses import replace as replace_fields
from os.path import abspath, lexists
from pathlib import Path, PurePath

from msgspec.structs import replace

from labs import starter
from labs.archives import commit_time, lab_search, unpacking
from labs.archives.limited_process import SubmissionRefused, run_with_limits
from labs.course import Course, lab_files, lab_switch
from labs.course.submission import packages
from labs.grade.intake import platforms
from labs.grade.intake.platforms.download_format import LatenessSource
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger import counted_hand_in, deadlines
from labs.grade.ledger.compute_grades import Ledger, arrival
from labs.grade.ledger.facts import Work, by_team
from labs.grade.ledger.grades import join_notes
from labs.grade.ledger.student import Student
from labs.grade.output import result_files
from labs.grade.running import known_hand_ins, submission_store
from labs.grade.running.known_hand_ins import KnownHandIns, StoredHandIn
from labs.support.exit_status import BadUsage
from labs.support.text import printable_filename, printable_line, shown_part

WorkByStudent = Mapping[str, Work]
"""The work of each student, by id."""
TeamByStudent = Mapping[str, str]
"""The team of each student in today's roster, or ""."""


@dataclass(slots=True)
class Submission:
    """A submission that has no files, or whose files are in the output folder."""

    entry: StudentEntry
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
    others: list[Submission] = field(default_factory=list)
    """The other attempts in the same download."""
    fingerprint: str = ""
    """The digest of its files that students see."""
    choices: str = ""
    """What it claims about the choices of its handout, or ""."""
    is_handout: bool = False
    has_moved_on: bool = False
    """Whether it differs from a known hand-in only outside the graded labs. Then `digest` is that of the known one."""
    changed: Sequence[str] = ()
    """If it is a new hand-in from a repository, the sources in which it differs from the one that counts."""

    @property
    def is_repository(self) -> bool:
        """Whether it is a whole handout or a clone, even one that git cannot read."""
        return self.is_handout or bool(self.commit or self.commit_error)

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


def import_submission(course: Course, entry: StudentEntry, out: Path, known: KnownHandIns | None = None) -> Submission:
    """Copy or unpack a submission into `hand-ins` in the output folder. Files that are there already stay."""
    if entry.source is None or entry.refused:
        return Submission(entry, refused=entry.refused)
    graded, stored = (known.graded, known.of(entry)) if known else ((), [])
    others = []
    for upload in entry.others:
        other_entry = replace_fields(entry, only=upload.only, upload=upload, others=(), remark="")
        others.append(_import_attempt(course, other_entry, out, graded, stored))
        if (work := others[-1].work()).digest:
            stored.append(StoredHandIn(work, submission_store.inactive_folder(work, out)))
    return replace_fields(_import_attempt(course, entry, out, graded, stored), others=others)


def _import_attempt(
    course: Course, entry: StudentEntry, out: Path, graded: Collection[str], stored: list[StoredHandIn]
) -> Submission:
    scratch = out.absolute() / result_files.SUBMISSIONS_FOLDER / f".{entry.folder}.new"
    unpacking.discard(scratch)
    try:
        submission = _unpack(course, entry, scratch / "files", graded)
        if submission.digest:
            _recognise(course, submission, scratch / "files", graded or submission.packages, stored)
            # Work stays the student's own, even if a later release hands out the same files.
            own = {lab for each in stored if each.work.digest == submission.digest for lab in each.work.labs or ()}
            submission.begun = tuple(lab for lab in submission.packages if lab in (*submission.begun, *own))
            place = submission_store.inactive_folder(submission.work(), out)
            if not place.exists():
                submission_store.move(scratch / "files", place)
    finally:
        unpacking.discard(scratch)
    return submission


def _recognise(
    course: Course, submission: Submission, folder: Path, graded: Collection[str], stored: list[StoredHandIn]
) -> None:
    """If a `stored` hand-in has the same sources, give the submission in `folder` that hand-in's digest and files."""
    if not stored or any(each.work.digest == submission.digest for each in stored):
        return
    with suppress(SubmissionRefused):  # in doubt, the hand-in is new
        if same := run_with_limits(known_hand_ins.with_same_sources, course, folder, graded, stored):
            submission.digest, submission.has_moved_on = same.work.digest, True
            if submission.is_repository:  # an archive keeps the fingerprint that `lab pack` printed
                submission.fingerprint = same.work.fingerprint
            unpacking.discard(folder)
            shutil.copytree(same.folder, folder, symlinks=True)
        elif submission.is_repository:
            submission.changed = run_with_limits(known_hand_ins.changed_sources, course, folder, graded, stored[0])


def _unpack(course: Course, entry: StudentEntry, folder: Path, graded: Collection[str]) -> Submission:
    assert entry.source
    try:
        unpacked = run_with_limits(unpacking.unpack, course, entry.source, folder, entry.only, entry.trusted, graded)
        submission = Submission(entry, unpacking.digest(folder), remark=unpacked.remark, choices=unpacked.choices)
        submission.is_handout = unpacked.is_handout
        submission.fingerprint = unpacking.fingerprint(folder)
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
        labs = graded or submission.packages
        try:
            submission.commit = run_with_limits(_commit_time, course, entry, folder, labs, unpacked.origins)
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


def _commit_time(
    course: Course, entry: StudentEntry, folder: Path, graded: Collection[str], origins: Mapping[Path, Path]
) -> str:
    assert entry.source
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
    return commit_time.last_commit_time(entry.source, entry.only, entry.trusted, files, others)


def warn_of_unread_commits(submissions: Iterable[Submission]) -> None:
    """Print each reason why a last commit cannot be read, with the students whom it concerns."""
    students: dict[str, list[str]] = {}
    for submission in submissions:
        if submission.commit_error:
            students.setdefault(submission.commit_error, []).append(submission.entry.id)
    for reason, names in students.items():
        print(printable_line(f"Warning: cannot read the last commit of {unpacking.abbreviated_list(names)}: {reason}"))


# --- which work counts -----------------------------------------------------------------------------------------------


def with_platform_teams(found: WorkByStudent, ledger: Ledger) -> dict[str, Work]:
    """Return `found`, with the teams that a platform has named in an earlier download.

    Work that comes another way, such as by mail, says nothing about teams, so the student stays in the team. If `found`
    has work from the same platform, its teams are left as they are.
    """
    platforms = {work.platform for work in found.values()}
    works = dict(found)
    for members in by_team(ledger.works.values(), lambda work: work):
        team, platform = members[0].team, members[0].team_platform
        team_works = [found[each.id] for each in members if each.id in found]
        if not platform or platform in platforms or any(work.team or work.unmatched for work in team_works):
            continue
        works |= {work.id: replace(work, team=team, team_from=platform) for work in team_works}
        handed_in = [works[work.id] for work in team_works if not work.is_missing]
        if len({work.content for work in handed_in}) == 1:
            shared = replace(handed_in[0], by=handed_in[0].id)
            works |= {each.id: _handed_to(each, shared) for each in members if not ledger.students[each.id].dropped}
    return works


def current_works(
    found: WorkByStudent, ledger: Ledger, sources: Sequence[Path], listed_sources: set[str], has_labels: bool
) -> dict[str, Work]:
    """Return the work that counts from now on for each student in `found`, given what the ledger knows.

    A command may name only some of the submissions, such as the late ones. So a student who has no work in `found`
    keeps the earlier work. A command may also name the same submissions again, so `counted_hand_in` decides whether
    work replaces other work.

    Work from `listed_sources` was named by a path in the roster. It stops counting if staff remove that path.
    `has_labels` is false if `found` lacks the students' names and teams, because the roster could not be used.
    """
    teams = {name: work.team for name, work in found.items()} if has_labels else {}
    known = ledger.works
    works = {}
    for name, new in found.items():
        old = known.get(name)
        if old and _is_absent(new) and not _is_absent(old) and old.source not in listed_sources:
            is_gone = _is_reassigned(old, found, known, sources)
            works[name] = _without(new, ledger) if is_gone else _kept(old, new, known, teams)
        elif stays := retained_work(new, ledger, teams):
            kept, _ = stays
            if has_labels:
                kept = _handed_to(new, kept)
                if not _names_team(kept, new):
                    kept = _kept(kept, new, known, teams)
            works[name] = kept
        elif old and _spoils(new, old):
            doubt = f"the later work in {new.source} cannot be used: {new.refused}. Staff can fix or remove it"
            works[name] = replace(old, doubt=doubt)
        elif old and not has_labels:
            works[name] = old if old.digest and old.digest == new.digest else replace(new, name=old.name)
        else:
            works[name] = replace(new, name=old.name) if old and new.name == new.id else new
    return {name: _with_team(work, works, known) if work.team else work for name, work in works.items()}


def retained_work(new: Work, ledger: Ledger, teams: TeamByStudent) -> tuple[Work, counted_hand_in.Objection] | None:
    """If the student or the team has work that this hand-in does not replace, return that work and the reason."""
    teammates = (ledger.students[name] for name in ledger.members(new.team) if teams.get(name, new.team) == new.team)
    own = [ledger.students[new.id]] if new.id in ledger.students else []
    for student in (*own, *teammates):
        counting = student.work
        if counting.is_missing or counting.unmatched:
            continue
        if _spoils(new, counting) and counting.doubt and not student.is_chosen:
            continue
        if counting.team not in ("", new.team) and counting.team in teams.values():
            continue  # this work stays with the former team
        why = counted_hand_in.objection(new, counting, student.history, student.last_work_by_source) or _by_time(
            new, student, ledger
        )
        if why is counted_hand_in.SAME_FILES and _is_earlier_copy(new, student, ledger):
            continue
        if why is counted_hand_in.SAME_FILES and new.id in teams and _has_time_of_former_team(counting, new):
            continue
        if why and (_names_team(counting, new) or not _is_parted(_handed_to(new, counting), ledger.works, teams)):
            return counting, why
    return None


def _is_earlier_copy(new: Work, student: Student, ledger: Ledger) -> bool:
    """Whether a member has handed in the files that count for a team earlier than we knew."""
    counting, deadline = student.work, ledger.deadline
    if not new.team or student.is_chosen:
        return False
    if new.platform and new.platform == counting.platform:
        return counted_hand_in.upload_order(new) < counted_hand_in.upload_order(counting)
    arrived, new_time = arrival(ledger, student, student.number), new.time or new.dated
    if deadline.due and new_time and arrived.time:
        return deadlines.local_time(new_time, deadline) < deadlines.local_time(arrived.time, deadline)
    is_punctual = new.platform_marks_late and not new.late
    return bool(arrived.days_late and is_punctual) or bool(new_time and arrived.days_late is None and deadline.due)


def _has_time_of_former_team(counting: Work, new: Work) -> bool:
    """Whether both are the same upload, and the one that counts got the earlier time of a former partner's copy."""
    former = counting.team or counting.split_team
    return bool(former) and former not in (new.team, new.split_team) and new.part == counting.part


def _names_team(counting: Work, new: Work) -> bool:
    """Whether both hand-ins are from a platform that names the team of each hand-in itself.

    In that case, the team in an old download must not replace the team of the work that counts.
    """
    if not counting.team_platform or new.platform != counting.team_platform:
        return False
    return bool(new.team_platform or not new.team)


def _by_time(new: Work, student: Student, ledger: Ledger) -> counted_hand_in.Objection | None:
    """Object if `new` is, or may be, older than the hand-in that counts.

    Two hand-ins from the same platform are not compared here, because `hand_ins.objection` does that.
    """
    counting, deadline = student.work, ledger.deadline
    if not new.digest or not counting.is_usable or new.content == counting.content:
        return None
    if new.platform and new.platform == counting.platform:
        return None
    arrived = arrival(ledger, student, student.number)
    new_time = new.time or new.dated
    if deadline.due and new_time and arrived.time:
        is_earlier = deadlines.local_time(new_time, deadline) < deadlines.local_time(arrived.time, deadline)
        return counted_hand_in.Objection("was handed in earlier") if is_earlier else None
    is_first_download = new.platform and counting.platform is not None and _is_new_platform(new.platform, ledger)
    is_punctual_after_late = new.platform_marks_late and not new.late and arrived.days_late
    if is_first_download or is_punctual_after_late:
        return counted_hand_in.Objection("may be older than the work that counts", is_certain=False)
    return None


def _is_new_platform(platform: str, ledger: Ledger) -> bool:
    """Whether we know that no hand-in has come from this platform yet. Earlier releases recorded no platforms."""
    for student in ledger.students.values():
        if any(work.platform in (platform, None) for work in student.history):
            return False
    return True


def set_aside(
    found: WorkByStudent, works: WorkByStudent, ledger: Ledger, has_labels: bool
) -> Iterator[tuple[Work, counted_hand_in.Objection]]:
    """Yield the hand-ins in `found` that `current_works` has not let count, each with the reason."""
    teams = {name: work.team for name, work in found.items()} if has_labels else {}
    for name, new in found.items():
        if not (new.is_missing or new.unmatched or counted_hand_in.are_same(new, works[name])):
            objection = counted_hand_in.Objection("cannot be used")
            if stays := retained_work(new, ledger, teams):
                _, objection = stays
            yield new, objection


def _is_absent(work: Work) -> bool:
    """Whether a student has no work.

    Up to 0.9.0, a student without files was marked as unmatched if the name of the team seemed misspelt.
    """
    return work.is_missing or (work.unmatched and bool(work.team) and not work.digest)


def _spoils(new: Work, old: Work) -> bool:
    """Whether work that cannot be used would replace good work."""
    return bool(old.digest and new.refused and new.source) and not new.unmatched


def _were_team(one: Work, other: Work) -> bool:
    return bool(one.team) and one.team == other.team


def _is_parted(work: Work, known: WorkByStudent, teams: TeamByStudent) -> bool:
    """Whether a student has, or may have, this work from a partner who is no longer in the same team."""
    if not work.team or work.by == work.id or work.id not in teams:
        return False
    givers = [work.by] if work.by else [name for name, other in known.items() if _were_team(work, other)]
    teammates = [name for name in givers if name != work.id]
    team = teams[work.id]
    if not team:
        return bool(teammates)
    return any(name in teams and teams[name] != team for name in teammates)


def _is_reassigned(old: Work, found: WorkByStudent, known: WorkByStudent, sources: Sequence[Path]) -> bool:
    """Whether a student loses the `old` work, now that staff grade its source again.

    This is so if the work was unmatched, or if its files are now found for somebody else.
    """
    if not is_from(old, sources):
        return False
    if old.unmatched:
        return True
    for new in found.values():
        if new.digest and new.digest == old.digest:
            earlier = known.get(new.id)
            if earlier is None or earlier.digest != new.digest or _were_team(old, earlier):
                return True
    return False


def _without(new: Work, ledger: Ledger) -> Work:
    """Return the `Work` to record for a student whose newest work has been taken away.

    If the student has earlier work from another source, the result asks staff to grade that source again.
    """
    student = ledger.students[new.id]
    for earlier in reversed(student.history):
        may_be_own = not earlier.team or earlier.by in ("", new.id)
        if earlier.digest and earlier.source != student.work.source and may_be_own:
            why = f"the earlier work in {earlier.source} may count. Staff can grade it again"
            return replace(new, source=earlier.source, refused=why, unmatched=True, team="")
    return new


def _kept(old: Work, new: Work, known: WorkByStudent, teams: TeamByStudent) -> Work:
    """Return earlier work that stays, with today's name and team."""
    if old.unmatched:
        return old
    if _is_parted(old, known, teams):
        doubt = (
            f"this work in {old.source} was graded for team {old.team}, which has changed since. Staff can run "
            "lab grade again for each folder of submissions, beginning with the earliest"
        )
        return replace(old, doubt=doubt)
    by = old.by if old.team else old.id
    team = old.team if new.team_platform else new.team
    name = old.name if new.name == new.id else new.name
    return replace(old, name=name, team=team, doubt="", by=by, split_team=new.split_team)


def _with_team(work: Work, everybody: WorkByStudent, known: WorkByStudent) -> Work:
    """Return the work of a member of a team. A member who has handed in nothing gets the work of a partner.

    A team can have only one work. If its members have different ones, staff are asked, or the members are graded alone.
    """
    members = [each for each in everybody.values() if _were_team(work, each)]
    teammates = [each for each in members if not _is_absent(each) and not each.doubt]
    if len({each.content for each in teammates}) <= 1:
        if not teammates or (work.doubt and not _is_absent(work)):
            return work
        first = min(
            (each for each in teammates if each.platform == teammates[0].platform), key=counted_hand_in.upload_order
        )
        is_later_copy = work.platform == first.platform and not counted_hand_in.are_same(work, first)
        return _handed_to(work, first) if _is_absent(work) or is_later_copy else work
    why = f"team {work.team} has several submissions. Staff can grade the one that counts again"
    if _is_absent(work):
        return replace(work, refused=why, unmatched=True, team="", split_team=work.team)
    if any(each.id in known and known[each.id].team for each in teammates):
        return replace(work, doubt=work.doubt or why)
    return replace(work, team="", split_team=work.team)  # each of them was graded alone


def _handed_to(student: Work, work: Work) -> Work:
    """Return `work` with the id, name and folder of `student`."""
    return replace(work, id=student.id, name=student.name, folder=student.folder)


def withdrawn(found: WorkByStudent, known: WorkByStudent, sources: Sequence[Path]) -> Iterator[Work]:
    """Yield the unmatched work that staff have since renamed, removed, or added to the roster."""
    for old in known.values():
        if old.unmatched and old.id not in found and (is_from(old, sources) or not lexists(old.source)):
            yield old


def replaced_downloads(found: WorkByStudent, ledger: Ledger) -> Iterator[Path]:
    """Yield the earlier downloads with unmatched work of which `found` is an unpacked or a newer copy.

    A copy has work of all students who had some in that download. A download of a few late students does not.
    """
    present = {name: student for name, student in ledger.students.items() if not student.dropped}
    for source in {student.work.source for student in present.values() if student.work.unmatched}:
        works = {name: student.last_work_by_source.get(source) for name, student in present.items()}
        owners = [name for name, work in works.items() if work and work.digest and work.platform]
        if owners and all(name in found and not found[name].is_missing for name in owners):
            yield Path(source)


def is_from(work: Work, sources: Sequence[Path]) -> bool:
    """Whether this work was found in one of these folders or archives."""
    source = Path(printable_filename(abspath(work.source)))
    return bool(work.source) and any(source.is_relative_to(printable_filename(abspath(each))) for each in sources)
