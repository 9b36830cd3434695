"""Describe operations in words."""

from collections.abc import Iterable
from typing import Final

from labs.linearizability.micro_operations import MicroOperation, Transaction
from labs.linearizability.non_string_values import EdnName, format_pair, marked, shown
from labs.linearizability.timestamp_ranks import original
from labs.traces.history import Operation

MAX_CLIENT_NAME_LENGTH: Final = 60
"""Longer names of clients are cut after this many characters."""
NIL: Final = marked(EdnName("nil"))


def describe(operation: Operation, digits: int | None = None) -> str:
    """Describe an operation in words, with its real times. By default, they have as many `digits` as they need."""
    call = f"{operation.op.capitalize()}({_arguments(operation)})"
    client = operation.client
    if len(client) > MAX_CLIENT_NAME_LENGTH:
        client = client[:MAX_CLIENT_NAME_LENGTH] + "…"
    begin, finish = original(operation).call, original(operation).return_
    if operation.return_ is None or finish is None:
        return f"{call} by {client} ({time_text(begin, digits or 3)} to no answer yet)"
    if digits is not None:
        return f"{call} by {client} ({time_text(begin, digits)} to {time_text(finish, digits)})"
    begin_text, finish_text = times_text(begin, finish)
    return f"{call} by {client} ({begin_text} to {finish_text})"


def describe_with_answer(operation: Operation) -> str:
    """Describe an operation of a history with transactions, and its answer."""
    if operation.return_ is None:
        return describe(operation)
    if operation.op == "cas":
        return f"{describe(operation)} gave {answer_of(operation)}"
    if isinstance(operation, Transaction):
        reads = [(step.key, step.value or NIL) for step in operation.steps if step.verb == "read"]
    elif operation.op == "get":
        reads = [(operation.key, operation.result)]
    else:
        reads = list((operation.reads or {}).items())
    return f"{describe(operation)} gave {_values(reads)}" if reads else describe(operation)


def _arguments(operation: Operation) -> str:
    if isinstance(operation, Transaction):
        return "; ".join(_step_text(step) for step in operation.steps)
    if operation.op == "txn":
        parts = []
        if operation.reads:
            keys = ", ".join(shown(key) for key in operation.reads)
            parts.append(f"read {keys}")
        if operation.writes:
            parts.append(f"write {_values(operation.writes.items())}")
        return "; ".join(parts)
    arguments: list[str | None] = [operation.key]
    if operation.op == "cas":
        arguments.append(operation.expected)
    if operation.op != "get":
        arguments.append(operation.value)
    return ", ".join(shown(each or "") for each in arguments)


def _step_text(step: MicroOperation) -> str:
    if step.verb == "read":
        return f"read {shown(step.key)}"
    return f"{step.verb} {_values([(step.key, step.value)])}"


def _values(values: Iterable[tuple[str, str | None]]) -> str:
    """Format keys and their values as a map. A pair that occurs several times is shown once."""
    pairs = [format_pair(shown(key), shown(value or "")) for key, value in dict.fromkeys(values)]
    return "{" + ", ".join(pairs) + "}"


def answer_of(operation: Operation) -> str:
    """Return the answer of a cas as text."""
    return {"yes": "true", "no": "false"}.get(operation.result or "", "nothing yet")


def times_text(begin: float, finish: float) -> tuple[str, str]:
    """Format two times with enough digits to show the difference between them."""
    for digits in (3, 6, 9):
        begin_text, finish_text = time_text(begin, digits), time_text(finish, digits)
        if begin_text != finish_text or begin == finish:
            return begin_text, finish_text
    return repr(begin), repr(finish)


def time_text(time: float, digits: int = 3) -> str:
    """Format a time. A float is in seconds. An integer may have any unit, so it is shown without a unit."""
    return str(time) if isinstance(time, int) else f"{time:.{digits}f} s"
