"""Find what became of each request of a run.

A trace has separate events for the sending of a request, its arrival, the reply, and the return of the reply to the
caller. A `Call` joins them. All rules of a story choose among calls.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final, Literal

from common.protocol import Done
from labs.story.abbreviate_messages import is_status, parts_of
from labs.story.relevance import enclosed_name
from labs.story.server_groups import ServerGroups
from labs.traces.event_text import NamedMessage, content, scalars
from labs.traces.events import HARNESS, Event
from labs.traces.fault_states import StateSpan
from labs.traces.message_bodies import is_truncated

LATE_THRESHOLD_SECONDS: Final = 0.05
"""A request or a reply that takes more seconds than this is late."""
SIMULTANEOUS_SECONDS: Final = 0.003
"""Events within this many seconds count as simultaneous, such as the requests of a broadcast."""
PAYLOAD_FIELDS: Final = ("key", "value", "shard", "gid", "servers")
"""These fields of a request say what to do. The other fields may identify the request."""

Period = tuple[float, float | None]
"""When a fault began and when it ended. None means that it lasts until the failure."""


@dataclass(eq=False)
class Call:
    """One request, and what became of it. A field that ends in `_at` has indexes of events in the trace."""

    request: Event
    sent_at: int
    src_group: str
    """The caller's group if it is one of several replicas that act as one server. Otherwise the caller itself."""
    dst_group: str
    """The same for the called server."""
    lives: tuple[int, int]
    """How often the caller and the called server were started before the request."""
    cut: Period | None
    """The cut of the link into which the request was sent, if any."""
    held: Literal["request", "reply", ""] = ""
    """The message that the test has held back, with a trap or with a link."""
    is_copied: bool = False
    """Whether the test has delivered a copy of the request."""
    arrived_at: list[int] = field(default_factory=list)
    """There are several arrivals if the network has copied the request."""
    replied_at: int | None = None
    returned_at: int | None = None
    replies: list[Event] = field(default_factory=list)
    """One reply for each copy that was answered."""
    lost: Literal["request", "reply", ""] = ""
    stopped: Literal["request", "reply", ""] = ""
    """The message that a sweep has stopped."""
    failure: Event | None = None
    """The event at which the caller gave up."""

    @property
    def src(self) -> str:
        """The caller."""
        return self.request.src

    @property
    def dst(self) -> str:
        """The called server."""
        return self.request.dst

    @property
    def crosses_groups(self) -> bool:
        """Whether the call leaves the caller's group. A server that is no replica is a group of its own."""
        return self.src_group != self.dst_group

    @cached_property
    def method(self) -> str:
        """The name of the request. If Paxos messages travel in an envelope, the name of the message inside."""
        return enclosed_name(content(self.request)) or self.request.method

    @property
    def reply(self) -> Event | None:
        """The first reply, whether or not it has reached the caller."""
        return self.replies[0] if self.replies else None

    @property
    def messages(self) -> list[Event]:
        """The request and its replies."""
        return [self.request, *self.replies]

    @property
    def delivered_at(self) -> int:
        """The last event at which the request or its reply arrived. If nothing did, the sending."""
        return max(self.sent_at, self.returned_at or 0, *self.arrived_at)

    @property
    def is_open(self) -> bool:
        """Whether the caller still waits at the end of the run."""
        return self.returned_at is None and self.failure is None and not self.lost

    @cached_property
    def identity(self) -> Hashable:
        """A value that is the same for equal requests of one caller. Requests that the trace has cut may differ."""
        body = self.request.body
        caller_life, _ = self.lives
        time_if_cut = self.request.t if is_truncated(body) else None
        return self.src, caller_life, self.method, repr(body), time_if_cut

    @cached_property
    def outcome(self) -> Hashable:
        """A value that is the same for calls that have ended in the same way, however long they took."""
        if self.lost == "request":
            return self.lost
        if self.reply:
            return repr(self.reply.body), self.reply.text, self.lost, self.returned_at is None, self.lives
        reason = self.failure.data.reason if self.failure else "timeout"  # a call that still waits is like these
        return bool(self.arrived_at), self.cut, self.held, reason, self.lives

    @cached_property
    def status(self) -> str:
        """The parts of the reply that say yes or no, such as its class or its field `ok`. Empty without a reply."""
        if self.reply is None:
            return ""
        value = content(self.reply)
        name = value.name if isinstance(value, NamedMessage) else self.reply.text
        return repr([name, *(part for part in parts_of(value).values() if is_status(part))])

    @property
    def is_a_change(self) -> bool:
        """Whether the test has sent the request to change something, as with Join or Start, and not to read."""
        return self.src == HARNESS and self.reply is not None and content(self.reply) == NamedMessage(Done.__name__, {})

    @property
    def speaker(self) -> str:
        """The caller, or the server whose part the test plays, as in `Ping(me="pb-1")`."""
        if self.src != HARNESS:
            return self.src
        return str(parts_of(content(self.request)).get("me", HARNESS))


