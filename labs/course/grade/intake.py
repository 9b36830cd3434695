"""Find the submissions to grade.

Each is a folder or an archive. They can be named one by one, or be in a common folder, in a download from Moodle or
Canvas, or in the rows of a roster.

Paths are checked with `os.path`, because the methods of `Path` raise errors for some links that a student can make.
"""

import hashlib
import re
import sys
import tempfile
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from os.path import abspath, commonpath, exists, isdir, isfile, islink, lexists, realpath, relpath
from pathlib import Path
from typing import Final

from labs.course.grade import roster, unpacking
from labs.course.grade.apart import SubmissionRefused, apart
from labs.starter.update import HARNESS, LIST
from labs.support.paths import root
from labs.support.submission import FILE, PACKAGES
from labs.support.text import readable, visible
from labs.support.usage import BadUsage

LONGEST: Final = 80
"""A folder's name contains at most this many characters of the id."""
SIGNS: Final = (FILE, "roles.py", LIST, *(f"{package}/roles.py" for package in PACKAGES))
"""A folder that contains one of these files has a lab directly in it."""
PARTS: Final = {*HARNESS, *PACKAGES, "examples", "mine", "runs"}
"""The files and folders of one submission that may contain labs."""
DOWNLOADED: Final = re.compile(
    r"(?P<path>([^/]+/)??(?P<name>[^/]*?)_(?P<late>LATE_)?(?P<id>\d+)_"
    r"((?P<moodle>assignsubmission_)[^/]*"  # Moodle: Ann Lee_123_assignsubmission_file_
    r"|\d{5,}_[^/]*|text\.html|link\.html))(/|$)",  # Canvas: leeann_LATE_123_45678_lab1.zip
    re.ASCII,
)
"""The names that Moodle and Canvas give to students' files when all submissions are downloaded together."""
_REST: Final = r"_(\d{5,}_|assignsubmission_|text\.html|link\.html)"
UNCLEAR: Final = re.compile(rf"_\d+(?={_REST})[^/]*_\d+{_REST}", re.ASCII)
"""Matches a name from Moodle or Canvas in which the student's number could be at two places.

Students can choose the beginning and the end of these names.
"""


@dataclass(frozen=True, slots=True)
class StudentEntry:
    """A student or submission to grade."""

    id: str
    name: str
    source: Path | None
    """The folder or archive, or None if nothing was handed in."""
    only: tuple[str, ...] = ()
    """The files and folders in `source` that belong to this student, or () if all of them do."""
    late: bool = False
    """Whether Canvas marks any file of the submission as late."""
    refused: str = ""
    """Why it is not graded, although something was handed in."""
    trusted: Path | None = None
    """The beginning of `source` that the staff have made, so that it may contain links."""
    team: str = ""
    """The student's team, or "". All members of a team have the same `source` and `only`."""
    remark: str = ""
    """A text for the note of the grade, such as which of several attempts counts."""
    unmatched: bool = False
    """Whether this work has no row in the class list, or it is not clear which work is this student's."""

    @property
    def folder(self) -> str:
        """A unique folder name for this id. It is valid on every file system.

        If the id cannot be the name, a hash is added. The hash is long, and the character before it occurs in no plain
        name. So students cannot choose an id that leads to the folder of another student.
        """
        plain = re.sub(r"[^A-Za-z0-9._-]", "_", self.id)[:LONGEST].lstrip(".-").rstrip(".")  # FAT ignores a last dot
        if plain and plain == self.id:
            return plain
        return f"{plain or '_'}~{hashlib.sha256(self.id.encode()).hexdigest()[:16]}"


