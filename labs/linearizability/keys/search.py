"""The search: try all orders in which one server could have done the operations.

This is the search of Wing and Gong ("Testing and verifying concurrent objects", 1993). It builds an order by adding one
operation after the other. An operation may come next unless another remaining operation returned before this one was
called. If no remaining operation fits, the search removes the last one from the order and tries another. Lowe ("Testing
for linearizability", 2017) added a cache: if the same operations led to the same value before, the search does not try
them again. Five more rules make it fast for strings:

* Suppose that one of the possible next operations changes nothing, and has the right answer. Then add it, and do not
  try any others instead. If a valid order has this operation at a later position, the operation can also be moved to
  the front.
* As long as only appends can come before the next get, the value so far must be a prefix of the get's result.
* In a history of only gets and puts, some puts wrote a value that no get returned. Such a put can always come right
  before another put, which overwrites it. So these puts wait in their own list (`unseen`). Whenever another put is
  added, all waiting puts that may come first are added right before it.
* Suppose that writes A and B are equal, and that A was called no later than B and returned no later than B. Then add A
  first. If a valid order has them the other way round, they can be swapped.
* Without appends and failed cas, a write without an answer is only useful right before an operation that needs its
  value. Anywhere else, a valid order remains valid without it. So try it only if such an operation may come next.

When no answered get or cas is left, the remaining operations can be in any order.

To save space, the cache does not store whole values, but only their length and a polynomial hash. An append can extend
this hash in constant time. The modulus is a random prime, so nobody can prepare a history in which two different values
have the same hash.
"""

import functools
import math
import os
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, pairwise
from random import Random
from typing import Final, NamedTuple

from labs.traces.history import Operation

PRIME_BYTES: Final = 15
_SECRET_SEED: Final = os.urandom(32)
"""Drawn at the import, because a simulated test may check a history, and must not ask the system for random numbers."""
FERMAT_BASES: Final = (2, 3, 5, 7)
"""Bases for Fermat's test of whether a number is prime. Very few numbers pass this test without being prime."""


class LimitExceeded(Exception):
    """The search has used all its steps."""


class Budget:
    """The steps that are left, for all searches together."""

    def __init__(self, steps: float) -> None:
        self.left = steps


class SearchProgress(NamedTuple):
    """How far a search got."""

    steps: int
    time: float
    """The search found an order for all answers before this time."""


class HashedValue(NamedTuple):
    """The value of the key, and its hash."""

    text: str
    hash: int


EMPTY: Final = HashedValue("", 0)


class PlacedOperation(NamedTuple):
    """An operation that the search has placed (added to its order), and the state to restore when it is taken back."""

    placed: int
    """The number of the operation."""
    before: HashedValue | None
    """The value before this operation. None for an append, which saves much memory.

    An append can be undone without the old value, by cutting off its argument.
    """
    hash_before: int
    end_before: int
    unseen_before: int
    """These three are the value's hash, `Search.end` and `Search.unseen_placed` before this operation."""
    others: list[int]
    """The operations that the search could have placed instead of this one."""


def search(history: Iterable[Operation], budget: Budget) -> list[Operation] | None:
    """Return an order that explains these operations on one key, or None if there is none. Raises `LimitExceeded`.

    Operations that never returned may be left out.
    """
    return Search(history).run(budget)


