"""Say in one line how a test has failed, for the lists of failures in the terminal and on pages."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from labs.support.paths import display_path
from labs.traces.findings import UnwrittenCode

_TRACEBACK: Final = "Traceback (most recent call last):"
_PROGRAM: Final = "\n\nThe program:"
_PANIC: Final = re.compile(r"^(panic|fatal error): .*", re.MULTILINE)
_BLOCKED: Final = re.compile(r"Runaway: .*|This code blocks the whole server")
_PLACE: Final = re.compile(r'^ +(?:at |File ")?(?P<file>.+?\.(?:py|go))(?::|", line )(?P<line>\d+)', re.MULTILINE)
"""Matches a line of a stack, or of a traceback."""
_QUOTED: Final = re.compile(r'"([^"]*)"')
_MAX_ITEMS: Final = 3
"""A first line that ends in a colon is followed by this many of the lines that it announces."""
_VALUE_END_LENGTH: Final = 20
"""A long value keeps this many characters at each end."""


def headline(message: str) -> str:
    """Return the line that says most about a failure: an exception or a panic, or else the first line.

    For an endless loop, the line also names the place, because nothing else tells one such failure from another.
    """
    message = message.partition(_PROGRAM)[0]
    if panic := _PANIC.search(message):
        return panic[0]
    if (blocked := _BLOCKED.search(message)) and (place := _PLACE.search(message, blocked.end())):
        return f"{blocked[0]}, at {Path(*Path(place['file']).parts[-2:])}:{place['line']}"
    _, _, text = message.rpartition(_TRACEBACK)  # without a traceback, this is the whole message
    lines = text.strip("\n").splitlines() or [""]
    first, *rest = [line for line in lines if line[:1].strip()] or lines
    if len(rest) > _MAX_ITEMS:
        rest[_MAX_ITEMS:] = ["…"]
    line = f"{first} {'; '.join(rest)}" if first.endswith(":") and rest else first
    return _QUOTED.sub(_short_value, line)


def _short_value(quoted: re.Match[str]) -> str:
    value = quoted[1]
    return (
        f'"{value[:_VALUE_END_LENGTH]}…{value[-_VALUE_END_LENGTH:]}"'
        if len(value) > 3 * _VALUE_END_LENGTH
        else quoted[0]
    )


def with_program(message: str, steps: Sequence[str]) -> str:
    """Add the steps of a generated scenario to the message of its failure."""
    return "\n  ".join([message + _PROGRAM, *steps])


def unimplemented_headline(code: UnwrittenCode | None, submission: str | Path | None = None) -> str:
    """If a test has reached code that is not written yet, return a line with the file to open. Otherwise return ""."""
    return f"Write {code.name} in {display_path(Path(submission or '', code.file))}" if code else ""
