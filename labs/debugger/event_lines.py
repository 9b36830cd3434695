"""Describe an event in one line, as the debugger shows it."""

from typing import Final

from labs.support.text import printable_line
from labs.traces.event_text import content, format_value, verb
from labs.traces.events import Event

MAX_MESSAGE_LENGTH: Final = 100
"""Longer messages are cut after this many characters."""


def describe_event(event: Event, asked: Event | None = None, answered: Event | None = None) -> str:
    """Describe an event. If it belongs to a call, `asked` is the request and `answered` is the reply."""
    return printable_line(_in_words(event, asked, answered))


def describe_message(event: Event) -> str:
    """Return the content of a request or a reply."""
    return printable_line(_request(event) if event.kind == "request" else _answer(event))


def _in_words(event: Event, asked: Event | None, answered: Event | None) -> str:
    match event.info.about:
        case "server":
            return f"{event.src} {verb(event)}"
        case "link":
            return f"{' > '.join(event.target)}: {verb(event)}"
        case "message":
            number = f"  #{event.id}" if event.id else ""
            return _message_line(event, _request(asked or event), answered) + number
        case "operation":
            has_result = event.kind == "answer" and event.body is not None
            result = f": {_short(format_value(event.body))}" if has_result else ""
            return f"{event.src}: {_operation(asked or event)} {verb(event)}{result}"
    if event.kind == "verdict":
        status = event.body["status"] if isinstance(event.body, dict) else "is over"
        return f"the test {status}"
    return verb(event)


def _message_line(event: Event, request: str, answered: Event | None) -> str:
    src, dst = event.src, event.dst
    match event.kind:
        case "reply":
            return f"{dst} > {src}: {_answer(event)} {verb(event)}, the reply to {request}"
        case "return":
            reply = "the reply" if answered is None else _answer(answered)
            return f"{dst} > {src}: {reply} {verb(event)}, the reply to {request}"
        case "lose reply":
            return f"{dst} > {src}: the reply to {request} {verb(event)}"
        case "fail":
            return f"{src} learns that {dst} will not answer {request}: {event.text}"
    return f"{src} > {dst}: {request} {verb(event)}"


def _request(event: Event) -> str:
    """Format a request, for example `Ping(me="pb-1", viewnum=0)`."""
    if event.kind != "request":
        return event.method
    method = event.method if event.dst else ""
    return _short(format_value(content(event), method))


def _operation(event: Event) -> str:
    """Format an operation of a client, for example `Put("a", "x")`."""
    parts = list(event.body.values()) if event.kind == "call" and isinstance(event.body, dict) else []
    return _short(format_value(parts, event.method.capitalize()))


def _answer(event: Event) -> str:
    return _short(f"the error {event.text!r}" if event.text else format_value(content(event)))


def _short(text: str) -> str:
    return text if len(text) <= MAX_MESSAGE_LENGTH else text[:MAX_MESSAGE_LENGTH] + "…"
