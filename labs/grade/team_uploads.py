"""Make one hand-in of the uploads of a team, once their files are known.

Uploads with the same files are one hand-in, and the earliest time counts. An upload with nothing of the lab is passed
over. If the files differ, each member who has uploaded is graded alone, and the others get no grade, until staff choose
one upload for the team.
"""

from collections import defaultdict
from collections.abc import Collection
from copy import replace
from datetime import datetime

from labs.archives.unpacking import abbreviated_list
from labs.grade.intake import dates, matching
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger import counted_hand_in
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.grades import ALONE_REMARK, join_notes
from labs.grade.plan import Plan
from labs.grade.running.copy_submissions import Submission


def combine(plan: Plan, submissions: list[Submission], graded: Collection[str]) -> list[Submission]:
    """Return the submissions, with the same files, time and late mark for all members of a team."""
    teams = defaultdict(list)
    for each in submissions:
        if team := each.entry.split_team or each.entry.team:
            teams[team].append(each)
    combined: dict[str, Submission] = {}
    for team, members in teams.items():
        if members[0].entry.split_team:
            members = _of_several_uploads(plan, team, members, graded)
        else:
            members = _with_earliest_time(members, plan.ledger)
        combined |= {each.entry.id: each for each in members}
    return [combined.get(each.entry.id, each) for each in submissions]


def _of_several_uploads(plan: Plan, team: str, members: list[Submission], graded: Collection[str]) -> list[Submission]:
    uploads = [_counting_attempt(each, graded) for each in members if _has_upload(each)]
    # One member may upload only the report. A damaged archive stays, because it may have the newest work.
    uploads = [each for each in uploads if each.work(graded).labs != ()] or uploads
    is_clear = not any(each.entry.unmatched for each in members)
    same = uploads if is_clear and _have_same_files(uploads) else _chosen(team, uploads, plan.ledger)
    if not same:
        return _graded_alone(team, members)
    first = min(same, key=_order)
    if len(same) > 1 and first.digest:
        names = ", ".join(each.entry.id for each in same)
        plan.lines.append(f"Team {team}: {names} have handed in the same files. The earliest time counts")
    earlier = _earlier_attempts(members, first) if same is uploads else []
    own = {each.entry.id: each for each in same if each.digest}
    shared = []
    for member in members:
        hand_in = _handed_to(member, own.get(member.entry.id, first), team)
        hand_in.digest = first.digest
        hand_in.commit = first.commit
        upload = first.entry.upload._replace(only=hand_in.entry.only)
        hand_in.entry = replace(hand_in.entry, upload=upload, platform=first.entry.platform)
        hand_in.others = [_handed_to(member, each, team) for each in earlier]
        shared.append(hand_in)
    return _with_earliest_time(shared, plan.ledger)


def _counting_attempt(submission: Submission, graded: Collection[str]) -> Submission:
    """Return the attempt that would count if this member had no team."""
    attempts = [*submission.others, submission]
    works = [attempt.work(graded) for attempt in attempts]
    return attempts[works.index(counted_hand_in.newest(works))]


def _earlier_attempts(members: list[Submission], first: Submission) -> list[Submission]:
    """Return the attempts of all members from before the upload that counts, oldest first."""
    attempts = (each for member in members for each in (*member.others, member))
    return sorted(
        (
            each
            for each in attempts
            if 0 < each.entry.upload.attempt < first.entry.upload.attempt and each.digest != first.digest
        ),
        key=_order,
    )


def _have_same_files(uploads: list[Submission]) -> bool:
    """Whether the files are the same. One member's archive may have lost the executable bits of the other's."""
    if len({(each.digest, each.refused) for each in uploads}) == 1:
        return True
    return all(each.digest for each in uploads) and len({each.fingerprint for each in uploads}) == 1


def _chosen(team: str, uploads: list[Submission], ledger: Ledger) -> list[Submission]:
    """Return the uploads with the files that staff have chosen for the team. A new upload ends the choice."""
    members = (ledger.students[name] for name in ledger.members(team))
    chosen = {member.work.digest for member in members if member.is_chosen}
    if not all(ledger.number_of(each.work()) for each in uploads):
        return []
    return [each for each in uploads if each.digest and each.digest in chosen]


