"""Put calls into words: who sent what, what came back, and what was late or lost."""

from collections.abc import Iterator, Sequence
from typing import Any, Final, Literal, NamedTuple

from labs.story.abbreviate_messages import MAX_TEXT_LENGTH, OMITTED, parts_of, shortened
from labs.story.call_outcomes import LATE_THRESHOLD_SECONDS, SIMULTANEOUS_SECONDS, Call, group_calls
from labs.story.lines import DeliveryStatus, Line
from labs.story.relevance import configurations, disputed_values_in, wanted_texts
from labs.story.server_groups import format_names
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import NamedMessage, content, format_value
from labs.traces.events import HARNESS, Event

MAX_REQUEST_LENGTH: Final = 160
MAX_REPLY_LENGTH: Final = 100
"""A request and a reply are shortened to about this many characters. Different replies in one line share their room."""
MAX_DATA_LENGTH: Final = 200
"""A message with a copy of the data gets more room, and so does the input of a wrong computation."""
MAX_COPIES: Final = 3
"""If a request arrives again and again, the story has this many of its last arrivals."""

CallSeries = Sequence[Call]
"""A call and its repeats."""


class _Delivery(NamedTuple):
    """The arrival of a request, of a copy of it, or of a reply, at the event with this index."""

    event: int
    what: Literal["request", "copy", "reply"]
    call: Call


