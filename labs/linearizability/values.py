"""Keys and values that are not strings.

The checker compares only strings. So any other value becomes its JSON text between two marks, which keeps 4 apart from
"4". The marks are characters that Unicode reserves for use inside programs.
"""

import json
from typing import Final

from labs.support import text

OPEN: Final = "\ufdd0"
CLOSE: Final = "\ufdd1"


class Name(str):
    """A keyword (with its colon) or a symbol of EDN. As a value, it differs from the string with the same letters."""


def encoded(value: object) -> str:
    """Return the string that stands for a value. None is the empty string, which every key holds at first."""
    if value is None:
        return ""
    return value if type(value) is str and not value.startswith(OPEN) else marked(value)


def marked(value: object) -> str:
    """Return the text of a value between the marks."""
    return OPEN + _literal(value) + CLOSE


def _literal(value: object) -> str:
    match value:
        case Name():
            return value
        case float() if value.is_integer():
            return str(int(value))
        case list() | tuple():
            return f"[{', '.join(map(_literal, value))}]"
        case frozenset():
            return f"#{{{', '.join(sorted(map(_literal, value)))}}}"
        case dict():
            return f"{{{', '.join(sorted(f'{_literal(key)}: {_literal(each)}' for key, each in value.items()))}}}"
    return json.dumps(value, ensure_ascii=False)


def bare(value: str) -> str:
    """Remove the marks."""
    return value.replace(OPEN, "").replace(CLOSE, "")


def shown(value: str, start: int = 0) -> str:
    """Format a value, from character `start` on. Only strings get quotes."""
    return text.shown_part(bare(value)) if value.startswith(OPEN) else text.shown(value, start)


def contrast(came: str, expected: str) -> tuple[str, str]:
    """Format two different values. If they are long strings, show the part where the difference begins."""
    if came.startswith(OPEN) or expected.startswith(OPEN):
        return shown(came), shown(expected)
    return text.contrast(came, expected)
