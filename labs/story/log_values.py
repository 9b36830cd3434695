"""Find the messages with which a group of replicas has put one value into its log. They share a line of the story.

Above Paxos, the reader needs the value, its instance, and which replicas have got it. Ballots and Done values only
matter if Paxos itself may have gone wrong. So the messages stay as they are:

* if the test is one of Paxos, or its failure is about Min or about a server that crashes or loops;
* in an instance that may have two decisions;
* if they still repeat or wait at the end of a hang.
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from common.protocol import Start
from labs.story.call_outcomes import Call
from labs.story.contested_instances import contested_instances
from labs.story.log_requests import LogValue, contains, entries_in
from labs.story.message_text import named_content
from labs.story.relevance import disputed_values_in, has_configuration
from labs.story.repeated_calls import round_of
from labs.story.trace_index import TraceIndex, is_about_done_values
from labs.traces.event_text import is_lower_layer
from labs.traces.events import HARNESS
from labs.traces.message_bodies import is_truncated


class ValueCalls(NamedTuple):
    """The calls of a story that carry one value, in order."""

    entry: LogValue
    calls: list[Call]


def calls_by_value(run: TraceIndex, calls: Sequence[Call], ongoing: Collection[Call]) -> list[ValueCalls]:
    """Of the `calls` of a story, return those that share a line because they carry one value.

    Example:
        - kv-1 → kv-0,2: Accept(ballot=7, seq=1, value=Put("a", "2"), done=[0, 0, 0]) → Accepted(done=[0, 0, 0])
        - kv-1 → kv-0: Decide(seq=1, value=Put("a", "2"), done=[0, 0, 0]) → no link
        + kv-1 → kv-0,2: Accept for instance 1: Put("a", "2") → Accepted; then kv-1 → kv-0: Decide → no link
    """
    if not _is_above_consensus(run):
        return []
    still_going_on = {call.identity for call in ongoing}
    groups: list[ValueCalls] = []
    for call in calls:
        if not run.is_agreement(call) or call.identity in still_going_on:
            continue
        entries = list(entries_in(run, call))
        if same := [each for each in groups if _carries(run, call, entries, each)]:
            same[-1].calls.append(call)
        elif _can_begin_line(run, call, entries):
            groups.append(ValueCalls(entries[0], [call]))
    if not groups:
        return []
    contested = contested_instances(run, {(each.entry.group, each.entry.instance) for each in groups})
    return [each for each in groups if (each.entry.group, each.entry.instance) not in contested]


def _is_above_consensus(run: TraceIndex) -> bool:
    """Whether the failure is one of a service that only uses the agreement of its replicas."""
    if run.focus.halted or run.subject.instance is not None or is_about_done_values(run.events, run.focus):
        return False
    return not any(call.src == HARNESS and call.method == Start.__name__ for call in run.calls)


def _can_begin_line(run: TraceIndex, call: Call, entries: Sequence[LogValue]) -> bool:
    """Whether a call has a single value of a log, and its reply no other value in dispute."""
    if len(entries) != 1 or run.values_in(call) != set(disputed_values_in(call.request, run.subject)):
        return False
    return entries[0].instance is not None or is_lower_layer(call.request)


def _has_more_evidence(run: TraceIndex, call: Call, first: Call) -> bool:
    """Whether a call with several values may be in the story for another one than that of the `first` call."""
    if any(map(has_configuration, call.messages)) and not has_configuration(first.request):
        return True
    if run.topic(call) == "data" and run.topic(first) != "data":
        return True
    return not run.values_in(call) <= run.values_in(first)


def _carries(run: TraceIndex, call: Call, entries: Sequence[LogValue], earlier: ValueCalls) -> bool:
    """Whether a call has the value of `earlier` calls in the same instance, and no other evidence."""
    group, instance, value = earlier.entry
    if call.src not in group or _has_more_evidence(run, call, earlier.calls[0]):
        return False
    if not entries:  # a replica that has missed the value asks for it
        return any(each.reply and contains(named_content(each.reply), value) for each in round_of(run, call))
    if is_truncated(call.request.body):  # different values may look the same
        return call.identity == earlier.calls[0].identity
    in_instance = [each for each in entries if instance is None or each.instance in (instance, None)]
    return any(contains(each.value, value) for each in in_instance)
