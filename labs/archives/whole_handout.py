"""A submission that is a whole handout, such as a clone of a student's repository. Its work is in `mine/`."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from labs.course import Course
from labs.course.given_files import files_in
from labs.course.lab_files import CODE_SUFFIX
from labs.update.release import CHECKSUM_FILE, HARNESS_PATHS, digests_of, list_entries

WORK_FOLDER: Final = "mine"
OFFICIAL_PATHS: Final = (*HARNESS_PATHS, "examples", "runs")
"""The parts of a handout that do not contain the student's work."""


def top_of(names: Iterable[str]) -> str | None:
    """Given the paths of a submission's files, return that of its outermost handout, such as "" or "ann/".

    Return None if there is no handout, or if there are several side by side.
    """
    tops = [name.removesuffix(CHECKSUM_FILE) for name in names if f"/{name}".endswith(f"/{CHECKSUM_FILE}")]
    outermost = min(tops, key=len, default="")
    return outermost if tops and all(top.startswith(outermost) for top in tops) else None


def is_beside_work(name: str, top: str) -> bool:
    """Whether a path lies in the handout `top`, and belongs neither to the work nor to the harness."""
    return name.startswith(top) and name.removeprefix(top).partition("/")[0] not in (WORK_FOLDER, *HARNESS_PATHS)


def unchanged_files(handout: Path) -> set[Path]:
    """Return the files in `mine/` that are as they were handed out, if we believe the handout's own list."""
    listed = _checksums(handout)
    return {
        file
        for name, file in files_in(handout / WORK_FOLDER).items()
        if any((f"{WORK_FOLDER}/{name}", digest) in listed for digest in _digests(file))
    }


def copies_with_work(course: Course, handout: Path, graded: Iterable[Path]) -> list[Path]:
    """Return the folders with a lab's code that was not handed out, and that the `graded` folders lack."""
    mine = handout / WORK_FOLDER
    stubs = {stub.name for given in course.given.values() for stub in given.stubs}
    code = [
        file
        for name, file in files_in(handout).items()
        if name.parts[0] not in OFFICIAL_PATHS and (CODE_SUFFIX.fullmatch(name.suffix) or name.name in stubs)
    ]
    packages = {file.parent for file in code if file.name == "roles.py"} - {handout}
    used = {*graded, *(folder / package for folder in graded for package in course.packages)}
    copies = {folder for folder in packages - used if folder.name not in course.given}
    own = {file for file in code if file.is_relative_to(mine) and copies.isdisjoint(file.parents)}
    own_names = {file.name for file in own}
    known = {digest for _, digest in _checksums(handout)}.union(*map(_digests, own))
    folders = set()
    for file in set(code) - own:
        package = next((folder for folder in file.parents if folder in packages), None)
        if (package or file.name in own_names) and known.isdisjoint(_digests(file)):
            folders.add(package or file.parent)
    return sorted(folders)


def _checksums(handout: Path) -> set[tuple[str, str]]:
    """Return the path and the hash of each file that was handed out. After a merge conflict, both sides count."""
    return set(list_entries((handout / CHECKSUM_FILE).read_bytes()))


def _digests(file: Path) -> set[str]:
    return digests_of(file.read_bytes())
