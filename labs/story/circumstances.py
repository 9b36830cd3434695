"""The lines of a story that are not messages: faults, log lines, roles, silence, and the failure itself."""

import math
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from labs.course.tracebacks import ERROR
from labs.story.exchanges import TOGETHER
from labs.story.lines import Line
from labs.story.shortening import shortened
from labs.story.subject import Subject
from labs.traces.events import Event
from labs.traces.recorder import LEFT_OUT
from labs.traces.tables import Role
from labs.traces.wording import content, is_below, said, scalars

SHORT: Final = 0.1
"""Servers that are paused for fewer seconds than this are left out, and such brief changes of links weigh less."""
SILENCE: Final = 5.0
"""If the servers send nothing new for this many seconds before the end, the story says so."""
FEW_LATE_LOCKS: Final = 3
"""A run of servers in Go has hundreds of late Locks. They are only told if shrinking has left at most this many."""
_FAULTS: Final = {"kill": "is killed", "start": "starts again"}


def circumstances(events: Sequence[Event], subject: Subject, end: float) -> list[list[Line]]:
    """Return the lines that may be told, in a list for each topic."""
    absent = _silence(events, end) if subject.answer is None else _missing(events, subject)
    return [[*absent], _notes(events), [*_faults(events)], [*_links(events, subject)], [*_logs(events)]]


def _notes(events: Sequence[Event]) -> list[Line]:
    notes = [each for each in events if each.kind == "note" and LEFT_OUT not in each.text]
    if sum(bool(each.src) for each in notes) > FEW_LATE_LOCKS:
        notes = [each for each in notes if not each.src]
    return [Line(each.t, 10, each.text) for each in notes]


def roles(events: Sequence[Event], taken: Iterable[Role]) -> list[Line]:
    """Return a line for each role that the lab's table gives to servers, before a request that shows it."""
    servers = servers_of(events)
    logged = {(event.src, event.t) for event in events if event.kind == "log"}
    waves: dict[tuple[float, str, str], set[str]] = {}
    began: dict[str, float] = {}
    for role in taken:
        event = events[role.event]
        time = math.nextafter(event.t, 0 if event.kind == "request" else math.inf)
        if role.text and role.server in servers and (role.server, event.t) not in logged:
            if time > began.get(role.text, -math.inf) + TOGETHER:
                began[role.text] = time
            waves.setdefault((began[role.text], role.kind, role.text), set()).add(role.server)
    return [
        Line(time, 7 if kind == "leads" else 3.5, f"{' '.join(sorted(names))}: now {text}")
        for (time, kind, text), names in waves.items()
    ]


def last_line(events: Sequence[Event], subject: Subject, end: float) -> Line:
    """Describe the event that shows the failure."""
    answer, waiting = subject.answer, subject.waiting
    if waiting is not None:
        text = f"the test fails; {waiting.src} has waited for {_operation(waiting)} since {waiting.t:.4f} s"
    elif answer is None:
        text = "the test fails"
    elif answer.kind == "crash":
        text = f"{answer.src} ends by itself: {answer.text}"
    else:
        call = next(each for each in events if each.kind == "call" and each.id == answer.id)
        given = "an answer" if answer.body is None else shortened(answer.body, 0)
        server = answering_server(events, answer)
        text = f"{answer.src} gets {given}{f' from {server}' if server else ''} for {_operation(call)}"
    return Line(end, math.inf, text)


def _operation(call: Event) -> str:
    return f"{call.method.capitalize()}({', '.join(shortened(each, 0) for each in call.body.values())})"


def _silence(events: Sequence[Event], end: float) -> Iterator[Line]:
    """If the servers stopped sending each other some kinds of requests long before the end, say which."""
    if _is_cut(events):
        return
    servers = servers_of(events)
    killed = {event.src: event.kind == "kill" for event in events if event.kind in ("start", "kill")}
    latest = {each.method: each for each in events if each.kind == "request" and {each.src, each.dst} <= servers}
    last = {method: event.t for method, event in latest.items() if not killed[event.src]}
    stopped = {method: time for method, time in last.items() if time <= end - SILENCE}
    if stopped:
        own = [method for method in stopped if not is_below(latest[method])] or stopped
        what = f"no {' and no '.join(own)}" if len(stopped) < len(last) else "nothing"
        yield Line(
            math.nextafter(max(stopped.values()), end),
            10,
            f"after this, the servers send each other {what}, until {end:.1f} s",
        )


