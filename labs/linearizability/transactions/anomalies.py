"""Explain why a history is not strictly serializable: name the anomaly, and the operations that prove it.

A *proof* is an `Excerpt` whose operations contradict each other. Looking for one can take very long. So its limit
depends on the *work*: the number of steps that the checker needed to find that the history is wrong.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final, NamedTuple

from labs.linearizability.keys.search import Budget
from labs.linearizability.keys.unique_writes import return_time
from labs.linearizability.micro_operations import Transaction
from labs.linearizability.non_string_values import END_OF_ITEM, is_list, shown
from labs.linearizability.operation_text import describe, describe_with_answer
from labs.linearizability.transactions.counterexample import MAX_PROOF_OPERATIONS, first_wrong_answer, small_proof
from labs.linearizability.transactions.read_write_steps import appends_of, reads_of, writes_of
from labs.linearizability.transactions.subhistories import Excerpt, Origin, WriteIndex, has_observed_values
from labs.support.text import pluralize
from labs.traces.history import Operation

PROOF_BUDGET_FACTOR: Final = 3
"""The search for a small proof may take `PROOF_BUDGET_FACTOR * work` steps."""
ANSWER_BUDGET_FACTOR: Final = 24
"""The search for the first wrong answer may take `ANSWER_BUDGET_FACTOR * work` steps."""
EXTRA_STEPS: Final = 20_000
"""Both searches may take this many steps in addition. Otherwise they would give up too soon if `work` is small."""
NO_PROOF_TEXT: Final = "No small proof was found"


class SerialAnomaly(NamedTuple):
    """An anomaly. The first of the operations has the wrong answer."""

    anomaly: str
    key: str | None
    operations: tuple[Operation, ...]
    reason: str

    @property
    def text(self) -> str:
        """The whole explanation."""
        answer = f"{describe_with_answer(self.operations[0])}, but " if self.operations else ""
        return f"{self.anomaly}: {answer}{self.reason}"


def find_internal_anomaly(history: Sequence[Operation]) -> SerialAnomaly | None:
    """Find a transaction that contradicts itself."""
    for each in history:
        if isinstance(each, Transaction) and each.misread is not None:
            reason = f"its read of key {shown(each.misread)} contradicts its own earlier steps"
            return SerialAnomaly("inconsistent transaction", each.misread, (each,), reason)
    return None


def explain(history: Sequence[Operation], near: float, work: float) -> SerialAnomaly:
    """Explain a history that is not strictly serializable.

    `near` is the time in the history at which the checker noticed the contradiction. `work` is the number of steps that
    the checker took until then.
    """
    sources = WriteIndex(history)
    for_proof = EXTRA_STEPS + PROOF_BUDGET_FACTOR * work
    if proof := small_proof(sources, history, near, Budget(for_proof)):
        return _named(proof)
    answer = first_wrong_answer(history, near, Budget(EXTRA_STEPS + ANSWER_BUDGET_FACTOR * work))
    if answer is None:
        reason = f"no order explains all answers. {NO_PROOF_TEXT}, and no single wrong answer"
        return SerialAnomaly("order broken", None, (), reason)
    is_elsewhere = not answer.call <= near <= return_time(answer)
    if is_elsewhere and (proof := small_proof(sources, history, return_time(answer), Budget(for_proof))):
        return _named(proof)
    reason = f"no order explains that with the other answers so far. They agree without it. {NO_PROOF_TEXT}"
    return SerialAnomaly("order broken", answer.key, (answer,), reason)


class Read(NamedTuple):
    """A read that is part of a proof."""

    proof: Excerpt
    reader: Operation
    key: str
    value: str
    origin: Origin

    @property
    def may_be_moved(self) -> bool:
        """Whether a swap may have moved the value to this key from another key."""
        return self.key in self.proof.swapped

    @property
    def only_put(self) -> Operation | None:
        """The write that the value must begin with, if there is exactly one."""
        if not self.origin.head.text or self.origin.is_ambiguous:
            return None
        writers = list(self.origin.head.before(self.reader))
        return writers[0] if len(writers) == 1 else None

    def saw(self, write: Operation) -> bool:
        """Return whether the value certainly comes from this write, at least in part."""
        if self.only_put is write:
            return True
        return any(len(part.writers) == 1 and part.writers[0] is write for part in self.origin.tails)

    def was_put_before(self, write: Operation) -> bool:
        """Return whether all puts that the value may begin with had returned when this write was called."""
        return all(return_time(each) < write.call for each in self.origin.head.before(self.reader))

    def missed(self, write: Operation) -> bool:
        """Return whether `write` changes this key, and the reader certainly got a value from before that change."""
        tail = appends_of(write).get(self.key)
        lacks_appended_text = bool(tail and tail not in self.value)
        overwrites_key = not tail and self.key in writes_of(write)
        if not (lacks_appended_text or overwrites_key) or self.may_be_moved:
            return False
        # `write` may be a txn that has read this same value. Then the value is older than `write`, unless a second
        # put can have written the value again.
        has_one_put = self.only_put is not None and len(self.origin.head.writers) == 1
        if has_one_put and reads_of(write).get(self.key) == self.value:
            return True
        return self.was_put_before(write)


def _reads(proof: Excerpt, reader: Operation) -> list[Read]:
    return [
        Read(proof, reader, key, value, proof.sources.origin(key, value))
        for key, value in reads_of(reader).items()
        if proof.own_part(reader, key, value) is not None
    ]


def _others(reads: list[Read]) -> list[Operation]:
    """Return the operations of the proof, except the reader. All `reads` belong to one reader."""
    return [each for each in reads[0].proof.operations if each is not reads[0].reader]


def _named(proof: Excerpt) -> SerialAnomaly:
    """Name the anomaly. The result has all operations of the proof, whether its reason mentions them or not."""
    readers = [each for each in proof.operations if has_observed_values(each)]
    # A proof uses only the reads of `proof.readers`, so put those first. Within each group, the latest answer is first.
    readers.sort(key=lambda each: (id(each) in proof.readers, return_time(each)), reverse=True)
    all_reads = [_reads(proof, reader) for reader in readers]
    all_reads = [reads for reads in all_reads if reads]
    for rule in (_impossible_values, _fractured_reads, _copied_values, _mixed_writes, _missed_updates, _stale_reads):
        for reads in all_reads:
            anomaly = next(rule(reads), None)
            if anomaly is not None:
                operations = {id(each): each for each in (*anomaly.operations, *proof.operations)}
                return anomaly._replace(operations=tuple(operations.values()))
    return _broken_order(proof, readers[0])


def _broken_order(proof: Excerpt, answer: Operation) -> SerialAnomaly:
    """Explain a proof that fits no rule, by listing its operations."""
    others = [each for each in proof.operations if each is not answer]
    latest_first = proof.swaps[::-1]
    swaps = latest_first[: MAX_PROOF_OPERATIONS - len(proof.operations)]
    named = sorted([*others, *swaps], key=lambda each: each.call)
    texts = [describe_with_answer(each) for each in named]
    if left_out := len(proof.swaps) - len(swaps):
        texts.append(f"This leaves out {pluralize(left_out, 'earlier swap')}. {NO_PROOF_TEXT}")
    reason = f"no order of these operations explains that: {'. '.join(texts)}" if texts else "no write explains that"
    return SerialAnomaly("order broken", answer.key, (answer, *named), reason)


def _impossible_values(reads: list[Read]) -> Iterator[SerialAnomaly]:
    """Find values that the writes cannot make: a part has no writer, is a piece of an append, or occurs twice."""
    for proof, reader, key, _, origin in reads:
        if is_list(origin.rest):
            item = origin.rest[: origin.rest.index(END_OF_ITEM) + 1]
            appends = proof.sources.appends[proof.sources.pools[key]]
            for tail, appenders in appends.writers.items():
                write = appenders[0]
                if item in tail and write is not reader:
                    reason = f"{describe(write)} appended {shown(tail)} to key {shown(key)} in one piece"
                    yield SerialAnomaly("fractured read", key, (reader, write), reason)
            reason = f"nobody had committed {shown(item)} to key {shown(key)}"
            yield SerialAnomaly("value from nowhere", key, (reader,), reason)
        times = Counter(part.text for part in origin.tails)
        for part in (origin.head, *origin.tails):
            writers = [each for each in part.before(reader) if each is not reader]
            if part.text and not writers:
                reason = f"nobody had committed {shown(part.text)} to key {shown(key)}"
                yield SerialAnomaly("value from nowhere", key, (reader,), reason)
            if part is not origin.head and len(writers) == 1 and times[part.text] > 1:
                reason = f"only {describe(writers[0])} wrote {shown(part.text)}"
                yield SerialAnomaly("applied twice", key, (reader, writers[0]), reason)


def _fractured_reads(reads: list[Read]) -> Iterator[SerialAnomaly]:
    """Find a write that the reader saw in one key, but missed in another."""
    for write in _others(reads):
        new = next((read for read in reads if read.saw(write)), None)
        old = next((read for read in reads if read is not new and read.missed(write)), None)
        if new and old:
            parts = f"{shown(new.key)} is new, and {shown(old.key)} is still old"
            reason = f"that is only a part of {describe(write)}: {parts}"
            yield SerialAnomaly("fractured read", old.key, (new.reader, write), reason)


def _copied_values(reads: list[Read]) -> Iterator[SerialAnomaly]:
    """Find a value that was written to only one key, but that the reader found in two."""
    for write in _others(reads):
        times = Counter(writes_of(write).values())
        first_reads: dict[str, Read] = {}
        for read in reads:
            if read.only_put is not write or times[read.value] != 1:
                continue
            twin = first_reads.setdefault(read.value, read)
            if twin is not read:
                swaps = [each for each in read.proof.swaps if set(each.all_keys) == {read.key, twin.key}]
                reason = f"{describe(write)} wrote {shown(read.value)} only once, and a swap never copies a value"
                yield SerialAnomaly("fractured read", read.key, (read.reader, write, *swaps[-1:]), reason)


def _mixed_writes(reads: list[Read]) -> Iterator[SerialAnomaly]:
    """Find two writes of the same keys, where the reader got some keys from one write and some from the other."""

    def keys_won(winner: Operation, loser: Operation) -> list[str]:
        """Return the keys that both have written, and in which the reader found the value of `winner`."""
        keys = writes_of(loser)
        return [read.key for read in reads if read.only_put is winner and read.key in keys and not read.may_be_moved]

    for write, rival in combinations(_others(reads), 2):
        keys = keys_won(winner=rival, loser=write)
        if keys and keys_won(winner=write, loser=rival):
            reason = f"that mixes {describe(write)} with {describe(rival)}. The later one overwrites both keys"
            yield SerialAnomaly("fractured read", keys[0], (reads[0].reader, write, rival), reason)


def _missed_updates(reads: list[Read]) -> Iterator[SerialAnomaly]:
    """Find two transactions that have each missed a write of the other."""
    proof, reader = reads[0].proof, reads[0].reader
    for other in _others(reads):
        missed_by_reader = [read.key for read in reads if read.missed(other)]
        missed_by_other = {read.key for read in _reads(proof, other) if read.missed(reader)}
        if missed_by_reader and missed_by_other:
            missed_by_both = [key for key in missed_by_reader if key in missed_by_other]
            other_answer = describe_with_answer(other)
            reason = f"{other_answer}. One of them came second, and should have seen the write of the first"
            if missed_by_both:
                yield SerialAnomaly("lost update", missed_by_both[0], (reader, other), reason)
            else:
                yield SerialAnomaly("write skew", missed_by_reader[0], (reader, other), reason)


def _stale_reads(reads: list[Read]) -> Iterator[SerialAnomaly]:
    """Find a write that the reader missed, although the write had returned before the reader was called."""
    for read in reads:
        for write in read.proof.operations:
            if return_time(write) < read.reader.call and read.missed(write):
                reason = f"{describe(write)} had already changed key {shown(read.key)}"
                if read.origin.head.text and read.was_put_before(write):
                    reason += f", after the last write of {shown(read.origin.head.text)}"
                yield SerialAnomaly("stale read", read.key, (read.reader, write), reason)
