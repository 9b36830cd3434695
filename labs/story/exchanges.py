"""Find what became of each request, and group the requests that can share a line of a story."""

import math
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final, Literal

from common.protocol import Done
from labs.story.shortening import parts_of
from labs.traces.events import EPISODE_BEGINS, HARNESS, Event, Kind
from labs.traces.wording import NamedMessage, content

LATE: Final = 0.05
"""A request or a reply that takes more seconds than this is late."""
PAUSE: Final = 0.3
"""If an answered request is sent again after more seconds than this, it gets its own line. But see `RARE`."""
RARE: Final = 3
"""`PAUSE` applies only to a request that is answered at most this many times in the run."""
TOGETHER: Final = 0.003
"""Events within this many seconds may share a line, such as equal requests to several servers."""


@dataclass(slots=True, eq=False)
class Call:
    """One request, and what became of it."""

    request: Event
    lives: tuple[int, int]
    """How often the caller and the called server were started before the request."""
    indexes: dict[Kind, int]
    """Where the events of the call are in the trace. For each kind of event, only the first one is kept."""
    is_held: bool
    """Whether the link was holding requests back when this one was sent."""
    arrived: list[float] = field(default_factory=list)
    """The times at which the request arrived. There are several if the network has copied it."""
    last_arrival: int = -1
    """The index of the event at which the last copy of the request has arrived."""
    overtaken: bool = False
    """Whether a later request on the same link arrived before this one."""
    reply_overtaken: bool = False
    """Whether the reply to a later request arrived before the reply to this one."""
    reply: Event | None = None
    other_reply: Event | None = None
    """If the request arrived several times: the reply to its last copy, if that differs from the first reply."""
    returned: float = 0.0
    """When the reply arrived. 0 if it did not."""
    lost: Literal["request", "reply", ""] = ""
    failure: Event | None = None
    """The event at which the caller gave up."""
    asked_again: float = math.inf
    """When the caller sent the same request once more.

    A trace of real processes does not show when a caller gives up, so this time is used instead.
    """
    stopped: Kind | None = None
    """The message of this call that the trap of a sweep has stopped: "request", "reply", or None for neither."""
    copies: int = 1
    """How often the caller has sent the same request to this server in the whole run, with any result."""
    repeats: list[float] = field(default_factory=list)
    """When the same request was sent to the same server again, with the same result."""

    @property
    def is_stopped(self) -> bool:
        """Whether the trap of a sweep has stopped the request or the reply."""
        return self.stopped is not None

    @property
    def until(self) -> float:
        """When the request was sent for the last time."""
        return self.repeats[-1] if self.repeats else self.request.t

    @property
    def arrives_late(self) -> bool:
        """Whether the request was slow, held back or overtaken."""
        return bool(self.arrived) and (self.overtaken or self.is_held or self.arrived[0] > self.request.t + LATE)

    @property
    def returns_late(self) -> bool:
        """Whether the reply was slow or was overtaken."""
        return self.reply_overtaken or self.returned > min(self.arrived, default=self.request.t) + LATE

    @property
    def is_late(self) -> bool:
        """Whether the request or its reply has arrived late, or the request has arrived more than once."""
        return self.arrives_late or self.returns_late or len(self.arrived) > 1

    @property
    def is_overdue(self) -> bool:
        """Whether the server replied only after the caller had given up or asked again."""
        gave_up = self.failure.t if self.failure else self.asked_again
        return self.reply is not None and not self.lost and self.reply.t > max(gave_up, self.request.t + LATE)

    @property
    def outcome(self) -> tuple[object, ...]:
        """Everything that a line says about the result of a call that is not late."""
        reply = (self.reply.body, self.reply.text) if self.reply else None
        failure = None if self.lost or self.failure is None else self.failure.text
        return self.lost, failure, bool(self.arrived), bool(self.returned), self.is_overdue, reply


