"""Decide which work each student has from now on, given the work that a `lab grade` has found."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from os.path import abspath, lexists
from pathlib import Path

from msgspec.structs import replace

from labs.grade.ledger import counted_hand_in, deadlines
from labs.grade.ledger.compute_grades import Ledger, arrival
from labs.grade.ledger.facts import Work, by_team
from labs.grade.ledger.student import Student
from labs.support.text import printable_filename

WorkByStudent = Mapping[str, Work]
"""The work of each student, by id."""
TeamByStudent = Mapping[str, str]
"""The team of each student in today's roster, or ""."""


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
    members = defaultdict(list)
    for work in works.values():
        members[work.team].append(work)
    return {name: _with_team(work, members[work.team], known) if work.team else work for name, work in works.items()}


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

    Two hand-ins from the same platform are not compared here, because `counted_hand_in.objection` does that.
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
    is_first_download = new.platform and not counting.unknown_origin and _is_new_platform(new.platform, ledger)
    is_punctual_after_late = new.platform_marks_late and not new.late and arrived.days_late
    if is_first_download or is_punctual_after_late:
        return counted_hand_in.Objection("may be older than the work that counts", is_certain=False)
    return None


def _is_new_platform(platform: str, ledger: Ledger) -> bool:
    """Whether we know that no hand-in has come from this platform yet."""
    for student in ledger.students.values():
        if any(work.platform == platform or work.unknown_origin for work in student.history):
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
    """Whether a student has no work. A member of a team may have none, and still be marked as unmatched."""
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


def _with_team(work: Work, members: list[Work], known: WorkByStudent) -> Work:
    """Return the work of a member of a team. A member who has handed in nothing gets the work of a partner.

    A team can have only one work. If its members have different ones, staff are asked, or the members are graded alone.
    """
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
