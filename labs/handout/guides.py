"""The guides of a handout, with their index, and with the commands as students type them there."""

import re
from collections.abc import Collection
from pathlib import Path
from typing import Final

from labs.support.files import copy, glob_files

GUIDE_PATTERNS: Final = (
    "docs/students/*.md",
    "docs/languages/*.md",
    *(f"docs/reference/{name}.md" for name in ("testing", "api-common", "api-tests", "glossary")),
)
"""The pages that students get."""
INDEX: Final = Path("docs/README.md")
_CHECKOUT_ONLY: Final = re.compile(r"<!-- not in a handout -->\n.*?<!-- end -->\n\n?|<!-- scene: \S+ -->\n", re.DOTALL)
"""Matches a passage for readers of a checkout, or a comment for the test of a page."""
_SUBMISSION_OPTION: Final = re.compile(r"(?<=lab )([^`\n]*) --submission mine(?![\w/-])")
"""Matches a `lab` command up to this option, but not with a longer path such as mine/lab1."""
_PICTURE: Final = re.compile(r"\.\./pictures/[\w.-]+\.(?:svg|png|jpg)")
_ENTRY: Final = re.compile(r"^- \[.+?\]\((.+?)\).*\n", re.MULTILINE)
"""Matches a line of the index. The group is the page's path."""


def add_guides(project: Path, folder: Path) -> None:
    """Write the guides and their pictures from the folder `project` into a handout."""
    pages = glob_files(project, GUIDE_PATTERNS)
    for name, page in pages.items():
        target = folder / name
        target.parent.mkdir(parents=True, exist_ok=True)
        text = for_handout(page.read_text(encoding="utf-8"))
        target.write_text(text, encoding="utf-8")
        for picture in _PICTURE.findall(text):
            copy(page.parent / picture, target.parent / picture)
    (folder / INDEX).write_text(_index_of(pages, (project / INDEX).read_text(encoding="utf-8")), encoding="utf-8")


def for_handout(text: str) -> str:
    """Remove the passages about a checkout, and `--submission mine`, which is the default in a handout."""
    return _SUBMISSION_OPTION.sub(r"\1", _CHECKOUT_ONLY.sub("", text))


def _index_of(pages: Collection[Path], whole_index: str) -> str:
    """Return the manual's index with only these pages, and without the sections that are then empty."""
    text = _ENTRY.sub(lambda entry: entry[0] if INDEX.parent / entry[1] in pages else "", whole_index)
    introduction, *sections = text.split("\n## ")
    return "\n## ".join([introduction, *filter(_ENTRY.search, sections)])
