"""Find a few answers that prove that a history is not strictly serializable, and name the anomaly.

Forgetting an answer can only make a history easier to explain: the operation may then take effect at any later time, or
never. So we forget as many answers as possible while the history stays wrong. The answers of swaps are always kept,
because each open swap doubles the work of the search.
"""

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import permutations
from typing import Final, NamedTuple

from msgspec.structs import replace

from labs.linearizability.epochs import end
from labs.linearizability.phrases import answer_of, describe, values_text
from labs.linearizability.search import Budget, LimitExceeded
from labs.linearizability.serial_search import require_order
from labs.linearizability.serial_steps import NoOrder, reads_of, writes_of
from labs.linearizability.values import shown
from labs.traces.history import Operation

EFFORT: Final = 200_000
"""The steps that may be spent on making the proof smaller. Each operation of each attempt counts as a step, too."""
MOST_NAMED: Final = 8
"""An explanation names at most this many operations beside the wrong answer."""


class Finding(NamedTuple):
    """An anomaly. The first of the operations has the wrong answer."""

    anomaly: str
    key: str
    operations: tuple[Operation, ...]
    reason: str

    @property
    def text(self) -> str:
        """The whole explanation."""
        return f"{self.anomaly}: {_told(self.operations[0])}, but {self.reason}"


