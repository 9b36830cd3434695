"""The commands that `lab grade` and `lab regrade` suggest. Each can be typed as it is printed."""

from pathlib import Path
from typing import NamedTuple

from labs.support import paths, shell_words


class CommandBuilder(NamedTuple):
    """Makes the commands for one output folder. Print each at the end of a line, so that it is easy to copy."""

    out: Path
    has_sandbox: bool = True
    """False if the current command runs without the sandbox.

    This machine may have none, so the suggested commands get `--no-sandbox`, too.
    """

    def regrade(self, options: str = "") -> str:
        """Return a `lab regrade` with these options."""
        return self._line("regrade", self._folder, options)

    def resume(self) -> str:
        """Return the command that runs the tests which are still missing."""
        return self._line("grade", "--out", self._folder)

    @property
    def _folder(self) -> str:
        folder = paths.display_path(self.out)
        return shell_words.quote(f"./{folder}" if folder.startswith("-") else folder)

    def _line(self, *words: str) -> str:
        line = " ".join(word for word in (paths.command(), *words) if word)
        return line if self.has_sandbox else f"{line} --no-sandbox"
