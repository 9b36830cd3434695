"""The inputs of a server: the last message of each kind that it had got, or had failed to get, at some moment.

A server can only know what it has heard. So these messages explain why it has a wrong value, or why it is stuck. A
group of replicas counts as one server. Its inputs in a period of the trace are:

1. With shards, the entries of its log that decide what it does with the shard (`log_entries`).
2. The lookup that has brought it its present view or configuration.
3. Of its calls from and to other servers, the last of each method in each direction. Calls about another key, shard or
   instance do not count, and neither do reads and routine calls.
4. If none of these has a value in dispute, the last copy of the data from before the period.
5. If the subject has no key, the test's own last requests to it.
"""

from collections.abc import Hashable, Sequence
from itertools import pairwise
from typing import Final

from labs.story.call_lists import first_of, group_by, last_of, last_of_each, without_none
from labs.story.call_outcomes import Call
from labs.story.log_entries import entries_about_shard
from labs.story.relevance import has_configuration, is_get_request
from labs.story.trace_index import TraceIndex
from labs.traces.events import HARNESS

MAX_CHANGES: Final = 3
"""A story has at most this many of the test's earlier changes."""


def last_calls_by_method(run: TraceIndex, server: str, period: range) -> list[Call]:
    """Return the inputs of a server in a period of the trace: the five kinds that the head of this module lists."""
    group = run.groups.group_or_server(server)
    earlier = [call for call in run.between_servers if call.sent_at < period.stop]
    own = [call for call in earlier if group in (call.src_group, call.dst_group)]
    lookups = [call for call in own if run.is_lookup(call) and call.src_group == group]
    exchanges = [call for call in own if call.crosses_groups and not run.is_lookup(call) and _may_explain(run, call)]

    entries = entries_about_shard(run, own, period)
    inputs = entries + _role_lookups(lookups, period, is_in_log=bool(entries) and not run.focus.is_hang)
    for same_kind in group_by(exchanges, lambda call: _kind(run, call, group)).values():
        if not _is_routine(run, same_kind, server):
            inputs += _last_of_kind(run, same_kind, period)
    if not any(run.values_in(call) for call in inputs):
        inputs += without_none(_copy_before(run, exchanges, period))
    if not run.subject.key:
        inputs += _from_the_test(run, server, has_other_inputs=bool(inputs))
    return inputs


# --- lookups ---------------------------------------------------------------------------------------------------------


def _role_lookups(lookups: Sequence[Call], period: range, is_in_log: bool) -> list[Call]:
    """Return the lookups that explain which role a server believes to have.

    If its last lookup has failed, that one is enough: the server is cut off, and its role may be out of date. A group
    that has its configuration in the log (`is_in_log`) acts on the log, and needs no successful lookup.

    Example:
        - kv-100-0 → sm-2: GetConfig(1) → Config(num=1)
          kv-100-0 → kv-100-1,2: Accept(seq=0, NextConfig(num=1)) → Accepted()
    """
    if not lookups:
        return []
    if lookups[-1].returned_at is None:
        return [lookups[-1]]
    if is_in_log:
        return []
    return [_first_with_present_role(lookups), *_overtaken(lookups, period)]


def _first_with_present_role(lookups: Sequence[Call]) -> Call:
    """Return the first lookup that got the same reply as the last one. It shows since when the server has known this.

    A group also asks the masters for a configuration that does not exist yet. Such replies do not count.

    Example:
        + kv-100-0 → sm-0: GetConfig(3) → Config(num=3)
        - kv-100-0 → sm-0: GetConfig(4) → Unknown(newest=3)
    """
    answered = [call for call in lookups if call.reply and call.returned_at]
    with_role = [call for call in answered if has_configuration(call.replies[0])] or answered
    return first_of(call for call in with_role if call.outcome == with_role[-1].outcome) or lookups[-1]


