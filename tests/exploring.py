"""A breadth-first search through all states of a few nodes and their messages. Labs 1 and 2 use it to test their cores.

The network is the set of all messages that were ever sent. A message stays in this set after it has arrived. So in each
state, any message can arrive next, even if it has arrived before. Some messages never arrive. This covers every order,
loss and duplication. A message is removed only when it is *spent*: it can never change its receiver again.

The search is fast because a state consists of integers. Every state of a node gets a number, and every message gets a
bit. A step changes only one node. So the effect of each message on each state of a node is computed only once.
"""

import io
import os
import pickle
from abc import ABC, abstractmethod
from collections.abc import Hashable, Iterable, Iterator
from typing import Any, Final, NamedTuple

AT_LEAST: Final = int(os.environ.get("LAB_EXPLORE_STATES", "0"))
"""Set `LAB_EXPLORE_STATES=5000000` to explore more of the scenarios that are too large to explore completely."""


class Violation(Exception):
    """An invariant does not hold."""


class Result(NamedTuple):
    """The result of an exploration."""

    states: int
    depth: int
    """All sequences of up to this many steps were explored."""
    exhausted: bool = False
    """Whether all states were explored."""
    violation: str = ""
    trace: tuple[str, ...] = ()
    """One of the shortest sequences of steps that lead to the violation, with one line per step."""

    def __str__(self) -> str:
        end = self.violation or ("exhausted" if self.exhausted else "not exhausted")
        return "\n  ".join([f"{self.states:,} states, depth {self.depth}: {end}", *self.trace])


class Numbering(list[Any]):
    """A list of different values, which need not be hashable. They must not change once they are in the list."""

    def __init__(self) -> None:
        self._numbers: dict[bytes, int] = {}
        self._pickled: list[bytes] = []

    def number(self, value: Any) -> int:
        """Return the index of a value. Append the value if it is new."""
        pickler = pickle.Pickler(buffer := io.BytesIO())
        pickler.fast = True  # otherwise the bytes depend on which parts of the value are the same object
        pickler.dump(value)
        number = self._numbers.setdefault(pickled := buffer.getvalue(), len(self))
        if number == len(self):
            self.append(value)
            self._pickled.append(pickled)
        return number

    def copy_of(self, number: int) -> Any:
        """Return a deep copy of a value."""
        return pickle.loads(self._pickled[number])


def ones(bits: int) -> Iterator[int]:
    """Yield the positions of the bits that are set."""
    while bits:
        yield (bits & -bits).bit_length() - 1
        bits &= bits - 1


class Search(ABC):
    """A search through the states of one scenario. A subclass sets `first`, and defines the steps."""

    first: Hashable

    def __init__(self) -> None:
        self.nodes = Numbering()
        self.events = Numbering()
        """Messages, and everything else that can happen. The number of an event is also the position of its bit."""
        self.parents: dict[Any, Any] = {}
        """Each state that was reached, with the state and the step before it."""
        self._spent: dict[int, tuple[int, int]] = {}
        """For each node, the messages that `is_spent` has judged, and the spent ones among them."""

    @abstractmethod
    def steps(self, state: Any) -> Iterable[Any]:
        """Return the steps that are possible in a state."""

    @abstractmethod
    def after(self, state: Any, step: Any) -> Hashable:
        """Return the state after a step. Raises `Violation`."""

    @abstractmethod
    def check(self, state: Any) -> None:
        """Check a new state. Raises `Violation`."""

    @abstractmethod
    def describe(self, step: Any) -> str:
        """Describe a step in one line."""

    @abstractmethod
    def is_spent(self, node: int, event: int) -> bool:
        """Return whether an event is a message that can never change this node again."""

    def spent(self, node: int, mail: int) -> int:
        """Return the spent messages among those for a node."""
        judged, spent = self._spent.get(node, (0, 0))
        if mail & ~judged:
            spent |= sum(1 << event for event in ones(mail & ~judged) if self.is_spent(node, event))
            self._spent[node] = judged | mail, spent
        return mail & spent

    def run(self, max_states: int) -> Result:
        """Explore until there is no new state, an invariant is broken, or `max_states` states are reached."""
        parents = self.parents = {self.first: None}
        level, depth = [self.first], 0
        while level:
            next_level = []
            for state in level:
                if len(parents) >= max_states:
                    return Result(len(parents), depth)
                for step in self.steps(state):
                    try:
                        if (new := self.after(state, step)) not in parents:
                            self.check(new)
                            parents[new] = state, step
                            next_level.append(new)
                    except Violation as violation:
                        return Result(len(parents), depth, violation=str(violation), trace=self._trace(state, step))
            level, depth = next_level, depth + 1
        return Result(len(parents), depth, exhausted=True)

    def _trace(self, state: Any, last: Any) -> tuple[str, ...]:
        steps = [last]
        while self.parents[state]:
            state, step = self.parents[state]
            steps.append(step)
        return tuple(map(self.describe, reversed(steps)))


def check_covers(correct: Result, wrong: Result) -> None:
    """Check that a planted mistake was found, and that the correct code was explored at least as far.

    Otherwise the same mistake in the real code would pass.
    """
    assert wrong.violation, f"the mistake was not found: {wrong}"
    assert len(wrong.trace) == wrong.depth + 1, "there must be one line per step"
    too_small = f"the correct code gets only {correct}, but the mistake needs {wrong}"
    assert correct.states >= wrong.states, too_small
    assert correct.depth >= len(wrong.trace), too_small
