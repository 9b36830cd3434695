"""Shorten a message, and keep the parts that matter: disputed values, and differences from the messages around it."""

import re
from collections.abc import Collection, Sequence
from typing import Any, Final, NamedTuple

from labs.support.text import first_difference
from labs.traces.event_text import NamedMessage, format_value
from labs.traces.message_bodies import is_truncated

MAX_STATUS_LENGTH: Final = 16
"""A longer string is not taken for a status such as "ErrWrongGroup"."""
OMITTED: Final = {"hex": ""}
"""Put this in place of a value to show it as "…". It has the form of encoded data, which is shown that way."""
MAX_DIFFERING_FIELDS: Final = 2
"""Two messages of one type are similar if they differ in at most this many fields, or in at most half of them."""
VERB_FIELDS: Final = ("op", "kind", "type", "err", "error", "status")
"""The usual names of the fields that say what a request is, and whether it has succeeded."""
MIN_RANDOM_ID: Final = 10**11
"""A number of this size or more is taken to be a random id, and not a counter."""

_ENCODED_DATA: Final = re.compile(r'\{"hex":"[^"]*"\}')
_STRING_OR_TIGHT_COMMA: Final = re.compile(r'("(?:[^"\\]|\\.)*")|,(?! )')
"""A string in quotes (group 1), or a comma that no space follows."""
_LONG_NUMBER: Final = re.compile(r'(?<![\w".])(?=\d{12})\d+?(\d{3}(?:000)*)(?![\d.])')
"""A number with 12 digits or more. Group 1 is its end: three digits, and any groups of `000` after them."""
_LONG_NUMBER_AS_KEY: Final = re.compile(r'"(?=\d{12})\d+?(\d{3}(?:000)*)":')
"""The same for the key of a table, such as a table of clients."""
_REPEATED_NUMBER: Final = re.compile(r"(?<=[\[ ])(-?\d+)(?:, \1(?![\w.])){4,}")
"""The same number (group 1) five times or more in a list."""


class Detail(NamedTuple):
    """How much a line says about its messages."""

    request_share: float = 1.0
    reply_share: float = 1.0
    """The part of its usual room that a request or a reply gets."""
    text_length: int = 44
    """If a text has more characters than this, its middle is left out."""
    is_terse: bool = False
    """Whether a line uses fewer words for delays and repeats, and omits the end of a hold that nothing overtakes."""
    has_numbers: bool = True
    """Whether a record keeps its numbers, words and inner records, even if nothing else makes them matter."""
    has_values: bool = True
    """Whether a message shows where it has the key and the values in dispute. Its differences always stay."""
    rivals: tuple[str, ...] = ()
    """The values that the failure is about. A long text shows where it differs from them."""


