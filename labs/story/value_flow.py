"""Evidence of a wrong answer: how far the right value got, and where the wrong one first appeared.

`value_flow_calls` chooses the rules by the kind of failure. The usual case is a Get with a wrong result. Then the story
has the *path* of each value in dispute, forwards from its write, and the *origin* of the wrong answer, backwards from
the server that gave it (`answer_origin`). The bug is where the two fail to meet.

A value may travel in hundreds of calls, so its path has only:

1. The test's own request with the value, if there is one.
2. Its first and its last place in the log of a group of replicas (`log_entries`).
3. The first and the last hop on which a server passed the operation on, such as a Forward to the backup.
4. The first hop on which it travelled in a copy of the data, such as a transfer of a shard.

A *hop* is all calls of one method from one server or group to another.
"""

from collections.abc import Sequence
from typing import Final

from labs.story.answer_origin import origin_of_wrong_answer
from labs.story.call_lists import attempts, first_and_last, first_of, group_by, last_of, without_none
from labs.story.call_outcomes import Call
from labs.story.consensus_rounds import deciding_rounds, last_value_sent_to
from labs.story.log_entries import competing_proposal, entries_of_changes, log_entries
from labs.story.relevance import Topic, disputed_values_in, has_table_of_clients
from labs.story.server_inputs import last_changes, last_received
from labs.story.trace_index import TraceIndex
from labs.story.view_pings import pings_around_view
from labs.traces.event_text import content
from labs.traces.events import HARNESS

MAX_VALUES_IN_A_HANG: Final = 2
"""In a hang, only the last values in dispute are followed."""


def value_flow_calls(run: TraceIndex) -> list[Call]:
    """Return the calls that show what became of the values in dispute."""
    if run.focus.halted:
        return [*last_changes(run), *last_received(run, run.focus.halted)]
    if run.subject.view is not None:
        return pings_around_view(run)
    if run.subject.instance is not None and run.subject.values:
        return deciding_rounds(run)
    if run.focus.is_hang:
        return _paths_in_a_hang(run)
    return _paths_and_origin(run)


def _paths_in_a_hang(run: TraceIndex) -> list[Call]:
    """Return how far a waiting write has got. Between groups, a hang is about the shard, and not about one value.

    Example:
          the test → rsm-0: Submit("1 0") → Place(index=5)
        + rsm-0 → rsm-2: Accept(seq=5, "1 0") → Accepted()
          the test fails; rsm-1 had answered GetApplied() with Applied(["0 0", …, "0 4"])
    """
    if run.subject.shard is not None:
        return []
    calls = []
    for value in run.subject.values[-MAX_VALUES_IN_A_HANG:]:
        calls += _path(run, value)
    return calls


def _paths_and_origin(run: TraceIndex) -> list[Call]:
    """Return the calls that explain a wrong answer."""
    origin = origin_of_wrong_answer(run)
    calls = []
    for value in run.subject.values:
        calls += [call for call in _path(run, value) if not _has_twin(call, origin)]
    for began in run.writes:
        calls += without_none(_data_between_tries(run, began))
    return [*calls, *entries_of_changes(run), *origin]


def _has_twin(call: Call, shown: Sequence[Call]) -> bool:
    """Whether the story already has the same call from another replica of the caller's group.

    Each replica of a group may send the same shard, and one copy is enough.

    Example:
        - kv-100-0 → kv-101-1: Give(num=3, shard=0, {"2":"old"}) → Settled()
          kv-100-2 → kv-101-1: Give(num=3, shard=0, {"2":"old"}) → Settled()
          ck-1 gets "old" from kv-101-0 for Get("2")
    """
    for other in shown:
        is_of_other_replica = other.src != call.src and other.src_group == call.src_group
        is_same = other.request.body == call.request.body and other.outcome == call.outcome
        if is_of_other_replica and is_same:
            return True
    return False


# --- the path of one value -------------------------------------------------------------------------------------------


def _path(run: TraceIndex, value: str) -> list[Call]:
    """Return the four parts of a value's path that the head of this module lists."""
    carriers = _carriers(run, value)
    in_request = [call for call in carriers if value in disputed_values_in(call.request, run.subject)]
    from_the_test = first_of(call for call in in_request if call.src == HARNESS)
    path = without_none(from_the_test)
    if entries := log_entries(run, in_request):
        path += entries
        path += competing_proposal(run, entries[-1], value)
        path += without_none(_news_for_wrong_replica(run, carriers, value))
    path += _forwards(run, carriers)
    path += without_none(_first_transfer(run, carriers))
    return path


def _carriers(run: TraceIndex, value: str) -> list[Call]:
    """Return the calls that have a value in their request or reply. An outdated value counts after the last write."""
    since = run.last_write if _is_outdated(run, value) else 0
    on_topic = [call for call in run.calls if call.delivered_at > since and run.topic(call) in ("data", "subject")]
    return [call for call in on_topic if value in run.values_in(call)]


