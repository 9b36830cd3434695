"""Give the lines of calls their arrows and their short labels, for the report's diagram.

A label only has to tell its row from the others, because the diagram shows the whole text with a click.

Example:
    - ck-1 → pb-1: Write(client=…679, seq=1, key="k", value="D", append=true) → Done(), but the reply is lost
    + Write("k", "D", append=true, …) → Done, reply lost
"""

import re
from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Final

from labs.story.call_layout import CallLayout, Delivery
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS, SIMULTANEOUS_SECONDS, Call
from labs.story.lines import DeliveryStatus, Line, MessagePath
from labs.story.log_values import ValueCalls
from labs.story.message_text import (
    MAX_REPLY_LENGTH,
    MAX_REQUEST_LENGTH,
    message_text,
    missing_reply_text,
    part_text,
    status_text,
)
from labs.story.short_labels import label_of, without_names
from labs.story.trace_index import TraceIndex
from labs.traces.events import Event

_TIMES: Final = "\N{MULTIPLICATION SIGN}"
_STILL_ON_ITS_WAY: Final = ("held back", "has not arrived")


class CallArrows:
    """Adds arrows and labels to the lines of a story's calls."""

    def __init__(self, run: TraceIndex, layout: CallLayout) -> None:
        self._run = run
        self._layout = layout

    def sending(self, line: Line, calls: Sequence[Call], value: ValueCalls | None) -> Line:
        """Complete the line at which equal requests are sent. They may carry a `value` of a log."""
        paths = tuple(MessagePath(call.src, call.dst, self._fate(call)) for call in calls)
        fates = {path.fate for path in paths}
        request = self._value(calls[0], value) if value else self._request(calls[0])
        label = f"{self._how_often(calls)}{request} → {_counted([self._outcome(call) for call in calls])}"
        return line._replace(label=label, fate=fates.pop() if len(fates) == 1 else "", paths=paths)

    def arriving(self, line: Line, deliveries: Sequence[Delivery]) -> Line:
        """Complete the line at which late messages arrive."""
        _, what, call = deliveries[0]
        if what == "reply":
            return line._replace(label=f"reply to {_without_service(call.method)}: {self._answer(call)}")
        if what == "copy":
            return line._replace(label=f"again: {self._request(call)}")
        paths = tuple(
            MessagePath(call.src, each.call.dst, self._reply_fate(each.call) or "late") for each in deliveries
        )
        result = _counted([self._result(each.call) for each in deliveries])
        return line._replace(label=f"arrives: {self._request(call)} → {result}", paths=paths)

    # --- the ends of an arrow ----------------------------------------------------------------------------------------

    def _fate(self, call: Call) -> DeliveryStatus:
        if not call.arrived_at:
            return "held" if missing_reply_text(call) in _STILL_ON_ITS_WAY else "lost"
        return "held" if self._layout.has_own_line(call, "request") else self._reply_fate(call)

    def _reply_fate(self, call: Call) -> DeliveryStatus:
        if call.lost == "reply":
            return "reply lost"
        return "reply held" if self._reply_delay(call) else ""

    def _reply_delay(self, call: Call) -> str:
        """Say what has kept a reply from arriving at once after it was sent. Empty if nothing has."""
        if call.reply is None:
            return ""
        if "reply" in (call.held, call.stopped):
            return "reply held back"
        if call.returned_at is None or self._layout.is_repeated(call):
            return ""
        return "reply delayed" if self._run.events[call.returned_at].t > call.reply.t + SIMULTANEOUS_SECONDS else ""

    # --- labels ------------------------------------------------------------------------------------------------------

    def _request(self, call: Call) -> str:
        return _without_service(self._message(call, call.request, MAX_REQUEST_LENGTH))

    def _message(self, call: Call, message: Event, room: int) -> str:
        text_with = partial(message_text, self._run, call, message, room, self._layout.calls)
        return label_of(self._run, text_with, is_reply=message.kind == "reply")

    def _value(self, call: Call, value: ValueCalls) -> str:
        others = [each.entry.value for each in self._layout.values]
        first = value.calls[0]
        text_with = partial(part_text, self._run, first, first.request, value.entry.value, MAX_REQUEST_LENGTH, others)
        instance = "" if value.entry.instance is None else f" #{value.entry.instance}"
        return f"{_without_service(call.method)}{instance}: {label_of(self._run, text_with)}"

    def _how_often(self, calls: Sequence[Call]) -> str:
        counts = {len(self._layout.series[call]) for call in calls}
        if max(counts) == 1:
            return ""
        return f"{max(counts)}{_TIMES} " if len(counts) == 1 and self._run.has_all_messages else "repeated: "

    def _outcome(self, call: Call) -> str:
        """Say what became of a request, up to the next line of its call."""
        if not call.arrived_at:
            return missing_reply_text(call)
        delay = "held back" if "request" in (call.held, call.stopped) else "delayed"
        if self._layout.has_own_line(call, "request"):
            return delay
        is_late = call.held == "request" or self._run.is_long_after(call.arrived_at[0], call.request)
        return f"{delay}, then {self._result(call)}" if is_late else self._result(call)

    def _result(self, call: Call) -> str:
        """Say what became of a request that has arrived."""
        if call.reply is None:
            return "no reply yet" if call.is_open else missing_reply_text(call)
        delay = self._reply_delay(call)
        if self._layout.has_late_reply(call):
            return delay or "replies later"
        if call.lost == "reply":
            return f"{self._answer(call)}, reply lost"
        if call.returned_at is None and call.failure and not delay:
            is_too_late = call.reply.t > max(call.failure.t, call.request.t + LATE_THRESHOLD_SECONDS)
            return f"{self._answer(call)}, {'too late' if is_too_late else 'not received'}"
        return f"{self._answer(call)}, {delay}" if delay else self._answer(call)

    def _answer(self, call: Call) -> str:
        reply = call.replies[0]
        if reply.text:
            return "refused"
        if call in self._layout.of_values:
            return without_names(status_text(reply))
        return self._message(call, reply, MAX_REPLY_LENGTH)


def _without_service(request: str) -> str:
    """Shorten a request of Go, such as `Paxos.Accept(…)`, to `Accept(…)`."""
    return re.sub(r"^\w+\.", "", request)


def _counted(outcomes: Sequence[str]) -> str:
    """Join the outcomes of a broadcast. If they differ, count them."""
    counts = Counter(outcomes)
    if len(counts) == 1:
        return outcomes[0]
    return "; ".join(outcome if count == 1 else f"{count}{_TIMES} {outcome}" for outcome, count in counts.items())
