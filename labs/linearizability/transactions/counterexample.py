"""Find out which operations keep a history from being strictly serializable, with a limited amount of work."""

import math
from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Final

from labs.linearizability.keys.explain_violation import history_until, without_answer
from labs.linearizability.keys.search import Budget, LimitExceeded
from labs.linearizability.keys.unique_writes import return_time
from labs.linearizability.transactions.order_search import CANDIDATES_PER_STEP, require_order
from labs.linearizability.transactions.read_write_steps import NoSerialOrder, appends_of, writes_of
from labs.linearizability.transactions.subhistories import (
    Excerpt,
    WriteIndex,
    has_observed_values,
    last_event_time,
    required_values,
)
from labs.traces.history import Operation

MAX_PROOF_OPERATIONS: Final = 9
"""A proof is small if it has at most this many operations, apart from swaps."""
ANSWER_LOOKAHEAD: Final = 15
"""The first wrong answer is usually the answer at which the search was stuck, or at most this many answers later."""
MAX_OVERLAPPING_READS: Final = 3
"""The answer that reveals a mistake need not be the wrong one. So up to this many overlapping reads are tried first."""


def _has_order(history: Sequence[Operation], work: Budget) -> bool | None:
    """Return whether a history is strictly serializable, or None if that takes more than half of the work left."""
    allowed = work.left / 2
    share = Budget(allowed)
    try:
        require_order(history, Budget(math.inf), share)
    except NoSerialOrder:
        return False
    except LimitExceeded:
        return None
    finally:
        work.left -= allowed - share.left
    return True


def small_proof(sources: WriteIndex, history: Sequence[Operation], near: float, work: Budget) -> Excerpt | None:
    """Return a few operations that contradict each other, or None if none were found.

    Take more and more operations around the time `near` until they are a proof. Then leave out as many as possible.
    """

    def distance(each: Operation) -> tuple[float, float]:
        return max(each.call - near, near - last_event_time(each), 0), return_time(each)

    def has_order(operations: list[Operation]) -> bool | None:
        reading = (each for each in operations if id(each) in readers)
        if 2 * len(operations) > work.left or not _pay_for(sources, reading, work):
            return None
        if not operations:
            return True
        return _has_order(Excerpt(sources, operations, readers).history(), work)

    nearest = sorted((each for each in history if each.op != "swap"), key=distance)
    chosen: list[Operation] = []
    proof: list[Operation] = []
    is_serializable: bool | None = True
    while is_serializable and len(chosen) < len(nearest):
        chosen = nearest[: max(1, 2 * len(chosen))]
        readers = set(map(id, chosen))
        if not _pay_for(sources, chosen, work):
            return None
        proof = _with_writers(sources, chosen)
        is_serializable = has_order(proof)
    if is_serializable is not False:
        return None
    size = len(proof)
    while size > 1:
        size = (size + 1) // 2
        for start in reversed(range(0, len(proof), size)):
            fewer = proof[:start] + proof[start + size :]
            if has_order(fewer) is False:
                proof = fewer
        # Each remaining group of `size` operations contains one that the proof needs. With more than
        # `MAX_PROOF_OPERATIONS` groups, the proof cannot become small.
        if len(proof) > MAX_PROOF_OPERATIONS * size:
            return None
    return Excerpt(sources, proof, readers)


def _pay_for(sources: WriteIndex, readers: Iterable[Operation], work: Budget) -> bool:
    """Subtract from `work` the cost of looking at all writers of these reads. Return False if `work` runs out."""
    for reader in readers:
        for key, value in required_values(reader).items():
            work.left -= sources.origin(key, value).size / CANDIDATES_PER_STEP
            if work.left < 0:
                return False
    return True


def _with_writers(sources: WriteIndex, readers: list[Operation]) -> list[Operation]:
    """Return the readers, and the operations that may have written the values which they read.

    If `MAX_PROOF_OPERATIONS` or more operations may have written a text, they are not added, because no small proof can
    hold them all.
    """
    operations = {id(each): each for each in readers}
    for reader in readers:
        for key, value in required_values(reader).items():
            origin = sources.origin(key, value)
            for part in (origin.head, *origin.tails):
                writers = list(islice(part.before(reader), MAX_PROOF_OPERATIONS))
                if len(writers) < MAX_PROOF_OPERATIONS:
                    operations.update((id(each), each) for each in writers)
    return list(operations.values())


def first_wrong_answer(history: Sequence[Operation], near: float, work: Budget) -> Operation | None:
    """Find the earliest time at which no order explains the history so far. Return the answer that is to blame.

    An answer is to blame if, without it, an order explains the history up to that time.

    The wrong answer may have come before that time. For example, a transfer that has not returned yet may have
    overwritten any values. So an earlier wrong answer may only show when the transfer returns with a correct answer.
    Return None if the work is used up.
    """
    answers = sorted(filter(has_observed_values, history), key=return_time)
    # This is a binary search, which first tries the answers around the time `near`.
    low, high = 0, len(answers) - 1
    likely = bisect_left(answers, near, key=return_time)
    while low < high:
        guesses = [each for each in (likely, likely - 1, likely + ANSWER_LOOKAHEAD) if low <= each < high]
        middle = guesses[0] if guesses else (low + high) // 2
        has_order = _has_order(history_until(history, return_time(answers[middle])), work)
        if has_order is None:
            return None
        if has_order:
            low = middle + 1
        else:
            high = middle
    last = answers[low]
    known = history_until(history, return_time(last))
    overlapping = [each for each in reversed(answers[: low + 1]) if return_time(each) >= last.call]
    readers = [each for each in overlapping if not writes_of(each) and not appends_of(each)]
    for suspect in (*readers[:MAX_OVERLAPPING_READS], last):
        if _has_order([without_answer(each) if each is suspect else each for each in known], work):
            return suspect
    return None
