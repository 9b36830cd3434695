"""The files of a handout of which the grader has its own copy, and a student's changes to them."""

import shutil
import zipfile
from collections.abc import Collection
from pathlib import Path
from typing import Final

from labs.support.files import all_files
from labs.update.release import ORIGINALS_ARCHIVE, digests_of, read_checksums

MAX_FILES_SHOWN: Final = 3


def _official(names: Collection[str]) -> list[str]:
    """Select the official files from all files of a handout. Each package at its top is official, such as `common`."""
    official = []
    for name in names:
        top = name.partition("/")[0]
        is_package = top != "mine" and f"{top}/__init__.py" in names
        if is_package or top in ("tests", "course.toml", "requirements.txt"):
            official.append(name)
    return official


def save_originals(handout: Path) -> None:
    """Write `ORIGINALS_ARCHIVE` into a new handout, without timestamps, so that it changes only if a file does."""
    names = {str(file.relative_to(handout)) for file in all_files(handout)}
    with zipfile.ZipFile(handout / ORIGINALS_ARCHIVE, "w") as archive:
        for name in sorted(_official(names)):
            if not name.startswith("labs/"):
                archive.writestr(zipfile.ZipInfo(name), (handout / name).read_bytes(), zipfile.ZIP_DEFLATED)


def changed_files(repository: Path) -> list[str]:
    """Return the official files that a student has changed, and the modules that the student has added to `common`."""
    digests = read_checksums(repository)
    if not digests:
        return []
    changed = [name for name in _official(digests) if _differs(repository / name, digests[name])]
    modules = {str(file.relative_to(repository)) for file in repository.glob("common/**/[!.]*.py")}
    return sorted([*changed, *(modules - digests.keys())])


def _differs(file: Path, digest: str) -> bool:
    return file.is_file() and digest not in digests_of(file.read_bytes())


def describe_changes(repository: Path) -> str:
    """Return one line about `changed_files`, or "" if there are none."""
    changed = changed_files(repository)
    if not changed:
        return ""
    names = ", ".join(changed[:MAX_FILES_SHOWN])
    if len(changed) > MAX_FILES_SHOWN:
        names += f" and {len(changed) - MAX_FILES_SHOWN} more files"
    return f"the grader will not see your changes to {names}. Move your code into mine/."


def pristine_folder(repository: Path, copy: Path) -> Path:
    """Return a folder with the official files: the repository if these are unchanged, or else the new folder `copy`."""
    if not changed_files(repository) or not zipfile.is_zipfile(repository / ORIGINALS_ARCHIVE):
        return repository
    shutil.copytree(repository / "labs", copy / "labs")  # with its compiled modules, so that it starts as quickly
    for name in read_checksums(repository):
        if (repository / name).is_file() and not name.startswith(("labs/", "mine/", "docs/")):
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(repository / name, copy / name)
    with zipfile.ZipFile(repository / ORIGINALS_ARCHIVE) as archive:
        archive.extractall(copy)
    return copy