class Narrator:
    """Writes the lines of a story's calls.

    The lines must not suggest a wrong order. So equal requests share a line only if nothing else is told between them,
    and a message that arrives after another line gets a second line for its arrival.
    """

    def __init__(
        self, run: TraceIndex, series: Sequence[CallSeries], others: Sequence[Line], ongoing: Sequence[Call] = ()
    ) -> None:
        """`others` are the story's other lines. The `ongoing` calls of a hang stand for many similar ones."""
        self._ongoing = ongoing
        self._run = run
        self._series = {each[0]: each for each in series}
        self._calls = sorted(self._series, key=lambda call: call.sent_at)
        self._broadcasts = self._merged([line.event for line in others])
        told = [line.event for line in others] + [calls[0].sent_at for calls in self._broadcasts]
        slow = [delivery for call in self._calls for delivery in self._slow_deliveries(call)]
        self._apart = []
        for delivery in sorted(slow, key=lambda each: each.event):
            arrivals = [other.event for other in slow if other.call.identity != delivery.call.identity]
            if any(delivery.call.sent_at < event < delivery.event for event in told + arrivals):
                self._apart.append(delivery)

    def lines(self) -> Iterator[Line]:
        """Yield the lines, in any order."""
        for calls in self._broadcasts:
            yield self._sending(calls)
            together: list[list[_Delivery]] = []
            for delivery in (each for each in self._apart if each.call in calls):
                if together and self._are_alike(together[-1][0], delivery):
                    together[-1].append(delivery)
                else:
                    together.append([delivery])
            yield from map(self._arriving, together)

    def _merged(self, told: Sequence[int]) -> list[list[Call]]:
        """Group the equal requests to different servers."""
        broadcasts: list[list[Call]] = []
        for call in self._calls:
            calls = next((each for each in reversed(broadcasts) if each[0].identity == call.identity), [])
            if calls and call.dst not in {each.dst for each in calls}:
                is_next = calls is broadcasts[-1] and not any(calls[0].sent_at < at < call.sent_at for at in told)
                is_soon = call.request.t <= calls[0].request.t + LATE_THRESHOLD_SECONDS and call.src in (
                    HARNESS,
                    *self._run.servers,
                )
                is_soon = is_soon and not any(self._slow_deliveries(call))  # its arrival would name another time
                all_repeat = all(len(self._series[each]) > 1 for each in (call, *calls))
                if (is_next and is_soon) or all_repeat or call.request.t == calls[0].request.t:
                    calls.append(call)
                    continue
            broadcasts.append([call])
        return broadcasts

    def _time(self, index: int) -> float:
        return self._run.events[index].t

    def _slow_deliveries(self, call: Call) -> Iterator[_Delivery]:
        if len(self._series[call]) > 1:
            return
        if call.arrived_at and self._time(call.arrived_at[0]) > call.request.t + SIMULTANEOUS_SECONDS:
            yield _Delivery(call.arrived_at[0], "request", call)
        elif call.reply and call.returned_at and self._time(call.returned_at) > call.reply.t + SIMULTANEOUS_SECONDS:
            yield _Delivery(call.returned_at, "reply", call)
        for event in call.arrived_at[1:][-MAX_COPIES:]:
            yield _Delivery(event, "copy", call)

    def _are_alike(self, first: _Delivery, other: _Delivery) -> bool:
        is_same = self._arriving([first]).label == self._arriving([other]).label and first.call is not other.call
        return (
            is_same
            and first.what != "reply"
            and self._time(other.event) <= self._time(first.event) + SIMULTANEOUS_SECONDS
        )

    def _told_apart(self, call: Call) -> set[str]:
        return {delivery.what for delivery in self._apart if delivery.call is call}

    # --- the line at which a request is sent -------------------------------------------------------------------------

    def _sending(self, calls: Sequence[Call]) -> Line:
        first = calls[0]
        room = MAX_REPLY_LENGTH // max(1, len({call.outcome for call in calls if call.reply}))
        in_order = sorted(calls, key=lambda call: (call.reply is None, call.dst))
        outcomes = group_calls(in_order, lambda call: self._outcome(call, room))
        sent = self._brief(first, first.request, MAX_REQUEST_LENGTH) + self._how_often(calls)
        if len(outcomes) == 1:
            label = f"{sent} → {next(iter(outcomes))}"
            text = f"{_caller(first)} → {_callees(calls)}: {label}"
        else:
            label = f"{sent} → " + "; ".join(f"{_callees(same)}: {outcome}" for outcome, same in outcomes.items())
            text = f"{_caller(first)}: {label}"
        ids = _ids([each for call in calls for each in (call, self._series[call][-1])])
        callees = tuple(call.dst for call in calls)
        return Line(first.request.t, text, ids, "message", first.sent_at, first.src, callees, label, self._fate(calls))

    def _how_often(self, calls: Sequence[Call]) -> str:
        counts = sorted({len(self._series[call]) for call in calls})
        if counts == [1]:
            return self._among_similar(calls[0]) if any(call in self._ongoing for call in calls) else ""
        times = f"{counts[0]} to {counts[-1]}" if len(counts) > 1 else str(counts[0])
        if not self._run.has_all_messages:
            times = f"at least {counts[0]}"
        return f", {times} times until {max(self._series[call][-1].request.t for call in calls):.4f} s"

    def _among_similar(self, call: Call) -> str:
        """Count the requests that repeat with small changes, such as Prepares with rising ballots."""
        similar = [each for each in self._run.calls if (each.src, each.method) == (call.src, call.method)]
        similar = [each for each in similar if each.sent_at > self._run.waits_since]
        if call not in similar or len(similar) == len(self._run.round_of(call)):
            return ""
        at_least = "" if self._run.has_all_messages else "at least "
        return f", one of {at_least}{len(similar)} calls of {call.method} since {similar[0].request.t:.4f} s"

    def _fate(self, calls: Sequence[Call]) -> DeliveryStatus:
        """Return what has become of these calls, if that is the same for all."""
        if not any(call.arrived_at for call in calls):
            return "held" if any(call.is_open for call in calls) else "lost"
        if all("request" in self._told_apart(call) for call in calls):
            return "held"
        return "reply lost" if all(call.lost == "reply" for call in calls) else ""

    def _outcome(self, call: Call, room: int) -> str:
        """Say what has become of a call. Leave out the arrivals that get a line of their own."""
        apart = self._told_apart(call)
        if "request" in apart:
            held = "held back by the episode" if call.stopped == "request" else "delayed"
            gave_up_first = call.failure and call.failure.t <= self._time(call.arrived_at[0])
            return f"{held}, and {_caller(call)} gives up" if gave_up_first else held
        if "reply" in apart:
            return "the episode holds the reply back" if call.stopped == "reply" else "the reply is delayed"
        outcome = self._result(call, room)
        if len(self._series[call]) > 1:
            return outcome
        if call.arrived_at and self._time(call.arrived_at[0]) > call.request.t + LATE_THRESHOLD_SECONDS:
            outcome += f", the request arrives at {self._time(call.arrived_at[0]):.4f} s"
        outcome += self._back(call)
        if len(call.arrived_at) > 1 and "copy" not in apart:
            outcome += f", arrives again at {self._time(call.arrived_at[-1]):.4f} s{self._second_reply(call)}"
        return outcome

    def _back(self, call: Call) -> str:
        """Say when the reply came, unless that was at once."""
        if call.returned_at is None or not call.arrived_at:
            return ""
        returned = self._time(call.returned_at)
        is_held = call.reply is not None and returned > call.reply.t + SIMULTANEOUS_SECONDS
        return (
            f", back at {returned:.4f} s"
            if is_held or returned > self._time(call.arrived_at[0]) + LATE_THRESHOLD_SECONDS
            else ""
        )

    def _result(self, call: Call, room: int = MAX_REPLY_LENGTH) -> str:
        """Describe the reply of a call and whether it reached the caller, or say why there is no reply."""
        is_single = len(self._series[call]) == 1
        if call.reply is None:
            if call.failure and call.failure.data.reason == "timeout" and call.arrived_at and is_single:
                return call.failure.text
            return _without_reply(call)
        answer = f"refused: {call.reply.text}" if call.reply.text else self._brief(call, call.reply, room)
        if call.lost == "reply":
            return f"{answer}, but the reply is lost"
        if call.returned_at is not None:
            return answer
        if call.stopped == "reply":
            return f"{answer}, but the episode stops the reply"
        if call.failure and call.reply.t > max(call.failure.t, call.request.t + LATE_THRESHOLD_SECONDS) and is_single:
            took, waited = (f"{event.t - call.request.t:.4g} s" for event in (call.reply, call.failure))
            if took == waited:
                return f"{answer} after {took}, just after {_caller(call)} gave up"
            return f"{answer} after {took}, but {_caller(call)} gave up after {waited}"
        return answer if self._run.is_under_way(call) else f"{answer}, but {_caller(call)} does not get the reply"

    # --- the line at which a late message arrives --------------------------------------------------------------------

    def _arriving(self, deliveries: Sequence[_Delivery]) -> Line:
        index, what, call = deliveries[0]
        calls = [each.call for each in deliveries]
        name = f"{call.method} of {call.request.t:.4f} s"
        line = Line(self._time(index), "", _ids(calls), "message", index, fate="late")
        if what == "reply":
            text = f"{call.dst}'s reply to the {name} arrives at {_caller(call)}: {self._result(call)}"
            label = f"the reply to the {name} arrives: {self._result(call)}"
            return line._replace(text=text, src=call.dst, dst=(call.src,), label=label)
        if what == "copy":
            ending = f" again{self._second_reply(call)}" if index == call.arrived_at[-1] else " again"
        else:
            ending = f" → {self._result(call)}{self._back(call)}" if call.reply else ""
        text = f"{_caller(call)}'s {name} arrives at {_callees(calls)}{ending}"
        callees = tuple(each.dst for each in calls)
        return line._replace(text=text, src=call.src, dst=callees, label=f"the {name} arrives{ending}")

    def _second_reply(self, call: Call) -> str:
        if not call.replies or call.replies[-1].body == call.replies[0].body or call.replies[-1].text:
            return ""
        return f" → then {self._brief(call, call.replies[-1], MAX_REPLY_LENGTH)}"

    # --- one message -------------------------------------------------------------------------------------------------

    def _brief(self, call: Call, message: Event, room: int) -> str:
        """Return a short text for a request or reply. Keep disputed values, and differences from similar messages."""
        value, is_request = self._content(message), message.kind == "request"
        if self._run.topic(call) == "data" or self._run.subject.is_computation:
            room = MAX_DATA_LENGTH
        if is_request:
            similar = [other.request for other in self._calls if other.method == call.method]
        else:
            similar = [other.reply for other in self._calls if other.identity == call.identity and other.reply]
        disputed = disputed_values_in(message, self._run.subject)
        wanted = wanted_texts(self._run.subject, disputed)
        for number, _ in configurations(value):
            wanted += [f"(num={number}, shards", f"(Num={number}, Shards", f'"Num":{number},"Shards"']
        others = [self._content(each) for each in similar]
        text = shortened(value, room, wanted, others, message.src if is_request else None)
        if is_request and not isinstance(value, NamedMessage):
            text = f"{message.method}({text})"
        hidden = [each for each in disputed if _beginning(each) not in text]
        return f"{text} with {shortened(hidden[0], room)}" if len(hidden) == 1 else text

    def _content(self, message: Event) -> Any:
        """Return the content of a message. If values are in dispute, leave out Paxos's table of Done values."""
        value = _value(message)
        if not self._run.subject.values or self._run.focus.is_hang or isinstance(value, list):
            return value
        parts = parts_of(value)
        omitted = {name: OMITTED for name, part in parts.items() if "done" in str(name).lower() and parts_of(part)}
        if not omitted or not self._run.is_agreement(self._run.by_id[message.id]):
            return value
        return value._replace(fields=parts | omitted) if isinstance(value, NamedMessage) else parts | omitted


