"""Go backwards from a wrong answer to the server at which the data first went wrong.

Begin at the server that gave the answer, and take its inputs since the last write (`server_inputs`). If one of them is
a copy of the data that was already wrong, this server is innocent: go on at the sender, with its inputs before the
copy. The story has the first and the last copy of this chain, and the inputs of the server at which the chain ends.

If there is no wrong copy, the story has the inputs of the answering server, and the call that it made for the answer.
"""

from collections.abc import Sequence

from labs.story.call_lists import first_and_last, first_of, last_of, without_none
from labs.story.call_outcomes import Call
from labs.story.log_entries import log_entries
from labs.story.relevance import has_empty_table, stored_value
from labs.story.server_inputs import last_calls_by_method
from labs.story.trace_index import TraceIndex


def origin_of_wrong_answer(run: TraceIndex) -> list[Call]:
    """Return the chain of wrong copies, and the inputs of the server at its end."""
    wrong = run.wrong_call
    if wrong is None:
        return _inputs_of_suspect(run)
    answered_at = wrong.replied_at or run.focus.end
    copies, inputs = _follow_wrong_copies(run, wrong.dst, answered_at)
    if copies:
        return [*first_and_last(copies), *inputs]
    return [*inputs, *without_none(_call_for_the_answer(run, wrong, answered_at))]


def _inputs_of_suspect(run: TraceIndex) -> list[Call]:
    """If no call is known to be wrong, return the inputs of the first server that the failure names.

    If it names none, take the last server that got a message about the subject.

    Example:
          s1: leader of term 21
        + s1 → p3: AppendEntries(term=21, entries=[], leader_commit=300), 10 times → no reply
          the test fails
    """
    last_told = last_of(call.dst for call in run.between_servers if run.topic(call) == "subject")
    suspect = first_of(name for name in (*run.subject.servers, last_told) if name in run.servers)
    if suspect is None:
        return []
    return last_calls_by_method(run, suspect, range(run.focus.end))


def _follow_wrong_copies(run: TraceIndex, server: str, answered_at: int) -> tuple[list[Call], list[Call]]:
    """Return the wrong copies that lead to this server, the newest first, and the inputs of the earliest sender."""
    copies: list[Call] = []
    suspect = server
    inputs = last_calls_by_method(run, suspect, range(run.last_write, answered_at))
    while True:
        copy = _wrong_copy(run, suspect, inputs)
        if copy is None or not _sender_should_have_the_write(run, copy, suspect):
            return copies, inputs
        copies.append(copy)
        suspect = copy.src if _is_pushed_to(run, copy, suspect) else copy.dst
        inputs = _inputs_before_copy(run, suspect, copy)


def _is_pushed_to(run: TraceIndex, copy: Call, receiver: str) -> bool:
    """Whether a copy is in a request to the receiver's group. Otherwise the receiver has pulled it, in a reply."""
    return copy.dst_group == run.groups.group_or_server(receiver)


def _inputs_before_copy(run: TraceIndex, sender: str, copy: Call) -> list[Call]:
    """Return the inputs of a copy's sender. Leave out the same copy, as another replica has sent it earlier."""
    inputs = last_calls_by_method(run, sender, range(run.last_write, copy.sent_at))
    return [call for call in inputs if call.request.body != copy.request.body]


def _wrong_copy(run: TraceIndex, server: str, inputs: Sequence[Call]) -> Call | None:
    """Return the call that has last brought a server the key's data, if that data was already wrong.

    The data is wrong if it has each value in dispute as often as the wrong answer has. An empty table counts as a copy
    that lacks the key, but a call with the topic "data" is preferred to it.

    Example:
          pb-1 → pb-3: Transfer(2, {"a":"new"}) → lost
        + pb-1 → pb-3: Finish(2) → Done()                   an input of pb-3, which has sent the wrong copy
          pb-3 → pb-2: Transfer(3, {}) → Done()
          ck-2 gets "" from pb-2 for Get("a")
    """
    result = run.events[-1].body
    if not isinstance(result, str) or not run.writes:
        return None
    candidates = [call for call in inputs if call.reply and not run.is_lookup(call) and not run.is_agreement(call)]
    for call in sorted(candidates, key=lambda call: (run.topic(call) == "data", call.sent_at), reverse=True):
        message = call.request if _is_pushed_to(run, call, server) else call.replies[0]
        stored = stored_value(message, run.subject.key)
        if stored is not None or has_empty_table(message):
            is_wrong = all((stored or "").count(value) == result.count(value) for value in run.subject.values)
            return call if is_wrong else None
    return None


def _sender_should_have_the_write(run: TraceIndex, copy: Call, receiver: str) -> bool:
    """Whether the sender of a copy is to blame if the copy lacks the last write.

    It is not if the copy is older than the write. It is not either if the receiver has executed the write itself, and
    no data has gone to the sender since. In both cases the receiver should not have used the copy.

    Example:
        - pb-1 → vs: Ping(viewnum=1) → View(2, "pb-1", "pb-2")       an input of the innocent sender
          pb-1 → pb-2: Transfer(viewnum=2, {"a":"0"}) → Accepted()
          ck-1 → pb-1: Put("a", "pb-2") → Done()
          pb-1's Transfer arrives at pb-2 again
          ck-1 gets "0" from pb-2 for Get("a")
    """
    write = last_of(run.tries(run.last_write))
    if write is None or copy.sent_at < write.sent_at:
        return False
    if write.dst_group != run.groups.group_or_server(receiver):
        return True
    for call in run.between_servers:
        is_other_direction = call.method == copy.method and call.src_group != copy.src_group
        if write.sent_at < call.sent_at < copy.sent_at and is_other_direction and run.topic(call) == "data":
            return True
    return False


def _call_for_the_answer(run: TraceIndex, wrong: Call, answered_at: int) -> Call | None:
    """Return the call with which the server has passed the failing request on, to its log or to its backup.

    If the story has no such call, the server has answered on its own. With shards, the moves explain more.

    Example:
          mck1 → sm1-0: Query(-1) → Config(num=0)
        + sm1-0 → sm1-1,2: Accept(seq=0, Query(-1)) → Accepted()
          mck1 answers the test's Query(-1) with Config(num=0)
    """
    if run.subject.shard is not None:
        return None
    meanwhile = [
        call for call in run.between_servers if call.src == wrong.dst and wrong.sent_at < call.sent_at < answered_at
    ]
    relevant = [call for call in meanwhile if not run.is_lookup(call) and run.topic(call) != "other"]
    with_key = [call for call in relevant if run.names_the_key(call)]
    return last_of(log_entries(run, with_key)) or last_of(relevant)
