"""A lab's tables of mistakes: small changes of its solution, each with the tests that must notice it."""

import re
import runpy
import shutil
from dataclasses import dataclass
from pathlib import Path
from textwrap import dedent, indent
from typing import Any, Literal, NamedTuple

from labs.course.course_model import Course
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files
from labs.support.moved_names import add_old_names

DetectionFrequency = Literal["always", "sometimes", "never", ""]
"""How often the tests of MIT 6.824 (2015) notice a kind of mistake, measured or estimated. "" means unknown."""


class MistakeKind(NamedTuple):
    """A kind of mistake that a solution can have."""

    what: str
    """The mistake, in a few words."""
    in_2015: DetectionFrequency
    """Whether the tests of MIT 6.824 (2015) notice it: "always", "sometimes", "never", or "" if this is unknown."""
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
        old = dedent(self.old).strip("\n")
        new = dedent(self.new).strip("\n")
        if not old:
            return f"{text}\n{new}\n"
        # The first line may have any indentation. The other lines must begin with the same one.
        pattern = "\n".join(rf"(?P=indent){re.escape(line)}" if line else "" for line in old.split("\n"))
        pattern = pattern.replace("(?P=indent)", "^(?P<indent> *)", 1) + "$"
        matches = list(re.finditer(pattern, text, re.MULTILINE))
        if len(matches) != 1:
            raise ValueError(f"{self.file} holds this {len(matches)} times, expected once, as whole lines:\n{old}")
        match = matches[0]
        return text[: match.start()] + indent(new, match["indent"]) + text[match.end() :]


@dataclass(frozen=True, slots=True)
class Mistake:
    """A mistake that a student could make."""

    student_bug: str
    """The kind of the mistake, such as VS1 or PX5, from the `KINDS` of a table, or "" if no kind fits."""
    name: str
    why: str
    """The consequence of the mistake."""
    edits: tuple[Edit, ...]
    """The changes of the code. Most mistakes need one. If two parts of the reference prevent the mistake, both must be
    changed."""
    caught_by: tuple[str, ...]
    """Graded tests of the same lab, as `TEST` or `SUITE::TEST`. Each of them must fail with at least one seed."""

    @property
    def suite(self) -> str:
        """The service that contains the mistake. If there are several, it is the service of the first edit."""
        return Path(self.edits[0].file).parts[0]


def load(table: Path) -> list[Mistake]:
    """Load the list `MISTAKES` from the file of a table. Raises `BadUsage`."""
    mistakes = read_table(table).get("MISTAKES", [])
    if not isinstance(mistakes, list | tuple) or not all(isinstance(each, Mistake) for each in mistakes):
        raise BadUsage(f"MISTAKES in {table} must be a list of Mistake")
    for each in mistakes:
        if isinstance(each.caught_by, str) or isinstance(each.edits, Edit):
            raise BadUsage(f"{table}, {each.name!r}: the edits and the tests must be tuples. Add a comma, as in (x,)")
    return list(mistakes)


def tables(course: Course, folder: Path | None = None) -> dict[str, list[Path]]:
    """Return the files with the tables of each lab: those in its own folder for mistakes, or those in `folder`.

    In `folder`, the table of a lab is `LAB.py` or `LAB_PART.py`. If the course has only one lab, any name will do.
    """
    if folder is None:
        own_tables = {lab.name: list(glob_files(lab.mistakes, ["*.py"]).values()) for lab in course.labs}
        return {lab: files for lab, files in own_tables.items() if files}
    by_lab: dict[str, list[Path]] = {}
    for file in glob_files(folder, ["*.py"]).values():
        is_table = re.search(b"MISTAKES|FREEDOMS", file.read_bytes())
        names = [lab.name for lab in course.labs if f"{file.stem}_".startswith(f"{lab.name}_")]
        if names:
            by_lab.setdefault(max(names, key=len), []).append(file)
        elif is_table and len(course.main_labs) == 1:
            by_lab.setdefault(course.main_labs[0].name, []).append(file)
    return by_lab


def load_all(course: Course, folder: Path | None = None) -> dict[str, list[Mistake]]:
    """Return the mistakes of each lab, from the files that `tables` finds. Raises `BadUsage`."""
    course.load_modules()
    by_lab = {}
    for lab, files in tables(course, folder).items():
        mistakes = [mistake for file in files for mistake in load(file)]
        if mistakes:
            by_lab[lab] = mistakes
    return by_lab


def load_kinds(course: Course, folder: Path | None = None) -> dict[str, MistakeKind]:
    """Return the `KINDS` of all `tables`, and of a `kinds.py` in `folder`. Raises `BadUsage`."""
    files = [file for lab_files in tables(course, folder).values() for file in lab_files]
    if folder:
        files += folder.glob("kinds.py")
    return {name: kind for file in files for name, kind in read_table(file).get("KINDS", {}).items()}


def read_table(table: Path) -> dict[str, Any]:
    """Run the file of a table, and return its global variables. Raises `BadUsage`."""
    try:
        return runpy.run_path(str(table))
    except Exception as error:  # a table is Python code, so any error is possible
        raise BadUsage(f"the table {table} cannot be read: {error!r}") from error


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


add_old_names(globals())