class Search:
    """A search over the operations of one key. They are numbered in the order of their calls."""

    def __init__(self, history: Iterable[Operation]) -> None:
        everything = sorted(history, key=lambda each: each.call)
        results = {each.result or "" for each in everything if each.op == "get" and each.return_ is not None}
        self.operations = _that_matter(everything, results)
        self.calls = [each.call for each in self.operations]
        self.returns = [math.inf if each.return_ is None else each.return_ for each in self.operations]
        self.arguments = [each.value or "" for each in self.operations]
        encoded = [argument.encode("utf-8", "surrogatepass") for argument in self.arguments]
        self.prime = _secret_prime()
        self.hashes = [int.from_bytes(argument, "big") % self.prime for argument in encoded]
        self.shifts = [pow(256, len(argument), self.prime) for argument in encoded]
        """To append an argument, multiply the value's hash by the argument's shift, and add the argument's hash."""

        kinds = [each.op for each in self.operations]
        only_gets_and_puts = set(kinds) <= {"get", "put"}
        is_unseen = [
            only_gets_and_puts and kind == "put" and argument not in results
            for kind, argument in zip(kinds, self.arguments, strict=True)
        ]
        numbers = range(len(self.operations))
        self.unseen = [number for number in numbers if is_unseen[number]]
        """The puts whose value no get returned. Empty if there are also appends or cas."""
        unseen_returns = accumulate((self.returns[number] for number in reversed(self.unseen)), min, initial=math.inf)
        self.unseen_return = list(unseen_returns)[::-1]
        """For each position in `unseen`, the earliest time at which one of the puts from there on returned."""
        self.unseen_placed = 0
        """The number of puts in `unseen` that are already placed. They are placed from the beginning of the list."""
        self.left = RemainingOperations([number for number in numbers if not is_unseen[number]])
        """All operations that are not placed yet, except the puts in `unseen`."""
        self.gets_left = RemainingOperations([number for number in numbers if kinds[number] == "get"])
        self.resets_left = RemainingOperations([n for n in numbers if kinds[n] in ("put", "cas") and not is_unseen[n]])
        """The puts and cas in `left`. They can replace the whole value."""
        self.answers_left = sum(each.op in ("get", "cas") and each.return_ is not None for each in self.operations)
        self.twins = _twins(self.operations, self.returns)
        """For each write, the number of an equal write that the search places first (see `_twins`), or -1."""
        self.is_register = not any(each.op == "append" or is_failed_cas(each) for each in self.operations)
        """Whether there is no append and no failed cas. Then an operation needs one exact value, or works with any."""
        self.is_left = [True] * len(self.operations)
        self.end = 0
        """All operations that were taken from `left` so far have lower numbers than this."""
        self._furthest = self._steps = 0

    def progress(self) -> SearchProgress:
        """Return how far `run` got."""
        time = self.calls[self._furthest - 1] if self._furthest else -math.inf
        return SearchProgress(self._steps, time)

    def run(self, budget: Budget) -> list[Operation] | None:
        """Return an order, or None if there is none."""
        value = EMPTY
        choices: list[PlacedOperation] = []
        seen: set[tuple[int, int, int, int, tuple[int, ...]]] = set()
        candidates = self._candidates(value)
        while self.answers_left:
            while candidates:
                if budget.left <= 0:
                    raise LimitExceeded
                budget.left -= 1
                self._steps += 1
                number = candidates.pop()
                choice, after = self._place(number, value, candidates)
                self._furthest = max(self._furthest, self.end)
                state = (len(after.text), after.hash, self.unseen_placed, self.end, self._holes())
                if state not in seen and not self._is_hopeless(after):
                    seen.add(state)
                    choices.append(choice)
                    value = after
                    candidates = self._candidates(value)
                    break
                self._take_back(choice)
            else:  # no candidate is left, so take back the last choice
                if not choices:
                    return None
                choice = choices.pop()
                self._take_back(choice)
                if choice.before is None:  # undo an append
                    length_before = len(value.text) - len(self.arguments[choice.placed])
                    value = HashedValue(value.text[:length_before], choice.hash_before)
                else:
                    value = choice.before
                candidates = choice.others
        rest = [*self.left, *self.unseen[self.unseen_placed :]]
        answered = [number for number in rest if self.returns[number] < math.inf]
        order = [*self._placed(choices), *sorted(answered, key=self.returns.__getitem__)]
        return [self.operations[number] for number in order]

    def _placed(self, choices: list[PlacedOperation]) -> Iterator[int]:
        """Yield the placed operations in order, each after the unseen puts that were placed with it."""
        unseen_after = [choice.unseen_before for choice in choices[1:]] + [self.unseen_placed]
        for choice, after in zip(choices, unseen_after, strict=False):
            yield from self.unseen[choice.unseen_before : after]
            yield choice.placed

    def _candidates(self, value: HashedValue) -> list[int]:
        """Return the operations that may be placed next, the most likely one last."""
        candidates: list[int] = []
        needed: set[str | None] = set()  # the values that a get or a cas needs, if it is to come next
        first_return = math.inf
        unseen_return = self.unseen_return[self.unseen_placed]
        for number in self.left:
            operation = self.operations[number]
            if operation.call > first_return:
                break
            if self.returns[number] < first_return:
                first_return = self.returns[number]
            needed.add(operation.result if operation.op == "get" else operation.expected)
            twin = self.twins[number]
            if twin >= 0 and self.is_left[twin]:
                continue
            if operation.op in ("put", "append"):
                candidates.append(number)  # `_place` adds the waiting puts before a put
            elif operation.op == "get":
                if operation.result == value.text and operation.call <= unseen_return:
                    return [number]
            elif operation.result == "no":  # a failed cas
                if operation.expected != value.text:
                    return [number]
            elif operation.expected == value.text:  # a cas that has succeeded, or has no answer
                candidates.append(number)
        if self.is_register:  # then an unanswered write is only useful if its value is needed
            candidates = [
                each for each in candidates if self.returns[each] < math.inf or self.arguments[each] in needed
            ]
        # Most operations take effect shortly before they return. So the one that returns first is the most likely.
        candidates.sort(key=self.returns.__getitem__, reverse=True)
        return candidates

    def _apply(self, number: int, value: HashedValue) -> HashedValue:
        argument = self.arguments[number]
        operation = self.operations[number]
        if operation.op == "append":
            longer_hash = (value.hash * self.shifts[number] + self.hashes[number]) % self.prime
            return HashedValue(value.text + argument, longer_hash)
        if operation.op == "get" or operation.result == "no":
            return value
        return HashedValue(argument, self.hashes[number])

    def _is_hopeless(self, value: HashedValue) -> bool:
        """Whether the next get can no longer return its result, because only appends can come before it."""
        get, reset = self.gets_left.first, self.resets_left.first
        if get < 0 or (reset >= 0 and self.calls[reset] <= self.returns[get]):
            return False
        # If a put in `unseen` must come before the get, no other put is left to overwrite its value in time.
        is_blocked = self.unseen_return[self.unseen_placed] < self.calls[get]
        return is_blocked or not (self.operations[get].result or "").startswith(value.text)

    def _holes(self) -> tuple[int, ...]:
        """Return the numbers in `left` below `end`. With `end`, these numbers show which operations are placed."""
        holes = []
        for number in self.left:
            if number >= self.end:
                break
            holes.append(number)
        return tuple(holes)

    def _place(self, number: int, value: HashedValue, others: list[int]) -> tuple[PlacedOperation, HashedValue]:
        """Place an operation. Return a record for taking it back, and the value after the operation."""
        operation = self.operations[number]
        before = None if operation.op == "append" else value
        choice = PlacedOperation(number, before, value.hash, self.end, self.unseen_placed, others)
        self.is_left[number] = False
        for numbers in self._lists(number):
            numbers.remove(number)
        if operation.op in ("get", "cas") and operation.return_ is not None:
            self.answers_left -= 1
        self.end = max(self.end, number + 1)
        if operation.op == "put" and self.unseen:
            self._place_unseen(until=self.returns[number])
        return choice, self._apply(number, value)

    def _place_unseen(self, until: float) -> None:
        """Place the puts in `unseen` that may come next.

        A put may come next if it was called before `until`, and before any operation in `left` returned.
        """
        for number in self.left:
            if self.calls[number] > until:
                break
            until = min(until, self.returns[number])
        while self.unseen_placed < len(self.unseen) and self.calls[self.unseen[self.unseen_placed]] <= until:
            self.unseen_placed += 1

    def _take_back(self, choice: PlacedOperation) -> None:
        operation = self.operations[choice.placed]
        self.is_left[choice.placed] = True
        for numbers in self._lists(choice.placed):
            numbers.restore(choice.placed)
        if operation.op in ("get", "cas") and operation.return_ is not None:
            self.answers_left += 1
        self.end = choice.end_before
        self.unseen_placed = choice.unseen_before

    def _lists(self, number: int) -> tuple[RemainingOperations, ...]:
        """Return the lists that contain this operation while it is not placed."""
        kind = self.operations[number].op
        if kind == "append":
            return (self.left,)
        return (self.left, self.gets_left if kind == "get" else self.resets_left)


