"""Find the warnings in the servers' logs that a failure must show, such as a field that the Go kit cannot send."""

import re
from collections.abc import Iterable
from typing import Final

WARNING: Final = re.compile(r"lab warning: (.{1,300})")
MOST: Final = 4


def describe(logs: Iterable[str]) -> str:
    """Return a line for each different warning, or "" if there is none."""
    found: dict[str, None] = {}
    for warning in (warning for log in logs for warning in WARNING.finditer(log)):
        found[f"Warning: {warning[1]}\n"] = None
        if len(found) > MOST:
            return "".join([*found][:MOST]) + "… the logs have more warnings\n"
    return "".join(found)