def _overtaken(calls: Sequence[Call], period: range) -> list[Call]:
    """Return the last call that a later, different one on the same link has overtaken, and that later one.

    The receiver may have let the older message undo the newer one.

    Example:
        + pb-1 → pb-2: Forward(writes=[]) → Accepted()
          pb-1 → pb-2: Forward(Put("a", "pb-2")) → Accepted()
        + pb-1's first Forward arrives at pb-2 again
    """
    delivered = [call for call in calls if call.reply and call.delivered_at in period]
    newest_first = sorted(delivered, key=lambda call: call.delivered_at, reverse=True)
    for slow, fast in pairwise(newest_first):
        is_same_link = slow.src == fast.src and slow.dst == fast.dst
        is_different = slow.identity != fast.identity or slow.replies[0].body != fast.replies[0].body
        if slow.sent_at < fast.sent_at and is_same_link and is_different:
            return [slow, fast]
    return []


# --- calls from and to other servers ---------------------------------------------------------------------------------


def _may_explain(run: TraceIndex, call: Call) -> bool:
    """Whether a call between two servers can have to do with the failure."""
    if _is_left_to_the_path(run, call):
        return False
    if _hangs_for_all_keys(run):
        return True
    return run.topic(call) != "other" and not _is_finished_read(run, call)


def _is_left_to_the_path(run: TraceIndex, call: Call) -> bool:
    """Whether a call agrees on an operation. `value_flow` has chosen among these; only a copy of the data is new.

    Example:
        - kv-2: Accept(seq=1, Put("a", "2")) → kv-0: nobody listens there; kv-1: has not arrived
          ck-1 gets an answer from kv-2 for Put("a", "3")
    """
    has_path = bool(run.subject.key or run.subject.values) and not run.focus.is_hang
    return has_path and run.is_agreement(call) and run.topic(call) != "data"


def _hangs_for_all_keys(run: TraceIndex) -> bool:
    """Whether a key/value server without shards hangs. A call about any other key may then be what blocks it.

    Example:
        + pb-1 → pb-2: Forward(Key="b") → {"OK":false}
          ck-1 → pb-1: Read("a") → {"OK":false}
          the test fails; ck-1 has waited for Get("a")
    """
    return run.focus.is_hang and bool(run.subject.key) and run.subject.shard is None


def _is_finished_read(run: TraceIndex, call: Call) -> bool:
    """Whether a call has passed on a Get of the key. It changes nothing, and would hide the last forwarded write.

    Example:
          pb-1 → pb-2: Confirm(Put("a", "1")) → Done()
        - pb-1 → pb-2: Confirm(Get("a")) → Done()
          reader gets "" from pb-2 for Get("a")
    """
    if not run.subject.key or not call.returned_at:
        return False
    return run.topic(call) == "subject" and is_get_request(call.request)


def _kind(run: TraceIndex, call: Call, group: str) -> Hashable:
    """Return a value that is the same for calls of which the last one is enough: their method and their direction.

    Unless the subject is an instance, the steps of an agreement do not matter. It matters only whether they arrive.

    Example:
        - s2 → s1,3: RequestVote(term=2) → Vote(granted=true)
          s2 → s1,3: AppendEntries(term=2) → Appended(success=true)
    """
    is_incoming = call.dst_group == group
    if run.is_agreement(call) and run.subject.instance is None:
        return "agreement", is_incoming, bool(call.arrived_at)
    return call.method, is_incoming


def _is_routine(run: TraceIndex, same_kind: Sequence[Call], server: str) -> bool:
    """Whether these calls cannot have given this server a wrong value for the key. A failed call is never routine."""
    last = same_kind[-1]
    if not run.subject.key or run.focus.is_hang or last.returned_at is None:
        return False
    return _is_sent_to_backup(run, last, server) or _are_heartbeats(run, same_kind)


def _is_sent_to_backup(run: TraceIndex, call: Call, server: str) -> bool:
    """Whether the server sends the key to another one. That is output, and not input.

    With shards it still matters, because the sender gives the key away.

    Example:
        - kv-1 → kv-2: InstallSnapshot({"k":"D"})
          ck-1 gets "DD" from kv-1 for Get("k")
    """
    return call.src == server and run.subject.shard is None and run.names_the_key(call)


