"""Find the few operations in the history that a wrong Get contradicts.

A value consists of one Put and the Appends after it. Only the writes at the first difference between the result and
the expected value matter, however long the two are.
"""

import math
from collections.abc import Sequence
from typing import Final, NamedTuple

from labs import linearizability
from labs.linearizability.keys.unique_writes import return_time
from labs.linearizability.operation_text import describe
from labs.traces.findings import ReadAnomaly
from labs.traces.history import History, Operation

STEP_LIMIT: Final = 10_000
"""The search for a contradiction may take this many steps. The test has failed already, so giving up does no harm."""
TIME_DIGITS: Final = 4
"""Times have as many decimal places as in the story."""
_ANOMALIES: Final[dict[str, ReadAnomaly]] = {"lost write": "lost", "stale read": "lost", "applied twice": "twice"}


class ReadConflict(NamedTuple):
    """The operations that a Get contradicts, a sentence about them, and the kind of conflict. Each may be empty."""

    operations: tuple[Operation, ...] = ()
    sentence: str = ""
    anomaly: ReadAnomaly = ""


def anomaly_of(verdict: linearizability.Verdict) -> ReadAnomaly:
    """Return whether the check of a history has found a write that was lost, or one that was executed twice."""
    return _ANOMALIES.get(verdict.anomaly, "")


def find_read_conflict(read: Operation, history: History, expected: str | None, values: Sequence[str]) -> ReadConflict:
    """Return what an answered read contradicts. The check has stated the `expected` value, or only some `values`."""
    earlier = [
        each for each in history if read.key in each.all_keys and each.call < return_time(read) and each is not read
    ]
    if linearizability.has_transactions([read, *earlier]):
        return _proof(read, [each for each in history if each is not read])
    writes = [each for each in earlier if each.op in ("put", "append")]
    if expected is not None and expected != read.result:
        conflict = _at_first_difference(read, expected, writes)
        return conflict._replace(operations=(*conflict.operations, *_earlier_read(read, expected, earlier, conflict)))
    by_value = {each.value: each for each in writes}
    named = tuple(by_value[value] for value in values if value in by_value)
    if named and all(each.op == "append" for each in named):
        return ReadConflict(named, anomaly=_miscounted(named[0], read, writes))
    proof = _proof(read, earlier)
    return proof if proof.operations else ReadConflict(named)


def _miscounted(append: Operation, read: Operation, writes: Sequence[Operation]) -> ReadAnomaly:
    """Return whether a result has the value of an Append too seldom or too often."""
    found = (read.result or "").count(append.value or "")
    if found > sum((each.value or "").count(append.value or "") for each in writes):
        return "twice"
    return "" if found else "lost"


def _proof(read: Operation, earlier: Sequence[Operation]) -> ReadConflict:
    """Return the operations with which this read is not linearizable, if it is the first wrong one."""
    _, explained = linearizability.check_lazily([*earlier, read], STEP_LIMIT, is_thorough=False)
    verdict = explained()
    if not verdict.operations or verdict.operations[0] is not read:
        return ReadConflict()
    return ReadConflict(verdict.operations[1:], anomaly=anomaly_of(verdict))


def _earlier_read(
    read: Operation, expected: str, earlier: Sequence[Operation], conflict: ReadConflict
) -> list[Operation]:
    """Return the latest Get that gave the expected value after the disputed writes had begun, if there is one."""
    since = max((each.call for each in conflict.operations), default=-math.inf)
    return [each for each in earlier if each.result == expected and since < return_time(each) < read.call][-1:]


def _at_first_difference(read: Operation, expected: str, writes: Sequence[Operation]) -> ReadConflict:
    rest = read.result or ""
    parts = _parts(expected, writes)
    if parts is None:
        return ReadConflict()
    put = _put_of(rest, writes)
    if put is not None and put.value and put is not _put_of(expected, writes):
        return _instead(put, parts[0] if parts else None)._replace(anomaly="lost")
    common: list[Operation] = []
    while parts and rest.startswith(parts[0].value or ""):
        rest = rest.removeprefix(parts[0].value or "")
        common.append(parts.pop(0))
    missing = parts[0] if parts else None
    if missing is not None and (missing.value or "") not in rest:
        return _lacking(missing, common)._replace(anomaly="lost")
    repeated = _append_of(rest, common[::-1])
    if repeated is not None and _times_written(repeated, writes) == 1:
        return ReadConflict((repeated,), f"The result repeats {_value_of(repeated)}.", "twice")
    found = _append_of(rest, [*parts, *reversed(writes)])
    if found is None and missing is None:  # nobody has appended the rest
        return ReadConflict(tuple(common[-1:]))
    is_surplus = found is not None and _miscounted(found, read, writes) == "twice"
    return _instead(found, missing)._replace(anomaly="twice" if is_surplus else "")


def _instead(found: Operation | None, missing: Operation | None) -> ReadConflict:
    """Describe a result that has the value of one write where another's was expected, which may still come later."""
    if found and missing:
        sentence = f"Where {_value_of(missing)} was expected, the result has {_value_of(found)}."
        return ReadConflict((missing, found), sentence)
    write = missing or found
    assert write
    return ReadConflict((write,), f"The first difference is at {_value_of(write)}.")


def _lacking(missing: Operation, common: Sequence[Operation]) -> ReadConflict:
    """Describe a result that lacks a write. If one of the `common` writes has the same value, either may be lost."""
    twin = next((each for each in reversed(common) if each.value == missing.value), None)
    if twin is None:
        return _instead(None, missing)
    both = f"{describe(twin, TIME_DIGITS)} and {describe(missing, TIME_DIGITS)}"
    return ReadConflict((missing, twin), f"{both} have the same value, and the result has too few copies of it.")


def _value_of(write: Operation) -> str:
    return f"the value of {describe(write, TIME_DIGITS)}"


def _parts(value: str, writes: Sequence[Operation]) -> list[Operation] | None:
    """Split a value into a Put, if it has one, and Appends. Return None if that fails."""
    put = _put_of(value, writes)
    parts = [put] if put else []
    rest = value.removeprefix(put.value or "") if put else value
    unused = [each for each in writes if put is None or return_time(each) > put.call]
    while rest:
        append = _append_of(rest, unused)
        if append is None:
            return None
        unused.remove(append)
        parts.append(append)
        rest = rest.removeprefix(append.value or "")
    return parts


def _put_of(value: str, writes: Sequence[Operation]) -> Operation | None:
    """Return the Put with which a value begins: the longest that fits, and of those the latest."""
    puts = [each for each in writes if each.op == "put" and value.startswith(each.value or "")]
    return max(puts, key=lambda put: (len(put.value or ""), put.call), default=None)


def _append_of(text: str, writes: Sequence[Operation]) -> Operation | None:
    """Return the first Append with whose value a text begins."""
    return next((each for each in writes if each.op == "append" and each.value and text.startswith(each.value)), None)


def _times_written(write: Operation, writes: Sequence[Operation]) -> int:
    return sum(each.value == write.value for each in writes)
