"""The folded hints in a page of an assignment (docs/authors/assignment.md).

A hint is a `<details>` element whose summary begins with the word "Hint". It belongs to the stage under whose heading
`## Stage N` it stands.
"""

import re
import textwrap
from collections.abc import Iterable
from typing import Final, NamedTuple

_CODE: Final = re.compile(
    r"^\ufeff?[ \t>]*(?:[-*+] +|\d+\. +)?(?P<fence>`{3,}(?=[^`\n]*$)|~{3,})(?s:.*?)^[ \t>]*(?P=fence)[`~]*[ \t\r]*$"
    r"|(?<![`\\])(?P<ticks>`+)(?!`)(?:.|\n(?![ \t]*(?:\r?\n|<)))*?(?<!`)(?P=ticks)(?!`)",
    re.MULTILINE,
)
"""A fenced block, or code inside a paragraph."""
_TOKEN: Final = re.compile(
    r"(?P<open><details\b[^>]*>)(?:\s*<summary\b[^>]*>\s*(?P<summary>.*?)(?:</summary\s*>|\n\s*\n))?"
    r"|(?P<close></details\s*>)"
    r"|^\ufeff?#{1,2}[ \t]+[*_]*(?:Stage[ \t]+(?P<stage>\d+))?",
    re.MULTILINE | re.DOTALL | re.IGNORECASE,
)
"""The beginning of a `<details>` with its summary, its end, or a heading that ends a stage."""
_FORMATTING: Final = re.compile(r"<[^>]*>|[*`]|\b_+|_+\b")
_HINT_TITLE: Final = re.compile(r"\W*hints?(?![a-z])", re.IGNORECASE)
_ANY_SUMMARY: Final = re.compile(r"<summary\b.{0,300}?</summary", re.DOTALL | re.IGNORECASE)
_LINE_START: Final = re.compile(r"[ \t>]*(?:(?:[-*+]|\d+\.) +)?")
_REST_OF_LINE: Final = re.compile(r"[ \t]*(?:\r?\n|\Z)")
_EMPTY_LINES: Final = re.compile(r"(?:[ \t]*\r?\n)*")


class FoldedHint(NamedTuple):
    """A hint, and its place in the page."""

    title: str
    """The summary as plain text, such as "Hint 1: a question"."""
    body: str
    """Markdown, without the indentation of a list around the hint."""
    stage: int
    """0 if it stands under no stage's heading."""
    start: int
    end: int


class UnclosedHint(ValueError):
    """A hint has no `</details>`, so nobody can tell where it ends."""

    def __init__(self, line: int) -> None:
        super().__init__(f"line {line}: this hint is never closed. End it with </details> before the next stage")


def hints_of_stage(text: str, stage: int) -> list[FoldedHint]:
    """Return the hints of a stage in their order, except those that are empty or never closed."""
    hints, _ = _parse(text)
    return [hint for hint in hints if hint.stage == stage and hint.body]


def without_hints(text: str) -> str:
    """Return a page without its hints. Raises `UnclosedHint`."""
    hints, unclosed = _parse(text)
    if unclosed:
        raise UnclosedHint(line=text.count("\n", 0, unclosed[0]) + 1)
    return _without(text, hints)


def may_have_hint(text: str) -> bool:
    """Whether any summary has the word "hint", even one that `without_hints` does not take for a hint."""
    summaries = _ANY_SUMMARY.findall(text.replace("\0", ""))  # UTF-16 has a zero byte beside each letter
    return any("hint" in summary.lower() for summary in summaries)


def without_empty_hints(text: str) -> str:
    """Return a page without the hints that have only a summary."""
    hints, _ = _parse(text)
    return _without(text, [hint for hint in hints if not hint.body])


def _parse(text: str) -> tuple[list[FoldedHint], list[int]]:
    """Return the outermost hints, and the positions of those that are not closed within their stage."""
    without_code = _CODE.sub(lambda code: "x" * len(code[0]), text)  # all positions stay the same
    hints: list[FoldedHint] = []
    unclosed: list[int] = []
    opened: list[re.Match[str]] = []
    stage = 0
    for token in _TOKEN.finditer(without_code):
        open_hints = [tag.start() for tag in opened if _title(text, tag)]
        if token["open"]:
            opened.append(token)
        elif token["close"]:
            if opened and (hint := _hint(text, opened.pop(), token, stage)):
                hints = [earlier for earlier in hints if earlier.start < hint.start]  # the others are nested in it
                hints.append(hint)
        elif token["stage"]:
            stage = int(token["stage"])
            unclosed += open_hints
            opened.clear()
        elif not open_hints:
            stage = 0
    return hints, unclosed + [tag.start() for tag in opened if _title(text, tag)]


def _title(text: str, opening: re.Match[str]) -> str:
    """Return the summary of a `<details>` if this is a hint, or else ""."""
    summary = text[opening.start("summary") : opening.end("summary")]
    title = " ".join(_FORMATTING.sub("", summary).split())
    return title if _HINT_TITLE.match(title) else ""


def _hint(text: str, opening: re.Match[str], closing: re.Match[str], stage: int) -> FoldedHint | None:
    title = _title(text, opening)
    if not title:
        return None
    body = textwrap.dedent(text[opening.end() : closing.start()].replace("\r\n", "\n")).strip()
    return FoldedHint(title, body, stage, opening.start(), closing.end())


def _without(text: str, hints: Iterable[FoldedHint]) -> str:
    for hint in reversed(list(hints)):
        text = _joined(text[: hint.start], text[hint.end :])
    return text


def _joined(before: str, after: str) -> str:
    """Join the text before and after a hint, without the lines that only the hint has needed."""
    indent = before.rpartition("\n")[2].removeprefix("\ufeff")
    line_end = _REST_OF_LINE.match(after)
    if not line_end or not _LINE_START.fullmatch(indent):  # the hint shares a line with other text
        return before + after
    before, after = before.removesuffix(indent), after[line_end.end() :]
    if not after.strip():
        return re.sub(r"(?<=\n)\s+\Z", "", before)
    if before in ("", "\ufeff") or before.endswith(("\n\n", "\n\r\n")):
        after = _EMPTY_LINES.sub("", after, count=1)
    return before + after
