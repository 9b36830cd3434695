"""Find what became of each request, and group the requests that can share a line of a story."""

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from labs.story.shortening import parts_of
from labs.traces.events import BEGINS, HARNESS, Event
from labs.traces.wording import content

LATE: Final = 0.05
"""A request or a reply that takes more seconds than this is late."""
PAUSE: Final = 0.3
"""An answered request that comes again after more seconds than this gets its own line, unless it comes often."""
TOGETHER: Final = 0.003
"""Equal requests to several servers share a line if they are sent within this many seconds."""


@dataclass(slots=True, eq=False)
class Call:
    """One request, and what became of it."""

    request: Event
    lives: tuple[int, int]
    """How often the caller and the called server were started before the request."""
    arrived: list[float] = field(default_factory=list)
    overtaken: bool = False
    """Whether a later request from the same server to the same server arrived before this one."""
    reply_overtaken: bool = False
    """Whether the reply to a later request arrived before the reply to this one."""
    reply: Event | None = None
    other_reply: Event | None = None
    """The reply to the last copy of the request, if it differs from the first one."""
    returned: float = 0.0
    """When the reply arrived. 0 if it did not."""
    fate: str = ""
    """Why the caller got no reply."""
    is_stopped: bool = False
    """Whether an episode of a sweep begins at this call."""
    repeats: list[float] = field(default_factory=list)
    """When the same request was sent to the same server again, with the same result."""

    @property
    def until(self) -> float:
        """When the request was sent for the last time."""
        return self.repeats[-1] if self.repeats else self.request.t

    @property
    def arrives_late(self) -> bool:
        """Whether the request was slow, was overtaken, or came more than once."""
        return self.overtaken or len(self.arrived) > 1 or any(time > self.request.t + LATE for time in self.arrived)

    @property
    def returns_late(self) -> bool:
        """Whether the reply was slow or was overtaken."""
        return self.reply_overtaken or self.returned > min(self.arrived, default=self.request.t) + LATE

    @property
    def is_late(self) -> bool:
        return self.arrives_late or self.returns_late


@dataclass(slots=True, eq=False)
class Exchange:
    """The same request from one server to one or more others, sent at the same time."""

    calls: list[Call]

    @property
    def request(self) -> Event:
        return self.calls[0].request

    @property
    def replies(self) -> list[Event]:
        return [call.reply for call in self.calls if call.reply]

    @property
    def times(self) -> int:
        """The most times that one server was sent the request."""
        return 1 + max(len(call.repeats) for call in self.calls)

    @property
    def until(self) -> float:
        """When the request was sent for the last time."""
        return max(call.until for call in self.calls)


def exchanges_of(events: Sequence[Event]) -> list[Exchange]:
    """Return the exchanges of a run, in the order in which they began."""
    found: list[Exchange] = []
    latest: dict[tuple[str, str, str], Exchange] = {}
    for call in _without_repeats(_calls(events)):
        request = call.request
        same = request.src, request.method, repr(request.body)
        last = latest.get(same)
        if (
            last
            and request.t <= last.request.t + TOGETHER
            and all(each.request.dst != request.dst for each in last.calls)
        ):
            last.calls.append(call)
        else:
            latest[same] = Exchange([call])
            found.append(latest[same])
    return found


def _calls(events: Iterable[Event]) -> list[Call]:
    calls: dict[int, Call] = {}
    newest: dict[tuple[str, str, str], int] = {}
    lives: Counter[str] = Counter()
    last_sent = 0
    for event in events:
        if event.kind in ("request", "reply") and event.src != HARNESS:
            last_sent = event.id
        if event.kind == "start":
            lives[event.src] += 1
        elif event.kind == "note" and event.text.startswith(BEGINS) and last_sent in calls:
            calls[last_sent].is_stopped = True
        elif event.kind == "request":
            calls[event.id] = Call(event, (lives[event.src], lives[event.dst]))
        elif event.id in calls and event.dst:
            way = event.kind, event.src, event.dst
            newest[way] = max(event.id, newest.get(way, 0))
            _follow(calls[event.id], event, event.id < newest[way])
    return list(calls.values())


def _follow(call: Call, event: Event, is_overtaken: bool) -> None:
    match event.kind:
        case "arrive":
            call.overtaken |= is_overtaken
            call.arrived.append(event.t)
        case "reply":
            call.reply = call.reply or event
            call.other_reply = event if event.body != call.reply.body and not event.text else None
        case "return" if not call.returned:
            call.reply_overtaken = is_overtaken and not call.overtaken
            call.returned = event.t
        case "lose request":
            call.fate = "lost"
        case "lose reply":
            call.fate = "the reply is lost"
        case "fail":
            call.fate = call.fate or event.text


def _without_repeats(calls: Sequence[Call]) -> list[Call]:
    """Count a call as a repeat of an earlier one if everything that a line says is true of both.

    An answered request that comes again after another one of its kind is no repeat, because their order may matter.
    Only the questions of the test may take turns.
    """
    found: list[Call] = []
    firsts: dict[tuple[object, ...], tuple[object, Call]] = {}
    sent = Counter((call.request.src, call.request.dst, repr(call.request.body)) for call in calls if call.reply)
    for call in calls:
        request, reply = call.request, call.reply
        is_ordered = reply is not None and (request.src != HARNESS or not parts_of(content(reply)))
        way = request.src, request.dst, request.method, call.lives, "" if is_ordered else repr(request.body)
        result = request.body, call.fate, bool(call.arrived), bool(call.returned), reply and (reply.body, reply.text)
        pause = PAUSE if reply and sent[request.src, request.dst, repr(request.body)] <= 3 else math.inf
        if call.is_late or call.is_stopped:
            found.append(call)
            firsts.pop(way, None)
        elif way in firsts and firsts[way][0] == result and request.t <= firsts[way][1].until + pause:
            firsts[way][1].repeats.append(request.t)
        else:
            firsts[way] = result, call
            found.append(call)
    return found
