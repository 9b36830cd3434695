"""`lab update`: bring newer tests, guides and harness into a student's repository. The student's code stays as it is.

A handout has a list of its files with their hashes (`labs/handout.sha256`), which shows what the student has changed.
"""

import configparser
import hashlib
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from labs.support.exit_status import EXIT_PASSED, BadUsage
from labs.support.files import all_files, copy, remove_if_empty
from labs.support.paths import HANDOUT_CHECKSUMS, command, display_path, root

CHECKSUM_FILE: Final = HANDOUT_CHECKSUMS
"""The list of a handout's files, in the format of `sha256sum`."""
HARNESS_PATHS: Final = (
    "common", "labs", "tests", "lab", "requirements.txt", "setup.cfg", "setup.py", "pyproject.toml", "course.toml",
)  # fmt: skip
"""Files and folders that are always replaced. All other files are replaced only if the student has not changed them."""
BACKUP_FOLDER: Final = "runs/before-update"
"""The folder with the files from before the last update. To undo the update, pass this folder to `lab update`."""
SOURCE_SUFFIXES: Final = (".py", ".go")
MAX_FILES_SHOWN: Final = 12
CLONE_COMMAND: Final = ("git", "clone", "--quiet", "--config", "core.autocrlf=false")
"""Clones a handout without changing its line endings, even if it has no `.gitattributes`."""


class UpdateResult(NamedTuple):
    """The result of an update."""

    changed: list[str]
    """The files that were added, replaced or removed."""
    kept: list[str]
    """The files and labs that were not updated, because the student has changed them."""

    def show(self) -> None:
        """Print the names of the files."""
        _print_names("changed", self.changed)
        _print_names("left alone, because you have changed it", self.kept)


def _print_names(title: str, names: list[str]) -> None:
    for name in names[:MAX_FILES_SHOWN]:
        print(f"  {title}: {name}")
    if len(names) > MAX_FILES_SHOWN:
        print(f"  {title}: {len(names) - MAX_FILES_SHOWN} more")


def update(source: str) -> int:
    """Update this repository from a folder, an archive or a git repository. Raises `BadUsage`."""
    repository = root()
    if not (repository / CHECKSUM_FILE).is_file():
        raise BadUsage(
            "this repository was not made by lab handout. If you installed a package, install its newer version"
        )
    if Path(source).resolve() == repository.resolve():
        raise BadUsage(f"{source} is this repository. Name the newer handout that your course has published")
    before = version_of(repository)
    saved = repository / f"{BACKUP_FOLDER}.new"  # renamed at the end, because `source` may be the folder BACKUP_FOLDER
    with TemporaryDirectory() as scratch:
        handout = _fetched(source, Path(scratch))
        _save(repository, files_in(repository) | files_in(handout), saved)
        changes = apply(handout, repository)
    changes.show()
    warn_of_outdated_assignments(repository)
    now = version_of(repository)
    if now == before:
        print(f"This repository has version {now}")
    else:
        print(f"This repository has version {now} (before: {before})")
    if changes.changed:
        shutil.rmtree(repository / BACKUP_FOLDER, ignore_errors=True)
        saved.rename(repository / BACKUP_FOLDER)
        print(f"To undo this: {command()} update {display_path(repository / BACKUP_FOLDER)}")
    else:
        shutil.rmtree(saved, ignore_errors=True)
    return EXIT_PASSED


def apply(handout: Path, repository: Path) -> UpdateResult:
    """Replace the files in `repository` by those of a newer handout. Keep the files that the student has changed."""
    old, new = files_in(repository), files_in(handout)
    listed = read_checksums(repository)
    own = {name for name in old | new if _is_own(name, repository, listed)}  # the student's files, which stay
    changed: list[str] = []
    for name in sorted((old | new).keys() - own):
        file = repository / name
        if name not in new:
            file.unlink(missing_ok=True)
            for parent in Path(name).parents[:-1]:
                remove_if_empty(repository / parent)
        elif not file.is_file():
            copy(handout / name, file)
        elif file.read_bytes() != (handout / name).read_bytes():
            file.write_bytes((handout / name).read_bytes())  # this keeps the permissions, which some archives lack
        else:
            continue
        changed.append(name)
    copy(handout / CHECKSUM_FILE, repository / CHECKSUM_FILE)
    # Report only those of the student's files that the newer handout would have changed.
    kept = {_reported_path(name) for name in own if listed.get(name) != new.get(name)}
    if not old:  # the folder had no handout before, so the files are a first copy, and not changes
        return UpdateResult([], sorted(kept))
    return UpdateResult(changed, sorted(kept))


def warn_of_outdated_assignments(repository: Path) -> None:
    """Warn of each README.md of the student that still links to the removed page `RULES.md`.

    Handouts until 0.5.0 have the rules of an edition on that page. An update removes the page, but keeps a README.md
    that the student has changed. This README.md then has the wrong rules. The update from such a handout still runs the
    old code, which lacks this warning. So `lab test` calls this function, too.
    """
    for current in sorted(repository.glob("tests/graded/*/start/*/README.md")):
        page = repository / "mine" / current.parent.name / current.name
        if page.is_file() and b"](RULES.md)" in page.read_bytes() and not page.with_name("RULES.md").exists():
            print(
                f"Warning: {display_path(page)} was changed, so the update kept it, but it lacks the rules of your "
                f"course. Save your changes, and replace it with {display_path(current)}",
                file=sys.stderr,
            )


