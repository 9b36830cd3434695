"""Find warnings in the servers' logs, to show them with a failure.

For example, the Go kit warns about each field of a message that it cannot send.
"""

import re
from collections.abc import Iterable
from typing import Final

WARNING: Final = re.compile(r"lab warning: (.{1,300})")
MAX_WARNINGS: Final = 4
MAX_FIELDS: Final = 30

_UNSENT_FIELD: Final = re.compile(r"(?P<struct>.+)\.(?P<field>\w+) is not sent, and arrives as zero\.")
"""The warning of `labs/go/kit/internal/wire/warning.go`."""


def describe(logs: Iterable[str]) -> str:
    """Return a line for each different warning, or "" if there is none. All fields that are not sent share a line."""
    warnings = []
    fields = []
    for text in dict.fromkeys(text for log in logs for text in WARNING.findall(log)):
        if unsent := _UNSENT_FIELD.match(text):
            fields.append((unsent["struct"], unsent["field"]))
        else:
            warnings.append(text)
    if fields:
        warnings.insert(0, _unsent_fields(fields))
    lines = [f"Warning: {text}\n" for text in warnings[:MAX_WARNINGS]]
    if len(warnings) > MAX_WARNINGS or len(fields) > MAX_FIELDS:
        lines.append("… the logs have more warnings\n")
    return "".join(lines)


def _unsent_fields(fields: list[tuple[str, str]]) -> str:
    """Return one warning for these pairs of a struct and its field."""
    by_struct: dict[str, list[str]] = {}
    for struct, field in fields[:MAX_FIELDS]:
        by_struct.setdefault(struct, []).append(field)
    listed = ", ".join(f"{struct} ({', '.join(names)})" for struct, names in by_struct.items())
    return f"lower-case fields are not sent, and arrive as zero: {listed}. Capitalize them."


def without_warnings(log: str) -> str:
    """Return a log without its warnings, for a failure that shows them already."""
    return "".join(line for line in log.splitlines(keepends=True) if not WARNING.search(line))
