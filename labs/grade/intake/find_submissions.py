"""Find the submissions to grade.

Each is a folder or an archive. They can be named one by one, or be in a common folder, in a download from a
platform, or in the rows of a roster.

Paths are checked with `os.path`, because the methods of `Path` raise errors for some links that a student can make.
"""

import re
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache
from os.path import abspath, commonpath, isdir, isfile, islink, lexists, realpath, relpath
from pathlib import Path
from typing import Final

from labs.archives import unpacking
from labs.archives.limited_process import SubmissionRefused, run_with_limits
from labs.archives.whole_handout import WORK_FOLDER
from labs.course import Course
from labs.course.submission import CONFIG_FILE
from labs.go import go_submission
from labs.grade.intake import matching
from labs.grade.intake.downloads import Download
from labs.grade.intake.platforms import PLATFORMS
from labs.grade.intake.student_entry import StudentEntry
from labs.support.exit_status import BadUsage
from labs.support.files import EXCLUDED_PATHS, is_system_file
from labs.support.paths import root
from labs.support.text import printable_filename, printable_line
from labs.update.backups import BACKUPS_FOLDER
from labs.update.release import CHECKSUM_FILE, HARNESS_PATHS

__all__ = ["StudentEntry", "find", "lines_by_team", "real_paths", "repositories"]

SUBMISSION_MARKERS: Final = (CONFIG_FILE, "roles.py", CHECKSUM_FILE)
"""A folder that contains one of these files has a lab directly in it."""
REPOSITORY_ENTRIES: Final = {*HARNESS_PATHS, "examples", "mine", "runs", BACKUPS_FOLDER}
"""The usual files and folders of a student's repository. Labs inside them are not the work of further students."""


def find(
    course: Course,
    sources: Sequence[Path],
    class_list: Path | None,
    single: bool = False,
    earlier: Collection[str] = (),
    lab: str = "",
    column: str | None = None,
    fits: bool = False,
    folder: matching.FolderFacts | None = None,
) -> list[StudentEntry]:
    """Return all submissions, sorted by id. Raises `BadUsage`. If the roster has a mistake, the message names the line.

    A source can contain several submissions only if no other source is given. If `single` is true, even this source is
    one submission. `earlier` are the ids that have a grade already. `matching.match_roster` explains the other
    parameters.
    """
    if single and (len(sources) != 1 or class_list is not None):
        raise BadUsage(f"expected a single submission, got {'a roster' if class_list else len(sources)}")
    entries = list(_found(course, sources, single or len(sources) > 1))
    if class_list is not None:
        entries = matching.match_roster(class_list, entries, earlier, lab, column, fits, folder)
    elif not entries:
        raise BadUsage("expected submissions: folders, archives, a folder that holds them, or --roster FILE")
    entries = sorted(_without_links(list(_unique(entries))), key=lambda entry: entry.id)
    # Staff can correct refused work before the tests run.
    lines = lines_by_team(((each.id, each.team, each.refused) for each in entries if each.refused), " is not graded: ")
    lines += lines_by_team((each.id, each.team, each.remark) for each in entries if each.remark and not each.refused)
    for line in lines:
        print(printable_line(line))
    return entries


def lines_by_team(lines: Iterable[tuple[str, str, str]], separator: str = ": ") -> list[str]:
    """Return lines about students, each given as id, team and text. Members with the same text share one line."""
    students: dict[tuple[str, str, str], list[str]] = {}
    for student, team, text in lines:
        students.setdefault(("" if team else student, team, text), []).append(student)
    return [f"{', '.join(names)}{separator}{text}" for (_, _, text), names in students.items()]


