"""Put calls into words: who sent what, what came back, and what was late or lost.

The evidence has chosen the calls, and `call_layout` decides which of them share a line. This module only writes.
"""

from collections.abc import Sequence

from labs.story.abbreviate_messages import Detail
from labs.story.call_arrows import CallArrows
from labs.story.call_layout import CallLayout, Delivery
from labs.story.call_lists import group_by, in_order
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS, SIMULTANEOUS_SECONDS, Call
from labs.story.contractions import Contractor
from labs.story.left_out_calls import LeftOutCalls
from labs.story.lines import Line, fits, with_shorter
from labs.story.log_requests import contains
from labs.story.log_values import ValueCalls
from labs.story.message_text import (
    MAX_REPLY_LENGTH,
    MAX_REQUEST_LENGTH,
    details_of,
    error_text,
    held_text,
    message_text,
    missing_reply_text,
    named_content,
    part_text,
    status_text,
)
from labs.story.repeated_calls import CallSeries, round_of
from labs.story.server_groups import format_names
from labs.story.trace_index import TraceIndex
from labs.support.text import printable_line
from labs.traces.events import HARNESS, Event


def call_lines(
    run: TraceIndex, series: Sequence[CallSeries], others: Sequence[Line], ongoing: Sequence[Call]
) -> list[Line]:
    """Return the lines of a story's calls, in any order.

    `others` are the story's other lines. The `ongoing` calls of a hang stand for many similar ones.
    """
    layout = CallLayout(run, series, others, ongoing)
    left_out = LeftOutCalls(run, series, others)
    narrators = [_Narrator(run, layout, left_out, ongoing, detail) for detail in details_of(run)]
    arrows = CallArrows(run, layout)
    lines = []
    for calls in layout.broadcasts:
        lines += _broadcast_lines(run, narrators, arrows, calls)
    for value in layout.values:
        lines += _value_lines(run, narrators, arrows, layout, value)
    for calls in [*layout.broadcasts, *(value.calls for value in layout.values)]:
        for deliveries in narrators[0].late_arrivals(calls):
            line = with_shorter([narrator.arriving(deliveries) for narrator in narrators])
            lines.append(arrows.arriving(line, deliveries))
    for reply in layout.late_replies():
        lines.append(arrows.arriving(narrators[0].arriving([reply]), [reply])._replace(kind="reply"))
    return lines


def _broadcast_lines(
    run: TraceIndex,
    narrators: Sequence[_Narrator],
    arrows: CallArrows,
    calls: Sequence[Call],
    value: ValueCalls | None = None,
) -> list[Line]:
    """Return the line of equal requests. If their outcomes do not fit into one line, each gets its own."""
    line = with_shorter([narrator.sending(calls, value) for narrator in narrators if narrator.detail.has_values])
    if _fits(run, line):
        return [arrows.sending(line, calls, value)]
    lines = []
    for part in map(in_order, narrators[-1].by_outcome(calls).values()):
        line = with_shorter([narrator.sending(part, value) for narrator in narrators])
        lines.append(arrows.sending(line, part, value))
    return lines


def _value_lines(
    run: TraceIndex, narrators: Sequence[_Narrator], arrows: CallArrows, layout: CallLayout, value: ValueCalls
) -> list[Line]:
    """Return the line of the calls that carry a value. If they do not fit into one line, each step gets its own."""
    line = with_shorter([narrator.value_line(value) for narrator in narrators if narrator.detail.has_numbers])
    steps = layout.broadcasts_of(value.calls)
    if _fits(run, line):
        return [arrows.sending(line, steps[0], value)]
    lines = []
    for calls in steps:
        lines += _broadcast_lines(run, narrators, arrows, calls, value)
    return lines


def _fits(run: TraceIndex, line: Line) -> bool:
    shortest = (line.text, *line.shorter)[-1]
    return fits(Contractor().versions(printable_line(shortest))[-1], len(f"{run.events[-1].t:.4f}"))


