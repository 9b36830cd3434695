"""Put an exchange into words: who sent what, what came back, and what was late or lost."""

import math
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final, Literal, NamedTuple

from common.wire import LOST
from labs.story.exchanges import LATE, TOGETHER, Call, Exchange
from labs.story.groups import listed
from labs.story.lines import WIDTH, Fate, Line
from labs.story.setbacks import Setback
from labs.story.shortening import LONGEST_TEXT, OMITTED, is_count, shortened
from labs.story.topics import carried
from labs.traces.events import HARNESS, Event, Subject
from labs.traces.wording import NamedMessage, content, format_value


class Size(NamedTuple):
    """How much of a request and of a reply is shown, in characters."""

    request: int
    reply: int
    is_bare: bool = False
    """Whether to leave out the field names of a short record, if an earlier line has a record of the same class."""


ROOMY: Final = (Size(170, 90), Size(108, 56), Size(90, 50), Size(68, 44), Size(68, 44, is_bare=True))
"""The sizes for a line if the story has rows to spare, largest first."""
TIGHT: Final = (*ROOMY, Size(56, 30), Size(48, 24))
"""The sizes for all other lines. A line is written in the first size with which it needs the fewest rows."""
MOST_BARE_FIELDS: Final = 3
"""A record with more fields than this always keeps its field names."""
CLEARLY_MORE: Final = 1.5
"""If the run has more than this many times as many copies of a request as the story shows, a line gives the total."""
FEWEST_CARRIERS: Final = 3
"""A *rider* is a field with a list of numbers that is in at least this many classes of messages.

Such a field rides along with the real content, as the Done() values of Paxos do. A line may leave it out.
"""
NO_REASONS: Final = (LOST, "the request or its reply was lost", "the connection was closed")
"""Error texts that only say that a call got no reply. A story shows what became of the message instead."""


class _Delivery(NamedTuple):
    """The late arrival of a request, of a copy of it, or of a reply."""

    call: Call
    what: Literal["request", "copy", "reply"]
    time: float
    event: int


