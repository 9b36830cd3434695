"""Combine a class list with the submissions: one entry for each student, and the same work for a whole team."""

from collections import Counter, defaultdict
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from os.path import abspath, exists, isdir, relpath
from pathlib import Path

from labs.archives import unpacking
from labs.grade.intake import columns, dates, roster
from labs.grade.intake.entry import StudentEntry
from labs.grade.intake.owners import Owners, has_name_of, is_copy_for_member, similar_teams
from labs.support.text import readable
from labs.support.usage import BadUsage

Lines = dict[int, StudentEntry]
"""An entry for each line of the class list."""


def listed(
    file: Path,
    handed_in: list[StudentEntry],
    earlier: Collection[str],
    lab: str = "",
    column: str | None = None,
    fits: bool = False,
) -> list[StudentEntry]:
    """Return an entry for each row of a roster, and for each submission without a row. Raises `BadUsage`.

    If the roster has late marks for several assignments, `lab` and `column` choose one, as in `columns.column`.
    A roster that has no row for any submission is refused, unless we know that it `fits` this class.
    """
    table = roster.read(file)
    owners = Owners(table, handed_in)
    assignment = _assignment(table, lab, column)
    rows = _rows(file, table, owners.students, earlier, assignment)
    found, unknown = _assigned(handed_in, rows, owners)
    if unknown and len(unknown) == len(handed_in) and not fits:
        names = ", ".join(each.id if each.name == each.id else f"{each.id} ({each.name})" for each in unknown)
        advice = "If they are from teams, add a column 'team'"
        if unknown[0].platform == "Brightspace" and not table.name_columns:
            advice = "Brightspace's download has only names. Export the grades again, with Last Name and First Name"
        raise BadUsage(f"{file} has no row for these submissions: {names}. {advice}")
    entries = {line: _matched(row, found[line]) for line, row in rows.items()}
    team_of = {row.line: table.team(row) for row, _ in owners.students}
    teams = [members for lines in owners.teams.values() if (members := [line for line in lines if line in entries])]
    similar = similar_teams(team_of[lines[0]] for lines in teams)
    for lines in teams:
        team = team_of[lines[0]]
        entries |= _as_team(team, {line: entries[line] for line in lines}, found, similar.get(team, ""))
    doubts = {line: f"it is not clear whose work {_place(work)} is" for work in unknown for line in owners.of(work)}
    if not owners.teams and _is_from_canvas_groups(rows, found):
        doubts |= dict.fromkeys(
            rows, f"the download seems to be from groups. Staff can add a column 'team' to {file.name}"
        )
    entries |= {line: _unmatched(entries[line], why) for line, why in doubts.items() if _has_nothing(entries.get(line))}
    reason = f"{file.name} has no row for this submission. Staff can name it after the student's id, or add a row"
    several = f"several rows of {file.name} fit this submission. Staff can give it the student's id as its name"
    extensions = {row.line: table.extension(row) for row, _ in owners.students}
    students = (replace(each, has_row=True, listed_extension=extensions[line]) for line, each in entries.items())
    return [*students, *(_unmatched(each, several if owners.of(each)[1:] else reason) for each in unknown)]


def _assignment(table: roster.Roster, lab: str, column: str | None) -> str:
    """Return the assignment in a roster whose late marks count, or "" if this is not clear."""
    if table.assignments and (lab or column):
        with suppress(BadUsage):  # the grader reports an unclear column
            return columns.column(table, lab, column).name
    return table.assignments[0] if len(table.assignments) == 1 else ""


def _rows(
    file: Path, table: roster.Roster, students: list[tuple[roster.Row, str]], earlier: Collection[str], assignment: str
) -> Lines:
    """Return an entry for each student of a roster.

    A row may contain the path of the submission, relative to the roster's folder. If there is no submission at a path,
    only this student is refused, because the student may have deleted it. If there is none at any path, the roster is
    wrong. Students with the same path are a team.
    """
    kept = table.ids_like(earlier)
    paths = Counter(abspath(file.parent / table.cell(row, "path")) for row, _ in students if table.cell(row, "path"))
    lines: dict[str, int] = {}
    entries, mistakes = {}, []
    for row, name in students:
        where = f"{file}, line {row.line}"
        if not name:
            raise BadUsage(f"{where}: expected an id, got none")
        if name in lines:
            raise BadUsage(f"{where}: the id {name!r} is there already, in line {lines[name]}")
        lines[name] = row.line
        late, time = table.late(row, assignment), table.handed_in(row, assignment)
        entry = StudentEntry(kept.get(row.line, name), table.name(row), None, late=late, listed_time=time)
        path = table.cell(row, "path")
        source = file.parent / path
        if path and not isdir(source) and not unpacking.is_archive(source):
            there = "no archive that can be unpacked" if exists(source) else "not there"
            mistakes.append(f"{where}: expected a folder or an archive, but {source} is {there}")
            entry = _unmatched(entry, f"{readable(path)} is {there}")
        elif path:
            team = readable(relpath(source, file.parent)) if paths[abspath(source)] > 1 else ""
            entry = replace(entry, source=source, team=team)
        entries[row.line] = entry
    if mistakes and len(mistakes) == paths.total():
        raise BadUsage(mistakes[0])
    return entries


