"""Describe operations in words."""

from collections.abc import Iterable
from typing import Final

from labs.linearizability.keys.ranks import original
from labs.linearizability.micro_operations import Transaction
from labs.linearizability.values import Name, marked, pair, shown
from labs.traces.history import Operation

CLIENT_SHOWN: Final = 60
"""Longer names of clients are cut after this many characters."""
NIL: Final = marked(Name("nil"))


def describe(operation: Operation) -> str:
    """Describe an operation in words, with its real times."""
    call = f"{operation.op.capitalize()}({_arguments(operation)})"
    client = operation.client
    if len(client) > CLIENT_SHOWN:
        client = client[:CLIENT_SHOWN] + "…"
    begin, finish = original(operation).call, original(operation).return_
    if operation.return_ is None or finish is None:
        return f"{call} by {client} ({time_text(begin)} to no answer yet)"
    begun, ended = times_text(begin, finish)
    return f"{call} by {client} ({begun} to {ended})"


def told(operation: Operation) -> str:
    """Describe an operation of a history with transactions, and its answer."""
    if operation.return_ is None:
        return describe(operation)
    if operation.op == "cas":
        return f"{describe(operation)} gave {answer_of(operation)}"
    if isinstance(operation, Transaction):
        reads = [(step.key, step.value or NIL) for step in operation.steps if step.verb == "read"]
    else:
        reads = [(operation.key, operation.result)] if operation.op == "get" else [*(operation.reads or {}).items()]
    return f"{describe(operation)} gave {_values(reads)}" if reads else describe(operation)


def _arguments(operation: Operation) -> str:
    if isinstance(operation, Transaction):
        return "; ".join(
            f"read {shown(key)}" if verb == "read" else f"{verb} {_values([(key, value)])}"
            for verb, key, value in operation.steps
        )
    if operation.op == "txn":
        reads = [f"read {', '.join(map(shown, operation.reads))}"] if operation.reads else []
        writes = [f"write {_values(operation.writes.items())}"] if operation.writes else []
        return "; ".join(reads + writes)
    values = {"get": (), "cas": (operation.expected, operation.value)}.get(operation.op, (operation.value,))
    return ", ".join(shown(each or "") for each in (operation.key, *values))


def _values(values: Iterable[tuple[str, str | None]]) -> str:
    return "{" + ", ".join(pair(shown(key), shown(value or "")) for key, value in dict.fromkeys(values)) + "}"


def answer_of(operation: Operation) -> str:
    """Return the answer of a cas as text."""
    return {"yes": "true", "no": "false"}.get(operation.result or "", "nothing yet")


def times_text(begin: float, finish: float) -> tuple[str, str]:
    """Format two times with enough digits to show the difference between them."""
    for digits in (3, 6, 9):
        texts = time_text(begin, digits), time_text(finish, digits)
        if texts[0] != texts[1] or begin == finish:
            return texts
    return repr(begin), repr(finish)


def time_text(time: float, digits: int = 3) -> str:
    """Format a time. A float is in seconds. An integer may have any unit, so it is shown without a unit."""
    return str(time) if isinstance(time, int) else f"{time:.{digits}f} s"
