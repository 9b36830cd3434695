"""Keep the columns that staff have added to a roster, such as `team`, when a fresh export lacks them.

An output folder has a copy of its newest roster, and `MEMORY_FILE` with what the earlier lists said about each
student. A list gets the columns of this memory that it lacks entirely. A column with empty cells is not lacking.

Only the columns about the student are kept: ids, name, role, team, path and extension. A platform's own statuses, times
and grades would be out of date. The time of a hand-in needs no memory, because the journal has it.
"""

import hashlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from os.path import abspath, relpath
from pathlib import Path, PurePath
from typing import Final

import msgspec

from labs.archives import unpacking
from labs.grade.intake import roster
from labs.grade.intake.column_headings import (
    EXTENSION_HEADINGS,
    ID_HEADINGS,
    NAME_HEADINGS,
    NAME_PART_HEADINGS,
    TEAM_HEADINGS,
    key,
)
from labs.grade.intake.joined_tables import AddedCells, JoinedTables
from labs.grade.intake.roster import Roster, loose_id, unique_places
from labs.grade.intake.submission_owners import login_in, name_key
from labs.grade.ledger.facts import Work
from labs.support.exit_status import BadUsage
from labs.support.text import printable_filename

ROSTER_FILE: Final = "roster.csv"
"""A copy of the roster, as it was given to `lab grade`. A workbook gets this name, too."""
MEMORY_FILE: Final = "earlier-rosters.json"

_KINDS: Final = {
    "team": TEAM_HEADINGS,
    "name": (*NAME_HEADINGS, *NAME_PART_HEADINGS),
    "extension": EXTENSION_HEADINGS,
    "role": ("role",),
    "path": ("path",),
}
_KIND_OF: Final = {key(heading): kind for kind, headings in _KINDS.items() for heading in headings}
"""What a column says, by the `key` of its heading. All other columns of the memory have ids."""


class RememberedStudent(msgspec.Struct):
    """What the rosters so far have said about one student."""

    id: str
    """The student's id in the output folder."""
    name: str
    cells: dict[str, str]
    """By the `key` of the heading."""


class Memory(msgspec.Struct):
    """What the rosters so far have said. It includes the students who have left, because they may come back."""

    headings: list[str] = []
    students: list[RememberedStudent] = []
    path_folder: str = ""
    """The folder to which the paths are relative."""
    overrides_groups: bool = False
    """Whether staff have added teams to a list that has a platform's own, such as the groups in Moodle's worksheet."""
    joined: dict[str, AddedCells] = {}
    """What further tables have added to the newest roster. The key is its `checksum`, as lines mean nothing without."""


def read(tables: JoinedTables, earlier: Memory, sources: Sequence[Path] = ()) -> Roster:
    """Read a new roster, and add the columns that only the `earlier` lists had. Raises `BadUsage`.

    If a command names `sources`, it is not about other places, so the earlier paths that lead elsewhere are left out.
    """
    return _completed(_with_cells(roster.read(tables.file), tables.added), earlier, sources)


def read_copy(out: Path, sources: Sequence[Path] = ()) -> Roster:
    """Like `read`, for the folder's copy of its newest roster."""
    memory = _stored(out)
    return _completed(_copy(out, memory, sources), memory, sources)


def checksum(file: Path) -> str:
    """Return the key of a roster in `Memory.joined`."""
    return hashlib.sha256(file.read_bytes()).hexdigest()


def _copy(out: Path, memory: Memory, sources: Sequence[Path] = ()) -> Roster:
    """Return the folder's copy of its newest roster, with the cells of the tables that came with it."""
    added = dict(memory.joined.get(checksum(out / ROSTER_FILE), {})) if memory.joined else {}
    for heading, cells in added.items():
        if key(heading) == "path":
            added[heading] = {line: path for line, path in cells.items() if _is_among(Path(path), sources)}
    return _with_cells(roster.read(out / ROSTER_FILE), added)


