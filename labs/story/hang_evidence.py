"""Evidence of a hang: the calls that still repeat or wait at the end, followed from the client that waits.

In a hang, the client waits for a server, which waits for another one, and so on. The story follows this chain:

1. Begin with the client that waits. If there is none, begin with the servers that the failure names, or with all.
2. Take the *ongoing* calls of that caller: those that it repeats until the end, and those for which it still waits.
   One call stands for all that have the same method, go to the same group, and get the same yes or no.
3. Go on with each server that these calls reach. A group of replicas counts as one server. Its calls within the
   group count only if it is *silent*: if a call to it gets no reply or a late one, or the test waits for its answer.

A server outside the chain is left out, however busy it is. `stuck_server` adds the earlier messages that explain why
the chain does not move.
"""

from collections import deque
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from labs.story.call_lists import group_by, last_of
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS, Call
from labs.story.trace_index import TraceIndex

MIN_REPEATS: Final = 3
"""A request repeats if it was sent at least this often."""
MAX_PAUSE_GROWTH: Final = 2
"""A caller that backs off doubles its pause. If it is silent for longer than that, it has stopped repeating."""


def unfinished_calls(run: TraceIndex) -> list[Call]:
    """Return the ongoing calls of the chain."""
    calls = _follow_chain(run)
    return [call for call in calls if not _is_known_to_servers(run, call, calls)]


def _is_known_to_servers(run: TraceIndex, call: Call, chain: Sequence[Call]) -> bool:
    """Whether a clerk asks for the view or the like, and a server of the chain gets the same reply. Once is enough.

    Example:
          pb-1 → vs: Ping(viewnum=3), 97 times → View(4, "pb-2", "pb-1")
        - ck-old → vs: GetView(), 12 times → View(4, "pb-2", "pb-1")
          ck-old → pb-2: Append("k", "O"), 12 times → no reply
    """
    if call.src in run.servers or run.topic(call) != "neither" or call.reply is None:
        return False
    return any(other.src in run.servers and other.reply and other.reply.body == call.reply.body for other in chain)


# --- the chain -------------------------------------------------------------------------------------------------------


def _follow_chain(run: TraceIndex) -> list[Call]:
    """Return the ongoing calls of the first callers, then those of the servers that they reach, and so on.

    Example:
        + ck-1 → pb-1: Read("a"), 99 times → {"OK":false}
        + pb-1 → pb-2: Forward(Key="b"), 99 times → {"OK":false}
        - pb-3 → vs: Ping("pb-3", 2), 99 times → Done()
    """
    ended_or_old = [call for call in run.calls if not run.is_under_way(call)]
    by_caller = group_by(ended_or_old, lambda call: call.src_group)
    first_callers = _first_callers(run)
    queue = deque(run.groups.group_or_server(name) for name in first_callers)
    silent = _silent_at_first(run, first_callers)
    visited = set()
    chain = []
    while queue:
        group = queue.popleft()
        if group in visited:
            continue
        visited.add(group)
        own = by_caller.get(group, [])
        for call in _ongoing_calls(run, own if group in silent else _without_agreements(run, own)):
            chain.append(call)
            if call.arrived_at and not run.is_agreement(call):
                queue.append(call.dst_group)
            if not call.returned_at or run.is_long_after(call.returned_at, call.request):
                silent.add(call.dst_group)
    return chain


def _first_callers(run: TraceIndex) -> list[str]:
    """Return the clerks or servers at which the chain begins. If an instance is undecided, any peer may propose.

    Example:
        + px-0 → px-4: Decide(), 299 times → no link
          the test fails; px-3 had answered Status(8) with Pending()
    """
    callers = [run.subject.asked] if run.waits_since else sorted(run.named or run.servers)
    if run.subject.instance is not None:
        callers += sorted(run.servers)
    return callers


def _silent_at_first(run: TraceIndex, first_callers: Sequence[str]) -> set[str]:
    """Return those of the first callers whose agreements may be the cause of the hang.

    That is all of them, except for a group of replicas that has answered the test's polls.

    Example:
        - sm-1 → sm-0,2: Learn(first=74), 25 times → Learned(values=[])
          the test fails; sm-0 had answered Min() with Number(0)
    """
    if run.waits_since:
        return {run.groups.group_or_server(name) for name in first_callers}
    return {name for name in first_callers if run.groups.group_or_server(name) == name}


