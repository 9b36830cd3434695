"""Evidence of faults: those that the failure needs, a sweep's episode, and those that have hit the story's servers.

A fault of a single message needs no line of its own, because the line of the message says what became of it.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS, SIMULTANEOUS_SECONDS, Call
from labs.story.conflicting_answers import operation_text
from labs.story.lines import Line
from labs.story.server_groups import format_links, format_names
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import verb
from labs.traces.events import RandomFault
from labs.traces.fault_states import StateSpan, spans

MAX_CUTS: Final = 3
"""A story has lines for at most this many changes of the links, the last ones. A storm may have dozens."""
MAX_STEPS: Final = 3
"""The line about an episode names this many steps of the test, and counts the rest."""

# --- by experiment ---------------------------------------------------------------------------------------------------


def retries(run: TraceIndex, hit: Sequence[Call]) -> Iterator[Call]:
    """If a fault has hit a clerk's call about the key, or for a change such as a Join, yield the clerk's last try."""
    for call in hit:
        for began in reversed(range(call.sent_at)):
            event = run.events[began]
            if (event.kind, event.src) == ("call", call.src) or (event.kind, event.dst) == ("request", call.src):
                matters = run.topic(call) == "subject" if event.kind == "call" else run.is_a_change(began)
                if matters and began != run.focus.asked and not call.stopped:
                    yield from run.tries(began)[-1:]
                break


def mark_needed_faults(run: TraceIndex, lines: Sequence[Line], needed: Sequence[RandomFault]) -> list[Line]:
    """Mark the line of each needed fault. If a fault has no line yet, add one."""
    result = list(lines)
    for fault in needed:
        place = next((place for place, line in enumerate(result) if _shows(line, fault)), len(result))
        if place == len(result):
            index = next(index for index, event in enumerate(run.events) if event.t >= fault.time)
            result.append(Line(fault.time, fault.text, kind="fault", event=index))
        result[place] = result[place]._replace(needed=(*result[place].needed, fault.text))
    return result


def _shows(line: Line, fault: RandomFault) -> bool:
    if fault.call:
        return fault.call in line.calls
    return line.kind in ("fault", "death") and line.time == fault.time


# --- in a sweep or a program -----------------------------------------------------------------------------------------


def meanwhile_lines(run: TraceIndex) -> Iterator[Line]:
    """Yield one line for the changes that the test has asked for during the episode, unless they have their own."""
    steps = [at for at in run.episode if run.is_a_change(at) and at not in (run.focus.asked, *run.focus.compared)]
    if steps:
        text = ", ".join(operation_text(run.events[at]) for at in steps[:MAX_STEPS])
        more = f" and {len(steps) - MAX_STEPS} more" if len(steps) > MAX_STEPS else ""
        yield Line(run.events[steps[0]].t, f"meanwhile, the test asks for {text}{more}", event=steps[0])


def program_lines(run: TraceIndex) -> Iterator[Line]:
    """Yield a line for each step of a program. The failure's message lists them, so only the diagram repeats them."""
    for at, event in enumerate(run.events):
        if event.subkind == "program step":
            text = f"step {event.data.count}" if event.data.count else "all faults end"
            yield Line(event.t, text, event=at, label=event.text)


# --- faults of servers and links -------------------------------------------------------------------------------------


def server_faults(run: TraceIndex, servers: Collection[str], calls: Collection[Call]) -> list[StateSpan]:
    """Return the faults that have hit the story's `servers` or `calls`, and those of an episode.

    A fault that leaves a server's memory and disk alone, such as a pause, counts only if it has delayed one of the
    calls or lasts until the end. Of the others, each server has only its last one.
    """
    before_the_failure = run.events[:-1]  # a crash at the very end is no fault, but the failure itself
    lasting = [span for span in spans(before_the_failure) if len(span.target) == 1]
    lasting = [span for span in lasting if span.end or span.target[0] in run.groups.servers]  # clerks may just leave
    incidents = [at for at, event in enumerate(run.events) if event.exact_kind == "disk fault"]
    faults = [*lasting, *(StateSpan("", run.events[at].target, at, ended_by=(), end=at) for at in incidents)]
    with_replicas = {*servers, *(run.groups.group(run.wrong_call.dst) if run.wrong_call else ())}
    last = {}
    for span in faults:
        (server,) = span.target
        has_hit = span.state in ("dead", "faulty disk", "") or any(_hits(span, call) for call in calls)
        if (has_hit and server in servers) or (span.end is None and server in with_replicas):
            last[span.target, span.state] = span
    of_episode = [span for span in lasting if span.begin in run.episode and span.target[0] in run.servers]
    return sorted((span for span in faults if span in (*last.values(), *of_episode)), key=lambda span: span.begin)


