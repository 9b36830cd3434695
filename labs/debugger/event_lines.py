"""Describe an event in one line, as the debugger shows it."""

from typing import Final

from labs.support.text import visible
from labs.traces.events import Event
from labs.traces.wording import content, format_value

LONG: Final = 100
"""Longer messages are cut after this many characters."""

_VERBS: Final = {
    "serve": "serves",
    "kill": "is killed",
    "pause": "is paused",
    "resume": "resumes",
}


def in_words(event: Event, asked: Event | None = None, answered: Event | None = None) -> str:
    """Describe an event. If it belongs to a call, `asked` is the request and `answered` is the reply."""
    return visible(_in_words(event, asked, answered))


def _in_words(event: Event, asked: Event | None, answered: Event | None) -> str:
    src, dst = event.src, event.dst
    request = _request(event if asked is None else asked)
    number = f"  #{event.id}" if event.id and event.kind not in ("call", "answer") else ""
    match event.kind:
        case "start":
            return f"{src} starts ({event.text})"
        case "crash":
            return f"{src} crashes: {event.text}"
        case "serve" | "kill" | "pause" | "resume":
            return f"{src} {_VERBS[event.kind]}"
        case "disk":
            return f"{src} uses its disk: {event.text}"
        case "disk fault":
            return f"the disk of {src}: {event.text}"
        case "cut":
            return f"{src} > {dst}: the link is cut"
        case "join":
            return f"{src} > {dst}: the link is restored"
        case "tap":
            change = f"from now on, {event.text}" if event.text else "the link is reliable again"
            return f"{src} > {dst}: {change}"
        case "hold":
            return f"{src} > {dst}: requests are held back"
        case "release":
            return f"{src} > {dst}: requests are no longer held back"
        case "request":
            return f"{src} > {dst}: {request} is sent{number}"
        case "arrive":
            return f"{src} > {dst}: {request} arrives{number}"
        case "reply":
            return f"{dst} > {src}: {_answer(event)} is sent, the reply to {request}{number}"
        case "return":
            reply = "the reply" if answered is None else _answer(answered)
            return f"{dst} > {src}: {reply} arrives, the reply to {request}{number}"
        case "lose request":
            return f"{src} > {dst}: {request} is lost{number}"
        case "lose reply":
            return f"{dst} > {src}: the reply to {request} is lost{number}"
        case "fail":
            return f"{src} learns that {dst} will not answer {request}: {event.text}{number}"
        case "call":
            return f"{src}: {_operation(event)} is called"
        case "answer":
            result = "" if event.body is None else f": {_short(format_value(event.body))}"
            operation = _operation(event if asked is None else asked)
            return f"{src}: {operation} is answered{result}"
        case "log":
            return f"{src} writes: {event.text}"
        case "verdict":
            status = event.body["status"] if isinstance(event.body, dict) else "is over"
            return f"the test {status}"
        case "note":
            return event.text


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
    return text if len(text) <= LONG else text[:LONG] + "…"
