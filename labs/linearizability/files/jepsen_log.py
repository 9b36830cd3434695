"""Find the events of the clients in jepsen.log or history.txt.

A log has many other messages, which are skipped. But a missing event can reverse the verdict. So any text that looks
like an event must be read as one, or the log is refused.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

from labs.linearizability.files import edn
from labs.linearizability.files.parsed_history import BadLine

EVENT_LINE: Final = re.compile(r"(?:^|jepsen\.(?:util|print)[\s:-]+)(\d+)\s+(:.*)")
POSSIBLE_EVENT_LINE: Final = re.compile(
    r"(?:\d\s+|(?<!nemesis)\t):(?:invoke|ok|fail|info)\s+:"
    r"|(?:^|\d)\W*(?:invoke|ok|fail|info)[\s,]+:(?:read|write|cas|txn|get|put|append|delete)\b"  # a damaged one
    r"|^\{.*:type :invoke"
)
INVISIBLE_CHARACTERS: Final = re.compile(r"\x1b\[[\d;]*m|[\0\u200b\ufeff]")
"""Colours, and what remains of UTF-16 in a file that is read as UTF-8."""
TRAILING_TEXT_FIELD: Final = "the text after a value"
"""If an event has more text after its value, the verdict lists this among the ignored fields."""


def entries(text: str) -> Iterator[tuple[int, Any]]:
    """Yield the events with their lines. Raises `BadLine`."""
    known: dict[str, dict[str, Any]] = {}  # a log of a register has only a few different events
    for number, line in enumerate(text.split("\n"), 1):
        match = EVENT_LINE.search(line)
        apparent_events = len(POSSIBLE_EVENT_LINE.findall(INVISIBLE_CHARACTERS.sub("", line)))
        if match and apparent_events > 1:
            raise BadLine(f"line {number} has several events. Put each event on a line of its own")
        if not match and apparent_events > 0:
            reason = "but is damaged, or not from jepsen.util"
            raise BadLine(f"line {number} looks like an event, {reason}. Check history.edn instead")
        if match:
            process, event_text = match.groups()
            if event_text not in known:
                known[event_text] = _fields(event_text, number)
            yield number, {":process": process, **known[event_text]}


def _fields(text: str, line: int) -> dict[str, Any]:
    reader = edn.Reader(text, line)
    fields = {name: reader.value() for name in (":type", ":f", ":value")}
    if fields[":type"] in (":invoke", ":ok") and reader.has_more():  # after the other types, Jepsen prints the error
        fields[TRAILING_TEXT_FIELD] = True
    return fields
