"""The check for keys whose values show which operations wrote them.

This check takes almost linear time. To prove a mistake, it names only a few operations: usually the wrong answer and
one or two others.

*Epochs.* An epoch is a put, together with the appends that followed it and were seen by a get. The first epoch has no
put: it begins with the empty string. Take put("a"), append("b") and append("c"). A get that returned "abc" saw all
three, and a get that returned "ab" saw two of them. So the result of a get shows which writes the get saw. To find
them, cut the result into written values. The first is the value of a put (or nothing), and all others were appended.
Suppose that there is only one way to cut it, and that each part was written by only one operation. Then the result
shows the epoch of the get. It also shows the get's level, which is the number of appends before it.

This check raises `AmbiguousHistory` in three cases: a result can be cut in two ways, two operations wrote the same
value, or there is a cas. Then the search has to decide. But a result that cannot be put together from written values is
always a mistake. A put of the empty string looks like the start of the history, so it is ambiguous, too. Such a put is
only harmless if it returned before anything else was written, because then it changed nothing.

Only the longest result of an epoch has to be cut. The value of an epoch only grows. So a shorter result must be a
prefix of the longest one, and must end where a part of the longest one ends. Otherwise the two results contradict each
other. If the longest result can be cut in only one way, the same is true for the shorter ones.

*Blocks.* The gets of an epoch and the writes that they saw form a block. In every order that explains the gets, a block
stays together: it begins with its put and ends with a get, and in between only its own appends change the value. A
write that no get saw cannot be inside such a block, so it is a block by itself. Two kinds of operations are left out.
Empty appends change nothing. If a write never returned and no get saw it, it may not have happened. But if a get saw a
write that never returned, the write has taken effect. It then counts as if it returned at infinity.

*Why these checks are enough.* We write a → b if a returned before b was called. If the two times are equal, there is no
arrow.

Within a block, the levels fix the order: the put, its gets, the first append, its gets, and so on. The times contradict
this order only if a → b for some a on a higher level than b.

Between blocks, we write I → J if a → b for some a in I and some b in J. Let f(I) be the first return in I, and s(J) the
last call in J. Then I → J exactly if f(I) < s(J). If these arrows have no cycle, the blocks can be put one after the
other, and this order explains the whole history. If the arrows have a cycle, no order explains the history. It is
enough to look for cycles of two blocks, because every cycle contains two blocks with I → J and J → I. To see this, let
A be the block of the cycle with the smallest f, and B the block before it, so B → A. In the cycle, some block C comes
before B, so f(C) < s(B). Since f(A) ≤ f(C), also f(A) < s(B), so A → B.

Gibbons and Korach ("Testing shared memories", SIAM Journal on Computing 26, 1997, section 4) describe the same
condition with zones. If f < s, a block has the forward zone [f, s]. Otherwise it has the backward zone [s, f]. There is
a cycle of two blocks exactly if two forward zones overlap, or a backward zone lies inside a forward one. If there is no
cycle, sort the blocks by the beginning of their zones. If two zones begin at the same time, the backward zone comes
first. This order explains the whole history. The start of the history counts as a put that returned before everything
else.
"""

import math
from bisect import bisect_left
from collections.abc import Collection, Container, Iterable, Iterator
from dataclasses import dataclass
from heapq import heappop, heappush
from itertools import pairwise
from operator import itemgetter
from typing import Final, Literal, NamedTuple, Protocol

from labs.linearizability.non_string_values import contrast, shown
from labs.linearizability.operation_text import describe
from labs.traces.history import Operation

Anomaly = Literal["lost write", "stale read", "applied twice", "value from nowhere", "order broken"]

INITIAL_PUT: Final = Operation("", "put", "", "", None, -math.inf, -math.inf)
"""An imaginary put that wrote the empty string before everything else."""
RESULT_LENGTH_SLACK: Final = 10_000
"""A get's result is "far too long" if it exceeds twice the length of all written values by this many characters.

Any shorter result is cut into written values, because that gives a better explanation, such as "applied twice".
"""


