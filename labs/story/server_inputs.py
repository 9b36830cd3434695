"""The inputs of a server: the last message of each kind that it had got, or had failed to get, at some moment.

A server can only know what it has heard. So these messages explain why it has a wrong value, or why it is stuck.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from labs.story.call_outcomes import Call, attempts, group_calls, last_of_each
from labs.story.relevance import (
    configurations,
    has_empty_table,
    has_table_of_clients,
    has_text,
    is_get_request,
    keys_in,
    numbers_named,
)
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content
from labs.traces.events import HARNESS

MAX_CHANGES: Final = 3
"""A story has at most this many of the test's earlier changes."""


def last_changes(run: TraceIndex) -> list[Call]:
    """Return the test's last requests for a change, such as Joins. They have made the state of the servers."""
    return [call for call in run.calls if call.is_a_change and run.topic(call) != "other"][-MAX_CHANGES:]


def last_received(run: TraceIndex, server: str) -> list[Call]:
    """Return the last request that this server has not answered, and the last message that has reached it."""
    unanswered = [call for call in run.calls if call.dst == server and call.arrived_at and call.reply is None]
    handled = [call for call in unanswered if call.is_open][-1:]
    for event in reversed(run.events):
        has_reached = (event.kind, event.dst) == ("arrive", server) or (event.kind, event.src) == ("return", server)
        if has_reached and event.id in run.by_id:
            return [*handled, run.by_id[event.id]]
    return handled


def last_calls_by_method(run: TraceIndex, server: str, period: range) -> list[Call]:
    """Return the last call of each method to this server and from it, in a period of the trace.

    A group of replicas counts as one server. Calls about another key, shard or instance do not count.
    """
    group_or_server = run.groups.group_or_server
    own = [
        call
        for call in run.between_servers
        if group_or_server(server) in (group_or_server(call.src), group_or_server(call.dst))
    ]
    own = [call for call in own if call.sent_at < period.stop]
    heard = list(_changes_in_log(run, own, period))
    lookups = [call for call in own if run.is_lookup(call) and group_or_server(call.src) == group_or_server(server)]
    heard += _role(lookups, period, is_in_log=bool(heard) and not run.focus.is_hang)
    calls = [call for call in own if group_or_server(call.src) != group_or_server(call.dst) and not run.is_lookup(call)]
    calls = [call for call in calls if _counts(run, call)]
    for kind in group_calls(
        calls, lambda call: (_kind(run, call), group_or_server(call.dst) == group_or_server(server))
    ).values():
        if not _is_routine(run, kind, server):
            with_key = [call for call in kind if run.topic(call) == "data"]  # a transfer may have many parts
            last = [kind[-1], *with_key[-1:], *([] if run.is_agreement(kind[-1]) else _reordered(kind, period))]
            heard += [call for call in last if call.delivered_at >= period.start or not call.reply]
    if not any(map(run.values_in, heard)):  # the server has missed the write, so its data is that of the copy before
        heard += [call for call in calls if call.delivered_at < period.start and run.topic(call) == "data"][-1:]
    return heard if run.subject.key else heard + _from_the_test(run, server, only_changes=bool(heard))


def between_retries(run: TraceIndex) -> Iterator[Call]:
    """If a group got a write twice, yield the last data of any shard that it got in between.

    That data comes with a table of executed requests, which may have replaced the group's own.
    """
    group_or_server = run.groups.group_or_server
    for began in run.writes:
        tries = attempts(run.tries(began))
        if (
            run.subject.shard is None
            or len(tries) < 2
            or group_or_server(tries[0].dst) != group_or_server(tries[1].dst)
        ):
            continue
        first, retry = tries
        moves = []
        for call in run.between_servers:
            is_move = call.reply and group_or_server(call.src) != group_or_server(call.dst) and not run.is_lookup(call)
            if is_move and first.sent_at < call.delivered_at < retry.delivered_at:
                received = {group_or_server(call.dst): call.request, group_or_server(call.src): call.replies[0]}.get(
                    group_or_server(retry.dst)
                )
                if received and has_table_of_clients(content(received)):
                    moves.append(call)
        yield from moves[-1:]