class _Narrator:
    """Writes the lines of a story's calls with one level of detail."""

    def __init__(
        self, run: TraceIndex, layout: CallLayout, left_out: LeftOutCalls, ongoing: Sequence[Call], detail: Detail
    ) -> None:
        self._run = run
        self._layout = layout
        self._left_out = left_out
        self._ongoing = ongoing
        self.detail = detail

    def late_arrivals(self, calls: Sequence[Call]) -> list[list[Delivery]]:
        """Return the arrivals of a broadcast that get lines of their own. Those in one list share a line."""
        together: list[list[Delivery]] = []
        for delivery in self._layout.told_apart:
            if delivery.call not in calls:
                continue
            if together and self._are_alike(together[-1][0], delivery):
                together[-1].append(delivery)
            else:
                together.append([delivery])
        return together

    def _are_alike(self, first: Delivery, other: Delivery) -> bool:
        """Whether two requests arrive at the same time, and their lines would differ only in the server."""
        if first.call is other.call or first.what == "reply":
            return False
        is_simultaneous = self._time(other.event) <= self._time(first.event) + SIMULTANEOUS_SECONDS
        return is_simultaneous and self._arrival_words(first) == self._arrival_words(other)

    def _time(self, index: int) -> float:
        return self._run.events[index].t

    # --- the line at which a request is sent -------------------------------------------------------------------------

    def sending(self, calls: Sequence[Call], value: ValueCalls | None = None) -> Line:
        """Return the line of equal requests. If they carry a `value` of a log, it replaces their usual text."""
        first = calls[0]
        request = self._with_value(first, value) if value else self._brief(first, first.request, MAX_REQUEST_LENGTH)
        line = self._sending(calls, request)
        note = self._left_out.note_before(calls, only_equal=value is not None)
        if not note or self._how_often(calls).startswith(", one of"):  # that number includes the earlier calls
            return line
        return line._replace(text=line.text + note)

    def by_outcome(self, calls: Sequence[Call]) -> dict[str, list[Call]]:
        """Group equal requests by the words for what has become of them."""
        room = MAX_REPLY_LENGTH // max(1, len({call.outcome for call in calls if call.reply}))
        answered_first = sorted(calls, key=lambda call: (call.reply is None, call.dst))
        return group_by(answered_first, lambda call: self._outcome(call, room))

    def _with_value(self, call: Call, value: ValueCalls) -> str:
        others = [each.entry.value for each in self._layout.values]
        first = value.calls[0]
        text = part_text(self._run, first, first.request, value.entry.value, MAX_REQUEST_LENGTH, others, self.detail)
        instance = "" if value.entry.instance is None else f" for instance {value.entry.instance}"
        return f"{call.method}{instance}: {text}"

    def _sending(self, calls: Sequence[Call], request: str) -> Line:
        first = calls[0]
        outcomes = self.by_outcome(calls)
        sent = request + self._how_often(calls)
        if len(outcomes) == 1:
            text = f"{_caller(first)} → {_callees(calls)}: {sent} → {next(iter(outcomes))}"
        else:
            each = "; ".join(f"{_callees(same)}: {outcome}" for outcome, same in outcomes.items())
            text = f"{_caller(first)}: {sent} → {each}"
        first_and_last_repeats = []
        for call in calls:
            first_and_last_repeats += [call, self._layout.series[call][-1]]
        ids = _ids(first_and_last_repeats)
        callees = tuple(call.dst for call in calls)
        return Line(first.request.t, text, ids, "message", first.sent_at, first.src, callees)

    def value_line(self, value: ValueCalls) -> Line:
        """Return one line for the calls that carry a value. Only the first request has the value and the arrow."""
        beginning, *later = self._layout.broadcasts_of(value.calls)
        line = self.sending(beginning, value)
        for calls in later:
            step = self._sending(calls, calls[0].method)
            when = f"at {step.time:.4f} s," if step.time > line.time + SIMULTANEOUS_SECONDS else "then"
            more = f"; {when} {step.text}"
            line = line._replace(text=line.text + more, calls=line.calls + step.calls)
        return line

    def _how_often(self, calls: Sequence[Call]) -> str:
        series = [self._layout.series[call] for call in calls]
        fewest, most = min(map(len, series)), max(map(len, series))
        if most == 1:
            return self._among_similar(calls[0]) if any(call in self._ongoing for call in calls) else ""
        if not self._run.has_all_messages:
            times = f"at least {fewest}"
        elif fewest < most:
            times = f"{fewest} to {most}"
        else:
            times = str(most)
        until = max(repeats[-1].request.t for repeats in series)
        return f", {times} times until {until:.4f} s"

    def _among_similar(self, call: Call) -> str:
        """Count the requests that repeat with small changes, such as Prepares with rising ballots."""
        during_hang = [each for each in self._run.calls if each.sent_at > self._run.waits_since]
        similar = [each for each in during_hang if each.src == call.src and each.method == call.method]
        if call not in similar or len(similar) == len(round_of(self._run, call)):
            return ""
        at_least = "" if self._run.has_all_messages else "at least "
        kind = "" if self.detail.is_terse else f" calls of {call.method}"
        return f", one of {at_least}{len(similar)}{kind} since {similar[0].request.t:.4f} s"

    def _outcome(self, call: Call, room: int) -> str:
        """Say what has become of a call. Leave out the arrivals that get a line of their own."""
        if self._layout.has_own_line(call, "request"):
            held = "held back" if "request" in (call.held, call.stopped) else "delayed"
            gave_up_first = call.failure and call.failure.t <= self._time(call.arrived_at[0])
            return f"{held}, and {_caller(call)} gives up" if gave_up_first else held
        if self._layout.has_own_line(call, "reply"):
            return "the reply is held back" if "reply" in (call.held, call.stopped) else "the reply is delayed"
        outcome = self._result(call, room)
        if self._layout.is_repeated(call):
            return outcome
        if call.arrived_at and call.held == "request":
            held = "held back" + self._arrives_at(call.arrived_at[0])
            outcome = f"{held} → {outcome}" if call.reply else held
        elif call.arrived_at and self._time(call.arrived_at[0]) > call.request.t + self._usual_delay(call):
            arrives = "delayed until" if self.detail.is_terse else "the request arrives at"
            outcome += f", {arrives} {self._time(call.arrived_at[0]):.4f} s"
        outcome += self._back(call)
        if len(call.arrived_at) > 1 and not self._layout.has_own_line(call, "copy"):
            outcome += f", arrives again at {self._time(call.arrived_at[-1]):.4f} s{self._second_reply(call)}"
        return outcome

    def _arrives_at(self, index: int) -> str:
        return " for a while" if self.detail.is_terse else f", arrives at {self._time(index):.4f} s"

    def _usual_delay(self, call: Call) -> float:
        """Return the longest delay that goes without saying. A value's line may stand before lines that overtake it."""
        return SIMULTANEOUS_SECONDS if call in self._layout.of_values else LATE_THRESHOLD_SECONDS

    def _back(self, call: Call) -> str:
        """Say when the reply came, unless that was at once."""
        if call.returned_at is None or not call.arrived_at:
            return ""
        returned = self._time(call.returned_at)
        if call.held == "reply":
            return ", held back" + self._arrives_at(call.returned_at)
        is_held = call.reply is not None and returned > call.reply.t + SIMULTANEOUS_SECONDS
        is_slow = returned > self._time(call.arrived_at[0]) + LATE_THRESHOLD_SECONDS
        return f", back at {returned:.4f} s" if is_held or is_slow else ""

    def _result(self, call: Call, room: int = MAX_REPLY_LENGTH) -> str:
        """Describe the reply of a call and whether it reached the caller, or say why there is no reply."""
        is_single = not self._layout.is_repeated(call)
        if call.reply is None:
            later = self._run.after_the_failure("reply", call.request.id) if call.is_open else None
            if later and call.arrived_at and is_single:
                return self._later_reply(call, later, room)
            if call.failure and call.failure.data.reason == "timeout" and call.arrived_at and is_single:
                return call.failure.text
            return missing_reply_text(call)
        answer = self._answer(call, call.reply, room)
        if call.lost == "reply":
            return f"{answer}, but the reply is lost"
        if call.returned_at is not None:
            return answer
        if "reply" in (call.held, call.stopped):
            return f"{answer}, but the reply is {held_text(call)}"
        if call.failure and call.reply.t > max(call.failure.t, call.request.t + LATE_THRESHOLD_SECONDS) and is_single:
            took = f"{call.reply.t - call.request.t:.4g} s"
            waited = f"{call.failure.t - call.request.t:.4g} s"
            if took == waited:
                return f"{answer} after {took}, just after {_caller(call)} gave up"
            return f"{answer} after {took}, but {_caller(call)} gave up after {waited}"
        if self._run.is_under_way(call):
            return answer
        if returned := self._run.after_the_failure("return", call.request.id):
            return f"{answer}, back at {returned.t:.4f} s"
        return f"{answer}, but {_caller(call)} does not get the reply"

    def _later_reply(self, call: Call, reply: Event, room: int) -> str:
        """Describe a reply that is sent after the story's end. "No reply" would blame a server that does answer."""
        answer = self._answer(call, reply, room)
        is_at_once = reply.t <= self._time(call.arrived_at[0]) + SIMULTANEOUS_SECONDS
        return answer if is_at_once else f"{answer}, but only at {reply.t:.4f} s"

    def _answer(self, call: Call, reply: Event, room: int) -> str:
        if reply.text:
            return f"refused: {error_text(reply.text, self.detail)}"
        if call not in self._layout.of_values:
            return self._brief(call, reply, room)
        has_value = contains(named_content(reply), self._layout.of_values[call])
        return f"{status_text(reply)} with this value" if has_value else status_text(reply)

    # --- the line at which a late message arrives --------------------------------------------------------------------

    def arriving(self, deliveries: Sequence[Delivery]) -> Line:
        """Return the line at which late messages arrive."""
        index, what, call = deliveries[0]
        calls = [each.call for each in deliveries]
        name, ending = self._arrival_words(deliveries[0])
        line = Line(self._time(index), "", _ids(calls), "message", index, fate="late")
        if what == "reply":
            text = f"{call.dst}'s reply to the {name} arrives at {_caller(call)}{ending}"
            return line._replace(text=text, src=call.dst, dst=(call.src,))
        text = f"{_caller(call)}'s {name} arrives at {_callees(calls)}{ending}"
        return line._replace(text=text, src=call.src, dst=tuple(each.dst for each in calls))

    def _arrival_words(self, delivery: Delivery) -> tuple[str, str]:
        """Return the name of a late message's request, and the words that follow its receiver."""
        index, what, call = delivery
        name = f"{call.method} of {self._layout.first_of_broadcast[call].request.t:.4f} s"
        if what == "reply":
            return name, f": {self._result(call)}"
        if what == "copy":
            return name, f" again{self._second_reply(call)}" if index == call.arrived_at[-1] else " again"
        return name, f" → {self._result(call)}{self._back(call)}" if call.reply else ""

    def _second_reply(self, call: Call) -> str:
        if not call.replies or call.replies[-1].body == call.replies[0].body or call.replies[-1].text:
            return ""
        return f" → then {self._answer(call, call.replies[-1], MAX_REPLY_LENGTH)}"

    def _brief(self, call: Call, message: Event, room: int) -> str:
        return message_text(self._run, call, message, room, self._layout.calls, self.detail)


def _caller(call: Call) -> str:
    return "the test" if call.src == HARNESS else call.src


def _callees(calls: Sequence[Call]) -> str:
    return format_names(sorted(call.dst for call in calls))


def _ids(calls: Sequence[Call]) -> tuple[int, ...]:
    return tuple(dict.fromkeys(call.request.id for call in calls))
