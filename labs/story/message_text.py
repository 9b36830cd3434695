"""Write one request or reply. This module says which parts matter, and `abbreviate_messages` cuts the rest."""

from collections.abc import Sequence
from typing import Any, Final

from labs.story.abbreviate_messages import DETAILS, OMITTED, Detail, is_status, parts_of, shortened
from labs.story.call_outcomes import Call
from labs.story.relevance import configurations, disputed_values_in, wanted_texts
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import NamedMessage, content, format_value
from labs.traces.events import Event
from labs.traces.state_table import truncate_line

MAX_REQUEST_LENGTH: Final = 160
MAX_REPLY_LENGTH: Final = 100
"""A request and a reply are shortened to about this many characters. Different replies in one line share their room."""
MAX_DATA_LENGTH: Final = 200
"""A message with a copy of the data gets more room, and so does the input of a wrong computation."""
MAX_ERROR_LENGTH: Final = 200


def details_of(run: TraceIndex) -> list[Detail]:
    """Return the levels of detail at which the lines of this run are written."""
    answer = run.events[-1].body if run.events[-1].kind == "answer" else None
    rivals = (*run.subject.values, *([answer] if isinstance(answer, str) else []))
    return [detail._replace(rivals=rivals) for detail in DETAILS]


def message_text(run: TraceIndex, call: Call, message: Event, room: int, shown: Sequence[Call], detail: Detail) -> str:
    """Return a text for the request or a reply of a call. With all details, it has about `room` characters.

    Keep the values in dispute, and the differences from similar messages of the calls that are `shown` in the story.
    """
    alike = [other for other in shown if other.method == call.method]
    if message.kind == "request":
        similar = [other.request for other in alike]
    else:
        similar = [other.reply for other in alike if other.reply]
    value = _content(run, message)
    text = part_text(run, call, message, value, room, [_content(run, each) for each in similar], detail)
    if message.kind == "request" and not isinstance(value, NamedMessage):
        return f"{message.method}({text})"
    return text


def part_text(
    run: TraceIndex, call: Call, message: Event, value: Any, room: int, others: Sequence[Any], detail: Detail
) -> str:
    """Like `message_text`, for any `value` in a message and the similar `others`."""
    share = detail.request_share if message.kind == "request" else detail.reply_share
    max_length = share * (MAX_DATA_LENGTH if run.topic(call) == "data" or run.subject.is_computation else room)
    disputed = disputed_values_in(message, run.subject)
    wanted = wanted_texts(run.subject, disputed)
    for number, _ in configurations(value):
        wanted += [f"(num={number}, shards", f"(Num={number}, Shards", f'"Num":{number},"Shards"']
    known = message.src if message.kind == "request" else None
    text = shortened(value, max_length, wanted if detail.has_values else (), others, known, detail)
    hidden = [each for each in disputed if _beginning(each, detail) not in text]  # in encoded data, for example
    return f"{text} with {shortened(hidden[0], max_length, detail=detail)}" if len(hidden) == 1 else text


def error_text(error: str, detail: Detail) -> str:
    """Return the first line of an error. The failure's message has its traceback."""
    return truncate_line(error.strip().partition("\n")[0], round(MAX_ERROR_LENGTH * max(detail.reply_share, 0.2)))


def missing_reply_text(call: Call) -> str:
    """Say what became of a request that got no reply."""
    reason = call.failure.data.reason if call.failure else ""
    if call.lost == "request":
        return "dropped by the test" if call.held else "lost"
    if "request" in (call.held, call.stopped) and not call.arrived_at:
        return held_text(call)
    if reason == "no link" or (call.cut is not None and not call.arrived_at):
        return "no link"
    if reason == "not listening":
        return "nobody listens there"
    if reason == "died":
        return "the server dies"
    return "no reply" if call.arrived_at else "has not arrived"


def held_text(call: Call) -> str:
    """Describe a held message that has not arrived. If the test has told the caller so, it is as good as lost."""
    return "stopped by the test" if call.failure and call.failure.data.reason == "closed" else "held back"


def status_text(reply: Event) -> str:
    """Return only the parts of a reply that say yes or no: the name of its class, and fields such as `ok=true`."""
    value = named_content(reply)
    records = [part for part in parts_of(value).values() if isinstance(part, NamedMessage)]
    if len(records) == 1 and "reply" in parts_of(value):  # an envelope
        value = records[0]
    fields = {name: part for name, part in parts_of(value).items() if is_status(part) and part != {}}
    if isinstance(value, NamedMessage):
        return format_value(value._replace(fields=fields)) if fields else value.name
    return shortened(fields or value, MAX_REPLY_LENGTH)


def _content(run: TraceIndex, message: Event) -> Any:
    """Return the content of a message. If values are in dispute, leave out Paxos's table of Done values."""
    value = named_content(message)
    if not run.subject.values or run.focus.is_hang or isinstance(value, list):
        return value
    parts = parts_of(value)
    omitted = {name: OMITTED for name, part in parts.items() if "done" in str(name).lower() and parts_of(part)}
    if not omitted or not run.is_agreement(run.by_id[message.id]):
        return value
    return value._replace(fields=parts | omitted) if isinstance(value, NamedMessage) else parts | omitted


def _beginning(value: str, detail: Detail) -> str:
    """Return the first characters of a value, without quotes. A shortened message still shows that many."""
    unquoted = format_value(value)[1:-1]
    return unquoted[: detail.text_length // 4 - 1]


def named_content(message: Event) -> Any:
    """Return the content of a message. If a request is only a list of parameters, name it after its method."""
    value = _with_go_types(content(message))
    if message.kind != "request" or not isinstance(value, list):
        return value
    if len(value) == 1 and _is_struct_of_go(value[0]):
        fields = dict(value[0])
        if "…" in fields:  # the trace has cut the struct
            del fields["…"]
            fields[0] = OMITTED
        return NamedMessage(message.method, fields)
    return NamedMessage(message.method, dict(enumerate(value)))


def _with_go_types(value: Any) -> Any:
    """Turn each `{"kvpaxos.Op": {…}}`, as which Go sends a struct in an interface, into a record `Op(…)`."""
    if isinstance(value, list):
        return [_with_go_types(item) for item in value]
    if not isinstance(value, dict):
        return value
    match [(name, _with_go_types(part)) for name, part in value.items()]:
        case [(str(name), dict(fields))] if "." in name and all(map(str.isidentifier, [*name.split("."), *fields])):
            return NamedMessage(name.rpartition(".")[2], fields)
        case parts:
            return dict(parts)


def _is_struct_of_go(value: Any) -> bool:
    return isinstance(value, dict) and all(str(key).isidentifier() or key == "…" for key in value)