class Narrator:
    """Describes exchanges. The wording of each depends on the other lines of the story."""

    def __init__(self, subject: Subject, exchanges: Sequence[Exchange], others: Sequence[Line]) -> None:
        """`exchanges` are the story's exchanges in their order. `others` are the story's lines about anything else."""
        self._subject = subject
        self._exchanges = exchanges
        riders = _riders([message for each in exchanges for message in (each.request, *each.replies)])
        self._omitted = {field for field, values in riders.items() if subject.key or _are_all_equal(values)}
        """The riders that are left out even if there is room."""
        self._riders = set(riders)
        self._end_time = max(line.time for line in others)
        self._others = others
        self._late: dict[Exchange, list[_Delivery]] = {}
        for exchange in exchanges:
            self._late[exchange] = [delivery for call in exchange.calls for delivery in _late_deliveries(call)]

    def lines(self, exchange: Exchange, setback: Setback | None, sizes: Sequence[Size]) -> Iterator[Line]:
        """Yield the line of an exchange.

        If a message is so late that other lines come before its arrival, yield a separate line for that arrival.
        """
        yield _shortest(self._sending(exchange, setback, size) for size in sizes)
        groups: list[list[_Delivery]] = []
        for delivery in sorted(self._apart(exchange), key=lambda each: each.event):
            if groups and self._are_alike(exchange, delivery, groups[-1][0]):
                groups[-1].append(delivery)
            else:
                groups.append([delivery])
        for group in groups:
            yield _shortest(self._arriving(exchange, group, size) for size in sizes)

    def _apart(self, exchange: Exchange) -> list[_Delivery]:
        """Return the late deliveries that need a line of their own, because other lines come before them."""
        if not self._late[exchange]:
            return []
        other_events = [line.event for line in self._others]
        for other in self._exchanges:
            if other is not exchange:
                other_events.append(other.index)
                other_events += [delivery.event for delivery in self._late[other]]

        def comes_after_another_line(delivery: _Delivery) -> bool:
            return any(exchange.index < event < delivery.event for event in other_events)

        return [delivery for delivery in self._late[exchange] if comes_after_another_line(delivery)]

    def _are_alike(self, exchange: Exchange, one: _Delivery, first: _Delivery) -> bool:
        """Whether two late requests arrive at nearly the same time with the same result, and can share a line."""
        labels = {self._arriving(exchange, [each], ROOMY[0]).label for each in (one, first)}
        return len(labels) == 1 and one.what != "reply" and one.time <= first.time + TOGETHER

    def _sending(self, exchange: Exchange, setback: Setback | None, size: Size) -> Line:
        """Return the line at which the request is sent."""
        request = exchange.request
        equally_often = all(len(call.repeats) + 1 == exchange.times for call in exchange.calls)
        calls_by_outcome: dict[str, list[Call]] = {}
        for call in sorted(exchange.calls, key=lambda call: (call.reply is None, call.request.dst)):
            count = "" if equally_often else f" ({_how_often(call)})"
            calls_by_outcome.setdefault(self._outcome(exchange, call, size) + count, []).append(call)
        sent = self._brief(exchange, request, size, setback)
        if setback:
            sent += f", after one with {setback.field}={setback.before}"
        if exchange.times > 1:
            how_often = f"{exchange.times} times" if equally_often else "repeated"
            sent += f", {how_often} until {exchange.until:.4f} s"
        copies = self._copies(exchange)
        out_of_total = f"; {exchange.times} of {copies} such requests" if copies else ""
        if len(calls_by_outcome) == 1:
            (outcome,) = calls_by_outcome
            label = f"{sent} → {outcome}{out_of_total}"
            text = f"{name_of(request.src)} → {_callees(exchange.calls)}: {label}"
        else:
            outcomes = "; ".join(f"{_callees(calls)}: {outcome}" for outcome, calls in calls_by_outcome.items())
            label = f"{sent} → {outcomes}"
            text = f"{name_of(request.src)}: {label}"
        index, fate = exchange.index, self._fate(exchange)
        return Line(request.t, text, _ids(exchange.calls), "message", index, request.src, exchange.callees, label, fate)

    def _copies(self, exchange: Exchange) -> int | None:
        """Return how often the request was sent in the whole run, if that is clearly more often than the story shows.

        Return None otherwise, and also if the exchange has several receivers.
        """
        if len(exchange.calls) != 1:
            return None
        request = exchange.request
        shown = 0
        for other in self._exchanges:
            is_equal = (other.request.src, other.request.body) == (request.src, request.body)
            if is_equal and request.dst in other.callees:
                shown += other.times
        copies = exchange.calls[0].copies
        return copies if copies > max(shown + 1, CLEARLY_MORE * shown) else None

    def _fate(self, exchange: Exchange) -> Fate:
        """Return what has become of all calls of an exchange, if that is the same for all."""
        if not any(call.arrived for call in exchange.calls):
            return "lost" if all(call.lost or call.failure for call in exchange.calls) else "held"
        if sum(each.what == "request" for each in self._apart(exchange)) == len(exchange.calls):
            return "held"
        return "reply lost" if all(call.lost == "reply" for call in exchange.calls) else ""

    def _outcome(self, exchange: Exchange, call: Call, size: Size) -> str:
        """Say what has become of a call. Leave out the late deliveries that get a line of their own."""
        apart = {each.what for each in self._apart(exchange) if each.call is call}
        if "request" in apart:
            held = "held back by the episode" if call.stopped == "request" else "delayed"
            return f"{held}, and {name_of(call.request.src)} gives up" if _gave_up_first(call) else held
        if "reply" in apart:
            return _late_reply(call)
        outcome = ", ".join([self._result(exchange, call, size), *_timing(call)])
        if len(call.arrived) > 1 and "copy" not in apart:
            outcome += f", arrives again at {call.arrived[-1]:.4f} s{self._second_reply(exchange, call, size)}"
        return outcome

    def _arriving(self, exchange: Exchange, deliveries: Sequence[_Delivery], size: Size) -> Line:
        """Return the line at which late requests or their copies arrive, or a late reply does."""
        call, message_kind, time, index = deliveries[0]
        calls = [each.call for each in deliveries]
        request = exchange.request
        caller = name_of(request.src)
        request_name = f"{request.method} of {request.t:.4f} s"
        result = self._result(exchange, call, size)
        if message_kind == "reply":
            text = f"{caller} gets {result} from {_callees(calls)} for its {request_name}"
            label = f"the reply to the {request_name} arrives: {result}"
            return Line(time, text, _ids(calls), "message", index, call.request.dst, (request.src,), label, "late")
        if message_kind == "copy":
            ending = f" again{self._second_reply(exchange, call, size)}"
        else:
            ending = f" → {result}" if call.reply else ""
            if _returns_slowly(call):
                ending += f", back at {call.returned:.4f} s"
        text = f"{caller}'s {request_name} arrives at {_callees(calls)}{ending}"
        label = f"the {request_name} arrives{ending}"
        callees = tuple(each.request.dst for each in calls)
        return Line(time, text, _ids(calls), "message", index, request.src, callees, label, "late")

    def _second_reply(self, exchange: Exchange, call: Call, size: Size) -> str:
        return f" → then {self._brief(exchange, call.other_reply, size)}" if call.other_reply else ""

    def _result(self, exchange: Exchange, call: Call, size: Size) -> str:
        """Describe the reply of a call and whether it reached the caller, or say why there is no reply."""
        if call.reply is None:
            return _without_reply(call, self._is_recent(call.request))
        answer = f"refused: {call.reply.text}" if call.reply.text else self._brief(exchange, call.reply, size)
        server_was_slow = call.reply.t > min(call.arrived, default=math.inf) + LATE
        if server_was_slow and not call.returned and not call.is_overdue:
            answer += f" at {call.reply.t:.4f} s"
        if call.lost == "reply":
            return f"{answer}, but the reply is lost"
        if call.is_overdue:
            return f"{answer} {_overdue(call)}"
        if call.returned or (self._is_recent(call.reply) and not call.failure and not call.is_stopped):
            return answer
        if call.stopped == "reply":
            return f"{answer}, but the episode stops the reply"
        if call.failure:
            return f"{answer}, but the reply does not arrive"
        return f"{answer}, reply not delivered yet"

    def _is_recent(self, message: Event) -> bool:
        """Whether a message was sent so shortly before the failure that it need not have arrived."""
        return message.t > self._end_time - LATE

    def _brief(self, exchange: Exchange, message: Event, size: Size, setback: Setback | None = None) -> str:
        """Return a short text for a request or reply. Keep disputed values, and differences from similar messages."""
        value = self._without_riders(message, size)
        is_request = message.kind == "request"
        most = size.request if is_request else size.reply
        if size.is_bare and _is_small(value) and self._is_known(exchange, message):
            unnamed_fields = dict(enumerate(value.fields.values()))
            return shortened(value._replace(fields=unnamed_fields), most)
        disputed = carried(message, self._subject)
        others = [self._without_riders(each, size) for each in self._similar(exchange, message)]
        text = shortened(value, most, self._wanted(disputed, setback), others, message.src if is_request else None)
        if is_request and not isinstance(value, NamedMessage):
            text = f"{message.method}({text})"
        hidden = [each for each in disputed if _beginning(each) not in text]
        return f"{text} with {shortened(hidden[0], most)}" if len(hidden) == 1 else text

    def _wanted(self, disputed: Sequence[str], setback: Setback | None) -> list[str]:
        """Return the texts that a shortened message should keep, the most important first."""
        wanted = [f"{setback.field}={setback.value}", format_value(setback.field)] if setback else []
        wanted += [format_value(text) for text in (*disputed[-2:], self._subject.key) if text]
        shard = self._subject.shard
        if shard is not None:
            # The forms with a space match a field of the message itself. The others match a field of a nested record.
            wanted += [f"shard={shard}", f'"shard" {shard}', f'"Shard":{shard}', f'"Shard" {shard}']
        return wanted

    def _without_riders(self, message: Event, size: Size) -> Any:
        """Return the content of a message, with "…" for the riders that are left out (see `FEWEST_CARRIERS`)."""
        value = _value(message)
        has_room = size in ROOMY[:-1]
        omitted = self._omitted if has_room else self._riders
        if not isinstance(value, NamedMessage):
            return value
        fields = {field: OMITTED if field in omitted else each for field, each in value.fields.items()}
        return value._replace(fields=fields)

    def _similar(self, exchange: Exchange, message: Event) -> list[Event]:
        """Return the story's other requests with this method, or the other replies to this request."""
        same_method = [each for each in self._exchanges if each.request.method == message.method]
        if message.kind == "request":
            return [each.request for each in same_method]
        same_request = [each for each in same_method if each.request.body == exchange.request.body]
        return [reply for each in same_request for reply in each.replies]

    def _is_known(self, exchange: Exchange, message: Event) -> bool:
        """Whether an earlier line has a message of this class."""
        name = getattr(_value(message), "name", None)
        earlier = self._exchanges[: self._exchanges.index(exchange)]
        earlier_messages = [other for each in earlier for other in (each.request, *each.replies)]
        return any(name == getattr(_value(other), "name", "") for other in earlier_messages)


