"""Read the histories of Jepsen, Knossos, Maelstrom and Porcupine, as EDN or from a log.

An operation has two events. Its process first invokes it, and later completes it with `:ok` (it took effect), `:fail`
(it had no effect) or `:info` (it may take effect at any later time, or never):

    {:process 0, :type :invoke, :f :cas, :value [1 2]}
    INFO  jepsen.util - 0  :ok  :cas  [1 2]

A cas can fail for many reasons, so its failure says nothing about the value. Only the order of the events counts as
time.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from labs.linearizability import edn
from labs.linearizability.recording import BadLine, Recording
from labs.linearizability.values import encoded, marked, shown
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
WORKLOADS: Final = {
    ":txn": "transaction",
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
LOGGED: Final = re.compile(r"(?:^|jepsen\.(?:util|print)[\s:-]+)(\d+)\s+(:.*)")
LIKE_AN_EVENT: Final = re.compile(r"(?<!\S)\d+\s+:(invoke|ok|fail|info)\s+:")


class Event(NamedTuple):
    """The invocation or the completion of an operation."""

    line: int
    time: int
    """The line number, unless some events share a line. It grows with each event."""
    process: int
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


def log_entries(text: str) -> Iterator[tuple[int, Any]]:
    """Yield the events of the clients in jepsen.log or history.txt, each with its line. Skip other messages."""
    for number, line in enumerate(text.split("\n"), 1):
        if match := LOGGED.search(line):
            reader = edn.Reader(match[2], number)
            yield number, {":process": int(match[1])} | {name: reader.value() for name in (":type", ":f", ":value")}
        elif LIKE_AN_EVENT.search(line):
            raise BadLine(f"line {number} looks like an event, but is not from jepsen.util. Check history.edn instead")


def read(entries: Iterable[tuple[int, Any]]) -> Recording:
    """Return the operations of these events. Raises `BadLine`."""
    events = list(_events(entries))
    found = Recording(ignored={str(name) for event in events for name in event.fields if name not in FIELDS})
    is_independent = _has_independent_keys([event for event in events if event.type == ":invoke"])
    for call, answer in _paired(events):
        if answer is not None and answer.type == ":fail":
            found.failed += 1
        else:
            operation, source = _operation(call, answer if answer and answer.type == ":ok" else None, is_independent)
            found.add(operation, call.line, source)
    return found


def _events(entries: Iterable[tuple[int, Any]]) -> Iterator[Event]:
    time = 0
    for line, fields in entries:
        if isinstance(fields, dict) and fields.get(":process") == ":nemesis":
            continue
        if not isinstance(fields, dict) or not fields.keys() >= {":process", ":type", ":f"}:
            raise BadLine(f"line {line}: expected a map with :process, :type, :f and :value")
        time = max(time + 1, line)
        event = Event(line, time, fields[":process"], fields[":type"], fields[":f"], fields)
        if event.type not in TYPES:
            raise event.bad(f"expected :type to be one of {', '.join(TYPES)}, got {_text(event.type)}")
        if event.f not in KINDS:
            workload = WORKLOADS.get(event.f, _text(event.f).lstrip(":"))
            raise event.bad(
                f"cannot check the {workload} workload ({_text(event.f)}). The known operations are {', '.join(KINDS)}"
            )
        yield event


def _paired(events: list[Event]) -> Iterable[tuple[Event, Event | None]]:
    """Return each invocation with its completion, if it has one."""
    pairs: dict[int, tuple[Event, Event | None]] = {}
    waiting: dict[int, Event] = {}
    for event in events:
        call = waiting.pop(event.process, None)
        if event.type == ":invoke":
            if call is not None:
                raise event.bad(f"process {_text(event.process)} has not completed its operation of line {call.line}")
            waiting[event.process] = event
            pairs[event.time] = event, None
        elif call is None or call.f != event.f:
            raise event.bad(f"process {_text(event.process)} completes a {event.f} that it has not invoked")
        else:
            pairs[call.time] = call, event
    return pairs.values()


def _has_independent_keys(calls: list[Event]) -> bool:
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


def _operation(call: Event, answer: Event | None, is_independent: bool) -> tuple[Operation, dict[str, Any]]:
    """Return the operation, and its fields in our JSON format. `answer` is None if the outcome is unknown."""
    key, value = _key_and_value(call, is_independent)
    kind = KINDS[call.f]
    operation = Operation(str(call.process), kind, encoded(key), call=call.time)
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
        if answered_key != key or (kind != "get" and result not in (None, value)):
            raise answer.bad(f"the key or the value differs from that of the invocation on line {call.line}")
        operation.return_ = answer.time
        if kind == "cas":
            operation.result, source["result"] = "yes", True
        elif kind == "get":
            if ":value" not in answer.fields:
                raise answer.bad(f"the {call.f} has no :value. Write nil if it found nothing")
            operation.result, source["result"] = encoded(result), result
    return operation, source | {"call": operation.call, "return": operation.return_}


def _key_and_value(event: Event, is_independent: bool, key: Any = REGISTER) -> tuple[Any, Any]:
    if not is_independent:
        return event.fields.get(":key", key), event.value
    if not _is_pair(event.value):
        raise event.bad(f"expected :value to be [key value], as on other lines; got {_text(event.value)}")
    return event.value[0], event.value[1]


def _is_pair(value: object) -> bool:
    return isinstance(value, tuple) and len(value) == 2


def _text(value: object) -> str:
    return "nil" if value is None else shown(marked(value))
