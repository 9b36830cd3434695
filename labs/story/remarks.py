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
from labs.traces.events import HARNESS, MESSAGES_GO_ON, Event, Subject
from labs.traces.recorder import LEFT_OUT
from labs.traces.tables import Role
from labs.traces.wording import NamedMessage, content, format_value, is_below, scalars

SILENCE: Final = 5.0
"""If the servers send nothing for this many seconds before the end, the story says so."""
SAME_SILENCE: Final = 1
"""If servers stop sending several methods, a line names only those that stop within this many seconds of the last."""
LONGEST_RESULT: Final = 60


def last_line(events: Sequence[Event], focus: Focus, server: str) -> Line:
    """Describe the event that shows the failure. `server` gave the wrong answer; it is empty if that is not known."""
    end, client = events[focus.end], focus.subject.asked
    line = Line(end.t, "the test fails", kind="failure", event=focus.end)
    if end.kind == "crash":
        return line._replace(text=f"{end.src} ends by itself: {end.text}", dst=(end.src,))
    if focus.asked is None:
        return line
    asked = events[focus.asked]
    operation = operation_text(asked)
    if end.kind == "verdict":
        calls = (asked.id,) if asked.kind == "request" else ()
        return line._replace(text=_waiting(events, focus.asked, operation), calls=calls, dst=(client,))
    result = _result(events, focus.asked, focus.end, focus.subject.key)
    if asked.kind == "call" and server:
        text = f"{client} gets {result} from {server} for {operation}"
        return line._replace(text=text, src=server, dst=(client,), label=f"{operation} gives {result}")
    if asked.kind == "call":
        return line._replace(text=f"{client} gets {result} for {operation}", dst=(client,))
    text = f"{client} answers the test's {operation} with {result}"
    return line._replace(text=text, calls=(asked.id,), src=client, dst=(HARNESS,), label=f"{operation} gives {result}")


def _waiting(events: Sequence[Event], index: int, operation: str) -> str:
    """Return the last line's text if the verdict ends the story. The failing operation begins at `index`."""
    asked = events[index]
    if asked.kind == "call":
        if any((each.kind, each.id) == ("answer", asked.id) for each in events[index:]):
            return f"the test fails; the last operation of {asked.src} was {operation}"
        return f"the test fails; {asked.src} has waited for {operation} since {asked.t:.4f} s"
    if any((each.kind, each.id) == ("reply", asked.id) for each in events[index:]):
        return f"the test fails; {asked.dst} had answered {operation} with {_result(events, index, len(events) - 1)}"
    return f"the test fails; {asked.dst} has not answered its {operation} of {asked.t:.4f} s"


def _result(events: Sequence[Event], asked: int, end: int, key: str = "") -> str:
    """Describe the answer to the operation or request at index `asked`. Look no further than index `end`."""
    if events[end].kind == "answer":
        return (
            "an answer" if events[end].body is None else shortened(events[end].body, LONGEST_TEXT, [format_value(key)])
        )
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
    return (
        shortened(request, LONGEST_RESULT) if isinstance(request, NamedMessage) else format_value(request, asked.method)
    )


def writes(events: Sequence[Event], subject: Subject) -> Iterator[Line]:
    """Yield a line for each operation that wrote a value in dispute, for traces that lack a clerk's messages."""
    answers = {event.id: event.t for event in events if event.kind == "answer"}
    for index, event in enumerate(events):
        if written_by(event, subject.key) in subject.values:
            end = f"answered at {answers[event.id]:.4f} s" if event.id in answers else "not answered"
            text = f"{event.src}: {operation_text(event)}, {end}"
            yield Line(event.t, text, kind="operation", event=index, dst=(event.src,))


def roles(events: Sequence[Event], taken: Iterable[Role]) -> list[Line]:
    """Return a line for each role that a server has taken according to the lab's state table, such as primary.

    Servers that take the same role at the same time share a line.
    """
    lines: list[Line] = []
    for role in taken:
        time = events[role.event].t
        names: tuple[str, ...] = (role.server,)
        if lines and lines[-1].label == role.text and time <= lines[-1].time + TOGETHER:
            names = (*lines.pop().dst, role.server)
        elif lines and lines[-1].dst == names and time == lines[-1].time:
            lines.pop()  # the server has lost its previous role in the instant in which it took it
        lines.append(Line(time, f"{listed(names)}: {role.text}", event=role.event, dst=names, label=role.text))
    return lines


def owners(events: Sequence[Event], shard: int, servers: Collection[str]) -> list[Line]:
    """Return a line for each configuration that gives this shard to another group.

    The line stands at the first message that contains the configuration.

    `servers` may be stuck in an old configuration. Then the later changes have not concerned them, and only the last of
    these changes gets a line.
    """
    first_seen: dict[int, tuple[int, int]] = {}
    configurations_by_body: dict[int, list[tuple[int, list[int]]]] = {}
    newest_at_servers = 0
    for index, event in enumerate(events):
        if event.kind not in ("request", "reply"):
            continue
        body = content(event)
        if id(body) not in configurations_by_body:  # equal bodies are one object, so search each only once
            configurations_by_body[id(body)] = [
                (number, groups) for number, groups in configurations(body) if shard < len(groups)
            ]
        for number, groups in configurations_by_body[id(body)]:
            first_seen.setdefault(number, (index, groups[shard]))
            if event.src in servers or event.dst in servers:
                newest_at_servers = max(newest_at_servers, number)
    changes = _changes_of_owner(events, shard, first_seen)
    if not newest_at_servers:
        return list(changes.values())
    return [line for number, line in changes.items() if number <= newest_at_servers or number == max(changes)]


