"""Replace parts of a page in Markdown.

All changes are found in the original text, so their order does not matter. Where one change lies inside another, the
outer one counts. A table that has lost all its rows is removed. Each paragraph that has changed is wrapped again.
"""

import re
import textwrap
from collections.abc import Iterable
from typing import Final, NamedTuple

WRAP_WIDTH: Final = 130
_CHANGE_MARKER: Final = "\0"
"""Marks the place of a change until its paragraph is wrapped."""
_BULLET: Final = r" *(?:[-*]|\d+\.) "
_OWN_LINE: Final = r" *(?:[|#]|</?details|<summary)"
"""The start of a line that is never wrapped: a row of a table, a heading, or a tag of a hint."""
_PARAGRAPH: Final = re.compile(rf"^({_BULLET}| *)(\S.*(?:\n(?!{_BULLET}|{_OWN_LINE}) *\S.*)*)", re.MULTILINE)
"""A paragraph, an item of a list or a row of a table: its bullet or indentation, and its text."""
_EMPTIED_TABLE: Final = re.compile(
    rf"^ *\|.*\n *\|[-:| ]+(?:\n *{_CHANGE_MARKER}[ {_CHANGE_MARKER}]*$)+(?!\n *[|{_CHANGE_MARKER}])", re.MULTILINE
)
"""The head of a table, and the places of all its rows."""
_CODE_BLOCK: Final = re.compile(r"(^ *```.*?^ *```)", re.MULTILINE | re.DOTALL)


class Replacement(NamedTuple):
    """New text for the characters from `start` to `end`."""

    start: int
    end: int
    new: str


def apply(text: str, changes: Iterable[Replacement]) -> str:
    """Return the text with these changes. Of two changes of the same place, the first one counts."""
    parts = []
    position = 0
    for change in sorted(changes, key=lambda change: (change.start, -change.end)):
        if change.start >= position:
            parts += [text[position : change.start], _marked(change.new)]
            position = change.end
    if not parts:
        return text
    changed = _EMPTIED_TABLE.sub(_CHANGE_MARKER, "".join(parts) + text[position:])
    # Remove the lines that a change has emptied.
    changed = re.sub(
        rf"^[ {_CHANGE_MARKER}]*{_CHANGE_MARKER}[ {_CHANGE_MARKER}]*(\n|\Z)", "", changed, flags=re.MULTILINE
    )
    pieces = _CODE_BLOCK.split(changed)  # text and code in turn
    for number in range(0, len(pieces), 2):
        wrapped = _PARAGRAPH.sub(_wrapped, pieces[number])
        pieces[number] = re.sub(r"\n{3,}(?=\S|\Z)", "\n\n", wrapped)  # at most one empty line in a row
    return "".join(pieces).replace(_CHANGE_MARKER, "")


def _marked(new: str) -> str:
    """Add `_CHANGE_MARKER` to the end of each line of a new text, so that a bullet at the start is still found."""
    if not new:
        return _CHANGE_MARKER
    return "\n".join(line + _CHANGE_MARKER if line else line for line in new.split("\n"))


def _wrapped(paragraph: re.Match[str]) -> str:
    if _CHANGE_MARKER not in paragraph[0]:
        return paragraph[0]
    bullet = paragraph[1]
    words = " ".join(paragraph[2].replace(_CHANGE_MARKER, "").split())
    if re.match(_OWN_LINE, words):
        return bullet + words
    indent = " " * len(bullet)
    return textwrap.fill(
        words,
        WRAP_WIDTH,
        initial_indent=bullet,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
