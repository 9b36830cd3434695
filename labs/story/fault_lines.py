"""The lines of faults. A story has every fault that touches one of its processes, up to the failure.

A fault of a link between servers touches both of them. A fault of a clerk's link touches only the clerk, and only until
its last line: a clerk does nothing for others.

A run may have hundreds of faults, so repeats share a line, which counts them:

* the faults of one kind that hit a server between two of its lines;
* the cuts that begin and end between two lines;
* the messages that are lost on the links from one group to another, or within a group;
* the refused Dials of a process.

A pause, a cut or a loss that is over before the story begins has no line. A kill or a fault of a disk has one, because
the server may still lack what it has lost.
"""

from bisect import bisect
from collections.abc import Collection, Hashable, Iterable, Sequence
from typing import Final, NamedTuple

from labs.story.call_lists import first_of, group_by
from labs.story.call_outcomes import SIMULTANEOUS_SECONDS, Call
from labs.story.lines import Line, LineKind
from labs.story.server_groups import Link, format_links, format_names, stem
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import verb
from labs.traces.events import Event
from labs.traces.fault_states import StateSpan, spans

INCIDENT: Final = ""
"""The state of a span that stands for a single fault of a disk, which has no duration."""


class Participants(NamedTuple):
    """The processes of a story, and where in the trace they appear."""

    appearances: dict[str, list[int]]
    """For each server and clerk, the sorted indexes of its events in the story."""
    begin: int
    """The index of the story's first event."""

    def is_touched_by(self, link: Link, at: int, servers: Collection[str]) -> bool:
        """Whether a fault of this link at the index `at` touches the story. `servers` are those of its cluster."""
        caller, called = link
        if called not in servers:
            return False
        if caller in servers:
            return caller in self.appearances or called in self.appearances
        return any(at < appearance for appearance in self.appearances.get(caller, ()))

    def outlasts_begin(self, span: StateSpan) -> bool:
        """Whether a fault is still in force when the story begins, or comes later."""
        return span.end is None or span.end > self.begin


def participants_of(run: TraceIndex, calls: Iterable[Call], lines: Sequence[Line]) -> Participants:
    """Return the processes of a story with these calls and other lines.

    The replicas of the server with the wrong answer count if they are down at the end, which explains why it has
    answered. All servers count if the trace lacks messages, or if the story names nobody.
    """
    names = {*run.named, *_replicas_that_are_down(run)}
    appearances: dict[str, list[int]] = {name: [] for name in names}
    for call in calls:
        for name in (call.src, call.dst):
            appearances.setdefault(name, []).extend((call.sent_at, *call.arrived_at, call.delivered_at))
    for line in lines:
        for name in line.names:
            appearances.setdefault(name, []).append(line.event)
    if not appearances or not run.has_all_messages:
        appearances = {name: [] for name in run.servers} | appearances
    beginnings = [line.event for line in lines] + [min(each) for each in appearances.values() if each]
    if run.focus.asked is not None:
        beginnings.append(run.focus.asked)
    return Participants({name: sorted(each) for name, each in appearances.items()}, min(beginnings))


def _replicas_that_are_down(run: TraceIndex) -> list[str]:
    replicas = run.groups.group(run.wrong_call.dst) if run.wrong_call else ()
    return [span.target[0] for span in faults_of_processes(run) if span.end is None and span.target[0] in replicas]


# --- faults of processes ---------------------------------------------------------------------------------------------


def faults_of_processes(run: TraceIndex) -> list[StateSpan]:
    """Return the faults of servers and clerks in order. A clerk that ends for good has left, which is no fault."""
    before_the_failure = run.events[:-1]  # a crash at the very end is no fault, but the failure itself
    faults = []
    for span in spans(before_the_failure):
        is_of_link = len(span.target) > 1
        if not is_of_link and (span.end or span.target[0] in run.groups.servers):
            faults.append(span)
    for at, event in enumerate(run.events):
        if event.exact_kind == "disk fault":
            faults.append(StateSpan(INCIDENT, event.target, at, ended_by=(), end=at))
    return sorted(faults, key=lambda span: span.begin)


def process_lines(run: TraceIndex, story: Participants) -> list[Line]:
    """Return the lines of kills, restarts, pauses and faults of disks. Equal ones at the same time share a line.

    Example:
          ck-1 → pb-1: Append(seq=1, "k", "a") → Done()
        + ck-1: killed and restarted (the last of 2 since 0.4000 s)
          ck-1 → pb-1: Append(seq=1, "k", "b") → Done()
    """

    def place(span: StateSpan) -> Hashable:
        return span.target, span.state, bisect(story.appearances[span.target[0]], span.begin)

    faults = [span for span in faults_of_processes(run) if span.target[0] in story.appearances]
    faults = [span for span in faults if span.state != "paused" or story.outlasts_begin(span)]
    lines: list[Line] = []
    for repeats in sorted(group_by(faults, place).values(), key=lambda each: each[-1].begin):
        line = _process_line(run, repeats)
        if equal := first_of(other for other in lines if _can_share_line(story, other, line)):
            lines.remove(equal)
            line = line._replace(dst=tuple(sorted({*equal.dst, *line.dst})))
        lines.append(line)
    return [line._replace(text=f"{format_names(line.dst)}: {line.label}") for line in lines]


