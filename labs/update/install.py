"""Copy the files of a release into a repository."""

import shutil
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from labs.support.exit_status import BadUsage
from labs.support.files import remove_if_empty
from labs.update import assignments, transaction
from labs.update.backups import move_old_copies, save_copy
from labs.update.originals import HandedOut, save_originals
from labs.update.ownership import Ownership
from labs.update.release import CHECKSUM_FILE, HARNESS_PATHS, Release, content_of, files_in, package_of

MAX_FILES_SHOWN: Final = 12


class UpdateResult(NamedTuple):
    """The result of an update."""

    changed: list[str]
    """The files that were added, replaced or removed."""
    kept: list[str]
    """The files and packages that were not updated, because the student has changed them."""
    committed: Sequence[str] = ()
    """The unchanged packages that were not updated, because they are under git."""
    saved: Sequence[str] = ()
    """The new copies in `backups.REPLACED_FOLDER`."""

    def show(self) -> None:
        """Print the names of the files."""
        print_names("changed", self.changed)
        print_names("left alone, because you have changed it", self.kept)
        print_names("left alone, because somebody may have begun it in another clone", self.committed)
        print_names("your version is saved as", self.saved)


def print_names(title: str, names: Sequence[str]) -> None:
    """Print a line for each of the first names."""
    for name in names[:MAX_FILES_SHOWN]:
        print(f"  {title}: {name}")
    if len(names) > MAX_FILES_SHOWN:
        print(f"  {title}: {len(names) - MAX_FILES_SHOWN} more")


def apply(handout: Path, repository: Path, undo: Path | None = None) -> UpdateResult:
    """Replace the files in `repository` by those of a handout, but keep the student's work. Raises `BadUsage`.

    `undo` is as in `transaction.commit`.
    """
    old, new = Release.read(repository), Release.read(handout)
    handed_out = HandedOut(repository)
    ownership = Ownership(repository, new, handed_out)
    # A merge can leave files of an old harness behind, which Python would import in place of the wheel.
    left_behind = {name for name in handed_out.names - new.digests.keys() if name.startswith("labs/")}
    differing = {*differences(handout, repository), *(name for name in left_behind if (repository / name).is_file())}
    ours = {name for name in differing if not ownership.keeps(name)}
    pages = assignments.own_pages(handout, repository, removed=ours - new.digests.keys())
    differing -= pages.names
    replaced = sorted(ours - pages.names)
    edited = [name for name in replaced if ownership.is_changed(name)]
    for name in edited:
        _check_is_ours(name, old)
    # Report only those of the student's files that the course has changed, too.
    skipped = {name for name in differing if old.digests.get(name) != new.digests.get(name)} - set(replaced)
    packages = {package_of(name) for name in skipped if ownership.is_code(name)}
    texts = {name for name in skipped if not ownership.is_code(name) and ownership.is_changed(name)}
    kept = texts | set(pages.kept) | (packages & ownership.begun)
    changed = sorted({*replaced, *pages.changes}) if old.digests else []
    saved = [save_copy(repository, name) for name in edited]
    changes = {**copies(handout, repository, replaced), **pages.changes}
    transaction.commit(repository, changes, undo if changed else None)
    return UpdateResult(changed, sorted(kept), sorted(packages - kept), saved)


def _check_is_ours(name: str, old: Release) -> None:
    """Raise `BadUsage` if a solution that the course now provides would replace a folder of the student."""
    top = name.partition("/")[0]
    if top not in HARNESS_PATHS and not old.is_official(name):
        raise BadUsage(
            f"the handout needs the name of your folder {top}, so nothing was updated. "
            f"Rename yours with `mv {top} my_{top}`, and run this command again"
        )


def differences(handout: Path, repository: Path) -> list[str]:
    """Return the files that would have to be added, replaced or removed to make `repository` equal to a handout."""
    new = files_in(handout)
    changed = {name for name in new if content_of(repository / name) != content_of(handout / name)}
    return sorted(changed | (files_in(repository).keys() - new.keys()))


def copies(handout: Path, repository: Path, names: Collection[str]) -> transaction.Changes:
    """Return the changes that make these files of `repository` equal to those of a handout, and also its list."""
    new = files_in(handout)
    changes = {name: handout / name if name in new else None for name in names}
    if content_of(repository / CHECKSUM_FILE) != content_of(handout / CHECKSUM_FILE):
        changes[CHECKSUM_FILE] = handout / CHECKSUM_FILE
    return changes


def tidy(repository: Path) -> None:
    """Do what a student's repository needs after each way to get a release, of which `git pull` runs no code."""
    save_originals(repository)
    move_old_copies(repository)
    for folder, _, _ in (repository / "labs").walk(top_down=False):  # git leaves the bytecode of an old harness behind
        shutil.rmtree(folder / "__pycache__", ignore_errors=True)
        remove_if_empty(folder)