def real_paths(sources: Sequence[Path], entries: Sequence[StudentEntry]) -> Iterator[Path]:
    """Yield the paths of these sources and submissions. Only the links that the staff have made are resolved."""
    of_staff = {_common_folder(sources)}
    for entry in entries:
        if entry.trusted:
            of_staff.add(Path(abspath(entry.trusted)))
        if entry.source and entry.only:  # this source is the download of the class
            of_staff.add(Path(abspath(entry.source)))
    submissions = [entry.source for entry in entries if entry.source]
    for source in (*sources, *submissions):
        path = Path(abspath(source))
        staff_folders = [folder for folder in (path, *path.parents) if folder in of_staff]
        trusted = staff_folders[0] if staff_folders else Path("/")
        yield Path(realpath(trusted), path.relative_to(trusted))


def repositories(entries: Iterable[StudentEntry]) -> Iterator[Path]:
    """Yield the student's whole folder, such as `repos/eve`, for each submission such as `repos/eve/mine`.

    The rest of that folder must be hidden from other students' servers, too.

    Folders directly below `/`, and those with files that servers need, are left out.
    """
    needed = [Path(realpath(path)) for path in (root(), sys.prefix, sys.base_prefix, tempfile.gettempdir())]
    for entry in entries:
        if not entry.source:
            continue
        for folder in Path(abspath(entry.source)).parents[:-2]:
            if folder.parent == entry.trusted:
                real = Path(realpath(folder.parent), folder.name)
                if not any(path.is_relative_to(real) for path in needed):
                    yield real


def _found(course: Course, sources: Sequence[Path], one_each: bool) -> Iterator[StudentEntry]:
    """Yield the submissions in these files and folders. If `one_each` is true, each file or folder is one submission.

    `lab grade *.zip` needs `one_each`. Otherwise, a student could hand in an archive that looks like a download of the
    whole class, and add work in the names of other students.
    """
    for source in sources:
        if not lexists(source):
            raise BadUsage(f"expected a submission, but there is no {source}")
        if not isdir(source) and not unpacking.is_archive(source) and not (one_each and islink(source)):
            mistake = f"expected a folder or an archive ({', '.join(unpacking.ARCHIVE_SUFFIXES)}), got {source}"
            if len(sources) == 1:
                raise BadUsage(mistake)
            # A student may have put it there.
            yield replace(_entry(source.absolute()), refused=printable_filename(mistake))
            continue
        inside = []
        if not one_each:
            inside = _in_folder(course, source) if isdir(source) else _in_download(source)
        yield from inside or [_entry(source.absolute())]


def _entry(source: Path) -> StudentEntry:
    name = printable_filename(unpacking.stem(source)).strip()
    return StudentEntry(name, name, source)


def _in_folder(course: Course, folder: Path) -> list[StudentEntry]:
    """Return the submissions in a folder, or [] if the folder itself is one. Print what was found."""
    if _is_submission(course, folder):
        return []
    paths = [path for path in sorted(folder.iterdir()) if not _is_ignored(printable_filename(path.name))]
    names = [printable_filename(path.name) for path in paths]
    if len(paths) == 1 and _is_export_folder(paths[0]):
        return _in_folder(course, paths[0])
    named = dict(zip(names, paths, strict=True))
    entries, others = Download(folder, names, lambda name: _has_lab(named[name])).read()
    left_out = []
    for name, path in zip(names, paths, strict=True):
        if name in others and isfile(path) and not unpacking.is_archive(path):
            left_out.append(name)
        elif name in others:
            entries.append(_entry(path))
    if entries:
        _report(folder, "a folder", entries)
    if entries and left_out:
        print(f"Left out, because a submission is a folder or an archive: {unpacking.abbreviated_list(left_out)}")
    return entries


def _is_export_folder(path: Path) -> bool:
    """Whether this is the folder into which a platform puts a whole download."""
    name_fits = any(
        re.fullmatch(platform.download.outer_folder, printable_filename(path.name)) for platform in PLATFORMS
    )
    return name_fits and isdir(path) and not islink(path)