def find(
    sources: Sequence[Path], class_list: Path | None, single: bool = False, earlier: Collection[str] = ()
) -> list[StudentEntry]:
    """Return all submissions, sorted by id. Raises `BadUsage`. If the roster has a mistake, the message names the line.

    A source can contain several submissions only if no other source is given. If `single` is true, even this source is
    one submission. `earlier` are the ids that have a grade already.
    """
    if single and (len(sources) != 1 or class_list is not None):
        raise BadUsage(f"expected a single submission, got {'a roster' if class_list else len(sources)}")
    entries = list(_found(sources, single or len(sources) > 1))
    if class_list is not None:
        entries = _listed(class_list, entries, earlier)
    elif not entries:
        raise BadUsage("expected submissions: folders, archives, a folder that holds them, or --roster FILE")
    entries = sorted(_without_links([*_unique(entries)]), key=lambda entry: entry.id)
    for entry in entries:
        if entry.refused:  # staff can correct this before the tests run
            print(f"{visible(entry.id)} is not graded: {entry.refused}")
    return entries


def real_paths(sources: Sequence[Path], entries: Sequence[StudentEntry]) -> Iterator[Path]:
    """Yield the paths of these sources and submissions. Only the links that the staff have made are resolved."""
    of_staff = {_common_folder(sources)}
    for entry in entries:  # a download of the class, and a folder of submissions, are not a student's links
        of_staff.update(Path(abspath(each)) for each in (entry.trusted, entry.source if entry.only else None) if each)
    for each in (*sources, *(entry.source for entry in entries if entry.source)):
        path = Path(abspath(each))
        trusted = next((folder for folder in (path, *path.parents) if folder in of_staff), Path("/"))
        yield Path(realpath(trusted), path.relative_to(trusted))


def repositories(entries: Iterable[StudentEntry]) -> Iterator[Path]:
    """Yield `repos/eve` for each submission such as `repos/eve/mine`. The rest of that folder is secret, too.

    Folders directly below `/`, and those with files that servers need, are left out.
    """
    needed = [Path(realpath(path)) for path in (root(), sys.prefix, sys.base_prefix, tempfile.gettempdir())]
    for entry in entries:
        for folder in Path(abspath(entry.source)).parents[:-2] if entry.source else ():
            if folder.parent == entry.trusted:
                real = Path(realpath(folder.parent), folder.name)
                if not any(path.is_relative_to(real) for path in needed):
                    yield real


def _found(sources: Sequence[Path], one_each: bool) -> Iterator[StudentEntry]:
    """Yield the submissions in these files and folders. If `one_each` is true, each file or folder is one submission.

    `lab grade *.zip` needs `one_each`. Otherwise, a student could hand in an archive that looks like a download of the
    whole class, and add work in the names of other students.
    """
    for source in sources:
        if not lexists(source):
            raise BadUsage(f"expected a submission, but there is no {source}")
        if not isdir(source) and not unpacking.is_archive(source) and not (one_each and islink(source)):
            mistake = f"expected a folder or an archive ({', '.join(unpacking.ENDINGS)}), got {source}"
            if len(sources) == 1:
                raise BadUsage(mistake)
            yield replace(_entry(source.absolute()), refused=readable(mistake))  # a student may have put it there
            continue
        inside = [] if one_each else _in_folder(source) if isdir(source) else _in_download(source)
        yield from inside or [_entry(source.absolute())]


def _entry(source: Path) -> StudentEntry:
    name = readable(unpacking.stem(source)).strip()
    return StudentEntry(name, name, source)


def _in_folder(folder: Path) -> list[StudentEntry]:
    """Return the submissions in a folder, or [] if the folder itself is one. Print what was found."""
    if _is_submission(folder):
        return []
    entries, downloaded, left_out = [], [], []
    for path in sorted(folder.iterdir()):
        name = readable(path.name)
        if _is_ignored(name):
            continue
        if match := DOWNLOADED.match(name):
            downloaded.append(match)
        elif isfile(path) and not unpacking.is_archive(path):
            left_out.append(name)
        else:
            entries.append(_entry(path))
    entries += _without_look_alikes(_by_student(folder, downloaded), downloaded)
    if entries:
        _report(folder, "a folder", entries)
    if entries and left_out:
        more = len(left_out) - unpacking.MOST_SHOWN
        told = ", ".join(left_out[: unpacking.MOST_SHOWN]) + (f" and {more} more" if more > 0 else "")
        print(f"Left out, because a submission is a folder or an archive: {told}")
    return entries


