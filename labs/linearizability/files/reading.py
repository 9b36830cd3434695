"""Read a history in any known format. The content shows the format, so the name of the file does not matter."""

import codecs
import re
from typing import Final

from labs.linearizability.files import edn, jepsen, jepsen_log, json_history
from labs.linearizability.files.recording import LARGEST_PARSED, BadLine, RecordedHistory
from labs.linearizability.micro_operations import Transaction
from labs.linearizability.values import OPEN, is_list, shown
from labs.traces.history import Operation

EDN: Final = re.compile(rb"(?:\s|;.*+)*+[\[(]?(?:\s|;.*+)*+(#[\w.]+\s*)?\{\s*:")
ARRAY: Final = re.compile(rb"\s*\[\s*[\[\]{]")
OBJECT: Final = re.compile(rb"\s*\{")


def read(data: bytes) -> list[Operation]:
    """Return the operations of a file, in the order of its lines. Raises `BadLine`."""
    return load(data).operations


def load(data: bytes) -> RecordedHistory:
    """Read a history. Raises `BadLine`."""
    data = _tidy(data)
    if EDN.match(data):
        found = jepsen.read(edn.Reader(_text(data)).entries())
        found.is_edn = True
    elif ARRAY.match(data):
        found = json_history.read_array(_limited(data))
    elif not OBJECT.match(data) and (b":invoke" in data or b"jepsen." in data):
        found = jepsen.read(jepsen_log.entries(_text(data)))
        found.is_edn = True
    elif usual := json_history.read_usual(data):
        return usual
    else:
        found = json_history.read_lines(data)
    _check_appends(found)
    return found


def _tidy(data: bytes) -> bytes:
    """Convert a file from Windows or an old Mac to UTF-8 with plain line ends."""
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        try:
            data = data.decode("utf-16").encode()
        except UnicodeDecodeError:
            raise BadLine("the text begins as UTF-16, but does not go on like that. Save it as UTF-8") from None
    return data.removeprefix(codecs.BOM_UTF8).replace(b"\r\n", b"\n").replace(b"\r", b"\n")


def _limited(data: bytes) -> bytes:
    if len(data) > LARGEST_PARSED:
        raise BadLine(f"too large: the limit for this format is {LARGEST_PARSED >> 20} MiB. Split the history by key")
    return data


def _text(data: bytes) -> str:
    """Decode EDN or a log. Bytes that are not UTF-8 are only an error in a value, so `edn` refuses them there."""
    return _limited(data).decode(errors="surrogateescape")


def _check_appends(recording: RecordedHistory) -> None:
    """Refuse values that do not go with the appends to their key: a string for an operation, a list for a txn."""
    strings = {each.key for each in recording.operations if each.op == "append"}
    lists = {key for each in recording.operations if isinstance(each, Transaction) for key in each.appends}
    for line, each in zip(recording.lines, recording.operations, strict=True):
        written = [] if each.op == "swap" else [(each.key, each.value), (each.key, each.result)]
        for key, value in (*written, *(each.reads or {}).items(), *(each.writes or {}).items()):
            if value and (value.startswith(OPEN) if key in strings else key in lists and not is_list(value)):
                kind = "strings" if key in strings else "lists"
                raise BadLine(f"line {line}: key {shown(key)} has appends, so it must hold {kind}; got {shown(value)}")
