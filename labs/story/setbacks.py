"""Find requests that bring an old record again after newer ones, such as configuration 3 after configuration 5."""

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from labs.story.exchanges import LATE, Exchange
from labs.story.shortening import is_count, is_id, parts_of
from labs.traces.events import HARNESS
from labs.traces.wording import NamedMessage, content, is_below

MOST_FALLS: Final = 3
"""A number that falls back more often than this is taken to be no counter, so its falls are not reported."""


class Setback(NamedTuple):
    """A request has a lower `value` in this `field` than an earlier one of its kind to the same server (`before`)."""

    field: str
    value: int
    before: int


class _SeenRecord(NamedTuple):
    """A record in a request that has arrived at this `time`. `field` is the name of the record's first number."""

    time: float
    field: str
    record: dict[Any, Any]
    exchange: Exchange


def setbacks(exchanges: Sequence[Exchange]) -> dict[Exchange, Setback]:
    """Return the exchanges that bring an old record again. The first number of a record is taken as its version."""
    rare_falls: list[tuple[Exchange, Setback]] = []
    for arrivals in _series(exchanges):
        falls = list(_falls(sorted(arrivals, key=lambda arrival: arrival.time)))
        if len(falls) <= MOST_FALLS:
            rare_falls += falls
    rare_falls.sort(key=lambda fall: fall[0].until)
    # Several phases of a protocol may carry the same old record. Keep only the last exchange for each setback.
    last = {setback: exchange for exchange, setback in rare_falls}
    return {exchange: setback for setback, exchange in last.items()}


def _series(exchanges: Sequence[Exchange]) -> list[list[_SeenRecord]]:
    """Group the records that have arrived by their receiver, their method, and their place in the request.

    In the layer below the lab, such as Paxos, only the values of the newest instance count. Old instances are sent
    again to help slow servers, so their old records are no surprise.
    """
    series: dict[tuple[object, ...], list[_SeenRecord]] = {}
    newest: dict[tuple[str, str], list[int]] = {}
    for exchange in exchanges:
        request = exchange.request
        if request.src == HARNESS:
            continue
        records = list(_numbered(content(request), ()))
        numbers = [value for value in parts_of(content(request)).values() if is_count(value)]
        instance = numbers[:2]  # in the layer below, the first two numbers are taken to identify the instance
        for call in exchange.calls:
            if not call.arrived:
                continue
            receiver = call.request.dst, request.method
            newest[receiver] = max(instance, newest.get(receiver, instance))
            for path, field, record in records:
                is_nested = len(path) > 1
                if is_below(request):
                    is_compared = is_nested and instance == newest[receiver]
                else:
                    is_compared = is_nested or len(numbers) == 1
                if is_compared:
                    sender = "" if is_nested else request.src
                    arrival = _SeenRecord(call.arrived[0], field, record, exchange)
                    series.setdefault((sender, receiver, path, field), []).append(arrival)
    return list(series.values())


def _falls(arrivals: Sequence[_SeenRecord]) -> Iterator[tuple[Exchange, Setback]]:
    """Yield each exchange whose number falls back to that of an earlier, equal record.

    A record that was last seen only a moment ago is no surprise, and does not count.
    """
    seen: dict[int, _SeenRecord] = {}
    before = 0
    for arrival in arrivals:
        number = arrival.record[arrival.field]
        old = seen.get(number)
        if number < before and old and old.record == arrival.record and arrival.time > old.time + LATE:
            yield arrival.exchange, Setback(arrival.field, number, before)
        seen[number] = arrival
        before = number


def _numbered(value: Any, path: tuple[object, ...]) -> Iterator[tuple[tuple[object, ...], str, dict[Any, Any]]]:
    """Yield each record inside `value` that has both a number and a list or table, such as a configuration.

    Each result is the path to the record, the name of the field with its first number, and all its fields. The path
    includes the ids in the records, so that the records of different clients are not compared with each other.
    """
    parts = parts_of(value)
    children = list(parts.values())
    if isinstance(value, list):
        children = children[-1:]  # the newest item of a list is its last
    elif parts:
        name = value.name if isinstance(value, NamedMessage) else ""
        ids = [child for child in children if is_id(child)]
        path = (*path, (name, *ids))
    for child in children:
        yield from _numbered(child, path)
    field = next((key for key, part in parts.items() if is_count(part)), None)
    has_data = any(isinstance(part, list | dict) for part in parts.values())
    if isinstance(field, str) and field.isidentifier() and has_data:
        yield path, field, parts
