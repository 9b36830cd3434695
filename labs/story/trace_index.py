"""A failed run up to its failure, with the questions that all kinds of evidence ask about it.

The rules of a story use a few words for calls, which this module defines:

* A *try* is a call that a clerk makes for an operation. The *wrong call* is the try that brought the wrong answer.
* A *lookup* is a call from a server to a server with another role, such as a Ping to the view service.
* An *agreement* is a call with which the replicas of one group agree, such as a Prepare or an Accept.
* A call is *late* if the network has delayed or copied it.
* A call is *under way* if it was made just before the failure and has not ended. It says nothing yet.

Calls after the failure, and calls to the servers of another cluster in the same test, are never part of a story.
"""

from collections.abc import Hashable, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from common.protocol import DoneUpTo, Min
from labs.story.abbreviate_messages import parts_of
from labs.story.agreement_methods import agreement_methods
from labs.story.call_lists import first_of, group_by, last_of
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS, Call, calls_of
from labs.story.disputed_values import written_by
from labs.story.failure_focus import Focus
from labs.story.relevance import Topic, disputed_values_in, has_text, topic_of
from labs.story.server_groups import ServerGroups, stem
from labs.traces.event_text import content, is_lower_layer
from labs.traces.events import Event, Header, Kind, Subject, has_gap
from labs.traces.fault_states import spans
from labs.traces.message_bodies import is_truncated

RESULT_PREFIX_LENGTH: Final = 40
"""To decide whether a reply contains an operation's result, look only for this many of its first characters."""


