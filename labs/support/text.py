"""Format values for failure messages: strings in double quotes, and only the important part of long ones."""

import os
import re
from typing import Final

import msgspec

SHOWN: Final = 160
"""The maximum number of characters of a value that are shown."""
LONGEST: Final = 10_000
"""Longer texts are shortened to this many characters."""
MAX_PARAMS: Final = 16_000
"""If the parameters of a request are longer, in bytes, only their length is shown."""
BEFORE: Final = 40
"""How many characters are shown before the first difference between two values."""


_UNPRINTABLE: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
"""Characters that must be escaped. Control characters can move the cursor, change a terminal's title, or reverse the
direction of text. Surrogates cannot be written to a file as UTF-8."""


def printable(text: str) -> str:
    """Escape all characters that could control a terminal, except line ends and tabs."""
    return _UNPRINTABLE.sub(lambda match: ascii(match[0])[1:-1], text)  # the slice removes the quotes


def shortened(text: str, most: int = LONGEST) -> str:
    """Remove the middle of a text that is too long."""
    if len(text) <= most:
        return text
    gap = "\n…\n"
    half = (most - len(gap)) // 2
    return text[:half] + gap + text[-half:]


def visible(text: str) -> str:
    """Escape all unprintable characters, including line ends, so that a text from others cannot control a terminal."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else char.encode("unicode_escape").decode() for char in text)


def readable(name: str) -> str:
    """Return a file name as one line of text. If it is not UTF-8, decode it as Latin-1."""
    raw = os.fsencode(name)
    try:
        text = raw.decode()
    except UnicodeDecodeError:
        text = raw.decode("latin-1")
    return visible(re.sub(r"\s", " ", text))


def shown(value: object, start: int = 0) -> str:
    """Format a value, from character `start` on. Strings are in double quotes. The end of a long value is left out."""
    text = value if isinstance(value, str) else str(value)
    part = shown_part(text, start)
    if not isinstance(value, str):
        return part
    if len(part) < len(text):
        return f'"{part}" ({len(text)} characters)'
    return f'"{part}"'


def counted(number: int, thing: str) -> str:
    """Return a number with its noun, as in "1 test" and "2 histories"."""
    noun = thing if number == 1 else _plural(thing)
    return f"{number:,} {noun}"


def _plural(noun: str) -> str:
    if noun.endswith("s"):
        return noun + "es"
    return re.sub("(?<![aeiou])y$", "ie", noun) + "s"  # "histories", but "keys"


def shown_part(text: str, start: int = 0) -> str:
    """Return the part of `text` that begins at `start`. Leave out the end if it is too long."""
    end = start + SHOWN
    part = text[start:end]
    if start > 0:
        part = "…" + part
    if end < len(text):
        part += "…"
    return part


def params_text(params: bytes | msgspec.Raw) -> str:
    """Format the encoded parameters of any request, as in `"k", 3`."""
    size = len(memoryview(params))
    if size > MAX_PARAMS:
        return f"{size} bytes"
    try:
        values = msgspec.msgpack.decode(params)
        fields = values if isinstance(values, list) else [values]
        return shown_part(", ".join(shown(field) if isinstance(field, str) else f"{field}" for field in fields))
    except (msgspec.DecodeError, RecursionError, ValueError, TypeError):  # for example, a date after the year 9999
        return f"{size} bytes"


def contrast(actual: object, expected: object) -> tuple[str, str]:
    """Format two different values. If they are long strings, show the part where the difference begins."""
    start = _start_of_contrast(actual, expected)
    return shown(actual, start), shown(expected, start)


def differing_parts(actual: object, expected: object) -> list[str]:
    """Return the part of each value that `contrast` shows. A value that is not a string is left out."""
    start = _start_of_contrast(actual, expected)
    return [value[start : start + SHOWN] for value in (actual, expected) if isinstance(value, str)]


def _start_of_contrast(actual: object, expected: object) -> int:
    if isinstance(actual, str) and isinstance(expected, str) and max(len(actual), len(expected)) > SHOWN:
        return max(0, first_difference(actual, expected) - BEFORE)
    return 0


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
