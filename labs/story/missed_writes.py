"""Say which answered writes have never reached the server that gave the wrong answer.

This is the only line of a story about something that did not happen. It must never be false, so it is left out if there
is any doubt: if the trace lacks or has cut a message, or if a message may contain the value in some form.
"""

from typing import Any

from labs.story.abbreviate_messages import shortened
from labs.story.lines import Line
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content, scalars
from labs.traces.events import Event
from labs.traces.message_bodies import is_truncated


def describe_missed_writes(run: TraceIndex) -> list[Line]:
    """Return a line for each value that a client has written, but that the server with the wrong answer never got.

    Example:
          kv-1 → kv-0: Accept(seq=1, Put("a", "2")) → no link
        + until now, no message with "2" has reached kv-0
          ck-old gets "1" from kv-0 for Get("a")
    """
    key = run.subject.key
    if run.wrong_call is None or not run.has_all_messages or not key:
        return []
    server = run.wrong_call.dst
    received = _received_by(run, server)
    if any(is_truncated(message.body) for message in received):  # the part that was cut may have the value
        return []
    names = {event.src for event in run.events if event.kind == "start"}
    answered = [value for at, value in run.writes.items() if run.events[at].id in run.answered_at]
    lines = []
    for value in dict.fromkeys(answered):
        if value and not any(_may_have(content(message), value, key, names) for message in received):
            text = f"until now, no message with {shortened(value, 0)} has reached {server}"
            lines.append(Line(run.events[-1].t, text, event=run.focus.end, dst=(server,)))
    return lines


def _received_by(run: TraceIndex, server: str) -> list[Event]:
    """Return the requests and the replies that have reached a server."""
    messages = []
    for call in run.calls:
        if call.dst == server and call.arrived_at:
            messages.append(call.request)
        if call.src == server and call.returned_at:
            messages += call.replies
    return messages


def _may_have(body: Any, value: str, key: str, names: set[str]) -> bool:
    """Whether the body of a message may contain this value, which was written to `key`.

    The value may be in encoded data, in the name of a field, or in a text. It does not count if it is only a part of
    the key, or of one of the `names` of servers and clerks.
    """
    fields_with_value = []
    for field, text in scalars(body):
        if field == value and value != key:
            return True
        if not isinstance(text, str):
            continue
        if field == "hex" and value.encode().hex() in text:
            return True
        if text == value or (value in text and text != key and text not in names):
            fields_with_value.append(field)
    if value == key:  # one occurrence is the key itself, unless it is stored under the key
        return len(fields_with_value) >= 2 or key in fields_with_value
    return bool(fields_with_value)
