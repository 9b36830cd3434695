"""Find operations, configurations and data in the log of a group of replicas.

The replicas of a group execute their log in order, so a place in the log explains what they did. A trace has no logs,
but the agreements show them: an *entry* is a call that proposes something in an instance, such as an Accept.
"""

from collections import Counter
from collections.abc import Sequence

from labs.story.abbreviate_messages import is_status
from labs.story.call_lists import first_and_last, group_by, last_of, last_of_each, without_none
from labs.story.call_outcomes import Call, request_ids
from labs.story.consensus_rounds import preparation
from labs.story.relevance import has_configuration, keys_in, numbers_named
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content, scalars
from labs.traces.message_bodies import is_truncated

# --- one operation ---------------------------------------------------------------------------------------------------


def log_entries(run: TraceIndex, calls: Sequence[Call]) -> list[Call]:
    """Of the calls that carry one operation, return its first proposal in its first and in its last instance.

    Two entries show that the operation lost its first instance, or that it is in the log twice. The first method to
    carry the operation is taken to propose it. A copy of the data that contains its value is no entry of it.

    Example:
          the test → rsm-1: Submit("operation 0") → Place(index=0)
        + rsm-1 → rsm-0,2: Accept(seq=0, "operation 0") → Accepted()
          rsm-2 answers the test's Submit("operation 1") with Place(index=0)
    """
    agreements = [call for call in calls if run.is_agreement(call) and run.topic(call) != "data"]
    proposals = [call for call in agreements if call.method == agreements[0].method]
    by_instance = group_by(proposals, lambda call: (run.groups.group(call.src), _instances(call)))
    return first_and_last([in_instance[0] for in_instance in by_instance.values()])


def _instances(call: Call) -> frozenset[int]:
    """Return the instances that a request names: usually one, or none if the name of its field is unusual."""
    return frozenset(numbers_named(content(call.request), "instance"))


def competing_proposal(run: TraceIndex, proposal: Call, value: str) -> list[Call]:
    """If the last proposal in this instance lacks the value, return it and the round that has prepared it.

    The value has then lost its last place in the log, and nobody has proposed it again.

    Example:
          kv-0 → kv-1: Accept(seq=1, Append("k", "0 ")) → Accepted()
          kv-1: disk fault: lost, and replaced by an empty disk
        + kv-1 → kv-2: Prepare(wanted=[1]) → Promise(accepted=[])
        + kv-1 → kv-2: Accept(seq=1, Get("k")) → Accepted()
    """
    if not _instances(proposal):
        return []
    later = _later_in_instance(run, proposal)
    rival = last_of(call for call in later if call.method == proposal.method and call.reply)
    if rival is None or value in run.values_in(rival) or is_truncated(rival.request.body):
        return []
    return without_none(rival, preparation(run, rival, later))


def _later_in_instance(run: TraceIndex, proposal: Call) -> list[Call]:
    """Return the agreements of a proposal's group and instance that were delivered after it was sent."""
    group, instances = run.groups.group(proposal.src), _instances(proposal)
    later = [call for call in run.between_servers if call.src in group and call.delivered_at > proposal.sent_at]
    return [call for call in later if run.is_agreement(call) and _instances(call) == instances]


# --- a change that the test has asked for, such as a Join ------------------------------------------------------------


def entries_of_changes(run: TraceIndex) -> list[Call]:
    """Return the entries of each compared change that is in the log twice, or that got there after its answer.

    A single entry before the answer is the normal case, and explains nothing.

    Example:
          mck-1 → sm-0: Join(2) → Done(), but the reply is lost
        + sm-1 → sm-0: Accept(seq=4, Join(2)) → Accepted()
          mck-1 → sm-1: Join(2) → Done()
        + sm-1 → sm-0: Accept(seq=8, Join(2)) → Accepted()
    """
    calls = []
    for began in run.focus.compared:
        if run.events[began].kind != "request" or not run.is_a_change(began):
            continue
        tries = [call for call in run.tries(began) if call.arrived_at]
        if not tries:
            continue
        entries = _entries_of_request(run, began, tries)
        if len(entries) > 1 or any(entry.sent_at > tries[-1].delivered_at for entry in entries):
            calls += entries
    return calls


