"""Reduce a history with transactions to steps that read and write whole values.

If nobody reads a value, its content does not matter, so it is replaced by None.

An append becomes a read and a write if an answer
shows what it was appended to: if a client got "1;2;", then Append("2;") read "1;" and wrote "1;2;".
"""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from labs.linearizability.keys.unique_writes import return_time
from labs.linearizability.micro_operations import Transaction
from labs.traces.history import Operation


class NoSerialOrder(Exception):
    """No order of the operations explains all answers. The contradiction was noticed at the time `near`."""

    def __init__(self, near: float) -> None:
        self.near = near


@dataclass(slots=True, eq=False)
class SerialStep:
    """An operation that takes effect between `call` and `end`. If `end` is infinite, it need not take effect."""

    operation: Operation
    call: float
    end: float
    reads: dict[str, str]
    writes: dict[str, str | None]
    appends: dict[str, str]
    """The appends that could not be turned into a read and a write."""
    is_computed: bool
    """Whether some values in `writes` are unknown until the step is executed, as in a swap."""
    follows: list[SerialStep] = field(default_factory=list)
    """Steps that come before this one in every legal order."""


@dataclass(slots=True, eq=False)
class Version:
    """A value that is read, with the steps that read it and the steps that write it."""

    readers: list[SerialStep] = field(default_factory=list)
    writers: list[SerialStep] = field(default_factory=list)


@dataclass(slots=True, eq=False)
class KeyPool:
    """Keys between which swaps can move values. A key that is never swapped has a pool of its own."""

    keys: list[str]
    versions: defaultdict[str, Version] = field(default_factory=lambda: defaultdict(Version))
    writers: list[SerialStep] = field(default_factory=list)
    is_traced: bool = True
    """Whether `versions` has all readers and writers of each value.

    False if the pool has a cas, or if a value that was read can come from its writes in several ways.
    """
    wanted: list[str] = field(default_factory=list)
    """All values that are read, or that a cas expects, in sorted order. Only filled if `is_traced` is false."""

    def may_be_read(self, value: str) -> bool:
        """Return whether a wanted value begins with `value`."""
        place = bisect_left(self.wanted, value)
        return place < len(self.wanted) and self.wanted[place].startswith(value)


def reads_of(operation: Operation) -> dict[str, str]:
    """Return the values that a get or a txn got, by key."""
    if operation.return_ is None:
        return {}
    reads = {operation.key: operation.result} if operation.op == "get" else (operation.reads or {})
    return {key: value for key, value in reads.items() if value is not None}


def writes_of(operation: Operation) -> dict[str, str]:
    """Return the values that a put or a txn writes, by key."""
    if operation.op == "put":
        return {operation.key: operation.value or ""}
    return operation.writes or {}


def appends_of(operation: Operation) -> dict[str, str]:
    """Return what an append or a txn appends, by key."""
    if isinstance(operation, Transaction):
        return operation.appends
    return {operation.key: operation.value} if operation.op == "append" and operation.value else {}


def steps_of(operations: Sequence[Operation]) -> tuple[list[SerialStep], dict[str, KeyPool]]:
    """Return the steps that matter, and the pool of each key. The first step writes "" to all keys."""
    pools = pools_of(operations)
    start = Operation("", "txn", "", call=-math.inf, return_=-math.inf, writes=dict.fromkeys(pools, ""))
    steps = [_step(each) for each in (start, *operations)]
    for step in steps:
        for key, value in step.reads.items():
            pools[key].versions[value].readers.append(step)
        for pool in {pools[key] for key in step.writes}:
            pool.writers.append(step)
    for pool in dict.fromkeys(pools.values()):
        compared = [step.operation.expected or "" for step in pool.writers if step.operation.op == "cas"]
        if compared or not _trace_appends(pool, pools):
            pool.is_traced = False
            pool.wanted = sorted([*pool.versions, *compared])
    for step in steps:
        _link_writes(step, pools)
    return [step for step in steps if _matters(step)], pools


