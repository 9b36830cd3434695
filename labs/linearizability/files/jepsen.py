"""Read the histories of Jepsen, Knossos, Maelstrom and Porcupine, as EDN, as JSON or from a log.

An operation has two events. Its process first invokes it, and later completes it with `:ok` (it took effect), `:fail`
(it had no effect) or `:info` (it may take effect at any later time, or never):

    {:process 0, :type :invoke, :f :cas, :value [1 2]}
    {"process": 0, "type": "info", "f": "cas", "value": [1, 2]}
    INFO  jepsen.util - 0  :ok  :cas  [1 2]

A cas can fail for many reasons, so its failure says nothing about the value. The field :time is not used: the order
of the events in the file is their order in time.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from labs.linearizability import micro_operations
from labs.linearizability.files.parsed_history import BadLine, RecordedHistory
from labs.linearizability.non_string_values import EdnName, encode_value, marked, shown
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
    """A number that grows with each event, and serves as its time. It equals `line` until two events share a line."""
    process: str
    type: str
    f: str
    """Jepsen's name for the function that is called, such as ":read"."""
    fields: dict[str, Any]

    @property
    def value(self) -> Any:
        """The argument or the result. In a history with several keys, it may be the pair [key value]."""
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
    for name in (":type", ":f"):
        if isinstance(event.get(name), str):
            event[name] = _keyword(event[name])
    if event.get(":process") == "nemesis":
        event[":process"] = _keyword("nemesis")
    return event


def _keyword(word: str) -> EdnName:
    return EdnName(":" + word.removeprefix(":"))


def read(entries: Iterable[tuple[int, Any]]) -> RecordedHistory:
    """Return the operations of these events. Raises `BadLine`."""
    events = list(_events(entries))
    field_names: set[str] = set()
    for event in events:
        field_names.update(event.fields)
    recording = RecordedHistory(ignored={str(name) for name in field_names - FIELDS})
    pairs = _paired(events)
    is_independent = _has_independent_keys([call for call, _ in pairs if call.f != TXN])
    invoked_steps = {call.time: _steps(call) for call, _ in pairs if call.f == TXN}
    list_keys: set[str] = set()
    for steps in invoked_steps.values():
        list_keys.update(step.key for step in steps if step.verb == "append")
    recording.has_micro_operations = bool(invoked_steps)
    for call, answer in pairs:
        has_failed = answer is not None and answer.type == ":fail"
        if call.f == TXN:
            for write in micro_operations.uncommitted_writes(invoked_steps[call.time], has_failed):
                recording.undone[write] = call.line
        if has_failed:
            recording.failed += 1
            continue
        if answer is not None and answer.type != ":ok":
            answer = None  # the outcome is unknown
        if call.f == TXN:
            operation, source = _transaction(call, invoked_steps[call.time], answer, list_keys)
        else:
            operation, source = _operation(call, answer, is_independent)
        recording.add(operation, call.line, source | {"call": operation.call, "return": operation.return_})
    return recording


def _events(entries: Iterable[tuple[int, Any]]) -> Iterator[JepsenEvent]:
    time = 0
    for line, fields in entries:
        if type(fields) is dict and fields.get(":process") == ":nemesis":
            continue
        is_txn = type(fields) is dict and micro_operations.looks_like_steps(fields.get(":value"))
        # Elle's examples leave out :f, and also :process if there is only one.
        required = {":type"} if is_txn else {":process", ":type", ":f"}
        if type(fields) is not dict or not fields.keys() >= required:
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
    return [(_recognise_txn(call), answer) for call, answer in pairs.values()]


def _recognise_txn(call: JepsenEvent) -> JepsenEvent:
    """If an invocation has micro-operations as its value, return it with the function :txn.

    This is needed because Jepsen's long-fork workload calls its transactions :read and :write.
    """
    if call.f != TXN and micro_operations.looks_like_steps(call.value):
        return call._replace(f=TXN)
    return call


def _has_independent_keys(calls: list[JepsenEvent]) -> bool:
    """Whether each :value is the pair [key value], which Jepsen calls "independent keys". Raises `BadLine`.

    A history with only one key may also write pairs as its values. But then a read is invoked with nil, and not with
    [key nil].
    """
    if any(":key" in call.fields for call in calls):
        return False
    reads = [call for call in calls if KINDS[call.f] == "get"]
    if any(_is_pair(call.value) and call.value[1] is None for call in reads):
        return True
    if not calls or not all(_is_pair(call.value) for call in calls):
        return False
    cas_calls = [call for call in calls if call.f == ":cas"]
    if not all(_is_pair(call.value[1]) for call in cas_calls):  # with a key, a cas has [key [old new]]
        return False
    if (reads or cas_calls) and all(_is_pair(call.value[0]) for call in cas_calls):
        raise calls[0].bad("cannot tell whether :value is [key value] or one value. Give each event a :key")
    return True


def _operation(call: JepsenEvent, answer: JepsenEvent | None, is_independent: bool) -> tuple[Operation, dict[str, Any]]:
    """Return the operation, and its fields in our JSON format. `answer` is None if the outcome is unknown."""
    key, value = _key_and_value(call, is_independent)
    kind = KINDS[call.f]
    operation = Operation(call.process, kind, encode_value(key), call=call.time)
    source: dict[str, Any] = {"client": operation.client, "op": kind, "key": key}
    if kind == "cas":
        if not _is_pair(value):
            raise call.bad(f"expected the :value of a :cas to be [old new], got {_text(value)}")
        operation.expected, operation.value = map(encode_value, value)
        source["value"] = value
    elif kind != "get":
        if call.f != ":delete" and ":value" not in call.fields:
            raise call.bad(f"the {call.f} has no :value")
        if call.f == ":delete" and value is not None:
            raise call.bad(f"expected the :value of a :delete to be nil, got {_text(value)}")
        operation.value = encode_value(value)
        source["value"] = value
    if answer is not None:
        answered_key, result = _key_and_value(answer, is_independent, key)
        has_other_value = kind != "get" and encode_value(result) not in ("", encode_value(value))
        if encode_value(answered_key) != operation.key or has_other_value:
            raise answer.bad(f"the key or the value differs from that of the invocation on line {call.line}")
        operation.return_ = answer.time
        if kind == "cas":
            operation.result = "yes"
            source["result"] = True
        elif kind == "get":
            if ":value" not in answer.fields:
                raise answer.bad(f"the {call.f} has no :value. Write nil if it found nothing")
            operation.result = encode_value(result)
            source["result"] = result
    return operation, source


def _transaction(
    call: JepsenEvent, steps: list[micro_operations.MicroOperation], answer: JepsenEvent | None, lists: set[str]
) -> tuple[Operation, dict[str, Any]]:
    """Like `_operation`, for a txn that was invoked with these steps."""
    return_time = None
    if answer is not None:
        completed_steps = _steps(answer)
        if not micro_operations.equal_ignoring_results(steps, completed_steps):
            raise answer.bad(f"the micro-operations differ from those of the invocation on line {call.line}")
        steps = completed_steps
        return_time = answer.time
    try:
        operation = micro_operations.transaction(call.process, steps, call.time, return_time, lists)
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
