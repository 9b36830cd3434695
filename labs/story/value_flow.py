"""Evidence of a wrong answer: how far the right value got, and where the wrong one first appeared."""

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Any, Final

from labs.story.abbreviate_messages import shortened
from labs.story.call_outcomes import Call, attempts, group_calls, last_of_each
from labs.story.consensus_rounds import (
    competing_proposal,
    deciding_rounds,
    entries_of_changes,
    last_value_sent_to,
    log_entries,
)
from labs.story.lines import Line
from labs.story.relevance import disputed_values_in, has_empty_table, has_text, numbers_named, stored_value
from labs.story.server_inputs import between_retries, last_calls_by_method, last_changes, last_received
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content, scalars
from labs.traces.events import HARNESS
from labs.traces.message_bodies import is_truncated

MAX_PINGS: Final = 6
"""A story has at most this many Pings from before a wrong view, and as many from after it."""


def value_flow_calls(run: TraceIndex) -> Iterator[Call]:
    """Yield the calls that show what became of the values in dispute."""
    subject = run.subject
    if run.focus.halted:
        yield from (*last_changes(run), *last_received(run, run.focus.halted))
    elif subject.view is not None:
        yield from _of_view(run)
    elif subject.instance is not None and subject.values:
        yield from deciding_rounds(run)
    elif not run.focus.is_hang:
        origin = list(_origin(run))
        for value in subject.values:
            yield from (call for call in _path(run, value) if not _is_twin(run, call, origin))
        yield from (*entries_of_changes(run), *between_retries(run), *origin)
    elif subject.shard is None:  # between groups, a hang is about the shard, and not about one value
        for value in subject.values[-2:]:
            yield from _path(run, value)


# --- the value of a key, or an operation in a log --------------------------------------------------------------------


def _path(run: TraceIndex, value: str) -> Iterator[Call]:
    """Yield the first and the last hop of a value between servers, and its places in the log of a group of replicas.

    An outdated value is followed only after the last write, when it could do harm.
    """
    since = max(run.writes, default=0) if _is_outdated(run, value) else 0
    calls = [call for call in run.calls if call.delivered_at > since and run.topic(call) in ("data", "subject")]
    calls = [call for call in calls if value in run.values_in(call)]
    proposing = [call for call in calls if value in disputed_values_in(call.request, run.subject)]
    yield from [call for call in proposing if call.src == HARNESS][:1]
    places = log_entries(run, proposing)
    yield from places
    for last in places[-1:]:
        yield from competing_proposal(run, last, value)
    if places and run.wrong_call and run.subject.shard is None:
        yield from last_value_sent_to(run, calls, run.wrong_call.dst, value)
    group_or_server = run.groups.group_or_server
    calls = [call for call in calls if call.src in run.servers and not run.is_agreement(call)]
    calls = [call for call in calls if group_or_server(call.src) != group_or_server(call.dst)]
    hops = group_calls(
        calls, lambda call: (group_or_server(call.src), group_or_server(call.dst), call.method, run.topic(call))
    )
    operations = [hop for hop in hops.values() if run.topic(hop[0]) == "subject"]
    for hop in operations[:1] + operations[-1:]:
        yield from [*attempts(hop), *[call for call in hop if call.arrived_at][:1]]
    for hop in [hop for hop in hops.values() if run.topic(hop[0]) == "data"][:1]:
        yield next(call for call in hop if call.status == hop[-1].status)


def _is_twin(run: TraceIndex, call: Call, others: Sequence[Call]) -> bool:
    """Whether another replica of the caller's group has made the same call, with no write in between."""
    group_or_server = run.groups.group_or_server
    twins = [
        other for other in others if other.src != call.src and group_or_server(other.src) == group_or_server(call.src)
    ]
    writes = [each.sent_at for at in run.writes for each in run.tries(at)[-1:]]
    twins = [other for other in twins if not any(call.sent_at < at < other.sent_at for at in writes)]
    return any((other.request.body, other.outcome) == (call.request.body, call.outcome) for other in twins)


def _is_outdated(run: TraceIndex, value: str) -> bool:
    """Whether a value is that of an earlier Put, which the wrong answer still has or which a later Put has replaced."""
    writes = run.writes
    puts = [written for at, written in writes.items() if run.events[at].method == "put"]
    if value not in puts or value == writes[max(writes)]:
        return False
    return value != puts[-1] or (bool(value) and value in str(run.events[-1].body))


def _origin(run: TraceIndex) -> Iterator[Call]:
    """Yield what the server with the wrong answer had heard. If it got wrong data from another one, go on there."""
    wrong = run.wrong_call
    if wrong is None:
        last_told = [call.dst for call in run.between_servers if run.topic(call) == "subject"][-1:]
        for server in [name for name in (*run.subject.servers, *last_told) if name in run.servers][:1]:
            yield from last_calls_by_method(run, server, range(run.focus.end))
        return
    server, before = wrong.dst, wrong.replied_at or run.focus.end
    during = [call for call in run.between_servers if call.src == server and wrong.sent_at < call.sent_at < before]
    group_or_server, since = run.groups.group_or_server, max(run.writes, default=0)
    heard = last_calls_by_method(run, server, range(since, before))
    copies = []
    while (copy := _wrong_copy(run, server, heard)) and _should_have_the_write(run, copy, server):
        copies.append(copy)
        server = copy.src if group_or_server(copy.dst) == group_or_server(server) else copy.dst
        heard = last_calls_by_method(run, server, range(since, copy.sent_at))
        heard = [call for call in heard if call.request.body != copy.request.body]  # as sent by another replica
    yield from [*copies[:1], *copies[-1:], *heard]
    if not copies and run.subject.shard is None:
        yield from _for_the_answer(run, during)