def _are_heartbeats(run: TraceIndex, same_kind: Sequence[Call]) -> bool:
    """Whether the last call repeats an earlier one and is not about the subject, and no call was late.

    Example:
          pb-1 → pb-2: Transfer(viewnum=2, {"k":"D"}) → Accepted()
        - pb-1 → pb-2: Forward(viewnum=2, writes=[]), 4 times → Accepted()
          ck-2 gets "DD" from pb-2 for Get("k")
    """
    last = same_kind[-1]
    if run.topic(last) != "neither" or len(run.equal_to(last)) == 1:
        return False
    return not any(run.is_late(call) for call in same_kind)


def _last_of_kind(run: TraceIndex, same_kind: Sequence[Call], period: range) -> list[Call]:
    """Return the last of these calls, the last with the key's data, and the last two that arrived in the wrong order.

    A transfer may have many parts, of which only one has the key. A call from before the period counts only if it got
    no reply, because the server may lack it to this day.

    Example:
        + pb-1 → pb-2: Transfer(viewnum=2, {}) → Accepted()
          pb-1 → pb-2: Forward(viewnum=2, Put("a", "1")) → Accepted()
    """
    last = same_kind[-1]
    calls = without_none(last, last_of(call for call in same_kind if run.topic(call) == "data"))
    if not run.is_agreement(last):  # agreements overtake each other all the time, and ballots make that harmless
        calls += _overtaken(same_kind, period)
    return [call for call in calls if call.delivered_at >= period.start or not call.reply]


def _copy_before(run: TraceIndex, exchanges: Sequence[Call], period: range) -> Call | None:
    """Return the last copy of the data before the period. A server that has missed the write still has this data.

    Example:
        + pb-1 → pb-2: Transfer(2, {"a":"old"}) → Done()
          ck-1 → pb-1: Write("a", "new") → Done()
          until now, no message with "new" has reached pb-2
    """
    return last_of(call for call in exchanges if call.delivered_at < period.start and run.topic(call) == "data")


# --- requests of the test --------------------------------------------------------------------------------------------


def _from_the_test(run: TraceIndex, server: str, has_other_inputs: bool) -> list[Call]:
    """Return the test's last request of each method to a server, before the failing one.

    A request that only reads counts only if the story would otherwise have nothing to compare the wrong answer with.

    Example:
        + the test → s1: AppendEntries(term=20, entries=[Entry(term=1), Entry(term=3), …])
          s1 answers the test's RequestVote(term=40, last_log_term=2) with Vote(granted=true)
    """
    earlier = [call for call in run.calls if call.sent_at < (run.focus.asked or 0)]
    requests = [call for call in earlier if call.src == HARNESS and call.dst == server and run.topic(call) != "other"]
    shows_reads = not (has_other_inputs or run.focus.compared or run.focus.is_hang)
    return last_of_each((call for call in requests if call.is_a_change or shows_reads), lambda call: call.method)


def last_changes(run: TraceIndex) -> list[Call]:
    """Return the test's last requests for a change, such as Joins. They have made the state of the servers.

    Example:
        + the test → mck: Leave(1) → Done()
          the test → mck: Leave(11) → no reply
          sm-0 exits unexpectedly: ZeroDivisionError
    """
    changes = [call for call in run.calls if call.is_a_change and run.topic(call) != "other"]
    return changes[-MAX_CHANGES:]


# --- a server that has crashed, or is in an endless loop -------------------------------------------------------------


def last_received(run: TraceIndex, server: str) -> list[Call]:
    """Return the last request that this server is still handling, and the last message that has reached it.

    One of the two has most likely run the faulty code.

    Example:
        + mck → sm-0: Leave(11) → no reply
        + sm-0 → sm-1: Accept(seq=6, Leave(11)) → Accepted()
          sm-0 exits unexpectedly: ZeroDivisionError
    """
    arrived = [call for call in run.calls if call.dst == server and call.arrived_at]
    being_handled = last_of(call for call in arrived if call.reply is None and call.is_open)
    return without_none(being_handled, _last_to_reach(run, server))


def _last_to_reach(run: TraceIndex, server: str) -> Call | None:
    for event in reversed(run.events):
        is_request = event.kind == "arrive" and event.dst == server
        is_reply = event.kind == "return" and event.src == server
        if (is_request or is_reply) and event.id in run.by_id:
            return run.by_id[event.id]
    return None