def _assigned(
    handed_in: list[StudentEntry], rows: Lines, owners: Owners
) -> tuple[dict[int, list[StudentEntry]], list[StudentEntry]]:
    """Return the submissions of each line, and those without a line."""
    with_path = {abspath(entry.source) for entry in rows.values() if entry.source}
    spelled = {work.id for work in handed_in}
    found, unknown = defaultdict(list), []
    for work in handed_in:
        if not work.only and work.source and abspath(work.source) in with_path:
            continue
        lines = owners.of(work)
        row = rows.get(lines[0]) if len(lines) == 1 else None
        loses = row and row.id != work.id and row.id in spelled and roster.loose(row.id) == roster.loose(work.id)
        if row is None or row.source or loses:  # S1.zip loses against s1.zip if the id is s1
            unknown.append(work)
        else:
            found[lines[0]].append(work)
    return found, unknown


def _matched(row: StudentEntry, theirs: list[StudentEntry]) -> StudentEntry:
    """Combine a student's row in the roster with the submissions of this student. Return one entry.

    If there are several, none of them is graded. Otherwise, a student who names an archive `4711.tar` could replace the
    work in `4711.zip`.
    """
    if len(theirs) > 1:
        reason = (
            f"there are {len(theirs)} submissions for this student: {', '.join(map(_place, theirs))}. Staff can remove "
            "all but one and run the same command again, which then grades only this student"
        )
        return _unmatched(replace(row, name=row.name or row.id), reason)
    entry = theirs[0] if theirs else row
    name = row.name or entry.name or row.id
    return replace(entry, id=row.id, name=name, late=row.late or entry.late, listed_time=row.listed_time)


def _as_team(team: str, members: Lines, found: dict[int, list[StudentEntry]], similar: str = "") -> Lines:
    """Give the work of a team to all its members. If there are several submissions, choose none for the others.

    `similar` is another team with nearly the same name, if there is one.
    """
    handed_in = [work for line, each in members.items() for work in found[line] or [each] if work.source]
    works = list({(work.source, work.only): work for work in handed_in}.values())
    if not works:
        refused = next((each.refused for each in members.values() if each.refused), "")
        if refused:
            return {line: _unmatched(each, refused) for line, each in members.items()}
        if similar:
            refused = (
                f"team {team!r} has no work, and its name is nearly {similar!r}. Staff can correct the name in the "
                "class list, or make the two names more different"
            )
        return {
            line: replace(each, team=team, refused=refused, unmatched=bool(refused)) for line, each in members.items()
        }
    if len(works) == 1 or all(is_copy_for_member(work, team) for work in works):
        givers = [each for each in members.values() if each.source]
        by = givers[0].id if len(givers) == 1 else ""
        time = max((each.listed_time for each in members.values() if each.listed_time), key=_lateness, default="")
        shared = replace(works[0], team=team, late=any(each.late for each in givers), by=by, listed_time=time)
        return {line: replace(shared, id=each.id, name=each.name) for line, each in members.items()}
    told = f"team {team} has {len(works)} submissions: {', '.join(map(_place, works[: unpacking.MOST_SHOWN]))}"
    return {
        line: replace(each, remark="; ".join(filter(None, (each.remark, f"graded alone, because {told}"))))
        if each.source
        else _unmatched(each, f"{told}. Staff can remove all but one and run the same command again")
        for line, each in members.items()
    }


def _lateness(time: str) -> datetime:
    """Order the times in a class list. One that cannot be read may be the latest."""
    try:
        return dates.read(time).clock
    except dates.UnclearTime:
        return datetime.max


def _is_from_canvas_groups(rows: Lines, found: dict[int, list[StudentEntry]]) -> bool:
    """Whether most files from Canvas have another name than the student with their id."""
    fits = [has_name_of(work, rows[line].name) for line in rows for work in found[line] if work.platform == "Canvas"]
    return 2 * sum(fits) < len(fits)


def _has_nothing(entry: StudentEntry | None) -> bool:
    return entry is not None and entry.source is None and not entry.refused


def _unmatched(entry: StudentEntry, reason: str) -> StudentEntry:
    return replace(entry, refused=reason, unmatched=True, team="")


def _place(entry: StudentEntry) -> str:
    """Return the last two parts of the path of a submission's folder or archive."""
    parts = entry.only[:1] or (entry.source.parts[-2:] if entry.source else ())
    return readable("/".join(parts).strip("/"))
