"""Describe operations in words."""

from collections.abc import Mapping
from typing import Final

from labs.linearizability.ranks import original
from labs.linearizability.values import shown
from labs.traces.history import Operation

CLIENT_SHOWN: Final = 60
"""Longer names of clients are cut after this many characters."""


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


def _arguments(operation: Operation) -> str:
    if operation.op == "txn":
        reads = [f"read {', '.join(map(shown, operation.reads))}"] if operation.reads else []
        writes = [f"write {values_text(operation.writes)}"] if operation.writes else []
        return "; ".join(reads + writes)
    values = {"get": (), "cas": (operation.expected, operation.value)}.get(operation.op, (operation.value,))
    return ", ".join(shown(each or "") for each in (operation.key, *values))


def values_text(values: Mapping[str, str | None]) -> str:
    """Format keys with their values."""
    return "{" + ", ".join(f"{shown(key)}: {shown(value or '')}" for key, value in values.items()) + "}"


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
