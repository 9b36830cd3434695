"""Find the values that a failure is about, among those that clients have written to its key.

A Get returns all appended values as one text, but a message carries the value of one write. So a story follows the
values of single writes: those that the check has compared, or else those at which the wrong and the right text differ.
"""

from collections.abc import Sequence

from labs.story.call_lists import last_of, without_none
from labs.support.text import first_difference
from labs.traces.events import Event, Subject


def values_in_dispute(
    events: Sequence[Event], end: int, subject: Subject, stated: Sequence[int], asked: int | None, is_hang: bool
) -> tuple[str, ...]:
    """Return the values to follow. The compared operations begin at `stated`, and the failing one at `asked`."""
    values = []
    for at in sorted(stated):
        value = written_by(events[at], subject.key)
        if value is not None:
            values.append(value)
    values += _missing_between_reads(events, stated, subject.key)
    if not values:
        values = _values_from_subject(events[: end + 1], subject, asked, is_hang)
    return tuple(dict.fromkeys(values))


def writes_of(events: Sequence[Event], subject: Subject, stated: Sequence[int]) -> list[int]:
    """Return the operation that wrote each value in dispute: one that the check has named, or else the last."""
    writes = {written_by(events[at], subject.key): at for at in (*range(len(events)), *stated)}
    return [writes[value] for value in subject.values if value in writes]


def _writes(events: Sequence[Event], key: str) -> dict[int, str]:
    """Return the values that were written to a key, by the index of the operation."""
    writes = {}
    for at, event in enumerate(events):
        value = written_by(event, key)
        if value is not None:
            writes[at] = value
    return writes


def _missing_between_reads(events: Sequence[Event], stated: Sequence[int], key: str) -> list[str]:
    """If a check has compared two Gets, return the first appended value that the wrong one lacks.

    Example:
        + ck-1: Append("a", "lost ")
          ck-1: Get("a"), answered with "lost kept "
          ck-1 gets "kept " for Get("a")
    """
    results = {event.id: event.body for event in events if event.kind == "answer" and isinstance(event.body, str)}
    reads = [results[events[at].id] for at in stated if events[at].method == "get" and events[at].id in results]
    if len(reads) < 2:
        return []
    wrong, other, *_ = reads
    appended = [value for at, value in _writes(events, key).items() if value and events[at].method == "append"]
    return [value for value in _differences(wrong, other, appended) if value not in wrong]


def _values_from_subject(events: Sequence[Event], subject: Subject, asked: int | None, is_hang: bool) -> list[str]:
    """Return the values in dispute if the check has compared no writes.

    These are the values that the failure names. A plain `assert` may name none, or only the stale value that a Get has
    returned. Then add the last value that was written up to the failing operation. In a hang, add the value that the
    waiting operation writes instead.
    """
    writes = _writes(events, subject.key)
    values = _named_values(subject, list(dict.fromkeys(writes.values())))
    if is_hang and asked in writes:
        return [*values, writes[asked]]
    is_only_the_result = events[-1].kind == "answer" and values == [events[-1].body]
    if is_hang or (values and not is_only_the_result):
        return values
    last_written = last_of(value for at, value in writes.items() if asked is None or at <= asked)
    return [*values, *without_none(last_written)]


def _named_values(subject: Subject, written: Sequence[str]) -> list[str]:
    """Return the written values that the subject names. If it names two longer texts, return those that differ.

    Example:
        + ck-1: Append("a", "two ")
        - ck-1: Append("a", "three ")
          ck-1 gets "one three " for Get("a"), and the test expected "one two three "
    """
    named = [value for value in written if value in subject.values]
    if len(subject.values) == 2 and len(named) != 2:
        one, other = subject.values
        return _differences(one, other, written) or named
    return named


def written_by(event: Event, key: str) -> str | None:
    """Return the value that an operation writes to a key. None for any other event."""
    if event.kind != "call" or event.method == "swap":
        return None
    value: str | None = event.body.get("value") if event.body["key"] == key else None
    writes: dict[str, str] = event.body.get("writes", {})
    return writes.get(key, value)


def _differences(one: str, other: str, written: Sequence[str]) -> list[str]:
    """Return the written values at the first place where two texts differ.

    If one of these values is extra or missing in a text, and not just at another place, return only such values.
    """
    place = first_difference(one, other)
    at_place = _value_at(one, place, written), _value_at(other, place, written)
    values = [value for value in at_place if value]
    extra_or_missing = [value for value in values if one.count(value) != other.count(value)]
    return extra_or_missing or values


def _value_at(text: str, place: int, written: Sequence[str]) -> str:
    """Return the written value that covers position `place` of a text of appended values, or "" if none does."""
    if text in written:
        return text if place < len(text) else ""
    for start in range(place, -1, -1):
        covering = [value for value in written if text.startswith(value, start) and start + len(value) > place]
        if covering:
            return min(covering, key=len)
    return ""
