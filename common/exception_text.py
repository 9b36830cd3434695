"""The traceback of an exception, as both worlds show it."""

import traceback
from typing import Final

MAX_ERROR_LENGTH: Final = 1500
MAX_ERROR_LINES: Final = 30
"""A traceback has at most this many characters and lines of an exception's own text."""


def traceback_text(error: BaseException) -> str:
    """Return the traceback of an exception and its causes. A very long text of an exception loses its middle.

    The harness reads only the end of a server's log. A long text would push the traceback out of that part.
    """
    return "".join(map(_without_middle, traceback.format_exception(error)))


def _without_middle(text: str) -> str:
    if len(text) > MAX_ERROR_LENGTH:
        half = MAX_ERROR_LENGTH // 2
        text = f"{text[:half]} … {text[-half:]}"
    lines = text.splitlines(keepends=True)
    if len(lines) > MAX_ERROR_LINES:
        half = MAX_ERROR_LINES // 2
        lines[half:-half] = ["…\n"]
    return "".join(lines)