def pools_of(operations: Sequence[Operation]) -> dict[str, KeyPool]:
    """Return the pool of each key, still without versions and writers."""
    keys = dict.fromkeys(key for each in operations for key in each.all_keys)
    pools = {key: KeyPool([key]) for key in keys}
    for each in operations:
        if each.op == "swap":
            small, large = sorted((pools[key] for key in each.all_keys), key=lambda pool: len(pool.keys))
            if small is not large:
                large.keys += small.keys
                pools.update(dict.fromkeys(small.keys, large))
    return pools


def _step(operation: Operation) -> SerialStep:
    if operation.op == "cas" or (operation.op == "swap" and operation.key != operation.value):
        unknown: dict[str, str | None] = dict.fromkeys(operation.all_keys)
        return SerialStep(operation, operation.call, return_time(operation), {}, unknown, {}, is_computed=True)
    appends = dict(appends_of(operation))
    writes = dict.fromkeys(appends) | writes_of(operation)
    reads = reads_of(operation)
    return SerialStep(
        operation, operation.call, return_time(operation), reads, writes, appends, is_computed=bool(appends)
    )


def _trace_appends(pool: KeyPool, pools: dict[str, KeyPool]) -> bool:
    """Turn the appends into reads and writes. Return False, and change nothing, if a value has several origins."""
    appends: defaultdict[str, list[tuple[SerialStep, str]]] = defaultdict(list)
    for step in pool.writers:
        for key, tail in step.appends.items():
            if pools[key] is pool:
                appends[tail].append((step, key))
    traced = _origins(pool, appends) if appends else {}
    if traced is None:
        return False
    for (step, key), (old, value) in traced.items():
        if key not in step.reads:
            step.reads[key] = old
            pool.versions[old].readers.append(step)
        if step.reads[key] == old:  # otherwise the txn saw another value, and `value` is left without a writer
            step.writes[key] = value
    for step, key in chain.from_iterable(appends.values()):
        del step.appends[key]
        step.is_computed = bool(step.appends)
    return True


def _origins(
    pool: KeyPool, appends: Mapping[str, list[tuple[SerialStep, str]]]
) -> dict[tuple[SerialStep, str], tuple[str, str]] | None:
    """For each append that a reader saw, return the value before it and the value after it.

    An append is given by its step and its key. `appends` has the appends of the pool, by the text that they append.
    Return None if the writes can make a value in several ways.
    """
    keys = set(pool.keys)
    # The first step writes all keys, and a pool may have many. `&` is fast anyway: it loops over the smaller set.
    put_values = {step.writes[key] for step in pool.writers for key in step.writes.keys() & keys}
    lengths = set(map(len, appends))

    def cuts(value: str) -> list[tuple[str, str]]:
        """Return each way to cut a value into a beginning and an appended text."""
        return [(value[:-size], value[-size:]) for size in lengths if size <= len(value) and value[-size:] in appends]

    traced: dict[tuple[SerialStep, str], tuple[str, str]] = {}
    values, known = list(pool.versions), set(pool.versions)
    for value in values:  # the list grows during the loop
        origins: list[tuple[str, tuple[SerialStep, str]]] = []
        for old, tail in cuts(value):
            if old in put_values or cuts(old):
                origins += [(old, append) for append in appends[tail]]
        if len(origins) > 1 or (origins and value in put_values):
            return None
        for old, append in origins:
            # An append makes only one value. A second value gets no writer, so `constrain` will raise `NoSerialOrder`.
            traced.setdefault(append, (old, value))
            if old not in known:
                known.add(old)
                values.append(old)
    return traced


def _link_writes(step: SerialStep, pools: dict[str, KeyPool]) -> None:
    """Add the step to the writers of its values. In a traced pool, replace a value that nobody reads by None."""
    for key, value in step.writes.items():
        if value is not None and value in pools[key].versions:
            pools[key].versions[value].writers.append(step)
        elif pools[key].is_traced:
            step.writes[key] = None


def _matters(step: SerialStep) -> bool:
    """Return whether the search needs this step. It can leave out an unanswered step whose effect nobody saw."""
    return step.end < math.inf or step.is_computed or any(value is not None for value in step.writes.values())