def calls_of(events: Sequence[Event], spans: Iterable[StateSpan], groups: ServerGroups) -> dict[int, Call]:
    """Return the calls of a run by their ids, in the order in which they were sent."""
    calls: dict[int, Call] = {}
    starts: Counter[str] = Counter()
    faults: dict[tuple[str, ...], list[StateSpan]] = {}
    for span in spans:
        faults.setdefault(span.target, []).append(span)
    for index, event in enumerate(events):
        if event.kind == "start":
            starts[event.src] += 1
        elif event.kind == "request":
            periods = _in_force(events, faults.get((event.src, event.dst), ()), index)
            calls[event.id] = Call(
                request=event,
                sent_at=index,
                src_group=groups.group_or_server(event.src),
                dst_group=groups.group_or_server(event.dst),
                lives=(starts[event.src], starts[event.dst]),
                cut=periods.get("cut"),
                held="request" if "requests held" in periods and "cut" not in periods else "",
            )
        elif event.kind == "note" and event.data.call in calls:
            _add_note(calls[event.data.call], event)
        elif event.id in calls and event.dst:
            call = calls[event.id]
            _add_event(call, event, index)
            if event.kind == "reply" and "replies held" in _in_force(
                events, faults.get((call.src, call.dst), ()), index
            ):
                call.held = call.held or "reply"
    return calls


def _add_note(call: Call, note: Event) -> None:
    message: Literal["request", "reply"] = "reply" if note.data.is_reply else "request"
    match note.subkind:
        case "stop message":
            call.stopped = message
        case "hold message":
            call.held = call.held or message
        case "repeat message":
            call.is_copied = True


def _in_force(events: Sequence[Event], faults: Iterable[StateSpan], index: int) -> dict[str, Period]:
    """Return the periods of the faults that last at this index, by their state."""
    periods = {}
    for span in faults:
        if span.lasts_at(index):
            ended = None if span.end is None else events[span.end].t
            periods[span.state] = events[span.begin].t, ended
    return periods


def _add_event(call: Call, event: Event, index: int) -> None:
    match event.kind:
        case "arrive":
            call.arrived_at.append(index)
        case "reply":
            call.replied_at = call.replied_at or index
            call.replies.append(event)
        case "return":
            call.returned_at = call.returned_at or index
        case "lose request":
            call.lost = "request"
        case "lose reply":
            call.lost = "reply"
        case "fail":
            call.failure = call.failure or event


def request_ids(call: Call) -> Counter[int | str]:
    """Return the numbers and names by which a server may recognise a request, such as a client's id and its counter."""
    ids: Counter[int | str] = Counter()
    for name, value in scalars(content(call.request)):
        if name and name.lower() not in PAYLOAD_FIELDS and value and not is_status(value):
            ids[value] += 1
    return ids