@dataclass(slots=True, eq=False)
class Exchange:
    """The same request from one server to one or more others, sent at the same time."""

    calls: list[Call]

    @property
    def request(self) -> Event:
        """The first of the equal requests."""
        return self.calls[0].request

    @property
    def index(self) -> int:
        """The index of the first request in the trace."""
        return self.calls[0].indexes["request"]

    @property
    def replies(self) -> list[Event]:
        """The replies that were sent."""
        return [call.reply for call in self.calls if call.reply]

    @property
    def callees(self) -> tuple[str, ...]:
        """The servers to which the request was sent."""
        return tuple(call.request.dst for call in self.calls)

    @property
    def is_a_change(self) -> bool:
        """Whether the test has sent the request to change something, as with Join or Start, and not to read."""
        replies = [content(reply) for reply in self.replies]
        is_done = all(isinstance(reply, NamedMessage) and reply.name == Done.__name__ for reply in replies)
        return self.request.src == HARNESS and is_done

    @property
    def is_a_look(self) -> bool:
        """Whether the test has sent the request only to read a state, and the request names no server, key or value."""
        if self.request.src != HARNESS or self.is_a_change:
            return False
        return not any(isinstance(value, str) for value in parts_of(content(self.request)).values())

    @property
    def times(self) -> int:
        """How often the request was sent to the server that got it most often."""
        return 1 + max(len(call.repeats) for call in self.calls)

    @property
    def until(self) -> float:
        """When the request was sent for the last time."""
        return max(call.until for call in self.calls)

    @property
    def last_event(self) -> float:
        """The last time at which the request was sent or arrived, or a reply arrived."""
        return max(max(call.until, call.returned, *call.arrived) for call in self.calls)


def exchanges_of(calls: Sequence[Call]) -> list[Exchange]:
    """Return the exchanges of these calls, in the order in which they began."""
    exchanges: list[Exchange] = []
    latest: dict[tuple[str, ...], Exchange] = {}
    for call in _without_repeats(calls):
        request = call.request
        # A server may interleave several broadcasts, so each distinct request has its own latest exchange. A request of
        # the test may only join the test's very last exchange, so that the lines keep the order of the test's steps.
        key = (HARNESS,) if request.src == HARNESS else (request.src, request.method, repr(request.body))
        if key in latest and _belongs_to(latest[key], request):
            latest[key].calls.append(call)
        else:
            latest[key] = Exchange([call])
            exchanges.append(latest[key])
    return exchanges


def _belongs_to(exchange: Exchange, request: Event) -> bool:
    first = exchange.request
    is_equal = (first.method, first.body) == (request.method, request.body)
    return is_equal and request.t <= first.t + TOGETHER and request.dst not in exchange.callees


def calls_of(events: Iterable[Event], shows_timeouts: bool) -> list[Call]:
    """Return the calls of a run.

    `shows_timeouts` is true if the trace shows when a server gives up a call. Only the simulation records that.
    """
    calls: dict[int, Call] = {}
    highest_id: dict[tuple[str, str, str], int] = {}  # the newest call so far, for each kind of event on each link
    starts: Counter[str] = Counter()
    holds: dict[tuple[str, str], bool] = {}
    last_sent: Event | None = None
    for index, event in enumerate(events):
        if event.kind in ("request", "reply") and event.src != HARNESS:
            last_sent = event
        if event.kind == "start":
            starts[event.src] += 1
        elif event.kind in ("hold", "release"):
            holds[event.src, event.dst] = event.kind == "hold"
        elif event.kind == "note" and event.text.startswith(EPISODE_BEGINS) and last_sent and last_sent.id in calls:
            calls[last_sent.id].stopped = last_sent.kind
        elif event.kind == "request":
            is_held = holds.get((event.src, event.dst), False)
            calls[event.id] = Call(event, (starts[event.src], starts[event.dst]), {"request": index}, is_held)
        elif event.id in calls and event.dst:
            key = event.kind, event.src, event.dst
            highest_id[key] = max(event.id, highest_id.get(key, 0))
            is_overtaken = event.id < highest_id[key] and event.src != HARNESS
            _add_event(calls[event.id], event, index, is_overtaken)
    _count_copies(calls.values())
    if not shows_timeouts:
        _note_retries(calls.values())
    return list(calls.values())


