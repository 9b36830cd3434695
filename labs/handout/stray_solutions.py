"""Find the solutions that students would get with a handout's folder, although its release lacks them.

They may be in git's history, which every clone has, or in files that somebody has put into the folder.
"""

import os
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from labs import starter
from labs.course import Course
from labs.course.lab_files import CODE_SUFFIX
from labs.handout import given_solutions
from labs.handout.publishing import OWN_README
from labs.handout.student_repository import project_folder
from labs.support.files import EXCLUDED_PATHS, glob_files, is_system_file
from labs.update import git
from labs.update.backups import BACKUPS_FOLDER
from labs.update.release import CHECKSUM_FILE, Release, digests_of, list_entries, package_of

_NOT_PUBLISHED: Final = (".git", ".venv", BACKUPS_FOLDER, "runs", ".pytest_cache", ".ruff_cache")
_OTHER_SECRETS: Final = (
    *("docs/staff/questions.md", "examples/lab[0-9]*", "tests/go/solution"),
    *("tests/solutions/lab*", "tests/stages/solution"),
)
"""The answers in a checkout, and its solutions besides the reference."""
_NO_SOLUTIONS: Final = ("mine", "common", "labs")
"""Folders at the top of a handout that may have an `__init__.py`, but are no given solutions."""
_OUR_FOLDERS: Final = ("labs/", "tests/graded/", "tests/given/", "examples/")
"""The parts of a handout in which a folder may have the name of a lab's package, and is no solution."""

Files = Iterable[tuple[str, bytes]]
"""The names of some files in a handout, each with one of its contents."""


def unlisted_files(folder: Path) -> list[str]:
    """Return the files outside of `mine/` that `lab handout` has not written."""
    names = []
    for parent, folders, files in os.walk(folder):
        skipped = _NOT_PUBLISHED if Path(parent) == folder else ()
        folders[:] = [name for name in folders if name not in skipped]
        names += [os.path.relpath(Path(parent, name), folder) for name in files if name not in skipped]
    known = {*Release.read(folder).digests, CHECKSUM_FILE, OWN_README}
    others = (name for name in names if name not in known and not name.startswith("mine/"))
    return sorted(name for name in others if not EXCLUDED_PATHS.search(name) and not is_system_file(name))


class StraySolutions:
    """Recognises a solution by its content, or by a place in which only a solution can be."""

    def __init__(self, course: Course, folder: Path, references: Sequence[str], compiled: bool) -> None:
        self._course = course
        self._folder = folder
        self._given = given_solutions.in_handout(course, references)
        self._is_compiled = compiled
        self._release = Release.read(folder)
        self._history = git.all_versions(folder, lambda name: name == CHECKSUM_FILE or _may_be_secret(name))
        listed = {*self._release.digests.items()}
        for name, content in self._history:
            if name == CHECKSUM_FILE:
                listed.update(list_entries(content))
        tops = {name.removesuffix("/__init__.py") for name, _ in listed if Path(name).full_match("*/__init__.py")}
        self._packages = tops.union(course.packages).difference(_NO_SOLUTIONS)
        self._public = {digest for name, digest in listed if name.partition("/")[0] not in self._packages}
        """The hashes of the skeletons, the tests and the harness of all releases."""
        self._reference = dict(_reference_files(course))
        self._others = dict(_other_secret_files())

    def in_release(self) -> list[str]:
        """Return the labs of whose solutions the staff's own skeletons have files."""
        labs = {self._reference.get(digest, "") for digest in self._release.digests.values()}
        return sorted(labs.difference(self._given, [""]))

    def in_history(self) -> dict[str, str]:
        """Return the name of each further solution in git's history, with the path of one of its files."""
        return self._among(self._history)

    def in_folder(self) -> dict[str, str]:
        """Return the same for the `unlisted_files`."""
        files = {name: self._folder / name for name in unlisted_files(self._folder) if _may_be_secret(name)}
        return self._among((name, file.read_bytes()) for name, file in files.items() if file.is_file())

    def _among(self, files: Files) -> dict[str, str]:
        found: dict[str, str] = {}
        released = set(self._release.digests.values())
        for name, content in sorted(files):
            digests = digests_of(content)
            solution = "" if digests & released else self._solution_of(name, digests)
            if solution and solution not in self._given:
                found.setdefault(solution, name)
            elif solution and self._is_compiled and Path(name).suffix == ".py" and Path(name).stem != "__init__":
                found.setdefault(f"the source code of {solution}", name)
        return found

    def _solution_of(self, name: str, digests: set[str]) -> str:
        if known := digests & self._reference.keys():
            return self._reference[known.pop()]
        if digests & self._public:
            return ""
        if known := digests & self._others.keys():
            return self._others[known.pop()]
        if not _is_code(name) or name.startswith(_OUR_FOLDERS):
            return ""
        if name.startswith("mine/"):
            return f"work in {package_of(name)}"
        parts = Path(name.replace(".pyc", ".py")).parts
        for depth, package in enumerate(parts, 1):
            if package in self._packages:
                lab = self._course.lab_of(package)
                return given_solutions.solved_by(self._course, lab, Path(*parts[depth:])).name if lab else package
        return ""


def _is_code(name: str) -> bool:
    return name.endswith(".pyc") or bool(CODE_SUFFIX.fullmatch(Path(name).suffix))


def _may_be_secret(name: str) -> bool:
    return _is_code(name) or name.endswith(".md")


def _reference_files(course: Course) -> Iterator[tuple[str, str]]:
    """Yield the hash of each file of a reference solution that students do not get, and the lab that it solves."""
    for package in course.packages:
        lab = course.lab_of(package)
        if lab is None or lab.tutorial:
            continue
        given = starter.given(lab)
        for name, file in glob_files(lab.solution / package).items():
            if name not in given and starter.has_code(file):
                for digest in digests_of(file.read_bytes()):
                    yield digest, given_solutions.solved_by(course, lab, name).name


def _other_secret_files() -> Iterator[tuple[str, str]]:
    """Yield the hash of each file in `_OTHER_SECRETS`, and the path under which it is listed."""
    for place in (place for pattern in _OTHER_SECRETS for place in project_folder().glob(pattern)):
        for file in glob_files(place).values() if place.is_dir() else [place]:
            if file.suffix != ".py" or starter.has_code(file):
                for digest in digests_of(file.read_bytes()):
                    yield digest, str(place.relative_to(project_folder()))