def _process_line(run: TraceIndex, repeats: Sequence[StateSpan]) -> Line:
    """Return the line of the last of these faults, without its text."""
    last = repeats[-1]
    event = run.events[last.begin]
    label = verb(event).partition("\n")[0].removeprefix("is ").removeprefix("has a ") + _end_of(run, last)
    if len(repeats) > 1:
        label += f" (the last of {len(repeats)} since {run.events[repeats[0].begin].t:.4f} s)"
    kind: LineKind = "death" if last.state == "dead" else "fault"
    return Line(event.t, "", kind=kind, event=last.begin, dst=last.target, label=label)


def _can_share_line(story: Participants, earlier: Line, later: Line) -> bool:
    if earlier.label != later.label or later.time > earlier.time + SIMULTANEOUS_SECONDS:
        return False
    return not any(earlier.event < at < later.event for each in story.appearances.values() for at in each)


def _end_of(run: TraceIndex, span: StateSpan) -> str:
    """Say when a fault has ended. Empty if it has not, or if it has no duration."""
    if span.end is None or span.state == INCIDENT:
        return ""
    ended = run.events[span.end].t
    if span.state != "dead":
        return f" until {ended:.4f} s"
    return " and restarted" if _are_simultaneous(run, span.begin, span.end) else f", restarted at {ended:.4f} s"


def _are_simultaneous(run: TraceIndex, one: int | None, other: int | None) -> bool:
    """Whether the events at two indexes have nearly the same time. None stands for "never"."""
    if one is None or other is None:
        return one == other
    return abs(run.events[one].t - run.events[other].t) <= SIMULTANEOUS_SECONDS


# --- cuts ------------------------------------------------------------------------------------------------------------


def cut_lines(run: TraceIndex, story: Participants, lines: Sequence[Line]) -> list[Line]:
    """Return the lines of the cuts, for a story with these other `lines`. Cuts made together share a line.

    Example:
        + cut until 1.2000 s: pb-1 → pb-2
          ck-1 → pb-1: Write("a", "new") → Done()
          ck-2 gets "" from pb-2 for Get("a")
    """
    places = sorted(line.event for line in lines)
    cuts = [span for span in run.spans if span.state == "cut" and story.outlasts_begin(span)]
    cuts = [cut for cut in cuts if story.is_touched_by(_link(cut), cut.begin, run.servers) and _has_duration(run, cut)]
    lasting: list[list[StateSpan]] = []
    passing: dict[int, list[StateSpan]] = {}
    for change in _made_together(run, cuts, places):
        place = bisect(places, change[0].begin)
        if all(cut.end is not None and bisect(places, cut.end) == place for cut in change):
            passing.setdefault(place, []).extend(change)
        else:
            lasting.append(change)
    return [_cut_line(run, each) for each in (*lasting, *passing.values())]


def _has_duration(run: TraceIndex, cut: StateSpan) -> bool:
    return cut.end is None or run.events[cut.end].t > run.events[cut.begin].t


def _made_together(run: TraceIndex, cuts: Iterable[StateSpan], places: Sequence[int]) -> list[list[StateSpan]]:
    """Group the cuts that begin at nearly the same time, with no line between. Real links change one by one."""

    def are_together(one: int, other: int) -> bool:
        return _are_simultaneous(run, one, other) and bisect(places, one) == bisect(places, other)

    changes: list[list[StateSpan]] = []
    for cut in cuts:
        if changes and are_together(changes[-1][-1].begin, cut.begin):
            changes[-1].append(cut)
        else:
            changes.append([cut])
    return changes


def _cut_line(run: TraceIndex, cuts: Sequence[StateSpan]) -> Line:
    """Return one line for cuts that were made together, or that have all ended before the next line."""
    links = [_link(cut) for cut in cuts]
    times = len(_made_together(run, cuts, ()))
    by_end = _by_end(run, cuts)
    until = _end_of(run, by_end[-1][-1])
    if times > 1:
        texts = [f"{times} cuts{until}: {names}" for names in _ways_to_name(links)]
    else:
        exact = "; ".join(f"cut{_end_of(run, same[-1])}: {format_links([*map(_link, same)])}" for same in by_end)
        vague = f"cut{until}" if len(by_end) == 1 else f"cut, in part only{_end_of(run, by_end[0][-1])}"
        texts = [exact, *(f"{vague}: {names}" for names in _ways_to_name(links))]
    at = cuts[0].begin if times > 1 else cuts[-1].begin
    return Line(run.events[at].t, texts[0], kind="fault", event=at, shorter=tuple(texts[1:]))