def _count_copies(calls: Collection[Call]) -> None:
    """Set `copies` in each call."""
    times_sent = Counter(_identity(call.request) for call in calls)
    for call in calls:
        if _is_whole(call.request) and call.request.src != HARNESS:
            call.copies = times_sent[_identity(call.request)]


def _identity(request: Event) -> tuple[str, str, str, str]:
    """Return a value that is the same for equal requests on the same link."""
    return request.src, request.dst, request.method, repr(request.body)


def _add_event(call: Call, event: Event, index: int, is_overtaken: bool) -> None:
    """Record in a call what an event says about it. `index` is the position of the event in the trace."""
    call.indexes.setdefault(event.kind, index)
    match event.kind:
        case "arrive":
            if is_overtaken and not call.arrived:
                call.overtaken = True
            call.last_arrival = index
            call.arrived.append(event.t)
        case "reply":
            call.reply = call.reply or event
            call.other_reply = event if event.body != call.reply.body and not event.text else None
        case "return" if not call.returned:
            call.reply_overtaken = is_overtaken and not call.overtaken
            call.returned = event.t
        case "lose request":
            call.lost = "request"
        case "lose reply":
            call.lost = "reply"
        case "fail":
            call.failure = call.failure or event


def _note_retries(calls: Iterable[Call]) -> None:
    """Set `asked_again` in each call that was retried. Equal requests to several servers at once are no retries."""
    waiting: dict[tuple[str, str, str], list[Call]] = {}
    for call in calls:
        request = call.request
        if request.src == HARNESS or not _is_whole(request):
            continue
        earlier = waiting.setdefault((request.src, request.method, repr(request.body)), [])
        while earlier and earlier[0].request.t + LATE < request.t:
            earlier.pop(0).asked_again = request.t
        earlier.append(call)


def _without_repeats(calls: Sequence[Call]) -> list[Call]:
    """Leave out each call that repeats an earlier one, and add its time to the `repeats` of the earlier call.

    A repeat has the same request and the same result, so that one line can describe both calls.

    If a caller sends A, B and A again with one method and gets replies, the second A is no repeat, because the order
    may matter. There is one exception: the caller is the test, and the replies contain data. The test may alternate
    between several questions. If it plays the part of a server, that server counts as the caller.
    """
    kept: list[Call] = []
    first_of_series: dict[tuple[object, ...], Call] = {}
    answered = Counter((call.request.src, call.request.dst, repr(call.request.body)) for call in calls if call.reply)
    for call in calls:
        request, reply = call.request, call.reply
        body = repr(request.body)
        caller = played_server(request) or request.src
        route = caller, request.dst, request.method, call.lives
        order_matters = reply is not None and (caller != HARNESS or not parts_of(content(reply)))
        # If the order matters, all bodies share one series, so a request with another body ends that series.
        series = (route, "") if order_matters else (route, body)
        is_rare = reply is not None and answered[request.src, request.dst, body] <= RARE
        longest_pause = PAUSE if is_rare else math.inf
        first = first_of_series.get(series)
        if order_matters:  # this ends a series of tries without a reply
            first_of_series.pop((route, body), None)
        if call.is_late or call.is_stopped or call.is_overdue:
            kept.append(call)
            first_of_series.pop(series, None)
        elif first and _is_repeat(call, first) and request.t <= first.until + longest_pause:
            first.repeats.append(request.t)
        else:
            first_of_series[series] = call
            kept.append(call)
    return kept


def played_server(request: Event) -> str:
    """Return the server in whose place the test has sent a request, as in `Ping(me="pb-1")`, or else ""."""
    return str(parts_of(content(request)).get("me", "")) if request.src == HARNESS else ""


def _is_repeat(call: Call, first: Call) -> bool:
    return call.request.body == first.request.body and call.outcome == first.outcome and _is_whole(call.request)


def _is_whole(request: Event) -> bool:
    """Whether the trace has all of a request. Long ones are cut, and may then look equal although they differ."""
    return "… (" not in repr(request.body)
