"""Write one request or reply. This module says which parts matter, and `abbreviate_messages` cuts the rest."""

from collections.abc import Sequence
from typing import Any, Final

from labs.story.abbreviate_messages import MAX_TEXT_LENGTH, OMITTED, is_status, parts_of, shortened
from labs.story.call_outcomes import Call
from labs.story.relevance import configurations, disputed_values_in, wanted_texts
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import NamedMessage, content, format_value
from labs.traces.events import Event

MAX_REQUEST_LENGTH: Final = 160
MAX_REPLY_LENGTH: Final = 100
"""A request and a reply are shortened to about this many characters. Different replies in one line share their room."""
MAX_DATA_LENGTH: Final = 200
"""A message with a copy of the data gets more room, and so does the input of a wrong computation."""


def message_text(run: TraceIndex, call: Call, message: Event, room: int, shown: Sequence[Call]) -> str:
    """Return a text of about `room` characters for the request or a reply of a call.

    Keep the values in dispute, and the differences from similar messages of the calls that are `shown` in the story.
    """
    if message.kind == "request":
        similar = [other.request for other in shown if other.method == call.method]
    else:
        similar = [other.reply for other in shown if other.identity == call.identity and other.reply]
    value = _content(run, message)
    unnamed = message.kind == "request" and not isinstance(value, NamedMessage)
    form = f"{message.method}({{}})" if unnamed else "{}"
    return part_text(run, call, message, value, room, [_content(run, each) for each in similar], form)


def part_text(
    run: TraceIndex, call: Call, message: Event, value: Any, room: int, others: Sequence[Any], form: str = "{}"
) -> str:
    """Like `message_text`, for any `value` in a message and the similar `others`. The text replaces `{}` in `form`."""
    max_length = MAX_DATA_LENGTH if run.topic(call) == "data" or run.subject.is_computation else room
    disputed = disputed_values_in(message, run.subject)
    wanted = wanted_texts(run.subject, disputed)
    for number, _ in configurations(value):
        wanted += [f"(num={number}, shards", f"(Num={number}, Shards", f'"Num":{number},"Shards"']
    known = message.src if message.kind == "request" else None
    text = form.replace("{}", shortened(value, max_length, wanted, others, known))
    hidden = [each for each in disputed if _beginning(each) not in text]  # in encoded data, for example
    return f"{text} with {shortened(hidden[0], max_length)}" if len(hidden) == 1 else text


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


def _beginning(value: str) -> str:
    """Return the first characters of a value, without quotes. A shortened message still shows that many."""
    unquoted = format_value(value)[1:-1]
    return unquoted[: MAX_TEXT_LENGTH // 2 - 1]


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
