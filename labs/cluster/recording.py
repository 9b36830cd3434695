"""What a cluster writes down: the trace, and the history of its clerks."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from labs.cluster.request_log import RequestLog
from labs.cluster.waiting import Timing
from labs.traces.events import NO_DATA, Event, EventData, Kind, LastAnswer
from labs.traces.fault_states import FaultStates
from labs.traces.history import History, Operation
from labs.traces.kinds import PROCESS_CHANGES, Subkind
from labs.traces.message_bodies import MAX_BODY_LENGTH, truncate_text
from labs.traces.message_shapes import Shape
from labs.traces.recorder import Recorder

LastMessage = tuple[float, bool, type, str]
"""When a message was sent, whether it was a reply, the type of the request, and the receiver."""


@dataclass(slots=True)
class MessageCounts:
    """What the simulated network has seen. With real processes, nothing is counted."""

    repeated: int = 0
    """Requests that a clerk sent again because the reply to the first one was lost."""
    duplicates: int = 0
    """Requests that reached a server again because the network duplicated them."""
    last: dict[str, LastMessage] = field(default_factory=dict)
    """The last message of each server and clerk. Replies to the test do not count."""


def _cut_values(values: Mapping[str, str | None]) -> dict[str, Any]:
    """Shorten long texts for a trace, and leave out None."""
    return {name: truncate_text(value, MAX_BODY_LENGTH) for name, value in values.items() if value is not None}


class Recording(Timing):
    """The part of a `Cluster` that records."""

    def __init__(self, recorder: Recorder | None) -> None:
        self.last_answer: float | None = None
        """When a clerk last answered an operation of the test, or None if none has.

        An `unhurried` test uses this to see progress. If your service has no clerks, set it to `now()` after each
        answer.
        """
        self.recorder = recorder
        """Receives every event of the run. None if the run is not recorded, or the recording has stopped."""
        self.recorded_until = 0.0
        """The time when the recording was stopped."""
        self.last_messages: dict[str, LastMessage] = {}
        """A copy of `seen.last` from the end of the test, before the harness's questions cause more messages."""
        self.history = History()
        """The operations of all clerks so far."""
        self.history.on_event = self._record_operation
        self._request_log = RequestLog()
        self.shapes: list[Shape] = []
        """The shapes of the messages. The first `start` event carries them into the trace."""
        self._has_started = False
        self.last_answers: list[LastAnswer] = []
        """What the servers have said about their state after the test (`query_final_state`)."""
        self.started_as: dict[str, str] = {}
        """The role of each server and clerk."""
        self._process_states = FaultStates()
        self.seen = MessageCounts()
        """What the simulated network has counted, such as `repeated` and `duplicates`."""

    def record(
        self,
        kind: Kind,
        src: str,
        dst: str = "",
        number: int = 0,
        method: str = "",
        body: Any = None,
        text: str = "",
        *,
        subkind: Subkind = "",
        data: EventData = NO_DATA,
    ) -> None:
        """Add an event to the trace, with the current time. See `labs.traces.events.Event`."""
        if kind == "start":
            self.started_as[src] = text
        if kind in PROCESS_CHANGES:
            self._track_process(kind, src)
        if self.recorder is not None:
            if kind == "start" and not self._has_started:
                self._has_started = True
                body = self.shapes or None
            self.recorder.add(Event(self.now(), kind, src, dst, number, method, body, text, subkind, data))

    def _track_process(self, kind: Kind, src: str) -> None:
        self._process_states.add(0, Event(self.now(), kind, src))  # without a trace, an event has no index

    def faults_of(self, name: str) -> list[str]:
        """Return the faults that a living process has now, such as "paused". They follow from the table `KINDS`."""
        return [state for state in self._process_states.of((name,)) if state != "dead"]

    def stop_recording(self) -> None:
        """End the recording, because the test is over. Calling this again does nothing."""
        if not self.last_messages:
            self.last_messages = dict(self.seen.last)
        if self.recorder is not None:
            self.recorded_until = self.now()
            self.recorder = None

    def _record_operation(self, number: int, operation: Operation) -> None:
        """Record that a clerk's operation has begun or ended. The history calls this in both cases."""
        if operation.return_ is not None:
            self.last_answer = self.now()
        if self.recorder is None:
            return
        if operation.return_ is None:
            body = _cut_values({"key": operation.key, "expected": operation.expected, "value": operation.value})
            if operation.reads:
                body["reads"] = [truncate_text(key, MAX_BODY_LENGTH) for key in operation.reads]
            if operation.writes:
                body["writes"] = _cut_values(operation.writes)
            self.record("call", operation.client, "", number, operation.op, body)
        elif operation.reads:
            self.record("answer", operation.client, "", number, operation.op, _cut_values(operation.reads))
        else:
            result = None if operation.result is None else truncate_text(operation.result, MAX_BODY_LENGTH)
            self.record("answer", operation.client, "", number, operation.op, result)
