"""Draw the explanation of a mistake as a page, with a lane for each client and a bar for each operation.

The page shows only the keys with the mistake. If the history is long, it shows only the operations in the explanation,
and those near them. Each call and each return has a column of its own. So the picture shows exactly which operations
overlap, but not how long they took. No information is shown by colour alone.
"""

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from labs.linearizability.check_history import Verdict, has_transactions
from labs.linearizability.keys.unique_writes import return_time
from labs.linearizability.non_string_values import contrast, shown, strip_marks
from labs.linearizability.operation_text import answer_of, describe, describe_with_answer, time_text
from labs.linearizability.timestamp_ranks import CALL, RETURN
from labs.linearizability.transactions.read_write_steps import appends_of
from labs.support.html import render
from labs.traces.history import Operation

CONTEXT_AROUND_ANSWER: Final = (140, 30)
"""How many operations are drawn before the wrong answer, and how many after it, in the order of their calls."""
CONTEXT_AROUND_OTHERS: Final = (8, 8)
"""The same two numbers for every other operation that the explanation names."""


@dataclass(slots=True)
class Bar:
    """The bar for one operation, and its position in the picture."""

    operation: Operation
    begin: int
    finish: int
    """The operation was called in column `begin`, and returned in column `finish`."""
    lane: tuple[str, int]
    """The client, and the number of one of its lanes. A client with overlapping operations has several lanes."""
    mark: int
    """The operation's number in the explanation, or 0 if it has none."""
    is_known: bool
    """Whether the operation was called before the wrong answer returned."""
    point: tuple[float, int] | None = None
    """The column in which the operation takes effect, and the operation's position in `prefix` (see `page`)."""


def page(
    name: str,
    operations: Iterable[Operation],
    verdict: Verdict,
    prefix: Sequence[Operation] | None,
    notes: Sequence[str] = (),
) -> str:
    """Return the whole page as HTML.

    `prefix` contains the operations before the wrong answer, in an order that explains their results. `prefix` is None
    if no such order is known.
    """
    operations = sorted(operations, key=lambda each: each.call)
    keys = Counter(key for each in operations for key in each.all_keys)
    chosen = {key for each in verdict.operations for key in each.all_keys}
    if not chosen:
        chosen = {key for key, _ in keys.most_common(1)} if verdict.key is None else {verdict.key}
    history = [each for each in operations if not chosen.isdisjoint(each.all_keys)]
    transactions = has_transactions(operations)
    good = "strictly serializable" if transactions else "linearizable"
    if verdict.ok is None:
        title = "inconclusive"
    elif verdict.ok:
        title = good
    else:
        title = f"not {good}: {verdict.anomaly}"
    drawn, skipped = _window(history, verdict.operations)
    bars, times = _bars(drawn, verdict.operations)
    _place_points(bars, prefix or ())
    return render(
        "linearizability/files/timeline_page.html",
        title=f"{name}: {title}",
        verdict=verdict,
        notes=notes,
        witness=_witness_lines(verdict.operations),
        chosen=[shown(key) for key in sorted(chosen)],
        transactions=transactions,
        operations=len(history),
        keys=len(keys),
        total=len(operations),
        prefix=prefix,
        bars=bars,
        lanes=_lanes(bars),
        times=times,
        gaps=[bars[number].begin for number in sorted(skipped)],
        describe=_description,
        appends_of=appends_of,
        label=_label_with_keys if transactions else _label,
        time_text=time_text,
    )


def _witness_lines(operations: Sequence[Operation]) -> list[str]:
    """Describe the operations of the explanation. A long result is cut to the part that differs from another."""
    results = [each.result for each in operations if each.op == "get"]
    lines = []
    for operation in operations:
        different = [result for result in results if result != operation.result]
        lines.append(_description(operation, different[0] if different else None))
    return lines


def _description(operation: Operation, other: str | None = None) -> str:
    """Describe an operation and its result. A long value is cut to the part where it begins to differ from `other`."""
    if operation.op != "get" or operation.result is None:
        return describe_with_answer(operation)
    result, _ = contrast(operation.result, other or "")
    return f"{describe(operation)} gave {result}"


def _window(history: list[Operation], marked: Sequence[Operation]) -> tuple[list[Operation], set[int]]:
    """Return the operations to draw, and the gaps where operations are left out.

    For each gap, return the position of the operation after it.
    """
    places = {id(each): place for place, each in enumerate(history)}
    chosen: set[int] = set()
    for number, each in enumerate(marked):
        before, after = CONTEXT_AROUND_ANSWER if number == 0 else CONTEXT_AROUND_OTHERS
        place = places[id(each)]
        chosen.update(range(max(0, place - before), min(len(history), place + after + 1)))
    if not chosen:
        chosen = set(range(min(len(history), sum(CONTEXT_AROUND_ANSWER))))
    order = sorted(chosen)
    skipped = {number for number, place in enumerate(order) if place > 0 and place - 1 not in chosen}
    return [history[place] for place in order], skipped


