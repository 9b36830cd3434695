"""Collect the evidence of a failed run, and put it in order.

First the rules choose calls. Then come the lines that depend on these calls: the roles, and the faults.
Then the calls are put into words. All lines are sorted by their place in the trace, and the failure comes last.
"""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from labs.cluster.log_warnings import without_warnings
from labs.course import Course
from labs.story import conflicting_answers, fault_evidence, fault_lines, held_messages
from labs.story.call_lists import first_and_last, without_none
from labs.story.call_narrator import call_lines
from labs.story.call_outcomes import Call
from labs.story.failure_focus import focus_of, verdict_in
from labs.story.hang_evidence import unfinished_calls
from labs.story.lines import Line, in_terminal
from labs.story.missed_writes import describe_missed_writes
from labs.story.operation_lines import compared_operations, last_line
from labs.story.repeated_calls import CallSeries, with_repeats, with_their_rounds
from labs.story.role_changes import role_lines
from labs.story.stuck_server import answered_too_late, stuck_server_inputs
from labs.story.trace_index import TraceIndex
from labs.story.value_flow import value_flow_calls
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
        names = set(self.subject.servers)
        for line in self.lines:
            names.update(line.names)
        return frozenset(names - {"", HARNESS})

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
    if not events:
        return Story(0.0)
    if events[-1].kind != "verdict" or not events[-1].text:  # the run has passed, or was interrupted
        return Story(events[-1].t)
    verdict = verdict_in(events[-1])
    if verdict.subject.is_memory:  # no message shows a leak
        return Story(events[-1].t, subject=verdict.subject)
    trace = named_run(events, course)
    focus = focus_of(trace)
    run = TraceIndex(header, trace, focus)
    last = last_line(run)
    if focus.subject.is_computation and focus.asked is not None:
        lines = _input_and_output(run, last)
    else:
        lines = _evidence(run, verdict, course, last)
    if lines:
        lines += fault_evidence.program_lines(run)
    lines.sort(key=lambda line: (line.event, line.time))
    if lines or focus.asked is not None:  # "the test fails" alone is no story
        lines.append(conflicting_answers.with_writes_left_out(run, last, lines))
    unmarked = sum(not fault.is_needed for fault in verdict.faults)
    return Story(last.time, lines, focus.subject, header.complete, unmarked)


def _input_and_output(run: TraceIndex, last: Line) -> list[Line]:
    """Return the compared requests of a wrong computation, and the test's own steps. No value's path explains it.

    Example:
        + the test → mck: Query(-1) → Config(num=2, shards=[1 (5 times), 2 (5 times)])
        + the test → mck: Leave(1) → Done()
          mck answers the test's Query(-1) with Config(num=3, shards=[0 (5 times), 2 (5 times)])
    """
    series = [[call] for call in conflicting_answers.compared_calls(run)]
    return _with_calls(run, series, [], last)


def _with_calls(
    run: TraceIndex, series: Sequence[CallSeries], lines: Sequence[Line], last: Line, ongoing: Sequence[Call] = ()
) -> list[Line]:
    """Add the chosen calls to a story's other `lines`, what the test has held back or changed, and the faults."""
    chosen = {call for each in series for call in each}
    few = held_messages.few_held_calls(run, chosen)
    shown = chosen.union(few)
    lines = [
        *lines,
        *held_messages.many_held_lines(run, shown),
        *conflicting_answers.changes_between_answers(run, shown),
    ]
    all_series = [*series, *([call] for call in few)]
    participants = fault_lines.participants_of(
        run, [call for each in all_series for call in first_and_last(each)], [*lines, last]
    )
    lines += fault_lines.process_lines(run, participants)
    lines += call_lines(run, all_series, [*lines, last], ongoing)
    told = {call.request.id for call in shown}.union(*(line.calls for line in lines))
    lines += fault_lines.cut_lines(run, participants, [*in_terminal(lines), last])
    return lines + fault_lines.loss_lines(run, participants, told)


