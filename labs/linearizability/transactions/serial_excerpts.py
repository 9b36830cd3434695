"""Make a history of its own from a few operations of a long one.

Invariant: if a history is strictly serializable, so is each excerpt. So the operations of an excerpt without an order
contradict each other, whatever the other operations did.

To keep the invariant, an excerpt forgets all that other operations may have caused. It leaves out a read if another
operation may have written the value. It removes what others have appended from the values that are read. It contains
all swaps that may have moved its values.
"""

from collections import defaultdict
from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain, pairwise, takewhile
from typing import NamedTuple

from msgspec.structs import replace

from labs.linearizability.keys.epochs import Ambiguous, called, cut, end
from labs.linearizability.keys.search import is_failed_cas
from labs.linearizability.transactions.serial_steps import Pool, appends_of, pools_of, reads_of, writes_of
from labs.traces.history import Operation


@dataclass
class Writes:
    """The puts or the appends of one pool of keys, by their values."""

    writers: defaultdict[str, list[Operation]] = field(default_factory=lambda: defaultdict(list))

    @cached_property
    def lengths(self) -> list[int]:
        """The different lengths of the values, except 0."""
        return sorted(set(map(len, self.writers)) - {0})


class ValuePart(NamedTuple):
    """A part of a value that was read, and all operations that may have written it, in the order of their calls."""

    text: str
    writers: Sequence[Operation]

    def before(self, reader: Operation) -> Iterator[Operation]:
        """Yield the writers that were called early enough for this reader."""
        return takewhile(lambda each: each.call <= end(reader), self.writers)


class Origin(NamedTuple):
    """How a value was made: of a put or the empty string, and then of appends."""

    head: ValuePart
    """If the value can be made in several ways, this is all of it, with all writes that may have a part in it."""
    tails: list[ValuePart]
    rest: str = ""
    """If the value cannot be made at all, its end, from where no write fits."""
    is_ambiguous: bool = False

    @property
    def size(self) -> int:
        """The number of writers of all parts."""
        return sum(len(part.writers) for part in (self.head, *self.tails))


class Sources:
    """An index of the writes of a history."""

    def __init__(self, history: Sequence[Operation]) -> None:
        self.pools = pools_of(history)
        self.puts: defaultdict[Pool, Writes] = defaultdict(Writes)
        self.appends: defaultdict[Pool, Writes] = defaultdict(Writes)
        self.swaps: defaultdict[Pool, list[Operation]] = defaultdict(list)
        self._origins: dict[tuple[str, str], Origin] = {}
        for each in sorted(history, key=called):
            for key, value in ({each.key: each.value or ""} if _may_match(each) else writes_of(each)).items():
                self.puts[self.pools[key]].writers[value].append(each)
            for key, value in appends_of(each).items():
                self.appends[self.pools[key]].writers[value].append(each)
            if each.op == "swap":
                self.swaps[self.pools[each.key]].append(each)

    def origin(self, key: str, value: str) -> Origin:
        """Return which writes may have made this value."""
        if (key, value) not in self._origins:
            self._origins[key, value] = _origin(value, self.puts[self.pools[key]], self.appends[self.pools[key]])
        return self._origins[key, value]

    def all_of(self, key: str) -> Iterator[Operation]:
        """Yield all operations, except swaps, that may change the value of a key."""
        for writes in (self.puts, self.appends):
            yield from chain.from_iterable(writes[self.pools[key]].writers.values())


def _origin(value: str, puts: Writes, appends: Writes) -> Origin:
    try:
        ends = cut(value, puts, appends)
    except Ambiguous:
        writers = [each for size in (0, *puts.lengths) for each in puts.writers.get(value[:size], ())]
        writers += [each for text, same in appends.writers.items() if text in value for each in same]
        return Origin(ValuePart(value, sorted(writers, key=called)), [], is_ambiguous=True)
    if ends[-1] < len(value):
        return Origin(ValuePart(value, ()), [], value[ends[-1] :])
    tails = [ValuePart(value[begin:finish], appends.writers[value[begin:finish]]) for begin, finish in pairwise(ends)]
    return Origin(ValuePart(value[: ends[0]], puts.writers.get(value[: ends[0]], ())), tails)


def needs_of(operation: Operation) -> dict[str, str]:
    """Return the values that an operation must have found, if it took effect."""
    return {operation.key: operation.expected or ""} if _may_match(operation) else reads_of(operation)


def _may_match(operation: Operation) -> bool:
    return operation.op == "cas" and not is_failed_cas(operation)


def has_found_something(operation: Operation) -> bool:
    """Return whether an operation has an answer that depends on the values of its keys."""
    return bool(reads_of(operation) or (operation.op == "cas" and operation.result))


def last_seen(operation: Operation) -> float:
    """Return the time of the answer, or that of the call if there is none."""
    return operation.call if operation.return_ is None else operation.return_


class Excerpt:
    """Some operations of a history. None of them is a swap. Only the reads of the `readers` count, by their `id`."""

    def __init__(self, sources: Sources, operations: Sequence[Operation], readers: Container[int]) -> None:
        self.sources = sources
        self.readers = readers
        self.operations = operations
        self._ids = set(map(id, operations))
        first = min(map(called, operations))
        last = max(map(last_seen, operations))
        pools = dict.fromkeys(sources.pools[key] for each in operations for key in each.all_keys)
        swaps = [each for pool in pools for each in sources.swaps[pool] if first <= end(each) and each.call <= last]
        self.swaps = sorted(swaps, key=called)
        """The swaps that may have moved the values of these operations."""

    @cached_property
    def swapped(self) -> set[str]:
        """The keys of the swaps."""
        return {key for each in self.swaps for key in each.all_keys}

    def __contains__(self, operation: Operation) -> bool:
        return id(operation) in self._ids

    def history(self) -> list[Operation]:
        """Return the excerpt as a history."""
        return [*filter(None, map(self._reduced, self.operations)), *self.swaps]

    def own_part(self, reader: Operation, key: str, value: str) -> str | None:
        """Return a value without the appends of others, or None if this read does not count."""
        if id(reader) not in self.readers:
            return None
        origin = self.sources.origin(key, value)
        if not all(each in self for each in origin.head.before(reader)):
            return None
        text = origin.head.text
        for part in origin.tails:
            are_own = {each in self for each in part.before(reader)}
            if len(are_own) > 1:
                return None
            if all(are_own):
                text += part.text
        return text

    def _reduced(self, each: Operation) -> Operation | None:
        if is_failed_cas(each):
            writes = (write for write in self.sources.all_of(each.key) if write.call <= end(each))
            return each if all(write in self for write in writes) else None  # any of them may have made it fail
        needs = {key: self.own_part(each, key, value) for key, value in needs_of(each).items()}
        if each.op == "txn":
            return replace(each, reads=needs)
        if each.op == "get":
            return replace(each, result=needs.get(each.key))
        if each.op == "cas":
            compares = replace(each, expected=needs[each.key])
            return replace(compares, op="put", result=None) if compares.expected is None else compares
        return each
