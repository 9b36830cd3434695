"""The files of all hand-ins. The one that counts is in `submissions/ID`, and the others are in `hand-ins/ID`.

Folders are moved between the two places, so an edit by staff stays with its hand-in.

When another hand-in begins to count, the old files go to `hand-ins` before the journal records the change, and the new
files come into place afterwards. So `submissions` never has the wrong files, even if the grader is killed.
"""

import shutil
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from labs.archives import unpacking
from labs.grade.ledger.facts import Work
from labs.grade.output import result_files
from labs.support.files import remove_if_empty


def active_folder(work: Work, out: Path) -> Path:
    """Return the folder with the files that count for a student."""
    return out.absolute() / result_files.SUBMISSIONS_FOLDER / work.folder


def inactive_folder(work: Work, out: Path) -> Path:
    """Return the folder in which a hand-in lies while it does not count."""
    return out.absolute() / result_files.HAND_INS_FOLDER / work.folder / work.digest[:32]


@contextmanager
def swap_files(old: Mapping[str, Work], new: Mapping[str, Work], out: Path) -> Iterator[None]:
    """Put the files of the `new` works in place of the `old` ones. The body must record this change in the journal."""
    unchanged = {name for name in old.keys() & new.keys() if old[name].digest == new[name].digest}
    for name, work in old.items():
        if name not in unchanged and work.digest and active_folder(work, out).is_dir():
            unpacking.discard(inactive_folder(work, out))
            move(active_folder(work, out), inactive_folder(work, out))
    yield
    works = [work for work in new.values() if work.digest]
    # `_restore` gives a member without files a copy from the first partner in this list who has some. So unchanged work
    # comes first, and then work that is in `hand-ins`.
    works.sort(key=lambda work: (work.id not in unchanged, not inactive_folder(work, out).is_dir()))
    _restore(works, out)


def _restore(works: Iterable[Work], out: Path) -> None:
    """Bring the files of these hand-ins into place. A new member of a team gets a copy of a partner's files."""
    files_of_team: dict[tuple[str, str], Path] = {}
    for work in works:
        files, inactive = active_folder(work, out), inactive_folder(work, out)
        if not files.is_dir() and (partner := files_of_team.get((work.team, work.digest))):
            unpacking.discard(inactive)
            shutil.copytree(partner, inactive)
        if not files.is_dir() and inactive.is_dir():
            move(inactive, files)
        if work.team and files.is_dir():
            files_of_team.setdefault((work.team, work.digest), files)
        unpacking.discard(inactive)
        remove_if_empty(inactive.parent)
        remove_if_empty(inactive.parents[1])


def move(source: Path, target: Path) -> None:
    """Move a folder in one step."""
    target.parent.mkdir(parents=True, exist_ok=True)
    source.rename(target)