def _changes_of_owner(events: Sequence[Event], shard: int, first_seen: dict[int, tuple[int, int]]) -> dict[int, Line]:
    """Return a line for each change of the shard's owner, by the number of the configuration.

    For each configuration, `first_seen` has the index of the first event that shows it, and the owner of the shard.
    """
    lines = {}
    owner = earlier_owner = shown_owner = 0
    for number, (index, group) in sorted(first_seen.items()):
        if group != owner:
            earlier_owner, owner = owner, group
        is_outdated = any(later > number and at < index for later, (at, _) in first_seen.items())
        if owner != shown_owner and not is_outdated:
            receiver = f"group {owner}" if owner else "no group"
            text = f"configuration {number} gives shard {shard} to {receiver}"
            if earlier_owner:
                text += f"; {earlier_owner} had it"
            lines[number] = Line(events[index].t, text, event=index)
            shown_owner = owner
    return lines


def logs(events: Sequence[Event], servers: Collection[str]) -> Iterator[Line]:
    """Yield a line for each log entry of these servers.

    Leave out the error of a server that has crashed, because the failure's message already contains it.
    """
    crashes = {event.src: event.t for event in events if event.kind == "crash"}
    error_begins = dict(crashes)
    for event in events:
        if event.kind == "log" and event.src in crashes and ERROR.match(event.text):
            error_begins[event.src] = event.t
    for index, event in enumerate(events):
        is_part_of_error = event.src in error_begins and event.t >= error_begins[event.src]
        if event.kind == "log" and event.src in servers and event.text.strip() and not is_part_of_error:
            yield Line(event.t, f"{event.src} writes: {event.text}", event=index, dst=(event.src,))


def topic_of_log(text: str, subject: Subject) -> Topic:
    """Return what a line of a log is about."""
    for value in (subject.key, *subject.values):
        if value and (f'"{value}"' in text or f"'{value}'" in text):
            return "value"
    for words_pattern, wanted in (("shard", subject.shard), ("instance|seq|slot", subject.instance)):
        numbers = re.findall(rf"\b(?:{words_pattern})[ =:]+(\d+)", text, re.IGNORECASE)
        if numbers and wanted is not None:
            return "number" if str(wanted) in numbers else "other"
    return "neither"


def notes(events: Sequence[Event]) -> Iterator[Line]:
    """Yield the notes that mark the end of an episode's fault, or the gap where a long trace lacks events."""
    for index, event in enumerate(events):
        if event.kind == "note" and (event.text == MESSAGES_GO_ON or LEFT_OUT in event.text):
            yield Line(event.t, event.text, kind="fault" if event.text == MESSAGES_GO_ON else "note", event=index)


def is_cut(events: Iterable[Event]) -> bool:
    """Whether events were left out of the trace, because the run was long."""
    return any(event.kind == "note" and LEFT_OUT in event.text for event in events)


def silence(events: Sequence[Event], servers: Collection[str]) -> Iterator[Line]:
    """If these servers stopped sending each other some kinds of requests long before the end, say which.

    The trace must have all messages.
    """
    end = events[-1].t
    last_sent: dict[str, int] = {}
    for index, event in enumerate(events):
        if event.kind == "request" and event.src in servers and event.dst in servers:
            last_sent[event.method] = index
    stopped = {method: index for method, index in last_sent.items() if events[index].t <= end - SILENCE}
    of_the_lab = {method: index for method, index in stopped.items() if not is_below(events[index])}
    if stopped and stopped == last_sent:
        index = max(stopped.values())
        not_sent = "nothing"
    elif of_the_lab:
        newest = max(events[index].t for index in of_the_lab.values())
        recent = {method: index for method, index in of_the_lab.items() if events[index].t >= newest - SAME_SILENCE}
        index = max(recent.values())
        not_sent = "no " + " and no ".join(recent)
    else:
        return
    text = f"from here to {end:.1f} s, {listed(sorted(servers))} send each other {not_sent}"
    yield Line(events[index].t, text, event=index)


def missing(events: Sequence[Event], focus: Focus, server: str) -> Iterator[Line]:
    """Say which answered writes never reached the server that gave the wrong answer.

    The trace must have all messages.
    """
    sent = {(event.kind, event.id): content(event) for event in events if event.kind in ("request", "reply")}
    received = [sent.get(("request", event.id)) for event in events if event.kind == "arrive" and event.dst == server]
    received += [sent.get(("reply", event.id)) for event in events if event.kind == "return" and event.src == server]
    if not focus.subject.key or "…" in format_value(received):  # the part of a message that was cut may have the value
        return
    names = {event.src for event in events if event.kind == "start"}
    answered = {event.id for event in events[: focus.asked] if event.kind == "answer"}
    written = [written_by(event, focus.subject.key) for event in events if event.id in answered]
    for value in focus.subject.values:
        if value in written and not any(_may_have(body, value, focus.subject.key, names) for body in received):
            text = f"until now, no message with {shortened(value, 0)} has reached {server}"
            yield Line(events[-1].t, text, event=focus.end, dst=(server,))


def _may_have(body: Any, value: str, key: str, names: set[str]) -> bool:
    """Whether the body of a message may contain this value, which was written to `key`.

    The value may be in encoded data, in the name of a field, or in a text. It does not count if it is only a part of
    the key, or of one of the `names` of servers and clerks.
    """
    texts = [(field, text) for field, text in scalars(body) if isinstance(text, str)]
    if any(value.encode().hex() in text for field, text in texts if field == "hex"):
        return True
    if value != key and any(field == value for field, _ in scalars(body)):
        return True
    fields = [field for field, text in texts if text == value or (value in text and text not in (*names, key))]
    if value == key:  # the text must then occur twice, or be stored under the key
        return len(fields) >= 2 or key in fields
    return bool(fields)