def _without_look_alikes(entries: list[StudentEntry], matches: list[re.Match[str]]) -> Iterator[StudentEntry]:
    """Refuse a student of an unpacked download if the names of two files or folders differ only in unusual characters.

    Both would be copied to the same place. So another student could overwrite this student's files.
    """
    counted = Counter(f"{match['path']}/" for match in matches)
    for entry in entries:
        twice = next((part[:-1] for part in entry.only if counted[part] > 1), None)
        reason = f"several files or folders have a name like {twice}. Staff can remove all but one"
        yield entry if twice is None else replace(entry, refused=reason)


def _is_submission(folder: Path) -> bool:
    """Whether a folder is one submission. It must directly contain a lab, and no other labs or archives.

    Without the second condition, a student who hands in a plain file `lab.toml` would turn the whole class into one
    submission.
    """
    if not any(isfile(folder / sign) for sign in SIGNS):
        return False
    others = (path for path in folder.iterdir() if path.name not in PARTS and not _is_ignored(path.name))
    return not any(map(_has_lab, others))


def _has_lab(path: Path) -> bool:
    """Whether this is an archive, or a folder that contains an archive or a lab at any depth."""
    if not isdir(path):
        return unpacking.is_archive(path)
    endings = (*unpacking.ENDINGS, *unpacking.OTHER_ENDINGS)
    return any(Path(name).name in (FILE, "roles.py") or name.lower().endswith(endings) for name in _files_in(path))


def _in_download(archive: Path) -> list[StudentEntry]:
    """Return the submissions in an archive from Moodle or Canvas, or [] for any other archive. Print what was found.

    All files must have names that Moodle or Canvas make. Otherwise, the archive is one submission.
    """
    names = [name for name in _files_in(archive) if not _is_ignored(name)]
    if not names:
        print(
            f"{readable(archive.name)} is empty or cannot be read. If it is a download of the whole class, unpack it "
            "with another program and name the folder"
        )
    matches = {name: match for name in names if (match := DOWNLOADED.match(name))}
    if not matches:
        return []
    if other := next((name for name in names if name not in matches), None):
        print(
            f"{readable(archive.name)} counts as one submission, because the name of {other} is not from Moodle or "
            "Canvas. If it is a download of the whole class, unpack it and name the folder"
        )
        return []
    entries = _by_student(archive, matches.values())
    is_moodle = any(match["moodle"] for match in matches.values())
    _report(archive, f"a download from {'Moodle' if is_moodle else 'Canvas'}", entries)
    return entries


def _by_student(source: Path, matches: Iterable[re.Match[str]]) -> list[StudentEntry]:
    """Return an entry for each student in a download. `matches` are its file names, matched by `DOWNLOADED`."""
    students: dict[tuple[str, str], StudentEntry] = {}
    clear: set[str] = set()  # the ids that have a file with a clear name
    for match in sorted(matches, key=lambda match: UNCLEAR.search(match["path"]) is not None):
        is_unclear = UNCLEAR.search(match["path"]) is not None
        name = "" if is_unclear else match["name"]  # it could be the name of another student in the roster
        key, part = (match["id"], name or match["id"]), f"{match['path']}/"
        if is_unclear and match["id"] in clear:
            print(f"Left out, because it is not clear whose file this is: {visible(match.string)}")
            continue
        if not is_unclear:
            clear.add(match["id"])
        is_late = bool(match["late"]) or (is_unclear and "_LATE_" in match["path"])
        entry = students.setdefault(key, StudentEntry(*key, source))
        if is_unclear and entry.only and part not in entry.only:
            entry = replace(entry, refused=f"it is not clear whose files {entry.only[0][:-1]} and {part[:-1]} are")
        if part not in entry.only:
            students[key] = replace(entry, only=(*entry.only, part), late=entry.late or is_late)
    return list(students.values())


