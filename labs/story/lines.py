"""The lines of a story, and the wording of an exchange: who sent what, what came back, and what was late or lost."""

import textwrap
from collections.abc import Container, Iterator, Sequence
from typing import Any, Final, Literal, NamedTuple

from labs.story.exchanges import TOGETHER, Call, Exchange
from labs.story.setbacks import Setback
from labs.story.shortening import OMITTED, parts_of, shortened
from labs.story.subject import Subject, carried
from labs.support.text import visible
from labs.traces.events import HARNESS, Event
from labs.traces.wording import NamedMessage, content, said

WIDTH: Final = 84
"""Longer lines are wrapped."""
MANY: Final = 4
"""A list that is the same in more messages than this is shown only once."""
SIZES: Final = ((170, 90), (108, 56), (90, 50), (68, 44))
"""The characters for a request and for a reply. A line has the largest size that costs no extra row."""


LineKind = Literal["message", "operation", "fault", "death", "note", "failure"]
"""A `message` has an arrow, and so has an `operation` or the `failure` if the trace shows who answered."""
Fate = Literal["", "lost", "held", "late", "reply lost"]
"""What became of a message. `held` is the sending of one that arrives later, and `late` is this arrival."""


class Line(NamedTuple):
    """A line of the story."""

    time: float
    weight: float
    """If there are too many lines, those with the least weight are left out."""
    text: str
    calls: tuple[int, ...] = ()
    """The ids of the calls that the line describes."""
    kind: LineKind = "note"
    event: int = -1
    """The index of the event in the trace that the line repeats."""
    src: str = ""
    """Where the arrow begins: a server, a clerk or `HARNESS`. Empty if the line has no arrow."""
    dst: tuple[str, ...] = ()
    """Where the arrow ends. Without an arrow, the servers that the line is about, if any."""
    label: str = ""
    """The text beside the arrow, without the names that the arrow shows. If it is empty, use `text`."""
    fate: Fate = ""

    def rows(self) -> list[str]:
        """Return the time and the wrapped text."""
        wrapper = textwrap.TextWrapper(WIDTH, subsequent_indent="    ", break_on_hyphens=False, placeholder=" …")
        wrapper.max_lines = 6 if self.calls else 2
        rows = wrapper.wrap(visible(self.text))
        return [f"{'':11}{row}" if at else f"{self.time:9.4f}  {row}" for at, row in enumerate(rows)]


