"""Read the histories of Jepsen, Knossos, Maelstrom and Porcupine, as EDN, as JSON or from a log.

An operation has two events. Its process first invokes it, and later completes it with `:ok` (it took effect), `:fail`
(it had no effect) or `:info` (it may take effect at any later time, or never):

    {:process 0, :type :invoke, :f :cas, :value [1 2]}
    {"process": 0, "type": "info", "f": "cas", "value": [1, 2]}
    INFO  jepsen.util - 0  :ok  :cas  [1 2]

A cas can fail for many reasons, so its failure says nothing about the value. Only the order of the events counts as
time.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from labs.linearizability import micro_operations
from labs.linearizability.files.recording import BadLine, RecordedHistory
from labs.linearizability.values import Name, encoded, marked, shown
from labs.support.text import shown_part
from labs.traces.history import Operation, OperationKind

TYPES: Final = (":invoke", ":ok", ":fail", ":info")
KINDS: Final[dict[str, OperationKind]] = {
    ":read": "get",
    ":get": "get",
    ":write": "put",
    ":put": "put",
    ":delete": "put",
    ":append": "append",
    ":cas": "cas",
}
TXN: Final = ":txn"
WORKLOADS: Final = {
    ":add": "set or counter",
    ":transfer": "bank",
    ":generate": "unique-ids",
    **dict.fromkeys((":enqueue", ":dequeue", ":drain"), "queue"),
    **dict.fromkeys((":acquire", ":release"), "lock"),
    **dict.fromkeys((":send", ":poll", ":assign", ":subscribe"), "kafka"),
}
FIELDS: Final = frozenset((":process", ":type", ":f", ":key", ":value", ":time", ":index", ":error", ":exception"))
REGISTER: Final = "register"
"""The name of the only key in a history without keys."""


class JepsenEvent(NamedTuple):
    """The invocation or the completion of an operation."""

    line: int
    time: int
    """The line number, unless some events share a line. It grows with each event."""
    process: str
    type: str
    f: str
    fields: dict[str, Any]

    @property
    def value(self) -> Any:
        """The argument or the result. With independent keys, it is a pair of the key and that."""
        return self.fields.get(":value")

    def bad(self, reason: str) -> BadLine:
        """Return an error that names the line."""
        return BadLine(f"line {self.line}: {reason}")


def is_json_event(fields: object) -> bool:
    """Return whether a JSON value is an event of Jepsen, and not an operation in our own format."""
    return isinstance(fields, dict) and "op" not in fields and _keyword(str(fields.get("type"))) in TYPES


def from_json(fields: object) -> object:
    """Return an event as EDN would have it. JSON has strings in place of keywords."""
    if not isinstance(fields, dict):
        return fields
    event = {f":{name}": value for name, value in fields.items()}
    for name in (":type", ":f", ":process"):
        if isinstance(word := event.get(name), str) and (name != ":process" or word == "nemesis"):
            event[name] = _keyword(word)
    return event


def _keyword(word: str) -> Name:
    return Name(":" + word.removeprefix(":"))


def read(entries: Iterable[tuple[int, Any]]) -> RecordedHistory:
    """Return the operations of these events. Raises `BadLine`."""
    events = list(_events(entries))
    found = RecordedHistory(ignored={str(name) for name in set().union(*(event.fields for event in events)) - FIELDS})
    pairs = _paired(events)
    is_independent = _has_independent_keys([call for call, _ in pairs if call.f != TXN])
    asked = {call.time: _steps(call) for call, _ in pairs if call.f == TXN}
    lists = {step.key for steps in asked.values() for step in steps if step.verb == "append"}
    found.has_micro_operations = bool(asked)
    for call, answer in pairs:
        has_failed = answer is not None and answer.type == ":fail"
        for write in micro_operations.undone(asked[call.time], has_failed) if call.f == TXN else ():
            found.undone[write] = call.line
        if has_failed:
            found.failed += 1
            continue
        answer = answer if answer and answer.type == ":ok" else None
        if call.f == TXN:
            operation, source = _transaction(call, asked[call.time], answer, lists)
        else:
            operation, source = _operation(call, answer, is_independent)
        found.add(operation, call.line, source | {"call": operation.call, "return": operation.return_})
    return found


def _events(entries: Iterable[tuple[int, Any]]) -> Iterator[JepsenEvent]:
    time = 0
    for line, fields in entries:
        if type(fields) is dict and fields.get(":process") == ":nemesis":
            continue
        is_txn = type(fields) is dict and micro_operations.looks_like_steps(fields.get(":value"))
        # Elle's examples leave out :f, and also :process if there is only one.
        if type(fields) is not dict or not fields.keys() >= ({":type"} if is_txn else {":process", ":type", ":f"}):
            raise BadLine(f"line {line}: expected a map with :process, :type, :f and :value")
        time = max(time + 1, line)
        process = str(fields.get(":process", "the client"))
        event = JepsenEvent(line, time, process, fields[":type"], fields.get(":f", TXN), fields)
        if event.type not in TYPES:
            raise event.bad(f"expected :type to be one of {', '.join(TYPES)}, got {_text(event.type)}")
        if event.f != TXN and str(event.f) not in KINDS:
            workload = WORKLOADS.get(str(event.f), _text(event.f).lstrip(":"))
            known = ", ".join([*KINDS, TXN])
            raise event.bad(
                f"cannot check the {workload} workload ({_text(event.f)}). The known operations are {known}"
            )
        yield event


def _paired(events: list[JepsenEvent]) -> list[tuple[JepsenEvent, JepsenEvent | None]]:
    """Return each invocation with its completion, if it has one."""
    pairs: dict[int, tuple[JepsenEvent, JepsenEvent | None]] = {}
    waiting: dict[str, JepsenEvent] = {}
    for event in events:
        call = waiting.pop(event.process, None)
        if event.type == ":invoke":
            if call is not None:
                raise event.bad(
                    f"process {shown_part(event.process)} has not completed its operation of line {call.line}"
                )
            waiting[event.process] = event
            pairs[event.time] = event, None
        elif call is None or call.f != event.f:
            raise event.bad(f"process {shown_part(event.process)} completes a {event.f} that it has not invoked")
        else:
            pairs[call.time] = call, event
    # Jepsen's long-fork workload calls its transactions :read and :write.
    return [
        (call._replace(f=TXN) if call.f != TXN and micro_operations.looks_like_steps(call.value) else call, answer)
        for call, answer in pairs.values()
    ]


def _has_independent_keys(calls: list[JepsenEvent]) -> bool:
    """Whether each :value is [key value]. A register may hold pairs too, but then its reads are invoked with nil."""
    if any(":key" in call.fields for call in calls):
        return False
    reads = [call for call in calls if KINDS[call.f] == "get"]
    if any(_is_pair(call.value) and call.value[1] is None for call in reads):
        return True
    if not calls or not all(_is_pair(call.value) and (call.f != ":cas" or _is_pair(call.value[1])) for call in calls):
        return False
    swaps = [call for call in calls if call.f == ":cas"]
    if (reads or swaps) and all(_is_pair(call.value[0]) for call in swaps):
        raise calls[0].bad("cannot tell whether :value is [key value] or one value. Give each event a :key")
    return True


def _operation(call: JepsenEvent, answer: JepsenEvent | None, is_independent: bool) -> tuple[Operation, dict[str, Any]]:
    """Return the operation, and its fields in our JSON format. `answer` is None if the outcome is unknown."""
    key, value = _key_and_value(call, is_independent)
    kind = KINDS[call.f]
    operation = Operation(call.process, kind, encoded(key), call=call.time)
    source: dict[str, Any] = {"client": operation.client, "op": kind, "key": key}
    if kind == "cas":
        if not _is_pair(value):
            raise call.bad(f"expected the :value of a :cas to be [old new], got {_text(value)}")
        operation.expected, operation.value = map(encoded, value)
        source["value"] = value
    elif kind != "get":
        if call.f != ":delete" and ":value" not in call.fields:
            raise call.bad(f"the {call.f} has no :value")
        if call.f == ":delete" and value is not None:
            raise call.bad(f"expected the :value of a :delete to be nil, got {_text(value)}")
        operation.value, source["value"] = encoded(value), value
    if answer is not None:
        answered_key, result = _key_and_value(answer, is_independent, key)
        if encoded(answered_key) != operation.key or (kind != "get" and encoded(result) not in ("", encoded(value))):
            raise answer.bad(f"the key or the value differs from that of the invocation on line {call.line}")
        operation.return_ = answer.time
        if kind == "cas":
            operation.result, source["result"] = "yes", True
        elif kind == "get":
            if ":value" not in answer.fields:
                raise answer.bad(f"the {call.f} has no :value. Write nil if it found nothing")
            operation.result, source["result"] = encoded(result), result
    return operation, source


def _transaction(
    call: JepsenEvent, steps: list[micro_operations.MicroOperation], answer: JepsenEvent | None, lists: set[str]
) -> tuple[Operation, dict[str, Any]]:
    """Like `_operation`, for a txn that was invoked with these steps."""
    if answer is not None:
        asked, steps = steps, _steps(answer)
        if not micro_operations.are_same(asked, steps):
            raise answer.bad(f"the micro-operations differ from those of the invocation on line {call.line}")
    try:
        operation = micro_operations.transaction(call.process, steps, call.time, answer and answer.time, lists)
    except ValueError as error:
        raise call.bad(str(error)) from None
    return operation, {"client": operation.client, "op": "txn", "value": (answer or call).value}


def _steps(event: JepsenEvent) -> list[micro_operations.MicroOperation]:
    if ":key" in event.fields:
        raise event.bad("a txn has its keys in its micro-operations. Remove :key, or split the history by it")
    try:
        return micro_operations.parse(event.value)
    except ValueError as error:
        raise event.bad(str(error)) from None


def _key_and_value(event: JepsenEvent, is_independent: bool, key: Any = REGISTER) -> tuple[Any, Any]:
    if not is_independent:
        return event.fields.get(":key", key), event.value
    if not _is_pair(event.value):
        raise event.bad(f"expected :value to be [key value], as on other lines; got {_text(event.value)}")
    return event.value[0], event.value[1]


def _is_pair(value: object) -> bool:
    return isinstance(value, tuple | list) and len(value) == 2


def _text(value: object) -> str:
    return "nil" if value is None else shown(marked(value))