def _entries_of_request(run: TraceIndex, began: int, tries: Sequence[Call]) -> list[Call]:
    """Return the entries that contain all numbers and names of a clerk's request. Without ids, it cannot be found."""
    # A faulty clerk gives its retry another number, so look for both versions.
    versions = [_contents(call) for call in first_and_last(tries) if request_ids(call)]
    later = [call for call in run.between_servers if call.sent_at > began and run.is_agreement(call)]
    return log_entries(run, [call for call in later if _contains_any(call, versions)])


def _contains_any(call: Call, versions: Sequence[Counter[object]]) -> bool:
    return any(version <= _contents(call) for version in versions)


def _contents(call: Call) -> Counter[object]:
    """Count the numbers and names in a request."""
    return Counter(value for _, value in scalars(content(call.request)) if value and not is_status(value))


# --- a shard ---------------------------------------------------------------------------------------------------------


def entries_about_shard(run: TraceIndex, calls: Sequence[Call], period: range) -> list[Call]:
    """Of the calls of one group, return the entries that decide what it does with the subject's shard."""
    if run.subject.shard is None:
        return []
    entries = [call for call in calls if run.is_agreement(call) and call.reply]
    configuration = _last_configuration(entries)
    if run.focus.is_hang:
        return without_none(configuration, *_last_steps_of_move(run, entries))
    in_period = [call for call in entries if call.sent_at in period]
    return without_none(configuration, _data_that_undoes_write(run, in_period))


def _last_configuration(entries: Sequence[Call]) -> Call | None:
    """Return the last entry with a configuration. It shows which shards the group believes to own.

    Example:
        + kv-100-0 → kv-100-1,2: Accept(seq=0, NextConfig(num=1)) → Accepted()
          ck-1 → kv-100-0: Append("k", "D") → Done(), but the reply is lost
          ck-2 gets "DD" from kv-100-0 for Get("k")
    """
    for call in reversed(entries):
        if has_configuration(call.request):
            return call
    return None


def _last_steps_of_move(run: TraceIndex, entries: Sequence[Call]) -> list[Call]:
    """In a hang, return the last entry with the shard's data, and the last other one about it, such as a deletion.

    They show how far the move has got. The operations of clients on the shard are no steps of a move.

    Example:
          kv-100-0 → kv-101-1: Give(num=3, shard=0, {"2":"2"}) → Settled()
        + kv-101-1 → kv-101-2: Accept(seq=15, Part(num=3, shard=0, {"2":"2"})) → Accepted()
          the test fails; ck-old has waited for Get("2")
    """
    of_shard = [call for call in entries if run.subject.shard in numbers_named(content(call.request), "shard")]
    steps = [call for call in of_shard if not any(keys_in(content(call.request)))]
    return last_of_each(steps, run.topic)


def _data_that_undoes_write(run: TraceIndex, entries: Sequence[Call]) -> Call | None:
    """Return the last entry after the last write that installs a copy of the data without that write.

    Example:
          kv-101-1 → kv-101-2: Accept(seq=10, Put("2", "new")) → Accepted()
        + kv-101-0 → kv-101-1,2: Accept(seq=11, Part(num=3, shard=0, {"2":"old"})) → Accepted()
          ck-1 gets "old" from kv-101-0 for Get("2")
    """
    write = last_of(call for call in entries if run.topic(call) == "subject" and run.values_in(call))
    if write is None:
        return None
    copies = [call for call in entries if call.sent_at > write.sent_at and run.topic(call) == "data"]
    return last_of(call for call in copies if not run.values_in(write) <= run.values_in(call))
