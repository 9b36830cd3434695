"""Change several files of a repository, so that an interruption loses nothing.

This is a redo log. `commit` first writes all new content into `UNFINISHED_FOLDER`. If that fails, as on a full disk,
nothing has changed. Then it writes the *plan*, and from then on the change counts: `finish` replaces each file in one
step, and can be repeated until it has succeeded.
"""

import hashlib
import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from labs.support.files import copy, remove_if_empty
from labs.update.backups import BACKUPS_FOLDER, UNDO_FOLDER, make_folder, remove_if_unused
from labs.update.release import CHECKSUM_FILE, content_of, files_in

UNFINISHED_FOLDER: Final = f"{BACKUPS_FOLDER}/unfinished"
PLAN_FILE: Final = f"{UNFINISHED_FOLDER}/plan.json"
"""For each file, its hash before the change, and whether it is deleted. `./lab` looks for this file."""

Changes = Mapping[str, Path | bytes | None]
"""For each file, the one to copy, or its new content, or None to delete it."""


def commit(repository: Path, changes: Changes, undo: Path | None = None) -> None:
    """Make the changes. The release in the folder `undo`, usually the repository itself, goes into `UNDO_FOLDER`."""
    if not changes:
        return
    make_folder(repository)
    unfinished = repository / UNFINISHED_FOLDER
    shutil.rmtree(unfinished, ignore_errors=True)
    try:
        _prepare(repository, changes, undo)
    except BaseException:
        shutil.rmtree(unfinished, ignore_errors=True)
        remove_if_unused(repository)
        raise
    finish(repository)


def _prepare(repository: Path, changes: Changes, undo: Path | None) -> None:
    unfinished = repository / UNFINISHED_FOLDER
    (unfinished / "new").mkdir(parents=True)
    for name, source in changes.items():
        if source is not None:
            _stage(source, unfinished / "new" / name, repository / name)
    if undo:
        for name in (*files_in(undo), CHECKSUM_FILE):
            if (undo / name).is_file():
                copy(undo / name, unfinished / "undo" / name)
    # The script `lab` may need the other new files, and the old one may need those that are deleted.
    order = sorted(changes, key=lambda name: (changes[name] is None, name == "lab", name == CHECKSUM_FILE))
    plan = [(name, _digest(repository / name), changes[name] is None) for name in order]
    (unfinished / "draft").write_text(json.dumps(plan))
    (unfinished / "draft").rename(repository / PLAN_FILE)


def _stage(source: Path | bytes, staged: Path, target: Path) -> None:
    staged.parent.mkdir(parents=True, exist_ok=True)
    if isinstance(source, Path):
        shutil.copy(source, staged)
    else:
        staged.write_bytes(source)
    if target.is_file():  # some archives lack the permissions
        shutil.copymode(target, staged)


def finish(repository: Path) -> bool:
    """Carry out the rest of a plan, and return whether there was one. A file that has changed since then stays."""
    plan = content_of(repository / PLAN_FILE)
    if plan is None:
        return False
    unfinished = repository / UNFINISHED_FOLDER
    for name, digest, is_deleted in json.loads(plan):
        staged, target = unfinished / "new" / name, repository / name
        if _digest(target) != digest:
            continue
        if is_deleted:
            remove(repository, name)
        else:  # the staged file stays, because git may bring the old one back before the next try
            copy(staged, unfinished / "draft")
            target.parent.mkdir(parents=True, exist_ok=True)
            (unfinished / "draft").move(target)
    if (unfinished / "undo").exists():
        shutil.rmtree(repository / UNDO_FOLDER, ignore_errors=True)
        (unfinished / "undo").rename(repository / UNDO_FOLDER)
    (repository / PLAN_FILE).unlink()
    shutil.rmtree(unfinished, ignore_errors=True)
    remove_if_unused(repository)
    return True


def remove(repository: Path, name: str) -> None:
    """Delete a file, and the folders that become empty."""
    (repository / name).unlink(missing_ok=True)
    for parent in Path(name).parents[:-1]:
        remove_if_empty(repository / parent, ignored={"__pycache__"})


def _digest(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest() if file.is_file() else ""