class AmbiguousHistory(Exception):
    """The values do not show which writes the gets saw. The message says why."""


class Violation(NamedTuple):
    """A few operations that contradict each other. They prove that the history is not linearizable."""

    anomaly: Anomaly
    answer: Operation
    """The get or cas with the wrong answer. All other operations of the contradiction returned earlier."""
    because: str
    """The reason, in words."""
    others: tuple[Operation, ...] = ()


def find_violation(history: Iterable[Operation]) -> Violation | None:
    """Return a mistake in this history of one key, or None if it is linearizable. Raises `AmbiguousHistory`."""
    operations = list(history)
    if violation := _far_too_long(operations):
        return violation
    try:
        divided = _divide(operations)
    except AmbiguousHistory:
        violation = _impossible(operations)
        if violation is None:
            raise
        return violation
    if isinstance(divided, Violation):
        return divided
    blocks: list[Block] = []
    for epoch in divided.epochs:
        zone = _zone(epoch)
        if isinstance(zone, Violation):
            return zone
        blocks.append((*zone, epoch))
    blocks += [(return_time(write), write.call, write) for write in divided.unseen]
    return _between(blocks)


def _far_too_long(operations: list[Operation]) -> Violation | None:
    """Find a get whose result is far too long. Cutting it would take up to 80 bytes of memory per character."""
    written = sum(len(each.value or "") for each in operations)
    for each in operations:
        if each.op == "get" and len(each.result or "") > 2 * written + RESULT_LENGTH_SLACK:
            return Violation("value from nowhere", each, "because that is far longer than all written values together")
    return None


def legal_order(history: Iterable[Operation]) -> list[Operation]:
    """Return an order that explains a history in which `find_violation` found nothing.

    Operations that change nothing or may not have happened are left out.
    """
    divided = _divide(history)
    assert isinstance(divided, BlockPartition), "expected a history without a flaw"
    zones: list[tuple[float, bool, list[Operation]]] = []
    blocks: list[Epoch | Operation] = [*divided.epochs, *divided.unseen]
    for block in blocks:
        operations = _operations(block)
        first_return = min(map(return_time, operations))
        last_call = max(map(call_time, operations))
        is_forward = first_return < last_call
        zones.append((min(first_return, last_call), is_forward, operations))
    zones.sort(key=itemgetter(0, 1))  # by their beginnings, and a backward zone before a forward one
    order: list[Operation] = []
    for _, _, operations in zones:
        order += operations
    return [operation for operation in order if operation is not INITIAL_PUT]


def call_time(operation: Operation) -> float:
    """Return the time when the operation was called."""
    return operation.call


def return_time(operation: Operation) -> float:
    """Return the time when the operation returned, or infinity if it did not."""
    return math.inf if operation.return_ is None else operation.return_


# --- epochs ----------------------------------------------------------------------------------------------------------


class Epoch:
    """A put, with the appends and gets after it. A get's level is the number of appends before it."""

    __slots__ = ("gets", "levels", "longest", "text", "writes")

    def __init__(self, longest: Operation, writes: list[Operation], ends: list[int]) -> None:
        """`ends` has the length of the key's value after each of the `writes`."""
        self.longest = longest
        """The get with the longest result. This result shows all writes of the epoch."""
        self.text = longest.result or ""
        self.writes = writes
        """The put of the epoch, followed by its appends. The first epoch has `INITIAL_PUT` instead of a put."""
        self.gets: list[list[Operation]] = [[] for _ in writes]
        """For each of these writes, the gets that saw it as the newest write. We call them a level."""
        self.gets[-1].append(longest)
        self.levels = dict(zip(ends, self.gets, strict=True))
        """The lists in `gets` again. The key of each list is the length of the value that its gets returned."""

    def in_order(self) -> Iterator[Operation]:
        """Yield all operations in the order in which they took effect."""
        for write, gets in zip(self.writes, self.gets, strict=True):
            yield write
            yield from sorted(gets, key=lambda get: get.call)

    def witness(self, write: Operation) -> Operation:
        """Return a get that saw this write. If there are several, choose the one that returned first."""
        level = next(number for number, each in enumerate(self.writes) if each is write)
        return min((get for gets in self.gets[level:] for get in gets), key=return_time)


