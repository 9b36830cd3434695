"""Requests with their replies, in one line each: who sent what to whom, what came back, and what was late or lost."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from labs.traces.events import HARNESS, Event
from labs.traces.naming import kept_bytes
from labs.traces.subject import Subject
from labs.traces.wording import NamedMessage, content, said

MOST_SAID: Final = 44
MOST_REPLIED: Final = 16
"""Requests and replies with more characters are shortened."""
FOR_NAMES: Final = 12
"""A message may have this many more characters if its fields have names."""
MOST_KEPT: Final = 4
"""At most this many fields of a shortened message are kept although they do not fit."""
LATE: Final = 0.05
"""If a request or its reply takes more seconds than this, its time of arrival is shown."""


@dataclass(slots=True)
class Call:
    """One request, and what became of it."""

    dst: str
    arrived: list[float] = field(default_factory=list)
    overtaken: bool = False
    """Whether a later request from the same server to the same server arrived before this one."""
    reply_overtaken: bool = False
    """Whether the reply to a later request arrived before the reply to this one."""
    reply: Event | None = None
    returned: float = 0.0
    """When the reply arrived."""
    fate: str = ""
    """Why the caller got no reply."""
    id: int = 0


@dataclass(slots=True)
class Exchange:
    """A request that a server sent to one or more others at the same time, or repeated with the same result."""

    request: Event
    calls: list[Call] = field(default_factory=list)
    times: int = 1
    until: float = 0.0
    """When the request was sent for the last time."""
    life: int = 0
    """How often the sender was started before it sent the request."""


def exchanges_of(events: Iterable[Event]) -> list[Exchange]:
    """Group the requests that a server sent at the same time with the same content."""
    calls: dict[int, Call] = {}
    latest: dict[tuple[str, str, str], int] = {}
    found: dict[tuple[object, ...], Exchange] = {}
    lives: Counter[str] = Counter()
    for event in events:
        if event.kind == "start":
            lives[event.src] += 1
        elif event.kind == "request":
            calls[event.id] = Call(event.dst, id=event.id)
            same = event.t, event.src, event.method, repr(event.body)
            found.setdefault(same, Exchange(event, until=event.t, life=lives[event.src])).calls.append(calls[event.id])
        elif event.id in calls and event.dst:
            call = calls[event.id]
            way = event.kind, event.src, event.dst
            overtaken = event.id < latest.get(way, 0)
            latest[way] = max(event.id, latest.get(way, 0))
            match event.kind:
                case "arrive":
                    call.overtaken |= overtaken
                    call.arrived.append(event.t)
                case "reply":
                    call.reply = event
                case "return":
                    call.reply_overtaken = overtaken
                    call.returned = event.t
                case "lose request":
                    call.fate = "lost"
                case "lose reply":
                    call.fate = "the reply is lost"
                case "fail":
                    call.fate = call.fate or event.text
    return list(found.values())


def merged(exchanges: Iterable[Exchange]) -> list[Exchange]:
    """Merge requests that were repeated with the same result."""
    found: dict[tuple[object, ...], Exchange] = {}
    for each in exchanges:
        ends = [(call.fate, call.reply and (call.reply.body, call.reply.text)) for call in each.calls]
        same = each.request.src, each.life, each.request.method, repr(each.request.body), repr(ends)
        first = found.setdefault(same, each)
        if first is not each:
            first.times += 1
            first.until = each.request.t
            first.calls += [call for call in each.calls if call.dst not in [other.dst for other in first.calls]]
    return list(found.values())


def carried(message: Event | None, subject: Subject) -> list[str]:
    """Return the values of the subject that are in this request or reply.

    If the subject has a key, the message must contain it, too.
    """
    if message is None:
        return []
    texts = [*_strings(message.body)]
    if subject.key and not _count(texts, subject.key):
        return []
    return [value for value in subject.values if _count(texts, value) > (value == subject.key != "")]


def _count(texts: Iterable[str | bytes], value: str) -> int:
    """Return how often a message has this value, as a part of its own or in encoded data."""
    encoded = msgspec.msgpack.encode(value)
    return sum(text.count(encoded) if isinstance(text, bytes) else text == value for text in texts)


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


def numbers(body: Any) -> Iterator[int]:
    """Yield all integers in a message."""
    match body:
        case bool():
            return
        case int():
            yield body
        case list():
            for value in body:
                yield from numbers(value)


def describe(exchange: Exchange, subject: Subject) -> str:
    """Describe an exchange in one line."""
    request = exchange.request
    src = "the test" if request.src == HARNESS else request.src
    what = _brief(request, MOST_SAID, subject)
    if exchange.times > 1:
        what += f", {exchange.times} times until {exchange.until:.4f} s"
    ends: dict[str, list[str]] = {}
    for call in exchange.calls:
        late = _arrival(call, request.t) if exchange.times == 1 else ""
        ends.setdefault(f"{_end(call, subject)}{late}", []).append(call.dst)
    if len(ends) == 1:
        ((end, to),) = ends.items()
        return f"{src} → {' '.join(to)}: {what} → {end}"
    answered = {call.dst for call in exchange.calls if call.reply is not None}
    replies = [
        f"{' '.join(to)}: {end}" for end, to in sorted(ends.items(), key=lambda item: item[1][0] not in answered)
    ]
    return f"{src} → {what} → {'; '.join(replies)}"


def _arrival(call: Call, sent: float) -> str:
    """Say when a request arrived, if it was late, overtaken, or came more than once. The same for a late reply."""
    if not call.arrived or (call.arrived[-1] <= sent + LATE and not call.overtaken and len(call.arrived) == 1):
        return f" at {call.returned:.4f} s" if call.returned > sent + LATE else ""
    times = f"{len(call.arrived)} times: " if len(call.arrived) > 1 else ""
    after = ", after a later request" if call.overtaken else ""
    return f", arrives {times}at {' and '.join(f'{time:.4f}' for time in call.arrived)} s{after}"


def _end(call: Call, subject: Subject) -> str:
    if call.reply is None:
        return call.fate.removeprefix("there is ") or ("no reply yet" if call.arrived else "still on its way")
    if call.reply.text:
        return f"refused: {call.reply.text}"
    most = MOST_SAID if call.reply.src == HARNESS else MOST_REPLIED
    answer = _brief(call.reply, most, subject)
    if call.fate:
        return f"{answer}, but {call.fate}"
    return f"{answer}, which arrives after a later reply" if call.reply_overtaken else answer


def _brief(message: Event, most: int, subject: Subject) -> str:
    """Shorten a message to about `most` characters. The subject's key and values are always kept."""
    value = content(message)
    if isinstance(value, list) and message.kind == "request":
        value = NamedMessage(message.method, dict(enumerate(value)))
    elif isinstance(value, NamedMessage) and str in map(type, value.fields):
        most += FOR_NAMES
    values = carried(message, subject)
    text = shortened(value, most, [*values, subject.key] if subject.key else values)
    if message.kind == "request" and not isinstance(value, NamedMessage):
        text = f"{message.method}({text})"
    hidden = [value for value in values if f'"{value}"' not in text]
    return f'{text} with "{hidden[0]}"' if len(hidden) == 1 else text


