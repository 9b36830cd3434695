"""Format values for failure messages: strings in double quotes, and only the important part of long ones."""

import os
import re
from typing import Final

import msgspec

from labs.support.moved_names import add_old_names

MAX_VALUE_LENGTH: Final = 160
"""The maximum number of characters of a value that are shown."""
MAX_TEXT_LENGTH: Final = 10_000
"""Longer texts are shortened to this many characters."""
MAX_PARAMS_BYTES: Final = 16_000
"""If the parameters of a request are longer, in bytes, only their length is shown."""
MAX_UNTRUNCATED_LENGTH: Final = 80
"""Two values that are compared are shown whole, unless one has more characters than this."""
CONTEXT_BEFORE: Final = 16
CONTEXT_AFTER: Final = 24
"""How many characters of longer values are shown before their first difference, and from there on."""


_UNPRINTABLE: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
"""Characters that must be escaped. Control characters can move the cursor, change a terminal's title, or reverse the
direction of text. Surrogates cannot be written to a file as UTF-8."""


def printable(text: str) -> str:
    """Escape all characters that could control a terminal, except line endings and tabs."""
    return _UNPRINTABLE.sub(lambda match: ascii(match[0])[1:-1], text)  # the slice removes the quotes


def truncate_middle(text: str, most: int = MAX_TEXT_LENGTH) -> str:
    """Remove the middle of a text that is too long."""
    if len(text) <= most:
        return text
    gap = "\n…\n"
    half = (most - len(gap)) // 2
    return text[:half] + gap + text[-half:]


def harmless(text: str, most: int = MAX_TEXT_LENGTH) -> str:
    """Shorten and escape a text that a server may have written."""
    escaped = printable(truncate_middle(text, most))
    return truncate_middle(escaped, most)  # again, because escaping makes a text up to six times as long


def printable_line(text: str) -> str:
    """Escape all unprintable characters, including line endings, so that untrusted text cannot control a terminal."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else char.encode("unicode_escape").decode() for char in text)


def printable_filename(name: str) -> str:
    """Return a file name as one line of text. If it is not UTF-8, decode it as Latin-1."""
    raw = os.fsencode(name)
    try:
        text = raw.decode()
    except UnicodeDecodeError:
        text = raw.decode("latin-1")
    return printable_line(re.sub(r"\s", " ", text))


def shown(value: object, start: int = 0) -> str:
    """Format a value, from character `start` on. Strings are in double quotes. The end of a long value is left out."""
    text = value if isinstance(value, str) else str(value)
    part = shown_part(text, start)
    if not isinstance(value, str):
        return part
    if len(part) < len(text):
        return f'"{part}" ({len(text)} characters)'
    return f'"{part}"'


def pluralize(number: int, thing: str) -> str:
    """Return a number with its noun, as in "1 test" and "2 histories"."""
    noun = thing if number == 1 else _plural(thing)
    return f"{number:,} {noun}"


def _plural(noun: str) -> str:
    if noun.endswith("s"):
        return noun + "es"
    return re.sub("(?<![aeiou])y$", "ie", noun) + "s"  # "histories", but "keys"


def shown_part(text: str, start: int = 0) -> str:
    """Return the part of `text` that begins at `start`. Leave out the end if it is too long."""
    end = start + MAX_VALUE_LENGTH
    part = text[start:end]
    if start > 0:
        part = "…" + part
    if end < len(text):
        part += "…"
    return part


def params_text(params: bytes | msgspec.Raw) -> str:
    """Format the encoded parameters of any request, as in `"k", 3`."""
    size = len(memoryview(params))
    if size > MAX_PARAMS_BYTES:
        return f"{size} bytes"
    try:
        values = msgspec.msgpack.decode(params)
        fields = values if isinstance(values, list) else [values]
        return shown_part(", ".join(shown(field) if isinstance(field, str) else f"{field}" for field in fields))
    except msgspec.DecodeError, RecursionError, ValueError, TypeError:  # for example, a date after the year 9999
        return f"{size} bytes"


def contrast(actual: object, expected: object) -> tuple[str, str]:
    """Format two different values. If they are long, show the part where the difference begins."""
    if not is_truncated(actual, expected):
        return shown(actual), shown(expected)
    if isinstance(actual, list) and isinstance(expected, list):
        return _items_around(actual, expected), _items_around(expected, actual)
    return _text_around(actual, expected), _text_around(expected, actual)


def is_truncated(actual: object, expected: object) -> bool:
    """Return whether these values are so long that `contrast` shows only a part."""
    # A part of a record is hard to read.
    longest = MAX_UNTRUNCATED_LENGTH if isinstance(actual, str | list) else MAX_VALUE_LENGTH
    return max(len(str(actual)), len(str(expected))) > longest


def differing_parts(actual: object, expected: object) -> list[str]:
    """Return the part of each string that `contrast` shows. Of two lists, take the first items that differ."""
    if isinstance(actual, list) and isinstance(expected, list):
        index = _first_different_item(actual, expected)
        return [item for item in (*actual[index : index + 1], *expected[index : index + 1]) if isinstance(item, str)]
    part = _window(actual, expected) if is_truncated(actual, expected) else slice(None)
    return [value[part] for value in (actual, expected) if isinstance(value, str)]


def _window(one: object, other: object) -> slice:
    place = first_difference(str(one), str(other))
    return slice(max(0, place - CONTEXT_BEFORE), place + CONTEXT_AFTER)


def _text_around(value: object, other: object) -> str:
    """Format the characters of a value around its first difference from another."""
    text, window = str(value), _window(value, other)
    part = ("…" if window.start else "") + text[window] + ("…" if window.stop < len(text) else "")
    if not isinstance(value, str):
        return part
    return f'"{part}"' if part == text else f'"{part}" ({len(text)} characters)'


def _items_around(items: list[object], others: list[object]) -> str:
    """Format the item at which a list begins to differ from another."""
    index = _first_different_item(items, others)
    length = pluralize(len(items), "item")
    if index == len(items):
        return f"only {length}" if items else "[]"
    item = contrast(items[index], others[index])[0] if index < len(others) else shown(items[index])
    return f"{length} with {item} at index {index}"


def _first_different_item(one: list[object], other: list[object]) -> int:
    common = min(len(one), len(other))
    return next((index for index in range(common) if one[index] != other[index]), common)


def first_difference(one: str, other: str) -> int:
    """Return the index of the first character that differs, by a binary search for the longest common prefix."""
    low, high = 0, min(len(one), len(other))
    while low < high:
        middle = (low + high + 1) // 2
        if one[:middle] == other[:middle]:
            low = middle
        else:
            high = middle - 1
    return low


add_old_names(globals())
