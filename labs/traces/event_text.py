"""Describe an event in a few words."""

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

import msgspec

from labs.support.text import printable_line
from labs.traces.events import Event, Kind
from labs.traces.kinds import KINDS

MAX_SUMMARY_LENGTH: Final = 300
"""The `summary` of an event is cut after this many characters."""

REPLY_KINDS: Final[tuple[Kind, ...]] = ("reply", "lose reply", "return", "fail")


class NamedMessage(NamedTuple):
    """A message, or a record in a message, whose fields have names."""

    name: str
    fields: dict[str | int, Any]
    """The value of each field. The key is the field's name, or its position if the name is not known."""


class NamedEvent(Event):
    """An event of a message, to which `field_names.with_field_names` has added the field names. It is never saved."""

    content: Any = None
    """The body, with a `NamedMessage` for each record that was recognised."""
    below: bool = False
    """Whether the message belongs to the layer below the lab, such as Paxos below a sharded store."""


def content(event: Event) -> Any:
    """Return an event's body, with the names that are known."""
    return event.content if isinstance(event, NamedEvent) else event.body


def refusal_reason(error: str) -> str:
    """Return the text of a `CallRefused` without its beginning, which only names the call."""
    return error.split(" was refused: ", 1)[-1]


def is_lower_layer(event: Event) -> bool:
    """Whether an event is about a message of the layer below the lab."""
    return isinstance(event, NamedEvent) and event.below


def scalars(value: Any, name: str | None = None) -> Iterator[tuple[str | None, Any]]:
    """Yield a pair for each single value in a body: the name of its field, and the value.

    The name is None for a value without a named field.
    """
    match value:
        case NamedMessage(_, fields) | (dict() as fields):
            for field, each in fields.items():
                yield from scalars(each, field if isinstance(field, str) else None)
        case list():
            for each in value:
                yield from scalars(each, name)
        case _:
            yield name, value


def records(value: Any) -> Iterator[NamedMessage]:
    """Yield each `NamedMessage` in a body, however deeply it is nested."""
    if isinstance(value, NamedMessage):
        yield value
        value = value.fields
    if isinstance(value, list | dict):
        children = value.values() if isinstance(value, dict) else value
        for each in children:
            yield from records(each)


# --- lines -----------------------------------------------------------------------------------------------------------


def verb(event: Event) -> str:
    """Return what happens to the event's server, link or message, such as "is paused"."""
    return event.info.verb.format(text=event.text)


def summary(event: Event) -> str:
    """Describe an event in a few words, without its kind, source and destination."""
    return _shortened(printable_line(_full_summary(event)))


def memory_sizes(event: Event) -> str:
    """If an event is the verdict of a failure of memory, return the rows of its message that have the sizes."""
    match event:
        case Event(kind="verdict", body={"subject": {"is_memory": True}}):
            return event.text.partition("\n\n")[2]
    return ""


def _full_summary(event: Event) -> str:
    match event.kind:
        case "request":
            return format_value(content(event), event.method)
        case "reply":
            return f"refused: {event.text}" if event.text else f"{event.method}: {format_value(content(event))}"
        case "fail":
            return f"{event.method}: {event.text}"
        case "call":
            return format_value(list((event.body or {}).values()), event.method)
        case "answer":
            return event.method if event.body is None else f"{event.method}: {format_value(event.body)}"
        case "tap":
            return event.text or KINDS["untap"].verb
        case "verdict":
            body = event.body if isinstance(event.body, dict) else {}
            message = event.text.removesuffix(memory_sizes(event)).rstrip()
            parts = [str(body.get("status", "")), message, body.get("where", "")]
            proof = ", ".join(f"o{number}" for number in body.get("proof", ()))
            if proof:
                parts.append(f"shown by {proof}")
            return "; ".join(part for part in parts if part)
    return event.method or event.text


def format_value(value: Any, name: str = "") -> str:
    """Format a message or a value as in Python or JSON. With a `name`, format it like a call: `name(value)`."""
    match value:
        case NamedMessage(class_name, fields):
            arguments = []
            for field, each in fields.items():
                arguments.append(f"{field}={format_value(each)}" if isinstance(field, str) else format_value(each))
            return f"{class_name}({', '.join(arguments)})"
        case list():
            items = ", ".join(map(format_value, value))
            return f"{name}({items})" if name else f"[{items}]"
        case dict():
            pairs = ",".join(f"{format_value(key)}:{format_value(each)}" for key, each in value.items())
            text = "{" + pairs + "}"
            return f"{name}({text})" if name else text
        case None if name:
            return name
    text = msgspec.json.encode(value).decode()
    return f"{name}({text})" if name else text


def _shortened(text: str) -> str:
    return text if len(text) <= MAX_SUMMARY_LENGTH else f"{text[:MAX_SUMMARY_LENGTH]}…"