def _bars(drawn: list[Operation], marked: Sequence[Operation]) -> tuple[list[Bar], list[float]]:
    """Return a bar for each operation, and the time of each column.

    If an operation never returned, its bar ends in a column without a time.
    """
    events = [(each.call, CALL, number) for number, each in enumerate(drawn)]
    events += [(return_time(each), RETURN, number) for number, each in enumerate(drawn)]
    events.sort()  # at equal times, calls come before returns, so that these operations overlap
    columns = {(kind, number): column for column, (_, kind, number) in enumerate(events)}
    marks = {id(each): number for number, each in enumerate(marked, 1)}
    last = return_time(marked[0]) if marked else math.inf
    busy: dict[tuple[str, int], int] = {}  # the last column in use, for each lane of a client
    bars: list[Bar] = []
    for number, operation in enumerate(drawn):
        begin, finish = columns[CALL, number], columns[RETURN, number]
        client = operation.client
        lane = 0
        while busy.get((client, lane), -1) >= begin:
            lane += 1
        busy[client, lane] = finish
        mark = marks.get(id(operation), 0)
        bars.append(Bar(operation, begin, finish, (client, lane), mark, is_known=operation.call <= last))
    return bars, [time for time, _, _ in events if time < math.inf]


def _lanes(bars: list[Bar]) -> list[tuple[str, int]]:
    """Return all lanes from top to bottom: first those of the explanation, then the clients by their names."""
    first = [bar.lane for bar in sorted(bars, key=lambda bar: bar.mark) if bar.mark]
    by_name = sorted({bar.lane for bar in bars}, key=_natural)
    return list(dict.fromkeys(first + by_name))


def _place_points(bars: list[Bar], prefix: Sequence[Operation]) -> None:
    """Choose the point at which each operation of the prefix takes effect.

    Each point lies in the bar of its operation, and the points go from left to right.
    """
    bar_by_id = {id(bar.operation): bar for bar in bars}
    groups: dict[int, list[tuple[Bar, int]]] = {}
    column = 0
    for place, operation in enumerate(prefix, 1):
        if id(operation) in bar_by_id:
            bar = bar_by_id[id(operation)]
            column = max(column, bar.begin)
            groups.setdefault(column, []).append((bar, place))
    for column, group in groups.items():
        for number, (bar, place) in enumerate(group):
            offset = number / len(group)  # spreads out the points that share a column
            bar.point = column + 0.5 + offset, place


def _label(operation: Operation, room: int) -> str:
    """Return a label that fits into the bar. Of a long value, only the end is shown, because appends change the end."""
    if operation.op == "get":
        value = "?" if operation.result is None else operation.result
    elif operation.op == "cas":
        answer = answer_of(operation) if operation.result else "?"
        value = f"{operation.expected}→{operation.value} {answer}"
    else:
        value = operation.value or ""
    value = strip_marks(value)
    room_for_value = room - len(operation.op) - len(" ")
    if room_for_value < 2:  # not even "…" and one character fit
        return operation.op[:room]
    if len(value) > room_for_value:
        value = "…" + value[-(room_for_value - 1) :]
    return f"{operation.op} {value}"


def _label_with_keys(operation: Operation, room: int) -> str:
    """Return a label for a picture of several keys."""
    if operation.op == "txn":
        text = _txn_label(operation)
    elif operation.op == "swap":
        text = f"swap {operation.key}↔{operation.value}"
    else:
        prefix = f"{operation.key}: "
        text = prefix + _label(operation, max(room - len(prefix), 0))
    text = strip_marks(text)
    return text if len(text) <= room else text[: max(room - 1, 0)] + "…"


def _txn_label(txn: Operation) -> str:
    """Return a label such as `get x="1" y=?; put x="2"`."""
    parts = []
    for verb, values in (("get", txn.reads), ("put", txn.writes), ("append", appends_of(txn))):
        if values:
            words = [verb]
            for key, value in values.items():
                words.append(f"{key}=?" if value is None else f"{key}={shown(value)}")
            parts.append(" ".join(words))
    return "; ".join(parts)


def _natural(name: tuple[str, int]) -> tuple[str, int, str, int]:
    """Return a sort key that puts `ck-2` before `ck-10`."""
    client, lane = name
    stem = client.rstrip("0123456789")
    return stem, len(client) - len(stem), client, lane
