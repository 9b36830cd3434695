"""Given files: the staff's own skeleton of a lab, in which students may change only some files.

The tests then run on the skeleton with the student's editable files laid over it, at home as in grading.
"""

import atexit
import os
import shutil
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import msgspec

from labs.support.exit_status import BadUsage
from labs.support.files import EXCLUDED_PATHS, is_empty, is_system_file
from labs.support.paths import display_path
from labs.support.text import printable_line, shown_part

if TYPE_CHECKING:
    from pathspec import GitIgnoreSpec

FileMap = dict[Path, Path]
"""Maps the path of each file in a submission to the file on the disk."""
_COPY_PREFIX: Final = "lab-given-"
_combined: Final[dict[object, Path]] = {}
"""The folders that `_written` has made, by the names and versions of their files."""
_origins: Final[dict[str, Path]] = {}
"""The file that each copy was made from."""


class GivenFiles(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A table `[given.LAB]` of `course.toml`."""

    skeleton: Path
    """A folder in the layout of a submission."""
    editable: Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]
    """Patterns as in `.gitignore`."""

    @property
    def files(self) -> FileMap:
        """The files of the skeleton."""
        return files_in(self.skeleton, follow_links=True)

    @property
    def stubs(self) -> set[Path]:
        """The editable files of the skeleton."""
        return {name for name in self.files if self.is_editable(name)}

    @property
    def empty_folders(self) -> list[Path]:
        """The empty folders of the skeleton, which a build may need."""
        return [each.relative_to(self.skeleton) for each in self.skeleton.glob("**/") if is_empty(each)]

    def is_editable(self, name: Path) -> bool:
        """Whether students may change or add this file."""
        return _patterns(self.editable).match_file(name)


def submission_files(given: Mapping[str, GivenFiles], submission: Path) -> dict[str, FileMap]:
    """Return the files of each lab that a submission has, by package. Raises `BadUsage`.

    Skeletons can share files, as labs 2 and 3 share Paxos. So a lab is recognised by its signs: the stubs that no other
    lab has.
    """
    files = files_in(submission) if given else {}
    labs_with = Counter(stub for lab in given.values() for stub in lab.stubs)
    signs = {}
    for package, lab in given.items():
        signs[package] = {stub for stub in lab.stubs if labs_with[stub] == 1}
    all_signs = {stub for stub, count in labs_with.items() if count == 1}
    by_package = {}
    for package, lab in given.items():
        if own := _find(lab, signs[package] or lab.stubs, files, all_signs - signs[package]):
            by_package[package] = own
    if by_package:
        return by_package
    # The submission has no signs. Take the first lab of which it has any stub, or else any loose files.
    for package, lab in given.items():
        if own := _find(lab, lab.stubs, files, set()):
            return {package: own}
    for package, lab in given.items():
        if own := _loose(lab, files):
            return {package: own}
    return {}


def _find(given: GivenFiles, signs: set[Path], files: FileMap, foreign: set[Path]) -> FileMap:
    """Find the folder of a submission that has one of a lab's `signs`, at any depth. Return the files in this folder.

    `foreign` are the signs of the other labs. If several folders fit, prefer one without foreign signs, then one in
    which the student has changed a stub, and then the one nearest to the top.
    """
    stubs = given.stubs

    def has_work(root: Path) -> bool:
        return any(_differ(files[root / stub], given.skeleton / stub) for stub in stubs if root / stub in files)

    def rank(root: Path) -> tuple[bool, bool, int]:
        has_foreign_sign = any(root / sign in files for sign in foreign)
        return has_foreign_sign, not has_work(root), len(root.parts)

    roots = set()
    for sign in signs:
        depth = len(sign.parts)
        roots |= {name.parents[depth - 1] for name in files if name.parts[-depth:] == sign.parts}
    if not roots:
        return {}
    first, *others = sorted(sorted(roots), key=rank)  # by rank, and then by path
    if others and rank(first) == rank(others[0]) and has_work(first):
        raise BadUsage(printable_line(f"both {first} and {others[0]} have this lab's files. Keep one of them"))
    return {name.relative_to(first): file for name, file in files.items() if name.is_relative_to(first)}


def _loose(given: GivenFiles, files: FileMap) -> FileMap:
    """If all files lie in one folder, return those that have the name of a stub."""
    stubs = given.stubs
    folders = _folders(files)
    if len(folders) != 1:
        return {}
    own: FileMap = {}
    for name, file in files.items():
        fitting = sorted(stub for stub in stubs if stub.name == name.name)
        if len(fitting) > 1:
            raise BadUsage(f"{name.name} could be {fitting[0]} or {fitting[1]}. Hand in the files with their folders")
        if fitting:
            own[fitting[0]] = file
    return own


def combined(given: Mapping[str, GivenFiles], submission: Path, packages: Sequence[str]) -> Path | None:
    """Return a folder with the skeleton and the student's editable files, or None if the student's files are missing.

    `packages` are the package to test, followed by the packages that it imports. If the submission already has exactly
    the right files, return the submission itself.
    """
    own = submission_files(given, submission)
    everything = files_in(submission)

    def files_for(package: str) -> FileMap:
        if package not in given:
            return everything
        if package not in own:
            return {}
        editable = {name: file for name, file in own[package].items() if given[package].is_editable(name)}
        return given[package].files | editable

    main, *imported = packages
    files = files_for(main)
    if not files:
        return None
    for package in imported:
        inside = {name: file for name, file in files_for(package).items() if name.parts[0] == package}
        is_in_skeleton = main in given and (given[main].skeleton / package).is_dir()
        if Path(package, "__init__.py") in inside and not is_in_skeleton:
            outside = {name: file for name, file in files.items() if name.parts[0] != package}
            files = outside | inside
    code = {name for name in everything if name in files or name.suffix not in (".md", ".svg")}
    if code == files.keys() and all(everything[name].read_bytes() == files[name].read_bytes() for name in code):
        return submission
    empty_folders = given[main].empty_folders if main in given else []
    return _written(files, own.get(main, everything), empty_folders)


def _written(files: FileMap, own: FileMap, empty_folders: list[Path]) -> Path:
    """Return a folder with copies of `files`. It stays until this process ends.

    `own` are the student's files. `original_paths` puts their paths into messages, in place of those of the copies.
    """
    key = tuple((name, file.absolute(), file.stat().st_ctime_ns) for name, file in files.items())
    if key not in _combined:
        folder = Path(tempfile.mkdtemp(prefix=_COPY_PREFIX)).resolve()  # only this user can enter it
        atexit.register(shutil.rmtree, folder, ignore_errors=True)
        for empty in empty_folders:
            (folder / "code" / empty).mkdir(parents=True)
        for name, file in files.items():
            copy = folder / "code" / name
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(file, copy)
            _origins[str(copy)] = _origins[display_path(copy)] = own.get(name, file)
        _combined[key] = folder / "code"
    return _combined[key]


@contextmanager
def temporary_copies() -> Iterator[None]:
    """Delete the folders that `combined` makes during the `with` block when it ends."""
    earlier = set(_combined)
    try:
        yield
    finally:
        for key in _combined.keys() - earlier:
            shutil.rmtree(_combined.pop(key).parent, ignore_errors=True)


def fixed_files(given: Mapping[str, GivenFiles], packages: Sequence[str]) -> set[Path]:
    """Return the files that `combined` takes from a skeleton, whatever the student has. It explains `packages`."""
    main, *imported = packages
    fixed = given[main].files.keys() - given[main].stubs if main in given else set()
    for package in given.keys() & imported:
        if main not in given or not (given[main].skeleton / package).is_dir():
            fixed |= {name for name in given[package].files.keys() - given[package].stubs if name.parts[0] == package}
    return fixed


def origin(file: Path) -> Path:
    """Return the file from which `combined` has made this copy, or else `file` itself."""
    return _origins.get(str(file), file)


def original_paths(text: str) -> str:
    """Replace the paths of copies in a message by those of the student's files."""
    if _COPY_PREFIX not in text:
        return text
    for copy in sorted(_origins, key=len, reverse=True):
        text = text.replace(copy, display_path(_origins[copy]))
    return text


def remark(given: GivenFiles, own: FileMap) -> str:
    """Name the student's changes that the tests do not use, or return ""."""
    files = given.files
    suffixes = {name.suffix for name in given.stubs}

    def is_work(name: Path) -> bool:
        """Whether the student has changed this code, or has added it in a folder of the skeleton."""
        if name in files:
            return name.suffix != ".md" and _differ(own[name], files[name])  # a page may differ in its hints
        return name.suffix in suffixes and name.parent in _folders(files)

    unused = [str(name) for name in own if not given.is_editable(name) and is_work(name)]
    names = printable_line(shown_part(", ".join(unused)))
    if not names:
        return ""
    return f"Your course lets you change only some files. The tests do not use your version of {names}"


def _folders(files: FileMap) -> set[Path]:
    return {name.parent for name in files}


def _differ(one: Path, other: Path) -> bool:
    return one.read_bytes().splitlines() != other.read_bytes().splitlines()


def files_in(top: Path, follow_links: bool = False) -> FileMap:
    """Return the files below a folder, except system files and `EXCLUDED_PATHS`."""
    files: FileMap = {}
    for parent, folders, names in os.walk(top, followlinks=follow_links):
        folders[:] = sorted(set(folders) - _ignored(parent, folders))
        below = Path(parent).relative_to(top)
        for name in sorted(set(names) - _ignored(parent, names)):
            path = Path(parent, name)
            if path.is_file() and (follow_links or not path.is_symlink()):
                files[below / name] = path
    return files


def _ignored(parent: str, names: list[str]) -> set[str]:
    return {
        name for name in names if is_system_file(name) or EXCLUDED_PATHS.search(f"{os.path.basename(parent)}/{name}")
    }


@cache
def _patterns(lines: tuple[str, ...]) -> GitIgnoreSpec:
    from pathspec import GitIgnoreSpec  # most courses need not import it

    return GitIgnoreSpec.from_lines(lines)
