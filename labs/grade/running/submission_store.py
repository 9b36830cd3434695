"""The files of all hand-ins. The one that counts is in `submissions/ID`, and the others are in `hand-ins/ID`.

Folders are moved between the two places, so an edit by staff stays with its hand-in.

When another hand-in begins to count, the old files go to `hand-ins` before the journal records the change, and the new
files come into place afterwards. So `submissions` never has the wrong files, even if the grader is killed. Folders are
written and deleted among the `drafts`, so neither place ever has half a hand-in.
"""

import os
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from labs.archives import unpacking
from labs.grade.ledger.facts import Work
from labs.grade.output import result_files
from labs.support.files import remove_if_empty

SCRATCH_PREFIX: Final = ".lab-grade-"


def active_folder(work: Work, out: Path) -> Path:
    """Return the folder with the files that count for a student."""
    return out.absolute() / result_files.SUBMISSIONS_FOLDER / work.folder


def inactive_folder(work: Work, out: Path) -> Path:
    """Return the folder in which a hand-in lies while it does not count."""
    return out.absolute() / result_files.HAND_INS_FOLDER / work.folder / work.digest[:32]


def scratch(out: Path) -> tempfile.TemporaryDirectory[str]:
    """Return a temporary folder on the file system of `out`, which need not exist.

    A digest depends on the file system, because some make every file executable or ignore the case of names.
    """
    nearest = next(folder for folder in (out.absolute(), *out.absolute().parents) if folder.is_dir())
    is_elsewhere = nearest.stat().st_dev != os.stat(tempfile.gettempdir()).st_dev and os.access(nearest, os.W_OK)
    return tempfile.TemporaryDirectory(prefix=SCRATCH_PREFIX, dir=nearest if is_elsewhere else None)


@contextmanager
def drafts(out: Path) -> Iterator[Path]:
    """Yield a folder that is deleted afterwards, together with what a killed command has left in it."""
    folder = out.absolute() / ".drafts"
    unpacking.discard(folder)
    try:
        yield folder
    finally:
        unpacking.discard(folder)


@contextmanager
def swap_files(old: Mapping[str, Work], new: Mapping[str, Work], out: Path) -> Iterator[None]:
    """Put the files of the `new` works in place of the `old` ones. The body must record this change in the journal."""
    unchanged = {name for name in old.keys() & new.keys() if old[name].digest == new[name].digest}
    for name, work in old.items():
        if name not in unchanged and work.digest and active_folder(work, out).is_dir():
            _delete(inactive_folder(work, out), out)
            move(active_folder(work, out), inactive_folder(work, out))
    yield
    in_place, stored = (
        _names_in(out / name) for name in (result_files.SUBMISSIONS_FOLDER, result_files.HAND_INS_FOLDER)
    )
    works = [work for work in new.values() if work.digest]
    # A member without files gets a copy from the first partner who has some, and staff may have edited those in place.
    works.sort(key=lambda work: (work.folder not in in_place, not _is_stored(work, stored, out)))
    partners: dict[tuple[str, str], Work] = {}
    for work in works:
        if work.folder not in in_place:
            _restore(work, partners.get((work.team, work.digest)), out)
        if work.team and active_folder(work, out).is_dir():
            partners.setdefault((work.team, work.digest), work)
        if work.folder in stored:
            _delete(inactive_folder(work, out), out)
            remove_if_empty(inactive_folder(work, out).parent)
    remove_if_empty(out / result_files.HAND_INS_FOLDER)


def _names_in(folder: Path) -> set[str]:
    return set(os.listdir(folder)) if folder.is_dir() else set()


def _is_stored(work: Work, stored: set[str], out: Path) -> bool:
    return work.folder in stored and inactive_folder(work, out).is_dir()


def _restore(work: Work, partner: Work | None, out: Path) -> None:
    """Bring the files of a hand-in into place. A new member of a team gets a copy of a partner's files."""
    if partner:
        with drafts(out) as draft:
            draft.mkdir()
            move(active_folder(partner, out).copy(draft / "copy", preserve_metadata=True), active_folder(work, out))
    elif inactive_folder(work, out).is_dir():
        move(inactive_folder(work, out), active_folder(work, out))


def _delete(folder: Path, out: Path) -> None:
    if folder.exists():
        with drafts(out) as draft:
            move(folder, draft / "deleted")


def move(source: Path, target: Path) -> None:
    """Move a folder in one step."""
    target.parent.mkdir(parents=True, exist_ok=True)
    source.rename(target)