def _is_submission(course: Course, folder: Path) -> bool:
    """Whether a folder is one submission. It must directly contain a lab, and no other labs or archives.

    Without the second condition, a student who hands in a plain file `lab.toml` would turn the whole class into one
    submission. A whole handout is always one, even with a backup of its `mine/`.
    """
    if isfile(folder / CHECKSUM_FILE) and isdir(folder / WORK_FOLDER):
        return True
    packages = course.packages
    if course.given:
        expected = {name.parts[0] for given in course.given.values() for name in given.files}
        expected.update(course.settings.given, packages)
        inside = {path.name for path in folder.iterdir() if isdir(path) or unpacking.has_archive_name(path)}
        if inside & expected and all(_is_ignored(name) for name in inside - expected):
            return True
    signs = (*SUBMISSION_MARKERS, *(f"{package}/roles.py" for package in packages))
    if not any(isfile(folder / sign) for sign in signs):
        others = (path for path in folder.iterdir() if path.name != "src" and not _is_ignored(path.name))
        if not go_submission.is_root(folder):
            return False
        return not any(go_submission.is_root(path) or unpacking.has_archive_name(path) for path in others)
    others = (
        path
        for path in folder.iterdir()
        if path.name not in {*REPOSITORY_ENTRIES, *packages} and not _is_ignored(path.name)
    )
    return not any(map(_is_named_like_lab, others))


def _is_named_like_lab(path: Path) -> bool:
    """Like `_has_lab`, but only names count. So a data file beside a lab does not turn a submission into a class."""
    return any(map(_may_be_lab, _files_in(path))) if isdir(path) else unpacking.has_archive_name(path)


def _has_lab(path: Path) -> bool:
    """Whether this is an archive, or a folder that contains an archive or a lab at any depth."""
    if not isdir(path):
        return unpacking.is_archive(path)
    return _is_named_like_lab(path) or bool(_files_in(path, _archives_in))


def _may_be_lab(name: str) -> bool:
    endings = (*unpacking.ARCHIVE_SUFFIXES, *unpacking.UNSUPPORTED_SUFFIXES, ".go")
    return name.rpartition("/")[2] in (CONFIG_FILE, "roles.py") or name.lower().endswith(endings)


def _in_download(archive: Path) -> list[StudentEntry]:
    """Return the submissions in an archive from a platform, or [] for any other archive. Print what was found.

    All files must have names that the platform makes. Otherwise, the archive is one submission.
    """
    names = [name for name in _files_in(archive) if not _is_ignored(name)]
    if not names:
        print(
            f"{printable_filename(archive.name)} is empty or cannot be read. "
            "If it is a download of the whole class, unpack it with another program and name the folder"
        )
        return []
    above = ""
    entries, others = _download(archive, names, above).read()
    if not entries and len(others) == 1 and all("/" in name for name in names):  # everything is in one folder
        above = f"{others.pop()}/"
        entries, others = _download(archive, names, above).read()
    if not entries:
        return []
    foreign_names = (name for name in names if _top(name, above) in others)
    if foreign := next(foreign_names, None):
        print(
            f"{printable_filename(archive.name)} counts as one submission, because the name of {foreign} is not from "
            f"{entries[0].platform}. If it is a download of the whole class, unpack it and name the folder"
        )
        return []
    unpacking.cache_zip_index(archive)
    _report(archive, f"a download from {entries[0].platform}", entries)
    return entries


def _download(archive: Path, names: list[str], above: str) -> Download:
    named_like_lab = {_top(name, above) for name in names if _may_be_lab(name)}
    tops = sorted({_top(name, above) for name in names})

    @cache
    def with_archive() -> set[str]:
        return {_top(name, above) for name in _files_in(archive, _archives_in)}

    return Download(archive, tops, lambda top: top in named_like_lab or top in with_archive(), above)


def _top(name: str, above: str) -> str:
    return name.removeprefix(above).partition("/")[0]


def _report(source: Path, kind: str, entries: list[StudentEntry]) -> None:
    """Print how a source was understood, so that staff notice if a single submission poses as a class."""
    count = len({(entry.source, entry.only) for entry in entries})
    noun = "submission" if count == 1 else "submissions"
    print(f"{printable_filename(source.absolute().name)}: {kind} with {count} {noun}")


