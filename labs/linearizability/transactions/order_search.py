"""Search for an order of operations on several keys that explains all answers.

A step is one operation (see `SerialStep`). The search *places* one step after the other at the end of the order, and
takes steps back when it is stuck. It rarely has a choice:

* A step waits for the steps that `precedence_graph` has put before it.
* The last copy of a value is never overwritten while a step still has to read it.
* A step that changes no value that will be read is placed at once.
* Otherwise, only the step that ends first is tried, and the steps that conflict with it. The others can wait.
* No state is visited twice. States are compared by a hash of 128 bits.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from random import Random
from typing import Final, NamedTuple

from labs.linearizability.keys.search import Budget, LimitExceeded
from labs.linearizability.transactions.precedence_graph import constrain
from labs.linearizability.transactions.read_write_steps import KeyPool, NoSerialOrder, SerialStep, Version, steps_of
from labs.traces.history import Operation

CANDIDATES_PER_STEP: Final = 50
"""Looking at this many candidates for the next step takes about as long as placing one step."""


class KeyValues:
    """The values of all keys after the steps that are placed. None is a value that nobody will read."""

    def __init__(self, pools: dict[str, KeyPool]) -> None:
        self.pools = pools
        self.values: dict[str, str | None] = dict.fromkeys(pools)
        self.placed: dict[SerialStep, dict[str, str | None]] = {}
        """The steps in their order, each with the values that it replaced."""
        versions = [each for pool in set(pools.values()) for each in pool.versions.values()]
        self.demand = Counter({each: len(each.readers) for each in versions})
        """The number of steps that still have to read each value."""
        self.supply = Counter({each: len(each.writers) for each in versions})
        """The number of copies of each value that are in the store, or will still be written."""
        self.hash = 0
        """A hash of `values`. Each pair of a key and a value has a random code, and the codes are combined by XOR."""
        random = Random(0)
        self._codes: defaultdict[tuple[str, str | None], int] = defaultdict(lambda: random.getrandbits(128))

    def awaited(self, step: SerialStep) -> SerialStep | None:
        """Return a step that must be placed before this one, if there is any."""
        for each in step.follows:
            if each not in self.placed:
                return each
        return None

    def is_ready(self, step: SerialStep) -> bool:
        """Return whether the step could come next, and would get the values that it got."""
        gets_its_values = step.reads.items() <= self.values.items()  # a test for a subset
        return gets_its_values and self.awaited(step) is None

    def is_harmless(self, step: SerialStep) -> bool:
        """Return whether the step neither writes nor overwrites a value that will be read."""
        for key, value in step.writes.items():
            if value is not None or step.is_computed or self.values[key] is not None:
                return False
        return True

    def place(self, step: SerialStep) -> bool:
        """Execute a step that is ready. Return False if this is a dead end."""
        values = self.values
        old = self.placed[step] = {key: values[key] for key in (*step.reads, *step.writes)}
        lost = self._count(step, old, -1)
        new = _compute(step, old) if step.is_computed else old | step.writes
        if new is None:
            return False
        self._set({key: value if self._is_wanted(key, value) else None for key, value in new.items()})
        # It is a dead end if the step has overwritten the last copy of a value that must still be read.
        return all(self.supply[each] != 0 or self.demand[each] == 0 for each in lost)

    def undo(self) -> None:
        """Undo the last step."""
        step, old = self.placed.popitem()
        self._count(step, old, 1)
        self._set(old)

    def _count(self, step: SerialStep, old: Mapping[str, str | None], change: int) -> list[Version]:
        """Update `demand` and `supply`. Return the values that the step overwrites.

        `change` is -1 when the step is placed, and 1 when it is taken back.
        """
        for key, value in step.reads.items():
            self.demand[self.pools[key].versions[value]] += change
        if step.operation.op == "swap":  # it only moves values
            return []
        lost = []
        for key in step.writes:
            replaced = old[key]
            if replaced is not None and self.pools[key].is_traced:
                version = self.pools[key].versions[replaced]
                self.supply[version] += change
                lost.append(version)
        return lost

    def _is_wanted(self, key: str, value: str | None) -> bool:
        if value is None:
            return False
        pool = self.pools[key]
        return self.demand[pool.versions[value]] > 0 if pool.is_traced else pool.may_be_read(value)

    def _set(self, new: Mapping[str, str | None]) -> None:
        for key, value in new.items():
            if value != self.values[key]:
                self.hash ^= self._codes[key, self.values[key]] ^ self._codes[key, value]
                self.values[key] = value


def _compute(step: SerialStep, values: dict[str, str | None]) -> dict[str, str | None] | None:
    """Return the values after a swap, a cas, or a step that appends. None if the cas would get another answer."""
    if step.appends:
        new = values | step.writes
        for key, tail in step.appends.items():
            old = values[key]
            new[key] = None if old is None else old + tail
        return new
    operation = step.operation
    key = operation.key
    argument = operation.value or ""
    old = values[key]
    if operation.op == "swap":
        return {key: values[argument], argument: old}
    matches = old == (operation.expected or "")
    answer = "yes" if matches else "no"
    if operation.result not in (None, answer):
        return None
    return {key: argument if matches else old}


class Window(NamedTuple):
    """The steps whose times allow them to come next, sorted by their ends."""

    steps: tuple[SerialStep, ...]
    called: int
    """The number of steps that are placed or in the window."""

    def without(self, placed: SerialStep, by_call: Sequence[SerialStep]) -> Window:
        """Return the window after one of its steps is placed."""
        steps, called = list(self.steps), self.called
        steps.remove(placed)
        deadline = steps[0].end if steps else math.inf
        while called < len(by_call) and by_call[called].call <= deadline:
            steps.append(by_call[called])
            deadline = min(deadline, by_call[called].end)
            called += 1
        if called > self.called:
            steps.sort(key=lambda step: step.end)
        return Window(tuple(steps), called)


def require_order(operations: Sequence[Operation], budget: Budget, work: Budget) -> None:
    """Raise `NoSerialOrder` unless the history is strictly serializable.

    Only steps that are taken back count against the `budget`. Everything that takes time counts against `work`.
    Raises `LimitExceeded` if either is used up.
    """
    work.left -= len(operations)
    if work.left < 0:
        raise LimitExceeded
    steps, pools = steps_of(operations)
    constrain(steps, pools.values())
    steps.sort(key=lambda step: step.call)
    store = KeyValues(pools)
    furthest = -math.inf
    seen: set[tuple[Window, int]] = set()
    first_window = Window((steps[0],), called=1)
    untried = [(steps[0], first_window, 0)]  # a step, its window, and the number of steps that are placed before it
    while untried:
        step, window, depth = untried.pop()
        while len(store.placed) > depth:
            store.undo()
            budget.left -= 1
        work.left -= 1
        if budget.left < 0 or work.left < 0:
            raise LimitExceeded
        if not store.place(step):
            continue
        window = window.without(step, steps)
        if not window.steps or window.steps[0].end == math.inf:
            return
        furthest = max(furthest, window.steps[0].end)
        if (window, store.hash) not in seen:
            seen.add((window, store.hash))
            untried += [(each, window, depth + 1) for each in reversed(_choices(window.steps, store, work))]
    raise NoSerialOrder(furthest)


def _choices(window: Sequence[SerialStep], store: KeyValues, work: Budget) -> list[SerialStep]:
    """Return the steps to try next. If the order can be completed at all, one of these steps can come next.

    The list `chosen` begins with the step that ends first. For each step in the list, add a step that it waits for, or
    else all steps that conflict with it. To see why these are enough, take any legal order, and in it the first step
    that is in `chosen`. No earlier step conflicts with it, or that step would be in `chosen`, too. So it can be moved
    to the front.
    """
    work.left -= len(window) / CANDIDATES_PER_STEP
    for step in window:
        if store.is_harmless(step) and store.is_ready(step):
            return [step]
    chosen, known = [window[0]], {window[0]}
    for step in chosen:  # the list grows during the loop
        awaited = store.awaited(step)
        if awaited is None:
            work.left -= len(window) / CANDIDATES_PER_STEP
            more = [other for other in window if other not in known and _conflict(step, other)]
        else:
            more = [] if awaited in known else [awaited]
        chosen += more
        known.update(more)
    return [step for step in chosen if store.is_ready(step)]


def _conflict(one: SerialStep, other: SerialStep) -> bool:
    """Return whether one of the steps writes a key that the other reads or writes."""
    written = one.writes.keys()
    return not (
        written.isdisjoint(other.writes)
        and written.isdisjoint(other.reads)
        and other.writes.keys().isdisjoint(one.reads)
    )
