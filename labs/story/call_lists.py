"""Pick calls from a list. Most rules of a story want the first or the last call that fits, and there may be none."""

from collections.abc import Callable, Hashable, Iterable, Sequence

from labs.story.call_outcomes import Call


def first_of[T](items: Iterable[T]) -> T | None:
    """Return the first item, or None if there is none."""
    return next(iter(items), None)


def last_of[T](items: Iterable[T]) -> T | None:
    """Return the last item, or None if there is none."""
    return first_of(reversed(list(items)))


def first_and_last[T](items: Sequence[T]) -> list[T]:
    """Return the items without those in the middle."""
    return list(items) if len(items) <= 2 else [items[0], items[-1]]


def without_none[T](*items: T | None) -> list[T]:
    """Return the items that are not None."""
    return [item for item in items if item is not None]


def in_order(calls: Iterable[Call]) -> list[Call]:
    """Return the calls in the order in which they were sent."""
    return sorted(calls, key=lambda call: call.sent_at)


def group_by[T, Key: Hashable](items: Iterable[T], key: Callable[[T], Key]) -> dict[Key, list[T]]:
    """Return the items for each key, in their given order."""
    groups: dict[Key, list[T]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return groups


def last_of_each(calls: Iterable[Call], key: Callable[[Call], Hashable]) -> list[Call]:
    """Return the last call for each key, in the order in which these were sent."""
    return in_order(group[-1] for group in group_by(calls, key).values())


def attempts(tries: Sequence[Call]) -> list[Call]:
    """Of the tries to deliver one request, return the one or two that may have executed it.

    These are the first try that arrived without its sender knowing, and the last try that arrived. If no try arrived,
    return the last one.
    """
    arrived = [call for call in tries if call.arrived_at]
    unconfirmed = first_of(call for call in arrived if not call.returned_at)
    last = last_of(arrived) or last_of(tries)
    return without_none(last) if unconfirmed is last else without_none(unconfirmed, last)
