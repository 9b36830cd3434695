"""Explain in one sentence why a history is not linearizable.

The sentence names the first wrong answer: without this answer and all later ones, the history would be linearizable. It
also names a few other operations that prove the mistake. If `unique_writes` found the mistake, it also returned these
operations. Otherwise this module looks for as few operations as possible.

To find them, this module *relaxes* other operations: it leaves out a get, or lets a write take effect at any time or
never. A linearizable history always remains linearizable after this. So if the history is still not linearizable, the
operations that were not relaxed prove the mistake.

The work is limited to a number of steps (`MAX_TOTAL_STEPS`). If they are not enough, the explanation has fewer details,
but it is still correct.
"""

import math
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from labs.linearizability.keys.fast_path import likely_order_fits
from labs.linearizability.keys.search import Budget, LimitExceeded, SearchProgress, search
from labs.linearizability.keys.unique_writes import (
    AmbiguousHistory,
    Anomaly,
    Violation,
    find_violation,
    legal_order,
    return_time,
)
from labs.linearizability.non_string_values import contrast, shown
from labs.linearizability.operation_text import answer_of, describe
from labs.linearizability.timestamp_ranks import original, ranked
from labs.traces.history import Operation

MAX_TOTAL_STEPS: Final = 100_000
"""The maximum number of steps that all searches for one explanation may take together."""
MAX_STEPS_PER_SEARCH: Final = 10_000
"""The maximum number of steps for each of these searches."""
EXTRA_STEPS: Final = 200
"""Some limits grow with the steps of the search that found the mistake. This is added, in case that took very few."""
QUICK_DIVISOR: Final = 4
"""The limits of a quick explanation use the steps of the search that found the mistake, divided by this number."""
READS_PER_STEP: Final = 4
"""Reading this many operations counts as one step, because long histories take time to read."""
MAX_RECENT_CANDIDATES: Final = 10
"""Often a single get or write contradicts the wrong answer. This many of the latest of each kind are tried alone.

`_first_unexplained` also tries this many answers one by one, before it begins a binary search.
"""
MAX_NAMED_OPERATIONS: Final = 4
"""An explanation names the wrong answer and at most this many other operations."""
NO_SMALL_PROOF_TEXT: Final = "and no order explains that with all that had been answered before"
"""The explanation if a proof would need more than `MAX_NAMED_OPERATIONS` operations, or if no proof is found."""


class Explanation(NamedTuple):
    """The mistake in a history of one key."""

    anomaly: Anomaly
    text: str
    operations: tuple[Operation, ...]
    """The operation with the wrong answer, and then the others that prove the mistake. Their times are those of the
    original history."""


class ExpectedValue(NamedTuple):
    """A value that the key may have had at the time of an answer."""

    value: str
    is_only: bool
    """Whether this was the only possible value. False if that is not known."""
    writes: tuple[Operation, ...] = ()
    """The writes of which the value consists."""


