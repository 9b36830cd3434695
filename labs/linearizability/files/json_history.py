"""Read histories in our own format: one JSON object for each operation, on a line of its own or in an array.

    {"client": "ck-1", "op": "append", "key": "k", "value": "x", "call": 0.12, "return": 0.34}
    {"client": "ck-2", "op": "get", "key": "k", "result": "x", "call": 0.40, "return": 0.41}
    {"client": "ck-1", "op": "cas", "key": "k", "value": ["x", "z"], "result": true, "call": 0.50, "return": 0.52}

Times are numbers in any unit, all from the same clock. If the outcome of an operation is unknown, `return` is null or
absent. A cas (compare-and-swap) has two values: it writes the second one if the key holds the first. The result of a
cas is true if it has written, and false if not. Any other write with the result false had no effect.

If the objects are events of Jepsen instead, `jepsen` reads them.
"""

import codecs
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from labs.linearizability.files import jepsen, unknown_fields
from labs.linearizability.files.parsed_history import MAX_DEPTH, TOO_DEEP_MESSAGE, BadLine, RecordedHistory
from labs.linearizability.keys.unique_writes import return_time
from labs.linearizability.non_string_values import encode_value
from labs.traces.history import Operation, OperationKind

KINDS: Final = ("get", "put", "append", "delete", "cas", "txn", "swap")
MIN_OPERATION_BYTES: Final = 60
"""An operation has at least about this many bytes."""
BYTES_PER_FAST_PATH_LINE: Final = 400
BYTES_PER_OBJECT: Final = 900
"""The memory that is reserved for each decoded operation: as a `_FastPathLine`, and as a general JSON object."""
MAX_SHOWN_VALUE_LENGTH: Final = 60
"""Longer values are cut after this many characters in an error message."""


class _FastPathLine(Operation, kw_only=True, gc=False, forbid_unknown_fields=True, rename={"return_": "return"}):
    """A get, put or append as the harness writes it. The slower `read_lines` handles files with any other lines."""

    client: str | int  # type: ignore[assignment]  # `read_fast_path` makes a string of a number
    call: int | float  # as a float, a large whole number would lose digits
    return_: int | float | None = None


def read_fast_path(data: bytes) -> RecordedHistory | None:
    """Quickly read a history as the harness writes it. Return None if any line needs a closer look."""
    _reserve(data, BYTES_PER_FAST_PATH_LINE)
    try:
        operations: list[_FastPathLine] = msgspec.json.Decoder(_FastPathLine).decode_lines(data)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return None
    inner_newlines = data.count(b"\n")
    if data.endswith(b"\n"):
        inner_newlines -= 1
    if inner_newlines != len(operations) - 1 or inner_newlines != data.count(b"}\n{"):
        return None  # some lines are blank, or do not contain exactly one operation
    for each in operations:
        if each.op == "get":
            fits_fast_path = (each.result is None) == (each.return_ is None)
        else:
            fits_fast_path = each.op in ("put", "append") and each.value is not None and each.result is None
        if not fits_fast_path or each.expected is not None or each.reads or each.writes:
            return None
        if each.return_ is not None and each.return_ < each.call:
            return None
        if each.client.__class__ is int:
            each.client = str(each.client)
    return RecordedHistory(list(operations), list(range(1, len(operations) + 1)), text=data)


def read_lines(data: bytes) -> RecordedHistory:
    """Read one operation from each line. Raises `BadLine`."""
    _reserve(data, BYTES_PER_OBJECT)
    records: list[tuple[int, Any]] = []
    bad: list[tuple[int, str]] = []
    for number, line in enumerate(data.split(b"\n"), 1):
        try:
            if line.strip():
                records.append((number, _decoded(line)))
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            bad.append((number, f"line {number} {_not_json(line, error)}"))
        except RecursionError:
            bad.append((number, f"line {number} {TOO_DEEP_MESSAGE}"))
    return _recording(records, bad)