def _beginning(value: str) -> str:
    """Return the first characters of a value, without quotes. A shortened message still shows that many."""
    unquoted = format_value(value)[1:-1]
    return unquoted[: MAX_TEXT_LENGTH // 2 - 1]


def _value(message: Event) -> Any:
    """Return the content of a message. If a request is only a list of parameters, name it after its method."""
    value = _with_go_types(content(message))
    if message.kind != "request" or not isinstance(value, list):
        return value
    if len(value) == 1 and _is_struct_of_go(value[0]):
        fields = {name: part for name, part in value[0].items() if name != "…"}
        return NamedMessage(message.method, fields if len(fields) == len(value[0]) else {**fields, 0: OMITTED})
    return NamedMessage(message.method, dict(enumerate(value)))


def _with_go_types(value: Any) -> Any:
    """Turn each `{"kvpaxos.Op": {…}}`, as which Go sends a struct in an interface, into a record `Op(…)`."""
    if isinstance(value, list):
        return [_with_go_types(item) for item in value]
    if not isinstance(value, dict):
        return value
    match [(name, _with_go_types(part)) for name, part in value.items()]:
        case [(str(name), dict(fields))] if "." in name and all(map(str.isidentifier, [*name.split("."), *fields])):
            return NamedMessage(name.rpartition(".")[2], fields)
        case parts:
            return dict(parts)


def _is_struct_of_go(value: Any) -> bool:
    return isinstance(value, dict) and all(str(key).isidentifier() or key == "…" for key in value)


def _without_reply(call: Call) -> str:
    """Say what became of a request that got no reply."""
    reason = call.failure.data.reason if call.failure else ""
    if call.stopped == "request" and not call.arrived_at:
        return "stopped by the episode"
    if call.lost == "request":
        return "lost"
    if call.cut is not None and not call.arrived_at:
        began, ended = call.cut
        return f"no link since {began:.4f} s" if ended is None else f"no link from {began:.4f} s to {ended:.4f} s"
    if reason == "no link":
        return "no link"
    if reason == "not listening":
        return "nobody listens there"
    if reason == "died":
        return "the server dies"
    if call.arrived_at:
        return "no reply"
    return "held back" if call.is_held else "has not arrived"


def _caller(call: Call) -> str:
    return "the test" if call.src == HARNESS else call.src


def _callees(calls: Sequence[Call]) -> str:
    return format_names(sorted(call.dst for call in calls))


def _ids(calls: Sequence[Call]) -> tuple[int, ...]:
    return tuple(dict.fromkeys(call.request.id for call in calls))
