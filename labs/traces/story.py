"""Tell in a few lines how a run came to its failure: which messages carried the disputed values, and which faults came.

Every line repeats recorded events, and nothing is guessed. These rules choose the lines:

* A failure is about an operation with a wrong answer, or else about the values that its message quotes.
* Messages with the key and a value of this operation come first, with the last changes that the test asked for, and
  the requests of a client that still waits. Then come faults, configurations and the servers' own log lines, and then
  the latest other messages.
* In an episode of a sweep, the stopped call is always shown.
* The messages of the layer below the lab share one line. Only those with the disputed value may get their own.
* The same request to several servers, or several times, is one line.
"""

import math
import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

from labs.course.tracebacks import ERROR
from labs.support.text import visible
from labs.traces.configurations import Sighting, sightings
from labs.traces.events import BEGINS, HARNESS, Event, Header
from labs.traces.exchanges import MOST_SAID, Exchange, carried, describe, exchanges_of, merged, numbers, shortened
from labs.traces.naming import named_run
from labs.traces.recorder import LEFT_OUT
from labs.traces.subject import Subject, subject_of
from labs.traces.wording import NamedMessage, content, is_below, said, scalars

LINES: Final = 16
"""A story has at most this many lines."""
WIDTH: Final = 84
"""Longer lines are wrapped once."""
SHORT: Final = 0.1
"""Links that are cut for fewer seconds than this are left out, and so are servers that are paused."""
WAVE: Final = 0.5
"""Servers that get a configuration within this many seconds of the first of them share a line."""
SILENCE: Final = 5.0
"""If the servers send nothing new for this many seconds before the end, the story says so."""
ROUTINE: Final = 8
"""Requests of a kind that a server sends this often are left out, unless they have to do with the failure."""
HASTE: Final = 300
"""A request that a server repeats this often in a second is always shown, because the server should pause."""
CHANGES: Final = 4
"""The last so many changes that the test asked a clerk for, such as Join, are as important as the disputed value."""


class Line(NamedTuple):
    """A line of the story."""

    time: float
    weight: int
    """If there are too many lines, those with the least weight are left out."""
    text: str
    calls: tuple[int, ...] = ()
    """The ids of the calls that the line describes."""


class Story(NamedTuple):
    """How a run came to its failure."""

    rows: list[str]
    calls: list[int]
    """The ids of the calls that the rows describe, in order. Of a repeated request, only the first is listed."""
    end: float
    """The time of the failure."""
    lines: Sequence[Line] = ()


def tell(header: Header, events: Sequence[Event]) -> list[str]:
    """Return the rows of the story of a failed run."""
    return story_of(header, events).rows


def story_of(header: Header, events: Sequence[Event]) -> Story:
    """Return the story of a failed run. It has no rows if the run passed, or if the trace lacks messages."""
    verdict = events[-1] if events and events[-1].kind == "verdict" else None
    if verdict is None or not verdict.text or not header.complete:
        return Story([], [], events[-1].t if events else 0.0)
    events = named_run(events)
    subject = subject_of(events, verdict)
    end = subject.answer.t if subject.answer is not None else verdict.t
    before = [event for event in events if event.t <= end]
    lines = [*_messages(before, subject), *_faults(before, subject), *_logs(before), *_configurations(before)]
    if subject.answer is None:
        lines += _silence(before, end)
    else:
        lines += [*_missing(before, subject), Line(end, 11, _answer(before, subject.answer))]
    folded = _folded(before)
    chosen = _chosen(lines, LINES - len(folded))
    rows = [row for line in chosen for row in _rows(line)]
    return Story(rows and rows + folded, sorted({call for line in chosen for call in line.calls}), end, chosen)


def _rows(line: Line) -> list[str]:
    first, *more = textwrap.wrap(visible(line.text), WIDTH, subsequent_indent="    ", max_lines=2, placeholder=" …")
    return [f"{line.time:9.4f}  {first}", *(f"{'':11}{row}" for row in more)]


# --- messages --------------------------------------------------------------------------------------------------------


