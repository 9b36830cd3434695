"""Combine a roster with the submissions: one entry for each student, and the same work for a whole team."""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from os.path import abspath, exists, isdir, relpath
from pathlib import Path
from typing import NamedTuple

from labs.archives import unpacking
from labs.grade.intake import points_column, roster
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.intake.submission_owners import OwnerIndex
from labs.support.exit_status import BadUsage
from labs.support.text import printable_filename, printable_line

EntriesByLine = dict[int, StudentEntry]
"""An entry for each line of the roster."""
SubmissionsByLine = dict[int, list[StudentEntry]]
"""The submissions that belong to each line of the roster."""


class FolderFacts(NamedTuple):
    """What an output folder adds to a roster."""

    table: roster.Roster
    """The list with the columns that `kept_columns` has added."""
    parts: Mapping[str, Collection[str]]
    """The names that each student's hand-ins had in a download, by id."""


def match_roster(
    file: Path,
    handed_in: list[StudentEntry],
    earlier: Collection[str],
    lab: str = "",
    column: str | None = None,
    fits: bool = False,
    folder: FolderFacts | None = None,
) -> list[StudentEntry]:
    """Return an entry for each row of a roster, and for each submission without a row. Raises `BadUsage`.

    If the roster has late marks for several assignments, `lab` and `column` choose one, as in `points_column.column`.
    A roster without a row for any submission is refused, unless `fits` says that it is the right one for this class.
    """
    table, parts = folder or (roster.read(file), {})
    owners = OwnerIndex(table, handed_in)
    for matcher in owners.matchers.values():
        matcher.check_list(file.name)
    if owners.login_heading:
        print(printable_line(f"The logins in the submissions' names are looked up in {owners.login_heading!r}"))
    assignment = _assignment(table, lab, column)
    rows = _rows(file, table, owners.students, earlier, assignment)
    owners.note_earlier_parts({line: parts.get(row.id, ()) for line, row in rows.items()})
    works, unknown = _assigned(handed_in, rows, owners)
    has_namesakes = any(len(owners.of(work)) > 1 for work in unknown)
    if unknown and len(unknown) == len(handed_in) and not fits and not has_namesakes:
        names = ", ".join(each.id if each.name == each.id else f"{each.id} ({each.name})" for each in unknown)
        advice = owners.matchers[unknown[0].platform].advice()
        if len(unknown) == 1 and not unknown[0].platform and (source := unknown[0].source) and not isdir(source):
            advice = (
                f"{printable_filename(source.name)} was taken for one student's work. If it has the work of the whole "
                "class, unpack it and name the folder"
            )
        raise BadUsage(f"{file} has no row for these submissions: {names}. {advice}")
    entries = {line: _matched(row, works[line]) for line, row in rows.items()}
    _share_in_teams(entries, works, table, owners)
    doubts: dict[int, str] = {}
    for work in unknown:
        doubts |= dict.fromkeys(owners.without_other_work(work), f"it is not clear whose work {place(work)} is")
    for line, doubt in doubts.items():
        if _has_nothing(entries.get(line)):
            entries[line] = _unmatched(entries[line], doubt)
    students = [_with_own_row(entry, table, owners.rows[line]) for line, entry in entries.items()]
    return students + [_without_row(work, file, owners) for work in unknown]


def _with_own_row(entry: StudentEntry, table: roster.Roster, row: roster.Row) -> StudentEntry:
    """Add what a row says about this student alone."""
    remarks = [entry.remark, table.remark(row) if entry.platform else ""]
    return replace(
        entry,
        has_row=True,
        listed_extension=table.extension(row),
        is_listed_as_missing=table.shows_no_work(row),
        remark="; ".join(remark for remark in remarks if remark),
    )


def _share_in_teams(entries: EntriesByLine, works: SubmissionsByLine, table: roster.Roster, owners: OwnerIndex) -> None:
    """Change `entries`, so that the members of each team have its work."""
    team_of = {row.line: table.team(row) for row, _ in owners.students}
    for lines in owners.teams.values():
        if members := {line: entries[line] for line in lines if line in entries}:
            entries |= _as_team(team_of[min(members)], members, works, owners)


def _without_row(work: StudentEntry, file: Path, owners: OwnerIndex) -> StudentEntry:
    """Refuse a submission that has no row of its own in the roster."""
    if len(owners.of(work)) > 1:
        reason = f"several rows of {file.name} fit this submission. {owners.matchers[work.platform].ambiguity_advice()}"
    else:
        reason = f"{file.name} has no row for this submission. Staff can name it after the student's id, or add a row"
    return replace(_unmatched(work, reason), is_stray=True)


def _assignment(table: roster.Roster, lab: str, column: str | None) -> str:
    """If a roster has late marks for assignments, return the assignment that is being graded, or "" if unclear."""
    if table.assignments and (lab or column):
        with suppress(BadUsage):  # the grader reports an unclear column
            return points_column.column(table, lab, column).name
    return table.assignments[0] if len(table.assignments) == 1 else ""