def write_checksums(folder: Path) -> None:
    """Write the list of all files in a new handout."""
    names = (str(file.relative_to(folder)) for file in all_files(folder))
    (folder / CHECKSUM_FILE).write_text("".join(f"{_digest(folder / name)}  {name}\n" for name in names))


def files_in(folder: Path) -> dict[str, str]:
    """Return the files that were handed out and still exist, with their hashes. If this is no handout, return {}."""
    return {name: digest for name, digest in read_checksums(folder).items() if (folder / name).is_file()}


def read_checksums(folder: Path) -> dict[str, str]:
    """Return the hash of each file in a handout's list, by its name. If there is no list, return {}."""
    if not (folder / CHECKSUM_FILE).is_file():
        return {}
    digests = {}
    for line in (folder / CHECKSUM_FILE).read_text().splitlines():
        digest, _, name = line.partition("  ")
        digests[name] = digest
    return digests


def version_of(handout: Path) -> str:
    """Return the version of a handout."""
    setup = configparser.ConfigParser()
    setup.read(handout / "setup.cfg")
    return setup["metadata"]["version"]


def _is_own(name: str, repository: Path, handed_out: dict[str, str]) -> bool:
    """Whether a file belongs to the student.

    As soon as the student has changed or deleted any code of a lab, all of its code belongs to the student. A lab that
    was deleted stays deleted: the student may have written it in another language.
    """
    top = name.partition("/")[0]
    is_official_package = f"{top}/__init__.py" in handed_out  # such as the solution of a lab that later labs import
    if top in HARNESS_PATHS or is_official_package:
        return False
    lab = _lab_folder(name)
    if top == "mine" and _has_deleted_code(lab, repository, handed_out):
        is_lab_deleted = not (repository / lab).exists()
        replaces_lab_folder = name == lab
        if _is_lab_code(name) or is_lab_deleted or replaces_lab_folder:
            return True
    if _is_lab_code(name):
        code = [file for file in all_files(repository / lab) if file.suffix in SOURCE_SUFFIXES]
        return any(_is_changed(file, repository, handed_out) for file in code)
    return _is_changed(repository / name, repository, handed_out)


def _has_deleted_code(lab: str, repository: Path, handed_out: dict[str, str]) -> bool:
    """Whether the student has deleted a source file that was handed out in the folder `lab`."""
    code = [name for name in handed_out if _is_lab_code(name) and _lab_folder(name) == lab]
    return any(not (repository / name).exists() for name in code)


def _is_changed(file: Path, repository: Path, handed_out: dict[str, str]) -> bool:
    """Whether the student has changed or added this file."""
    return file.is_file() and _digest(file) != handed_out.get(file.relative_to(repository).as_posix())


def _reported_path(name: str) -> str:
    """Return the path under which a kept file is reported: the lab's folder for code, or else the file's own path."""
    return _lab_folder(name) if _is_lab_code(name) else name


def _is_lab_code(name: str) -> bool:
    """Whether this is a source file inside a lab's folder, such as "mine/LAB/server.py"."""
    is_directly_in_mine = name == _lab_folder(name)
    return name.startswith("mine/") and name.endswith(SOURCE_SUFFIXES) and not is_directly_in_mine


def _lab_folder(name: str) -> str:
    """Return "mine/LAB" for "mine/LAB/server.py"."""
    return "/".join(name.split("/")[:2])


def _save(repository: Path, names: Iterable[str], saved: Path) -> None:
    shutil.rmtree(saved, ignore_errors=True)
    for name in (*names, CHECKSUM_FILE):
        if (repository / name).is_file():
            copy(repository / name, saved / name)


def _digest(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest()


def _fetched(source: str, scratch: Path) -> Path:
    """Return a folder with the handout that `source` names. Raises `BadUsage`."""
    place = Path(source)
    if (place / CHECKSUM_FILE).is_file():
        return place
    if place.is_file():
        try:
            shutil.unpack_archive(place, scratch)
        except (shutil.ReadError, OSError, ValueError) as error:
            raise BadUsage(f"cannot unpack {source}: {error}") from None
    elif subprocess.run([*CLONE_COMMAND, "--", source, scratch], check=False).returncode:
        raise BadUsage(f"cannot read {source}. Name a handout: a folder, an archive or a git repository")
    lists = list(scratch.glob(f"**/{CHECKSUM_FILE}"))
    if not lists:
        raise BadUsage(f"there is no handout in {source}: it has no {CHECKSUM_FILE}")
    topmost = min(lists, key=lambda file: len(file.parts))
    return topmost.parent.parent  # the list is in the handout's folder `labs`
