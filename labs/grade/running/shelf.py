"""The files of all hand-ins. The one that counts is in `submissions/ID`, and the others are in `hand-ins/ID`.

Folders move between the two places, so an edit by staff stays with its hand-in. The old files leave before the journal
changes, and the new ones come afterwards. So `submissions` never has the wrong files, even if the grader is killed.
"""

import shutil
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from labs.archives import unpacking
from labs.grade.ledger.facts import Work
from labs.grade.output import result_files


def files_of(work: Work, out: Path) -> Path:
    """Return the folder with the files that count for a student."""
    return out.absolute() / result_files.SUBMISSIONS / work.folder


def shelved(work: Work, out: Path) -> Path:
    """Return the folder in which a hand-in lies while it does not count."""
    return out.absolute() / result_files.HAND_INS / work.folder / work.digest[:32]


@contextmanager
def switching(old: Mapping[str, Work], new: Mapping[str, Work], out: Path) -> Iterator[None]:
    """Let other files count. The body records that in the journal."""
    same = {name for name in old.keys() & new.keys() if old[name].digest == new[name].digest}
    for work in (work for name, work in old.items() if name not in same and work.digest):
        if files_of(work, out).is_dir():
            unpacking.discard(shelved(work, out))
            move(files_of(work, out), shelved(work, out))
    yield
    works = sorted(
        (work for work in new.values() if work.digest),
        key=lambda work: (work.id not in same, not shelved(work, out).is_dir()),
    )
    _restore(works, out)


def _restore(works: Iterable[Work], out: Path) -> None:
    """Bring the files of these hand-ins into place. A new member of a team gets those that its results are from."""
    of_team: dict[tuple[str, str], Path] = {}
    for work in works:
        files, spare = files_of(work, out), shelved(work, out)
        if not files.is_dir() and (partner := of_team.get((work.team, work.digest))):
            unpacking.discard(spare)
            shutil.copytree(partner, spare)
        if not files.is_dir() and spare.is_dir():
            move(spare, files)
        if work.team and files.is_dir():
            of_team.setdefault((work.team, work.digest), files)
        unpacking.discard(spare)
        with suppress(OSError):  # there are other hand-ins
            spare.parent.rmdir()
            spare.parents[1].rmdir()


def move(source: Path, target: Path) -> None:
    """Move a folder in one step."""
    target.parent.mkdir(parents=True, exist_ok=True)
    source.rename(target)
