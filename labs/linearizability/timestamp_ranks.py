"""Replace the times of a history by their order, so that no two events have the same time.

At equal times, calls come before returns. So if one operation returns at the time when another is called, they still
overlap. The check uses only the order of times, so its result does not change. Without equal times, it is always clear
which wrong answer came first.
"""

from collections.abc import Iterable
from typing import Final

from labs.traces.history import Operation

CALL: Final = 0
RETURN: Final = 1
"""The two kinds of events, numbered so that a call is sorted before a return with the same time."""


class RankedOperation(Operation, kw_only=True, gc=False):
    """An operation with ranks instead of times: the positions of its call and return among all calls and returns."""

    original: Operation


def ranked(history: Iterable[Operation]) -> list[RankedOperation]:
    """Return the history with each time replaced by its position in the order of all calls and returns."""
    operations = list(history)
    events = [(each.call, CALL, number) for number, each in enumerate(operations)]
    events += [(each.return_, RETURN, number) for number, each in enumerate(operations) if each.return_ is not None]
    ranks = {(kind, number): float(rank) for rank, (_, kind, number) in enumerate(sorted(events))}
    return [
        RankedOperation(
            each.client,
            each.op,
            each.key,
            each.value,
            each.result,
            ranks[CALL, number],
            ranks.get((RETURN, number)),
            each.expected,
            original=each,
        )
        for number, each in enumerate(operations)
    ]


def original(operation: Operation) -> Operation:
    """Return the operation with its real times."""
    return operation.original if isinstance(operation, RankedOperation) else operation
