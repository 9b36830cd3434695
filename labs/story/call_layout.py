"""Decide which calls share a line, and which need two.

A line shows a call at the time of its sending, together with its reply. That must not suggest a wrong order. So equal
requests to several servers share a line only if nothing else is told between them, and a message that arrives after
another line gets a second line for its arrival. The calls that carry one value of a log share a line in any case
(`log_values`), which then has the times of the later ones.
"""

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from labs.story.call_lists import in_order, last_of
from labs.story.call_outcomes import SIMULTANEOUS_SECONDS, Call
from labs.story.lines import Line
from labs.story.log_values import calls_by_value
from labs.story.repeated_calls import CallSeries
from labs.story.trace_index import TraceIndex
from labs.traces.events import HARNESS

MAX_COPIES: Final = 3
"""If a request arrives again and again, the story has this many of its last arrivals."""


class Delivery(NamedTuple):
    """The arrival of a request, of a copy of it, or of a reply, at the event with this index."""

    event: int
    what: Literal["request", "copy", "reply"]
    call: Call


class CallLayout:
    """The calls of a story, arranged in lines."""

    def __init__(
        self, run: TraceIndex, series: Sequence[CallSeries], others: Sequence[Line], ongoing: Sequence[Call]
    ) -> None:
        """`others` are the story's other lines. The `ongoing` calls are those of a hang."""
        self._run = run
        self._other_lines_at = [line.event for line in others]
        self.series = {each[0]: each for each in series}
        """Each series of repeats, by its first call."""
        self.calls = in_order(self.series)
        """The first call of each series."""
        self.values = calls_by_value(run, self.calls, ongoing)
        """The calls of each line about a value of a log."""
        self.of_values = {call: value.entry.value for value in self.values for call in value.calls}
        self.broadcasts = self.broadcasts_of([call for call in self.calls if call not in self.of_values])
        """The calls of each other line at which requests are sent."""
        steps_of_values = [calls for value in self.values for calls in self.broadcasts_of(value.calls)]
        self.first_of_broadcast = {call: calls[0] for calls in self.broadcasts + steps_of_values for call in calls}
        """For each call, the one whose time of sending the story shows."""
        self.told_apart = self._overtaken_deliveries()
        """The arrivals that get a line of their own, in order."""

    def is_repeated(self, call: Call) -> bool:
        """Whether a call stands for several."""
        return len(self.series[call]) > 1

    def has_own_line(self, call: Call, what: Literal["request", "copy", "reply"]) -> bool:
        """Whether this arrival of a call has a line of its own in the terminal."""
        return any(delivery.call is call and delivery.what == what for delivery in self.told_apart)

    def has_late_reply(self, call: Call) -> bool:
        """Whether the reply of a single call has arrived, but was held back, delayed, or sent only after a while."""
        if not (call.arrived_at and call.reply and call.returned_at) or self.is_repeated(call):
            return False
        arrival = self._run.events[call.arrived_at[0]]
        return self._is_slow(call, "reply") or self._run.is_long_after(call.returned_at, arrival)

    def late_replies(self) -> list[Delivery]:
        """Return the arrivals of the late replies that have no line in the terminal, and are not the failure itself."""
        late = [call for call in self.calls if self.has_late_reply(call) and not self.has_own_line(call, "reply")]
        arrivals = [Delivery(call.returned_at, "reply", call) for call in late if call.returned_at]
        return [delivery for delivery in arrivals if delivery.event < self._run.focus.end]

    def broadcasts_of(self, single_calls: Sequence[Call]) -> list[list[Call]]:
        """Put equal requests to several servers together."""
        broadcasts: list[list[Call]] = []
        for call in single_calls:
            equal = last_of(calls for calls in broadcasts if calls[0].identity == call.identity)
            if equal and self._can_share_line(call, equal, is_newest=equal is broadcasts[-1]):
                equal.append(call)
            else:
                broadcasts.append([call])
        return broadcasts

    def _can_share_line(self, call: Call, equal: Sequence[Call], is_newest: bool) -> bool:
        """Whether a call can join the line of `equal` requests to other servers.

        It can if it was sent at the same moment, or right after them. It also can if all of them are repeated, because
        their repeats take turns anyway. `is_newest` says that no other call has begun a line since the equal ones.
        """
        if any(other.dst == call.dst for other in equal):
            return False
        if call.request.t == equal[0].request.t or all(self.is_repeated(each) for each in (call, *equal)):
            return True
        return is_newest and self._follows_at_once(call, equal[0])

    def _follows_at_once(self, call: Call, first: Call) -> bool:
        """Whether a server or the test sends a call just after `first`, with no line in between.

        A clerk does not broadcast: its next call is a retry.
        """
        if call.src != HARNESS and call.src not in self._run.servers:
            return False
        if self._run.is_long_after(call.sent_at, first.request):
            return False
        # In real processes, the calls of one broadcast have different times.
        is_of_held_broadcast = call.held and call.request.t <= first.request.t + SIMULTANEOUS_SECONDS
        if self._slow_deliveries(call) and not is_of_held_broadcast:  # the time of its sending matters
            return False
        return not any(first.sent_at < at < call.sent_at for at in self._other_lines_at)

    def _overtaken_deliveries(self) -> list[Delivery]:
        """Return the slow deliveries during which the story has another line, or another message arrives.

        Example:
              a → b: Elect(1) → the reply is delayed
              a → b: Elect(2) → Done()
            + b's reply to the first Elect arrives at a: Done()
        """
        lines_at = self._other_lines_at + [first.sent_at for first in self.first_of_broadcast.values()]
        slow = []
        for call in self.calls:
            slow += self._slow_deliveries(call)
        overtaken = []
        for delivery in sorted(slow, key=lambda each: each.event):
            if delivery.call in self.of_values and not (delivery.call.held or delivery.call.is_copied):
                continue  # the value's line has the time
            arrivals_at = [other.event for other in slow if other.call.identity != delivery.call.identity]
            if any(delivery.call.sent_at < at < delivery.event for at in lines_at + arrivals_at):
                overtaken.append(delivery)
        return overtaken

    def _slow_deliveries(self, call: Call) -> list[Delivery]:
        """Return the slow arrival of a request or else of its reply, and the arrivals of its last copies.

        A held message counts as slow. A test may release it at once, only to change the order of the arrivals.
        """
        if self.is_repeated(call):
            return []
        slow = []
        if call.arrived_at and self._is_slow(call, "request"):
            slow.append(Delivery(call.arrived_at[0], "request", call))
        elif call.returned_at and self._is_slow(call, "reply"):
            slow.append(Delivery(call.returned_at, "reply", call))
        copies_at = call.arrived_at[1:]
        return slow + [Delivery(at, "copy", call) for at in copies_at[-MAX_COPIES:]]

    def _is_slow(self, call: Call, message: Literal["request", "reply"]) -> bool:
        """Whether a request or a reply that has arrived was held back, or has not arrived at once."""
        if call.held == message:
            return True
        if message == "request":
            return self._run.events[call.arrived_at[0]].t > call.request.t + SIMULTANEOUS_SECONDS
        if call.reply is None or call.returned_at is None:
            return False
        return self._run.events[call.returned_at].t > call.reply.t + SIMULTANEOUS_SECONDS
