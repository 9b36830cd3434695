"""Decide whether a history is linearizable, with the checker that fits its operations."""

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

from labs.linearizability.keys.check_keys import UndecidedKey, decide
from labs.linearizability.keys.explain_violation import explain, order_before
from labs.linearizability.keys.search import Budget, LimitExceeded
from labs.linearizability.non_string_values import shown
from labs.support.gc_tuning import gc_disabled
from labs.traces.history import Operation

STEP_LIMIT: Final = 2_000_000
"""The maximum number of steps for all searches in one history together. In each step, a search tries one operation."""
UNLIMITED_STEPS: Final = 1e14
"""More steps than any search takes. It is not `math.inf`, because `UNLIMITED_STEPS - left` must give the steps used."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of checking a history."""

    ok: bool | None
    """Whether the history is linearizable. None if the search reached the step limit before it could decide."""
    explanation: str = ""
    """What is wrong, or why the search gave up. Empty if the history is linearizable."""
    operations: tuple[Operation, ...] = ()
    """The operations in the explanation: first the one with the wrong answer, then those that prove the mistake.

    In a history with transactions, this is empty if the checker could not tell which answer is wrong.
    """
    anomaly: str = ""
    """The kind of mistake: one of `unique_writes.Anomaly`, or of those in `anomalies`. Empty if none was found."""
    key: str | None = None
    """The key whose history is not linearizable, or could not be checked. None if the history is linearizable."""


LazyVerdict = tuple[bool | None, Callable[[], Verdict]]
"""`Verdict.ok`, and a function that works out the whole verdict."""


def check(operations: Iterable[Operation], step_limit: float = STEP_LIMIT) -> Verdict:
    """Check a history of gets, puts, appends and cas (compare-and-swap). At first each key holds the empty string.

    A history with transactions or swaps must be strictly serializable. Any such history may need a search.

    Other histories need no search if each value that was read shows which writes it comes from. A search can take
    exponential time, so it gives up after `step_limit` steps. With `math.inf`, it never gives up.

    An operation without a return may have taken effect at any time after its call, or never. Events with the same
    time count as concurrent.
    """
    with gc_disabled():  # a check makes many objects but no cycles, so collections would only cost time
        _, explained = check_lazily(list(operations), step_limit, is_thorough=True)
        return explained()


def check_lazily(operations: list[Operation], step_limit: float, is_thorough: bool) -> LazyVerdict:
    """Like `check`, but return before the explanation is worked out.

    With `is_thorough`, the explanation may take many more steps than the search for the verdict took.
    """
    if has_transactions(operations):
        return _check_transactions(operations, step_limit, is_thorough)
    keys = by_key(operations)
    outcome = decide(keys, step_limit)
    if outcome is None:
        return True, lambda: Verdict(True)
    if isinstance(outcome, UndecidedKey):
        return None, lambda: Verdict(None, _gave_up(outcome.key, step_limit, outcome.reason), key=outcome.key)

    def explained() -> Verdict:
        anomaly, text, witness = explain(keys[outcome.key], outcome.progress, is_quick=not is_thorough)
        return Verdict(False, text, witness, anomaly, outcome.key)

    return False, explained


def has_transactions(operations: Iterable[Operation]) -> bool:
    """Return whether any operation is a txn or a swap."""
    kinds = {each.op for each in operations}
    return "txn" in kinds or "swap" in kinds


def _check_transactions(operations: list[Operation], step_limit: float, is_thorough: bool) -> LazyVerdict:
    from labs.linearizability.transactions import anomalies, order_search, read_write_steps

    def refuted(anomaly: anomalies.SerialAnomaly) -> Verdict:
        return Verdict(False, anomaly.text, anomaly.operations, anomaly.anomaly, anomaly.key)

    if misread := anomalies.find_internal_anomaly(operations):
        return False, lambda: refuted(misread)
    tied_keys: set[str] = set()
    for each in operations:
        if each.op in ("txn", "swap"):
            tied_keys.update(each.all_keys)
    other_operations = [each for each in operations if each.op != "txn" and each.key not in tied_keys]
    ok, explain_others = check_lazily(other_operations, step_limit, is_thorough)
    if ok is False:
        return ok, explain_others
    history = [each for each in operations if each.op == "txn" or each.key in tied_keys]
    work = Budget(UNLIMITED_STEPS)
    try:
        order_search.require_order(history, Budget(step_limit), work)
    except read_write_steps.NoSerialOrder as violation:
        near = violation.near
        return False, lambda: refuted(anomalies.explain(history, near, UNLIMITED_STEPS - work.left))
    except LimitExceeded:
        return None, lambda: Verdict(
            None,
            f"gave up on the transactions: {step_limit:,} steps of the search were not enough to decide. Give each"
            " write a value of its own, use fewer swaps or fewer concurrent clients, or allow more steps",
        )
    return ok, explain_others


def by_key(operations: Iterable[Operation]) -> dict[str, list[Operation]]:
    """Return the operations on each key."""
    histories: defaultdict[str, list[Operation]] = defaultdict(list)
    for operation in operations:
        histories[operation.key].append(operation)
    return histories


def legal_prefix(operations: Iterable[Operation], verdict: Verdict) -> list[Operation] | None:
    """Return an order of the operations that explains all answers before the wrong one.

    The order contains only operations on the key with the mistake. Operations that had not returned before the wrong
    answer may be left out. Return None if finding an order takes too many steps, or if there are transactions.
    """
    assert verdict.operations, "expected a history that is not linearizable"
    operations = list(operations)
    if has_transactions(operations):
        return None
    return order_before(verdict.operations[0], [each for each in operations if each.key == verdict.key])


def _gave_up(key: str, step_limit: float, reason: str) -> str:
    reason = reason[:1].upper() + reason[1:]
    return (
        f"gave up on key {shown(key)}: {step_limit:,} steps of the search were not enough to decide. {reason}, and the"
        " number of orders to try grows exponentially with the operations that overlap. Give each write a value of its"
        ' own, with a mark at its end so that none runs into the next ("1;", "2;"), use more keys or fewer concurrent'
        " clients, or allow more steps"
    )