def _is_ignored(name: str) -> bool:
    return name.startswith(".") or is_system_file(name) or EXCLUDED_PATHS.search(name) is not None


def _names_in(source: Path) -> list[str]:
    return [item.name for item in unpacking.file_entries(source, unpacking.EVERY_PART)]


def _archives_in(source: Path) -> list[str]:
    items = unpacking.file_entries(source, unpacking.EVERY_PART)
    return [item.name for item in items if unpacking.has_archive_content(item)]


def _files_in(source: Path, list_names: Callable[[Path], list[str]] = _names_in) -> list[str]:
    """Return the names of the files in a folder or an archive. If it is unreadable, return []: grading reports that."""
    try:
        return run_with_limits(list_names, source)
    except SubmissionRefused:
        return []


def _unique(entries: Iterable[StudentEntry]) -> Iterator[StudentEntry]:
    """Replace equal ids by the submissions' paths, such as `ann/lab1.zip`. If these are equal too, add a number.

    If several submissions have the same id, none of them keeps it. Otherwise, a student who hands in `alice.tar.gz`
    could replace the work in `alice.zip`. Upper and lower case count as equal, because some file systems do not
    distinguish them. A refused submission, such as one that is not in the roster, costs no accepted one its id.
    """
    entries = list(entries)
    common = _common_folder(entry.source for entry in entries if entry.source)
    everybody = Counter(entry.id.casefold() for entry in entries)
    accepted = Counter(entry.id.casefold() for entry in entries if not entry.refused)

    def keeps_id(entry: StudentEntry) -> bool:
        rivals = everybody if entry.refused else accepted
        return rivals[entry.id.casefold()] == 1

    seen = {entry.id.casefold() for entry in entries if entry.source is None or keeps_id(entry)}
    for entry in entries:
        if entry.source is None or keeps_id(entry):
            yield entry
            continue
        path = printable_filename(entry.source.name if entry.only else relpath(entry.source, common))
        if isdir(entry.source) and not entry.only:
            path += " (folder)"
        name = path
        number = 1
        while name.casefold() in seen:
            number += 1
            name = f"{path} ({number})"
        seen.add(name.casefold())
        yield replace(entry, id=name, name=entry.name if entry.only else printable_filename(str(entry.source)))


def _without_links(entries: list[StudentEntry]) -> Iterator[StudentEntry]:
    """Refuse each submission whose path leads through a symbolic link that a student may have made.

    In `repos/eve/mine/lab1_pbservice`, the folder `mine` could be a link to the work of another student. The staff have
    made the folders that all paths have in common, so these are allowed to be links. Later,
    `unpacking.unpack_submission` checks the path again, including its last part, because the student may have changed
    it meanwhile.
    """
    trusted = _common_folder(entry.source for entry in entries if entry.source)
    for entry in entries:
        link = _link_in(Path(abspath(entry.source)).parent, trusted) if entry.source else None
        if link is None:
            yield replace(entry, trusted=trusted)
        else:
            reason = f"{printable_filename(link.name)} is a symbolic link: hand in the folder itself"
            yield replace(entry, source=None, refused=reason)


def _common_folder(paths: Iterable[Path]) -> Path:
    """Return the folder that contains all these submissions. The staff have made it, and not a student."""
    paths = {Path(abspath(path)) for path in paths}
    above = {folder for path in paths for folder in path.parents}
    # Ignore a path that contains other submissions. For a file from Canvas, the path is the folder of the whole class.
    folders = [path.parent for path in paths - above]
    return Path(commonpath(folders or [Path("/")]))


def _link_in(path: Path, trusted: Path) -> Path | None:
    """Return a part of this path that is a symbolic link and lies below `trusted`, or None."""
    path = Path(abspath(path))
    for part in (path, *path.parents):
        if trusted in part.parents and islink(part):
            return part
    return None
