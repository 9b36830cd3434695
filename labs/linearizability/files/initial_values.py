"""Keys that do not start empty. The checker sees their first value as a put before all other operations."""

import json
import math
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from labs.linearizability.check_history import check_lazily
from labs.linearizability.files import edn
from labs.linearizability.files.parsed_history import BadLine
from labs.linearizability.keys.unique_writes import return_time
from labs.linearizability.non_string_values import OPEN_MARK, EdnName, encode_value, is_list, shown
from labs.linearizability.transactions.read_write_steps import appends_of, writes_of
from labs.linearizability.transactions.subhistories import WriteIndex, required_values
from labs.traces.history import Operation

INITIAL_CLIENT: Final = "--initial"
MAX_GUESSES: Final = 3
"""How many other initial values are tried."""
BASE_STEPS: Final = 10_000
STEPS_PER_OPERATION: Final = 10
"""The search for each guess gets `BASE_STEPS` steps, and this many more for each operation."""
FIRST_READS_SAMPLED: Final = 10
"""The guesses come from this many of the first reads of a key."""


def parse(text: str, is_edn: bool) -> str:
    """Read the argument of --initial as JSON or EDN, and return it encoded. If that fails, take it as a string."""
    try:
        if not is_edn:
            return encode_value(json.loads(text))
        reader = edn.Reader(text)
        value = reader.value()
        is_word = type(value) is EdnName and not value.startswith(":")
        return encode_value(text if is_word or reader.has_more() else value)
    except ValueError, RecursionError:
        return encode_value(text)


def with_initial_value(value: str, operations: Sequence[Operation]) -> list[Operation]:
    """Return the history with a first put of this value to each key. Raises `BadLine`."""
    if not value or not operations:
        return list(operations)
    for operation in operations:
        for key, tail in appends_of(operation).items():
            if is_list(tail) or value.startswith(OPEN_MARK):
                raise BadLine(
                    f"key {shown(key)} has appends, so it cannot start as {shown(value)}. Leave out --initial"
                )
    first = min(each.call for each in operations)
    # Subtracting 1 does not change a very large float.
    time = first - 1 if first - 1 < first else math.nextafter(first, -math.inf)
    keys = dict.fromkeys(key for each in operations for key in each.all_keys)
    puts = [Operation(INITIAL_CLIENT, "put", key, value, None, time, time) for key in keys]
    return [*puts, *operations]


class Guess(NamedTuple):
    """A value that the keys may have started with."""

    value: str
    fits: bool
    """Whether the history is known to be correct if all keys start with this value."""


def guess(operations: Sequence[Operation], tried: str, step_limit: float) -> Guess | None:
    """Guess the initial value of the keys, after the history has failed the check with the initial value `tried`.

    Return a value that makes the history correct, or else a value that an early read found although nobody wrote it.
    """
    reads = list(_early_reads(operations))
    read_values = [value for _, _, value in reads]
    tails = {tail for each in operations for tail in appends_of(each).values()}
    if any(is_list(text) for text in (*tails, *read_values)):
        return None  # lists always start empty
    unwritten = _first_unwritten(reads, WriteIndex(operations))
    seen = read_values[:FIRST_READS_SAMPLED] if unwritten is None else [unwritten]
    starts = dict.fromkeys(start for value in seen for start in _starts(value, tails))
    untried = [start for start in starts if start != tried]
    for value in untried[:MAX_GUESSES]:
        with suppress(BadLine):
            history = with_initial_value(value, operations)
            steps = min(step_limit, BASE_STEPS + STEPS_PER_OPERATION * len(history))
            ok, _ = check_lazily(history, steps, is_thorough=False)
            if ok:
                return Guess(value, fits=True)
    if unwritten is None or unwritten == tried or tails:
        return None
    return Guess(unwritten, fits=False)


def _first_unwritten(reads: list[tuple[Operation, str, str]], sources: WriteIndex) -> str | None:
    """Return the first value that was read although no put can have written its beginning, or None."""
    for reader, key, value in reads:
        puts = sources.origin(key, value).head.before(reader)
        if not any(puts):
            return value
    return None


def _early_reads(operations: Sequence[Operation]) -> Iterator[tuple[Operation, str, str]]:
    """Yield the reads that may have seen an initial value, each as the operation, the key and the value.

    These are among the first `FIRST_READS_SAMPLED` reads of their key, and began before any put of that key had
    returned.
    """
    counts: Counter[str] = Counter()
    first_put: dict[str, float] = {}
    answered = [each for each in operations if each.return_ is not None]
    for operation in sorted(answered, key=return_time):
        for key, value in required_values(operation).items():
            counts[key] += 1
            if counts[key] <= FIRST_READS_SAMPLED and operation.call <= first_put.get(key, math.inf):
                yield operation, key, value
        for key in writes_of(operation):
            first_put.setdefault(key, return_time(operation))


def _starts(value: str, tails: set[str]) -> list[str]:
    """Return what a value may have been before its appends, the shortest first.

    If "1" and "2" were appended, then "x12" started as "x", as "x1", or as "x12".
    """
    lengths = sorted(set(map(len, tails)), reverse=True)

    def longest_tail_before(position: int) -> int:
        """Return the length of the longest appended text that ends at this position, or 0."""
        for length in lengths:
            if length <= position and value[position - length : position] in tails:
                return length
        return 0

    ends = [len(value)]
    while size := longest_tail_before(ends[-1]):
        ends.append(ends[-1] - size)
    return [value[:each] for each in sorted(ends)[:FIRST_READS_SAMPLED]]
