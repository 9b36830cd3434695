"""One assignment for both languages: its source marks the parts that are for only one (docs/authors/assignment.md)."""

import re
from typing import Final, Literal

from labs.support.markdown import Replacement, apply

Language = Literal["python", "go"]
LANGUAGES: Final[tuple[Language, ...]] = ("python", "go")

_CODE: Final = r"`[^`]*`"
_PHRASE: Final = re.compile(rf"\[(Python|Go):\s+((?:{_CODE}|\[(?:{_CODE}|[^][`])*]|[^][`])*)](?!\()")
"""Matches `[Go: some words]`, unless it is the text of a link. The words may contain code and links."""
_SPACE: Final = r" *(?:\r?\n *)?"
"""White space within a paragraph."""
_PHRASES: Final = re.compile(
    rf"(?P<before>^ *[-*] |{_SPACE}){_PHRASE.pattern}(?:{_SPACE}{_PHRASE.pattern})*", re.MULTILINE
)
_BLOCK: Final = re.compile(r"^(<!-- only (Python|Go) -->).*?^(<!-- end -->)", re.MULTILINE | re.DOTALL)
_WHOLE_PAGE: Final = re.compile(r"^<!-- This page is only for (Python|Go)\. -->", re.MULTILINE)


def in_language(text: str, language: Language) -> str:
    """Return a page for students of one language, or "" if the whole page is for the other."""
    changes = []
    for mark in _WHOLE_PAGE.finditer(text):
        if mark[1].lower() != language:
            return ""
        changes.append(Replacement(*mark.span(), ""))
    for block in _BLOCK.finditer(text):
        removed = [block.span(1), block.span(3)] if block[2].lower() == language else [block.span()]
        changes += [Replacement(*span, "") for span in removed]
    changes += [_chosen(phrases, language) for phrases in _PHRASES.finditer(text)]
    return apply(text, changes)


def _chosen(phrases: re.Match[str], language: Language) -> Replacement:
    """Return the change that leaves only those of some adjacent phrases that are for this language."""
    words = " ".join(words for label, words in _PHRASE.findall(phrases[0]) if label.lower() == language)
    after = phrases.string[phrases.end() :]
    is_whole_item = phrases["before"].strip() and re.match(r"\s*\Z|\r?\n(?! +\S)", after)
    if not words and (is_whole_item or re.match(r"[.,;:)]", after)):
        return Replacement(*phrases.span(), "")
    return Replacement(phrases.end("before"), phrases.end(), words)
