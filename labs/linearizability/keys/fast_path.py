"""The first check: try the most likely order of the operations, and nothing else.

If a history can be divided into epochs without a contradiction, there is an order that explains it (`unique_writes.py`
explains why). So it is enough to find one such division, and this check makes a guess. If the guess works, the history
is linearizable. If the guess fails, another division may still work. Then the next check has to decide.

To guess, it cuts each result into written values: the first one was put, and the others were appended. At each
position, it chooses the longest value that fits. If several operations wrote the same value, the guess uses the first
one that returned late enough.

Results are processed from the shortest to the longest. So the value of an epoch only becomes longer, and it is enough
to store the longest value so far, and the three times of `SeenEpoch`.
"""

import math
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from itertools import chain

import msgspec

from labs.linearizability.keys.unique_writes import FIRST_RETURN, LAST_CALL, return_time
from labs.traces.history import Operation


class SeenEpoch(msgspec.Struct, eq=False, gc=False):
    """A put, with those of its appends that the gets so far have seen. The first epoch begins with the empty string."""

    value: str
    first_return: float
    last_call: float
    earliest_return: float
    """The earliest time at which a get can return `value`.

    This is the time of the last call among the operations that must come before such a get.
    """


def likely_order_fits(history: Iterable[Operation]) -> bool:
    """Whether the most likely order explains this history of one key. If it does not, another order may explain it."""
    epochs = {"": SeenEpoch("", -math.inf, -math.inf, -math.inf)}
    gets: list[Operation] = []
    appends: list[Operation] = []
    for each in history:
        if each.op == "get":
            if each.return_ is not None:
                gets.append(each)
        elif each.op == "append":
            if each.value:
                appends.append(each)
        elif each.op == "cas" or not each.value or each.value in epochs:
            return False
        else:
            epochs[each.value] = SeenEpoch(each.value, return_time(each), each.call, each.call)
    unseen = _Appends(appends)
    put_lengths = sorted(set(map(len, epochs)), reverse=True)
    gets.sort(key=lambda get: len(get.result or ""))
    for get in gets:
        result = get.result or ""
        returned: float = get.return_  # type: ignore[assignment]  # these were answered
        for put_length in put_lengths:
            epoch = epochs.get(result[:put_length])
            if epoch is not None and epoch.earliest_return <= returned and result.startswith(epoch.value):
                break
        else:
            return False
        if result != epoch.value and not unseen.extend(epoch, result):
            return False
        if returned < epoch.earliest_return:
            return False
        if returned < epoch.first_return:
            epoch.first_return = returned
        if get.call > epoch.last_call:
            epoch.last_call = get.call
    blocks = [(epoch.first_return, epoch.last_call) for epoch in epochs.values()]
    return _have_an_order(blocks + [(return_time(each), each.call) for each in unseen])


class _Appends:
    """The appends whose values have not occurred in the result of any get so far."""

    def __init__(self, appends: list[Operation]) -> None:
        self.by_value = {each.value or "": each for each in appends}
        self.lengths = sorted(set(map(len, self.by_value)), reverse=True)
        self.rivals: dict[str, list[Operation]] = {}
        """For each value, all appends that wrote it. Empty if no two appends wrote the same value."""
        if len(self.by_value) < len(appends):
            for each in appends:
                self.rivals.setdefault(each.value or "", []).append(each)

    def __iter__(self) -> Iterator[Operation]:
        if not self.rivals:
            return iter(self.by_value.values())
        return chain.from_iterable(self.rivals.values())

    def extend(self, epoch: SeenEpoch, value: str) -> bool:
        """Add appends to an epoch until its value is `value`. Return whether that was possible."""
        first_return, last_call = epoch.first_return, epoch.last_call
        position = len(epoch.value)
        while position < len(value):
            for length in self.lengths:
                token = value[position : position + length]
                if token in self.by_value:
                    break
            else:
                return False
            append = self._choose(token, last_call) if self.rivals else self.by_value.pop(token)
            returned = math.inf if append.return_ is None else append.return_
            if returned < last_call:
                return False
            if returned < first_return:
                first_return = returned
            if append.call > last_call:
                last_call = append.call
            position += len(token)
        epoch.value = value
        epoch.first_return = first_return
        epoch.last_call = epoch.earliest_return = last_call
        return True

    def _choose(self, value: str, earliest: float) -> Operation:
        """Remove and return the first append of this value that returned at `earliest` or later.

        If there is none, remove and return the first append of this value.
        """
        rivals = self.rivals[value]
        if len(rivals) == 1:
            del self.by_value[value]
        for number, append in enumerate(rivals):
            if return_time(append) >= earliest:
                return rivals.pop(number)
        return rivals.pop(0)


def _have_an_order(blocks: list[tuple[float, float]]) -> bool:
    """Whether these blocks have a valid order. A block is given by its first return and its last call."""
    forward = [block for block in blocks if block[FIRST_RETURN] < block[LAST_CALL]]
    begins = sorted(first_return for first_return, _ in forward)
    ends = sorted(last_call for _, last_call in forward)
    for zone_end, next_begin in zip(ends, begins[1:], strict=False):
        if zone_end > next_begin:
            return False  # two forward zones overlap
    for first_return, last_call in blocks:
        if last_call <= first_return:
            place = bisect_left(begins, last_call) - 1
            if place >= 0 and first_return < ends[place]:
                return False  # this block lies inside another one
    return True
