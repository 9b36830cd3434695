"""Keys that do not start empty. The checker sees their first value as a put before all other operations."""

import json
import math
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from labs.linearizability import check_lazily, edn
from labs.linearizability.epochs import end
from labs.linearizability.recording import BadLine
from labs.linearizability.serial_excerpts import Sources, needs_of
from labs.linearizability.serial_steps import appends_of
from labs.linearizability.values import END_OF_ITEM, OPEN, Name, encoded, shown
from labs.traces.history import Operation

CLIENT: Final = "--initial"
GUESSES: Final = 3
"""How many other initial values are tried."""
STEPS: Final = 100_000
"""Each of them gets this many steps of the search, and ten more for each operation."""
EARLY: Final = 10
"""The guesses come from this many of the first reads of a key."""


def parse(text: str, is_edn: bool) -> str:
    """Return the value that a text spells in JSON or EDN. Any other text is a string."""
    try:
        if not is_edn:
            return encoded(json.loads(text))
        reader = edn.Reader(text)
        value = reader.value()
        is_word = type(value) is Name and not value.startswith(":")
        return encoded(text if is_word or reader.has_more() else value)
    except (ValueError, RecursionError):
        return encoded(text)


def starting_with(value: str, operations: Sequence[Operation]) -> list[Operation]:
    """Return the history with a first put of this value to each key. Raises `BadLine`."""
    if not value or not operations:
        return [*operations]
    for key, tail in (append for each in operations for append in appends_of(each).items()):
        if tail.endswith(END_OF_ITEM) or value.startswith(OPEN):
            raise BadLine(f"key {shown(key)} has appends, so it cannot start as {shown(value)}. Leave out --initial")
    first = min(each.call for each in operations)
    time = first - 1 if first - 1 < first else math.nextafter(first, -math.inf)
    keys = dict.fromkeys(key for each in operations for key in each.all_keys)
    return [*(Operation(CLIENT, "put", key, value, None, time, time) for key in keys), *operations]


def that_fits(operations: Sequence[Operation], tried: str) -> str | None:
    """Return another initial value with which a refuted history would be correct, or None if none is found."""
    for value in [each for each in _guesses(operations) if each != tried][:GUESSES]:
        with suppress(BadLine):
            if check_lazily(starting_with(value, operations), STEPS + 10 * len(operations), is_thorough=False)[0]:
                return value
    return None


def _guesses(operations: Sequence[Operation]) -> Iterable[str]:
    """Return the values that the keys may have started with, the most likely one first."""
    tails = {tail for each in operations for tail in appends_of(each).values()}
    if any(tail.endswith(END_OF_ITEM) for tail in tails):
        return []  # lists always start empty
    sources, values = Sources(operations), []
    for reader, key, value in _early_reads(operations):
        if not any(sources.origin(key, value).head.before(reader)):
            return _starts(value, tails)  # nobody had written it
        values.append(value)
    return dict.fromkeys(start for value in values[:EARLY] for start in _starts(value, tails))


def _early_reads(operations: Sequence[Operation]) -> Iterator[tuple[Operation, str, str]]:
    """Yield the first reads of each key, each with its key and value."""
    counts: Counter[str] = Counter()
    for each in sorted((each for each in operations if each.return_ is not None), key=end):
        for key, value in needs_of(each).items():
            counts[key] += 1
            if counts[key] <= EARLY:
                yield each, key, value


def _starts(value: str, tails: set[str]) -> list[str]:
    """Return what a value was before the appends at its end. Then add the first of them, as they may be by chance."""
    lengths, ends = sorted(set(map(len, tails)), reverse=True), [len(value)]
    while size := next((n for n in lengths if n <= ends[-1] and value[ends[-1] - n : ends[-1]] in tails), 0):
        ends.append(ends[-1] - size)
    return [value[:each] for each in ends[: -GUESSES - 2 : -1]]