def _is_outdated(run: TraceIndex, value: str) -> bool:
    """Whether a value is that of an earlier Put, which a later Put has replaced.

    Such a value was right at first, so its early travels explain nothing. It can do harm only after the last write.

    Example:
          ck-old → kv-0: Put("a", "1") → Done()
        - kv-0 → kv-1,2: Accept(seq=0, Put("a", "1")) → Accepted()
          ck-new → kv-1: Put("a", "2") → Done()
          ck-old gets "1" from kv-0 for Get("a")
    """
    puts = [written for at, written in run.writes.items() if run.events[at].method == "put"]
    return value in puts and value not in (puts[-1], run.writes[run.last_write])


def _news_for_wrong_replica(run: TraceIndex, carriers: Sequence[Call], value: str) -> Call | None:
    """Return the last call that was to bring a value of the log to the replica with the wrong answer.

    It shows whether the replica has missed the decision, or has got it and ignored it. With shards, the wrong answer
    often comes from another group, and then the moves of the shard explain more.

    Example:
          kv-1 → kv-2: Accept(seq=1, Put("a", "2")) → Accepted()
        + kv-1 → kv-0: Accept(seq=1, Put("a", "2")) → no link
          ck-old gets "1" from kv-0 for Get("a")
    """
    if run.wrong_call is None or run.subject.shard is not None:
        return None
    return last_value_sent_to(run, carriers, run.wrong_call.dst, value)


def _hops(run: TraceIndex, carriers: Sequence[Call], topic: Topic) -> list[list[Call]]:
    """Return the hops with this topic, in the order in which they were first used."""
    of_servers = [call for call in carriers if call.src in run.servers and run.topic(call) == topic]
    passed_on = [call for call in of_servers if call.crosses_groups and not run.is_agreement(call)]
    return list(group_by(passed_on, lambda call: (call.src_group, call.dst_group, call.method)).values())


def _forwards(run: TraceIndex, carriers: Sequence[Call]) -> list[Call]:
    """Return the calls that passed the operation on, on its first hop and on its last.

    Of each hop, these are the first call that arrived and the `attempts`, because each of them may have been executed.

    Example:
          the test → s1: Submit("second") → 2
        + s1 → p2: AppendEntries(prev_log_index=1, ["second"]) → no reply
          the test fails
    """
    calls = []
    for hop in first_and_last(_hops(run, carriers, "subject")):
        first_arrived = first_of(call for call in hop if call.arrived_at)
        calls += [*attempts(hop), *without_none(first_arrived)]
    return calls


def _first_transfer(run: TraceIndex, carriers: Sequence[Call]) -> Call | None:
    """Return the call in which a value first travelled as part of the data. It shows that the sender still had it.

    A transfer is often refused at first. So take the first call that got the same yes or no as the last one.

    Example:
          ck-1 → pb-1: Put("a", "old") → Done()
        + pb-1 → pb-2: Transfer(viewnum=2, {"a":"old"}) → delayed, and pb-1 gives up
          reader-a gets "old" from pb-2 for Get("a")
    """
    hop = first_of(_hops(run, carriers, "data"))
    if hop is None:
        return None
    return first_of(call for call in hop if call.status == hop[-1].status)


# --- a write that was executed twice ---------------------------------------------------------------------------------


def _data_between_tries(run: TraceIndex, began: int) -> Call | None:
    """If a group got the write at index `began` twice, return the last data of any shard that it got in between.

    That data comes with a table of executed requests, which may have replaced the group's own.

    Example:
          ck-1 → kv-100-0: Write("a", "D") → Done(), but the reply is lost
        + kv-101-0 → kv-100-0: Give(Shard=3, Seen={"17":4}) → Done()
          ck-1 → kv-100-0: Write("a", "D") → Done()
          ck-1 gets "DD" for Get("a")
    """
    if run.subject.shard is None:
        return None
    tries = attempts(run.tries(began))
    if len(tries) < 2:
        return None
    first, retry = tries
    if first.dst_group != retry.dst_group:
        return None
    between = [call for call in run.between_servers if first.sent_at < call.delivered_at < retry.delivered_at]
    return last_of(call for call in between if _brings_table_of_clients(run, call, retry.dst_group))


def _brings_table_of_clients(run: TraceIndex, call: Call, group: str) -> bool:
    """Whether another group has pushed a table of clients to this group, or this group has pulled one."""
    if call.reply is None or not call.crosses_groups or run.is_lookup(call):
        return False
    if call.dst_group == group:
        return has_table_of_clients(content(call.request))
    return call.src_group == group and has_table_of_clients(content(call.reply))