class TraceIndex:
    """The events of a run up to its failure, and the calls of the cluster in which it failed."""

    def __init__(self, header: Header, trace: Sequence[Event], focus: Focus) -> None:
        self.header = header
        self.focus = focus
        self.subject = _subject_of_messages(trace, focus)
        self.events = trace[: focus.end + 1]
        self._later_events = trace[focus.end + 1 :]
        self.groups = ServerGroups(trace)
        self.has_all_messages = header.complete and not has_gap(self.events)
        self.named = frozenset({*self.subject.servers, self.subject.asked} - {""})
        """The servers and clerks that the failure names."""
        self.servers = self.groups.cluster(self.named) & self.groups.servers
        """All servers of the cluster in which the failure happened."""
        self.spans = spans(self.events)
        """The periods in which servers and links had faults."""
        self.by_id = calls_of(self.events, self.spans, self.groups)
        other_servers = self.groups.servers - self.servers
        self.calls = [call for call in self.by_id.values() if call.dst not in other_servers]
        """The calls of this cluster, in the order in which they were sent."""
        self._topics: dict[Hashable, Topic] = {}

    @cached_property
    def episode(self) -> range:
        """The indexes of the events during which a sweep has stopped a message. Empty if it has stopped none."""
        stops = (at for at, event in enumerate(self.events) if event.subkind == "stop message")
        ends = (at for at, event in enumerate(self.events) if event.subkind in ("release messages", "abandon episode"))
        return range(next(stops, self.focus.end), next(ends, self.focus.end))

    @cached_property
    def died_at(self) -> dict[str, int]:
        """The index of the last death of each server or clerk."""
        return {event.src: at for at, event in enumerate(self.events) if event.info.state == "dead"}

    def after_the_failure(self, kind: Kind, number: int) -> Event | None:
        """Return the first later event of this kind for a call or an operation. It ends what the story has begun."""
        return first_of(event for event in self._later_events if event.kind == kind and event.id == number)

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

    @property
    def last_write(self) -> int:
        """The index at which the last of the `writes` began. 0 if there is none."""
        return max(self.writes, default=0)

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
            key = event.body["key"]
        else:
            clerk, ended = event.dst, self.by_id[event.id].replied_at
            key = parts_of(content(event)).get("key")
        if clerk in self.groups.servers:  # the test has asked a server directly
            return []
        calls = [call for call in self.calls if call.src == clerk and began < call.sent_at < (ended or self.focus.end)]
        if not isinstance(key, str):
            return calls
        return [call for call in calls if _may_name(call.request, key)]

    @cached_property
    def failing_tries(self) -> list[Call]:
        """The tries of the failing operation. Empty if that operation is not known."""
        return [] if self.focus.asked is None else self.tries(self.focus.asked)

    @cached_property
    def wrong_call(self) -> Call | None:
        """The call in which a server has given the wrong answer, to a clerk or to the test. None if it is not known."""
        if self.focus.asked is None or self.focus.is_hang:
            return None
        asked = self.events[self.focus.asked]
        if asked.kind == "call":
            return self._answering_try(asked)
        # The test has sent a request, to a clerk that has passed it on or directly to a server.
        return last_of(call for call in self.failing_tries if call.returned_at) or self.by_id[asked.id]

    def _answering_try(self, operation: Event) -> Call | None:
        """Return the try whose reply has ended the failing operation, or None if the trace leaves a doubt.

        It is the last try to return, and its reply must have the result. A clerk may also answer from a cache, and then
        no server is to blame.

        Example:
            - ck-2 gets "cached" from pb-2 for Get("a")
            + ck-2 gets "cached" for Get("a")
        """
        ended = self.answered_at.get(operation.id)
        if ended is None or not self.header.complete:
            return None
        returned = [call for call in self.failing_tries if call.reply and call.returned_at and call.returned_at < ended]
        last = max(returned, key=lambda call: call.returned_at or 0, default=None)
        if last is None or not _may_have_result(last.replies[0], self.events[ended].body):
            return None
        return last

    @property
    def waits_since(self) -> int:
        """In a hang, the index at which the unanswered operation began. 0 if the test has polled instead."""
        asked = self.focus.asked
        if asked is None:
            return 0
        event = self.events[asked]
        is_answered_poll = event.kind == "request" and self.by_id[event.id].reply is not None
        return 0 if is_answered_poll else asked

    # --- what a call is about ----------------------------------------------------------------------------------------

    def topic(self, call: Call) -> Topic:
        """Return whether a call is about the subject of the failure."""
        key = call.identity, call.outcome  # most calls of a long run are repeats
        if key not in self._topics:
            self._topics[key] = topic_of(call.messages, self.subject)
        return self._topics[key]

    def values_in(self, call: Call) -> set[str]:
        """Return the values in dispute that are in the request or the reply."""
        values: set[str] = set()
        for message in call.messages:
            values.update(disputed_values_in(message, self.subject))
        return values

    def names_the_key(self, call: Call) -> bool:
        """Whether the subject has a key, and the request contains it."""
        return bool(self.subject.key) and has_text(call.request.body, self.subject.key, whole=True)

    @cached_property
    def between_servers(self) -> list[Call]:
        """The calls that servers have made, except for those that the end of the run has cut short."""
        return [call for call in self.calls if call.src in self.groups.servers and not self.is_under_way(call)]

    def is_under_way(self, call: Call) -> bool:
        """Whether a call was made so shortly before the failure that it need not have ended.

        A call that a server named by the failure is handling does not count, because it may be the cause.

        Example:
            - px-0: Decide(seq=7) → px-1: has not arrived
              px-1 answers the test's Max() with Number(1), 2 ms later
        """
        if not call.is_open or call.request.t <= self.events[-1].t - LATE_THRESHOLD_SECONDS:
            return False
        is_being_handled = bool(call.arrived_at) and call.reply is None
        return not (is_being_handled and call.dst in self.named)

    def is_lookup(self, call: Call) -> bool:
        """Whether a server asks another service for its role, as with Ping or Query."""
        return call.src in self.servers and self.groups.role(call.dst) not in ("", self.groups.role(call.src))

    def is_agreement(self, call: Call) -> bool:
        """Whether a call is part of the protocol by which a group of replicas agrees, such as Paxos."""
        if is_lower_layer(call.request):
            return True
        return call.method in self._agreement_methods and stem(call.src) == stem(call.dst)

    @cached_property
    def _agreement_methods(self) -> set[str]:
        return agreement_methods(self.calls, self.events)

    def is_late(self, call: Call) -> bool:
        """Whether the network has delayed the request or the reply, or has copied the request."""
        if len(call.arrived_at) > 1:
            return True
        if call.arrived_at and self.is_long_after(call.arrived_at[0], call.request):
            return True
        return bool(call.reply and call.returned_at and self.is_long_after(call.returned_at, call.reply))

    def is_long_after(self, index: int, earlier: Event) -> bool:
        """Whether the event at `index` comes more than `LATE_THRESHOLD_SECONDS` after an earlier one."""
        return self.events[index].t > earlier.t + LATE_THRESHOLD_SECONDS

    # --- equal calls -------------------------------------------------------------------------------------------------

    @cached_property
    def _by_identity(self) -> dict[Hashable, list[Call]]:
        return group_by(self.by_id.values(), lambda call: call.identity)

    def equal_to(self, call: Call) -> list[Call]:
        """Return all calls with the same caller and the same request as this one."""
        return self._by_identity[call.identity]


def _subject_of_messages(trace: Sequence[Event], focus: Focus) -> Subject:
    """Return the subject by which calls are judged. If the failure is about Min or Done, it has no instance.

    Done values travel with the messages of all instances, so a message about another instance may be the cause.

    Example:
        + px-1 → px-0: Decide(Seq=8, Done=6) → Done()
          px-0 answers the test's Min() with Number(7), which is wrong for instance 1
    """
    return replace(focus.subject, instance=None) if is_about_done_values(trace, focus) else focus.subject


def is_about_done_values(trace: Sequence[Event], focus: Focus) -> bool:
    """Whether the failed check has looked at Min or Done."""
    methods = {focus.subject.request, *(trace[at].method for at in focus.compared)}
    return bool(methods & {Min.__name__, DoneUpTo.__name__})


def _may_name(request: Event, key: str) -> bool:
    """Whether a request contains a key, or may have had it in a part that the trace has cut."""
    return has_text(request.body, key, whole=True) or is_truncated(request.body)


def _may_have_result(reply: Event, result: object) -> bool:
    """Whether an operation may have got its result from this reply. An empty result fits any reply."""
    if not isinstance(result, str) or not result:
        return True
    return has_text(reply.body, result[:RESULT_PREFIX_LENGTH]) or is_truncated(reply.body)