def _report(source: Path, kind: str, entries: list[StudentEntry]) -> None:
    """Print how a source was understood, so that staff notice if a single submission poses as a class."""
    print(f"{readable(source.absolute().name)}: {kind} with {len(entries)} submission{'s' * (len(entries) != 1)}")


def _is_ignored(name: str) -> bool:
    return name.startswith(".") or unpacking.LEFT_OUT.search(name) is not None


def _files_in(source: Path) -> list[str]:
    """Return the names of the files in a folder or an archive, or [] if it cannot be read. Its grade will say why."""
    try:
        return apart(_names_in, source)
    except SubmissionRefused:
        return []


def _names_in(source: Path) -> list[str]:
    return [item.name for item in unpacking.items(source, unpacking.EVERY_PART)]


def _unique(entries: Iterable[StudentEntry]) -> Iterator[StudentEntry]:
    """Give submissions with the same id their paths instead, such as `ann/lab1.zip`, and a number if these are equal.

    None of them keeps the id. Otherwise, a student who hands in `alice.tar.gz` could replace the work in `alice.zip`.
    Upper and lower case count as equal, because some file systems do not distinguish them. A submission that is
    not in the roster takes no id away from anybody.
    """
    entries = list(entries)
    common = _common_folder(entry.source for entry in entries if entry.source)
    owners = Counter(entry.id.casefold() for entry in entries)
    accepted = Counter(entry.id.casefold() for entry in entries if not entry.refused)

    def keeps_id(entry: StudentEntry) -> bool:
        return (owners if entry.refused else accepted)[entry.id.casefold()] == 1

    seen = {entry.id.casefold() for entry in entries if entry.source is None or keeps_id(entry)}
    for entry in entries:
        if entry.source is None or keeps_id(entry):
            yield entry
            continue
        path = readable(entry.source.name if entry.only else relpath(entry.source, common))
        name = first = path + (" (folder)" if isdir(entry.source) and not entry.only else "")
        number = 1
        while name.casefold() in seen:
            number += 1
            name = f"{first} ({number})"
        seen.add(name.casefold())
        yield replace(entry, id=name, name=readable(str(entry.source)))


def _without_links(entries: list[StudentEntry]) -> Iterator[StudentEntry]:
    """Refuse each submission whose path leads through a symbolic link that a student may have made.

    In `repos/eve/mine/lab1_pbservice`, the folder `mine` could be a link to the work of another student. The staff have
    made the folders that all paths have in common, so these may be links. `unpacking.take` checks the path again,
    with its last part, because the student may change it until then.
    """
    trusted = _common_folder(entry.source for entry in entries if entry.source)
    for entry in entries:
        link = _link_in(Path(abspath(entry.source)).parent, trusted) if entry.source else None
        if link is None:
            yield replace(entry, trusted=trusted)
        else:
            reason = f"{readable(link.name)} is a symbolic link: hand in the folder itself"
            yield replace(entry, source=None, refused=reason)


def _common_folder(paths: Iterable[Path]) -> Path:
    """Return the folder that contains all these submissions. The staff have made it, and not a student."""
    paths = {Path(abspath(path)) for path in paths}
    above = {folder for path in paths for folder in path.parents}
    folders = [path.parent for path in paths - above]  # the path of a file from Canvas is the folder of the class
    return Path(commonpath(folders or [Path("/")]))


def _link_in(path: Path, trusted: Path) -> Path | None:
    """Return a part of this path that is a symbolic link and lies below `trusted`, or None."""
    path = Path(abspath(path))
    return next((each for each in (path, *path.parents) if trusted in each.parents and islink(each)), None)


# --- the roster ------------------------------------------------------------------------------------------------------