def shortened(value: Any, most: int, wanted: Sequence[str] = ()) -> str:
    """Write a value in about `most` characters.

    Parts with a `wanted` text come first, then telling fields, and then a number in the first named field, which is
    often an instance or a term. The other parts follow in order, as long as they fit.
    """
    text = _compact(value)
    parts: list[tuple[str, Any]]
    match value:
        case _ if len(text) <= most:
            return text
        case NamedMessage(name, fields):
            form, parts = (f"{name}(", ")"), [(f"{key}=" * isinstance(key, str), each) for key, each in fields.items()]
        case dict():
            form, parts = ("{", "}"), [(f"{said(key)}:", each) for key, each in value.items()]
        case list():
            form, parts = ("[", "]"), [("", each) for each in value]
        case _:
            return text if len(text) <= MOST_SAID else f"{text[:MOST_SAID]}…"
    first = [at for at, (label, each) in enumerate(parts) if any(said(text) in label + said(each) for text in wanted)]
    first += [at for at, (_, each) in enumerate(parts) if isinstance(value, NamedMessage) and _is_telling(each)]
    first += [0] if isinstance(value, NamedMessage) and parts and parts[0][0] and type(parts[0][1]) is int else []
    room = most - len(form[0])
    kept: dict[int, str] = {}
    for at in dict.fromkeys([*first[:MOST_KEPT], *range(len(parts))]):
        label, each = parts[at]
        part = label + shortened(each, room - len(label), wanted)
        if at not in first[:MOST_KEPT] and len(part) > room:
            break
        kept[at] = part
        room -= len(part) + len(", ")
    shown = [kept.get(at, "…") for at in range(len(parts)) if at in kept or at == 0 or at - 1 in kept]
    return ", ".join(shown).join(form)


def _compact(value: Any) -> str:
    """Write a value without encoded data, with only the end of a long id, and with a count for a repeated number."""
    text = re.sub(r'\{"hex":"[^"]*"\}', "…", said(value))
    text = re.sub(r'(?<![\w"])\d{9,}(\d{3})', r"…\1", text)
    return re.sub(r"(?<=[\[ ])(\d+)(?:, \1\b){4,}", lambda run: f"{run[1]} ({run[0].count(',') + 1} times)", text)


def _is_telling(value: Any) -> bool:
    """Whether a field may mean yes or no, such as `false` or "ErrWrongGroup", or is a table that came empty."""
    is_word = isinstance(value, str) and value.isidentifier() and len(value) <= MOST_REPLIED
    return is_word or isinstance(value, bool) or value == {}