FULL: Final = Detail()
DETAILS: Final = (
    FULL,
    Detail(0.6, 0.8),
    Detail(0.45, 0.8, 32),
    Detail(0.3, 0.8, 28),
    Detail(0, 0.8, 24),
    Detail(0, 0.5, 24),
    Detail(0, 0.3, 20),
    Detail(0, 0.5, 20, is_terse=True),
    Detail(0, 0, 20, is_terse=True),
    Detail(0.3, 0.5, 20, is_terse=True, has_numbers=False),
    Detail(0.15, 0.3, 20, is_terse=True, has_numbers=False),
    Detail(0, 0, 14, is_terse=True, has_numbers=False),
    Detail(0, 0, 14, is_terse=True, has_numbers=False, has_values=False),
)
"""A line is written with each of these. The terminal shows the first version that fits."""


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
    value: Any,
    max_length: float,
    wanted: Sequence[str] = (),
    others: Sequence[Any] = (),
    known: str | None = None,
    detail: Detail = FULL,
) -> str:
    """Format a value in about `max_length` characters.

    A part is always kept if it contains one of the `wanted` texts, or if it differs from the same part of the similar
    values in `others`. The remaining parts are added while they fit, single values first. A field that equals `known`,
    such as the sender's name, is added last.
    """
    text, parts = _compact(value), parts_of(value)
    is_ambiguous = "…" in text and any(other != value and _compact(other) == text for other in others)
    if is_ambiguous and is_id(value):
        return str(value)
    if len(text) <= max_length and not is_ambiguous:
        return text
    if not parts:
        return _excerpt(text, [_compact(other) for other in (*others, *detail.rivals)], wanted, detail.text_length)
    needed = _needed(value, wanted, others, detail)
    opening, closing = (f"{value.name}(", ")") if isinstance(value, NamedMessage) else (text[0], text[-1])
    rest = [key for key in parts if key not in needed]
    if not isinstance(value, list):
        rest.sort(key=lambda key: (parts[key] == known, bool(parts_of(parts[key]))))
    if isinstance(value, NamedMessage) and detail.has_numbers:  # they are often a ballot, an instance or a view
        needed = {key: [] for key in parts if isinstance(key, str) and is_count(parts[key])} | needed
    if isinstance(value, NamedMessage) and len(parts) == 1 and detail.has_numbers:
        needed = {key: [] for key in parts} | needed
    room = max_length - len(opening)
    kept: dict[Any, str] = {}
    for key in dict.fromkeys([*needed, *rest]):
        label = _label(value, key)
        part = label + shortened(parts[key], room - len(label), wanted, needed.get(key, ()), known, detail)
        if key not in needed and len(part) > room:
            break
        kept[key] = part
        room -= len(part) + len(", ")
    short = opening + ", ".join(_with_gaps(parts, kept)) + closing
    return short if is_ambiguous or len(short) < len(text) else text


def _label(value: Any, key: Any) -> str:
    """Return the text before a part: `"key":` in a table, `name=` for a named field, and otherwise nothing."""
    if isinstance(value, dict):
        return _with_short_keys(f"{format_value(key)}:")
    return f"{key}=" if isinstance(key, str) else ""


def _with_gaps(parts: dict[Any, Any], kept: dict[Any, str]) -> list[str]:
    """Return the texts of the kept parts in their order, with "…" for the parts that are left out.

    In a list, each gap gets a "…". If the parts have names, there is one "…" at the end.
    """
    if all(isinstance(key, int) for key in parts):
        gap_starts = {at for at in parts if at not in kept and (at == 0 or at - 1 in kept)}
        return [kept.get(at, "…") for at in parts if at in kept or at in gap_starts]
    shown = [kept[key] for key in parts if key in kept]
    if len(kept) < len(parts):
        shown.append("…")
    return shown


def _needed(value: Any, wanted: Sequence[str], others: Sequence[Any], detail: Detail) -> dict[Any, list[Any]]:
    """Return the keys of the parts that must be shown. For each key, list the differing values of the `others`."""
    parts = parts_of(value)
    is_record = isinstance(value, NamedMessage)
    needed: dict[Any, list[Any]] = {}
    if _has_fields(value):
        needed = {key: [] for key, part in parts.items() if _is_always_kept(key, part, detail)}
    for key in _keys_with(wanted, parts)[:MAX_DIFFERING_FIELDS]:
        needed[key] = []
    for other in others:
        if type(other) is not type(value) or (is_record and other.name != value.name):
            continue
        for key in _telling_differences(value, other, needed):
            needed.setdefault(key, []).append(parts_of(other).get(key))
    return needed


def _is_always_kept(key: Any, part: Any, detail: Detail) -> bool:
    if detail.has_numbers:
        return is_status(part) or isinstance(part, NamedMessage)
    return isinstance(part, bool) or (is_status(part) and str(key).lower() in VERB_FIELDS)


