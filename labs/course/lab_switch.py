"""How a student builds lab 3 on the given lab 2, and keeps their own: by renaming its `__init__.py`.

Python prefers a package with this file to a folder without it, wherever the two are in `sys.path`. No work moves, so
git can still merge what a partner has written. If the whole folder were renamed, git would have to guess where that
belongs.
"""

from pathlib import Path
from typing import Final

from labs.support import shell_words
from labs.support.exit_status import BadUsage
from labs.update import git
from labs.update.release import SWITCHED_OFF_FILE

INIT_FILE: Final = "__init__.py"


def is_off(package: Path) -> bool:
    """Whether the student has switched off the package in this folder."""
    return (package / SWITCHED_OFF_FILE).is_file()


def command_off(package: Path) -> str:
    """Return the command that switches a package off."""
    return _rename(package / INIT_FILE, package / SWITCHED_OFF_FILE)


def command_on(package: Path) -> str:
    """Return the command that switches a package on again."""
    return _rename(package / SWITCHED_OFF_FILE, package / INIT_FILE)


def _rename(old: Path, new: Path) -> str:
    """After a plain `mv`, `git commit -a` would record only that the old file is gone."""
    program = ["git", "mv", "-f"] if new.exists() else ["git", "mv"]
    return shell_words.join([*(program if _may_be_tracked(old) else ["mv"]), str(old), str(new)])


def _may_be_tracked(file: Path) -> bool:
    try:
        return file.name in git.tracked(file.parent)
    except git.GitFailed:  # the student then gets git's message from `git mv`
        return True


def check(package: Path) -> None:
    """Raise `BadUsage` if a package is both on and off. A pull that follows `lab update` brings the old file back."""
    on, off = package / INIT_FILE, package / SWITCHED_OFF_FILE
    if not (on.is_file() and off.is_file()):
        return
    first = ""
    if on.read_bytes().splitlines() != off.read_bytes().splitlines():
        first = f"It differs from {off.name}, so first copy your changes from there into it. "
    raise BadUsage(
        f"{package} is switched off, but its {on.name} is back. {first}"
        f"To go on with the given solution, run: {command_off(package)}"
    )
