"""The earlier messages that explain a hang.

`hang_evidence` shows what goes on at the end. But a server is often stuck because of a message that nobody sends again.
So the story also has these calls, unless an ongoing call of the same caller and method stands for them:

1. The client's last try, and the inputs of the server that owes the answer (`server_inputs`).
2. If there is no key, the test's last changes.
3. For each caller that keeps asking about a shard or an instance, the last request that it got about the same one.
4. For each server that keeps refusing, the last request to it that was lost and never sent again.
"""

from collections.abc import Sequence
from itertools import pairwise

from labs.story.abbreviate_messages import is_count
from labs.story.call_lists import first_of, group_by, last_of, last_of_each, without_none
from labs.story.call_outcomes import Call
from labs.story.hang_evidence import repeats_until_end
from labs.story.relevance import numbers_named
from labs.story.server_inputs import last_calls_by_method, last_changes
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content, scalars


def stuck_server_inputs(run: TraceIndex, ongoing: Sequence[Call]) -> list[Call]:
    """Return the four kinds of call that the head of this module lists."""
    server = _stuck_server(run)
    return [
        *_inputs_that_do_not_repeat(run, server, ongoing),
        *_changes_behind_hang(run),
        *_earlier_steps(run, server, ongoing),
        *_abandoned_requests(run, ongoing),
    ]


def _stuck_server(run: TraceIndex) -> str | None:
    """Return the server that owes the answer: the last one that the client has reached, or else one that is named."""
    last_reached = last_of(call.dst for call in run.failing_tries if call.arrived_at)
    candidates = last_reached, run.subject.asked, *run.subject.servers
    return first_of(name for name in candidates if name in run.servers)


def _inputs_that_do_not_repeat(run: TraceIndex, server: str | None, ongoing: Sequence[Call]) -> list[Call]:
    """Return the client's last try and the stuck server's inputs, except for methods that are still repeated.

    Example:
        + pb-1 → pb-2: Transfer(2, {}) → lost
        + ck-1 → pb-2: Read("a") → {"OK":false}
          the test fails; ck-1 has waited for Get("a")
    """
    inputs = without_none(last_of(run.failing_tries))
    if server is not None:
        inputs += last_calls_by_method(run, server, range(run.focus.end))
    repeated = {(call.src_group, call.method) for call in ongoing}
    return [call for call in inputs if (call.src_group, call.method) not in repeated]


def _changes_behind_hang(run: TraceIndex) -> list[Call]:
    """If no key is in dispute, return the test's last changes. The test waits for their effect.

    Requests that the check has compared say this more exactly. But for an instance these are only calls of Status.

    Example:
        + the test → px-1: Start(seq=12, "z") → Done()
        + the test → px-2: Start(seq=13, "z") → Done()
          the test fails, because the peers free no memory
    """
    if run.subject.key:
        return []
    if run.focus.compared and run.subject.instance is None:
        return []
    return last_changes(run)


def _earlier_steps(run: TraceIndex, server: str | None, ongoing: Sequence[Call]) -> list[Call]:
    """Return the earlier step of each ongoing call, unless that step repeats, too.

    Of the agreements, only those of the stuck server count.
    """
    asking = [call for call in ongoing if call.src == server or not run.is_agreement(call)]
    steps = []
    for call in last_of_each(asking, lambda call: (call.src_group, call.method)):
        step = _earlier_step(run, call)
        if step and not repeats_until_end(run, run.equal_to(step)):
            steps.append(step)
    return steps


def _earlier_step(run: TraceIndex, asking: Call) -> Call | None:
    """Return the last request of another method that a caller has got about the shard or instance for which it asks.

    The caller's answer to it may be the reason why the other side has moved on.

    Example:
        + kv-102-0 → kv-101-0: Has(Shard=2, Num=9) → Done()
          kv-101-0 → kv-102-0: Fetch(Shard=2, Num=9), 9 times → {"OK":false}
    """
    name = "instance" if run.is_agreement(asking) else "shard"
    numbers = numbers_named(content(asking.request), name)
    if not numbers:
        return None
    for call in reversed(run.between_servers):
        is_incoming = call.dst_group == asking.src_group and call.crosses_groups
        if not is_incoming or call.method == asking.method:
            continue
        if numbers & numbers_named(content(call.request), name) and (name == "instance" or _is_same_move(call, asking)):
            return call
    return None


def _is_same_move(one: Call, other: Call) -> bool:
    """Whether one request has all numbers of the other. Another move of the shard is in another configuration.

    Example:
        - kv-102-0 → kv-101-0: Has(Shard=2, Num=11) → Done()
          kv-101-0 → kv-102-0: Fetch(Shard=2, Num=9), 9 times → {"OK":false}
    """
    return _numbers(one) <= _numbers(other) or _numbers(other) <= _numbers(one)


def _numbers(call: Call) -> set[int]:
    return {value for _, value in scalars(content(call.request)) if is_count(value)}


def _abandoned_requests(run: TraceIndex, ongoing: Sequence[Call]) -> list[Call]:
    """For each server that answers an ongoing call, return the last request to it that was lost and never sent again.

    The server may refuse because it still waits for that request.

    Example:
        + kv-100-0 → kv-102-0: Give(Shard=8, Num=2) → lost
          kv-101-0 → kv-102-0: Fetch(Shard=2, Num=9), 9 times → {"OK":false}
    """
    refusing = {call.dst_group for call in ongoing if call.reply and not run.is_lookup(call)}
    incoming = [call for call in run.between_servers if call.dst_group in refusing and call.crosses_groups]
    requests = [call for call in incoming if not run.is_agreement(call) and not run.is_lookup(call)]
    by_request = group_by(requests, lambda call: (call.dst_group, call.method, repr(call.request.body)))
    abandoned = [tries[-1] for tries in by_request.values() if all(call.lost == "request" for call in tries)]
    return last_of_each(abandoned, lambda call: call.dst_group)


def answered_too_late(run: TraceIndex) -> Call | None:
    """Return the last try of the waiting client that a server has answered slowly, after the next try had begun.

    The servers then work, but the client gives up too early.

    Example:
        + ck → kv-100-0: Swap("G", "L") → Refused() after 1.663 s, but ck gave up after 0.7 s
          ck → kv-100-0: Swap("G", "L"), 95 times → Refused()
          the test fails; ck has waited for Swap("G", "L")
    """
    overdue = None
    for call, following in pairwise(run.failing_tries):
        if call.replied_at is None or call.replied_at < following.sent_at:
            continue
        if run.is_long_after(call.replied_at, call.request):
            overdue = call
    return overdue