class Evidence:
    """A history that is not strictly serializable, with an index of its writes."""

    def __init__(self, history: Sequence[Operation]) -> None:
        self.history = history
        self.swaps = [each for each in history if each.op == "swap"]
        self.swapped = {key for each in self.swaps for key in each.all_keys}
        self.updates = [each for each in history if each.op in ("append", "cas")]
        self.writers: defaultdict[str, list[tuple[str, Operation]]] = defaultdict(list)
        for each in history:
            for key, value in writes_of(each).items():
                self.writers[value].append((key, each))
        self.lengths = sorted(set(map(len, self.writers)))
        self.budget = Budget(EFFORT)

    def sources(self, key: str, value: str) -> list[Operation]:
        """Return all writes that may have contributed to a value that was read from `key`."""
        keys = self.swapped if key in self.swapped else {key}
        updates = [each for each in self.updates if each.key in keys and (each.value or "") in value]
        starts = [value[:size] for size in self.lengths if size <= len(value)] if updates else [value]
        return [each for start in starts for to, each in self.writers.get(start, ()) if to in keys] + updates

    def background(self, answers: Sequence[Operation]) -> list[Operation]:
        """Return the other operations that could help to explain these answers."""
        reads = dict.fromkeys(read for each in answers for read in reads_of(each).items())
        found = [source for read in reads for source in self.sources(*read)]
        if any(each.op == "cas" for each in (*answers, *found)):
            found = list(self.history)  # any write can change the outcome of a cas
        first, last = min(each.call for each in (*answers, *found)), max(map(end, answers))
        if any(key in self.swapped for each in answers for key in each.all_keys):
            found += [each for each in self.swaps if end(each) >= first]
        kept = set(map(id, answers))
        return list({id(each): each for each in found if each.call <= last and id(each) not in kept}.values())

    def is_proof(self, answers: Sequence[Operation]) -> bool:
        """Return whether these answers are known to contradict each other."""
        if not answers or self.budget.left <= 0:
            return False
        rest = [e if e.op == "swap" else replace(e, return_=None, result=None) for e in self.background(answers)]
        allowed = self.budget.left / 4
        budget = Budget(allowed)
        try:
            require_order([*answers, *rest], budget)
        except (NoOrder, LimitExceeded) as outcome:
            return isinstance(outcome, NoOrder)
        finally:
            self.budget.left -= allowed - budget.left + len(answers) + len(rest)
        return False

    def proof(self, near: float) -> list[Operation]:
        """Return few answers that contradict each other. Those close to the time `near` are preferred, and first."""
        answers = [each for each in self.history if each.return_ is not None and each.op != "swap"]
        answers.sort(key=lambda each: (max(each.call - near, near - end(each), 0), end(each)))
        size = 1
        while size < len(answers) and not self.is_proof(answers[:size]):
            size *= 2
        answers = answers[:size]
        while (size := size // 2) and self.budget.left > 0:
            for start in reversed(range(0, len(answers), size)):
                if self.is_proof(fewer := answers[:start] + answers[start + size :]):
                    answers = fewer
        return answers

    def written_by(self, key: str, value: str) -> float:
        """Return the latest time at which `key` can have got this value. It is infinite if that is unknown."""
        return math.inf if key in self.swapped else max(map(end, self.sources(key, value)), default=-math.inf)

    def only_writer(self, key: str, value: str) -> Operation | None:
        """Return the write that a value must come from, or None if there is no single one."""
        sources = self.sources(key, value)
        return sources[0] if value and len(sources) == 1 else None


def explain(history: Sequence[Operation], near: float) -> Finding:
    """Explain a history that is not strictly serializable. `near` comes from `NoOrder`."""
    evidence = Evidence(history)
    proof = evidence.proof(near)
    readers = [each for each in proof if reads_of(each) or each.op == "cas"]
    readers = sorted(readers, key=end, reverse=True) if len(proof) <= MOST_NAMED else readers[:MOST_NAMED]
    # Swaps hide where a value comes from. Those before or after the proof must not keep us from naming the anomaly.
    background = evidence.background(proof)
    first, last = min(each.call for each in (*proof, *background) if each.op != "swap"), max(map(end, proof))
    evidence = Evidence(
        [each for each in history if each.call <= last and (end(each) if each.op == "swap" else each.call) >= first]
    )
    for rule in (_impossible_values, _fractured_reads, _missed_updates, _stale_reads):
        for reader in readers:
            for finding in rule(evidence, reader, proof[: 4 * MOST_NAMED]):
                return finding
    others = [each for each in proof if each is not readers[0]] + background[::-1]
    named = sorted(others[:MOST_NAMED], key=lambda each: each.call)
    texts = [*map(_told, named), *[f"and {len(others) - len(named):,} more"] * (len(others) > len(named))]
    reason = f"no order of these operations explains that: {'; '.join(texts)}" if named else "no write explains that"
    return Finding("order broken", readers[0].key, (readers[0], *named), reason)


def _impossible_values(evidence: Evidence, reader: Operation, proof: Sequence[Operation]) -> Iterator[Finding]:
    for key, value in reads_of(reader).items():
        sources = [each for each in evidence.sources(key, value) if each.call <= end(reader) and each is not reader]
        if value and not sources:
            reason = f"nobody had written {shown(value)} to {shown(key)}"
            yield Finding("value from nowhere", key, (reader,), reason)
        if len(proof) > 1:
            continue  # a part can seem to repeat in a legal value: "ab" + "a" + "b"
        parts = [part for each in sources for part in (each.writes or {key: each.value or ""}).values()]
        for each in sources:
            tail = each.value if each.op == "append" else None
            if tail and value.count(tail) > 1 and sum(part.count(tail) for part in parts) == 1:
                yield Finding("applied twice", key, (reader, each), f"only {describe(each)} wrote {shown(tail)}")


def _fractured_reads(evidence: Evidence, reader: Operation, proof: Sequence[Operation]) -> Iterator[Finding]:
    reads = reads_of(reader)
    writers = {key: evidence.only_writer(key, value) for key, value in reads.items()}
    for seen, missed in permutations(reads, 2):
        write, rival = writers[seen], writers[missed]
        if write is None or write is reader:
            continue
        written = writes_of(write)
        if rival is write and reads[seen] == reads[missed] and list(written.values()).count(reads[seen]) == 1:
            swaps = [each for each in evidence.swaps if each.call <= end(reader) and {*each.all_keys} == {seen, missed}]
            reason = f"{describe(write)} wrote {shown(reads[seen])} only once, and a swap never copies a value"
            yield Finding("fractured read", missed, (reader, write, *swaps[-1:]), reason)
        if missed not in written or rival is write:
            continue
        if evidence.written_by(missed, reads[missed]) < write.call:
            reason = f"that is only a part of {describe(write)}: {shown(seen)} is new, and {shown(missed)} is still old"
            yield Finding("fractured read", missed, (reader, write), reason)
        if rival not in (None, reader) and rival and seen in writes_of(rival) and not evidence.swapped & {seen, missed}:
            reason = f"that mixes {describe(write)} with {describe(rival)}. The later one overwrites both keys"
            yield Finding("fractured read", missed, (reader, write, rival), reason)


def _missed_updates(evidence: Evidence, reader: Operation, proof: Sequence[Operation]) -> Iterator[Finding]:
    def missed(one: Operation, other: Operation) -> list[str]:
        reads = reads_of(one)
        return [key for key in writes_of(other) if key in reads and is_replaced(key, reads[key], other)]

    def is_replaced(key: str, value: str, write: Operation) -> bool:
        is_unique = key not in evidence.swapped and evidence.only_writer(key, value) is not None
        return (is_unique and reads_of(write).get(key) == value) or evidence.written_by(key, value) < write.call

    for other in proof:
        if other is not reader and (mine := missed(reader, other)) and (theirs := missed(other, reader)):
            both = [key for key in mine if key in theirs]
            reason = f"{_told(other)}. One of them came second, and should have seen the write of the first"
            yield Finding("lost update" if both else "write skew", (both or mine)[0], (reader, other), reason)


def _stale_reads(evidence: Evidence, reader: Operation, proof: Sequence[Operation]) -> Iterator[Finding]:
    for key, value in reads_of(reader).items():
        written = evidence.written_by(key, value)
        for write in (each for each in evidence.history if written < each.call and end(each) < reader.call):
            if key in writes_of(write) or (write.op == "append" and write.key == key):
                yield Finding("stale read", key, (reader, write), f"{describe(write)} had already changed {shown(key)}")


def _told(operation: Operation) -> str:
    if operation.op == "cas":
        return f"{describe(operation)} gave {answer_of(operation)}"
    reads = reads_of(operation)
    return f"{describe(operation)} gave {values_text(reads)}" if reads else describe(operation)
