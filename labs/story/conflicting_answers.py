"""Evidence from the check that failed: the calls that have brought the answers which contradict each other.

The check names the operations that it has compared, such as a Put and the Get that misses it. For each of them the
story has the clerk's try that was answered, and each earlier try that a server may have executed, too. The wrong answer
itself is the last line of the story (`operation_lines`).

If the check has compared two reads, the story also has the changes between them.
"""

from collections.abc import Collection, Sequence
from itertools import pairwise
from typing import Final

from labs.story.call_lists import attempts, first_of, last_of, without_none
from labs.story.call_outcomes import Call, request_ids
from labs.story.lines import Line
from labs.story.operation_lines import changes_line
from labs.story.relevance import has_text
from labs.story.trace_index import TraceIndex
from labs.traces.events import HARNESS

MAX_CHANGES: Final = 8
"""The line about the changes between two reads names this many, and counts the rest. A storm may have hundreds."""


def compared_calls(run: TraceIndex) -> list[Call]:
    """Return the calls of the compared operations, and those of the failing one."""
    calls = []
    for began in run.focus.compared:
        tries = [] if run.subject.is_computation else _tries_to_show(run, began)
        calls += tries
        calls += without_none(_request_of_the_test(run, began, tries))
    return calls + _tries_of_wrong_answer(run)


def changes_between_answers(run: TraceIndex, shown: Collection[Call]) -> list[Line]:
    """Return a line for the changes between each two compared reads, unless their calls are `shown` anyway.

    The check knows only that the answers differ. A change in between may have altered what it should not.

    Example:
          the test → mck: Query(-1) → Config(num=2, groups={1, 2})
        + the test asks for Leave(1)
          mck answers the test's Query(2) with Config(num=2, groups={2})
    """
    compared = sorted(without_none(run.focus.asked, *run.focus.compared))
    reads = [at for at in compared if not run.is_a_change(at)]
    if not reads[1:]:
        return []
    lines = []
    for earlier, later in pairwise(at for at in compared if reads[0] <= at <= reads[-1]):
        between = range(earlier + 1, later)
        changes = [at for at in between if at not in run.episode and _changes_the_subject(run, at)]
        if untold := [at for at in changes if not _is_shown(run, at, shown)]:
            lines.append(changes_line(run, untold, "the test asks for", MAX_CHANGES))
    return lines


def with_writes_left_out(run: TraceIndex, last: Line, lines: Sequence[Line]) -> Line:
    """Add to the `last` line how many writes of its key have begun since the compared ones, and are in no line.

    Example:
          ck-1 → pb-1: Append("k", "b") → Done()
        - ck-1 gets "a" from pb-1 for Get("k")
        + ck-1 gets "a" from pb-1 for Get("k") (1 earlier write not shown)
    """
    compared, asked = run.focus.compared, run.focus.asked
    if asked is None or not run.subject.key or not compared or not all(map(run.is_a_change, compared)):
        return last  # after a read, `changes_between_answers` has the writes
    told = {number for line in lines for number in line.calls}
    shown = {call for call in run.calls if call.request.id in told}
    later = [at for at in range(max(compared) + 1, asked) if at not in run.episode and _changes_the_subject(run, at)]
    count = sum(not _is_shown(run, at, shown) for at in later)
    if not count:
        return last
    note = f" ({count} earlier {'write' if count == 1 else 'writes'} not shown)"
    shorter = tuple(text + note for text in last.shorter)
    return last._replace(text=last.text + note, shorter=shorter)


def _is_shown(run: TraceIndex, began: int, shown: Collection[Call]) -> bool:
    """Whether the test's request at index `began` is among these calls, or a clerk's try for it."""
    event = run.events[began]
    clerk = event.src if event.kind == "call" else event.dst
    if any(call.sent_at == began for call in shown):
        return True
    return any(call.src == clerk for call in shown) and not set(run.tries(began)).isdisjoint(shown)


def _changes_the_subject(run: TraceIndex, index: int) -> bool:
    """Whether an event begins a change, and not one of another key, instance or cluster."""
    event = run.events[index]
    if not run.is_a_change(index):
        return False
    if event.kind == "call":
        return bool(run.subject.key) and has_text(event.body, run.subject.key, whole=True)
    if event.dst in run.groups.servers - run.servers:
        return False
    call = run.by_id[event.id]
    return run.names_the_key(call) if run.subject.key else run.topic(call) != "other"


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
