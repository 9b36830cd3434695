"""Count the calls that a story leaves out before a line, where the reader would conclude that there were none.

A line looks like the first call with its caller, receiver and method, or like the next one after the last such line.
So the calls in between count if they have the same request, or are about the subject of the failure. The test's
questions, such as Status, never count, because they change nothing. Before the line of a log's value, only equal
requests count, because the number of its instance shows that there were others.

Example:
    - the test → vs-1: Ping("pb-1", 0) → View(1, "", "")
    + the test → vs-1: Ping("pb-1", 0) → View(1, "", "") (1 equal call not shown)
"""

from collections.abc import Hashable, Sequence
from itertools import takewhile

from labs.story.call_lists import group_by
from labs.story.call_outcomes import Call
from labs.story.lines import Line
from labs.story.repeated_calls import CallSeries
from labs.story.trace_index import TraceIndex
from labs.traces.events import HARNESS


class LeftOutCalls:
    """The calls of a run that are in none of a story's `series` and `other` lines."""

    def __init__(self, run: TraceIndex, series: Sequence[CallSeries], others: Sequence[Line]) -> None:
        self._run = run
        self._told = {call.request.id for each in series for call in each}.union(*(line.calls for line in others))
        self._by_kind = group_by(run.by_id.values(), _kind)

    def note_before(self, calls: Sequence[Call], only_equal: bool) -> str:
        """Say how many calls are left out before the equal requests of a line: the most for any one receiver."""
        equal, others = max((self._counts(call, only_equal) for call in calls), key=sum)
        parts = [f"{count} {kind}" for count, kind in ((equal, "equal"), (others, "other")) if count]
        return f" ({', '.join(parts)} {'call' if equal + others == 1 else 'calls'} not shown)" if parts else ""

    def _counts(self, call: Call, only_equal: bool) -> tuple[int, int]:
        """Return how many equal requests are left out before a call, and how many others."""
        left_out = self._left_out(call)
        others = [other for other in left_out if other.identity != call.identity]
        return len(left_out) - len(others), 0 if only_equal else sum(map(self._is_about_subject, others))

    def _left_out(self, call: Call) -> list[Call]:
        if call.speaker == HARNESS and not call.is_a_change:
            return []
        alike = self._by_kind[_kind(call)]
        earlier = reversed(alike[: alike.index(call)])
        return list(takewhile(lambda other: other.request.id not in self._told, earlier))

    def _is_about_subject(self, call: Call) -> bool:
        if self._run.subject.view is not None:  # each Ping can change the view
            return call.dst == self._run.subject.asked
        return self._run.topic(call) in ("subject", "data")


def _kind(call: Call) -> Hashable:
    return call.speaker, call.dst, call.method