def _telling_differences(value: Any, other: Any, needed: Collection[Any]) -> list[Any]:
    """Return the keys of the parts in which a value differs from a similar one. If it is not similar, one is enough."""
    parts, other_parts = parts_of(value), parts_of(other)
    different = [key for key in parts if key not in other_parts or other_parts[key] != parts[key]]
    if not different:
        return []
    if len(different) <= max(MAX_DIFFERING_FIELDS, len(parts) // 2) and _has_fields(value):
        return different
    first = next(iter(parts))
    if isinstance(value, NamedMessage) and first in different and is_count(parts[first]):
        return [first]  # in another term or instance, it is no surprise that more differs
    if len(different) <= MAX_DIFFERING_FIELDS and isinstance(value, dict):
        return different
    already_needed = [key for key in different if key in needed]
    return [already_needed[0] if already_needed else different[0]]


def _has_fields(value: Any) -> bool:
    """Whether a value is a record or a struct of Go, and no list or table."""
    return isinstance(value, NamedMessage) or all(_is_field_of_go(str(key)) for key in parts_of(value))


def _is_field_of_go(name: str) -> bool:
    """Whether a name looks like an exported field of a Go struct, which begins with a capital letter."""
    return len(name) > 1 and name[0].isupper()


def _keys_with(wanted: Sequence[str], parts: dict[Any, Any]) -> list[Any]:
    """For each wanted text, return the key of the first part that has it, if there is one."""
    if not wanted:
        return []
    texts = {key: f"{format_value(key)} {format_value(part)}" for key, part in parts.items()}
    keys = []
    for text in wanted:
        matching = [key for key in parts if text in texts[key]]
        if matching:
            keys.append(matching[0])
    return keys


def _excerpt(text: str, others: Sequence[str], wanted: Sequence[str], length: int) -> str:
    """Keep about `length` characters of a text: around the first `wanted` one, or where it differs, or at its ends."""
    if len(text) <= length:
        return text
    half = length // 2
    value = wanted[0].strip('"') if wanted else ""
    place = text.rfind(value)
    if 1 < len(value) <= half and place >= half:  # a single character would be found anywhere
        rest = text[place - half // 2 :]
        return f'"…{rest}' if len(rest) <= length else f'"…{rest[:length]}…"'
    recorded, mark = _without_mark(text)
    differs_at = max((_place_of_difference(recorded, other) for other in others), default=0)
    if half <= differs_at < len(text) - half:
        start = differs_at - half // 4
        return f"{text[: half // 2]}…{recorded[start : start + half]}{mark or '…' + text[-1]}"
    if mark:
        return recorded[: max(half, length - len(mark))] + mark
    return f"{text[:half]}…{text[-half:]}"


def _without_mark(text: str) -> tuple[str, str]:
    """Split a text that the trace has cut into its beginning and the mark with its length. Other texts have no mark."""
    end = text.rindex("…") if is_truncated(text.strip('"')) else len(text)
    return text[:end], text[end:]


def _place_of_difference(text: str, other: str) -> int:
    """Return the index at which two texts begin to differ. 0 if they are the same as far as the trace has them."""
    other, _ = _without_mark(other)
    return 0 if text.startswith(other) or other.startswith(text) else first_difference(text, other)


def is_count(value: Any) -> bool:
    """Whether a value is a number, but no id."""
    return type(value) is int and not is_id(value)


def is_id(value: Any) -> bool:
    """Whether a number is so large that it is probably random, such as the id of a client."""
    return type(value) is int and abs(value) >= MIN_RANDOM_ID


def _compact(value: Any) -> str:
    """Write a value without encoded data, with only the end of a long id, and with a count for a repeated number."""
    text = _ENCODED_DATA.sub("…", format_value(value))
    text = _STRING_OR_TIGHT_COMMA.sub(lambda match: match[1] or ", ", text)  # so that rows can break after a comma
    text = _with_short_keys(_LONG_NUMBER.sub(r"…\1", text))
    return _REPEATED_NUMBER.sub(_with_count, text)


def _with_short_keys(text: str) -> str:
    return _LONG_NUMBER_AS_KEY.sub(r'"…\1":', text)


def _with_count(repeated: re.Match[str]) -> str:
    times = repeated[0].count(",") + 1
    return f"{repeated[1]} ({times} times)"


def is_status(value: Any) -> bool:
    """Whether a value may mean yes or no, such as `false` or "ErrWrongGroup", or is an empty table."""
    is_word = isinstance(value, str) and value.replace("_", "").isalpha() and 1 < len(value) <= MAX_STATUS_LENGTH
    return is_word or isinstance(value, bool) or value == {}