def _with_cells(table: Roster, added: AddedCells) -> Roster:
    return table.with_columns(added) if added else table


def remember(out: Path, works: Mapping[str, Work]) -> Memory:
    """Return what all rosters of a folder have said, including its newest. Store it before that one is replaced."""
    if not (out / ROSTER_FILE).is_file():
        return Memory()
    old = _stored(out)
    given = _copy(out, old)
    table = _completed(given, old)
    ids = table.ids_like(works) or table.folder_ids(works)
    columns = dict(_columns_to_keep(given, ids, works))
    path_folder = _path_folder(given, ids, works) or old.path_folder
    if not path_folder:
        columns = {heading: position for heading, position in columns.items() if key(heading) != "path"}
    known = _find_students(given, old)
    students = []
    for row in given.student_rows:
        cells = known[row.line].cells if row.line in known else {}
        cells = cells | {key(heading): row.cells[position].strip() for heading, position in columns.items()}
        students.append(RememberedStudent(ids.get(row.line, ""), table.name(table.rows_by_line[row.line]), cells))
    present = {id(student) for student in known.values()}
    students += [student for student in old.students if id(student) not in present]
    overrides_groups = _has_platform_teams(table) and table.column(*TEAM_HEADINGS) is not None
    return Memory([*columns, *_lacking(given, old)], students, path_folder, overrides_groups)


def _stored(out: Path) -> Memory:
    file = out / MEMORY_FILE
    try:
        return msgspec.json.decode(file.read_bytes(), type=Memory) if file.is_file() else Memory()
    except msgspec.DecodeError:
        raise BadUsage(f"{file} is damaged. Remove it, and grade with a roster that has all your columns") from None


def _has_platform_teams(table: Roster) -> bool:
    return any(table.column(*reader.team_headings) is not None for reader in table.readers)


# --- what is remembered ----------------------------------------------------------------------------------------------


def _columns_to_keep(table: Roster, ids: Mapping[int, str], works: Mapping[str, Work]) -> Iterator[tuple[str, int]]:
    """Yield the heading and the position of each column that is about the students themselves."""
    id_columns = table.id_columns()
    for position, heading in enumerate(table.head):
        if not heading.strip() or table.column(heading) != position:
            continue
        if key(heading) in _KIND_OF or position in id_columns:
            yield heading.strip(), position
        elif position == table.team_column:
            yield "team", position  # the platform's heading means nothing in another kind of list
        elif _names_work(table, position, ids, works):
            yield heading.strip(), position


def _names_work(table: Roster, position: int, ids: Mapping[int, str], works: Mapping[str, Work]) -> bool:
    """Whether a column has the id of a student, or the login at the end of the name of this student's work."""
    if position in table.name_columns:
        return False
    for row in table.student_rows:
        cell, work = row.cells[position], works.get(ids.get(row.line, ""))
        if work and (login := login_in(cell)):
            name = "" if work.platform else unpacking.stem(Path(work.source)).casefold()
            ends_with_login = not login.isdigit() and name.endswith(f"-{login}")
            if ends_with_login or loose_id(cell) in (loose_id(work.id), loose_id(name)):
                return True
    return False


def _path_folder(table: Roster, ids: Mapping[int, str], works: Mapping[str, Work]) -> str:
    """Return the folder in which a list with paths was, judging by the work that they led to. "" if there is none."""
    for row in table.student_rows:
        path, work = PurePath(printable_filename(table.cell(row, "path"))).parts, works.get(ids.get(row.line, ""))
        source = PurePath(work.source).parts if work else ()
        if path and source[-len(path) :] == path:
            return abspath(PurePath(*source[: -len(path)]))
    return ""


# --- what a list inherits --------------------------------------------------------------------------------------------