class RemainingOperations:
    """A list of increasing numbers. Numbers can be removed, and restored in the reverse order, in constant time."""

    def __init__(self, numbers: Sequence[int]) -> None:
        size = numbers[-1] + 2 if numbers else 1
        # The numbers form a doubly linked ring. -1 stands before the first number and after the last one. Its links are
        # in the last slot of each list, which no number uses.
        self._next = [-1] * size
        self._previous = [-1] * size
        for left, right in pairwise([-1, *numbers, -1]):
            self._next[left] = right
            self._previous[right] = left

    @property
    def first(self) -> int:
        """The smallest number that is left, or -1."""
        return self._next[-1]

    def __iter__(self) -> Iterator[int]:
        number = self._next[-1]
        while number >= 0:
            yield number
            number = self._next[number]

    def remove(self, number: int) -> None:
        """Remove a number."""
        self._next[self._previous[number]] = self._next[number]
        self._previous[self._next[number]] = self._previous[number]

    def restore(self, number: int) -> None:
        """Put back the number that was removed last."""
        self._next[self._previous[number]] = number
        self._previous[self._next[number]] = number


@functools.cache
def _secret_prime() -> int:
    """Return a random prime. It stays the same in one process."""
    highest_bit = 1 << (8 * PRIME_BYTES - 1)
    random = Random(_SECRET_SEED)
    while True:
        number = random.getrandbits(8 * PRIME_BYTES) | highest_bit | 1  # large, and odd
        if all(pow(base, number - 1, number) == 1 for base in FERMAT_BASES):
            return number