Block = tuple[float, float, Epoch | Operation]
"""The first return and the last call of a block, and the block itself: an epoch, or a write that no get saw."""
FIRST_RETURN: Final = 0
LAST_CALL: Final = 1
"""The positions of the two times in a `Block`."""


@dataclass(frozen=True, slots=True)
class BlockPartition:
    """A history of one key, divided into blocks."""

    epochs: list[Epoch]
    unseen: list[Operation]
    """The writes that returned, but that no get saw."""


class WrittenValues(Protocol):
    """The values that all puts (or all appends) have written, and their different lengths in ascending order."""

    @property
    def writers(self) -> Collection[str]: ...

    @property
    def lengths(self) -> list[int]: ...


class _Tokens:
    """The values that all puts (or all appends) have written, and the writer of each. A token is such a value."""

    def __init__(self, writes: list[Operation]) -> None:
        self.writes = writes
        self.writers: dict[str, Operation] = {each.value or "": each for each in writes}
        self.lengths = sorted(set(map(len, self.writers)))
        self._repeated: set[str] = set()
        if len(self.writers) < len(writes):
            self._repeated = {each.value or "" for each in writes if self.writers[each.value or ""] is not each}

    def writer(self, value: str) -> Operation:
        """Return the operation that wrote this value. Raises `AmbiguousHistory` if there are several."""
        if value in self._repeated:
            raise AmbiguousHistory(f"{shown(value)} was written by more than one operation")
        return self.writers[value]

    def not_in(self, values: Container[str]) -> list[Operation]:
        """Return the writes that have returned, except those that wrote one of `values`."""
        return [each for each in self.writes if each.value not in values and each.return_ is not None]


def _divide(history: Iterable[Operation]) -> BlockPartition | Violation:
    """Divide a history into blocks. Return a `Violation` if a get fits into none. Raises `AmbiguousHistory`."""
    gets, puts, appends = _split_by_kind(history)
    gets.sort(key=lambda get: len(get.result or ""), reverse=True)
    epochs: dict[str, Epoch] = {}  # by the value of their put
    put_lengths: list[int] = []  # the different lengths of these values
    shown_in: dict[str, Epoch] = {}  # the epoch in which each appended value was seen
    gets_by_result: dict[str, list[Operation]] = {}  # the gets that returned each value
    for get in gets:
        text = get.result or ""
        level = gets_by_result.get(text)
        if level is not None:
            level.append(get)
            continue
        for put_length in put_lengths:
            epoch = epochs.get(text[:put_length])
            if epoch is not None:
                level = epoch.levels.get(len(text))
                if level is not None and epoch.text.startswith(text):
                    level.append(get)
                    gets_by_result[text] = level
                    break
        else:  # the get fits no known epoch, so its result must be the longest one of a new epoch
            ends = split_into_writes(text, puts, appends)
            if ends[-1] < len(text):
                return _nowhere(get, text, ends[-1], puts, appends)
            put_value = text[: ends[0]]
            if put_value in epochs:
                return _disagreement(get, epochs[put_value], puts)
            tokens = [text[begin:finish] for begin, finish in pairwise(ends)]
            put = puts.writer(put_value) if put_value else INITIAL_PUT
            epoch = Epoch(get, [put, *map(appends.writer, tokens)], ends)
            for token in tokens:
                if token in shown_in:
                    return _twice(get, shown_in[token], appends.writer(token))
                shown_in[token] = epoch
            epochs[put_value] = epoch
            gets_by_result[text] = epoch.gets[-1]
            if len(put_value) not in put_lengths:
                put_lengths.append(len(put_value))
    return BlockPartition(list(epochs.values()), puts.not_in(epochs) + appends.not_in(shown_in))