def read_array(data: bytes) -> RecordedHistory:
    """Read an array of operations. Raises `BadLine`."""
    _reserve(data, BYTES_PER_OBJECT)
    records: list[tuple[int, Any]] = []
    line, search_from = 1, 0
    try:
        items = msgspec.json.decode(data, type=list[msgspec.Raw])
        counted_until = 0
        for item in map(bytes, items):
            place = data.index(item, search_from)
            line += data.count(b"\n", counted_until, place)
            counted_until = place
            search_from = place + len(item)
            records.append((line, _decoded(item)))
    except UnicodeDecodeError:
        raise BadLine(f"line {line} is not UTF-8") from None
    except msgspec.DecodeError as error:
        raise BadLine(f"the array cannot be read as JSON: {error}") from None
    except RecursionError:
        raise BadLine(f"the array {TOO_DEEP_MESSAGE}") from None
    return _recording(records, [])


def _reserve(data: bytes, for_each_object: int) -> None:
    """Raise `MemoryError` unless there is room for the decoded data. Without room, msgspec may crash the process."""
    objects = min(data.count(b"{"), len(data) // MIN_OPERATION_BYTES)  # strings may have braces, too
    bytes(len(data) + for_each_object * objects)  # this only asks for the memory, and does not touch it


def _decoded(text: bytes) -> Any:
    """Decode JSON. Raises `RecursionError` if it is nested too deeply."""
    value = msgspec.json.decode(text)
    if text.count(b"[") + text.count(b"{") <= MAX_DEPTH:
        return value
    level = [value]  # all values at one depth of nesting
    for _ in range(MAX_DEPTH + 1):
        containers = [each for each in level if isinstance(each, list | dict)]
        if not containers:
            return value
        level = []
        for container in containers:
            level += container.values() if isinstance(container, dict) else container
    raise RecursionError


def _recording(records: list[tuple[int, Any]], bad: list[tuple[int, str]]) -> RecordedHistory:
    """Convert decoded lines to operations. `bad` has the errors of the lines that could not be decoded."""
    objects = [fields for _, fields in records]
    if objects and jepsen.is_json_event(objects[0]):
        _refuse(bad)
        return jepsen.read((number, jepsen.from_json(fields)) for number, fields in records)
    recording = RecordedHistory()
    not_times = unknown_fields.fields_of_returned_records(objects)
    for number, fields in records:
        try:
            operation = _operation(fields)
            recording.ignored.update(unknown_fields.ignored_fields(fields, not_times))
        except ValueError as error:
            bad.append((number, f"line {number}: {error}"))
        else:
            recording.add(operation, number, fields)
    _refuse(bad)
    _check_false_reads(recording)
    return recording


def _refuse(bad: list[tuple[int, str]]) -> None:
    """Raise `BadLine` with the error of the first bad line, if there is one."""
    if not bad:
        return
    _, message = min(bad)
    if len(bad) > 1:
        message += f" ({len(bad):,} lines are bad)"
    raise BadLine(message)


def _check_false_reads(recording: RecordedHistory) -> None:
    """Refuse a get with the result false if no operation writes false. The user probably meant that the get failed."""
    false = encode_value(False)
    lines = [line for line, each in zip(recording.lines, recording.operations, strict=True) if each.result == false]
    if not lines:
        return
    for operation in recording.operations:
        if operation.value == false or false in (operation.writes or {}).values():
            return
    raise BadLine(f'line {lines[0]}: the get gave false, which nobody wrote. If it failed, write "return": null')


def _not_json(line: bytes, error: Exception) -> str:
    if line.startswith((codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "begins with a byte order mark, which belongs only at the start of a file"
    return f"cannot be read as JSON: {error}"


def _operation(fields: object) -> Operation | None:
    """Convert decoded JSON to an operation, or to None if it failed. Raises `ValueError`."""
    if not isinstance(fields, dict):
        raise ValueError(f"expected an object with client, op, key, value, result, call, return; got {_json(fields)}")
    op = _field(fields, "op")
    if op not in KINDS:
        raise ValueError(f'expected "op" to be {", ".join(KINDS[:-1])} or {KINDS[-1]}, got {_json(op)}')
    client = fields.get("client")
    client = str(client) if type(client) is int else _field(fields, "client", "a string or a whole number")
    kind: OperationKind = "put" if op == "delete" else op  # type: ignore[assignment]  # one of KINDS
    key = "" if op == "txn" else _key(fields, "key")
    operation = Operation(client, kind, key, call=_time(fields, "call"))
    if fields.get("return") is not None:
        operation.return_ = _time(fields, "return")
    if return_time(operation) < operation.call:
        raise ValueError(f'"return" {operation.return_} is before "call" {operation.call}')
    _set_arguments(operation, fields)
    result = fields.get("result")
    if operation.return_ is None:
        return operation
    if op == "get":
        operation.result = _result_of_get(fields)
    elif op == "cas":
        operation.result = "yes" if _result_of_cas(fields) else "no"
    elif result is False:
        return None
    elif not unknown_fields.is_success(result):
        raise ValueError(f'unknown "result" {_json(result)} of a write. {unknown_fields.FAILED_OPERATION_HINT}')
    return operation


def _set_arguments(operation: Operation, fields: Mapping[str, Any]) -> None:
    match fields["op"]:
        case "put":
            if "value" not in fields:
                raise ValueError('the put has no "value"')
            operation.value = encode_value(fields["value"])
        case "delete":
            if fields.get("value") not in (None, ""):
                raise ValueError('a delete has no "value". To delete only a certain value, use a cas that writes null')
            operation.value = ""
        case "append":
            operation.value = _field(fields, "value")
        case "cas":
            operation.expected, operation.value = _pair(fields)
        case "swap":
            operation.value = _key(fields, "value")
        case "txn":
            reads, writes = _values(fields, "reads"), _values(fields, "writes")
            is_empty_on_purpose = fields.get("key") == "" and fields.get("value") is None  # as the harness saves it
            if not reads and not writes and not is_empty_on_purpose:
                raise ValueError('a txn needs "reads" or "writes", such as {"x": "1", "y": "2"}')
            operation.key = next(iter(reads or writes), "")
            if reads:
                operation.reads = dict.fromkeys(reads) if operation.return_ is None else dict(reads)
            operation.writes = writes or None


def _key(fields: Mapping[str, Any], name: str) -> str:
    key = fields.get(name)
    return encode_value(key if type(key) is int else _field(fields, name, "a string or a whole number"))


def _values(fields: Mapping[str, Any], name: str) -> dict[str, str]:
    values = fields.get(name) or {}
    if not isinstance(values, dict):
        raise ValueError(f'expected "{name}" to be an object with keys and their values, got {_json(values)}')
    return {encode_value(key): encode_value(value) for key, value in values.items()}


def _field(fields: Mapping[str, Any], name: str, expected: str = "a string") -> str:
    value = fields.get(name)
    if not isinstance(value, str):
        raise ValueError(f'expected "{name}" to be {expected}, got {_field_text(fields, name)}')
    return value


def _time(fields: Mapping[str, Any], name: str) -> float:
    value = fields.get(name)
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise ValueError(f'expected "{name}" to be a number, got {_field_text(fields, name)}')
    return value


def _pair(fields: Mapping[str, Any]) -> tuple[str, str]:
    match fields.get("value"):
        case [expected, new]:
            return encode_value(expected), encode_value(new)
        case value:
            raise ValueError(
                'expected the "value" of a cas to be two values, ["what it expects", "what it writes then"],'
                f" got {_json(value)}"
            )


def _result_of_cas(fields: Mapping[str, Any]) -> bool:
    result = fields.get("result")
    if not isinstance(result, bool):
        raise ValueError(
            'expected the "result" of a cas to be true if it found what it expected, else false; got'
            f' {_json(result)} (if its outcome is unknown, leave "return" out)'
        )
    return result


def _result_of_get(fields: Mapping[str, Any]) -> str:
    if "result" not in fields or (fields["result"] is None and fields.get("value") not in (None, "")):
        raise ValueError(
            'a get that returned needs its value in "result" (null for none). If it failed, write "return": null'
        )
    return encode_value(fields["result"])


def _field_text(fields: Mapping[str, Any], name: str) -> str:
    return _json(fields[name]) if name in fields else "nothing"


def _json(value: object) -> str:
    text = msgspec.json.encode(value).decode()
    return text if len(text) <= MAX_SHOWN_VALUE_LENGTH else text[:MAX_SHOWN_VALUE_LENGTH] + "…"