def _messages(events: Sequence[Event], subject: Subject) -> Iterator[Line]:
    """Yield a line for each request that may have to do with the failure."""
    servers = _servers(events)
    exchanges = exchanges_of(events)
    changes = [each for each in exchanges if _is_change(each, servers)]
    for place, change in enumerate(reversed(changes)):
        yield Line(change.request.t, 7 if place < CHANGES else 3, describe(change, subject))
    if stopped := _stopped(events, exchanges):
        exchanges.remove(stopped)
        yield Line(stopped.request.t, 10, describe(stopped, subject))
    calm = next((event.t for event in events if event.kind in ("cut", "kill", "crash")), math.inf)
    exchanges = merged(each for each in exchanges if not _is_change(each, servers) and not _is_early(each, calm))
    last_tries = {each.request.method: each for each in sorted(exchanges, key=_tries) if _is_try(each, subject)}
    often = Counter(event.src + event.method for event in events if event.kind == "request")
    asked = {(each.request.method, repr(each.request.body)): each for each in exchanges if each.request.src == HARNESS}
    known: set[str | tuple[bool, str]] = set()
    for exchange in exchanges:
        request = exchange.request
        is_hasty = exchange.times >= HASTE * max(exchange.until - request.t, 1.0)
        if is_below(request) and not is_hasty:
            if carried(request, subject):
                yield Line(request.t, 2, describe(exchange, subject))
            continue
        is_test = request.src == HARNESS
        asks_again = is_test and asked[request.method, repr(request.body)] is not exchange
        weight = _weight(exchange, subject, asks_again, request.src not in servers)
        values = {(request.src in servers, value) for value in carried(request, subject)}
        is_first = request.method not in known or (not subject.key and not values <= known)
        if values and weight > 3:
            weight += 2 * is_first  # it matters how a value came to the servers
            known |= {*values, request.method}
        is_routine = (exchange.times if is_test else often[request.src + request.method]) >= ROUTINE
        is_aside = subject.key != "" and request.src not in servers
        if is_hasty:
            weight, is_routine = 8, False
        elif _is_try(exchange, subject):
            weight = 6 if last_tries[request.method] is exchange else min(weight, 3)
        if weight > 1 or not (is_routine or is_aside):
            yield Line(request.t, weight, describe(exchange, subject), tuple(call.id for call in exchange.calls))


def _stopped(events: Sequence[Event], exchanges: Sequence[Exchange]) -> Exchange | None:
    """Return the exchange with the call that a sweep has stopped, or None."""
    latest = 0
    for event in events:
        if event.kind in ("request", "reply") and event.src != HARNESS:
            latest = event.id
        elif event.kind == "note" and event.text.startswith(BEGINS):
            return next((each for each in exchanges if any(call.id == latest for call in each.calls)), None)
    return None


def _is_change(exchange: Exchange, servers: set[str]) -> bool:
    """Whether the test asked a clerk to do something. The reply to a mere question has fields."""
    replies = (content(call.reply) for call in exchange.calls if call.reply)
    is_question = any(not isinstance(reply, NamedMessage) or reply.fields for reply in replies)
    return exchange.request.src == HARNESS and exchange.request.dst not in servers and not is_question


def _is_early(exchange: Exchange, first_fault: float) -> bool:
    """Whether a request found no link only because the test was still starting the servers."""
    return exchange.request.t < first_fault and all("no link" in call.fate for call in exchange.calls)


def _is_try(exchange: Exchange, subject: Subject) -> bool:
    """Whether a client sent this request for the operation that got no answer."""
    waiting = subject.waiting
    return waiting is not None and exchange.request.src == waiting.src and exchange.until >= waiting.t


def _tries(exchange: Exchange) -> tuple[bool, float]:
    """Order requests by their last time. Repeated ones come last, because a single one may just be on its way."""
    return exchange.times > 1, exchange.until


def _folded(events: Iterable[Event]) -> list[str]:
    """Return a row that stands for the messages of the layer below, if there are any."""
    counts = Counter(event.method for event in events if event.kind == "request" and is_below(event))
    methods = _cut(", ".join(method for method, _ in counts.most_common()), MOST_SAID - 8)
    return [f"{'':11}(the report has {counts.total()} calls of the layer below: {methods})"] if counts else []


def _configurations(events: Sequence[Event]) -> Iterator[Line]:
    """Yield a line whenever a configuration reaches servers. Servers that have made it are left out."""
    servers = _servers(events)
    waves: dict[tuple[int, float], list[Sighting]] = {}
    began: dict[int, float] = {}
    for each in sightings(events):
        if each.is_received and each.process in servers:
            if events[each.event].t > began.get(each.number, -math.inf) + WAVE:
                began[each.number] = events[each.event].t
            waves.setdefault((each.number, began[each.number]), []).append(each)
    for (number, time), found in waves.items():
        names = sorted({each.process for each in found})
        who = " ".join(names) if len(names) <= 3 else f"{len(names)} servers"
        fields = [*found[0].configuration.fields.items()][1:2]
        what = "".join(f": {name}={shortened(value, MOST_SAID)}" for name, value in fields)
        yield Line(time, 4 if number > max(began) - CHANGES else 2, f"configuration {number} reaches {who}{what}")


