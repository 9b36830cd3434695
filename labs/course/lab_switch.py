"""How a student builds lab 3 on the given lab 2, and keeps their own: by renaming its `__init__.py`.

Python prefers a package with this file to a folder without it, wherever the two are in `sys.path`. No work moves, so
git can still merge what a partner has written. If the whole folder were renamed, git would have to guess where that
belongs.
"""

import shlex
from pathlib import Path
from typing import Final

from labs.support.exit_status import BadUsage
from labs.update.release import SWITCHED_OFF_FILE

INIT_FILE: Final = "__init__.py"


def is_off(package: Path) -> bool:
    """Whether the student has switched off the package in this folder."""
    return (package / SWITCHED_OFF_FILE).is_file()


def command_off(package: Path) -> str:
    """Return the command that switches a package off."""
    return shlex.join(["mv", str(package / INIT_FILE), str(package / SWITCHED_OFF_FILE)])


def command_on(package: Path) -> str:
    """Return the command that switches a package on again."""
    return shlex.join(["mv", str(package / SWITCHED_OFF_FILE), str(package / INIT_FILE)])


def check(package: Path) -> None:
    """Raise `BadUsage` if a package is both on and off. A pull that follows `lab update` brings the old file back."""
    if is_off(package) and (package / INIT_FILE).exists():
        raise BadUsage(
            f"{package} is switched off, but its {INIT_FILE} is back. "
            f"To go on with the given solution, run: {command_off(package)}"
        )
