"""Evidence of a hang: the calls that still repeat or wait at the end, followed from the client that waits."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from labs.story.abbreviate_messages import is_count
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS, Call, group_calls, last_of_each
from labs.story.relevance import numbers_named
from labs.story.server_inputs import last_calls_by_method, last_changes
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content, scalars

MIN_REPEATS: Final = 3
"""A request repeats if it was sent at least this often."""


def unfinished_calls(run: TraceIndex) -> list[Call]:
    """Return the calls that repeat or wait. Leave out a clerk's lookup, such as GetView, if a server gets its reply."""
    calls = list(_followed(run))
    known = [call.reply.body for call in calls if call.reply and call.src in run.servers]
    lookups = [call for call in calls if call.src not in run.servers and run.topic(call) == "neither"]
    return [call for call in calls if not (call in lookups and call.reply and call.reply.body in known)]


def _followed(run: TraceIndex) -> Iterator[Call]:
    """Yield the client's calls that repeat or wait, then those of the servers that it calls, and so on."""
    group_or_server = run.groups.group_or_server
    made = group_calls(
        (call for call in run.calls if not run.is_under_way(call)), lambda call: group_or_server(call.src)
    )
    queue = [run.subject.asked] if run.waits_since else sorted(run.named or run.servers)
    if run.subject.instance is not None:  # any peer may be the proposer
        queue += sorted(run.servers)
    visited: set[str] = set()
    waited_for = {group_or_server(name) for name in queue if group_or_server(name) == name or run.waits_since}
    while queue:
        name = queue.pop(0)
        if group_or_server(name) in visited:
            continue
        visited.add(group_or_server(name))
        calls = made.get(group_or_server(name), [])
        if group_or_server(name) not in waited_for:  # the server answers, so its group still agrees
            calls = [
                call
                for call in calls
                if not run.is_agreement(call) and group_or_server(call.dst) != group_or_server(name)
            ]
        for call in _going_on(run, calls):
            yield call
            if call.arrived_at and not run.is_agreement(call):
                queue.append(call.dst)
            if not call.returned_at or run.events[call.returned_at].t > call.request.t + LATE_THRESHOLD_SECONDS:
                waited_for.add(group_or_server(call.dst))


def answered_too_late(run: TraceIndex) -> list[Call]:
    """Return the last try of the waiting client that a server has answered only after the next try had begun."""
    tries = [] if run.focus.asked is None else run.tries(run.focus.asked)
    overdue = [call for call, following in pairwise(tries) if (call.replied_at or 0) > following.sent_at]
    return [call for call in overdue if call.replies[0].t > call.request.t + LATE_THRESHOLD_SECONDS][-1:]


def stuck_server_inputs(run: TraceIndex, ongoing: Sequence[Call]) -> list[Call]:
    """Return the inputs of the server that owes the answer. It may lack a message that nobody sends again."""
    tries = [] if run.focus.asked is None else run.tries(run.focus.asked)
    reached = [call.dst for call in tries if call.arrived_at]
    stuck = [name for name in (*reached[-1:], run.subject.asked, *run.subject.servers) if name in run.servers]
    if run.subject.view is not None:
        return []
    group_or_server = run.groups.group_or_server
    repeated = {(group_or_server(call.src), call.method) for call in ongoing}
    heard = last_calls_by_method(run, stuck[0], range(run.focus.end)) if stuck else []
    news = [call for call in (*tries[-1:], *heard) if (group_or_server(call.src), call.method) not in repeated]
    if not run.subject.key and (run.subject.instance is not None or not run.focus.compared):
        news += last_changes(run)
    asking = [call for call in ongoing if call.src in stuck[:1] or not run.is_agreement(call)]
    for call in last_of_each(asking, lambda each: (group_or_server(each.src), each.method)):
        news += [each for each in _earlier_step(run, call) if not _repeats(run, run.equal_to(each))]
    return news + _abandoned(run, ongoing)


def _abandoned(run: TraceIndex, ongoing: Sequence[Call]) -> list[Call]:
    """For each server that is still being asked, return the last request to it that was lost and never sent again."""
    group_or_server = run.groups.group_or_server
    asked = {group_or_server(call.dst) for call in ongoing if call.reply and not run.is_lookup(call)}
    calls = [call for call in run.between_servers if group_or_server(call.dst) in asked - {group_or_server(call.src)}]
    calls = [call for call in calls if not run.is_agreement(call) and not run.is_lookup(call)]
    copies = group_calls(calls, lambda call: (group_or_server(call.dst), call.method, repr(call.request.body))).values()
    lost = [same[-1] for same in copies if all(call.lost == "request" for call in same)]
    return last_of_each(lost, lambda call: group_or_server(call.dst))


def _earlier_step(run: TraceIndex, call: Call) -> list[Call]:
    """Return the last request that a caller has got about the shard or the instance for which it keeps asking."""
    name = "instance" if run.is_agreement(call) else "shard"
    numbers = numbers_named(content(call.request), name)
    if not numbers or run.is_lookup(call):
        return []
    group_or_server = run.groups.group_or_server
    for other in reversed(run.between_servers):
        is_incoming = (
            group_or_server(other.dst) == group_or_server(call.src) != group_or_server(other.src)
            and other.method != call.method
        )
        if not is_incoming or not numbers & numbers_named(content(other.request), name):
            continue
        if name == "instance" or _numbers(other) <= _numbers(call) or _numbers(call) <= _numbers(other):
            return [other]  # and not one about another move of the same shard
    return []


def _numbers(call: Call) -> set[int]:
    return {value for _, value in scalars(content(call.request)) if is_count(value)}


def _going_on(run: TraceIndex, calls: Sequence[Call]) -> Iterator[Call]:
    """Of the calls of one caller, yield one for each method and each reply that still repeats or waits at the end."""
    for kind in group_calls(calls, lambda call: (call.method, run.groups.group(call.dst))).values():
        ongoing = []
        for same in group_calls(kind, lambda call: call.status).values():
            ongoing += same if _repeats(run, same) else [call for call in same if call.is_open and _lives(run, call)]
        answered = [call for call in ongoing if call.reply]
        for same in group_calls(answered or ongoing, lambda call: call.status).values():
            on_subject = [call for call in same if run.topic(call) in ("subject", "data")]
            same = on_subject if _repeats(run, on_subject) else same
            chosen = _last_ended(same)
            yield chosen
            is_lookup = chosen.reply is not None and run.topic(chosen) == "neither"  # one master stands for all
            for to_other in group_calls(run.equal_to(chosen), lambda call: call.dst).values():
                if to_other[0].dst != chosen.dst and _repeats(run, to_other) and not is_lookup:
                    yield _last_ended(to_other)


def _last_ended(calls: Sequence[Call]) -> Call:
    """Return the last call with a result. A random loss is no result."""
    return next((call for call in reversed(calls) if not call.lost and not call.is_open), calls[-1])


def _lives(run: TraceIndex, call: Call) -> bool:
    """Whether the process that has made a call still runs at the end."""
    return run.died_at.get(call.src, -1) < call.sent_at


def _repeats(run: TraceIndex, calls: Sequence[Call]) -> bool:
    """Whether these calls go on until the end: the pause after the last one is at most twice the longest before it."""
    times = [call.request.t for call in calls if call.sent_at > run.waits_since]
    if len(times) < MIN_REPEATS:
        return False
    longest_pause = max(later - earlier for earlier, later in pairwise(times[len(times) // 2 :]))
    return run.events[-1].t - times[-1] <= 2 * longest_pause + LATE_THRESHOLD_SECONDS