def _split_by_kind(history: Iterable[Operation]) -> tuple[list[Operation], _Tokens, _Tokens]:
    """Return the gets that returned, the puts, and the appends. Raises `AmbiguousHistory` if there is a cas."""
    operations: dict[str, list[Operation]] = {"get": [], "put": [], "append": [], "cas": []}
    for each in history:
        operations[each.op].append(each)
    if operations["cas"]:
        raise AmbiguousHistory("there is a cas")
    gets = [each for each in operations["get"] if each.return_ is not None]
    puts = [each for each in operations["put"] if each.value]
    appends = [each for each in operations["append"] if each.value]
    if len(puts) < len(operations["put"]):  # some puts wrote "". Keep those that may have changed the value.
        first_write = min(map(call_time, puts + appends), default=math.inf)  # the key was empty until then
        puts += [each for each in operations["put"] if not each.value and return_time(each) >= first_write]
    return gets, _Tokens(puts), _Tokens(appends)


def _impossible(operations: list[Operation]) -> Violation | None:
    """Find an answer whose value cannot be made from the written values in any order.

    This works even if the history is ambiguous. A successful cas is checked like a get that returned the value which
    the cas expected.
    """
    puts = _Tokens([each for each in operations if each.op in ("put", "cas")])
    appends = _Tokens([each for each in operations if each.op == "append" and each.value])
    seen = [(each.result or "", each) for each in operations if each.op == "get" and each.return_ is not None]
    seen += [(each.expected or "", each) for each in operations if each.op == "cas" and each.result == "yes"]
    seen.sort(key=lambda each: len(each[0]), reverse=True)  # the longest value first
    possible: list[tuple[str, Container[int]]] = []  # each value that can be made, and where its parts can end
    for text, answer in seen:
        if not any(len(text) in ends and longer.startswith(text) for longer, ends in possible):
            begins, _ = _reach(text, puts, appends)
            if len(text) not in begins:
                return _nowhere(answer, text, max(begins), puts, appends)
            possible.append((text, begins))
    return None


def split_into_writes(text: str, puts: WrittenValues, appends: WrittenValues) -> list[int]:
    """Cut a text into written values: a put value, if there is one, and then appended values. Return where each ends.

    If this is impossible, return only the end of the longest beginning that can be cut in this way. Raises
    `AmbiguousHistory` if there are two ways to cut the text.
    """
    position = len(text)
    if text and not appends.writers and text in puts.writers:
        return [position]  # without appends, each value was written by a single put
    begins, reached_twice = _reach(text, puts, appends)
    if position not in begins:
        return [max(begins)]
    ends = []
    while position >= 0:
        if position in reached_twice:
            raise AmbiguousHistory(f"there are two ways to make {shown(text[:position])} of what was written")
        ends.append(position)
        position = begins[position]
    return ends[::-1]


def _reach(text: str, puts: WrittenValues, appends: WrittenValues) -> tuple[dict[int, int], set[int]]:
    """Find all positions where the text before the position consists of written values.

    For each position, return the beginning of the written value that ends there, or -1 if this value was put. Also
    return the positions that can be reached in two ways.
    """
    size = len(text)
    begins = {0: -1}
    reached_twice = set()
    for position in puts.lengths:
        if position <= size and text[:position] in puts.writers:
            if position in begins:
                reached_twice.add(position)
            begins[position] = -1
    reached = sorted(begins)
    while reached:
        position = heappop(reached)
        for length in appends.lengths:
            following = position + length
            if following > size:
                break
            if text[position:following] in appends.writers:
                if following in begins:
                    reached_twice.add(following)
                else:
                    begins[following] = position
                    heappush(reached, following)
    return begins, reached_twice


# --- what is wrong ---------------------------------------------------------------------------------------------------


