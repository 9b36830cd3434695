"""Shorten a message, and keep the parts that matter: disputed values, and differences from the messages around it."""

import re
from collections.abc import Sequence
from functools import lru_cache
from itertools import takewhile
from operator import eq
from typing import Any, Final

from labs.traces.wording import NamedMessage, said

LONGEST_TEXT: Final = 44
"""A longer text loses its middle."""
LONGEST_WORD: Final = 16
OMITTED: Final = {"hex": ""}
"""A value that is written as "…", like all encoded data."""
FEW: Final = 2
"""If two messages differ in at most this many fields, all of them are kept. Otherwise at least one is."""


def parts_of(value: Any) -> dict[Any, Any]:
    """Return the parts of a record, a table or a list, by name or position. Other values have none."""
    match value:
        case NamedMessage(_, fields):
            return fields
        case dict() if set(value) != {"hex"}:
            return value
        case list():
            return dict(enumerate(value))
    return {}


def shortened(
    value: Any, most: int, wanted: Sequence[str] = (), others: Sequence[Any] = (), known: str | None = None
) -> str:
    """Write a value in about `most` characters.

    Parts with a `wanted` text are always kept, and so are parts that tell the value from the `others`. The rest follows
    as far as it fits, single values first. A field whose value is `known`, such as the sender's name, comes last.
    """
    text, parts = _compact(value), parts_of(value)
    if len(text) <= most:
        return text
    if not parts:
        return _excerpt(text, [_compact(other) for other in others])
    needed = _needed(value, wanted, others)
    opening, closing = (f"{value.name}(", ")") if isinstance(value, NamedMessage) else (text[0], text[-1])
    rest = [key for key in parts if key not in needed]
    if not isinstance(value, list):
        rest.sort(key=lambda key: (parts[key] == known, bool(parts_of(parts[key]))))
    if isinstance(value, NamedMessage) and isinstance(first := next(iter(parts)), str) and is_count(parts[first]):
        needed.setdefault(first, [])  # often a term or an instance
    room = most - len(opening)
    kept: dict[Any, str] = {}
    for key in dict.fromkeys([*needed, *rest]):
        label = f"{said(key)}:" if isinstance(value, dict) else f"{key}=" * isinstance(key, str)
        part = label + shortened(parts[key], room - len(label), wanted, needed.get(key, ()), known)
        if key not in needed and len(part) > room:
            break
        kept[key] = part
        room -= len(part) + len(", ")
    if all(isinstance(key, int) for key in parts):
        shown = [kept.get(at, "…") for at in parts if at in kept or at == 0 or at - 1 in kept]
    else:
        shown = [kept[key] for key in parts if key in kept] + ["…"] * (len(kept) < len(parts))
    return opening + ", ".join(shown) + closing


def _needed(value: Any, wanted: Sequence[str], others: Sequence[Any]) -> dict[Any, list[Any]]:
    """Return the parts that must be shown, each with the values from which it must be told."""
    parts = parts_of(value)
    is_record = isinstance(value, NamedMessage)
    has_fields = is_record or all(str(key)[:1].isupper() and len(str(key)) > 1 for key in parts)  # as in a struct of Go
    needed: dict[Any, list[Any]] = {key: [] for key, each in parts.items() if has_fields and is_telling(each)}
    texts = {key: f"{said(key)} {said(each)}" for key, each in parts.items()} if wanted else {}
    having = [key for text in wanted for key in [key for key in parts if text in texts[key]][:1]]
    needed.update((key, []) for key in having[:FEW])
    for other in others:
        if type(other) is not type(value) or (is_record and other.name != value.name):
            continue
        theirs = parts_of(other)
        different = [key for key in parts if key not in theirs or theirs[key] != parts[key]]
        if any(is_count(parts[key]) and key == next(iter(parts)) for key in different) and is_record:
            different = different[:1]  # in another term or instance, it is no surprise that more differs
        if len(different) > FEW or isinstance(value, list):
            different = [key for key in different if key in needed][:1] or different[:1]
        for key in different:
            needed.setdefault(key, []).append(theirs.get(key))
    return needed


def _excerpt(text: str, others: Sequence[str]) -> str:
    """Keep the beginning of a long text, and its end or the place where it differs from the others."""
    if len(text) <= LONGEST_TEXT:
        return text
    half = LONGEST_TEXT // 2
    common = max((len([*takewhile(bool, map(eq, text, other))]) for other in others if other != text), default=0)
    start = min(common if common >= half else len(text), len(text) - half)
    return f"{text[:half]}…{text[start : start + half]}{'…' * (start + half < len(text))}"


def is_count(value: Any) -> bool:
    """Whether a value is a number, but no id."""
    return type(value) is int and not is_id(value)


def is_id(value: Any) -> bool:
    """Whether a number is so large that it is probably random, such as the id of a client."""
    return type(value) is int and abs(value) >= 10**11


def _compact(value: Any) -> str:
    """Write a value without encoded data, with only the end of a long id, and with a count for a repeated number."""
    return _compact_text(said(value))


@lru_cache(maxsize=1024)  # a story is worded again for each line that it tries to add
def _compact_text(text: str) -> str:
    text = re.sub(r'\{"hex":"[^"]*"\}', "…", text)
    text = re.sub(r'("(?:[^"\\]|\\.)*")|,(?! )', lambda found: found[1] or ", ", text)  # so that rows can break there
    text = re.sub(r'(?<![\w".])(?=\d{12})\d+?(\d{3}(?:000)*)(?![\d.])', r"…\1", text)
    return re.sub(
        r"(?<=[\[ ])(-?\d+)(?:, \1(?![\w.])){4,}", lambda run: f"{run[1]} ({run[0].count(',') + 1} times)", text
    )


def is_telling(value: Any) -> bool:
    """Whether a field may mean yes or no, such as `false` or "ErrWrongGroup", or is a table that came empty."""
    is_word = isinstance(value, str) and value.replace("_", "").isalpha() and 1 < len(value) <= LONGEST_WORD
    return is_word or isinstance(value, bool) or value == {}