class Narrator:
    """Describes exchanges. The wording of each depends on the other lines of the story."""

    def __init__(self, subject: Subject, exchanges: Sequence[Exchange], times: Sequence[float]) -> None:
        """`exchanges` are those of the story, and `times` are the times of its other lines."""
        self._subject = subject
        self._messages = [message for each in exchanges for message in (each.request, *each.replies)]
        self._constant = _constant(self._messages)
        self._times = [*times, *(each.request.t for each in exchanges)]

    def lines(self, exchange: Exchange, setback: Setback | None, is_roomy: bool) -> Iterator[Line]:
        """Yield the line of an exchange. A late message gets a second one, if other lines come before it arrives."""
        versions = [self._sending(exchange, setback, *size) for size in (SIZES[:1] if is_roomy else SIZES)]
        yield min(versions, key=lambda line: len(line.rows()))
        yield from self._arrivals(exchange)

    def _sending(self, exchange: Exchange, setback: Setback | None, most_said: int, most_replied: int) -> Line:
        request = exchange.request
        is_even = all(len(call.repeats) + 1 == exchange.times for call in exchange.calls)
        ends: dict[str, list[Call]] = {}
        for call in sorted(exchange.calls, key=lambda call: call.reply is None):
            count = f" ({len(call.repeats) + 1} times)" if call.repeats and not is_even else ""
            ends.setdefault(self._end(call, most_replied) + count, []).append(call)
        what = self._brief(request, most_said, setback)
        if setback:
            what += f", after one with {setback.field}={setback.before}"
        if exchange.times > 1:
            each = " each" * (len(exchange.calls) > 1)
            what += f", {f'{exchange.times} times{each}' if is_even else 'repeated'} until {exchange.until:.4f} s"
        if len(ends) == 1:
            text = f"{_callees(exchange.calls)}: {what} → {next(iter(ends))}"
        else:
            text = f"{what} → {'; '.join(f'{_callees(calls)}: {end}' for end, calls in ends.items())}"
        callees = tuple(call.request.dst for call in exchange.calls)
        label = f"{what} → {'; '.join(ends)}"
        return Line(
            request.t,
            0,
            f"{_caller(request)} → {text}",
            _ids(exchange.calls),
            "message",
            -1,
            request.src,
            callees,
            label,
        )

    def _is_apart(self, call: Call) -> bool:
        """Whether the late arrival needs a line of its own."""
        return call.is_late and any(call.request.t + TOGETHER < time < _arrival(call) for time in self._times)

    def _end(self, call: Call, most: int) -> str:
        if not self._is_apart(call) or len(call.arrived) > 1:
            again = "" if self._is_apart(call) else self._again(call)
            return ", ".join(filter(None, [self._result(call, most), _timing(call)])) + again
        if not call.arrives_late:
            return "the reply comes later"
        return f"delayed, {call.fate}" if call.fate and not call.reply else "delayed"

    def _arrivals(self, exchange: Exchange) -> Iterator[Line]:
        groups: list[list[Call]] = []
        for call in sorted(filter(self._is_apart, exchange.calls), key=_arrival):
            is_together = groups and _arrival(call) <= _arrival(groups[-1][0]) + TOGETHER
            if is_together and self._arriving(exchange, call, "") == self._arriving(exchange, groups[-1][0], ""):
                groups[-1].append(call)
            else:
                groups.append([call])
        for calls in groups:
            yield Line(_arrival(calls[0]), 0, self._arriving(exchange, calls[0], _callees(calls)), _ids(calls))

    def _arriving(self, exchange: Exchange, call: Call, callees: str) -> str:
        request = exchange.request
        which, result = f"{request.method} of {request.t:.4f} s", self._result(call, SIZES[-1][1])
        if not call.arrives_late:
            return f"{_caller(request)} gets {result} from {callees} for its {which}"
        text = f"{_caller(request)}'s {which} arrives at {callees}"
        if len(call.arrived) > 1:
            return f"{text} again{self._again(call)}"
        return f"{text} → {result}{f', back at {call.returned:.4f} s' * call.returns_late}" if call.reply else text

    def _again(self, call: Call) -> str:
        return f" → then {self._brief(call.other_reply, SIZES[-1][1])}" if call.other_reply else ""

    def _result(self, call: Call, most: int) -> str:
        if call.reply is None:
            return call.fate.removeprefix("there is ") or ("no reply yet" if call.arrived else "still on its way")
        answer = f"refused: {call.reply.text}" if call.reply.text else self._brief(call.reply, most)
        if call.fate:
            return f"{answer}, but {call.fate}"
        return answer if call.returned else f"{answer}, not received"

    def _brief(self, message: Event, most: int, setback: Setback | None = None) -> str:
        value = _value(message, {name for name, first in self._constant.items() if first is not message})
        values = carried(message, self._subject)
        wanted = [f"{setback.field}={setback.value}", said(setback.field)] if setback else []
        wanted += [said(text) for text in (*values[-2:], self._subject.key) if text]
        others = [
            _value(each, self._constant)
            for each in self._messages
            if (each.kind, each.method) == (message.kind, message.method)
        ]
        text = shortened(value, most, wanted, others, message.src if message.kind == "request" else None)
        if message.kind == "request" and not isinstance(value, NamedMessage):
            text = f"{message.method}({text})"
        hidden = [each for each in values if said(each)[1:-1] not in text]
        return f"{text} with {shortened(hidden[0], most)}" if len(hidden) == 1 else text


def _constant(messages: Sequence[Event]) -> dict[str, Event]:
    """Return the fields that have one list of numbers in many messages and no other, each with its first message."""
    first: dict[str, Event] = {}
    found: dict[str, list[Any]] = {}
    for message in messages:
        for name, each in parts_of(content(message)).items():
            if isinstance(name, str) and each and isinstance(each, list) and type(each[0]) is int:
                found.setdefault(name, []).append(each)
                first.setdefault(name, message)
    return {name: first[name] for name, lists in found.items() if lists.count(lists[0]) == len(lists) > MANY}


def _value(message: Event, omitted: Container[str]) -> Any:
    value = content(message)
    if isinstance(value, NamedMessage):
        return value._replace(
            fields={key: OMITTED if key in omitted and each else each for key, each in value.fields.items()}
        )
    is_nameless = isinstance(value, list) and message.kind == "request"
    return NamedMessage(message.method, dict(enumerate(value))) if is_nameless else value


def _arrival(call: Call) -> float:
    """Return when the late request or the late reply arrived."""
    return call.arrived[-1] if call.arrives_late else call.returned


def _timing(call: Call) -> str:
    """Say when a late request arrived, and when a late reply did."""
    parts = []
    if call.arrives_late:
        parts.append(f"arrives at {' and again at '.join(f'{time:.4f}' for time in call.arrived)} s")
        parts += ["after a later request"] * call.overtaken
    if call.returns_late:
        parts.append(f"back at {call.returned:.4f} s")
        parts += ["after a later reply"] * call.reply_overtaken
    return ", ".join(parts)


def _caller(request: Event) -> str:
    return "the test" if request.src == HARNESS else request.src


def _callees(calls: Sequence[Call]) -> str:
    return " ".join(call.request.dst for call in calls)


def _ids(calls: Sequence[Call]) -> tuple[int, ...]:
    return tuple(call.request.id for call in calls)