def _beginning(value: str) -> str:
    """Return the first characters of a value, without quotes. A shortened message still shows that many."""
    unquoted = format_value(value)[1:-1]
    return unquoted[: LONGEST_TEXT // 2 - 1]


def _are_all_equal(values: list[Any]) -> bool:
    return values.count(values[0]) == len(values)


def _shortest(versions: Iterable[Line]) -> Line:
    """Return the version of a line that needs the fewest rows. If several do, return the first of them."""
    too_wide = []
    for line in versions:
        if len(line.text) <= WIDTH:
            return line
        too_wide.append(line)
    return min(too_wide, key=lambda line: len(line.wrapped()))


def _riders(messages: Sequence[Event]) -> dict[str, list[Any]]:
    """Return the riders of these messages (see `FEWEST_CARRIERS`): the name of each field, with all its values."""
    values: dict[str, list[Any]] = {}
    classes: dict[str, set[str]] = {}
    for message in messages:
        record = _value(message)
        if not isinstance(record, NamedMessage):
            continue
        for field, value in record.fields.items():
            if isinstance(field, str) and isinstance(value, list) and len(value) > 1 and all(map(is_count, value)):
                values.setdefault(field, []).append(value)
                classes.setdefault(field, set()).add(record.name)
    return {field: values[field] for field in values if len(classes[field]) >= FEWEST_CARRIERS}


def _is_small(value: Any) -> bool:
    """Whether a record has only a few single values, so that it can be read without the names of its fields."""
    if not isinstance(value, NamedMessage) or len(value.fields) > MOST_BARE_FIELDS:
        return False
    return all(isinstance(each, int | str) for each in value.fields.values())


def _value(message: Event) -> Any:
    """Return the content of a message. If a request is only a list of parameters, name it after its method."""
    value = content(message)
    if message.kind != "request" or not isinstance(value, list):
        return value
    if len(value) == 1 and _is_struct_of_go(value[0]):
        return NamedMessage(message.method, value[0])
    return NamedMessage(message.method, dict(enumerate(value)))


def _is_struct_of_go(value: Any) -> bool:
    return isinstance(value, dict) and all(str(key).isidentifier() for key in value)


def _without_reply(call: Call, is_recent: bool) -> str:
    """Say what became of a request that got no reply. `is_recent` means that it was sent just before the failure."""
    if call.lost == "request":
        return "lost"
    if call.failure and call.failure.text not in NO_REASONS and call.request.src != HARNESS:
        return call.failure.text.removeprefix("there is ")
    if call.stopped == "request" and (call.arrives_late or not call.arrived):
        return "stopped by the episode"
    if is_recent and not call.failure:
        return "no reply yet"
    if call.arrived:
        return "no reply"
    return "does not arrive" if call.failure else "not delivered yet"


def _gave_up_first(call: Call) -> bool:
    """Whether the caller gave up before its request arrived."""
    return call.failure is not None and call.failure.t <= call.arrived[0]


def _late_reply(call: Call) -> str:
    """Say who has delayed a reply: the server, the network, or the episode."""
    if call.reply is None or call.returned <= call.reply.t + TOGETHER:
        return "the reply comes later"
    return "the episode holds the reply back" if call.stopped == "reply" else "the reply is delayed"


def _overdue(call: Call) -> str:
    """Say how long the server took to reply, and when the caller had given up or asked again."""
    assert call.reply
    caller, sent = name_of(call.request.src), call.request.t
    action, when = ("gave up", call.failure.t) if call.failure else ("asked again", call.asked_again)
    took, waited = f"{call.reply.t - sent:.3g} s", f"{when - sent:.3g} s"
    if took == waited:
        return f"after {took}, just after {caller} {action}"
    return f"after {took}, but {caller} {action} after {waited}"


def _how_often(call: Call) -> str:
    times = len(call.repeats) + 1
    if call.copies > times + 1:
        return f"{times} of {call.copies} times"
    return "once" if times == 1 else f"{times} times"


def _returns_slowly(call: Call) -> bool:
    return call.returns_late or (call.reply is not None and call.returned > call.reply.t + TOGETHER)


def _late_deliveries(call: Call) -> Iterator[_Delivery]:
    if call.arrives_late or (call.arrived and call.arrived[0] > call.request.t + TOGETHER):
        yield _Delivery(call, "request", call.arrived[0], call.indexes["arrive"])
    elif _returns_slowly(call) and not call.is_overdue:
        yield _Delivery(call, "reply", call.returned, call.indexes["return"])
    if len(call.arrived) > 1:
        yield _Delivery(call, "copy", call.arrived[-1], call.last_arrival)


def _timing(call: Call) -> Iterator[str]:
    """Say when a late request arrived, and when a late reply did."""
    if call.arrives_late:
        yield f"the request arrives at {call.arrived[0]:.4f} s"
        if call.overtaken:
            yield "after a later request"
    if call.returns_late and not call.is_overdue:
        yield f"back at {call.returned:.4f} s"
        if call.reply_overtaken:
            yield "after a later reply"


def name_of(caller: str) -> str:
    """Return what a story calls the sender of a request."""
    return "the test" if caller == HARNESS else caller


def _callees(calls: Sequence[Call]) -> str:
    return listed(sorted(call.request.dst for call in calls))


def _ids(calls: Sequence[Call]) -> tuple[int, ...]:
    return tuple(call.request.id for call in calls)
