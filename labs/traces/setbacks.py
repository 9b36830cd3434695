"""Find requests in which a number goes back that otherwise only grows, such as a term or a configuration's number."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Any, Final, NamedTuple

from labs.traces.exchanges import Exchange
from labs.traces.shortening import is_id, parts_of
from labs.traces.wording import NamedMessage, content, is_below

RISES: Final = 2
"""A number must have grown this often before its fall is remarkable."""


class Setback(NamedTuple):
    """A field has a lower value than in the previous such request to the same server."""

    field: str
    value: int
    before: int


def setbacks(exchanges: Sequence[Exchange]) -> dict[Exchange, Setback]:
    """Return the exchanges with a number that falls only this once. In the layer below, only its payload counts."""
    series: dict[tuple[object, ...], list[tuple[float, str, int, Exchange]]] = {}
    for each in exchanges:
        for path, field, number in _numbers(content(each.request), ()):
            if len(path) > 1 or not is_below(each.request):
                for call in each.calls:
                    found = series.setdefault((call.request.dst, each.request.method, path, field), [])
                    found += [(time, field, number, each) for time in call.arrived[:1]]
    fallen: dict[Exchange, Setback] = {}
    for found in series.values():
        found.sort(key=lambda entry: entry[0])
        numbers = [number for _, _, number, _ in found]
        falls = [at for at, (before, after) in enumerate(pairwise(numbers), 1) if after < before]
        if len(falls) == 1 and len(set(numbers[: falls[0]])) > RISES:
            _, field, number, each = found[falls[0]]
            fallen.setdefault(each, Setback(field, number, numbers[falls[0] - 1]))
    return fallen


def _numbers(value: Any, path: tuple[object, ...]) -> Iterator[tuple[tuple[object, ...], str, int]]:
    """Yield the named numbers of a message. The path has the ids next to them, because each client counts for itself."""
    parts = parts_of(value)
    if parts and not isinstance(value, list):
        path = (*path, (value.name if isinstance(value, NamedMessage) else "", *filter(is_id, parts.values())))
    for key, each in parts.items():
        if type(each) is not int:
            yield from _numbers(each, path)
        elif isinstance(key, str) and key.isidentifier() and not is_id(each):
            yield path, key, each