def _evidence(run: TraceIndex, verdict: RunVerdict, course: Course | None, last: Line) -> list[Line]:
    """Return the lines that come before the `last` one, in any order."""
    needed = [fault for fault in verdict.faults if fault.is_needed and fault.time <= last.time]
    hit_ids = {verdict.decisive_call_id, *(fault.call for fault in needed)}
    chosen = _chosen_calls(run, hit_ids)
    servers = fault_lines.participants_of(run, chosen.all, [last]).appearances
    calls = chosen.all + fault_evidence.calls_after_restarts(run, servers)
    lines = [
        *fault_evidence.meanwhile_lines(run),
        *compared_operations(run),
        *describe_missed_writes(run),
        *role_lines(run, course, calls),
        *_gap_lines(run),
        *_last_log_lines(run),
    ]
    not_in_last_line = [call for call in calls if call.request.id not in last.calls]
    series = with_repeats(run, not_in_last_line, chosen.exact, chosen.ongoing)
    lines = _with_calls(run, series, lines, last, chosen.ongoing)
    return fault_evidence.mark_needed_faults(run, lines, needed)


# --- calls -----------------------------------------------------------------------------------------------------------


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
    followed = value_flow_calls(run)
    ongoing = []
    if run.focus.is_hang:
        ongoing = unfinished_calls(run)
        exact += without_none(answered_too_late(run))
        followed = _without_ongoing_methods(run, followed, ongoing) + stuck_server_inputs(run, ongoing)
    elif _has_nothing_to_compare(run, exact):
        ongoing = unfinished_calls(run)
    return _ChosenCalls([*exact, *with_their_rounds(run, [*hit, *followed, *ongoing])], exact, ongoing)


def _has_nothing_to_compare(run: TraceIndex, exact: Collection[Call]) -> bool:
    """Whether a failure has no answer, value or fault to start from. Its check may have counted the ongoing calls.

    Example:
          s1: faulty disk: 0.1 s slower
        + s1 → p3: AppendEntries(term=11), one of several calls of AppendEntries
          the test fails
    """
    return not (exact or run.wrong_call or run.subject.values or run.focus.halted)


def _without_ongoing_methods(run: TraceIndex, followed: list[Call], ongoing: Collection[Call]) -> list[Call]:
    """Leave out the calls of a value's path whose caller still repeats that method. The ongoing call stands for them.

    The Pings around a view all stay, because their numbers differ.

    Example:
          pb-1 → pb-2: Forward(Put("k", "first")), 304 times → {"OK":false}
        - pb-1 → pb-2: Forward(Put("k", "first")) → {"OK":false}
          the test fails; ck-1 has waited for Put("k", "first")
    """
    if run.subject.view is not None:
        return followed
    repeated = {(call.src, call.method) for call in ongoing}
    return [call for call in followed if (call.src, call.method) not in repeated]


# --- if the trace lacks messages -------------------------------------------------------------------------------------


def _gap_lines(run: TraceIndex) -> list[Line]:
    """Say where a long trace leaves out events, so that the reader does not take the gap for silence."""
    return [Line(event.t, event.text, event=at) for at, event in enumerate(run.events) if event.subkind == "gap"]


def _last_log_lines(run: TraceIndex) -> list[Line]:
    """If messages were not recorded, show the last line that each server has logged. Nothing else shows its state.

    Replicas log the same, so each text is shown once. After a crash, the failure's message already has the log.

    Example:
        + vs-1 writes: view 3: primary pb-2, backup none
          vs-1 answers the test's GetView() with View(3, "pb-2", "")
    """
    if run.header.complete or run.focus.halted:
        return []
    last_by_server = {}
    for at, event in enumerate(run.events):
        if event.kind == "log" and event.src in run.servers and without_warnings(event.text).strip():
            last_by_server[event.src] = at
    line_by_text = {}
    for at in sorted(last_by_server.values()):
        event = run.events[at]
        line_by_text[event.text] = Line(event.t, f"{event.src} writes: {event.text}", event=at, dst=(event.src,))
    return list(line_by_text.values())
