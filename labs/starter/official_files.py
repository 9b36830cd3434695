"""The files of a handout of which the grader has its own copy, and a student's changes to them."""

from contextlib import suppress
from pathlib import Path
from typing import Final

from labs.support.files import copy
from labs.update.git import GitFailed
from labs.update.originals import original, write
from labs.update.release import CHECKSUM_FILE, Release, digests_of

MAX_FILES_SHOWN: Final = 3


def _official(release: Release) -> list[str]:
    """Return the files of a release that the grader has its own copy of."""
    tops = ("tests", "course.toml", "requirements.txt")
    return [name for name in release.digests if release.is_in_package(name) or name.partition("/")[0] in tops]


def changed_files(repository: Path) -> list[str]:
    """Return the official files that a student has changed, and the modules that the student has added to `common`."""
    release = Release.read(repository)
    if not release.digests:
        return []
    changed = [name for name in _official(release) if _differs(repository / name, release.digests[name])]
    modules = {str(file.relative_to(repository)) for file in repository.glob("common/**/[!.]*.py")}
    return sorted([*changed, *(modules - release.digests.keys())])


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


def pristine_folder(repository: Path, scratch: Path) -> Path:
    """Return a folder with the official files: the repository if these are unchanged, or else the folder `scratch`."""
    changed = changed_files(repository)
    if not changed:
        return repository
    release = Release.read(repository)
    for name in (*release.digests, CHECKSUM_FILE):
        if (repository / name).is_file() and not name.startswith(("mine/", "docs/")):
            copy(repository / name, scratch / name)
    for name in release.digests.keys() & changed:
        with suppress(GitFailed):  # `lab pack` does not need git, and has warned of the changed file
            if (content := original(repository, release, name)) is not None:
                write(scratch / name, content)
    return scratch
