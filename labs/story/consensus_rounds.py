"""Evidence of a disagreement in one instance of Paxos: the rounds that have decided each of the values.

Once a majority has accepted a value, every later proposal must have that value. So the story has:

1. For each value, the last proposal before its decision.
2. The first proposal that contradicts the earlier one of these. The safety of Paxos broke here.
3. The round that prepared each of these proposals, and the last reply that still reported the earlier value.
4. For a peer that reports a value which it has not proposed itself, the last message that brought it the value.

Solutions name their methods freely. The first method whose request carries a value is taken to propose it, like Accept.
The value counts as decided when another method carries it.
"""

from collections.abc import Mapping, Sequence
from itertools import takewhile

from msgspec.structs import replace

from labs.story.abbreviate_messages import parts_of
from labs.story.call_lists import first_of, in_order, last_of, without_none
from labs.story.call_outcomes import Call
from labs.story.relevance import disputed_values_in
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content
from labs.traces.events import HARNESS

ValuesSent = Mapping[Call, list[str]]
"""The calls whose requests carry a value, in order, with these values."""


def deciding_rounds(run: TraceIndex) -> list[Call]:
    """Return the four kinds of call that the head of this module lists."""
    calls = [call for call in run.calls if call.src in run.servers and run.topic(call) != "other"]
    sent = _values_sent(run, calls)
    carrying_methods = [call.method for call, values in sent.items() if any(values)]  # "" may be an unused field
    proposing_method = first_of(carrying_methods) or ""
    candidates = [_deciding_proposal(run, sent, proposing_method, value) for value in run.subject.values]
    deciding = in_order(without_none(*candidates))
    evidence = list(deciding)
    rival = _first_contradiction(run, sent, proposing_method, deciding[0]) if deciding else None
    if rival:
        evidence += without_none(rival, _last_report(run, calls, deciding[0], rival))
    without_value = [call for call in calls if call.method not in carrying_methods]
    for proposal in without_none(*deciding, rival):
        # The proposer's previous request may announce an earlier decision, which prepares nothing.
        earlier_steps = without_value if proposal.method == proposing_method else calls
        evidence += without_none(preparation(run, proposal, earlier_steps))
    return evidence + _news_for_reporters(run, calls, sent, deciding)


def _values_sent(run: TraceIndex, calls: Sequence[Call]) -> ValuesSent:
    """Find the values in the requests: those in dispute, and any other that the test has started in the instance."""
    values = list(run.subject.values)
    for call in run.calls:
        if call.src == HARNESS and run.topic(call) != "other":
            started = parts_of(content(call.request)).get("value")
            if started:
                values.append(started)
    subject = replace(run.subject, values=tuple(values))
    sent = {}
    for call in calls:
        if found := disputed_values_in(call.request, subject):
            sent[call] = found
    return sent


def _deciding_proposal(run: TraceIndex, sent: ValuesSent, proposing_method: str, value: str) -> Call | None:
    """Return the last answered proposal of a value before its decision, or else the first call with the value.

    Earlier proposals of the value have failed, and later ones only repeat the decision.

    Example:
        + px-2: Accept(seq=0, "lost") → px-0: held back; px-1: no link
        + px-0: Accept(seq=0, "won") → px-1: Accepted(); px-2: no link
          px-2 answers the test's Status(0) with Decided("lost")
    """
    carriers = [call for call, values in sent.items() if value in values]
    if not value:  # in any other method, "" may be just an unused field
        carriers = [call for call in carriers if call.method == proposing_method]
    before_decision = takewhile(lambda call: call.method == proposing_method, carriers)
    answered = last_of(call for call in before_decision if call.reply)
    if answered is None:
        return first_of(carriers)
    return run.equal_to(answered)[0]  # the beginning of its broadcast


def _first_contradiction(run: TraceIndex, sent: ValuesSent, proposing_method: str, first: Call) -> Call | None:
    """Return the first answered proposal after `first` that has another value.

    Its proposer should have adopted the earlier value. The wrong decision itself may come many ballots later.

    Example:
          px-0 → px-1,2: Accept(N=7, V="x") → Done()
        + px-0 → px-1,2: Accept(N=9, V="y") → Done()
          px-0 → px-1,2: Accept(N=19, V="y") → Done()
    """
    for call, values in sent.items():
        is_later = run.equal_to(call)[0].sent_at > first.sent_at
        if call.method == proposing_method and call.reply and is_later and values != sent[first]:
            return call
    return None


def _last_report(run: TraceIndex, calls: Sequence[Call], first: Call, rival: Call) -> Call | None:
    """Return the last call between two proposals whose reply has reported the value of the first one.

    It shows until when the acceptors knew the value, and whether the rival's proposer was told of it.

    Example:
          px-4 → px-1,3: Accept(seq=0, "new") → Accepted()
        + px-1 → px-3: Recall() → Memory(accepted=["new"])
          px-0 → px-1,2: Accept(seq=0, "old") → Accepted()
    """
    right_values = set(disputed_values_in(first.request, run.subject)) - {""}
    for call in reversed(calls):
        if not first.sent_at < call.sent_at < rival.sent_at or call.method == first.method:
            continue
        if not disputed_values_in(call.request, run.subject) and right_values & run.values_in(call):
            return call
    return None


def preparation(run: TraceIndex, proposal: Call, calls: Sequence[Call]) -> Call | None:
    """Return the proposer's previous request to its group, such as the Prepare before an Accept.

    The replies to it show what the proposer knew when it chose its value.

    Example:
        + px-0: Prepare(wanted=[0]) → px-1: Promise(accepted=[]); px-2: no link
          px-0: Accept(seq=0, "won") → px-1: Accepted(); px-2: no link
    """
    earlier = [call for call in calls if call.src == proposal.src and call.sent_at < proposal.sent_at]
    return last_of(call for call in earlier if call.method != proposal.method and run.is_agreement(call))


def _news_for_reporters(
    run: TraceIndex, calls: Sequence[Call], sent: ValuesSent, deciding: Sequence[Call]
) -> list[Call]:
    """For each peer that the failure names, return the message that has last brought it the value that it reports.

    A peer that has proposed its value itself needs none.

    Example:
          px-3 → px-2,4: Accept(seq=0, "new") → Accepted()
        + px-3 → px-1: Accept(seq=0, "new") → Abstained()
          px-1 answers the test's Status(0) with Decided("new")
    """
    arrived = [call for call in calls if call.arrived_at]
    reporters = run.subject.asked, *run.subject.servers
    news = []
    for peer, value in zip(reporters, run.subject.values, strict=False):
        has_proposed_it = any(call.src == peer and value in sent[call] for call in deciding)
        if not has_proposed_it:
            news += without_none(last_value_sent_to(run, arrived, peer, value))
    return news


def last_value_sent_to(run: TraceIndex, calls: Sequence[Call], replica: str, value: str) -> Call | None:
    """Return the last of these calls in which a server sends a value to this replica, in a request or in a reply."""
    for call in reversed(calls):
        if call.src in run.servers and replica in (call.src, call.dst):
            messages = [call.request] if call.dst == replica else call.replies
            if any(value in disputed_values_in(message, run.subject) for message in messages):
                return call
    return None
