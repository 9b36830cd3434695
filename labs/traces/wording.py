"""Describe an event in a few words. The fields of its message have names if the message is official."""

import types
from collections import Counter
from collections.abc import Iterator
from functools import cache
from typing import Any, Final, NamedTuple, Union, get_args, get_origin, get_type_hints

import msgspec

from common import protocol
from common.wire import Record, Reply, Request, reply_type
from labs.course import Course, inherited_course
from labs.support.text import visible
from labs.traces.events import Event, Kind

LONGEST: Final = 300
"""The maximum number of characters in the last column of a line."""

TO_CALLEE: Final[tuple[Kind, ...]] = ("request", "arrive", "lose request")
BACK: Final[tuple[Kind, ...]] = ("reply", "lose reply", "return", "fail")
MESSAGES: Final[tuple[Kind, ...]] = (*TO_CALLEE, *BACK)
LINKS: Final[tuple[Kind, ...]] = ("cut", "join", "tap", "hold", "release")


@cache
def _requests(chosen: Course) -> dict[str, type[Request[Any]]]:
    """Return the official requests by name. A name that several labs define is left out, because it is ambiguous."""
    modules = [lab.load(lab.messages) for lab in chosen.main_labs]
    own = {each for module in modules for each in _defined_in(module)}
    counts = Counter(each.__name__ for each in own)
    others = [each for module in (*chosen.load_modules(), protocol) for each in _defined_in(module)]
    return {each.__name__: each for each in (*others, *own) if counts[each.__name__] < 2}


def _defined_in(module: types.ModuleType) -> list[type[Request[Any]]]:
    classes = (each for each in vars(module).values() if isinstance(each, type))
    return [each for each in classes if issubclass(each, Request) and each is not Request]


class NamedMessage(NamedTuple):
    """A message, or a record in a message, whose fields have names."""

    name: str
    fields: dict[str | int, Any]
    """The value of each field. The key is the field's name, or its position if the name is not known."""


def content(event: Event) -> Any:
    """Return an event's body as a `NamedMessage` if it is an official message, otherwise unchanged."""
    request = _requests(inherited_course()).get(event.method) if event.dst else None
    if request is not None:
        return _named(event.body, request if event.kind in TO_CALLEE else reply_type(request))
    match event.body:
        case [str(name), *values] if event.kind in BACK and name.isidentifier():  # a reply that begins with its name
            return NamedMessage(name, dict(enumerate(values)))
    return event.body


def _named(body: Any, hint: Any) -> Any:
    """Add the field names of this type to a body. A body that does not fit the type, or was cut, stays unchanged."""
    if not isinstance(body, list):
        return body
    if get_origin(hint) in (Union, types.UnionType):
        fitting = [each for each in get_args(hint) if body and body[0] == each.__name__]
        return _named(body, fitting[0]) if fitting else body
    if get_origin(hint) is list:
        return [_named(each, get_args(hint)[0]) for each in body]
    if not (isinstance(hint, type) and issubclass(hint, Record)):
        return body
    values = body[1:] if issubclass(hint, Reply) else body
    hints = get_type_hints(hint)
    if len(values) > len(hint.__struct_fields__) or (issubclass(hint, Reply) and body[:1] != [hint.__name__]):
        return body
    pairs = zip(hint.__struct_fields__, values, strict=False)
    return NamedMessage(hint.__name__, {name: _named(value, hints[name]) for name, value in pairs})


def scalars(value: Any, name: str | None = None) -> Iterator[tuple[str | None, Any]]:
    """Yield each single value in a body, after the name of its field.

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


# --- lines -----------------------------------------------------------------------------------------------------------


def what(event: Event) -> str:
    """Describe an event in a few words, without its kind, source and destination."""
    return _shortened(visible(_what(event)))


def _what(event: Event) -> str:
    match event.kind:
        case "request":
            return said(content(event), event.method)
        case "reply":
            return f"refused: {event.text}" if event.text else f"{event.method}: {said(content(event))}"
        case "fail":
            return f"{event.method}: {event.text}"
        case "call":
            return said(list((event.body or {}).values()), event.method)
        case "answer":
            return event.method if event.body is None else f"{event.method}: {said(event.body)}"
        case "tap":
            return event.text or "taken away"
        case "verdict":
            body = event.body if isinstance(event.body, dict) else {}
            parts = [str(body.get("status", "")), event.text, body.get("where", "")]
            proof = ", ".join(f"o{number}" for number in body.get("proof", ()))
            return "; ".join(filter(None, [*parts, proof and f"shown by {proof}"]))
    return event.method or event.text


def said(value: Any, name: str = "") -> str:
    """Write a message or a value as in Python or JSON."""
    match value:
        case NamedMessage(own, fields):
            named = (f"{field}=" * isinstance(field, str) + said(each) for field, each in fields.items())
            return f"{own}({', '.join(named)})"
        case list():
            said_ = ", ".join(map(said, value))
            return f"{name}({said_})" if name else f"[{said_}]"
        case None if name:
            return name
    text = msgspec.json.encode(value).decode()
    return f"{name}({text})" if name else text


def _shortened(text: str) -> str:
    return text if len(text) <= LONGEST else f"{text[:LONGEST]}…"
