"""A failed run up to its failure, with the lookups that all kinds of evidence need."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import pairwise
from typing import Final

from msgspec.structs import replace

from common.protocol import DoneUpTo, Min
from labs.story.abbreviate_messages import parts_of
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS, SIMULTANEOUS_SECONDS, Call, calls_of, group_calls
from labs.story.failure_focus import Focus, written_by
from labs.story.relevance import Topic, disputed_values_in, has_text, topic_of
from labs.story.server_groups import ServerGroups, stem
from labs.traces.event_text import content, is_lower_layer
from labs.traces.events import HARNESS, Event, Header, has_gap
from labs.traces.fault_states import spans
from labs.traces.message_bodies import is_truncated

RESULT_PREFIX_LENGTH: Final = 40
"""To decide whether a reply contains an operation's result, look only for this many of its first characters."""


class TraceIndex:
    """The events of a run up to its failure, and the calls of the cluster in which it failed."""

    def __init__(self, header: Header, trace: Sequence[Event], focus: Focus) -> None:
        self.header = header
        self.focus = focus
        self.subject = focus.subject
        methods = {self.subject.request, *(trace[at].method for at in focus.compared)}
        if methods & {Min.__name__, DoneUpTo.__name__}:  # Done values travel with the messages of all instances
            self.subject = replace(self.subject, instance=None)
        self.events = trace[: focus.end + 1]
        self.groups = ServerGroups(trace)
        self.has_all_messages = header.complete and not has_gap(self.events)
        self.named = frozenset({*self.subject.servers, self.subject.asked} - {""})
        """The servers and clerks that the failure names."""
        self.servers = self.groups.cluster(self.named) & self.groups.servers
        """All servers of the cluster in which the failure happened."""
        self.spans = spans(self.events)
        """The periods in which servers and links had faults."""
        self.by_id = calls_of(self.events, self.spans)
        other_servers = self.groups.servers - self.servers
        self.calls = [call for call in self.by_id.values() if call.dst not in other_servers]
        self._topics: dict[Hashable, Topic] = {}

    @cached_property
    def episode(self) -> range:
        """The indexes of the events during which a sweep has stopped a message. Empty if it has stopped none."""
        begin = next((at for at, event in enumerate(self.events) if event.subkind == "stop message"), self.focus.end)
        ends = (at for at, event in enumerate(self.events) if event.subkind in ("release messages", "abandon episode"))
        return range(begin, next(ends, self.focus.end))

    @cached_property
    def died_at(self) -> dict[str, int]:
        """The index of the last death of each server or clerk."""
        return {event.src: at for at, event in enumerate(self.events) if event.info.state == "dead"}

    # --- operations of clerks ----------------------------------------------------------------------------------------

    @cached_property
    def answered_at(self) -> dict[int, int]:
        """The index of each operation's answer, by the operation's id."""
        return {event.id: index for index, event in enumerate(self.events) if event.kind == "answer"}

    @cached_property
    def writes(self) -> dict[int, str]:
        """The values that the compared operations have written, by the index of the operation."""
        written = {at: written_by(self.events[at], self.subject.key) for at in self.focus.compared}
        return {at: value for at, value in written.items() if value is not None}

    def is_a_change(self, index: int) -> bool:
        """Whether an event begins a write, or a request of the test such as Join."""
        event = self.events[index]
        if event.kind == "request":
            return self.by_id[event.id].is_a_change
        return event.kind == "call" and event.method != "get"

    def tries(self, began: int) -> list[Call]:
        """Return the calls that a clerk has made for the operation, or the request of the test, at index `began`.

        A call without the operation's key, such as one that asks for the view, is no try.
        """
        event = self.events[began]
        if event.kind == "call":
            clerk, ended = event.src, self.answered_at.get(event.id)
        else:
            clerk, ended = event.dst, self.by_id[event.id].replied_at
        if clerk in self.groups.servers:
            return []
        calls = [call for call in self.calls if call.src == clerk and began < call.sent_at < (ended or self.focus.end)]
        key = event.body["key"] if event.kind == "call" else parts_of(content(event)).get("key")
        if not isinstance(key, str):
            return calls
        return [
            call for call in calls if has_text(call.request.body, key, whole=True) or is_truncated(call.request.body)
        ]

    def answering_call(self, began: int) -> Call | None:
        """Return the try whose reply has ended the operation at index `began`, or None if the trace leaves a doubt."""
        operation = self.events[began]
        ended = self.answered_at.get(operation.id)
        if operation.kind != "call" or ended is None or not self.header.complete:
            return None
        returned = [call for call in self.tries(began) if call.reply and call.returned_at and call.returned_at < ended]
        last = max(returned, key=lambda call: call.returned_at or 0, default=None)
        result = self.events[ended].body
        if last and isinstance(result, str) and result:
            body = last.replies[0].body
            return last if has_text(body, result[:RESULT_PREFIX_LENGTH]) or is_truncated(body) else None
        return last

    @cached_property
    def wrong_call(self) -> Call | None:
        """The call in which a server has given the wrong answer, to a clerk or to the test."""
        if self.focus.asked is None or self.focus.is_hang:
            return None
        asked = self.events[self.focus.asked]
        if asked.kind == "call":
            return self.answering_call(self.focus.asked)
        returned = [call for call in self.tries(self.focus.asked) if call.returned_at]
        return returned[-1] if returned else self.by_id[asked.id]

    @property
    def waits_since(self) -> int:
        """In a hang, the index at which the unanswered operation began. 0 if the test has polled instead."""
        asked = self.focus.asked
        if asked is None or (self.events[asked].kind == "request" and self.by_id[self.events[asked].id].reply):
            return 0
        return asked

    # --- what a call is about ----------------------------------------------------------------------------------------

    def topic(self, call: Call) -> Topic:
        """Return whether a call is about the subject of the failure."""
        key = call.identity, call.outcome  # most calls of a long run are repeats
        if key not in self._topics:
            self._topics[key] = topic_of(call.messages, self.subject)
        return self._topics[key]

    def values_in(self, call: Call) -> set[str]:
        """Return the values in dispute that are in the request or the reply."""
        return {value for message in call.messages for value in disputed_values_in(message, self.subject)}

    @cached_property
    def between_servers(self) -> list[Call]:
        """The calls that servers have made, except for those that the end of the run has cut short."""
        return [call for call in self.calls if call.src in self.groups.servers and not self.is_under_way(call)]

    def is_under_way(self, call: Call) -> bool:
        """Whether a call was made so shortly before the failure that it need not have ended."""
        is_being_handled = bool(call.arrived_at) and call.reply is None and call.dst in self.named
        return call.is_open and call.request.t > self.events[-1].t - LATE_THRESHOLD_SECONDS and not is_being_handled

    def is_lookup(self, call: Call) -> bool:
        """Whether a server asks another service for its role, as with Ping or Query."""
        return call.src in self.servers and self.groups.role(call.dst) not in ("", self.groups.role(call.src))

    def is_agreement(self, call: Call) -> bool:
        """Whether a call is part of the protocol by which a group of replicas agrees, such as Paxos."""
        return is_lower_layer(call.request) or (call.method in self._protocol and stem(call.src) == stem(call.dst))

    @cached_property
    def _protocol(self) -> set[str]:
        """If the servers of a group broadcast to each other, the methods that only they use among themselves."""
        inside = [call for call in self.calls if stem(call.src) == stem(call.dst)]
        outside = {call.method for call in self.calls if stem(call.src) != stem(call.dst) and call.src != HARNESS}
        for calls in group_calls(inside, lambda call: (call.src, call.method)).values():
            if 3 * sum(self._are_a_broadcast(*pair) for pair in pairwise(calls)) >= len(calls):
                return {call.method for call in inside} - outside
        return set()

    def _are_a_broadcast(self, first: Call, second: Call) -> bool:
        """Whether two calls go to different servers at once, or an equal one follows as soon as the first has ended."""
        end = first.failure or self.events[first.returned_at or first.sent_at]
        start = end.t if first.identity == second.identity else first.request.t
        return first.dst != second.dst and second.request.t <= start + SIMULTANEOUS_SECONDS

    def is_late(self, call: Call) -> bool:
        """Whether the network has delayed the request or the reply, or has copied the request."""
        if call.reply and call.returned_at and self.events[call.returned_at].t > call.reply.t + LATE_THRESHOLD_SECONDS:
            return True
        return len(call.arrived_at) > 1 or any(
            self.events[at].t > call.request.t + LATE_THRESHOLD_SECONDS for at in call.arrived_at
        )

    # --- equal calls -------------------------------------------------------------------------------------------------

    @cached_property
    def _by_identity(self) -> dict[Hashable, list[Call]]:
        return group_calls(self.by_id.values(), lambda call: call.identity)

    def equal_to(self, call: Call) -> list[Call]:
        """Return all calls with the same caller and the same request as this one."""
        return self._by_identity[call.identity]

    def round_of(self, call: Call) -> list[Call]:
        """Return a call of an agreement with the equal one to each other replica. Any other call stands alone."""
        if not self.is_agreement(call):
            return [call]
        by_distance = sorted(self.equal_to(call), key=lambda other: abs(other.sent_at - call.sent_at))
        return [calls[0] for calls in group_calls(by_distance, lambda other: other.dst).values()]

    def series_of(self, call: Call, is_single: Callable[[Call], bool]) -> list[Call]:
        """Return the call with its repeats: the equal calls before and after it, as long as they have its outcome."""
        candidates = self.equal_to(call)
        if call.speaker != call.src:  # the order of a played server's Pings matters: Ping(2) after Ping(0) is no repeat
            candidates = [each for each in self.by_id.values() if each.speaker == call.speaker]
        same_link = [other for other in candidates if other.dst == call.dst]
        place = same_link.index(call)
        earlier = list(_repeats(call, reversed(same_link[:place]), is_single))
        return [*reversed(earlier), call, *_repeats(call, same_link[place + 1 :], is_single)]


def _repeats(call: Call, others: Iterable[Call], is_single: Callable[[Call], bool]) -> Iterator[Call]:
    for other in others:
        if is_single(other) or other.identity != call.identity:
            return
        if other.outcome == call.outcome:
            yield other
        elif not other.lost:  # a lost message does not show that anything has changed
            return