def explain(
    history: Iterable[Operation], progress: SearchProgress | None = None, is_quick: bool = False
) -> Explanation:
    """Explain why this history of one key is not linearizable.

    If a search found the mistake, `progress` says how far that search got, which helps to find the first wrong answer.
    With `is_quick`, the limits for the rest of the explanation are in proportion to the steps of that search.
    """
    operations: list[Operation] = list(ranked(history))
    # Each `BoundedChecker` has a limit of steps. `locator` finds the wrong answer, `prover` finds the operations that
    # contradict it, and `checker` does the rest.
    checker = prover = BoundedChecker()
    if progress is None:
        answer = _first_unexplained(operations, checker)
    else:
        steps = progress.steps + len(operations) + EXTRA_STEPS
        locator = BoundedChecker(MAX_TOTAL_STEPS + 2 * steps, at_once=MAX_STEPS_PER_SEARCH + 2 * steps)
        answer = _first_unexplained(operations, locator, progress.time)
        if is_quick:
            steps = progress.steps // QUICK_DIVISOR + len(operations) + EXTRA_STEPS
            checker = BoundedChecker(2 * steps, at_once=steps)
            prover = BoundedChecker(steps, at_once=steps // 2)
    known = history_until(operations, return_time(answer))
    violation = _proof(known) or _smallest(answer, known, checker, prover)
    expected = expected_value(violation.answer, known, checker)
    wrong = _describe_answer(violation.answer, expected)
    if expected is not None and not _accounts_for(violation, expected):
        if better := _proof_by_writer(violation, expected, known, checker):
            violation = better
        else:
            result, _ = contrast(violation.answer.result or "", expected.value)
            wrong = f"{describe(violation.answer)} gave {result}, which cannot be"
    text = f"{violation.anomaly}: {wrong}, {violation.because}"
    named = tuple(original(each) for each in (violation.answer, *violation.others))
    return Explanation(violation.anomaly, text, named)


def order_before(answer: Operation, history: Iterable[Operation]) -> list[Operation] | None:
    """Return an order that explains the history up to the moment before this answer, or None if none is found."""
    operations = ranked(history)
    last = next(each for each in operations if each.original is answer)
    try:
        order = _order_of(before(operations, last), Budget(MAX_TOTAL_STEPS))
    except LimitExceeded:
        return None
    return None if order is None else [original(each) for each in order]


def _order_of(history: list[Operation], budget: Budget) -> list[Operation] | None:
    """Return an order that explains this history of one key, or None. Raises `LimitExceeded`."""
    try:
        return legal_order(history) if find_violation(history) is None else None
    except AmbiguousHistory:
        return search(history, budget)


class BoundedChecker:
    """Decides whether histories are linearizable, until its steps are used up."""

    def __init__(self, steps: int = MAX_TOTAL_STEPS, at_once: int = MAX_STEPS_PER_SEARCH) -> None:
        """`steps` is the limit for all decisions together, and `at_once` is the limit for each one."""
        self._left = steps
        self._at_once = at_once

    @property
    def has_steps(self) -> bool:
        """Whether any steps are left."""
        return self._left > 0

    def refutes(self, history: list[Operation]) -> bool:
        """Whether the history is certainly not linearizable. False if the decision takes too many steps."""

        def has_no_order(budget: Budget) -> bool:
            return not likely_order_fits(history) and _order_of(history, budget) is None

        return self._spend(history, has_no_order, otherwise=False)

    def allows(self, history: list[Operation]) -> bool:
        """Whether the history is certainly linearizable. False if the decision takes too many steps."""
        return self.order(history) is not None

    def order(self, history: list[Operation]) -> list[Operation] | None:
        """Return an order that explains the history, or None if none was found."""
        return self._spend(history, lambda budget: _order_of(history, budget), otherwise=None)

    def _spend[T](self, history: list[Operation], action: Callable[[Budget], T], otherwise: T) -> T:
        """Run `action`, and count its steps. Return `otherwise` if the steps are not enough."""
        if not self.has_steps:
            return otherwise
        self._left -= len(history) // READS_PER_STEP
        budget = Budget(self._at_once)
        try:
            return action(budget)
        except LimitExceeded:
            return otherwise
        finally:
            self._left -= int(self._at_once - budget.left)


# --- the answer in question ------------------------------------------------------------------------------------------


def before(operations: Iterable[Operation], answer: Operation) -> list[Operation]:
    """Return the history up to the moment before this answer."""
    return [without_answer(each) if each is answer else each for each in history_until(operations, return_time(answer))]


def history_until(operations: Iterable[Operation], time: float) -> list[Operation]:
    """Return the history up to this time, without later operations and later answers."""
    return [each if return_time(each) <= time else without_answer(each) for each in operations if each.call <= time]


def without_answer(operation: Operation) -> Operation:
    """Return a copy of the operation without its answer."""
    return replace(operation, result=None, return_=None)


def _first_unexplained(
    operations: list[Operation], checker: BoundedChecker, right_until: float | None = None
) -> Operation:
    """Return the first answer at which the history stops being linearizable.

    This is a binary search. If `find_violation` finds a wrong answer, this often ends the search at once. The number of
    steps is limited. A part of the history that cannot be checked within this limit counts as linearizable. In that
    case, the result may be a later wrong answer instead of the first one.

    All answers before the time `right_until` are known to be right. The wrong one usually follows soon after. The
    `operations` have ranks in place of times, but `right_until` is a time of the original history.
    """
    answers = sorted(
        (each for each in operations if each.op in ("get", "cas") and each.return_ is not None), key=return_time
    )
    returns = [return_time(each) for each in answers]

    def proven(last: int) -> int | None:
        """Look for a wrong answer among the answers 0 to `last`.

        Return its number, or `last` if it is not clear which answer is wrong. Return None if all of them may be right.
        """
        known = history_until(operations, returns[last])
        try:
            violation = find_violation(known)
        except AmbiguousHistory:
            return last if checker.refutes(known) else None
        return None if violation is None else bisect_left(returns, return_time(violation.answer))

    low, high = 0, len(answers) - 1  # the answer is in this range
    if right_until is not None:
        low = bisect_left(answers, right_until, hi=high, key=lambda each: return_time(original(each)))
        for number in range(low, min(low + MAX_RECENT_CANDIDATES, high)):
            if (earlier := proven(number)) is not None:
                return answers[earlier]
    while low < high:
        # Often `high` already is the first wrong answer. So check the answer before it, and only then the middle.
        for number in (high - 1, (low + high) // 2):
            if low <= number < high:
                earlier = proven(number)
                if earlier is None:
                    low = number + 1
                else:
                    high = earlier
    return answers[low]


def _proof(operations: list[Operation]) -> Violation | None:
    try:
        return find_violation(operations)
    except AmbiguousHistory:
        return None


# --- what was expected instead ---------------------------------------------------------------------------------------


def expected_value(answer: Operation, known: Sequence[Operation], checker: BoundedChecker) -> ExpectedValue | None:
    """Return a value that would have been a correct answer, or None if no such value is found.

    The value is derived from all other operations up to the time of this answer.
    """
    pending = without_answer(answer)  # a cas may have written a value that others saw, even if its answer is wrong
    others = [each for each in history_until(known, return_time(answer)) if each is not answer]
    order = checker.order([*others, pending])
    if order is None:
        return None
    value = ""
    writes: list[Operation] = []
    for each in order:
        if each is pending:
            break
        if each.op == "append":
            value += each.value or ""
            writes.append(each)
        elif each.op == "put" or (each.op == "cas" and each.expected == value):
            value = each.value or ""
            writes = [each]
    if any(each.op != "get" and return_time(each) > answer.call for each in others):
        # This write overlaps with the answer, so there may be other values.
        return ExpectedValue(value, is_only=False, writes=tuple(writes))
    # Put a failed cas in the place of the answer. It means "the key did not hold `value`". If no order explains that,
    # then `value` is the only possible one.
    failed_cas = replace(answer, op="cas", expected=value, value="", result="no")
    return ExpectedValue(value, is_only=checker.refutes([*others, failed_cas]), writes=tuple(writes))


def _accounts_for(violation: Violation, expected: ExpectedValue) -> bool:
    """Return whether the reason fits the expected value.

    After Put("1") and Put("2"), either of them proves that "" is wrong. But only the second is a reason to expect "2".
    """
    if (
        violation.answer.op != "get"
        or not violation.others
        or violation.anomaly in ("applied twice", "value from nowhere")
    ):
        return True  # the reason is only about the result
    writes = {id(original(each)) for each in expected.writes}
    reads = [each.result for each in violation.others if each.op == "get"]
    was_read = any(result == expected.value or (result and expected.value.startswith(result)) for result in reads)
    return was_read or any(id(original(each)) in writes for each in violation.others)


def _proof_by_writer(
    violation: Violation, expected: ExpectedValue, known: Sequence[Operation], checker: BoundedChecker
) -> Violation | None:
    """Return a proof that names the first write of the expected value, or None if that write proves nothing."""
    answer = violation.answer
    if not expected.writes or return_time(expected.writes[0]) >= answer.call:
        return None
    write = expected.writes[0]
    others = [each for each in known if each is not answer]
    candidates: list[tuple[tuple[Operation, ...], str]] = [((write,), "before")]
    overwritten = [each for each in violation.others if each.op != "get" and return_time(each) < write.call]
    candidates += [((write, each), f"since {describe(each)}") for each in overwritten]
    for witnesses, when in candidates:
        kept = [number for number, each in enumerate(others) if any(each is witness for witness in witnesses)]
        if checker.refutes([answer, *relaxed(others, kept)]):
            return Violation(
                violation.anomaly, answer, f"because {describe(write)} had been answered {when}", witnesses
            )
    return None


def _describe_answer(answer: Operation, expected: ExpectedValue | None) -> str:
    """Describe the answer, and what it should have been."""
    example = "" if expected is None or expected.is_only else "for example "
    if answer.op == "cas":
        opposite = "false" if answer.result == "yes" else "true"
        text = f"{describe(answer)} gave {answer_of(answer)}, expected {opposite}"
        if expected is None:
            return text
        return f"{text}, the value being {example}{shown(expected.value)}"
    if expected is None:
        return f"{describe(answer)} gave {shown(answer.result or '')}, which cannot be"
    result, value = contrast(answer.result or "", expected.value)
    return f"{describe(answer)} gave {result}, expected {example}{value}"


# --- the smallest proof ----------------------------------------------------------------------------------------------


def _smallest(answer: Operation, known: list[Operation], checker: BoundedChecker, prover: BoundedChecker) -> Violation:
    """Find a few operations that the answer contradicts. This is needed if `unique_writes` could not decide.

    Finding these operations uses the steps of `prover`. Naming the kind of mistake uses the steps of `checker`.
    """
    others = [each for each in known if each is not answer and (each.op != "get" or each.return_ is not None)]

    def contradicts(kept: Collection[int]) -> bool:
        if not prover.has_steps:
            return False
        kept_ids = {id(others[number]) for number in kept}
        history = _without_surplus(relaxed(others, kept), kept_ids, answer)
        return prover.refutes([answer, *history])

    kept = _needed(answer, others, contradicts)
    if kept is None:
        return Violation(_kind(answer, (), known, checker), answer, NO_SMALL_PROOF_TEXT)
    if not kept:
        return _made_of_too_much(answer, others, checker)
    witnesses = sorted((others[number] for number in kept), key=lambda each: each.call)
    return Violation(_kind(answer, witnesses, known, checker), answer, _because(answer, witnesses), tuple(witnesses))


def relaxed(operations: Sequence[Operation], kept: Collection[int]) -> list[Operation]:
    """Keep the operations at the positions `kept`, and relax all others."""
    history = []
    for number, operation in enumerate(operations):
        if number in kept:
            history.append(operation)
        elif operation.op != "get":
            history.append(_relaxed(operation))
    return history


def _relaxed(write: Operation) -> Operation:
    return replace(write, call=-math.inf, return_=None, result=None)


def _without_surplus(history: list[Operation], kept: Collection[int], answer: Operation) -> list[Operation]:
    """Remove surplus copies of relaxed writes, which no order needs. This makes the search faster.

    Without appends, an order never needs two equal relaxed writes between two kept operations. With appends but without
    a cas, it needs a write at most as often as the write's value occurs in the results of gets. With both appends and a
    cas, keep all writes.

    `kept` has the `id` of each operation that is not relaxed.
    """
    operations = [answer, *history]
    fixed = [each for each in operations if each is answer or id(each) in kept]
    has_append = any(each.op == "append" for each in operations)
    if has_append and any(each.op == "cas" for each in operations):
        return history
    results = [each.result or "" for each in fixed if each.op == "get" and each.return_ is not None]
    copies_left: dict[tuple[str | None, ...], int] = {}
    enough: list[Operation] = []
    for each in history:
        if id(each) not in kept:
            identity = (each.op, each.value, each.expected)
            if identity not in copies_left:
                value = each.value or ""
                copies_left[identity] = sum(text.count(value) for text in results) if has_append else len(fixed)
            copies_left[identity] -= 1
            if copies_left[identity] < 0:
                continue
        enough.append(each)
    return enough


def _needed(
    answer: Operation, others: list[Operation], contradicts: Callable[[Collection[int]], bool]
) -> list[int] | None:
    """Return the positions of a few operations that the answer contradicts, or None if no proof is found.

    An empty list means that the answer is wrong in every order of the writes.
    """
    if contradicts(()):
        return []
    order = sorted(range(len(others)), key=lambda number: -return_time(others[number]))
    finished = [number for number in order if return_time(others[number]) < answer.call]
    overlapping = [number for number in order if return_time(others[number]) >= answer.call]
    gets = [number for number in finished if others[number].op == "get"]
    writes = [number for number in finished if others[number].op != "get"]
    for number in (*writes[:MAX_RECENT_CANDIDATES], *gets[:MAX_RECENT_CANDIDATES]):
        if contradicts((number,)):
            return [number]
    rest = writes + gets + overlapping
    if not contradicts(rest):
        return None
    kept: list[int] = []
    while rest and len(kept) < MAX_NAMED_OPERATIONS:
        low, high = 1, len(rest)  # find how many operations from the start of `rest` are needed
        while low < high:
            middle = (low + high) // 2
            if contradicts([*kept, *rest[:middle]]):
                high = middle
            else:
                low = middle + 1
        kept.append(rest[high - 1])  # without it, there is no contradiction
        rest = rest[: high - 1]
        if contradicts(kept):
            return kept
    return None


def _made_of_too_much(answer: Operation, others: list[Operation], checker: BoundedChecker) -> Violation:
    """Explain an answer whose value no order of the writes can produce. Each write may take effect only once."""
    seen_value = answer.expected if answer.op == "cas" else answer.result
    if answer.result == "no" and answer.op == "cas":
        return Violation("order broken", answer, "because nobody had written anything else")
    writes = [each for each in others if each.op != "get"]
    for write in writes:
        if not write.value or write.value not in (seen_value or ""):
            continue
        with_second_copy = relaxed([*others, write], kept=())
        if checker.allows([answer, *with_second_copy]):
            same = tuple(each for each in writes if (each.op, each.value) == (write.op, write.value))
            times = {1: "once", 2: "twice"}.get(len(same), f"{len(same)} times")
            named = same if len(same) <= MAX_NAMED_OPERATIONS else (write,)
            subject = describe(write) if len(same) == 1 else f"{write.op.capitalize()} of {shown(write.value)}"
            return Violation("applied twice", answer, f"because {subject} was called only {times}", named)
    return Violation("value from nowhere", answer, "because no order of the writes gives that")


def _kind(
    answer: Operation, witnesses: Sequence[Operation], known: list[Operation], checker: BoundedChecker
) -> Anomaly:
    """Return the kind of mistake.

    Change the history a little, and check whether it becomes linearizable. If this works without one of the writes,
    that write was lost. If it works when the read may have happened earlier, the read was stale. If it works with a
    second copy of a write, that write was applied twice.
    """

    def explains_loss(write: Operation) -> bool:
        return checker.allows([each for each in known if each is not write])

    if any(each.op == "append" and explains_loss(each) for each in witnesses):
        return "lost write"
    if checker.allows([replace(each, call=-math.inf) if each is answer else each for each in known]):
        return "stale read"
    if any(each.op in ("put", "cas") and explains_loss(each) for each in witnesses):
        return "lost write"
    for write in witnesses:
        if write.op != "get" and checker.allows([*known, replace(write, return_=None, result=None)]):
            return "applied twice"
    return "order broken"


def _because(answer: Operation, witnesses: Sequence[Operation]) -> str:
    """Return a reason for the verdict: a description of the operations that the answer contradicts."""
    facts: list[str] = []
    written: list[str] = []
    for each in witnesses:
        if each.op == "get":
            result, _ = contrast(each.result or "", answer.result or "")
            facts.append(f"{describe(each)} had given {result}")
        elif each.op == "cas" and each.return_ is not None:
            facts.append(f"{describe(each)} had given {answer_of(each)}")
        elif each.return_ is not None:
            written.append(describe(each))
        else:
            facts.append(f"{describe(each)} had been called")
    if written:
        facts.insert(0, f"{_listed(written)} had been answered")
    if all(return_time(each) < answer.call for each in witnesses):
        return f"because {_listed(facts)} before"
    return f"because {_listed(facts)}"


def _listed(texts: Sequence[str]) -> str:
    """Join texts as in "a, b and c"."""
    *others, last = texts
    return f"{', '.join(others)} and {last}" if others else last
