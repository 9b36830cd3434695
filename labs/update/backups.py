"""The folder in which a handout keeps what an update has replaced. Git ignores it."""

import shutil
import sys
import time
from pathlib import Path
from typing import Final

from labs.support.files import all_files, remove_if_empty
from labs.support.paths import display_path
from labs.update.release import content_of

BACKUPS_FOLDER: Final = ".backups"
REPLACED_FOLDER: Final = f"{BACKUPS_FOLDER}/replaced"
"""The edited files that a release had to replace. No command deletes anything there."""
UNDO_FOLDER: Final = f"{BACKUPS_FOLDER}/before-update"
"""The release from before the last update. To undo the update, pass this folder to `lab update`."""
ORIGINALS_FOLDER: Final = f"{BACKUPS_FOLDER}/originals"
"""A copy of each official file, named by its hash, for a repository without git."""
OLD_REPLACED_FOLDER: Final = "runs/replaced"
OLD_UNDO_FOLDER: Final = "runs/before-update"
"""The places of the first two folders until 0.9.0, whose code also runs the update from such a handout."""


def make_folder(repository: Path) -> None:
    """Create `BACKUPS_FOLDER`. It has its own `.gitignore`, because students may have changed the one at the top."""
    (repository / BACKUPS_FOLDER).mkdir(parents=True, exist_ok=True)
    if not content_of(ignore := repository / BACKUPS_FOLDER / ".gitignore"):
        ignore.write_text("*\n")


def remove_if_unused(repository: Path) -> None:
    """Delete `BACKUPS_FOLDER` if it has no backups."""
    remove_if_empty(repository / BACKUPS_FOLDER, ignored={".gitignore"})


def save_copy(repository: Path, name: str) -> str:
    """Copy a file into `REPLACED_FOLDER`, and return the path of the copy for a message."""
    return display_path(_save(repository, repository / name, Path(time.strftime("%Y-%m-%d"), name)))


def mention_copies(repository: Path) -> None:
    """Say where the saved files are. A command that was interrupted may not have named them."""
    if (repository / REPLACED_FOLDER).exists():
        print(f"Your versions of replaced files are in {display_path(repository / REPLACED_FOLDER)}")


def move_old_copies(repository: Path) -> None:
    """Move the files in `OLD_REPLACED_FOLDER` to `REPLACED_FOLDER`, because students may delete `runs`."""
    old = repository / OLD_REPLACED_FOLDER
    if files := all_files(old):
        for file in files:
            _save(repository, file, file.relative_to(old))
        shutil.rmtree(old)
        new = repository / REPLACED_FOLDER
        print(f"Your saved files in {display_path(old)} are now in {display_path(new)}", file=sys.stderr)


def _save(repository: Path, file: Path, name: Path) -> Path:
    content = file.read_bytes()
    target = repository / REPLACED_FOLDER / name
    while target.exists() and content_of(target) != content:
        target = target.with_name(f"{target.name}.newer")
    make_folder(repository)
    draft = repository / BACKUPS_FOLDER / "draft"
    draft.write_bytes(content)
    target.parent.mkdir(parents=True, exist_ok=True)
    return draft.replace(target)
