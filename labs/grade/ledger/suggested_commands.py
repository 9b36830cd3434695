"""The commands that `lab grade` and `lab regrade` suggest. Each can be typed as it is printed."""

from pathlib import Path
from typing import NamedTuple

from labs.grade.ledger.grades import Answer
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

    def export(self, roster: Path) -> str:
        """Return the command that writes the file to import for this roster."""
        return self._line("grade", "--out", self._folder, "--roster", _word(roster))

    def answer(self, answer: Answer) -> str:
        """Return the command that gives this answer."""
        if answer.table:
            return self.regrade(f"--extensions {_word(self.out / answer.table)}")
        return self.resume() if answer.command == "grade" else self.regrade(answer.options)

    @property
    def _folder(self) -> str:
        return _word(self.out)

    def _line(self, *words: str) -> str:
        line = " ".join(word for word in (paths.command(), *words) if word)
        return line if self.has_sandbox else f"{line} --no-sandbox"


def _word(path: Path) -> str:
    return shell_words.quote(paths.display_path(path))
