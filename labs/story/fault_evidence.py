"""Evidence that goes with faults: the marks of those that the failure needs, and the calls that show their effects.

1. Each fault that the failure needs, and the message that a sweep has stopped, is in the story whatever it is about.
   If such a fault has hit a clerk's call, the clerk's last try follows.
2. The test's changes during a sweep's episode.
3. The first call of a server after a quick restart, with which it learns its role.

`fault_lines` has the lines of all other faults.
"""

from collections.abc import Collection, Sequence
from typing import Final

from labs.story.call_lists import first_of, last_of, without_none
from labs.story.call_outcomes import Call
from labs.story.fault_lines import faults_of_processes
from labs.story.lines import Line
from labs.story.operation_lines import changes_line
from labs.story.trace_index import TraceIndex
from labs.traces.events import RandomFault

MAX_STEPS: Final = 3
"""The line about an episode names this many steps of the test, and counts the rest."""

# --- by experiment ---------------------------------------------------------------------------------------------------


def retries(run: TraceIndex, hit: Sequence[Call]) -> list[Call]:
    """If a fault has hit a clerk's call about the key, or for a change such as a Join, return the clerk's last try.

    The fault does harm through the retry, which may be executed a second time.

    Example:
          ck-1 → kv-1: Get("a") → lost
        + ck-1 → kv-0: Get("a") → Value("")
          ck-1 gets "11" from kv-1 for Get("a")
    """
    last_tries = []
    for call in hit:
        began = _operation_of(run, call)
        if began is None or began == run.focus.asked or call.stopped:
            continue
        is_of_clerk = run.events[began].kind == "call"
        matters = run.topic(call) == "subject" if is_of_clerk else run.is_a_change(began)
        if matters:
            last_tries += without_none(last_of(run.tries(began)))
    return last_tries


def _operation_of(run: TraceIndex, call: Call) -> int | None:
    """Return the index of the last operation that the caller began, or the last request that it got, before a call."""
    for at in reversed(range(call.sent_at)):
        event = run.events[at]
        if (event.kind == "call" and event.src == call.src) or (event.kind == "request" and event.dst == call.src):
            return at
    return None


def mark_needed_faults(run: TraceIndex, lines: Sequence[Line], needed: Sequence[RandomFault]) -> list[Line]:
    """Mark the line of each needed fault. If a fault has no line yet, add one.

    Example:
          pb-1 → pb-2: Forward("a", "new") → lost
        + ^ The test passes without this: Forward from pb-1 to pb-2 is lost.
    """
    marked = list(lines)
    for fault in needed:
        place = first_of(place for place, line in enumerate(marked) if _shows(line, fault))
        if place is None:
            index = next(index for index, event in enumerate(run.events) if event.t >= fault.time)
            marked.append(Line(fault.time, fault.text, kind="fault", event=index, needed=(fault.text,)))
        else:
            marked[place] = marked[place]._replace(needed=(*marked[place].needed, fault.text))
    return marked


def _shows(line: Line, fault: RandomFault) -> bool:
    if fault.call:
        return fault.call in line.calls
    return line.kind in ("fault", "death") and line.time == fault.time


# --- in a sweep or a program -----------------------------------------------------------------------------------------


def meanwhile_lines(run: TraceIndex) -> list[Line]:
    """Return one line for the changes that the test has asked for during the episode, unless they have their own.

    The stopped message does harm because these changes have overtaken it.

    Example:
          kv-100-0 → kv-100-1: Accept(seq=12, Get("2")) → delayed
        + meanwhile, the test asks for Move(shard=0, gid=101), Append("3", "writer:4 "), …
          ck-1 gets "" from kv-100-0 for Get("2")
    """
    have_own_line = run.focus.asked, *run.focus.compared
    steps = [at for at in run.episode if run.is_a_change(at) and at not in have_own_line]
    return [changes_line(run, steps, "meanwhile, the test asks for", MAX_STEPS)] if steps else []


def program_lines(run: TraceIndex) -> list[Line]:
    """Return a line for each step of a program. The failure's message lists them, so only the diagram repeats them."""
    lines = []
    for at, event in enumerate(run.events):
        if event.subkind == "program step":
            text = f"step {event.data.count}" if event.data.count else "all faults end"
            lines.append(Line(event.t, text, event=at, label=event.text))
    return lines


# --- after a restart --------------------------------------------------------------------------------------------------


def calls_after_restarts(run: TraceIndex, servers: Collection[str]) -> list[Call]:
    """Return the call with which each of these servers has asked a coordinator for its role after a quick restart.

    Only this call can tell the coordinator, such as a view service, that the server has lost its memory. After a long
    death, the coordinator has noticed anyway.

    Example:
          pb-2: killed and restarted
        + pb-2 → vs: Ping(viewnum=0) → View(2, "pb-1", "pb-2")
          reader-a gets "old" from pb-2 for Get("a")
    """
    first_calls = []
    last_deaths = {span.target[0]: span for span in faults_of_processes(run) if span.state == "dead"}
    for server, span in last_deaths.items():
        if server in servers and span.end is not None and not run.is_long_after(span.end, run.events[span.begin]):
            first_calls += without_none(_first_call_to_coordinator(run, server, span.end))
    return first_calls


def _first_call_to_coordinator(run: TraceIndex, server: str, since: int) -> Call | None:
    """Return a server's first answered call after the index `since` to a server that is alone in its group."""
    own = [call for call in run.between_servers if call.src == server and call.sent_at > since]
    return first_of(call for call in own if call.reply and len(run.groups.group(call.dst)) == 1)
