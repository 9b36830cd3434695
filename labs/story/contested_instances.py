"""Find the instances of a log in which Paxos may have decided two values."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import Any

from labs.story.abbreviate_messages import is_count, parts_of
from labs.story.call_outcomes import Call
from labs.story.log_requests import BALLOT_FIELD, Place, contains, entries_in, without_envelope
from labs.story.message_text import status_text
from labs.story.trace_index import TraceIndex


def contested_instances(run: TraceIndex, places: Collection[Place]) -> set[Place]:
    """Return those of these instances that may have two decisions. Only the ballots show which one is wrong."""
    agreements = [call for call in run.calls if run.is_agreement(call)]
    carriers: dict[Place, list[tuple[Call, Any]]] = {}
    for call in agreements:
        for group, instance, value in entries_in(run, call):
            if instance is not None and (group, instance) in places:
                carriers.setdefault((group, instance), []).append((call, value))
    contested = set()
    for place, sent in carriers.items():
        if _differ([value for _, value in sent]) and _differ(_maybe_decided(agreements, place, sent)):
            contested.add(place)
    return contested


def _differ(values: Sequence[Any]) -> bool:
    return not all(contains(value, values[0]) for value in values)


def _maybe_decided(agreements: Sequence[Call], place: Place, sent: Sequence[tuple[Call, Any]]) -> list[Any]:
    """Of the values sent in one instance, return those that a replica has accepted or announced.

    It is normal that a proposal is refused, or reaches nobody. The first method to carry a value is taken to propose
    it, and the most frequent reply to that method to accept it.
    """
    proposing_method = sent[0][0].method
    acceptance = _usual_status(agreements, proposing_method)
    by_ballot = _ballots_announced(agreements, place)
    values = []
    for call, value in sent:
        is_accepted = call.reply is not None and status_text(call.reply) == acceptance
        numbers = parts_of(without_envelope(call)).items()
        ballots = {number for name, number in numbers if BALLOT_FIELD.fullmatch(str(name).lower()) and is_count(number)}
        if is_accepted or call.method != proposing_method or ballots & by_ballot:
            values.append(value)
    return values


def _ballots_announced(agreements: Sequence[Call], place: Place) -> set[int]:
    """Return the ballots in pairs such as `[instance, ballot]`, with which a request may announce a decision."""
    group, instance = place
    ballots: set[int] = set()
    for call in agreements:
        if call.src in group:
            ballots.update(ballot for number, ballot in _pairs(call.request.body) if number == instance)
    return ballots


def _pairs(body: Any) -> Iterator[tuple[int, int]]:
    match body:
        case [int(first), int(second)]:
            yield first, second
        case _:
            for part in parts_of(body).values():
                yield from _pairs(part)


def _usual_status(calls: Sequence[Call], method: str) -> str:
    statuses = Counter(status_text(call.reply) for call in calls if call.method == method and call.reply)
    return max(statuses, key=lambda status: statuses[status], default="")
