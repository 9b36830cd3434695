"""Find requests that bring an old record again after newer ones, such as configuration 3 after configuration 5."""

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from labs.story.exchanges import LATE, Exchange
from labs.story.shortening import is_count, is_id, parts_of
from labs.traces.events import HARNESS
from labs.traces.wording import NamedMessage, content, is_below

MOST_FALLS: Final = 3
"""A number that falls more often than this is no counter."""


class Setback(NamedTuple):
    """A field has a lower value than in an earlier request of this kind to the same server."""

    field: str
    value: int
    before: int


class _SeenRecord(NamedTuple):
    time: float
    field: str
    record: dict[Any, Any]
    exchange: Exchange


def setbacks(exchanges: Sequence[Exchange]) -> dict[Exchange, Setback]:
    """Return the exchanges that bring an old record again. The first number of a record stands for its age.

    In the layer below, only the payload of new instances counts, because old ones are repeated for slow servers.
    """
    series: dict[tuple[object, ...], list[_SeenRecord]] = {}
    newest: dict[tuple[str, str], list[int]] = {}
    for each in (each for each in exchanges if each.request.src != HARNESS):
        inside = [*_numbered(content(each.request), ())]
        instance = [*filter(is_count, parts_of(content(each.request)).values())][:2]
        for call in (call for call in each.calls if call.arrived):
            way = call.request.dst, each.request.method
            newest[way] = max(instance, newest.get(way, instance))
            for path, field, record in inside:
                if (
                    (len(path) > 1 and instance == newest[way])
                    if is_below(each.request)
                    else (len(path) > 1 or len(instance) == 1)
                ):
                    sender = each.request.src if len(path) == 1 else ""
                    arrival = _SeenRecord(call.arrived[0], field, record, each)
                    series.setdefault((sender, way, path, field), []).append(arrival)
    falls = ([*_falls(sorted(found, key=lambda arrival: arrival.time))] for found in series.values())
    rare = sorted(
        (fall for found in falls if len(found) <= MOST_FALLS for fall in found), key=lambda fall: fall[0].until
    )
    last = {setback: exchange for exchange, setback in rare}  # several phases may carry the same record
    return {exchange: setback for setback, exchange in last.items()}


def _falls(arrivals: Sequence[_SeenRecord]) -> Iterator[tuple[Exchange, Setback]]:
    """Yield each fall to a record that came before. One that was still current a moment ago is no surprise."""
    seen: dict[int, _SeenRecord] = {}
    before = 0
    for each in arrivals:
        number = each.record[each.field]
        old = seen.get(number)
        if number < before and old and old.record == each.record and each.time > old.time + LATE:
            yield each.exchange, Setback(each.field, number, before)
        seen[number], before = each, number


def _numbered(value: Any, path: tuple[object, ...]) -> Iterator[tuple[tuple[object, ...], str, dict[Any, Any]]]:
    """Yield each record that carries data, with its first number. The path has its ids: each client counts alone."""
    parts = parts_of(value)
    if parts and not isinstance(value, list):
        path = (*path, (value.name if isinstance(value, NamedMessage) else "", *filter(is_id, parts.values())))
    for each in [*parts.values()][-1 if isinstance(value, list) else 0 :]:  # the newest item of a list is its last
        yield from _numbered(each, path)
    field = next((key for key, each in parts.items() if is_count(each)), None)
    if (
        isinstance(field, str)
        and field.isidentifier()
        and any(isinstance(each, list | dict) for each in parts.values())
    ):
        yield path, field, parts
