"""The guides of a handout, with the commands as students type them there."""

import re
from pathlib import Path
from typing import Final

from labs.support.files import glob_files

GUIDE_PATTERNS: Final = ("docs/students/*.md", "docs/anyone/histories.md", "docs/authors/reference.md")
"""The guides that students get.

Students write tests, too, so they get the reference for authors. They do not get `store.md`, which needs our solutions.
"""
_CHECKOUT_ONLY: Final = re.compile(r"<!-- not in a handout -->\n.*?<!-- end -->\n\n?", re.DOTALL)
_SUBMISSION_OPTION: Final = " --submission mine"
_COMMAND: Final = re.compile(
    r"(?<=lab )(?P<before>[^`#\n]*)"
    rf"{_SUBMISSION_OPTION}(?![\w/-])"  # not a longer path, such as mine/lab1
    r"(?P<after>[^`#\n]*)(?P<comment>#?)"
)
"""Matches the arguments of a `lab` command that has `_SUBMISSION_OPTION`.

In "lab test --submission mine lab1 # a remark", `before` is "test", `after` is " lab1 ", and `comment` is "#".
"""


def add_guides(project: Path, folder: Path) -> None:
    """Write the guides from the folder `project` into a handout."""
    for name, page in glob_files(project, GUIDE_PATTERNS).items():
        target = folder / name
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(for_handout(page.read_text(encoding="utf-8")), encoding="utf-8")


def for_handout(text: str) -> str:
    """Remove the passages about a checkout, and `--submission mine`, which is the default in a handout."""

    def shortened(command: re.Match[str]) -> str:
        before, after, comment = command.group("before", "after", "comment")
        if comment:
            return before + after + " " * len(_SUBMISSION_OPTION) + comment  # the comment stays in its column
        return before + after

    return _COMMAND.sub(shortened, _CHECKOUT_ONLY.sub("", text))
