"""Keys and values that are not strings.

The checker compares only strings. So any other value becomes its JSON text between two marks (`OPEN_MARK` and
`CLOSE_MARK`), which keeps 4 apart from "4". The marks are characters that Unicode reserves for use inside programs.

Transactions can append to lists. Such a list is stored as one string, which has the texts of the items in order. So
appending to a list is the same as appending to a string.
"""

import json
from collections.abc import Iterable
from typing import Any, Final

from labs.support import text

OPEN_MARK: Final = "\ufdd0"
CLOSE_MARK: Final = "\ufdd1"
END_OF_ITEM: Final = "\ufdd2"


class EdnName(str):
    """A keyword (with its colon) or a symbol of EDN, the data notation in which Jepsen writes histories.

    As a value, a name differs from the string with the same letters.
    """


class EdnNumber(EdnName):
    """A float or a decimal of EDN. In EDN, unlike in JSON, 1 and 1.0 are different values."""


class EdnSet(dict[str, object]):
    """An EDN set. The key of each member is its `literal`, because a Python set treats 1 and true as equal."""


def encode_value(value: object) -> str:
    """Return the string that stands for a value. None is the empty string, which every key holds at first."""
    if value is None:
        return ""
    return value if type(value) is str and not value.startswith(OPEN_MARK) else marked(value)


def marked(value: object) -> str:
    """Return the text of a value between the marks."""
    return OPEN_MARK + literal(value) + CLOSE_MARK


def encode_list(items: Iterable[object]) -> str:
    """Return the string that stands for a list to which transactions append."""
    return "".join([f"{OPEN_MARK}{literal(item)}{END_OF_ITEM}" for item in items])


def is_list(value: str) -> bool:
    """Return whether this is a result of `encode_list`, with at least one item."""
    return value.endswith(END_OF_ITEM)


def literal(value: object) -> str:
    """Return a text that is the same for two values only if they are equal."""
    if type(value) is int or isinstance(value, EdnName):
        return str(value)
    match value:
        case float() if value.is_integer():
            return str(int(value))
        case list() | tuple():
            return "[" + ", ".join(map(literal, value)) + "]"
        case EdnSet():
            return "#{" + ", ".join(sorted(value)) + "}"
        case dict():
            pairs = sorted(format_pair(literal(key), literal(each)) for key, each in value.items())
            return "{" + ", ".join(pairs) + "}"
    return json.dumps(value, ensure_ascii=False)


def format_pair(key: str, value: str) -> str:
    """Join the texts of a key and its value, as in `"a": 1`. An EDN keyword gets no second colon: `:a 1`."""
    return f"{key} {value}" if key.startswith(":") else f"{key}: {value}"


def to_json_value(value: object) -> Any:
    """Convert a value of EDN to types that JSON has."""
    match value:
        case EdnNumber():
            return float(value.removesuffix("M"))
        case EdnSet():
            return list(map(to_json_value, value.values()))
        case dict():
            return {_plain_key(key): to_json_value(each) for key, each in value.items()}
        case tuple() | list():
            return list(map(to_json_value, value))
    return str(value) if isinstance(value, EdnName) else value


def _plain_key(key: object) -> Any:
    """Convert the key of a map to a string. The EDN reader keeps a string key as its literal, with the quotes."""
    if isinstance(key, EdnName) and key[0] == '"':
        return json.loads(key)
    return str(key)


def strip_marks(value: str) -> str:
    """Return the text without the marks `OPEN_MARK` and `CLOSE_MARK`."""
    return value.replace(OPEN_MARK, "").replace(CLOSE_MARK, "")


def shown(value: str, start: int = 0) -> str:
    """Format a value, from character `start` on. Only strings get quotes. Of a long list, show the end."""
    if not value.startswith(OPEN_MARK):
        return text.shown(value, start)
    if not is_list(value):
        return text.shown_part(strip_marks(value))
    items = strip_marks(value.removesuffix(END_OF_ITEM)).replace(END_OF_ITEM, ", ")
    if len(items) <= text.MAX_VALUE_LENGTH:
        return f"[{items}]"
    last_items = items[-text.MAX_VALUE_LENGTH :].split(", ", 1)[-1]  # without the first item, which may be cut
    return f"[…, {last_items}]"


def contrast(actual: str, expected: str) -> tuple[str, str]:
    """Format two different values. If they are long strings, show the part where the difference begins."""
    if actual.startswith(OPEN_MARK) or expected.startswith(OPEN_MARK):
        return shown(actual), shown(expected)
    return text.contrast(actual, expected)
