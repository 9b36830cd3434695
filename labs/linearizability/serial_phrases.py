"""Describe transactions in words."""

from collections.abc import Mapping

from labs.linearizability import phrases
from labs.linearizability.values import shown
from labs.traces.history import Operation


def values_text(values: Mapping[str, str | None]) -> str:
    """Format keys with their values."""
    return "{" + ", ".join(f"{shown(key)}: {shown(value or '')}" for key, value in values.items()) + "}"


def describe(operation: Operation) -> str:
    """Describe any operation. For a txn, name all its keys."""
    text = phrases.describe(operation)
    if operation.op != "txn":
        return text
    parts = [f"read {', '.join(map(shown, operation.reads))}"] if operation.reads else []
    parts += [f"write {values_text(operation.writes)}"] if operation.writes else []
    return f"Txn({'; '.join(parts)}) by {text.rpartition(') by ')[2]}"
