"""The commands that `lab grade` and `lab regrade` suggest. Each can be typed as it is printed."""

import shlex
from pathlib import Path
from typing import NamedTuple

from labs.support import paths


class Commands(NamedTuple):
    """Makes the commands for one output folder. Print nothing after a command on the same line."""

    out: Path
    has_sandbox: bool = True
    """If this call runs without the sandbox, the machine may have none. So the next call must do without, too."""

    def regrade(self, options: str = "") -> str:
        """Return a `lab regrade` with these options."""
        return self._line("regrade", self._folder, options)

    def go_on(self) -> str:
        """Return the command that runs the tests which are still missing."""
        return self._line("grade", "--out", self._folder)

    @property
    def _folder(self) -> str:
        folder = paths.short(self.out)
        return shlex.quote(f"./{folder}" if folder.startswith("-") else folder)

    def _line(self, *words: str) -> str:
        line = " ".join(word for word in (paths.command(), *words) if word)
        return line if self.has_sandbox else f"{line} --no-sandbox"
