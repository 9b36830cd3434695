"""Find the focus of a failure in its trace: the failing operation, the values in dispute, and the moment.

A check states what it knows about its subject, and the trace has the rest:

1. If a server has crashed or loops, the failure is about that server alone.
2. Otherwise the failing operation is the first one that the check has compared, or else `failing_operation` finds it.
   It gives the subject its key, shard or instance.
3. The story ends at the answer to that operation. In a hang, it ends at the verdict.
4. For a key, `disputed_values` finds the values to follow. The operations that wrote them count as compared, too.
"""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from common.protocol import shard_of
from labs.story.abbreviate_messages import parts_of
from labs.story.disputed_values import values_in_dispute, writes_of
from labs.story.failing_operation import answer_indexes, failing_operation, still_waiting
from labs.story.relevance import configurations, numbers_named
from labs.story.subject_from_message import guess_subject
from labs.traces.event_text import content
from labs.traces.events import HARNESS, Event, RunVerdict, Subject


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
    subject = _stated_subject(events, verdict)
    crash = _crash(events, subject) if verdict.symptom in ("stop", "") else None
    if crash is not None:
        return _halted(events, events[crash].src, crash)
    if subject.is_busy:
        return _halted(events, subject.servers[0], last)

    stated = _stated_operations(events, verdict)
    asked = stated[0] if stated else failing_operation(events, subject, verdict.symptom)
    answer = None if asked is None else answer_indexes(events).get((events[asked].kind, events[asked].id))
    is_hang = verdict.symptom == "hang" or (not verdict.symptom and answer is None)
    end = last if is_hang or answer is None or _is_an_old_change(events, subject, asked) else answer
    if asked is not None:
        subject = _with_operation(subject, events[asked])
    if subject.key:
        values = values_in_dispute(events, end, subject, stated, asked, is_hang)
        shard = _shard(events, subject.key) if subject.shard is None else subject.shard
        subject = replace(subject, values=values, shard=shard)
    if max(stated, default=0) > end:  # the answer is wrong only in the light of a later one
        end = last
    compared = {*stated, *writes_of(events[: end + 1], subject, stated)}
    return Focus(subject, end, asked, is_hang, tuple(sorted(at for at in compared if at != asked)))


def _stated_subject(events: Sequence[Event], verdict: RunVerdict) -> Subject:
    """Return the subject that the check has stated. If it has stated nothing, or only values, read its message."""
    stated = replace(verdict.subject, rules=())
    if stated != Subject(values=stated.values):
        return stated
    guessed = guess_subject(events[-1], events)
    return replace(guessed, values=stated.values or guessed.values)


def _halted(events: Sequence[Event], server: str, end: int) -> Focus:
    """Return the focus of a crash or a loop. If several operations wait, it is not known which one has led there."""
    waiting = still_waiting(events[:end])
    own = [at for at in waiting if events[at].src == server]  # the "server" may be a clerk
    compared = waiting if len(waiting) == 1 else own
    return Focus(Subject(servers=(server,)), end, compared=tuple(compared), halted=server)


def _stated_operations(events: Sequence[Event], verdict: RunVerdict) -> list[int]:
    """Return the beginnings of the operations and requests that the check has compared, the wrong one first."""
    wanted = [("call", number) for number in verdict.subject.operations or verdict.proof]
    wanted += [("request", number) for number in verdict.subject.requests]
    indexes = {(str(event.kind), event.id): at for at, event in enumerate(events) if (event.kind, event.id) in wanted}
    return [indexes[each] for each in wanted if each in indexes]


def _is_an_old_change(events: Sequence[Event], subject: Subject, asked: int | None) -> bool:
    """Whether the failure is about an earlier request, such as a Join, whose reply was right but whose effect was not.

    Such a request is recognised by a reply without fields, like `Done()`, which cannot show the failure. So the last
    line only mentions it. This also applies to a read whose reply has no fields.

    Example:
        - px-0 answers the test's Status(3) with Forgotten()
        + the test fails; px-0 had answered Status(3) with Forgotten()
    """
    if asked is None or events[asked].kind == "call":
        return False
    if subject.sent is None and not subject.requests:  # the subject means the latest request
        return False
    replies = (each for each in events[asked:] if each.kind == "reply" and each.id == events[asked].id)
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


def _with_operation(subject: Subject, asked: Event) -> Subject:
    """Complete the subject with the server, key, numbers and values of the failing operation."""
    if asked.kind == "call":
        return replace(subject, asked=asked.src, key=subject.key or asked.body["key"])
    request = content(asked)
    fields = parts_of(request)
    key = fields["key"] if isinstance(fields.get("key"), str) else ""
    instance = min(numbers_named(request, "instance"), default=None)
    shard = min(numbers_named(request, "shard"), default=None)
    texts = tuple(value for value in fields.values() if isinstance(value, str) and value)
    values = texts if len(fields) == 1 else ()  # the only field of a request such as Submit is its value
    return replace(
        subject,
        asked=asked.dst,
        request=asked.method,
        key=subject.key or key,
        instance=instance if subject.instance is None else subject.instance,
        shard=shard if subject.shard is None else subject.shard,
        values=subject.values or values,
    )


def _shard(events: Sequence[Event], key: str) -> int | None:
    """Return the shard of a key, or None if the test has received no configuration that shows the number of shards."""
    for event in events:
        if event.kind == "reply" and event.src == HARNESS:
            for _, owners in configurations(content(event)):
                return shard_of(key, len(owners))
    return None