def _missing(events: Sequence[Event], subject: Subject) -> Iterator[Line]:
    """Say which earlier values never reached the server that gave the wrong answer."""
    answer = subject.answer
    if answer is None or answer.kind == "crash" or not (server := answering_server(events, answer)):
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


def answering_server(events: Sequence[Event], answer: Event) -> str:
    """Return the server that sent the last reply to the client before this answer. Return "" if there is none."""
    return next((event.dst for event in reversed(events) if event.kind == "return" and event.src == answer.src), "")


def servers_of(events: Iterable[Event]) -> set[str]:
    return {event.src for event in events if event.kind == "start" and not event.text.endswith("clerk")}


def _faults(events: Sequence[Event]) -> Iterator[Line]:
    """Yield what the test did to the servers and their disks."""
    servers = servers_of(events)
    kills, starts = ({(each.src, each.t) for each in events if each.kind == kind} for kind in _FAULTS)
    restarts = kills & starts
    started: set[str] = set()
    paused: dict[str, float] = {}
    for event in events:
        if event.kind in _FAULTS and event.src in (started if event.kind == "start" else servers):
            if (event.src, event.t) not in restarts:
                yield Line(event.t, 8.5, f"{event.src} {_FAULTS[event.kind]}")
            elif event.kind == "start":
                yield Line(event.t, 8.5, f"{event.src} is killed and starts again")
            paused.pop(event.src, None)
        elif event.kind == "pause":
            paused[event.src] = event.t
        elif event.kind == "resume" and event.t - (since := paused.pop(event.src, event.t)) >= SHORT:
            yield Line(since, 8, f"{event.src} is paused until {event.t:.4f} s")
        elif event.kind == "disk fault":
            yield Line(event.t, 8, f"the disk of {event.src}: {event.text}")
        if event.kind == "start":
            started.add(event.src)
    yield from (Line(since, 8, f"{server} is paused") for server, since in paused.items())


def _links(events: Sequence[Event], subject: Subject) -> Iterator[Line]:
    """Yield the changes of the links between servers, and of those of a waiting client.

    A new partition may cut a link and restore it at once. Only the outcome is told.
    """
    servers = servers_of(events)
    callers = servers | {subject.waiting.src} if subject.waiting else servers
    batches: list[list[Event]] = []
    latest = -math.inf
    for event in events:
        if event.kind in ("cut", "join") and event.src in callers and event.dst in servers:
            if event.t > latest + TOGETHER:  # real links change one after the other
                batches.append([])
            batches[-1].append(event)
            latest = event.t
        elif event.kind == "request" and event.t <= latest + TOGETHER and _uses(event, batches[-1]):
            latest = -math.inf
    state: dict[tuple[str, str], str] = {}
    for batch, until in zip(batches, [*(batch[0].t for batch in batches[1:]), math.inf], strict=False):
        before = {(each.src, each.dst): "cut" if each.kind == "join" else "join" for each in reversed(batch)} | state
        after = {(each.src, each.dst): each.kind for each in batch}
        state.update(after)
        changes = [
            f"links {word}: {_pairs(pairs)}"
            for kind, word in (("cut", "cut"), ("join", "restored"))
            if (pairs := sorted(pair for pair in after if after[pair] == kind != before[pair]))
        ]
        if changes:
            yield Line(batch[0].t, 7.5 if until >= batch[0].t + SHORT else 4, "; ".join(changes))


def _uses(request: Event, changes: Iterable[Event]) -> bool:
    return any((each.src, each.dst) == (request.src, request.dst) for each in changes)


def _pairs(pairs: Sequence[tuple[str, str]]) -> str:
    """List links, and those with the same ends together. A link in both directions is listed once."""
    ends: dict[tuple[str, str], list[str]] = {}
    for src, dst in pairs:
        if src == dst:
            ends.setdefault(("all", "→"), []).append(dst)
        elif (dst, src) not in pairs or src <= dst:
            ends.setdefault((src, "↔" if (dst, src) in pairs else "→"), []).append(dst)
    sources: dict[str, list[str]] = {}
    for (src, arrow), to in ends.items():
        sources.setdefault(f"{arrow} {' '.join(to)}", []).append(src)
    return "; ".join(f"{' '.join(names)} {to}" for to, names in sources.items())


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
        yield Line(event.t, 5.5 if last.get(event.src) is event else 3.5, f"{event.src} writes: {event.text}")
