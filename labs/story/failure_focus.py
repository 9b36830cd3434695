"""Find the subject of a failure in its trace: the failing operation, the values in dispute, and the moment."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from common.protocol import shard_of
from labs.story.abbreviate_messages import parts_of
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS
from labs.story.relevance import configurations, disputed_values_in, numbers_named
from labs.story.subject_from_message import guess_subject
from labs.support.text import first_difference
from labs.traces.event_text import content
from labs.traces.events import HARNESS, TIME_RESOLUTION, Event, RunVerdict, Subject, Symptom


class Focus(NamedTuple):
    """A failure, with the indexes of its events."""

    subject: Subject
    """The subject, completed from the trace. If it has a key, each of its values is what one operation wrote."""
    end: int
    """The event that shows the failure: a wrong answer, the end of a server, or else the verdict."""
    asked: int | None = None
    """The beginning of the failing operation: the `call` of a clerk, or a `request` of the test."""
    is_hang: bool = False
    """Whether the test has failed because an answer, or something else that it waited for, did not come."""
    compared: tuple[int, ...] = ()
    """The beginnings of the other operations and requests whose answers the failing one contradicts."""
    halted: str = ""
    """The server that has crashed, or is in an endless loop."""


def focus_of(events: Sequence[Event]) -> Focus:
    """Return the focus of a failed run. The last event is its verdict."""
    last = len(events) - 1
    verdict = verdict_in(events[last])
    subject = replace(verdict.subject, rules=())
    if subject == Subject(values=subject.values):  # the test has stated nothing, or only values
        subject = guess_subject(events[last], events)
        subject = replace(subject, values=verdict.subject.values or subject.values)
    crash = _crash(events, subject) if verdict.symptom in ("stop", "") else None
    if crash is not None:
        return _halted(events, events[crash].src, crash)
    if subject.is_busy:
        return _halted(events, subject.servers[0], last)
    stated = _stated(events, verdict)
    asked = stated[0] if stated else _operation(events, verdict, subject)
    answer = None if asked is None else _answers(events).get((events[asked].kind, events[asked].id))
    is_hang = verdict.symptom == "hang" or (not verdict.symptom and answer is None)
    end = last if is_hang or answer is None or _is_an_old_change(events, subject, asked) else answer
    if asked is not None:
        subject = _with_operation(subject, events[asked])
    if subject.key:
        written = [value for at in sorted(stated) if (value := written_by(events[at], subject.key)) is not None]
        written += _between_reads(events, stated, subject.key)
        values = tuple(dict.fromkeys(written)) or _disputed(events[: end + 1], subject, asked, is_hang)
        subject = replace(subject, values=values)
    if subject.key and subject.shard is None:
        subject = replace(subject, shard=_shard(events, subject.key))
    if max(stated, default=0) > end:
        end = last
    compared = {*stated, *_writes_of(events[: end + 1], subject, stated)}
    return Focus(subject, end, asked, is_hang, tuple(sorted(at for at in compared if at != asked)))


def _halted(events: Sequence[Event], server: str, end: int) -> Focus:
    """Return the focus of a crash or a loop. If several operations wait, it is not known which one has led there."""
    waiting = tuple(_still_waiting(events[:end]))
    own = tuple(at for at in waiting if events[at].src == server)  # the "server" may be a clerk
    return Focus(Subject(servers=(server,)), end, compared=waiting if len(waiting) == 1 else own, halted=server)


def _stated(events: Sequence[Event], verdict: RunVerdict) -> list[int]:
    """Return the beginnings of the operations and requests that the check has compared, the wrong one first."""
    wanted = [("call", number) for number in verdict.subject.operations or verdict.proof]
    wanted += [("request", number) for number in verdict.subject.requests]
    indexes = {(str(event.kind), event.id): at for at, event in enumerate(events) if (event.kind, event.id) in wanted}
    return [indexes[each] for each in wanted if each in indexes]


def _between_reads(events: Sequence[Event], stated: Sequence[int], key: str) -> list[str]:
    """If a check has compared two Gets, return the first appended value that the wrong one lacks."""
    results = {event.id: event.body for event in events if event.kind == "answer" and isinstance(event.body, str)}
    reads = [results[events[at].id] for at in stated if events[at].method == "get" and events[at].id in results]
    if len(reads) < 2:
        return []
    appended = [value for event in events if event.method == "append" and (value := written_by(event, key))]
    return [value for value in _differences(reads[0], reads[1], appended) if value not in reads[0]]


def _writes_of(events: Sequence[Event], subject: Subject, stated: Sequence[int]) -> list[int]:
    """Return the operation that wrote each value in dispute: one that the check has named, or else the last."""
    writes = {written_by(events[at], subject.key): at for at in (*range(len(events)), *stated)}
    return [writes[value] for value in subject.values if value in writes]


def _is_an_old_change(events: Sequence[Event], subject: Subject, asked: int | None) -> bool:
    """Whether the failure is about an earlier request, such as a Join, whose reply was right but whose effect was not.

    The reply to such a request contains no data, so it cannot show the failure.
    """
    if asked is None or events[asked].kind == "call" or (subject.sent is None and not subject.requests):
        return False
    replies = (each for each in events[asked:] if (each.kind, each.id) == ("reply", events[asked].id))
    return not any(parts_of(content(reply)) for reply in replies)


def verdict_in(event: Event) -> RunVerdict:
    """Return the body of the last event of a failed run."""
    try:
        return msgspec.convert(event.body, RunVerdict)
    except msgspec.ValidationError:
        return RunVerdict("failed")


def _crash(events: Sequence[Event], subject: Subject) -> int | None:
    """Return the index of the last crash of a server that the subject names, or None."""
    crashes = [at for at, event in enumerate(events) if event.kind == "crash" and event.src in subject.servers]
    return crashes[-1] if crashes else None


def _operation(events: Sequence[Event], verdict: RunVerdict, subject: Subject) -> int | None:
    """Return the index at which the failing operation begins, or None if that is not known.

    If a hang names only servers, or nothing, the failing operation is the oldest one that still waits.
    """
    if subject.asked:
        return _asked(events, subject, verdict.symptom)
    if verdict.symptom == "hang" and subject == Subject(servers=subject.servers):
        return next(_still_waiting(events), None)
    return None


def _asked(events: Sequence[Event], subject: Subject, symptom: Symptom) -> int | None:
    """Return the index of the operation or request that a subject names, or None if there is none.

    If several fit, choose the newest that still waits, unless the failure is a wrong answer. Otherwise choose the one
    that was answered last.
    """
    candidates = [at for at, event in enumerate(events) if _is_asked(event, subject)]
    if subject.sent is not None:
        since_sent = [at for at in candidates if events[at].t >= subject.sent - TIME_RESOLUTION]
        return since_sent[0] if since_sent else None
    if subject.request:
        with_disputed_value = [at for at in candidates if disputed_values_in(events[at], subject)]
        candidates = with_disputed_value or candidates
    unanswered = set(_still_waiting(events))
    waiting = [at for at in candidates if at in unanswered and events[at].t < events[-1].t - LATE_THRESHOLD_SECONDS]
    if waiting and symptom != "wrong":
        return waiting[-1]
    answers = _answers(events)
    answered_at = {at: answers.get((events[at].kind, events[at].id), -1) for at in candidates}
    return max(candidates, key=lambda at: (answered_at[at], at), default=None)


def _is_asked(event: Event, subject: Subject) -> bool:
    """Whether an event begins an operation of a clerk, or a request of the test, that fits the subject."""
    if event.kind == "call":
        # The empty string lets a subject without a key fit every operation.
        keys = "", event.body["key"], *event.body.get("reads", ()), *event.body.get("writes", ())
        return not subject.request and event.src == subject.asked and subject.key in keys
    if (event.kind, event.src, event.dst, event.method) != ("request", HARNESS, subject.asked, subject.request):
        return False
    instances = numbers_named(content(event), "instance")
    return subject.instance is None or not instances or subject.instance in instances


def _answers(events: Sequence[Event]) -> dict[tuple[str, int], int]:
    """Return the index of each answer. The key is the kind and the id of the event that is answered."""
    beginnings = {"answer": "call", "return": "request"}
    return {(beginnings[event.kind], event.id): at for at, event in enumerate(events) if event.kind in beginnings}


def _still_waiting(events: Sequence[Event]) -> Iterator[int]:
    """Yield the indexes of the clerks' operations and the test's requests that have not ended, oldest first.

    Leave out those whose clerk or server was killed afterwards.
    """
    ended = _answers(events).keys() | {("request", event.id) for event in events if event.kind == "fail"}
    killed = {event.src: at for at, event in enumerate(events) if event.kind == "kill"}
    for at, event in enumerate(events):
        is_of_test = event.kind == "call" or (event.kind == "request" and event.src == HARNESS)
        if not is_of_test or (event.kind, event.id) in ended:
            continue
        asked = event.dst or event.src  # the server of a request, or the clerk of an operation
        if killed.get(asked, -1) < at:
            yield at


def _with_operation(subject: Subject, asked: Event) -> Subject:
    """Complete the subject with the server, key, numbers and values of the failing operation."""
    if asked.kind == "call":
        return replace(subject, asked=asked.src, key=subject.key or asked.body["key"])
    subject = replace(subject, asked=asked.dst, request=asked.method)
    fields = parts_of(content(asked))
    if not subject.key and isinstance(fields.get("key"), str):
        subject = replace(subject, key=fields["key"])
    for name in ("instance", "shard"):
        if getattr(subject, name) is None:
            number = min(numbers_named(content(asked), name), default=None)
            subject = replace(subject, **{name: number})
    texts = tuple(value for value in fields.values() if isinstance(value, str) and value)
    return replace(subject, values=texts) if len(fields) == 1 and not subject.values else subject


def _disputed(events: Sequence[Event], subject: Subject, asked: int | None, is_hang: bool) -> tuple[str, ...]:
    """Return the values that the failure is about, among those that were written to the subject's key.

    These are the values that the failure names. If it names none, or only the stale value that a Get has returned, add
    the last value that was written up to the failing operation. In a hang, add the value that the waiting operation
    writes instead.
    """
    writes: dict[int, str] = {}
    for at, event in enumerate(events):
        value = written_by(event, subject.key)
        if value is not None:
            writes[at] = value
    written = list(dict.fromkeys(writes.values()))
    disputed = [value for value in written if value in subject.values]
    if len(subject.values) == 2 and len(disputed) != 2:  # the two texts may consist of several appended values
        one, other = subject.values
        disputed = _differences(one, other, written) or disputed
    if is_hang:
        if asked in writes:
            disputed.append(writes[asked])
    elif not disputed or (events[-1].kind == "answer" and disputed == [events[-1].body]):
        earlier = [value for at, value in writes.items() if asked is None or at <= asked]
        disputed += earlier[-1:]
    return tuple(dict.fromkeys(disputed))


def written_by(event: Event, key: str) -> str | None:
    """Return the value that an operation writes to a key. None for any other event."""
    if event.kind != "call" or event.method == "swap":
        return None
    value: str | None = event.body.get("value") if event.body["key"] == key else None
    writes: dict[str, str] = event.body.get("writes", {})
    return writes.get(key, value)


def _differences(one: str, other: str, written: Sequence[str]) -> list[str]:
    """Return the written values at the first place where two texts differ.

    If one of these values is extra or missing in a text, and not just at another place, return only such values.
    """
    place = first_difference(one, other)
    at_place = _value_at(one, place, written), _value_at(other, place, written)
    values = [value for value in at_place if value]
    extra_or_missing = [value for value in values if one.count(value) != other.count(value)]
    return extra_or_missing or values


def _value_at(text: str, place: int, written: Sequence[str]) -> str:
    """Return the written value that covers position `place` of a text of appended values, or "" if none does."""
    if text in written:
        return text if place < len(text) else ""
    for start in range(place, -1, -1):
        covering = [value for value in written if text.startswith(value, start) and start + len(value) > place]
        if covering:
            return min(covering, key=len)
    return ""


def _shard(events: Sequence[Event], key: str) -> int | None:
    """Return the shard of a key, or None if the test has received no configuration that shows the number of shards."""
    for event in events:
        if event.kind == "reply" and event.src == HARNESS:
            for _, owners in configurations(content(event)):
                return shard_of(key, len(owners))
    return None
