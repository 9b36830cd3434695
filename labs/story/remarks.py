"""The lines of a story that are neither messages nor faults: roles, logs, what did not happen, and the failure."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any, Final

from labs.course.tracebacks import ERROR
from labs.story.exchanges import TOGETHER
from labs.story.focus import Focus, written_by
from labs.story.groups import listed
from labs.story.lines import Line
from labs.story.shortening import LONGEST_TEXT, shortened
from labs.story.topics import Topic, configurations
from labs.traces.events import GO_ON, HARNESS, Event, Subject
from labs.traces.recorder import LEFT_OUT
from labs.traces.tables import Role
from labs.traces.wording import NamedMessage, content, is_below, said, scalars

SILENCE: Final = 5.0
"""If the servers send nothing for this many seconds before the end, the story says so."""
LONGEST_RESULT: Final = 60


def last_line(events: Sequence[Event], focus: Focus, server: str) -> Line:
    """Describe the event that shows the failure. `server` has given the wrong answer, if that is known."""
    end, client = events[focus.end], focus.subject.asked
    line = Line(end.t, "the test fails", kind="failure", event=focus.end)
    if end.kind == "crash":
        return line._replace(text=f"{end.src} ends by itself: {end.text}", dst=(end.src,))
    if focus.asked is None:
        return line
    asked = events[focus.asked]
    what = operation_text(asked)
    if end.kind == "verdict":
        calls = (asked.id,) if asked.kind == "request" else ()
        return line._replace(text=_waiting(events, focus.asked, what), calls=calls, dst=(client,))
    result = _result(events, focus.asked, focus.end, focus.subject.key)
    if asked.kind == "call" and server:
        text = f"{client} gets {result} from {server} for {what}"
        return line._replace(text=text, src=server, dst=(client,), label=f"{what} gives {result}")
    if asked.kind == "call":
        return line._replace(text=f"{client} gets {result} for {what}", dst=(client,))
    text = f"{client} answers the test's {what} with {result}"
    return line._replace(text=text, calls=(asked.id,), src=client, dst=(HARNESS,), label=f"{what} gives {result}")


def _waiting(events: Sequence[Event], index: int, what: str) -> str:
    asked = events[index]
    if asked.kind == "call":
        if any((each.kind, each.id) == ("answer", asked.id) for each in events[index:]):
            return f"the test fails; the last operation of {asked.src} was {what}"
        return f"the test fails; {asked.src} has waited for {what} since {asked.t:.4f} s"
    if any((each.kind, each.id) == ("reply", asked.id) for each in events[index:]):
        return f"the test fails; {asked.dst} had answered {what} with {_result(events, index, len(events) - 1)}"
    return f"the test fails; {asked.dst} has not answered its {what} of {asked.t:.4f} s"


def _result(events: Sequence[Event], asked: int, end: int, key: str = "") -> str:
    if events[end].kind == "answer":
        return "an answer" if events[end].body is None else shortened(events[end].body, LONGEST_TEXT, [said(key)])
    replies = (each for each in events[asked : end + 1] if (each.kind, each.id) == ("reply", events[asked].id))
    reply = next(replies, None)
    if reply is None:
        return "a reply"
    return f"a refusal: {reply.text}" if reply.text else shortened(content(reply), LONGEST_RESULT)


def operation_text(asked: Event) -> str:
    """Write an operation of a clerk, or a request of the test."""
    if asked.kind == "call" and asked.method == "txn":
        parts = [f"{name} {shortened(value, LONGEST_RESULT)}" for name, value in asked.body.items() if name != "key"]
        return f"Txn({', '.join(parts)})"
    if asked.kind == "call":
        return f"{asked.method.capitalize()}({', '.join(shortened(each, 0) for each in asked.body.values())})"
    request = content(asked)
    return shortened(request, LONGEST_RESULT) if isinstance(request, NamedMessage) else said(request, asked.method)


def writes(events: Sequence[Event], subject: Subject) -> Iterator[Line]:
    """Yield the operations that wrote a value in dispute. They are for traces that lack the clerks' messages."""
    answers = {event.id: event.t for event in events if event.kind == "answer"}
    for index, event in enumerate(events):
        if written_by(event, subject.key) in subject.values:
            end = f"answered at {answers[event.id]:.4f} s" if event.id in answers else "not answered"
            text = f"{event.src}: {operation_text(event)}, {end}"
            yield Line(event.t, text, kind="operation", event=index, dst=(event.src,))


def roles(events: Sequence[Event], taken: Iterable[Role]) -> list[Line]:
    """Return a line for each label that the lab's table gives to servers. Equal ones at one time share a line."""
    lines: list[Line] = []
    for role in taken:
        time = events[role.event].t
        names: tuple[str, ...] = (role.server,)
        if lines and lines[-1].label == role.text and time <= lines[-1].time + TOGETHER:
            names = (*lines.pop().dst, role.server)
        elif lines and lines[-1].dst == names and time == lines[-1].time:
            lines.pop()  # this label has held for no time
        lines.append(Line(time, f"{listed(names)}: {role.text}", event=role.event, dst=names, label=role.text))
    return lines


def owners(events: Sequence[Event], shard: int, servers: Collection[str]) -> list[Line]:
    """Return a line for each configuration that gives this shard to another group, where a message first shows it.

    If these servers are stuck in an old configuration, the later ones have not concerned them. Only the last is told.
    """
    first: dict[int, tuple[int, int]] = {}
    in_body: dict[int, list[tuple[int, list[int]]]] = {}
    seen = 0
    for index, event in enumerate(events):
        if event.kind in ("request", "reply"):
            body = content(event)
            if id(body) not in in_body:  # equal bodies are one object
                in_body[id(body)] = [(number, groups) for number, groups in configurations(body) if shard < len(groups)]
            for number, groups in in_body[id(body)]:
                first.setdefault(number, (index, groups[shard]))
                seen = max(seen, number) if event.src in servers or event.dst in servers else seen
    lines = _changes_of_owner(events, shard, first)
    return [line for number, line in lines if number <= seen or not seen or line is lines[-1][1]]