def _nowhere(answer: Operation, text: str, position: int, puts: _Tokens, appends: _Tokens) -> Violation:
    """Explain an answer that cannot consist of written values, because none of them fits at this position."""
    misplaced_puts = [value for value in puts.writers if value and text.startswith(value, position)]
    if position > 0 and misplaced_puts:
        value = max(misplaced_puts, key=len)
        put = puts.writers[value]
        anomaly: Anomaly = "applied twice" if text.startswith(value) else "order broken"
        because = f"because {describe(put)} replaces what was there, but here it follows something else"
        return Violation(anomaly, answer, because, (put,))
    if appends.writers:
        verb = "written" if puts.writers and position == 0 else "appended"
    else:
        verb = "written" if any(each.op == "cas" for each in puts.writes) else "put"
    unwritten = shown(text, position) if position > 0 or answer.op == "cas" else "that"
    return Violation("value from nowhere", answer, f"because nobody had {verb} {unwritten}")


def _disagreement(one: Operation, epoch: Epoch, puts: _Tokens) -> Violation:
    """Explain why two gets of an epoch contradict each other: appends cannot turn one result into the other."""
    earlier, later = sorted((one, epoch.longest), key=return_time)
    put = epoch.writes[0]
    others = (earlier,) if put is INITIAL_PUT else (earlier, put)
    has_shrunk = return_time(earlier) < later.call and len(later.result or "") < len(earlier.result or "")
    gave = f"because {_gave(earlier, later)}"
    if not has_shrunk:
        return Violation("order broken", later, f"{gave}, and neither value continues the other", others)
    if put is not INITIAL_PUT:
        since = f"both since {describe(put)}"
    elif puts.writers:
        since = "neither with anything that was put"
    else:
        since = "and nobody put anything"
    return Violation("lost write", later, f"{gave}, {since}", others)


def _twice(get: Operation, epoch: Epoch, append: Operation) -> Violation:
    """Explain an append that took effect twice: its value is twice in one result, or in the results of two epochs."""
    once = f"because {describe(append)} was called only once"
    if epoch.longest is get:
        return Violation("applied twice", get, once, (append,))
    earlier, later = sorted((get, epoch.witness(append)), key=return_time)
    return Violation("applied twice", later, f"{once} and {_gave(earlier, later)}", (append, earlier))


def _zone(epoch: Epoch) -> tuple[float, float] | Violation:
    """Return when the first operation of an epoch returned, and when the last one was called.

    The times contradict the levels if an operation returned before another one, on a lower level, was called. Then
    return a `Violation`.
    """
    last = epoch.writes[0]  # of all operations on the levels so far, the one that was called last
    last_call = last.call
    first_return = math.inf
    for write, gets in zip(epoch.writes, epoch.gets, strict=True):
        returned = math.inf if write.return_ is None else write.return_
        if returned < last_call:
            return _misplaced(epoch, write, last)
        if returned < first_return:
            first_return = returned
        if write.call > last_call:
            last, last_call = write, write.call
        lower, lower_call = last, last_call  # the gets of one level may come in any order
        for get in gets:
            returned = get.return_  # type: ignore[assignment]  # these were answered
            if returned < lower_call:
                return _misplaced(epoch, get, lower)
            if returned < first_return:
                first_return = returned
            if get.call > last_call:
                last, last_call = get, get.call
    return first_return, last_call


def _misplaced(epoch: Epoch, higher: Operation, lower: Operation) -> Violation:
    """Explain a contradiction: `higher` returned before `lower` was called, but its level says that it came later."""
    if higher.op == "get":
        if lower.op == "get":
            return Violation("stale read", lower, f"because {_gave(higher, lower)} before", (higher,))
        return Violation("value from nowhere", higher, f"because {describe(lower)} came later", (lower,))
    witness = epoch.witness(higher)
    because = f"because {describe(higher)} had been answered before"
    if lower.op != "get":
        return Violation("order broken", witness, f"{because} {describe(lower)} was called", (higher, lower))
    if return_time(witness) < return_time(lower):
        return Violation("stale read", lower, f"{because}, and {_gave(witness, lower)}", (higher, witness))
    return Violation("order broken", witness, f"{because} {_gave(lower, witness)}", (higher, lower))


