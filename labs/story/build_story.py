"""Collect the evidence of a failed run, and put it in order."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from labs.course import Course
from labs.story import conflicting_answers, fault_evidence, hang_evidence, value_flow
from labs.story.call_narrator import CallSeries, Narrator
from labs.story.call_outcomes import Call
from labs.story.failure_focus import focus_of, verdict_in
from labs.story.lines import Line
from labs.story.role_changes import role_lines
from labs.story.trace_index import TraceIndex
from labs.support.gc_tuning import gc_disabled
from labs.support.text import printable_line, shown
from labs.traces.events import HARNESS, Event, Header, RunVerdict, Subject
from labs.traces.field_names import named_run

FAULT_WARNING_THRESHOLD: Final = 7
"""The heading warns if a run has this many faults besides the marked ones. A mark says little in such a run."""
MAX_KEY_LENGTH: Final = 40
"""A heading shows at most this many characters of a key."""


class Story(NamedTuple):
    """How a run came to its failure."""

    end: float
    """The time of the failure."""
    lines: Sequence[Line] = ()
    subject: Subject = Subject()
    is_complete: bool = True
    """Whether the trace has all messages between servers."""
    unmarked_faults: int = 0
    """How many random faults the search has neither left out nor shown to be needed."""

    @property
    def servers(self) -> frozenset[str]:
        """The servers and clerks that take part. All others are bystanders. Empty if that is not known."""
        if not self.is_complete:  # then nobody is known to be a bystander
            return frozenset()
        names = {name for line in self.lines for name in (line.src, *line.dst)}
        return frozenset({*names, *self.subject.servers} - {"", HARNESS})

    @property
    def heading(self) -> str:
        """The words above the story. They name its subject."""
        subject = name_of_subject(self.subject)
        heading = f"What happened to {subject}" if subject else "What happened"
        if self.unmarked_faults >= FAULT_WARNING_THRESHOLD:
            return f"{heading}, in a run with many other faults"
        return heading if self.is_complete else f"{heading}, as far as messages were recorded"


def name_of_subject(subject: Subject) -> str:
    """Return the key, shard, instance or view of a failure in words. Empty if it has none."""
    if subject.key:
        key = f"key {printable_line(shown(subject.key[:MAX_KEY_LENGTH]))}"
        return key if subject.shard is None else f"{key} of shard {subject.shard}"
    numbers = {"shard": subject.shard, "instance": subject.instance, "view": subject.view}
    for name, number in numbers.items():
        if number is not None:
            return f"{name} {number}"
    return ""


@gc_disabled()  # a long trace becomes millions of objects, and the collector would visit them again and again
def story_of(header: Header, events: Sequence[Event], course: Course | None = None) -> Story:
    """Return the story of a failed run. It has no lines if there is nothing to tell."""
    if not events or events[-1].kind != "verdict" or not events[-1].text:
        return Story(events[-1].t if events else 0.0)
    events = named_run(events, course)
    focus = focus_of(events)
    run = TraceIndex(header, events, focus)
    last, verdict = conflicting_answers.last_line(run), verdict_in(events[-1])
    if focus.subject.is_computation and focus.asked is not None:
        lines = list(Narrator(run, [[call] for call in conflicting_answers.compared_calls(run)], [last]).lines())
    else:
        lines = _evidence(run, verdict, course, last)
    if lines:
        lines += [line for line in fault_evidence.program_lines(run) if line.time <= last.time]
    lines.sort(key=lambda line: (line.event, line.time))
    if lines or focus.asked is not None:
        lines.append(last)
    unmarked = sum(not fault.is_needed for fault in verdict.faults)
    return Story(last.time, lines, focus.subject, header.complete, unmarked)


def _evidence(run: TraceIndex, verdict: RunVerdict, course: Course | None, last: Line) -> list[Line]:
    """Return the lines that come before the `last` one, in any order."""
    needed = [fault for fault in verdict.faults if fault.is_needed and fault.time <= last.time]
    calls, exact, ongoing = _chosen_calls(run, {verdict.decisive_call_id, *(fault.call for fault in needed)})
    servers = {*run.named, last.src, *(name for call in calls for name in (call.src, call.dst))}
    of_servers = fault_evidence.server_faults(run, servers if run.has_all_messages else servers | run.servers, calls)
    calls += fault_evidence.first_calls(run, of_servers, calls)
    lines = [
        *fault_evidence.server_lines(run, of_servers, calls),
        *fault_evidence.meanwhile_lines(run),
        *conflicting_answers.compared_operations(run),
        *value_flow.describe_missed_writes(run),
        *role_lines(run, course, calls),
        *_instead_of_messages(run),
    ]
    calls = [call for call in calls if call.request.id not in last.calls]
    lines += Narrator(run, _with_repeats(run, calls, exact, ongoing), [*lines, last], ongoing).lines()
    lines += fault_evidence.cut_lines(run, [*lines, last])
    return fault_evidence.mark_needed_faults(run, lines, needed)


class _ChosenCalls(NamedTuple):
    """The calls of a story."""

    all: list[Call]
    exact: list[Call]
    """Those that matter as single events, because a fault has hit them or the check has compared them."""
    ongoing: list[Call]
    """Those that still repeat or wait at the end."""


def _chosen_calls(run: TraceIndex, hit_ids: Collection[int]) -> _ChosenCalls:
    """Collect the calls of all four kinds of evidence. `hit_ids` are those of the needed faults."""
    hit = [call for call in run.calls if call.stopped or call.request.id in hit_ids]
    exact = [*hit, *fault_evidence.retries(run, hit), *conflicting_answers.compared_calls(run)]
    followed = list(value_flow.value_flow_calls(run))
    ongoing = []
    if run.focus.is_hang or not (exact or run.wrong_call or run.subject.values or run.focus.halted):
        # Without any answer to compare, the check may have counted these calls.
        ongoing = hang_evidence.unfinished_calls(run)
    if run.focus.is_hang:
        repeated = {(call.src, call.method) for call in ongoing if run.subject.view is None}
        followed = [call for call in followed if (call.src, call.method) not in repeated]
        exact += hang_evidence.answered_too_late(run)
        followed += hang_evidence.stuck_server_inputs(run, ongoing)
    return _ChosenCalls([*exact, *_with_their_rounds(run, [*hit, *followed, *ongoing])], exact, ongoing)


def _with_their_rounds(run: TraceIndex, calls: Sequence[Call]) -> list[Call]:
    """Add the other calls of each broadcast. If a broadcast was repeated, show each further replica only once."""
    others: dict[object, Call] = {}
    for call in sorted(calls, key=lambda call: call.sent_at):
        for other in run.round_of(call):
            others.setdefault((other.identity, other.dst), other)
    return [*calls, *others.values()]


def _with_repeats(
    run: TraceIndex, calls: Iterable[Call], exact: Collection[Call], ongoing: Collection[Call]
) -> list[CallSeries]:
    """Return each call with its repeats. An `exact` or a late call matters as a single event, and stands alone."""
    repeating = {call.identity for call in ongoing}

    def is_single(call: Call) -> bool:
        if call in exact or call.identity in repeating:
            return call in exact
        return run.is_late(call) or (run.is_agreement(call) and not run.focus.is_hang)

    series = [[call] if is_single(call) else run.series_of(call, is_single) for call in calls]
    return list({each[0]: each for each in series}.values())


def _instead_of_messages(run: TraceIndex) -> Iterator[Line]:
    """If the trace lacks messages, say where it has a gap, or show the last line that each server has logged."""
    last_logs = {}
    for index, event in enumerate(run.events):
        if event.subkind == "gap":
            yield Line(event.t, event.text, event=index)
        elif event.kind == "log" and event.src in run.servers and event.text.strip():
            last_logs[event.src] = index
    if run.header.complete or run.focus.halted:  # the message of a crash has the log
        return
    for index in {run.events[at].text: at for at in sorted(last_logs.values())}.values():  # replicas log the same
        event = run.events[index]
        yield Line(event.t, f"{event.src} writes: {event.text}", event=index, dst=(event.src,))
