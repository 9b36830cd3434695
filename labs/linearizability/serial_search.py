"""Search for an order of operations on several keys that explains all answers."""

from labs.linearizability.epochs import end
from labs.linearizability.search import Budget, LimitExceeded
from labs.traces.history import Operation


def is_serializable(operations: list[Operation], budget: Budget) -> bool:
    """Return whether the history is strictly serializable. Raises `LimitExceeded`."""
    history = sorted(operations, key=end, reverse=True)
    stack: list[tuple[tuple[int, ...], dict[str, str]]] = [(tuple(range(len(history))), {})]
    seen = set()
    while stack:
        left, values = stack.pop()
        if not left or (deadline := history[left[-1]].return_) is None:
            return True
        for place, number in enumerate(left):
            if history[number].call <= deadline and (after := _execute(history[number], values)) is not None:
                budget.left -= 1
                if budget.left < 0:
                    raise LimitExceeded
                rest = left[:place] + left[place + 1 :]
                if (state := (rest, frozenset(after.items()))) not in seen:
                    seen.add(state)
                    stack.append((rest, after))
    return False


def _execute(each: Operation, values: dict[str, str]) -> dict[str, str] | None:
    old, value = values.get(each.key, ""), each.value or ""
    reads = {each.key: each.result} if each.op == "get" else each.reads or {}
    if any(got not in (None, values.get(key, "")) for key, got in reads.items()):
        return None
    if each.op == "cas" and each.result not in (None, "yes" if old == each.expected else "no"):
        return None
    writes = {
        "put": {each.key: value},
        "append": {each.key: old + value},
        "cas": {each.key: value if old == each.expected else old},
        "swap": {each.key: values.get(value, ""), value: old},
    }
    return values | writes.get(each.op, each.writes or {})
