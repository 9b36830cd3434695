"""Find the failing operation if the check has not given its id, but only the clerk or server that was asked."""

from collections.abc import Sequence

from labs.story.call_lists import first_of
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS
from labs.story.relevance import disputed_values_in, numbers_named
from labs.traces.event_text import content
from labs.traces.events import HARNESS, TIME_RESOLUTION, Event, Subject, Symptom


def failing_operation(events: Sequence[Event], subject: Subject, symptom: Symptom) -> int | None:
    """Return the index at which the failing operation begins, or None if that is not known.

    If a hang names only servers, or nothing, the failing operation is the oldest one that still waits.
    """
    if subject.asked:
        return _asked(events, subject, symptom)
    if symptom == "hang" and subject == Subject(servers=subject.servers):
        return first_of(still_waiting(events))
    return None


def _asked(events: Sequence[Event], subject: Subject, symptom: Symptom) -> int | None:
    """Return the index of the operation or request that a subject names, or None if there is none.

    If several fit, choose the newest that still waits, unless the failure is a wrong answer. Otherwise choose the one
    that was answered last.
    """
    candidates = [at for at, event in enumerate(events) if _is_asked(event, subject)]
    if subject.sent is not None:
        return first_of(at for at in candidates if events[at].t >= subject.sent - TIME_RESOLUTION)
    if subject.request:
        with_disputed_value = [at for at in candidates if disputed_values_in(events[at], subject)]
        candidates = with_disputed_value or candidates
    unanswered = set(still_waiting(events))
    waiting = [at for at in candidates if at in unanswered and events[at].t < events[-1].t - LATE_THRESHOLD_SECONDS]
    if waiting and symptom != "wrong":
        return waiting[-1]
    answers = answer_indexes(events)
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


def answer_indexes(events: Sequence[Event]) -> dict[tuple[str, int], int]:
    """Return the index of each answer. The key is the kind and the id of the event that is answered."""
    beginnings = {"answer": "call", "return": "request"}
    return {(beginnings[event.kind], event.id): at for at, event in enumerate(events) if event.kind in beginnings}


def still_waiting(events: Sequence[Event]) -> list[int]:
    """Return the indexes of the clerks' operations and the test's requests that have not ended, oldest first.

    Leave out those whose clerk or server was killed afterwards.
    """
    ended = answer_indexes(events).keys() | {("request", event.id) for event in events if event.kind == "fail"}
    killed = {event.src: at for at, event in enumerate(events) if event.kind == "kill"}
    waiting = []
    for at, event in enumerate(events):
        is_of_test = event.kind == "call" or (event.kind == "request" and event.src == HARNESS)
        if not is_of_test or (event.kind, event.id) in ended:
            continue
        asked = event.dst or event.src  # the server of a request, or the clerk of an operation
        if killed.get(asked, -1) < at:
            waiting.append(at)
    return waiting