def _should_have_the_write(run: TraceIndex, copy: Call, receiver: str) -> bool:
    """Whether the sender of a copy is to blame if it lacks the write.

    It is not if the copy is older, or if the receiver has executed the write itself and has passed no data on since.
    """
    group_or_server = run.groups.group_or_server
    for write in run.tries(max(run.writes))[-1:]:
        if copy.sent_at < write.sent_at:
            return False
        between = [call for call in run.between_servers if write.sent_at < call.sent_at < copy.sent_at]
        back = [
            call
            for call in between
            if call.method == copy.method and group_or_server(call.src) != group_or_server(copy.src)
        ]
        return group_or_server(write.dst) != group_or_server(receiver) or any(
            run.topic(call) == "data" for call in back
        )
    return False


def _for_the_answer(run: TraceIndex, calls: Sequence[Call]) -> list[Call]:
    """Of a server's calls while it worked on the failing request, return the last that passes this request on."""
    calls = [call for call in calls if not run.is_lookup(call) and run.topic(call) != "other"]
    with_key = [call for call in calls if run.subject.key and has_text(call.request.body, run.subject.key, whole=True)]
    return log_entries(run, with_key)[-1:] or with_key[-1:] or calls[-1:]


def _wrong_copy(run: TraceIndex, server: str, heard: Sequence[Call]) -> Call | None:
    """Return the call that has last brought a server the key's data, if that data was already wrong."""
    result = run.events[-1].body
    if not isinstance(result, str) or not run.writes:
        return None
    calls = [call for call in heard if call.reply and not run.is_lookup(call) and not run.is_agreement(call)]
    for call in sorted(calls, key=lambda call: (run.topic(call) != "data", -call.sent_at)):
        is_pushed = run.groups.group_or_server(call.dst) == run.groups.group_or_server(server)
        message = call.request if is_pushed else call.replies[0]
        stored = stored_value(message, run.subject.key)
        if stored is not None or has_empty_table(message):
            is_wrong = all((stored or "").count(value) == result.count(value) for value in run.subject.values)
            return call if is_wrong else None
    return None


# --- a view ----------------------------------------------------------------------------------------------------------


def _of_view(run: TraceIndex) -> Iterator[Call]:
    """Yield each server's last Ping before the wrong view first appeared, and its different Pings since then."""
    calls = [call for call in run.calls if call.dst == run.subject.asked and not run.is_under_way(call)]
    answered = (call for call in calls if call.reply)
    with_view = (call for call in answered if run.subject.view in numbers_named(content(call.replies[0]), "view"))
    appeared = next((call.sent_at for call in with_view), run.focus.end)
    pings = [call for call in calls if call.src in run.servers or call.speaker != call.src]
    before = last_of_each((call for call in pings if call.sent_at < appeared), lambda call: call.speaker)
    later = group_calls((call for call in pings if call.sent_at >= appeared), lambda call: call.speaker).values()
    since = [list(equal)[-1] for own in later for _, equal in groupby(own, key=lambda call: call.identity)]
    since.sort(key=lambda call: call.sent_at)
    yield from before[-MAX_PINGS:] + since[-MAX_PINGS:]
    yield from _played_restarts(pings)[-1:]


def _played_restarts(pings: Sequence[Call]) -> list[Call]:
    """Return the Pings with which the test has played a restart: number 0, after a higher number."""
    numbers: dict[str, int] = {}
    restarts = []
    for call in pings:
        number = max(numbers_named(content(call.request), "view"), default=0)
        if call.src == HARNESS and number == 0 < numbers.get(call.speaker, 0):
            restarts.append(call)
        numbers[call.speaker] = number
    return restarts


# --- a value that never came -----------------------------------------------------------------------------------------


def describe_missed_writes(run: TraceIndex) -> Iterator[Line]:
    """Say which answered writes have never reached the server that gave the wrong answer."""
    key = run.subject.key
    if run.wrong_call is None or not run.has_all_messages or not key:
        return
    server = run.wrong_call.dst
    received = [call.request for call in run.calls if call.dst == server and call.arrived_at]
    received += [reply for call in run.calls if call.src == server and call.returned_at for reply in call.replies]
    if any(is_truncated(message.body) for message in received):  # the part that was cut may have the value
        return
    names = {event.src for event in run.events if event.kind == "start"}
    answered = [value for at, value in run.writes.items() if run.events[at].id in run.answered_at]
    for value in dict.fromkeys(answered):
        if value and not any(_may_have(content(message), value, key, names) for message in received):
            text = f"until now, no message with {shortened(value, 0)} has reached {server}"
            yield Line(run.events[-1].t, text, event=run.focus.end, dst=(server,))


def _may_have(body: Any, value: str, key: str, names: set[str]) -> bool:
    """Whether the body of a message may contain this value, which was written to `key`.

    The value may be in encoded data, in the name of a field, or in a text. It does not count if it is only a part of
    the key, or of one of the `names` of servers and clerks.
    """
    texts = [(field, text) for field, text in scalars(body) if isinstance(text, str)]
    if any(value.encode().hex() in text for field, text in texts if field == "hex"):
        return True
    if value != key and any(field == value for field, _ in scalars(body)):
        return True
    fields = [field for field, text in texts if text == value or (value in text and text not in (*names, key))]
    if value == key:  # the text must then occur twice, or be stored under the key
        return len(fields) >= 2 or key in fields
    return bool(fields)