def _listed(file: Path, handed_in: list[StudentEntry], earlier: Collection[str]) -> list[StudentEntry]:
    """Return an entry for each row of a roster, and for each submission without a row. Raises `BadUsage`.

    A submission belongs to the row with its id, or else to the row with its name. If several submissions belong to one
    row, none of them is graded. Otherwise, a student who names an archive `4711.tar` could replace the work in
    `4711.zip`.
    """
    rows: dict[str, StudentEntry] = {}
    owners: dict[str, str] = {}
    for name, spellings, row in _rows(file, handed_in, earlier):
        rows[name] = row
        if not row.source:
            owners |= dict.fromkeys(spellings, name)
    with_path = {abspath(entry.source) for entry in rows.values() if entry.source}
    found: dict[str, list[StudentEntry]] = defaultdict(list)
    unknown = []
    for entry in handed_in:
        if not entry.only and entry.source and abspath(entry.source) in with_path:
            continue
        names = [owners[name] for name in map(roster.plain, (entry.id, entry.name)) if name in owners]
        if names:
            found[names[0]].append(entry)
        else:
            unknown.append(entry)
    if unknown and len(unknown) == len(handed_in):
        raise BadUsage(f"{file} has no row for these submissions: {', '.join(entry.id for entry in unknown)}")
    reason = f"{file.name} has no row for this submission. Staff can add its id there and run the same command again"
    listed = [_matched(row, found[name]) for name, row in rows.items()]
    return listed + [replace(each, refused=reason) for each in unknown]


def _rows(
    file: Path, handed_in: Iterable[StudentEntry], earlier: Collection[str]
) -> Iterator[tuple[str, set[str], StudentEntry]]:
    """Yield the rows of a roster, each with its id and the names that the student's submission may have.

    A row may contain the path of the submission, relative to the roster's folder. If there is no submission at a path,
    only this student is refused, because the student may have deleted it. If there is none at any path, the roster is
    wrong.
    """
    table = roster.read(file)
    kept = table.ids_like(earlier)
    lines: dict[str, int] = {}
    mistakes, found = [], 0
    for row, name in table.students((entry.id, entry.name) for entry in handed_in):
        where = f"{file}, line {row.line}"
        if not name:
            raise BadUsage(f"{where}: expected an id, got none")
        if name in lines:
            raise BadUsage(f"{where}: the id {name!r} is there already, in line {lines[name]}")
        lines[name] = row.line
        entry = StudentEntry(kept.get(row.line, name), table.name(row), None)
        path = table.cell(row, "path")
        source = file.parent / path if path else None
        if source is not None and not isdir(source) and not unpacking.is_archive(source):
            there = "no archive that can be unpacked" if exists(source) else "not there"
            mistakes.append(f"{where}: expected a folder or an archive, but {source} is {there}")
            yield name, table.spellings(row, name), replace(entry, refused=f"{readable(path)} is {there}")
        else:
            found += source is not None
            yield name, table.spellings(row, name), replace(entry, source=source)
    if mistakes and not found:
        raise BadUsage(mistakes[0])


def _matched(row: StudentEntry, theirs: list[StudentEntry]) -> StudentEntry:
    """Combine a student's row in the roster with the submissions of this student. Return one entry."""
    if len(theirs) > 1:
        reason = (
            f"there are {len(theirs)} submissions for this student: {', '.join(map(_place, theirs))}. Staff can remove "
            "all but one and run the same command again, which then grades only this student"
        )
        return replace(row, name=row.name or row.id, refused=reason)
    entry = theirs[0] if theirs else row
    return replace(entry, id=row.id, name=row.name or entry.name or row.id)


def _place(entry: StudentEntry) -> str:
    """Return the last two parts of the path of a submission's folder or archive."""
    parts = entry.only[:1] or (entry.source.parts[-2:] if entry.source else ())
    return readable("/".join(parts).strip("/"))