def _rows(
    file: Path, table: roster.Roster, students: list[tuple[roster.Row, str]], earlier: Collection[str], assignment: str
) -> EntriesByLine:
    """Return an entry for each student of a roster.

    A row may contain the path of the submission, relative to the roster's folder. If there is no submission at a path,
    only this student is refused, because the student may have deleted it. If there is none at any path, the roster is
    wrong. Students with the same path are a team.
    """
    earlier_ids = table.ids_like(earlier)
    paths = Counter(abspath(file.parent / table.cell(row, "path")) for row, _ in students if table.cell(row, "path"))
    lines: dict[str, int] = {}
    entries, mistakes = {}, []
    for row, name in students:
        where = f"{file}, line {row.line}"
        if not name:
            raise BadUsage(f"{where}: expected an id, got {next(filter(roster.is_error, row.cells), 'none')}")
        if name in lines:
            raise BadUsage(f"{where}: the id {name!r} is there already, in line {lines[name]}")
        lines[name] = row.line
        late = table.late(row, assignment)
        time = table.handed_in(row, assignment)
        entry = StudentEntry(earlier_ids.get(row.line, name), table.name(row), None, late=late, listed_time=time)
        entry = replace(entry, late_mark=table.late_mark(row))
        path = table.cell(row, "path")
        source = file.parent / path
        if path and not isdir(source) and not unpacking.is_archive(source):
            problem = "no archive that can be unpacked" if exists(source) else "not there"
            mistakes.append(f"{where}: expected a folder or an archive, but {source} is {problem}")
            entry = _unmatched(entry, f"{printable_filename(path)} is {problem}")
        elif path:
            team = printable_filename(relpath(source, file.parent)) if paths[abspath(source)] > 1 else ""
            entry = replace(entry, source=source, team=team)
        entries[row.line] = entry
    if mistakes and len(mistakes) == paths.total():
        raise BadUsage(mistakes[0])
    return entries


def _assigned(
    handed_in: list[StudentEntry], rows: EntriesByLine, owners: OwnerIndex
) -> tuple[SubmissionsByLine, list[StudentEntry]]:
    """Return the submissions of each line, and those without a line."""
    with_path = {abspath(entry.source) for entry in rows.values() if entry.source}
    work_ids = {work.id for work in handed_in}
    works = defaultdict(list)
    unknown = []
    for work in handed_in:
        if not work.only and work.source and abspath(work.source) in with_path:
            continue
        lines = owners.of(work)
        row = rows.get(lines[0]) if len(lines) == 1 else None
        if row is None or row.source or _loses_by_spelling(work, row, work_ids):
            unknown.append(work)
        else:
            works[lines[0]].append(work)
    return works, unknown


def _loses_by_spelling(work: StudentEntry, row: StudentEntry, work_ids: set[str]) -> bool:
    """Whether another submission spells the row's id exactly. If the id is s1, then S1.zip loses against s1.zip."""
    is_other_spelling = row.id != work.id and roster.loose_id(row.id) == roster.loose_id(work.id)
    return is_other_spelling and row.id in work_ids


def _matched(row: StudentEntry, submissions: list[StudentEntry]) -> StudentEntry:
    """Combine a student's row in the roster with the submissions of this student. Return one entry.

    If there are several, none of them is graded. Otherwise, a student who names an archive `4711.tar` could replace the
    work in `4711.zip`.
    """
    if len(submissions) > 1:
        places = ", ".join(place(work) for work in submissions)
        reason = (
            f"there are {len(submissions)} submissions for this student: {places}. Staff can remove "
            "all but one and run the same command again, which then grades only this student"
        )
        return _unmatched(replace(row, name=row.name or row.id), reason)
    entry = submissions[0] if submissions else row
    name = row.name or entry.name or row.id
    entry = replace(entry, listed_time=row.listed_time, late_mark=row.late_mark)
    return replace(entry, id=row.id, name=name, late=row.late or entry.late)


def _as_team(team: str, members: EntriesByLine, works: SubmissionsByLine, owners: OwnerIndex) -> EntriesByLine:
    """Give the work of a team to all its members. If it has several submissions, only their files can decide."""
    by_place: dict[object, StudentEntry] = {}  # several members may have the same submission
    for line, member in members.items():
        candidates = works[line] or [member]  # the member's row may have a path
        by_place |= {(work.source, work.only): work for work in candidates if work.source}
    submissions = list(by_place.values())
    if not submissions:
        return _without_work(team, members)
    are_copies = all(owners.matchers[work.platform].is_copy_for_member(work, team) for work in submissions)
    if len(submissions) == 1 or are_copies:
        return _with_shared_work(team, members, submissions[0])
    return {line: replace(member, split_team=team) for line, member in members.items()}


def _without_work(team: str, members: EntriesByLine) -> EntriesByLine:
    for member in members.values():
        if member.refused:
            return {line: _unmatched(each, member.refused) for line, each in members.items()}
    return {line: replace(each, team=team) for line, each in members.items()}


def _with_shared_work(team: str, members: EntriesByLine, work: StudentEntry) -> EntriesByLine:
    """Each member keeps the late mark and the time of the own row, so that `team_uploads` can choose among them."""
    submitters = [member for member in members.values() if member.source]
    shared = replace(work, team=team, by=submitters[0].id if len(submitters) == 1 else "")
    return {line: _for_member(shared, member) for line, member in members.items()}


def _for_member(work: StudentEntry, member: StudentEntry) -> StudentEntry:
    entry = replace(work, listed_time=member.listed_time, late_mark=member.late_mark)
    return replace(entry, id=member.id, name=member.name, late=member.late)


def _has_nothing(entry: StudentEntry | None) -> bool:
    return entry is not None and entry.source is None and not entry.refused


def _unmatched(entry: StudentEntry, reason: str) -> StudentEntry:
    return replace(entry, refused=reason, unmatched=True, team="")


def place(entry: StudentEntry) -> str:
    """Return a submission's first name in a download, or else the last two parts of its path."""
    if entry.only:
        return printable_filename(entry.only[0].strip("/"))
    parts = entry.source.parts[-2:] if entry.source else ()
    return printable_filename("/".join(parts).strip("/"))
