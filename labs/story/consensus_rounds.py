"""Follow a value through Paxos: the instances in which it was proposed, and the rounds that have decided one."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import takewhile

from msgspec.structs import replace

from labs.story.abbreviate_messages import is_status, parts_of
from labs.story.call_outcomes import Call, group_calls, request_ids
from labs.story.relevance import disputed_values_in, numbers_named
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content, scalars
from labs.traces.events import HARNESS
from labs.traces.message_bodies import is_truncated


def _instance(run: TraceIndex, call: Call) -> tuple[frozenset[str], frozenset[int]]:
    """Return the group and the instance in which a call tries to reach agreement."""
    return run.groups.group(call.src), frozenset(numbers_named(content(call.request), "instance"))


def log_entries(run: TraceIndex, calls: Sequence[Call]) -> list[Call]:
    """Return the first of these calls in the first and in the last instance in which replicas have proposed them."""
    calls = [call for call in calls if run.is_agreement(call) and run.topic(call) != "data"]
    proposals = [call for call in calls if call.method == calls[0].method]
    firsts = [each[0] for each in group_calls(proposals, lambda call: _instance(run, call)).values()]
    return firsts[:1] + firsts[-1:]


def competing_proposal(run: TraceIndex, proposal: Call, value: str) -> list[Call]:
    """If the last proposal in this instance lacks the value, return it and the round that has prepared it."""
    instance = _instance(run, proposal)
    calls = [call for call in run.between_servers if call.src in instance[0] and run.is_agreement(call)]
    calls = [call for call in calls if call.delivered_at > proposal.sent_at and _instance(run, call) == instance]
    rivals = [call for call in calls if call.method == proposal.method and call.reply][-1:]
    if not rivals or not instance[1] or value in run.values_in(rivals[0]) or is_truncated(rivals[0].request.body):
        return []
    return [*rivals, *_preparation(run, rivals[0], calls)]


def _preparation(run: TraceIndex, proposal: Call, calls: Sequence[Call]) -> list[Call]:
    """Return the proposer's previous request to its group, such as the Prepare before an Accept."""
    own = [call for call in calls if call.src == proposal.src and call.sent_at < proposal.sent_at]
    return [call for call in own if call.method != proposal.method and run.is_agreement(call)][-1:]


def entries_of_changes(run: TraceIndex) -> Iterator[Call]:
    """Yield the places of a compared change, such as a Join, in the log, unless it has only one before its answer."""
    for began in run.focus.compared:
        tries = [call for call in run.tries(began) if call.arrived_at]
        if run.events[began].kind != "request" or not run.is_a_change(began) or not tries:
            continue
        # A faulty clerk gives its retry another number.
        versions = [_contents(call) for call in (tries[0], tries[-1]) if request_ids(call)]
        later = [call for call in run.between_servers if call.sent_at > began and run.is_agreement(call)]
        entries = log_entries(run, [call for call in later if any(each <= _contents(call) for each in versions)])
        if len(set(entries)) > 1 or any(call.sent_at > tries[-1].delivered_at for call in entries):
            yield from entries


def _contents(call: Call) -> Counter[object]:
    """Count the numbers and names in a request."""
    return Counter(value for _, value in scalars(content(call.request)) if value and not is_status(value))


def deciding_rounds(run: TraceIndex) -> Iterator[Call]:
    """Yield the proposal of each value that came before its decision, and the first proposal to contradict one.

    Solutions name their methods freely. The first method to carry a value is taken to propose it, like Accept. The
    value counts as decided when another method carries it.
    """
    calls = [call for call in run.calls if run.topic(call) != "other"]
    started = (parts_of(content(call.request)).get("value") for call in calls if call.src == HARNESS)
    all_values = replace(run.subject, values=(*run.subject.values, *filter(None, started)))
    calls = [call for call in calls if call.src in run.servers]
    values = {call: found for call in calls if (found := disputed_values_in(call.request, all_values))}
    carriers = [call.method for call, found in values.items() if any(found)]  # "" may be just an unused field
    method = carriers[0] if carriers else ""
    proposals = [call for call in values if call.method == method]
    deciding = []
    for value in run.subject.values:
        sent = [call for call in values if value in values[call] and (value or call.method == method)]
        before_decision = list(takewhile(lambda call: call.method == method, sent))
        deciding += [run.equal_to(call)[0] for call in before_decision if call.reply][-1:] or sent[:1]
    deciding.sort(key=lambda call: call.sent_at)
    yield from deciding
    for first in deciding[:1]:
        later = [call for call in proposals if run.equal_to(call)[0].sent_at > first.sent_at and call.reply]
        contradicting = [call for call in later if values[call] != values[first]]
        for rival_proposal in contradicting[:1]:
            yield from _last_report(run, calls, first, rival_proposal)
        without_value = [call for call in calls if call.method not in carriers]
        for proposal in (*deciding, *contradicting[:1]):
            yield proposal
            yield from _preparation(run, proposal, without_value if proposal.method == method else calls)
    for server, value in zip((run.subject.asked, *run.subject.servers), run.subject.values, strict=False):
        if not any(call.src == server and value in values[call] for call in deciding):
            yield from last_value_sent_to(run, [call for call in calls if call.arrived_at], server, value)


def last_value_sent_to(run: TraceIndex, calls: Sequence[Call], replica: str, value: str) -> list[Call]:
    """Return the last of these calls in which a server sends a value to this replica, in a request or in a reply."""
    for call in reversed(calls):
        if call.src in run.servers and replica in (call.src, call.dst):
            messages = [call.request] if call.dst == replica else call.replies
            if any(value in disputed_values_in(message, run.subject) for message in messages):
                return [call]
    return []


def _last_report(run: TraceIndex, calls: Sequence[Call], first: Call, rival_proposal: Call) -> list[Call]:
    """Return the last call between two proposals whose reply has reported the value of the first one."""
    right = set(disputed_values_in(first.request, run.subject)) - {""}
    between = [call for call in calls if first.sent_at < call.sent_at < rival_proposal.sent_at]
    between = [
        call for call in between if call.method != first.method and not disputed_values_in(call.request, run.subject)
    ]
    return [call for call in between if right & run.values_in(call)][-1:]
