"""Check that the relative links of all pages lead to files and headings that exist.

Sphinx also checks links (`test_site.py`), but only in the full check, and only on the pages of the site. These tests
run in the quick check, and also cover the pages in `tests/schedules`.
"""

import re
from pathlib import Path
from typing import Final

from tests.commands import ROOT

PATTERNS: Final = ("*.md", "docs/**/*.md", "examples/**/*.md", "lab?_*/*.md", "tests/schedules/*.md")
"""All pages but the README of a handout, whose links tests/handout checks."""


def prose(page: Path) -> str:
    return re.sub(r"(?ms)^```.*?^```$", "", page.read_text())


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"(?m)^#+ (.+)", prose(page))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links(page: Path) -> list[tuple[Path, str]]:
    found = re.findall(r"\]\(([^):#]*)#?([^):]*)\)", re.sub(r"`[^`\n]*`", "", prose(page)))
    return [((page.parent / file).resolve() if file else page, anchor) for file, anchor in found]


def test_all_relative_links_resolve() -> None:
    found = [(page, *link) for pattern in PATTERNS for page in ROOT.glob(pattern) for link in links(page)]
    assert len(found) > 100
    assert not [
        f"{page}: {target}#{anchor}"
        for page, target, anchor in found
        if not target.exists() or (anchor and anchor not in anchors(target))
    ]


def test_the_manual_lists_every_guide() -> None:
    assert not set(ROOT.glob("docs/*/*.md")) - {target for target, _ in links(ROOT / "docs/README.md")}


def test_the_files_that_the_pages_for_contributors_name_exist() -> None:
    text = (ROOT / "ARCHITECTURE.md").read_text() + (ROOT / "CONTRIBUTING.md").read_text()
    paths = re.findall(r"\b(?:labs|tests|common|docs)/[\w/-]+(?:\.\w+)?", text)
    assert paths
    assert not [path for path in paths if not (ROOT / path).exists()]