def _between(blocks: list[Block]) -> Violation | None:
    """Find two blocks that would each have to come before the other."""
    forward = [block for block in blocks if block[FIRST_RETURN] < block[LAST_CALL]]
    forward.sort(key=itemgetter(FIRST_RETURN))
    for one, other in pairwise(forward):
        if other[FIRST_RETURN] < one[LAST_CALL]:  # two forward zones overlap
            return _crossing(one, other)
    begins = [block[FIRST_RETURN] for block in forward]
    for block in blocks:
        first_return, last_call, _ = block
        place = bisect_left(begins, last_call) - 1
        if place >= 0 and last_call <= first_return < forward[place][LAST_CALL]:  # a backward zone in a forward one
            return _crossing(forward[place], block)
    return None


def _crossing(one: Block, other: Block) -> Violation:
    """Explain why two blocks cannot come one after the other.

    The simplest reason is that an operation of one block lies in the middle of the other.
    """
    for outer_block, inner_block in ((one, other), (other, one)):
        first_return, last_call, outer = outer_block
        _, _, inner = inner_block
        if isinstance(outer, Epoch):
            for each in _operations(inner):
                if first_return < each.call and return_time(each) < last_call:
                    return _in_the_middle(outer, each)
    _, _, one_content = one
    _, _, other_content = other
    # `first` returned before `second` was called, and `third` returned before `fourth` was called.
    first = min(_operations(one_content), key=return_time)
    second = max(_operations(other_content), key=call_time)
    third = min(_operations(other_content), key=return_time)
    fourth = max(_operations(one_content), key=call_time)
    involved = [first, second, third, fourth]
    for block, operations in ((one_content, (first, fourth)), (other_content, (second, third))):
        if isinstance(block, Epoch):
            involved += [block.witness(each) for each in operations if each.op == "append"]
    answer = max((each for each in involved if each.op == "get"), key=return_time)
    because = (
        f"because {describe(first)} had been answered before {describe(second)} was called, and {describe(third)}"
        f" before {describe(fourth)}, so each of the two values would have to come first"
    )
    others = {id(each): each for each in involved if each is not answer}
    return Violation("order broken", answer, because, tuple(others.values()))


def _in_the_middle(epoch: Epoch, intruder: Operation) -> Violation:
    """Explain an operation of another block that ran between two operations of this epoch."""
    earlier = [each for each in epoch.in_order() if return_time(each) < intruder.call]
    later = [each for each in epoch.in_order() if each.call > return_time(intruder)]
    before = earlier[0]  # the put, if it is one of them
    later_gets = [each for each in later if each.op == "get"]
    last = min(later_gets or later, key=return_time)
    answer = last if last.op == "get" else epoch.witness(last)
    fact = _gave(intruder, answer) if intruder.op == "get" else f"{describe(intruder)} had been answered"
    since = "before" if before is INITIAL_PUT else f"since {describe(before)}"
    others = [intruder] if before is INITIAL_PUT else [intruder, before]
    if last is answer:
        anomaly: Anomaly = "lost write" if intruder.op == "append" else "stale read"
        return Violation(anomaly, answer, f"because {fact} {since}", tuple(others))
    anomaly = "order broken" if intruder.op == "get" else "lost write"
    because = f"because {fact} {since}, when {describe(last)} was called"
    return Violation(anomaly, answer, because, (*others, last))


def _operations(block: Epoch | Operation) -> list[Operation]:
    return list(block.in_order()) if isinstance(block, Epoch) else [block]


def _gave(get: Operation, contradicted: Operation) -> str:
    result, _ = contrast(get.result or "", contradicted.result or "")
    return f"{describe(get)} had given {result}"
