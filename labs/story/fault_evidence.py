"""Evidence of faults: those that the failure needs, a sweep's episode, and those that have hit the story's servers.

A run may have hundreds of faults. The story has:

1. Each fault that the failure needs, and the message that a sweep has stopped, whatever they are about.
   If such a fault has hit a clerk's call, the clerk's last try follows.
2. For each server that appears in the story, its last death and its last fault of the disk. A pause counts only if it
   has delayed a call of the story, or lasts until the end.
3. The first call of a server after a quick restart, with which it learns its role.
4. The cuts of links and the test's changes during a sweep's episode.
5. In real processes, the cuts of links.

A fault of a single message needs no line of its own, because the line of the message says what became of it. In the
simulation, the same holds for a cut.
"""

from collections.abc import Collection, Sequence
from typing import Final

from labs.story.call_lists import first_of, last_of, without_none
from labs.story.call_outcomes import SIMULTANEOUS_SECONDS, Call
from labs.story.lines import Line, LineKind
from labs.story.operation_lines import changes_line
from labs.story.server_groups import format_links, format_names
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import verb
from labs.traces.events import RandomFault
from labs.traces.fault_states import StateSpan, spans

MAX_CUTS: Final = 3
"""A story has lines for at most this many changes of the links, the last ones. A storm may have dozens."""
MAX_STEPS: Final = 3
"""The line about an episode names this many steps of the test, and counts the rest."""
INCIDENT: Final = ""
"""The state of a span that stands for a single fault of a disk, which has no duration."""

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


# --- faults of servers -----------------------------------------------------------------------------------------------


def server_faults(run: TraceIndex, servers: Collection[str], calls: Collection[Call]) -> list[StateSpan]:
    """Return the last fault of each kind that matters for each server, in order."""
    last = {}
    for span in _faults_of_servers(run):
        if _has_hit_story(span, servers, calls) or _lasts_until_failure(run, span, servers):
            last[span.target, span.state] = span
    return sorted(last.values(), key=lambda span: span.begin)


def _faults_of_servers(run: TraceIndex) -> list[StateSpan]:
    """Return all faults of servers and clerks. A clerk that ends for good has just left, which is no fault."""
    before_the_failure = run.events[:-1]  # a crash at the very end is no fault, but the failure itself
    faults = []
    for span in spans(before_the_failure):
        is_of_link = len(span.target) > 1
        if not is_of_link and (span.end or span.target[0] in run.groups.servers):
            faults.append(span)
    for at, event in enumerate(run.events):
        if event.exact_kind == "disk fault":
            faults.append(StateSpan(INCIDENT, event.target, at, ended_by=(), end=at))
    return faults


def _has_hit_story(span: StateSpan, servers: Collection[str], calls: Collection[Call]) -> bool:
    """Whether a fault has hit the memory or disk of one of the story's `servers`, or has delayed its `calls`.

    Example:
        + kv-0: paused until 3.2853 s
          ck-old-2 → kv-0: Get("new") → delayed
          ck-old-2 gets "" from kv-0 for Get("new")
    """
    (server,) = span.target
    if server not in servers:
        return False
    return span.state in ("dead", "faulty disk", INCIDENT) or any(_overlaps(span, call) for call in calls)


def _overlaps(span: StateSpan, call: Call) -> bool:
    """Whether a fault of the caller or the called server, which has ended, was in force during a call."""
    if span.end is None or span.target[0] not in (call.src, call.dst):
        return False
    return span.begin < call.delivered_at and call.sent_at < span.end


def _lasts_until_failure(run: TraceIndex, span: StateSpan, servers: Collection[str]) -> bool:
    """Whether one of the story's `servers` is still down at the end, or a replica of the one with the wrong answer.

    That replica is in no line, but its absence explains why another server has answered.

    Example:
        + kv-0: killed
        + kv-1: paused
          ck-1 gets an answer from kv-2 for Put("a", "3")
    """
    if span.end is not None:
        return False
    (server,) = span.target
    return server in servers or (run.wrong_call is not None and server in run.groups.group(run.wrong_call.dst))


def calls_after_restarts(run: TraceIndex, faults: Sequence[StateSpan]) -> list[Call]:
    """Return the call with which each quickly restarted server has asked a coordinator for its role.

    Only this call can tell the coordinator, such as a view service, that the server has lost its memory. After a long
    death, the coordinator has noticed anyway.

    Example:
          pb-2: killed and restarted
        + pb-2 → vs: Ping(viewnum=0) → View(2, "pb-1", "pb-2")
          reader-a gets "old" from pb-2 for Get("a")
    """
    first_calls = []
    for span in faults:
        if span.state != "dead" or span.end is None:
            continue
        if not run.is_long_after(span.end, run.events[span.begin]):
            first_calls += without_none(_first_call_to_coordinator(run, span.target[0], span.end))
    return first_calls


