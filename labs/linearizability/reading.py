"""Read a history in any known format. The content shows the format, so the name of the file does not matter."""

import re
from typing import Final

from labs.linearizability import edn, jepsen, json_history
from labs.linearizability.recording import LARGEST_PARSED, BadLine, Recording
from labs.linearizability.values import OPEN, shown
from labs.traces.history import Operation

EDN: Final = re.compile(rb"(?:\s|;.*+)*+[\[(]?(?:\s|;.*+)*+(#[\w.]+\s*)?\{\s*:")
ARRAY: Final = re.compile(rb"\s*\[\s*[\[\]{]")
OBJECT: Final = re.compile(rb"\s*\{")


def read(data: bytes) -> list[Operation]:
    """Return the operations of a file, in the order of its lines. Raises `BadLine`."""
    return load(data).operations


def load(data: bytes) -> Recording:
    """Read a history. Raises `BadLine`."""
    if EDN.match(data):
        found = jepsen.read(edn.Reader(_text(data)).entries())
    elif ARRAY.match(data):
        found = json_history.read_array(_text(data))
    elif not OBJECT.match(data) and b":invoke" in data:
        found = jepsen.read(jepsen.log_entries(_text(data)))
    elif usual := json_history.read_usual(data):
        return usual
    else:
        found = json_history.read_lines(data)
    _check_appends(found)
    return found


def _text(data: bytes) -> str:
    if len(data) > LARGEST_PARSED:
        raise BadLine(f"too large: the limit for this format is {LARGEST_PARSED >> 20} MiB. Split the history by key")
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise BadLine(f"line {line} is not UTF-8") from None


def _check_appends(recording: Recording) -> None:
    """Refuse appends to lists and numbers. The checker would join them like strings."""
    keys = {each.key for each in recording.operations if each.op == "append"}
    for line, each in zip(recording.lines, recording.operations, strict=True):
        written = [] if each.op == "swap" else [(each.key, each.value), (each.key, each.result)]
        for key, value in (*written, *(each.reads or {}).items(), *(each.writes or {}).items()):
            if key in keys and value and value.startswith(OPEN):
                raise BadLine(f"line {line}: key {shown(key)} has appends, so it must hold strings; got {shown(value)}")
