"""Make an excerpt: a short history that consists of a few operations of a long one.

Invariant: if a history is strictly serializable, so is each excerpt. So if no order explains an excerpt, its operations
contradict each other, whatever the other operations did.

To keep the invariant, an excerpt must not depend on the operations outside of it. It leaves out a read if an outside
operation may have written the value. If an outside operation has appended a text, the excerpt removes this text from
the values that are read. The excerpt also contains all swaps that may have moved its values.
"""

from collections import defaultdict
from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain, pairwise, takewhile
from typing import NamedTuple

from msgspec.structs import replace

from labs.linearizability.keys.search import is_failed_cas
from labs.linearizability.keys.unique_writes import AmbiguousHistory, call_time, return_time, split_into_writes
from labs.linearizability.transactions.read_write_steps import KeyPool, appends_of, pools_of, reads_of, writes_of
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
        """Yield the writers that the reader can have seen: those that were called by the time it returned."""
        return takewhile(lambda each: each.call <= return_time(reader), self.writers)


class Origin(NamedTuple):
    """How a value was made. The head is a put or the empty string, and the tails were appended to it."""

    head: ValuePart
    """The beginning of the value. If `is_ambiguous`, the whole value, with all writes that may be part of it."""
    tails: list[ValuePart]
    rest: str = ""
    """If the value cannot be made at all, this is the end of the value, from the position where no write fits."""
    is_ambiguous: bool = False
    """Whether the written values can make this value in several ways."""

    @property
    def size(self) -> int:
        """The number of writers of all parts."""
        return sum(len(part.writers) for part in (self.head, *self.tails))


class WriteIndex:
    """An index of the writes of a history."""

    def __init__(self, history: Sequence[Operation]) -> None:
        self.pools = pools_of(history)
        self.puts: defaultdict[KeyPool, Writes] = defaultdict(Writes)
        self.appends: defaultdict[KeyPool, Writes] = defaultdict(Writes)
        self.swaps: defaultdict[KeyPool, list[Operation]] = defaultdict(list)
        self._origins: dict[tuple[str, str], Origin] = {}
        for operation in sorted(history, key=call_time):
            written = {operation.key: operation.value or ""} if _may_match(operation) else writes_of(operation)
            for key, value in written.items():
                self.puts[self.pools[key]].writers[value].append(operation)
            for key, value in appends_of(operation).items():
                self.appends[self.pools[key]].writers[value].append(operation)
            if operation.op == "swap":
                self.swaps[self.pools[operation.key]].append(operation)

    def origin(self, key: str, value: str) -> Origin:
        """Return which writes may have made this value."""
        if (key, value) not in self._origins:
            pool = self.pools[key]
            self._origins[key, value] = _origin(value, self.puts[pool], self.appends[pool])
        return self._origins[key, value]

    def all_of(self, key: str) -> Iterator[Operation]:
        """Yield all operations, except swaps, that may change the value of a key."""
        for writes in (self.puts, self.appends):
            yield from chain.from_iterable(writes[self.pools[key]].writers.values())


def _origin(value: str, puts: Writes, appends: Writes) -> Origin:
    try:
        ends = split_into_writes(value, puts, appends)
    except AmbiguousHistory:
        writers: list[Operation] = []
        for size in (0, *puts.lengths):
            writers += puts.writers.get(value[:size], ())
        for text, appenders in appends.writers.items():
            if text in value:
                writers += appenders
        return Origin(ValuePart(value, sorted(writers, key=call_time)), [], is_ambiguous=True)
    if ends[-1] < len(value):
        return Origin(ValuePart(value, ()), [], rest=value[ends[-1] :])
    put_text = value[: ends[0]]
    appended_texts = [value[begin:finish] for begin, finish in pairwise(ends)]
    tails = [ValuePart(text, appends.writers[text]) for text in appended_texts]
    return Origin(ValuePart(put_text, puts.writers.get(put_text, ())), tails)


def required_values(operation: Operation) -> dict[str, str]:
    """Return, by key, the values that an operation has read. For a cas that may have succeeded, its expected value."""
    return {operation.key: operation.expected or ""} if _may_match(operation) else reads_of(operation)


def _may_match(operation: Operation) -> bool:
    """Return whether this is a cas that has succeeded, or may have."""
    return operation.op == "cas" and not is_failed_cas(operation)


def has_observed_values(operation: Operation) -> bool:
    """Return whether an operation has an answer that depends on the values of its keys."""
    return bool(reads_of(operation) or (operation.op == "cas" and operation.result))


def last_event_time(operation: Operation) -> float:
    """Return the time of the answer, or that of the call if there is none."""
    return operation.call if operation.return_ is None else operation.return_


class Excerpt:
    """Some operations of a history. None of them is a swap.

    `readers` has the `id` of each operation whose reads count. The reads of the other operations are left out.
    """

    def __init__(self, sources: WriteIndex, operations: Sequence[Operation], readers: Container[int]) -> None:
        self.sources = sources
        self.readers = readers
        self.operations = operations
        self._ids = set(map(id, operations))
        first = min(map(call_time, operations))
        last = max(map(last_event_time, operations))
        pools = dict.fromkeys(sources.pools[key] for each in operations for key in each.all_keys)
        swaps: list[Operation] = []
        for pool in pools:
            swaps += [swap for swap in sources.swaps[pool] if first <= return_time(swap) and swap.call <= last]
        self.swaps = sorted(swaps, key=call_time)
        """The swaps that may have moved the values of these operations."""

    @cached_property
    def swapped(self) -> set[str]:
        """The keys of the swaps."""
        return {key for each in self.swaps for key in each.all_keys}

    def __contains__(self, operation: Operation) -> bool:
        return id(operation) in self._ids

    def history(self) -> list[Operation]:
        """Return the excerpt as a history."""
        reduced = [self._reduced(each) for each in self.operations]
        return [each for each in reduced if each is not None] + self.swaps

    def own_part(self, reader: Operation, key: str, value: str) -> str | None:
        """Return the value that `reader` got, without the texts that operations outside the excerpt have appended.

        Return None if the excerpt must leave out this read.
        """
        if id(reader) not in self.readers:
            return None
        origin = self.sources.origin(key, value)
        if not all(each in self for each in origin.head.before(reader)):
            return None
        text = origin.head.text
        for part in origin.tails:
            is_inside = [writer in self for writer in part.before(reader)]
            if any(is_inside) and not all(is_inside):  # the writer may be inside or outside of the excerpt
                return None
            if all(is_inside):
                text += part.text
        return text

    def _reduced(self, operation: Operation) -> Operation | None:
        """Remove the parts of an operation that depend on operations outside the excerpt. None if nothing is left."""
        if is_failed_cas(operation):
            writes = (write for write in self.sources.all_of(operation.key) if write.call <= return_time(operation))
            # Any of these writes may have made the cas fail, so the excerpt needs them all.
            return operation if all(write in self for write in writes) else None
        needs = {key: self.own_part(operation, key, value) for key, value in required_values(operation).items()}
        if operation.op == "txn":
            return replace(operation, reads=needs)
        if operation.op == "get":
            return replace(operation, result=needs.get(operation.key))
        if operation.op == "cas":
            expected = needs[operation.key]
            if expected is None:
                return replace(operation, op="put", expected=None, result=None)
            return replace(operation, expected=expected)
        return operation
