"""Decide strict serializability by trying all orders. This shares no code with the checker."""

from labs.linearizability.micro_operations import Transaction


def execute(each, values):
    """Return the result, the reads, and the new values."""
    old, new, result = values.get(each.key, ""), dict(values), None
    match each.op:
        case "get":
            result = old
        case "put":
            new[each.key] = each.value
        case "append":
            new[each.key] = old + each.value
        case "cas":
            result, new[each.key] = ("yes", each.value) if old == each.expected else ("no", old)
        case "swap":
            new[each.key], new[each.value] = values.get(each.value, ""), old
        case "txn":
            new.update(each.writes or {})
    return result, each.reads and {key: values.get(key, "") for key in each.reads}, new


def _after(each, values):
    """Return whether an operation would get its answer, and the new values."""
    if not isinstance(each, Transaction):
        result, reads, new = execute(each, values)
        expected = {key: reads[key] if value is None else value for key, value in (each.reads or {}).items()}
        return each.result in (None, result) and expected == (reads or {}), new
    fits, new = True, dict(values)
    for verb, key, value in each.steps:
        if verb == "read":
            fits &= new.get(key, "") == value
        elif verb == "append":
            new[key] = new.get(key, "") + value
        else:
            new[key] = value
    return fits, new


def any_order_fits(history, optional=()):
    """Return whether an order explains all answers. The `optional` operations may also have had no effect."""
    seen = set()

    def search(left, values):
        ends = [history[number].return_ for number in left if history[number].return_ is not None]
        if not ends:
            return True
        if (state := (left, frozenset(values.items()))) in seen:
            return False
        seen.add(state)
        for number in left:
            each = history[number]
            if each.call <= min(ends):
                fits, new = _after(each, values)
                if (fits or each.return_ is None) and search(left - {number}, new):
                    return True
                if any(each is other for other in optional) and search(left - {number}, values):
                    return True
        return False

    return search(frozenset(range(len(history))), {})
