"""Evidence from the check that failed: the calls that have brought the answers which contradict each other.

The check names the operations that it has compared, such as a Put and the Get that misses it. For each of them the
story has the clerk's try that was answered, and each earlier try that a server may have executed, too. The wrong answer
itself is the last line of the story (`operation_lines`).
"""

from collections.abc import Sequence

from labs.story.call_lists import attempts, first_of, last_of, without_none
from labs.story.call_outcomes import Call, request_ids
from labs.story.trace_index import TraceIndex
from labs.traces.events import HARNESS


def compared_calls(run: TraceIndex) -> list[Call]:
    """Return the calls of the compared operations, and those of the failing one."""
    calls = []
    for began in run.focus.compared:
        tries = [] if run.subject.is_computation else _tries_to_show(run, began)
        calls += tries
        calls += without_none(_request_of_the_test(run, began, tries))
    return calls + _tries_of_wrong_answer(run)


def _request_of_the_test(run: TraceIndex, began: int, tries: Sequence[Call]) -> Call | None:
    """Return the test's own request at index `began`. For a change, the clerk's tries say the same if there are any.

    Example:
        + the test → vs-1: GetView() → View(0, "", "")
          vs-1 answers the test's GetView() with View(1, "", "")
    """
    event = run.events[began]
    if event.kind != "request":
        return None
    request = run.by_id[event.id]
    if tries and request.is_a_change:
        return None
    return request


def _tries_of_wrong_answer(run: TraceIndex) -> list[Call]:
    """Return the tries of the failing operation. For a read with a single, punctual try, the last line says it all.

    Example:
          kv-0: paused
        + ck-old-2 → kv-0: Get("new") → delayed
          ck-old-2 gets "" from kv-0 for Get("new")
    """
    if run.focus.asked is None or run.focus.is_hang or run.subject.is_computation:
        return []
    tries = _tries_to_show(run, run.focus.asked)
    is_a_read = run.events[-1].kind == "answer" and run.events[-1].body is not None
    if is_a_read and not _is_retried_or_late(run, tries):
        return []
    return tries


def _is_retried_or_late(run: TraceIndex, tries: Sequence[Call]) -> bool:
    return len(set(tries)) > 1 or any(run.is_late(call) for call in tries)


def _tries_to_show(run: TraceIndex, began: int) -> list[Call]:
    """Return the tries that may have executed the operation or the request of the test at index `began`.

    If the test has only read through a clerk, as with Query, and all went well, its own request is enough.
    """
    tries = run.tries(began)
    executed = attempts(tries)
    if run.is_a_change(began):
        refused = _refused_but_executed(run, tries) if len(executed) == 1 else None
        return without_none(*executed, refused, _earlier_with_same_ids(run, tries))
    if run.events[began].kind == "call" or began == run.focus.asked or _is_retried_or_late(run, executed):
        return executed
    return []


def _refused_but_executed(run: TraceIndex, tries: Sequence[Call]) -> Call | None:
    """Return a try of a write that a server may have executed although it has refused it.

    Either the server has passed this try on, or it has answered the last try without passing that on, as if it knew it.

    Example:
        + ck-new → pb-2: Put("a", "111") → NotPrimary()
          ck-new → pb-2: Put("a", "111") → Done()
          ck-old gets "1" from pb-1 for Get("a")
    """
    last = tries[-1]
    refused = [call for call in tries if call.returned_at and call.status != last.status]
    if passed_on := first_of(call for call in refused if _was_passed_on(run, call)):
        return passed_on
    if _was_passed_on(run, last):
        return None
    return last_of(call for call in refused if call.dst == last.dst)


def _was_passed_on(run: TraceIndex, call: Call) -> bool:
    """Whether the server has sent a disputed value of this request to another one before it replied."""
    values = run.values_in(call)
    for event in run.events[call.sent_at : call.replied_at]:
        if event.kind == "request" and event.src == call.dst and values & run.values_in(run.by_id[event.id]):
            return True
    return False


def _earlier_with_same_ids(run: TraceIndex, tries: Sequence[Call]) -> Call | None:
    """Return the last request of an earlier operation that has the same ids as this write.

    A server takes the write for a repeat of that one, and answers without executing it.

    Example:
        + ck-1 → pb-1: Append(client=1667968305, seq=1, "k", "a") → Done()
          ck-1 → pb-1: Append(client=1667968305, seq=1, "k", "b") → Done()
          ck-1 gets "a" from pb-1 for Get("k")
    """
    if not tries:
        return None
    ids = request_ids(tries[-1])
    if not ids:
        return None
    earlier = [call for call in run.calls if call.sent_at < tries[0].sent_at and call.reply]
    of_clerks = [call for call in earlier if call.src not in run.servers and call.src != HARNESS]
    return last_of(call for call in of_clerks if request_ids(call) == ids)
