"""A submission that is a whole handout, such as a clone of a student's repository. Its work is in `mine/`."""

import re
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Final

from labs.course import Course
from labs.course.given_files import files_in
from labs.course.lab_files import CODE_SUFFIX
from labs.go import go_submission
from labs.update.backups import BACKUPS_FOLDER
from labs.update.release import CHECKSUM_FILE, HARNESS_PATHS, digests_of, list_entries

WORK_FOLDER: Final = "mine"
OFFICIAL_PATHS: Final = (*HARNESS_PATHS, "examples", "runs", BACKUPS_FOLDER)
"""The parts of a handout that do not contain the student's work."""
_IMPORT: Final = re.compile(r"^[ \t]*(?:from|import) (\w+)", re.MULTILINE)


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


def has_code(folder: Path) -> bool:
    """Whether a folder has a file in one of the usual programming languages."""
    return any(CODE_SUFFIX.fullmatch(name.suffix) for name in files_in(folder))


def listed_digests(handout: Path) -> set[str]:
    """Return the hashes of the files that were handed out, if we believe the handout's own list."""
    return {digest for _, digest in _checksums(handout)}


def unchanged_files(files: Iterable[Path], listed: set[str]) -> set[Path]:
    """Return those of the `files` whose content has one of the `listed` hashes.

    Their names do not matter: students move skeletons, and copy a given solution into `mine/`.
    """
    return {file for file in files if listed and not listed.isdisjoint(_digests(file))}


def changed_given_files(course: Course, handout: Path) -> list[Path]:
    """Return the files of `common` and of the given solutions that the student has edited."""
    listed = _checksums(handout)
    given = {name for name, _ in listed}
    changed = []
    for package in ("common", *course.packages):
        for inner, file in files_in(handout / package).items():
            name = f"{package}/{inner}"
            if name in given and not any((name, digest) in listed for digest in _digests(file)):
                changed.append(file)
    return changed


def copies_with_work(course: Course, handout: Path, used: Collection[Path], graded: Collection[str]) -> list[Path]:
    """Return the folders with a graded lab's code that was not handed out, and that the `used` folders lack.

    If `graded` is empty, all labs count.
    """
    mine = handout / WORK_FOLDER
    listed = _checksums(handout)
    official = {*OFFICIAL_PATHS, *({name.partition("/")[0] for name, _ in listed} & set(course.packages))}
    stubs = {stub.name for given in course.given.values() for stub in given.stubs}
    code = [
        file
        for name, file in files_in(handout).items()
        if name.parts[0] not in official and (CODE_SUFFIX.fullmatch(name.suffix) or name.name in stubs)
    ]
    labs = _lab_folders(course, code)
    labs.pop(handout, None)
    copies = {folder for folder in labs if not _is_used(course, folder, used) and folder.name not in course.given}
    own = {file for file in code if file.is_relative_to(mine) and copies.isdisjoint(file.parents)}
    own_names = {file.name for file in own}
    known = {digest for _, digest in listed}.union(*map(_digests, own))
    folders = set()
    for file in set(code) - own:
        folder = next((folder for folder in file.parents if folder in labs), None)
        if (folder or file.name in own_names) and known.isdisjoint(_digests(file)):
            package = labs[folder] if folder else ""
            if not graded or package in ("", *graded):
                folders.add(folder or file.parent)
    return sorted(folders)


def _lab_folders(course: Course, code: Iterable[Path]) -> dict[Path, str]:
    """Return the packages in Python and Go among this code. Each has its lab's package, or "" if that is unknown."""
    go_labs = {name: lab.package for lab in course.labs for name in go_submission.package_names(lab)}
    folders = {}
    for file in code:
        name = file.parent.name
        if file.name == "roles.py":
            folders[file.parent] = name if name in course.packages else own_package(course, file)
        elif file.suffix == ".go" and name in go_labs and go_labs[name] not in course.given:
            folders[file.parent] = go_labs[name]
    return folders


def _is_used(course: Course, folder: Path, used: Collection[Path]) -> bool:
    """Whether the tests run a folder of `_lab_folders`."""
    if (folder / "roles.py").is_file():
        return folder in used or (folder.parent in used and folder.name in course.packages)
    return folder.parent in {*used, *(each / "src" for each in used)}


def own_package(course: Course, roles: Path) -> str:
    """Return the package that a `roles.py` belongs to, judging by its imports, or "" if they do not show it."""
    imported = _IMPORT.findall(roles.read_text(errors="replace"))
    packages = set(imported).intersection(course.packages)
    borrowed = {other for package in packages for other in course.borrows(package)}
    return max(packages - borrowed, default="")


def _checksums(handout: Path) -> set[tuple[str, str]]:
    """Return the path and the hash of each file that was handed out. After a merge conflict, both sides count."""
    return set(list_entries((handout / CHECKSUM_FILE).read_bytes()))


def _digests(file: Path) -> set[str]:
    return digests_of(file.read_bytes())
