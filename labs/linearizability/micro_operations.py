"""The transactions of Elle and Maelstrom. Each is a list of micro-operations, which are executed in order:

    [[:r 1 nil] [:w 1 6] [:r 1 6]]      rw-register: a read of key 1, a write, and another read
    [[:append 5 3] [:r 5 [1 2 3]]]      list-append

Other transactions cannot see what happens between two micro-operations. So the checker only needs the values that the
keys had before the transaction ([1 2] in the second example), and the last write or all appends of each key.
"""

from collections.abc import Container, Iterator, Sequence
from typing import Any, Final, Literal, NamedTuple

from labs.linearizability.non_string_values import encode_list, encode_value, literal, marked, shown
from labs.traces.history import Operation

Verb = Literal["read", "write", "append"]
VERBS: Final[dict[str, Verb]] = {"r": "read", "read": "read", "w": "write", "write": "write", "append": "append"}


class MicroOperation(NamedTuple):
    """A read with its result, or a write or an append with its argument."""

    verb: Verb
    key: str
    value: Any


class Transaction(Operation, kw_only=True, gc=False):
    """A txn that consists of micro-operations."""

    steps: list[MicroOperation]
    """The micro-operations in order, with their values encoded as strings."""
    appends: dict[str, str]
    """What the txn appends to each key, after its reads."""
    misread: str | None = None
    """A key whose read contradicts the earlier steps of this txn."""

    @property
    def all_keys(self) -> tuple[str, ...]:
        """The keys that the operation reads or writes."""
        return tuple({step.key: None for step in self.steps})


def looks_like_steps(value: object) -> bool:
    """Return whether a value begins like a list of micro-operations."""
    return isinstance(value, tuple | list) and len(value) > 0 and _verb(value[0]) is not None


def parse(value: Any) -> list[MicroOperation]:
    """Return the micro-operations in the value of an event. Raises `ValueError`."""
    steps = []
    items = value if isinstance(value, tuple | list) else [value]
    for each in items:
        if (verb := _verb(each)) is None:
            got = shown(marked(each))
            raise ValueError(f"expected a txn to have [:r key value], [:w key value] or [:append key value], got {got}")
        step_value = each[2] if len(each) > 2 else None
        steps.append(MicroOperation(verb, encode_value(each[1]), step_value))
    return steps


def _verb(step: object) -> Verb | None:
    match step:
        case [":r" | "r", _]:
            return "read"
        case [str(verb), _, _]:
            return VERBS.get(verb.removeprefix(":"))
    return None


def equal_ignoring_results(asked: Sequence[MicroOperation], done: Sequence[MicroOperation]) -> bool:
    """Return whether two lists of micro-operations differ only in the results of their reads."""
    if len(asked) != len(done):
        return False
    for one, other in zip(asked, done, strict=True):
        if one.verb != other.verb or one.key != other.key:
            return False
        if one.verb != "read" and literal(one.value) != literal(other.value):
            return False
    return True


def transaction(
    client: str, steps: Sequence[MicroOperation], call: float, end: float | None, lists: Container[str]
) -> Transaction:
    """Combine micro-operations into one operation. Raises `ValueError`.

    `lists` has the keys that hold lists, because some transaction of the history appends to them.
    """
    steps = [MicroOperation(step.verb, step.key, _encoded(step, step.key in lists)) for step in steps]
    reads: dict[str, str | None] = {}
    writes: dict[str, str] = {}
    first_key = steps[0].key if steps else ""
    txn = Transaction(client, "txn", first_key, call=call, return_=end, steps=steps, appends={})
    for verb, key, value in steps:
        appended = txn.appends.get(key, "")
        if verb == "write":
            writes[key] = value
        elif verb == "append":
            txn.appends[key] = appended + value
        elif end is not None:  # a read has a result only if the txn returned
            if key in writes:
                expected = writes[key]
            else:
                value_before_txn = reads.setdefault(key, value.removesuffix(appended))
                expected = f"{value_before_txn}{appended}"
            if value != expected:
                txn.misread = key
    txn.reads = reads or None
    txn.writes = writes or None
    return txn


def uncommitted_writes(steps: Sequence[MicroOperation], has_failed: bool) -> Iterator[tuple[str, str]]:
    """Yield each key and value that a txn wrote but did not commit: the txn failed, or wrote the key again."""
    last_writes = {step.key: step for step in steps if step.verb == "write"}
    for step in steps:
        is_overwritten = step.key in last_writes and last_writes[step.key] is not step
        if step.verb != "read" and (has_failed or is_overwritten):
            yield step.key, _encoded(step, step.verb == "append")


def _encoded(step: MicroOperation, is_list: bool) -> str:
    if step.verb == "append":
        return encode_list([step.value])
    if step.verb == "write" and is_list:
        raise ValueError(f"key {shown(step.key)} has both writes and appends. Check each workload on its own")
    # A list without any appends is read as [] or nil.
    if isinstance(step.value, tuple | list) and (is_list or not step.value):
        return encode_list(step.value)
    return encode_value(step.value)
