"""`lab mistakes`: put known mistakes into copies of the reference solution, and check which graded tests notice them.

* `planting`: The command `lab mistakes`. It measures all mistakes and shows the results.
* `measuring`: Puts one mistake into a copy, and counts how often tests notice it.
* `odds`: Computes how certain a measured rate is.
* `matrix`: The results, as JSON. `matrix_table`, `heatmap` and `document` show them.

Each lab has tables of mistakes (`tests/mistakes/lab*.py`). Language models wrote them (`docs/mistakes.md`). Each
mistake is a small change of the code, with a list of the tests that must notice it.

* Some mistakes appear only with some seeds. Students are asked to run a certain number of seeds, so what counts is the
  probability that these seeds show the mistake.
* Each test starts with a few seeds. It gets more seeds only if these do not show clearly enough how often it notices
  the mistake.
* The same tests also run on the unchanged solution, where none may fail.
* Points come from one run in the sandbox. So with `--sandbox`, a mistake counts as noticed only if a test notices it in
  every run.
"""

import re
import runpy
import shutil
from dataclasses import dataclass
from pathlib import Path
from textwrap import dedent, indent
from typing import Literal, NamedTuple

Caught = Literal["always", "sometimes", "never", ""]
"""How often the tests of MIT 6.824 (2015) notice a kind of mistake, measured or estimated. "" means unknown."""


class MistakeKind(NamedTuple):
    """A kind of mistake that a solution can have."""

    what: str
    in_2015: Caught
    left_out: str = ""
    """The reason why no table has a mistake of this kind. Empty if there is such a mistake."""


class Edit(NamedTuple):
    """A change of one file that replaces whole lines. Their common indentation can be left out."""

    file: str
    """The path inside the lab's package."""
    old: str
    """The lines to replace. They must occur exactly once in the file. With "", `new` is added at the end of the
    file, which need not exist."""
    new: str

    def apply(self, text: str) -> str:
        """Return the text of the file with this change. Raises `ValueError` if `old` does not occur exactly once."""
        old, new = (dedent(lines).strip("\n") for lines in (self.old, self.new))
        if not old:
            return f"{text}\n{new}\n"
        pattern = "\n".join(rf"(?P=indent){re.escape(line)}" if line else "" for line in old.split("\n"))
        pattern = pattern.replace("(?P=indent)", "^(?P<indent> *)", 1) + "$"
        found = list(re.finditer(pattern, text, re.MULTILINE))
        if len(found) != 1:
            raise ValueError(f"{self.file} holds this {len(found)} times, expected once:\n{old}")
        return text[: found[0].start()] + indent(new, found[0]["indent"]) + text[found[0].end() :]


@dataclass(frozen=True, slots=True)
class Mistake:
    """A mistake that a student could make."""

    student_bug: str
    """The kind of the mistake, such as VS1 or PX5, from `tests/mistakes/kinds.py`, or "" if no kind fits."""
    name: str
    why: str
    """The consequence of the mistake."""
    edits: tuple[Edit, ...]
    """The changes of the code. Most mistakes need one. If two parts of the reference prevent the mistake, both must be
    changed."""
    caught_by: tuple[str, ...]
    """Graded tests of the same lab. Each of them must fail with at least one seed."""

    @property
    def suite(self) -> str:
        """The service that contains the mistake. If there are several, it is the service of the first edit."""
        return Path(self.edits[0].file).parts[0]


def load(table: Path) -> list[Mistake]:
    """Load the list `MISTAKES` from the file of a table."""
    mistakes: list[Mistake] = runpy.run_path(str(table))["MISTAKES"]
    return mistakes


def load_all(folder: Path) -> dict[str, list[Mistake]]:
    """Load all tables of mistakes, and return the mistakes by lab.

    The table of a lab is a file such as `lab1.py`, or several files such as `lab3_<part>.py`.
    """
    found: dict[str, list[Mistake]] = {}
    for table in sorted(folder.glob("lab*.py")):
        found.setdefault(table.stem.partition("_")[0], []).extend(load(table))
    return found


def load_kinds(folder: Path) -> dict[str, MistakeKind]:
    """Load `KINDS` from `kinds.py`, or return {} if there is no such file."""
    file = folder / "kinds.py"
    kinds: dict[str, MistakeKind] = runpy.run_path(str(file))["KINDS"] if file.is_file() else {}
    return kinds


def changed_files(mistake: Mistake, package: Path) -> dict[Path, str]:
    """Return the files of a lab's package that the mistake changes, with their new text.

    Raises `ValueError` if an edit does not fit.
    """
    texts: dict[Path, str] = {}
    for edit in mistake.edits:
        file = package / edit.file
        if file not in texts:
            texts[file] = file.read_text() if edit.old or file.exists() else ""
        texts[file] = edit.apply(texts[file])
    return texts


def plant(mistake: Mistake, package: Path, folder: Path) -> None:
    """Copy a lab's package into `folder`, with the mistake. Raises `ValueError` if an edit does not fit."""
    texts = changed_files(mistake, package)
    shutil.copytree(package, folder / package.name, ignore=shutil.ignore_patterns("__pycache__"))
    for file, text in texts.items():
        (folder / file.relative_to(package.parent)).write_text(text)
