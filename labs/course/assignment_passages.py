"""Find the changes to an assignment that remove rules and tests, or replace passages (docs/authors/assignment.md)."""

import re
from collections.abc import Collection

from labs.support.markdown import Replacement


def find(text: str, words: str) -> Replacement | None:
    """Return a change that removes these words. Return None if they do not occur exactly once.

    Line breaks count as spaces, and " … " stands for any text.
    """
    patterns = [_with_any_spaces(part) for part in words.split(" … ")]
    match = re.search(".*?".join(patterns), text, re.DOTALL)
    if match is None or len(re.findall(patterns[0], text)) > 1:
        return None
    return Replacement(match.start(), match.end(), "")


def _with_any_spaces(words: str) -> str:
    """Return a pattern for these words with any white space between them."""
    return r"\s+".join(re.escape(word) for word in words.split())


def without_rule(text: str, rule: str, instead: str = "") -> list[Replacement]:
    """Remove the item `- **B12.** …` with all that is indented below it, and each "(rule B12)".

    If `instead` is given, it takes the item's place, without a number.
    """
    items = re.finditer(rf"^[-*] \*\*{rule}\.\*\*.*(?:\n+ +\S.*)*", text, re.MULTILINE)
    references = re.finditer(rf"\s\(rule\s{rule}\)", text)
    new_item = f"- {instead}" if instead else ""
    changes = [Replacement(item.start(), item.end(), new_item) for item in items]
    changes += [Replacement(reference.start(), reference.end(), "") for reference in references]
    return changes


def without_tests(text: str, titles: Collection[str]) -> list[Replacement]:
    """Remove each row of a table that begins with one of these titles, and each item of a list that only names one."""
    rows = re.finditer(r"^\| *(.+?) *\|.*$", text, re.MULTILINE)
    items = re.finditer(r"""^- (?:Part \w+: )?[*"]?(.+?)[*"]?$""", text, re.MULTILINE)
    return [Replacement(line.start(), line.end(), "") for line in (*rows, *items) if line[1] in titles]
