"""Read histories from files: one operation per line, as JSON.

    {"client": "ck-1", "op": "append", "key": "k", "value": "x", "call": 0.12, "return": 0.34}
    {"client": "ck-2", "op": "get", "key": "k", "result": "x", "call": 0.40, "return": 0.41}
    {"client": "ck-1", "op": "cas", "key": "k", "value": ["x", "z"], "result": true, "call": 0.50, "return": 0.52}

Times are numbers in any unit, all from the same clock. If the outcome of an operation is unknown, `return` is null or
absent. A cas (compare-and-swap) has two values: it writes the second one if the key holds the first. The result of a
cas is true if it has written, and false if not.
"""

import codecs
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from labs.linearizability import extras
from labs.linearizability.epochs import end
from labs.traces.history import Operation, OperationKind

KINDS: Final = ("get", "put", "append", "cas")
TO_SHOW: Final = 60
"""Longer values are cut after this many characters in an error message."""


class BadLine(ValueError):
    """A line is not a valid operation. The message contains the line number and the reason."""


class _Line(Operation, kw_only=True, gc=False, forbid_unknown_fields=True, rename={"return_": "return"}):
    """An operation in the usual form. `_read_each` handles compare-and-set operations ("cas") and invalid lines."""

    client: str | int  # type: ignore[assignment]  # `read` makes a string of a number
    call: int | float  # as a float, a large whole number would lose digits
    return_: int | float | None = None


@dataclass(slots=True)
class Recording:
    """The operations of a file. Those that certainly had no effect are left out."""

    operations: list[Operation] = field(default_factory=list)
    lines: list[int] = field(default_factory=list)
    """The line on which each operation begins."""
    sources: Sequence[Any] = ()
    """The fields of each operation, as the file has them. Empty if they are those of the operation itself."""
    failed: int = 0
    ignored: set[str] = field(default_factory=set)
    """The names of unknown fields."""


def read(data: bytes) -> list[Operation]:
    """Return the operations of a file, in the order of its lines. Raises `BadLine`."""
    return load(data).operations


def load(data: bytes) -> Recording:
    """Read a history. Raises `BadLine`."""
    return _read_usual(data) or _read_each(data)


def _read_usual(data: bytes) -> Recording | None:
    """Quickly read a history as the harness writes it. Return None if any line needs a closer look."""
    try:
        operations: list[_Line] = msgspec.json.Decoder(_Line).decode_lines(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    if not data.count(b"\n") - data.endswith(b"\n") == data.count(b"}\n{") == len(operations) - 1:
        return None  # some lines are blank, or do not contain exactly one operation
    for each in operations:
        if each.op == "get":
            is_usual = (each.result is None) == (each.return_ is None)
        else:
            is_usual = each.op in ("put", "append") and each.value is not None and each.result is None
        if not is_usual or each.expected is not None or (each.return_ is not None and each.return_ < each.call):
            return None
        if each.client.__class__ is int:
            each.client = str(each.client)
    return Recording(list(operations), list(range(1, len(operations) + 1)))


def _read_each(data: bytes) -> Recording:
    records: list[tuple[int, Any]] = []
    bad: list[tuple[int, str]] = []
    for number, line in enumerate(data.split(b"\n"), 1):
        try:
            if line.strip():
                records.append((number, msgspec.json.decode(line)))
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            bad.append((number, f"line {number} {_not_json(line, error)}"))
        except RecursionError:
            bad.append((number, f"line {number} has too many brackets within brackets"))
    sources: list[Any] = []
    found = Recording(sources=sources)
    not_times = extras.beside_return(fields for _, fields in records)
    for number, fields in records:
        try:
            operation = _operation(fields)
            found.ignored.update(extras.ignored(fields, not_times))
        except ValueError as error:
            bad.append((number, f"line {number}: {error}"))
            continue
        if operation is None:
            found.failed += 1
        else:
            found.operations.append(operation)
            found.lines.append(number)
            sources.append(fields)
    if bad:
        raise BadLine(min(bad)[1] + f" ({len(bad):,} lines are bad)" * (len(bad) > 1))
    return found


def _not_json(line: bytes, error: Exception) -> str:
    if line.startswith((codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "begins with a byte order mark: expected UTF-8 without one"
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
    kind: OperationKind = op  # type: ignore[assignment]  # one of KINDS
    operation = Operation(client, kind, _field(fields, "key"), call=_time(fields, "call"))
    if fields.get("return") is not None:
        operation.return_ = _time(fields, "return")
    if end(operation) < operation.call:
        raise ValueError(f'"return" {operation.return_} is before "call" {operation.call}')
    if op in ("put", "append"):
        operation.value = _field(fields, "value")
    elif op == "cas":
        operation.expected, operation.value = _pair(fields)
    if operation.return_ is not None:
        if op == "get":
            operation.result = _result_of_get(fields)
        elif op == "cas":
            operation.result = "yes" if _result_of_cas(fields) else "no"
        elif fields.get("result") is False:
            return None
        elif not extras.is_success(fields.get("result")):
            raise ValueError(f'unknown "result" {_json(fields["result"])} of a write. {extras.HOW_TO_FAIL}')
    return operation


def _field(fields: Mapping[str, Any], name: str, what: str = "a string") -> str:
    value = fields.get(name)
    if not isinstance(value, str):
        raise ValueError(f'expected "{name}" to be {what}, got {_json(value) if name in fields else "nothing"}')
    return value


def _time(fields: Mapping[str, Any], name: str) -> float:
    value = fields.get(name)
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise ValueError(f'expected "{name}" to be a number, got {_json(value) if name in fields else "nothing"}')
    return value


def _pair(fields: Mapping[str, Any]) -> tuple[str, str]:
    match fields.get("value"):
        case [str(expected), str(new)]:
            return expected, new
        case value:
            raise ValueError(
                'expected the "value" of a cas to be two strings, ["what it expects", "what it writes then"],'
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
    result = fields.get("result")
    if not isinstance(result, str):
        raise ValueError(
            'expected the "result" of a get that returned to be a string ("" if there was no value), got'
            f' {_json(result)} (if its outcome is unknown, leave "return" out)'
        )
    return result


def _json(value: object) -> str:
    text = msgspec.json.encode(value).decode()
    return text if len(text) <= TO_SHOW else text[:TO_SHOW] + "…"