def _weight(exchange: Exchange, subject: Subject, asks_again: bool, is_client: bool) -> int:
    """Return how important a request is. `asks_again` means that the test later asks the same question again."""
    request, calls = exchange.request, exchange.calls
    has_value = bool(carried(request, subject) or any(carried(call.reply, subject) for call in calls))
    goes_on = subject.answer is None and subject.key != ""  # the client repeats its request until the end
    if asks_again or goes_on or (exchange.times > 1 and not any(call.reply for call in calls)):
        return 3 if has_value else 1
    is_unusual = any(call.fate or call.overtaken or len(call.arrived) > 1 for call in calls)
    if has_value:
        return 5 + is_client + 2 * is_unusual
    if not subject.values and subject.instance is None:
        return 3 + is_client if is_unusual else 1
    return 3 if subject.instance is not None and subject.instance in numbers(request.body) else 1


def _cut(text: str, most: int) -> str:
    text = visible(text)
    return text if len(text) <= most else f"{text[: most - 1]}…"


def _silence(events: Sequence[Event], end: float) -> Iterator[Line]:
    """If the servers stopped sending each other some kinds of requests long before the end, say which."""
    if _is_cut(events):
        return
    servers = _servers(events)
    killed = {event.src: event.kind == "kill" for event in events if event.kind in ("start", "kill")}
    latest = {each.method: each for each in events if each.kind == "request" and {each.src, each.dst} <= servers}
    last = {method: event.t for method, event in latest.items() if not killed[event.src]}
    stopped = {method: time for method, time in last.items() if time <= end - SILENCE}
    if stopped:
        own = [method for method in stopped if not is_below(latest[method])] or stopped
        what = f"no {' and no '.join(own)}" if len(stopped) < len(last) else "nothing"
        yield Line(max(stopped.values()), 10, f"after this, the servers send each other {what}, until {end:.1f} s")


def _missing(events: Sequence[Event], subject: Subject) -> Iterator[Line]:
    """Say which earlier values never reached the server that gave the wrong answer."""
    answer = subject.answer
    if answer is None or answer.kind == "crash" or not (server := _server(events, answer)):
        return
    sent = {(event.kind, event.id): content(event) for event in events if event.kind in ("request", "reply")}
    came = [sent.get(("request", event.id)) for event in events if event.kind == "arrive" and event.dst == server]
    came += [sent.get(("reply", event.id)) for event in events if event.kind == "return" and event.src == server]
    received = said(came)
    if "…" in received or _is_cut(events):
        return  # the missing part of the trace may have the value
    names = {event.src for event in events if event.kind == "start"}
    asked = next(event.t for event in events if event.kind == "call" and event.id == answer.id)
    answered = {event.id for event in events if event.kind == "answer" and event.t <= asked}
    written = [event.body.get("value") for event in events if event.kind == "call" and event.id in answered]
    for value in subject.values:
        if value in written and not any(_may_have(body, value, subject.key, names) for body in came):
            yield Line(answer.t, 10, f'until then, no message with "{value}" reached {server}')


def _may_have(body: Any, value: str, key: str, names: set[str]) -> bool:
    """Whether a value may be in a message: in a text that is not just the key or a longer name, or in encoded data."""
    texts = [(field, text) for field, text in scalars(body) if isinstance(text, str)]
    if any(value.encode().hex() in text for field, text in texts if field == "hex"):
        return True
    found = [field for field, text in texts if text == value or (value in text and text not in (*names, key))]
    return any(value == field != key for field, _ in scalars(body)) or len(found) + found.count(key) > (value == key)


def _is_cut(events: Iterable[Event]) -> bool:
    """Whether events were left out of the trace, because the run was long."""
    return any(event.kind == "note" and LEFT_OUT in event.text for event in events)


def _server(events: Sequence[Event], answer: Event) -> str:
    """Return the server that sent the last reply to the client before this answer. Return "" if there is none."""
    return next((event.dst for event in reversed(events) if event.kind == "return" and event.src == answer.src), "")


