"""Find out which operations keep a history from being strictly serializable, with a limited amount of work."""

import math
from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Final

from labs.linearizability.keys.epochs import end
from labs.linearizability.keys.explain import unanswered, until
from labs.linearizability.keys.search import Budget, LimitExceeded
from labs.linearizability.transactions.serial_excerpts import Excerpt, Sources, has_found_something, last_seen, needs_of
from labs.linearizability.transactions.serial_search import LOOKS_A_STEP, require_order
from labs.linearizability.transactions.serial_steps import NoOrder, appends_of, writes_of
from labs.traces.history import Operation

SMALL: Final = 9
"""A proof is small if it has at most this many operations, apart from swaps."""
SOON: Final = 15
"""The first wrong answer is usually the one at which the search was stuck, or else one of this many after it."""
RIVALS: Final = 3
"""At most this many other answers are suspected before the one that revealed the mistake."""


def _has_order(history: Sequence[Operation], work: Budget) -> bool | None:
    """Return whether a history is strictly serializable, or None if that takes more than half of the work left."""
    share = Budget(allowed := work.left / 2)
    try:
        require_order(history, Budget(math.inf), share)
    except (NoOrder, LimitExceeded) as outcome:
        return False if isinstance(outcome, NoOrder) else None
    finally:
        work.left -= allowed - share.left
    return True


def small_proof(sources: Sources, history: Sequence[Operation], near: float, work: Budget) -> Excerpt | None:
    """Return a few operations that contradict each other, or None if none were found.

    Take more and more operations around the time `near` until they are a proof. Then leave out as many as possible.
    """

    def distance(each: Operation) -> tuple[float, float]:
        return max(each.call - near, near - last_seen(each), 0), end(each)

    def has_order(operations: list[Operation]) -> bool | None:
        reading = (each for each in operations if id(each) in readers)
        if 2 * len(operations) > work.left or not _pay_for(sources, reading, work):
            return None
        return _has_order(Excerpt(sources, operations, readers).history(), work) if operations else True

    nearest = sorted((each for each in history if each.op != "swap"), key=distance)
    chosen: list[Operation] = []
    proof: list[Operation] = []
    found: bool | None = True
    while found and len(chosen) < len(nearest):
        chosen = nearest[: 2 * len(chosen) or 1]
        readers = set(map(id, chosen))
        found = has_order(proof := _with_writers(sources, chosen)) if _pay_for(sources, chosen, work) else None
    if found is not False:
        return None
    size = len(proof)
    while size > 1:
        size = (size + 1) // 2
        for start in reversed(range(0, len(proof), size)):
            if has_order(fewer := proof[:start] + proof[start + size :]) is False:
                proof = fewer
        if len(proof) > SMALL * size:  # each part that is left has an operation that is needed
            return None
    return Excerpt(sources, proof, readers)


def _pay_for(sources: Sources, readers: Iterable[Operation], work: Budget) -> bool:
    """Count the work of looking at all writers of these reads. Return False as soon as it is too much."""
    for reader in readers:
        for key, value in needs_of(reader).items():
            work.left -= sources.origin(key, value).size / LOOKS_A_STEP
            if work.left < 0:
                return False
    return True


def _with_writers(sources: Sources, readers: list[Operation]) -> list[Operation]:
    """Add the writers of the values that were read. Too many writers of one value cannot be in a small proof."""
    found = {id(each): each for each in readers}
    for reader in readers:
        for key, value in needs_of(reader).items():
            origin = sources.origin(key, value)
            for part in (origin.head, *origin.tails):
                if len(writers := [*islice(part.before(reader), SMALL)]) < SMALL:
                    found.update((id(each), each) for each in writers)
    return [*found.values()]


def first_wrong_answer(history: Sequence[Operation], near: float, work: Budget) -> Operation | None:
    """Find the first time at which the history has no order. Return an answer without which it still has one.

    That need not be the answer of this time. Until a transfer has returned, it may have written its values over any
    others. So its correct answer may be what reveals an earlier wrong one. Return None if the work is used up.
    """
    answers = sorted(filter(has_found_something, history), key=end)
    low, high = 0, len(answers) - 1
    likely = bisect_left(answers, near, key=end)
    while low < high:
        middle = next((each for each in (likely, likely - 1, likely + SOON) if low <= each < high), (low + high) // 2)
        if (has_order := _has_order(until(history, end(answers[middle])), work)) is None:
            return None
        low, high = (middle + 1, high) if has_order else (low, middle)
    last, known = answers[low], until(history, end(answers[low]))
    readers = [
        each for each in answers[low::-1] if end(each) >= last.call and not (writes_of(each) or appends_of(each))
    ]
    for suspect in (*readers[:RIVALS], last):
        if _has_order([unanswered(each) if each is suspect else each for each in known], work):
            return suspect
    return None