def _hits(span: StateSpan, call: Call) -> bool:
    return span.target[0] in (call.src, call.dst) and span.begin < call.delivered_at and call.sent_at < (span.end or 0)


def first_calls(run: TraceIndex, faults: Sequence[StateSpan], calls: Collection[Call]) -> list[Call]:
    """Return the call with which each restarted server has asked a coordinator, such as a view service, for its role.

    After a long death, the coordinator has noticed anyway. Then the call counts only if the server takes part again.
    """
    first = []
    for span in faults:
        if span.state != "dead" or span.end is None:
            continue
        is_quick = run.events[span.end].t <= run.events[span.begin].t + LATE_THRESHOLD_SECONDS
        if is_quick or any(call.sent_at > span.end and span.target[0] in (call.src, call.dst) for call in calls):
            own = [call for call in run.between_servers if call.src in span.target and call.sent_at > span.end]
            first += [call for call in own if call.reply and len(run.groups.group(call.dst)) == 1][:1]
    return first


def server_lines(run: TraceIndex, faults: Sequence[StateSpan], calls: Collection[Call]) -> list[Line]:
    """Return a line for each fault. Equal faults at the same time share a line, unless one of `calls` is between."""
    lines: list[Line] = []
    for span in faults:
        event = run.events[span.begin]
        label = verb(event).removeprefix("is ").removeprefix("has a ") + _end_of(run, span)
        same = [line for line in lines if line.label == label and event.t <= line.time + SIMULTANEOUS_SECONDS]
        same = [line for line in same if not any(line.event < call.sent_at < span.begin for call in calls)]
        names = tuple(sorted({event.src, *(name for line in same for name in line.dst)}))
        line = Line(event.t, f"{format_names(names)}: {label}", kind="fault", event=span.begin, dst=names, label=label)
        lines = [other for other in lines if other not in same]
        lines.append(line._replace(kind="death") if span.state == "dead" else line)
    return lines


def _end_of(run: TraceIndex, span: StateSpan) -> str:
    if span.end is None or span.end == span.begin:
        return ""
    ended = run.events[span.end].t
    if span.state != "dead":
        return f" until {ended:.4f} s"
    return (
        " and restarted"
        if ended <= run.events[span.begin].t + SIMULTANEOUS_SECONDS
        else f", restarted at {ended:.4f} s"
    )


def cut_lines(run: TraceIndex, lines: Sequence[Line]) -> Iterator[Line]:
    """Yield the cuts of an episode. In real processes, also yield those that isolate a server at one of its `lines`.

    A real call on a cut link leaves no event, so no line of a message can show the cut.
    """
    together: list[list[StateSpan]] = []
    for span in run.spans:
        if span.state != "cut" or span.target[1] not in run.servers:
            continue
        if span.end is not None and run.events[span.end].t <= run.events[span.begin].t + SIMULTANEOUS_SECONDS:
            continue
        is_of_episode = span.begin in run.episode and span.target[0] in run.servers
        if is_of_episode or (run.header.world == "process" and any(_cuts_off(run, span, line) for line in lines)):
            same = next((cuts for cuts in together if _are_together(run, cuts[-1], span)), None)
            if same is None:
                together.append([span])
            else:
                same.append(span)
    for cuts in together[-MAX_CUTS:]:
        links = [(span.target[0], span.target[1]) for span in cuts]
        last = cuts[-1]
        text = f"cut{_end_of(run, last)}: {format_links(links)}"
        yield Line(run.events[last.begin].t, text, kind="fault", event=last.begin)


def _cuts_off(run: TraceIndex, cut: StateSpan, line: Line) -> bool:
    return cut.lasts_at(line.event) and cut.target[0] in (*run.servers, line.src, *line.dst)


def _are_together(run: TraceIndex, one: StateSpan, other: StateSpan) -> bool:
    """Whether two spans begin and end at nearly the same times. Real links change one after the other."""
    if (one.end is None) != (other.end is None):
        return False
    moments = (one.begin, other.begin), (one.end or 0, other.end or 0)
    return all(abs(run.events[a].t - run.events[b].t) <= SIMULTANEOUS_SECONDS for a, b in moments)
