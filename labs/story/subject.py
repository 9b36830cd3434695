"""Find out what a failure is about, from its message and from the operations of the clients."""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from labs.traces.events import Event
from labs.traces.naming import kept_bytes

LAST_MOMENT: Final = 1.0
"""An answer at most this many seconds before the end of the run may be the one on which the test failed."""
LONG_WAIT: Final = 5.0
"""If the message names no client, it may be about an operation that has had no answer for this many seconds."""

DISTINCT: Final = 5
"""A value of this length is recognised inside a longer text, too, such as the result of several Appends."""

_QUOTED: Final = re.compile(
    r""""[^"\n]*"|(?<!\w)'([^'\n]*)'(?!\w)|[`\u201c\u2018]([^`\u201d\u2019\n]*)[`\u201d\u2019]"""
)
_INSTANCE: Final = re.compile(r"\b(?:instance |Status\()(\d+)")


class Subject(NamedTuple):
    """What the failure is about."""

    answer: Event | None
    """The event that shows the failure: a wrong answer, or the end of a server."""
    key: str
    """The key of the operation that failed, or an empty string."""
    values: tuple[str, ...]
    """The values that were written to this key. Without a key, the values that the message quotes."""
    instance: int | None = None
    """The Paxos instance that the message names."""
    waiting: Event | None = None
    """The call of the operation that failed, if it got no answer."""


def subject_of(events: Sequence[Event], verdict: Event) -> Subject:
    """Return the subject of the failure that the verdict describes."""
    verdict = msgspec.structs.replace(verdict, text=_in_double_quotes(verdict.text))
    message = verdict.text
    crash = next((each for each in reversed(events) if each.kind == "crash" and _names(message, each.src)), None)
    operation = None if crash is not None else _operation(events, verdict)
    if operation is not None:
        key = operation.body["key"]
        writes = (each.body for each in events if each.kind == "call" and each.body["key"] == key)
        values = tuple(dict.fromkeys(body["value"] for body in writes if body.get("value")))
        answer = next((each for each in events if each.kind == "answer" and each.id == operation.id), None)
        waiting = operation if answer is None else None
        disputed = _disputed(message, key, values)
        is_only_the_answer = answer is not None and disputed == (answer.body,)  # then the other values matter, too
        return Subject(answer, key, values if is_only_the_answer or not disputed else disputed, None, waiting)
    instance = _INSTANCE.search(message)
    names = {"", *(each.src for each in events if each.kind == "start")}
    quoted = () if crash is not None else tuple(value for value in _quoted(message) if value not in names)
    return Subject(crash, "", quoted, int(instance[1]) if instance else None)


def _in_double_quotes(message: str) -> str:
    """Replace all other quotes around values, such as those of `repr`. An apostrophe in a word is no quote."""
    return _QUOTED.sub(lambda found: found[0] if found.lastindex is None else f'"{found[found.lastindex]}"', message)


def _quoted(message: str) -> tuple[str, ...]:
    """Return the values in quotes. If the message compares many, leave out those that are on both sides."""
    values = tuple(dict.fromkeys(re.findall(r'"([^"]*)"', message)))
    sides = re.split(r", (?:expected|but) ", message.partition("\n")[0], maxsplit=1)
    if len(values) <= 2 or len(sides) < 2:
        return values
    return tuple(value for value in values if not all(f'"{value}"' in side for side in sides))


def _disputed(message: str, key: str, values: Sequence[str]) -> tuple[str, ...]:
    """Return the written values that the message quotes, or that make the difference between two long values."""
    quoted = re.findall(r'"([^"]*)"', message.replace(f'("{key}"', "", 1))
    if found := tuple(value for value in values if value in quoted):
        return found
    contrast = re.search(r'gave "([^"]*)".*?, expected (?:for example )?"([^"]*)"', message)
    if contrast is None:
        return ()
    gave, expected = contrast.groups()
    pairs = enumerate(zip(gave, expected, strict=False))
    at = next((place for place, (one, other) in pairs if one != other), min(len(gave), len(expected)))
    different = [_value_at(text, at, values) for text in (gave, expected)]
    return tuple(dict.fromkeys(value for value in different if value))


def _value_at(text: str, place: int, values: Sequence[str]) -> str:
    """Return the written value that is at this place of a longer text, or an empty string."""
    for start in range(place, -1, -1):
        found = [value for value in values if text.startswith(value, start) and start + len(value) > place]
        if found:
            return min(found, key=len)
    return ""


def _operation(events: Sequence[Event], verdict: Event) -> Event | None:
    """Return the call of the operation that made the test fail.

    This is the first operation that proves that the history is wrong. Otherwise it is the last operation of a client
    that the message names, if it was answered just before the end of the run or not at all.
    """
    calls = {event.id: event for event in events if event.kind == "call"}
    proof = verdict.body.get("proof", ()) if isinstance(verdict.body, dict) else ()
    if proof and proof[0] in calls:
        return calls[proof[0]]
    answered = {event.id: event.t for event in events if event.kind == "answer"}
    named = [call for call in calls.values() if _names(verdict.text, call.src)] or [
        call for call in calls.values() if f'{call.method.capitalize()}("{call.body["key"]}"' in verdict.text
    ]
    named = named or [
        call
        for call in calls.values()
        if call.id not in answered
        and call.t <= verdict.t - LONG_WAIT
        and _names(verdict.text, call.method.capitalize())
    ]
    late = [call for call in named if answered.get(call.id, verdict.t) >= verdict.t - LAST_MOMENT]
    return max(late, key=lambda call: (call.id in answered, answered.get(call.id, 0.0)), default=None)


def _names(text: str, name: str) -> bool:
    return name in re.split(r"[^\w-]+", text)


def carried(message: Event | None, subject: Subject) -> list[str]:
    """Return the values of the subject that are in this request or reply.

    If the subject has a key, the message must contain it, too.
    """
    if message is None:
        return []
    texts = [*_strings(message.body)]
    if subject.key and not _count(texts, subject.key):
        return []
    return [value for value in subject.values if _count(texts, value, subject.key != "") > (value == subject.key != "")]


def _count(texts: Iterable[str | bytes], value: str, may_be_part: bool = False) -> int:
    """Return how often a message has this value, as a part of its own or in encoded data."""
    encoded = msgspec.msgpack.encode(value)
    is_distinct = may_be_part and len(value) >= DISTINCT
    return sum(
        text.count(encoded) if isinstance(text, bytes) else text == value or (is_distinct and value in text)
        for text in texts
    )


def _strings(body: Any) -> Iterator[str | bytes]:
    match body:
        case str():
            yield body
        case {"hex": str(digits)} if len(body) == 1:
            yield kept_bytes(digits) or digits
        case dict():
            for name, value in body.items():
                yield name
                yield from _strings(value)
        case list():
            for value in body:
                yield from _strings(value)


def has_key(message: Event | None, subject: Subject) -> bool:
    """Whether this request or reply contains the key of the subject."""
    return message is not None and subject.key != "" and _count(_strings(message.body), subject.key) > 0
