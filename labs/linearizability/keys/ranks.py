"""Replace the times of a history by their order, so that no two events have the same time.

At equal times, calls come before returns. So if one operation returns at the time when another is called, they still
overlap. The check uses only the order of times, so its result does not change. Without equal times, it is always clear
which wrong answer came first.
"""

from collections.abc import Iterable

from labs.traces.history import Operation


class Ranked(Operation, kw_only=True, gc=False):
    """An operation with ranks instead of times: the positions of its call and return among all calls and returns."""

    original: Operation


def ranked(history: Iterable[Operation]) -> list[Ranked]:
    """Return the history with each time replaced by its position in the order of all calls and returns."""
    operations = list(history)
    events = [(each.call, 0, number) for number, each in enumerate(operations)]
    events += [(each.return_, 1, number) for number, each in enumerate(operations) if each.return_ is not None]
    places = {event[1:]: float(place) for place, event in enumerate(sorted(events))}
    return [
        Ranked(
            each.client,
            each.op,
            each.key,
            each.value,
            each.result,
            places[0, number],
            places.get((1, number)),
            each.expected,
            original=each,
        )
        for number, each in enumerate(operations)
    ]


def original(operation: Operation) -> Operation:
    """Return the operation with its real times."""
    return operation.original if isinstance(operation, Ranked) else operation