def _changes_of_owner(events: Sequence[Event], shard: int, first: dict[int, tuple[int, int]]) -> list[tuple[int, Line]]:
    """Return the lines with their configurations. `first` has the first event and the owner of each."""
    lines = []
    owner = earlier_owner = shown = 0
    for number, (index, group) in sorted(first.items()):
        if group != owner:
            earlier_owner, owner = owner, group
        is_outdated = any(later > number and at < index for later, (at, _) in first.items())
        if owner != shown and not is_outdated:
            text = f"configuration {number} gives shard {shard} to {f'group {owner}' if owner else 'no group'}"
            text += f"; {earlier_owner} had it" if earlier_owner else ""
            lines.append((number, Line(events[index].t, text, event=index)))
            shown = owner
    return lines


def logs(events: Sequence[Event], servers: Collection[str]) -> Iterator[Line]:
    """Yield what these servers wrote. The failure's message already has the error of a server that has crashed."""
    crashes = {event.src: event.t for event in events if event.kind == "crash"}
    errors = {
        each.src: each.t for each in events if each.kind == "log" and each.src in crashes and ERROR.match(each.text)
    }
    for index, event in enumerate(events):
        is_last_word = event.src in crashes and event.t >= errors.get(event.src, crashes[event.src])
        if event.kind == "log" and event.src in servers and event.text.strip() and not is_last_word:
            yield Line(event.t, f"{event.src} writes: {event.text}", event=index, dst=(event.src,))


def topic_of_log(text: str, subject: Subject) -> Topic:
    """Return what a line of a log is about."""
    if any(f"{quote}{value}{quote}" in text for value in (subject.key, *subject.values) if value for quote in "\"'"):
        return "value"
    for words, wanted in (("shard", subject.shard), ("instance|seq|slot", subject.instance)):
        numbers = re.findall(rf"\b(?:{words})[ =:]+(\d+)", text, re.IGNORECASE)
        if numbers and wanted is not None:
            return "number" if str(wanted) in numbers else "other"
    return "neither"


def notes(events: Sequence[Event]) -> Iterator[Line]:
    """Yield the end of an episode's fault, and the gap in a trace that is too long."""
    for index, event in enumerate(events):
        if event.kind == "note" and (event.text == GO_ON or LEFT_OUT in event.text):
            yield Line(event.t, event.text, kind="fault" if event.text == GO_ON else "note", event=index)


def is_cut(events: Iterable[Event]) -> bool:
    """Whether events were left out of the trace, because the run was long."""
    return any(event.kind == "note" and LEFT_OUT in event.text for event in events)


def silence(events: Sequence[Event], servers: Collection[str]) -> Iterator[Line]:
    """If these servers stopped sending each other some kinds of requests long before the end, say which.

    The trace must have all messages.
    """
    end, last = events[-1].t, {}
    for index, event in enumerate(events):
        if event.kind == "request" and event.src in servers and event.dst in servers:
            last[event.method] = index
    stopped = {method: index for method, index in last.items() if events[index].t <= end - SILENCE}
    own = [method for method, index in stopped.items() if not is_below(events[index])]
    newest = max((events[stopped[method]].t for method in own), default=0.0)
    own = [method for method in own if events[stopped[method]].t >= newest - 1]  # others have ended for other reasons
    if own or (stopped and stopped == last):
        index = max(stopped.values()) if stopped == last else max(stopped[method] for method in own)
        what = "nothing" if stopped == last else f"no {' and no '.join(own)}"
        text = f"from here to {end:.1f} s, {listed(sorted(servers))} send each other {what}"
        yield Line(events[index].t, text, event=index)


def missing(events: Sequence[Event], focus: Focus, server: str) -> Iterator[Line]:
    """Say which answered writes never reached the server that gave the wrong answer.

    The trace must have all messages.
    """
    sent = {(event.kind, event.id): content(event) for event in events if event.kind in ("request", "reply")}
    received = [sent.get(("request", event.id)) for event in events if event.kind == "arrive" and event.dst == server]
    received += [sent.get(("reply", event.id)) for event in events if event.kind == "return" and event.src == server]
    if not focus.subject.key or "…" in said(received):  # the part of a message that was cut may have the value
        return
    names = {event.src for event in events if event.kind == "start"}
    answered = {event.id for event in events[: focus.asked] if event.kind == "answer"}
    written = [written_by(event, focus.subject.key) for event in events if event.id in answered]
    for value in focus.subject.values:
        if value in written and not any(_may_have(body, value, focus.subject.key, names) for body in received):
            text = f"until now, no message with {shortened(value, 0)} has reached {server}"
            yield Line(events[-1].t, text, event=focus.end, dst=(server,))


def _may_have(body: Any, value: str, key: str, names: set[str]) -> bool:
    """Whether a value may be in a message: in a text that is not just the key or a longer name, or in encoded data."""
    texts = [(field, text) for field, text in scalars(body) if isinstance(text, str)]
    if any(value.encode().hex() in text for field, text in texts if field == "hex"):
        return True
    if any(value == field != key for field, _ in scalars(body)):
        return True
    found = [field for field, text in texts if text == value or (value in text and text not in (*names, key))]
    needed = 2 if value == key else 1
    return len(found) + found.count(key) >= needed