def _lacking(table: Roster, memory: Memory) -> list[str]:
    """Return the headings of the memory that a list lacks, and for which it has no new column of the same kind."""
    remembered = {key(heading) for heading in memory.headings}
    kinds = {_KIND_OF.get(key(heading)) for heading in table.head if key(heading) not in remembered} - {None}
    if table.name_columns:
        kinds.add("name")
    if _has_platform_teams(table) and not memory.overrides_groups:
        kinds.add("team")
    headings = [heading for heading in memory.headings if table.column(heading) is None]
    return [heading for heading in headings if _KIND_OF.get(key(heading)) not in kinds]


def _completed(table: Roster, memory: Memory, sources: Sequence[Path] = ()) -> Roster:
    """Return a list with the columns that it lacks. The list of another class stays as it is."""
    known = _find_students(table, memory)
    if not known:
        return table
    columns = {heading: _cells(table, known, heading) for heading in _lacking(table, memory)}
    columns = {heading: cells for heading, cells in columns.items() if any(cells.values())}
    kept = list(columns)
    path_heading = next((heading for heading in columns if key(heading) == "path"), None)
    if path_heading:
        folder = Path(memory.path_folder)
        paths = {line: folder / path for line, path in columns[path_heading].items() if path}
        if table.team_column is None and "team" not in {_KIND_OF.get(key(heading)) for heading in columns}:
            columns["team"] = _teams_by_path(paths, folder)
        columns[path_heading] = {line: abspath(path) for line, path in paths.items() if _is_among(path, sources)}
    completed = table.with_columns(columns)
    completed.kept_headings = kept
    completed.remembered_ids = {line: student.id for line, student in known.items()}
    return completed


def _cells(table: Roster, known: Mapping[int, RememberedStudent], heading: str) -> dict[int, str]:
    """Return the cells of an inherited column, by line.

    In a column of ids, a new student gets another id from the same row. With a gap, the column would match less work.
    """
    column = key(heading)
    cells = {line: student.cells[column] for line, student in known.items() if column in student.cells}
    if column in _KIND_OF or not any(cells.values()):
        return cells
    return {row.line: next(iter(table.ids(row)), "") for row in table.student_rows} | cells


def _teams_by_path(paths: Mapping[int, Path], folder: Path) -> dict[int, str]:
    """Return the team of each line whose path is also that of another line."""
    count = Counter(abspath(path) for path in paths.values())
    return {line: printable_filename(relpath(path, folder)) for line, path in paths.items() if count[abspath(path)] > 1}


def _is_among(path: Path, sources: Sequence[Path]) -> bool:
    return not sources or any(Path(abspath(path)).is_relative_to(abspath(source)) for source in sources)


def _find_students(table: Roster, memory: Memory) -> dict[int, RememberedStudent]:
    """Return the remembered student of each line. The best column of ids decides first, and the name decides last.

    Two students with different ids in one column are not the same, even if they have the same name.
    """
    remembered = {key(heading) for heading in memory.headings}
    shared = [name for name in ID_HEADINGS if key(name) in remembered and table.column(name) is not None]
    rows = table.rows_by_line
    lines = {row.line for row in table.student_rows}
    others = dict(enumerate(memory.students))
    found = {}

    def pair(listed: Mapping[int, str], known: Mapping[int, str]) -> Iterator[tuple[int, int]]:
        numbers = unique_places(known)
        return ((line, numbers[value]) for value, line in unique_places(listed).items() if value in numbers)

    for name in shared:
        listed = {line: loose_id(table.cell(rows[line], name)) for line in lines}
        known = {number: loose_id(student.cells.get(key(name), "")) for number, student in others.items()}
        for line, number in pair(listed, known):
            found[line] = others.pop(number)
            lines.remove(line)
    listed = {line: name_key(table.name(rows[line])) for line in lines}
    for line, number in pair(listed, {number: name_key(student.name) for number, student in others.items()}):
        if not any(table.cell(rows[line], name) and others[number].cells.get(key(name)) for name in shared):
            found[line] = others[number]
    return found
