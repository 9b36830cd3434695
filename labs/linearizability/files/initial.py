"""Keys that do not start empty. The checker sees their first value as a put before all other operations."""

import json
import math
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final, NamedTuple

from labs.linearizability import check_lazily
from labs.linearizability.files import edn
from labs.linearizability.files.recording import BadLine
from labs.linearizability.keys.epochs import end
from labs.linearizability.transactions.serial_excerpts import Sources, needs_of
from labs.linearizability.transactions.serial_steps import appends_of, writes_of
from labs.linearizability.values import OPEN, Name, encoded, is_list, shown
from labs.traces.history import Operation

CLIENT: Final = "--initial"
GUESSES: Final = 3
"""How many other initial values are tried."""
STEPS: Final = 10_000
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
        if is_list(tail) or value.startswith(OPEN):
            raise BadLine(f"key {shown(key)} has appends, so it cannot start as {shown(value)}. Leave out --initial")
    first = min(each.call for each in operations)
    time = first - 1 if first - 1 < first else math.nextafter(first, -math.inf)
    keys = dict.fromkeys(key for each in operations for key in each.all_keys)
    return [*(Operation(CLIENT, "put", key, value, None, time, time) for key in keys), *operations]


class Guess(NamedTuple):
    """A value that the keys may have started with."""

    value: str
    fits: bool
    """Whether the history is known to be correct with it."""


def guess(operations: Sequence[Operation], tried: str, step_limit: float) -> Guess | None:
    """Look for another initial value for a refuted history.

    Return one that makes it correct, or else one that an early read found although nobody wrote it.
    """
    reads = [*_early_reads(operations)]
    tails = {tail for each in operations for tail in appends_of(each).values()}
    if any(is_list(text) for text in (*tails, *(value for _, _, value in reads))):
        return None  # lists always start empty
    sources = Sources(operations)
    unwritten = (value for each, key, value in reads if not any(sources.origin(key, value).head.before(each)))
    certain = next(unwritten, None)
    seen = [value for _, _, value in reads[:EARLY]] if certain is None else [certain]
    starts = dict.fromkeys(start for value in seen for start in _starts(value, tails) if start != tried)
    for value in islice(starts, GUESSES):
        with suppress(BadLine):
            history = starting_with(value, operations)
            if check_lazily(history, min(step_limit, STEPS + 10 * len(history)), is_thorough=False)[0]:
                return Guess(value, fits=True)
    return None if certain is None or certain == tried or tails else Guess(certain, fits=False)


def _early_reads(operations: Sequence[Operation]) -> Iterator[tuple[Operation, str, str]]:
    """Yield the first reads of each key that began before a put had returned, each with its key and value."""
    counts: Counter[str] = Counter()
    first_put: dict[str, float] = {}
    for each in sorted((each for each in operations if each.return_ is not None), key=end):
        for key, value in needs_of(each).items():
            counts[key] += 1
            if counts[key] <= EARLY and each.call <= first_put.get(key, math.inf):
                yield each, key, value
        for key in writes_of(each):
            first_put.setdefault(key, end(each))


def _starts(value: str, tails: set[str]) -> list[str]:
    """Return what a value may have been before its appends, the shortest first.

    If "1" and "2" were appended, then "x12" started as "x", as "x1", or as "x12".
    """
    lengths, ends = sorted(set(map(len, tails)), reverse=True), [len(value)]
    while size := next((n for n in lengths if n <= ends[-1] and value[ends[-1] - n : ends[-1]] in tails), 0):
        ends.append(ends[-1] - size)
    return [value[:each] for each in sorted(ends)[:EARLY]]