def is_failed_cas(operation: Operation) -> bool:
    """Return whether this is a cas that found another value, and so wrote nothing."""
    return operation.op == "cas" and operation.result == "no"


def _that_matter(operations: list[Operation], results: set[str]) -> list[Operation]:
    """Leave out the unanswered operations that cannot explain any answer.

    A write without an answer is kept only if a get or a successful cas may have seen its value. So the value must occur
    in the result of a get, or in the value that a successful cas expected. This also applies to an unanswered cas,
    because it may have succeeded. But if any cas failed, all writes are kept, because each of them may have made the
    cas fail.
    """
    seen_values = results | {each.expected or "" for each in operations if each.op == "cas" and each.result == "yes"}
    has_failed_cas = any(map(is_failed_cas, operations))
    pending = [each for each in operations if each.return_ is None and each.op != "get"]
    chosen = {id(each) for each in operations if each.return_ is not None}

    def may_matter(write: Operation) -> bool:
        return has_failed_cas or any((write.value or "") in text for text in seen_values)

    while pending:
        more = [each for each in pending if may_matter(each)]
        if not more:
            break
        chosen.update(map(id, more))
        seen_values |= {each.expected or "" for each in more if each.op == "cas"}
        pending = [each for each in pending if id(each) not in chosen]
    return [each for each in operations if id(each) in chosen]


def _twins(operations: list[Operation], returns: list[float]) -> list[int]:
    """For each write, return the number of an equal write that was called earlier and returned no later, or -1."""
    twins: list[int] = []
    equal_writes: dict[tuple[str | None, ...], list[int]] = {}
    for number, operation in enumerate(operations):
        twin = -1
        if operation.op != "get":
            same = equal_writes.setdefault((operation.op, operation.value, operation.expected, operation.result), [])
            for other in reversed(same):
                if returns[other] <= returns[number]:
                    twin = other
                    break
            same.append(number)
        twins.append(twin)
    return twins