def _first_call_to_coordinator(run: TraceIndex, server: str, since: int) -> Call | None:
    """Return a server's first answered call after the index `since` to a server that is alone in its group."""
    own = [call for call in run.between_servers if call.src == server and call.sent_at > since]
    return first_of(call for call in own if call.reply and len(run.groups.group(call.dst)) == 1)


def server_lines(run: TraceIndex, faults: Sequence[StateSpan], calls: Collection[Call]) -> list[Line]:
    """Return a line for each fault. Equal faults at the same time share a line, unless one of `calls` is between."""
    lines: list[Line] = []
    for span in faults:
        event = run.events[span.begin]
        label = verb(event).removeprefix("is ").removeprefix("has a ") + _end_of(run, span)
        names = {event.src}
        for line in list(lines):
            is_same = line.label == label and event.t <= line.time + SIMULTANEOUS_SECONDS
            if is_same and not any(line.event < call.sent_at < span.begin for call in calls):
                names.update(line.dst)
                lines.remove(line)
        servers = tuple(sorted(names))
        kind: LineKind = "death" if span.state == "dead" else "fault"
        text = f"{format_names(servers)}: {label}"
        lines.append(Line(event.t, text, kind=kind, event=span.begin, dst=servers, label=label))
    return lines


def _end_of(run: TraceIndex, span: StateSpan) -> str:
    """Say when a fault has ended. Empty if it has not, or if it has no duration."""
    if span.end is None or span.state == INCIDENT:
        return ""
    ended = run.events[span.end].t
    if span.state != "dead":
        return f" until {ended:.4f} s"
    return " and restarted" if _ends_at_once(run, span) else f", restarted at {ended:.4f} s"


def _ends_at_once(run: TraceIndex, span: StateSpan) -> bool:
    return span.end is not None and run.events[span.end].t <= run.events[span.begin].t + SIMULTANEOUS_SECONDS


# --- faults of links -------------------------------------------------------------------------------------------------


def cut_lines(run: TraceIndex, lines: Sequence[Line]) -> list[Line]:
    """Return the lines of the last cuts that matter for a story with these `lines`. Cuts made together share a line."""
    changes: list[list[StateSpan]] = []
    for span in run.spans:
        if span.state != "cut" or span.target[1] not in run.servers or _ends_at_once(run, span):
            continue
        if not _is_of_episode(run, span) and not _hides_real_calls(run, span, lines):
            continue
        if change := first_of(cuts for cuts in changes if _are_together(run, cuts[-1], span)):
            change.append(span)
        else:
            changes.append([span])
    return [_line_of_cuts(run, cuts) for cuts in changes[-MAX_CUTS:]]


def _is_of_episode(run: TraceIndex, cut: StateSpan) -> bool:
    """Whether a link between servers was cut while a sweep had stopped a message. The sweep has done it on purpose.

    Example:
          kv-100-0 → kv-100-1: Accept(seq=12, Get("2")) → delayed
        + cut: kv-100-0 ↔ kv-101-0
          ck-1 gets "" from kv-100-0 for Get("2")
    """
    return cut.begin in run.episode and cut.target[0] in run.servers


def _hides_real_calls(run: TraceIndex, cut: StateSpan, lines: Sequence[Line]) -> bool:
    """Whether, in real processes, a cut is in force at one of the `lines`, for a server or for a clerk of that line.

    A real call on a cut link leaves no event, so no line of a message can show the cut.

    Example:
        + cut until 1.2000 s: pb-1 → pb-2
          ck-1 → pb-1: Write("a", "new") → Done()
          ck-2 gets "" from pb-2 for Get("a")
    """
    if run.header.world != "process":
        return False
    caller = cut.target[0]
    return any(cut.lasts_at(line.event) and caller in (*run.servers, line.src, *line.dst) for line in lines)


def _line_of_cuts(run: TraceIndex, cuts: Sequence[StateSpan]) -> Line:
    links = [(span.target[0], span.target[1]) for span in cuts]
    last = cuts[-1]
    text = f"cut{_end_of(run, last)}: {format_links(links)}"
    return Line(run.events[last.begin].t, text, kind="fault", event=last.begin)


def _are_together(run: TraceIndex, one: StateSpan, other: StateSpan) -> bool:
    """Whether two spans begin and end at nearly the same times. Real links change one after the other."""
    if not _are_simultaneous(run, one.begin, other.begin):
        return False
    if one.end is None or other.end is None:
        return one.end == other.end
    return _are_simultaneous(run, one.end, other.end)


def _are_simultaneous(run: TraceIndex, one: int, other: int) -> bool:
    return abs(run.events[one].t - run.events[other].t) <= SIMULTANEOUS_SECONDS