def _without_agreements(run: TraceIndex, calls: Sequence[Call]) -> list[Call]:
    """Leave out the calls within a group. A group that answers in time still agrees, so they are not the cause."""
    return [call for call in calls if call.crosses_groups and not run.is_agreement(call)]


# --- the ongoing calls of one caller ---------------------------------------------------------------------------------


def _ongoing_calls(run: TraceIndex, calls: Sequence[Call]) -> list[Call]:
    """Of the calls of one caller, return one for each method, called group and status that is still going on."""
    chosen = []
    for same_method in group_by(calls, lambda call: (call.method, run.groups.group(call.dst))).values():
        ongoing = _answered_if_any(_repeating_or_waiting(run, same_method))
        for same_status in group_by(ongoing, lambda call: call.status).values():
            call = _last_ended(_on_subject_if_repeated(run, same_status))
            chosen += [call, *_same_request_to_others(run, call)]
    return chosen


def _repeating_or_waiting(run: TraceIndex, calls: Sequence[Call]) -> list[Call]:
    """Return the calls whose status repeats until the end, and those for which a living caller still waits."""
    ongoing = []
    for same_status in group_by(calls, lambda call: call.status).values():
        if repeats_until_end(run, same_status):
            ongoing += same_status
        else:
            ongoing += [call for call in same_status if call.is_open and _caller_lives(run, call)]
    return ongoing


def _caller_lives(run: TraceIndex, call: Call) -> bool:
    """Whether the process that has made a call still runs at the end.

    Example:
        - px-4 → px-3: Decide(), which has not ended
          px-4: killed
          the test fails; px-3 had answered Status(8) with Pending()
    """
    return run.died_at.get(call.src, -1) < call.sent_at


def repeats_until_end(run: TraceIndex, calls: Sequence[Call]) -> bool:
    """Whether these calls go on until the end of the run. Only those since the client began to wait count.

    The pause after the last call is compared with the longest pause in the second half of the calls.
    """
    times = [call.request.t for call in calls if call.sent_at > run.waits_since]
    if len(times) < MIN_REPEATS:
        return False
    second_half = times[len(times) // 2 :]
    longest_pause = max(later - earlier for earlier, later in pairwise(second_half))
    last_pause = run.events[-1].t - times[-1]
    return last_pause <= MAX_PAUSE_GROWTH * longest_pause + LATE_THRESHOLD_SECONDS


def _answered_if_any(calls: Sequence[Call]) -> Sequence[Call]:
    """Prefer the calls with a reply. If some get through, the network is not the cause, and a refusal says more.

    Example:
        + s1 → p3: RequestVote(term=2), one of 26 calls → Vote(term=2)
        - s1 → p5: RequestVote(term=2) → no reply
    """
    return [call for call in calls if call.reply] or calls


def _on_subject_if_repeated(run: TraceIndex, calls: Sequence[Call]) -> Sequence[Call]:
    """Prefer the calls about the subject, if they repeat. A server may ask for several shards in turn.

    Example:
        - kv-100-0 → kv-101-0: Offer(num=2, shard=9), 1184 times → Settled()
        + kv-100-0 → kv-101-0: Offer(num=2, shard=5), 1184 times → Settled()
          the test fails, and its subject is shard 5
    """
    on_subject = [call for call in calls if run.topic(call) in ("subject", "data")]
    return on_subject if repeats_until_end(run, on_subject) else calls


def _last_ended(calls: Sequence[Call]) -> Call:
    """Return the last call with a result, or else the very last. A random loss is no result.

    Example:
        + ck-1 → kv-0: Append("k", "x 1 2 y"), one of 10 calls → no reply within 1 s
        - ck-1 → kv-0: Append("k", "x 1 2 y"), the last try, which is still open
    """
    return last_of(call for call in calls if not call.lost and not call.is_open) or calls[-1]


def _same_request_to_others(run: TraceIndex, call: Call) -> list[Call]:
    """Return one call for each other server to which the caller repeats this request. They show that none helps.

    For an answered question that is not about the subject, such as a Query, one server stands for all.

    Example:
          s1 → p5: AppendEntries(term=2), 5 times → no reply
        + s1 → p2,3,4: AppendEntries(term=2), 5 times → no reply
    """
    if call.reply is not None and run.topic(call) == "neither":
        return []
    others = []
    for server, to_server in group_by(run.equal_to(call), lambda other: other.dst).items():
        if server != call.dst and repeats_until_end(run, to_server):
            others.append(_last_ended(to_server))
    return others