def _by_end(run: TraceIndex, cuts: Iterable[StateSpan]) -> list[list[StateSpan]]:
    """Group the cuts that end at nearly the same time, in the order of their ends."""
    groups: list[list[StateSpan]] = []
    for cut in sorted(cuts, key=lambda each: each.end or len(run.events)):
        if groups and _are_simultaneous(run, groups[-1][-1].end, cut.end):
            groups[-1].append(cut)
        else:
            groups.append([cut])
    return groups


def _link(cut: StateSpan) -> Link:
    return cut.target[0], cut.target[1]


def _ways_to_name(links: Sequence[Link]) -> list[str]:
    """Return texts for these links, from the exact one to the shortest."""
    names = sorted({name for link in links for name in link})
    count = len(set(links))
    return [format_links(links), f"{count} links among {format_names(names)}", f"{count} links"]


# --- lost messages and refused Dials ---------------------------------------------------------------------------------


def loss_lines(run: TraceIndex, story: Participants, told: Collection[int]) -> list[Line]:
    """Count the lost messages and the refused Dials. `told` are the ids of the calls that have a line.

    Example:
        + pb-1 → pb-2: Forward, 3 replies lost until 0.9000 s
        + pb-1 → pb-2: Dial, 12 times until 2.1000 s → no link
          ck-2 gets "" from pb-2 for Get("a")
    """
    found = []
    for at in range(story.begin, len(run.events)):
        event = run.events[at]
        is_untold_loss = event.kind in ("lose request", "lose reply") and event.id not in told
        is_wanted = is_untold_loss or event.subkind == "refused dial"
        if is_wanted and story.is_touched_by(_link_of(event), at, run.servers):
            found.append(at)
    lasting = {span.target for span in run.spans if span.end is None and span.state in ("cut", "dead")}
    groups = group_by(found, lambda at: _kind_of_loss(story, lasting, run.events[at]))
    return [_loss_line(run, story, indexes) for indexes in groups.values()]


def _kind_of_loss(story: Participants, lasting: Collection[tuple[str, ...]], event: Event) -> Hashable:
    """Return a value that is the same for the events of one line. `lasting` has what is still cut or dead at the end.

    A Dial stands for a call, so its caller matters. And its line must not suggest that a repaired link is still cut.
    """
    caller, called = _link_of(event)
    if event.subkind != "refused dial":
        return stem(caller), stem(called)
    is_lasting = ((caller, called) if event.data.reason == "no link" else (called,)) in lasting
    return caller if caller in story.appearances else stem(caller), event.data.reason, is_lasting


def _link_of(event: Event) -> Link:
    return event.data.link or (event.src, event.dst)


def _loss_line(run: TraceIndex, story: Participants, indexes: Sequence[int]) -> Line:
    events = [run.events[at] for at in indexes]
    until = "" if _are_simultaneous(run, indexes[0], indexes[-1]) else f" until {events[-1].t:.4f} s"
    what = _refused_dials(events, until) if events[0].subkind == "refused dial" else _lost_messages(run, events) + until
    links = [_link_of(event) for event in events]
    text, *shorter = (f"{names}: {what}" for names in _ways_to_name(links))
    callers = tuple(sorted({caller for caller, _ in links} & story.appearances.keys()))
    ids = tuple(event.id for event in events if event.id)
    return Line(events[0].t, text, ids, "loss", indexes[0], dst=callers, shorter=tuple(shorter))


def _refused_dials(dials: Sequence[Event], until: str) -> str:
    times = f", {len(dials)} times{until}" if len(dials) > 1 else ""
    return f"Dial{times} → {'no link' if dials[0].data.reason == 'no link' else 'nobody listens there'}"


def _lost_messages(run: TraceIndex, losses: Sequence[Event]) -> str:
    """Count the lost requests and replies. Name their method if it is the same for all."""
    requests = sum(event.kind == "lose request" for event in losses)
    counts = [(requests, "request", "requests"), (len(losses) - requests, "reply", "replies")]
    text = " and ".join(f"{count} {one if count == 1 else many}" for count, one, many in counts if count)
    methods = {run.by_id[event.id].method if event.id in run.by_id else event.method for event in losses}
    return f"{methods.pop()}, {text} lost" if len(methods) == 1 else f"{text} lost"
