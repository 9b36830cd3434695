"""Read a history in any known format. The content shows the format, so the name of the file does not matter."""

import codecs
import re
from typing import Final

from labs.linearizability.files import edn, jepsen, jepsen_log, json_history
from labs.linearizability.files.parsed_history import MAX_SLOW_FORMAT_BYTES, BadLine, RecordedHistory
from labs.linearizability.micro_operations import Transaction
from labs.linearizability.non_string_values import OPEN_MARK, is_list, shown
from labs.traces.history import Operation

EDN_START: Final = re.compile(rb"(?:\s|;.*+)*+[\[(]?(?:\s|;.*+)*+(#[\w.]+\s*)?\{\s*:")
"""The start of an EDN history: a map whose first key is a keyword. Comments, a bracket and a tag may come before it."""
JSON_ARRAY_START: Final = re.compile(rb"\s*\[\s*[\[\]{]")
JSON_OBJECT_START: Final = re.compile(rb"\s*\{")


def read(data: bytes) -> list[Operation]:
    """Return the operations of a file, in the order of its lines. Raises `BadLine`."""
    return load(data).operations


def load(data: bytes) -> RecordedHistory:
    """Read a history. Raises `BadLine`."""
    data = _tidy(data)
    if EDN_START.match(data):
        recording = jepsen.read(edn.Reader(_text(data)).entries())
        recording.is_edn = True
    elif JSON_ARRAY_START.match(data):
        recording = json_history.read_array(_limited(data))
    elif not JSON_OBJECT_START.match(data) and (b":invoke" in data or b"jepsen." in data):
        recording = jepsen.read(jepsen_log.entries(_text(data)))
        recording.is_edn = True
    elif usual := json_history.read_fast_path(data):
        return usual
    else:
        recording = json_history.read_lines(data)
    _check_appends(recording)
    return recording


def _tidy(data: bytes) -> bytes:
    """Convert a file from Windows or an old Mac to UTF-8 with plain line ends."""
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        try:
            data = data.decode("utf-16").encode()
        except UnicodeDecodeError:
            raise BadLine("the text begins as UTF-16, but does not continue like that. Save it as UTF-8") from None
    return data.removeprefix(codecs.BOM_UTF8).replace(b"\r\n", b"\n").replace(b"\r", b"\n")


def _limited(data: bytes) -> bytes:
    if len(data) > MAX_SLOW_FORMAT_BYTES:
        mebibytes = MAX_SLOW_FORMAT_BYTES // 1024**2
        raise BadLine(f"too large: the limit for this format is {mebibytes} MiB. Split the history by key")
    return data


def _text(data: bytes) -> str:
    """Decode EDN or a log. Keep bytes that are not UTF-8: they may be in a comment. `edn` refuses them in a value."""
    return _limited(data).decode(errors="surrogateescape")


def _check_appends(recording: RecordedHistory) -> None:
    """Raise `BadLine` if a key with appends has a value of the wrong type.

    A key with plain appends must hold strings. A key to which a txn appends must hold lists.
    """
    string_keys = {each.key for each in recording.operations if each.op == "append"}
    list_keys: set[str] = set()
    for operation in recording.operations:
        if isinstance(operation, Transaction):
            list_keys.update(operation.appends)
    for line, operation in zip(recording.lines, recording.operations, strict=True):
        for key, value in _keys_and_values(operation):
            if not value:
                continue
            if key in string_keys and value.startswith(OPEN_MARK):
                kind = "strings"
            elif key in list_keys and key not in string_keys and not is_list(value):
                kind = "lists"
            else:
                continue
            raise BadLine(f"line {line}: key {shown(key)} has appends, so it must hold {kind}; got {shown(value)}")


def _keys_and_values(operation: Operation) -> list[tuple[str, str | None]]:
    """Return the values that an operation reads or writes, each with its key."""
    pairs = []
    if operation.op != "swap":  # the `value` of a swap is its second key
        pairs += [(operation.key, operation.value), (operation.key, operation.result)]
    if operation.reads:
        pairs += operation.reads.items()
    if operation.writes:
        pairs += operation.writes.items()
    return pairs