def _order(upload: Submission) -> tuple[object, ...]:
    """Return a key by which the earliest of a team's uploads comes first."""
    entry = upload.entry
    time = entry.upload.time
    return not time, time, entry.late, entry.upload.attempt, _clock(entry.listed_time), upload.commit or "~"


def _clock(time: str) -> datetime:
    """Return a sort key for a time in a roster. A time that cannot be read could be the latest, so it is last."""
    try:
        return dates.parse_time(time).clock
    except dates.TimeParseError:
        return datetime.max


def _handed_to(member: Submission, upload: Submission, team: str) -> Submission:
    """Return an upload as a member's work. The member's time and extension in the roster stay."""
    of = upload.entry
    entry = replace(
        member.entry,
        source=of.source,
        only=of.only,
        upload=of.upload,
        platform=of.platform,
        late=of.late,
        remark=of.remark,
        refused="",
        unmatched=False,
        team=team,
        split_team="",
        by=of.id,
    )
    return replace(upload, entry=entry, others=[])


def _with_earliest_time(members: list[Submission], ledger: Ledger) -> list[Submission]:
    """Give the members, who have the same work, the late mark and the time in the list of its earliest uploader.

    If it is not known who has uploaded it, any late mark and the latest time count.
    """
    members = [_as_own(each) if _has_uploaded_before(each, ledger) else each for each in members]
    entries = [each.entry for each in members]
    uploaders = [entry for entry in entries if entry.by == entry.id]
    is_late = all(entry.late for entry in uploaders) if uploaders else any(entry.late for entry in entries)
    row = _row_with_time(uploaders, entries)
    later_times = tuple(entry.listed_time for entry in uploaders if entry.listed_time not in ("", row.listed_time))
    is_missing = all(entry.is_listed_as_missing for entry in entries)

    def timed(entry: StudentEntry) -> StudentEntry:
        entry = replace(entry, listed_time=row.listed_time, late_mark=row.late_mark, later_times=later_times)
        return replace(entry, late=is_late, is_listed_as_missing=is_missing)

    return [replace(each, entry=timed(each.entry)) if _has_upload(each) else each for each in members]


def _row_with_time(uploaders: list[StudentEntry], members: list[StudentEntry]) -> StudentEntry:
    """Return the member whose row in the roster has the time of the team's hand-in."""
    if with_time := [entry for entry in uploaders if entry.listed_time]:
        return min(with_time, key=lambda entry: _clock(entry.listed_time))
    with_time = [entry for entry in members if entry.listed_time]
    return max(with_time, key=lambda entry: _clock(entry.listed_time), default=members[0])


def _has_upload(member: Submission) -> bool:
    return member.entry.source is not None and not member.entry.unmatched


def _has_uploaded_before(member: Submission, ledger: Ledger) -> bool:
    """Whether an earlier download had this member's own copy of this hand-in."""
    student = ledger.students.get(member.entry.id)
    if student is None or not member.entry.by:
        return False
    work = student.work
    is_own = work.by == work.id or not work.team
    return is_own and not work.unknown_origin and counted_hand_in.are_same(work, member.work())


def _as_own(member: Submission) -> Submission:
    return replace(member, entry=replace(member.entry, by=member.entry.id))


def _graded_alone(team: str, members: list[Submission]) -> list[Submission]:
    """Grade each member who has a submission as a single student, and refuse the other members."""
    places = sorted({matching.place(each.entry) for each in members if each.entry.source})
    problem = f"{team} has several submissions" + (f": {abbreviated_list(places)}" if len(places) > 1 else "")
    alone = []
    for each in members:
        if _has_upload(each):
            each = replace(each, remark=join_notes(each.remark, ALONE_REMARK + problem))
        elif not each.entry.unmatched:
            reason = f"team {problem}. Staff can choose the one that counts"
            each = Submission(replace(each.entry, refused=reason, unmatched=True), refused=reason)
        alone.append(each)
    return alone