def _servers(events: Iterable[Event]) -> set[str]:
    return {event.src for event in events if event.kind == "start" and not event.text.endswith("clerk")}


# --- everything else -------------------------------------------------------------------------------------------------


_FAULTS: Final = {"kill": "is killed", "start": "starts again"}


def _faults(events: Sequence[Event], subject: Subject) -> Iterator[Line]:
    """Yield what the test did to the servers, their links and their disks, and to the links of a waiting client."""
    servers = _servers(events)
    callers = servers | {subject.waiting.src} if subject.waiting else servers
    started: set[str] = set()
    paused: dict[str, float] = {}
    links: dict[tuple[float, str], list[tuple[str, str]]] = {}
    for event in events:
        if event.kind in _FAULTS and event.src in (started if event.kind == "start" else servers):
            yield Line(event.t, 4, f"{event.src} {_FAULTS[event.kind]}")
        elif event.kind == "pause":
            paused[event.src] = event.t
        elif event.kind == "resume" and event.t - paused[event.src] >= SHORT:
            yield Line(paused[event.src], 4, f"{event.src} is paused until {event.t:.4f} s")
        elif event.kind == "note" and LEFT_OUT not in event.text:
            yield Line(event.t, 9, event.text)
        elif event.kind == "disk fault":
            yield Line(event.t, 4, f"the disk of {event.src}: {event.text}")
        elif event.kind in ("cut", "join") and event.src in callers and event.dst in servers:
            time, kind = next(reversed(links), (-math.inf, ""))
            is_together = kind == event.kind and event.t < time + SHORT  # real links change one after the other
            links.setdefault((time if is_together else event.t, event.kind), []).append((event.src, event.dst))
        if event.kind == "start":
            started.add(event.src)
    for (time, kind), pairs in links.items():
        if any(other == pairs and 0 < abs(at - time) < SHORT for (at, _), other in links.items()):
            continue
        yield Line(time, 3, f"links {'cut' if kind == 'cut' else 'restored'}: {_pairs(pairs)}")


def _pairs(pairs: Sequence[tuple[str, str]]) -> str:
    """List links, and those from one server together. A link in both directions is listed once."""
    ends: dict[str, list[str]] = {}
    for src, dst in pairs:
        if src == dst:
            ends["all →"] = [*ends.get("all →", ()), dst]
        elif (dst, src) not in pairs or src <= dst:
            ends.setdefault(f"{src} {'↔' if (dst, src) in pairs else '→'}", []).append(dst)
    return "; ".join(f"{src} {' '.join(to)}" for src, to in ends.items())


def _logs(events: Sequence[Event]) -> Iterator[Line]:
    """Yield the log lines of the servers. The last line of each server that still runs weighs more."""
    crashed = {(event.src, event.t) for event in events if event.kind == "crash"}
    errors: dict[str, float] = {}  # the failure's message has the last words of a server that has crashed
    for event in events:
        if event.kind == "log" and ERROR.match(event.text) and any(src == event.src for src, _ in crashed):
            errors[event.src] = event.t
    ended = {event.src: event.kind != "start" for event in events if event.kind in ("start", "kill", "crash")}
    logs = [event for event in events if event.kind == "log" and (event.src, event.t) not in crashed]
    logs = [event for event in logs if event.t < errors.get(event.src, math.inf)]
    last = {event.src: event for event in logs if not ended.get(event.src)}
    for event in logs:
        yield Line(event.t, 4 if last.get(event.src) is event else 2, f"{event.src} writes: {event.text}")


def _answer(events: Sequence[Event], answer: Event) -> str:
    """Describe the event that shows the failure."""
    if answer.kind == "crash":
        return f"{answer.src} ends by itself: {answer.text}"
    call = next(each for each in events if each.kind == "call" and each.id == answer.id)
    given = "an answer" if answer.body is None else _cut(said(answer.body), MOST_SAID)
    server = _server(events, answer)
    asked = said(list(call.body.values()), call.method.capitalize())
    return f"{answer.src} gets {given}{f' from {server}' if server else ''} for {asked}"


def _chosen(lines: Sequence[Line], room: int) -> list[Line]:
    """Choose the most important lines, and the last ones of those that are equally important."""
    chosen: list[Line] = []
    for line in sorted(lines, key=lambda line: (line.weight, line.time), reverse=True):
        room -= len(_rows(line))
        if room < 0:
            break
        chosen.append(line)
    return sorted(chosen, key=lambda line: (line.time, line.weight))