def _kind(run: TraceIndex, call: Call) -> tuple[str, bool]:
    """Return a call's method. Unless the subject is an instance, agreements differ only in whether they arrived."""
    if run.is_agreement(call) and run.subject.instance is None:
        return "", bool(call.arrived_at)
    return call.method, True


def _from_the_test(run: TraceIndex, server: str, only_changes: bool) -> list[Call]:
    """Return the test's last request of each method to a server, before the failing one."""
    calls = [call for call in run.calls if (call.src, call.dst) == (HARNESS, server) and run.topic(call) != "other"]
    calls = [call for call in calls if call.sent_at < (run.focus.asked or 0)]
    only_changes = only_changes or bool(run.focus.compared) or run.focus.is_hang
    return last_of_each((call for call in calls if call.is_a_change or not only_changes), lambda call: call.method)


def _counts(run: TraceIndex, call: Call) -> bool:
    """Whether a call can explain the failure. An agreement on a disputed value is already on that value's path."""
    if run.is_agreement(call) and (run.subject.key or run.subject.values) and not run.focus.is_hang:
        return run.topic(call) == "data"
    if run.focus.is_hang and run.subject.key and run.subject.shard is None:
        return True  # a server without shards hangs for all keys alike
    is_a_read = run.subject.key and call.returned_at and is_get_request(call.request) and run.topic(call) == "subject"
    return run.topic(call) != "other" and not is_a_read


def _is_routine(run: TraceIndex, kind: Sequence[Call], server: str) -> bool:
    """Whether these calls of one method cannot have changed a key here: heartbeats, or data sent to a backup."""
    last = kind[-1]
    if not run.subject.key or run.focus.is_hang or last.returned_at is None:
        return False
    if last.src == server and run.subject.shard is None and has_text(last.request.body, run.subject.key, whole=True):
        return True
    if any(map(run.is_late, kind)):
        return False
    has_table = any(map(has_empty_table, last.messages))
    return run.topic(last) == "neither" and not has_table and len(run.equal_to(last)) > 1


def _reordered(calls: Sequence[Call], period: range) -> list[Call]:
    """Return the last call that a later, different one of its caller has overtaken, and that later one."""
    delivered = [call for call in calls if call.reply and call.delivered_at in period]
    for first, second in reversed(list(pairwise(sorted(delivered, key=lambda call: call.delivered_at)))):
        is_different = (first.identity, first.replies[0].body) != (second.identity, second.replies[0].body)
        if second.sent_at < first.sent_at and (first.src, first.dst) == (second.src, second.dst) and is_different:
            return [second, first]
    return []


def _role(lookups: Sequence[Call], period: range, is_in_log: bool) -> list[Call]:
    """Return the lookup that has brought a server its present view or configuration, or else the last failed one."""
    if not lookups or lookups[-1].returned_at is None:
        return list(lookups[-1:])
    if is_in_log:
        return []
    answered = [call for call in lookups if call.reply and call.returned_at]
    answered = [call for call in answered if any(configurations(content(call.replies[0])))] or answered
    newest = (call for call in answered if call.outcome == answered[-1].outcome)
    return [next(newest, lookups[-1]), *_reordered(lookups, period)]


def _changes_in_log(run: TraceIndex, calls: Sequence[Call], period: range) -> Iterator[Call]:
    """Yield the last configuration that a group has put into its log, and data in the log that may undo a write.

    In a hang, yield the last entry with the shard's data instead, and the last other one about it, such as a deletion.
    """
    if run.subject.shard is None:
        return
    entries = [call for call in calls if run.is_agreement(call) and call.reply]
    for call in reversed(entries):
        if any(configurations(content(call.request))):
            yield call
            break
    if run.focus.is_hang:
        of_shard = [call for call in entries if run.subject.shard in numbers_named(content(call.request), "shard")]
        yield from last_of_each((call for call in of_shard if not any(keys_in(content(call.request)))), run.topic)
        return
    entries = [call for call in entries if call.sent_at in period]
    for write in [call for call in entries if run.topic(call) == "subject" and run.values_in(call)][-1:]:
        copies = [call for call in entries if call.sent_at > write.sent_at and run.topic(call) == "data"]
        yield from [call for call in copies if not run.values_in(write) <= run.values_in(call)][-1:]
