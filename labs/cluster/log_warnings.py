"""Find warnings in the servers' logs, to show them with a failure.

For example, the Go kit warns about a field of a message that it cannot send.
"""

import re
from collections.abc import Iterable
from typing import Final

WARNING: Final = re.compile(r"lab warning: (.{1,300})")
MAX_WARNINGS: Final = 4


def describe(logs: Iterable[str]) -> str:
    """Return a line for each different warning, or "" if there is none."""
    lines: list[str] = []
    for log in logs:
        for warning in WARNING.finditer(log):
            line = f"Warning: {warning[1]}\n"
            if line in lines:
                continue
            if len(lines) == MAX_WARNINGS:
                return "".join(lines) + "… the logs have more warnings\n"
            lines.append(line)
    return "".join(lines)
