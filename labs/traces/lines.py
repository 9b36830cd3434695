"""The lines of a story, and the wording of an exchange: who sent what, what came back, and what was late or lost."""

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from labs.traces.events import HARNESS, Event
from labs.traces.exchanges import TOGETHER, Call, Exchange
from labs.traces.setbacks import Setback
from labs.traces.shortening import shortened
from labs.traces.subject import Subject, carried
from labs.traces.wording import NamedMessage, content, said

MOST_SAID: Final = 76
MOST_REPLIED: Final = 44
"""Requests and replies with more characters are shortened."""


class Line(NamedTuple):
    """A line of the story."""

    time: float
    weight: float
    """If there are too many lines, those with the least weight are left out."""
    text: str
    calls: tuple[int, ...] = ()
    """The ids of the calls that the line describes."""


class Narrator:
    """Describes exchanges. The wording of each depends on the other lines of the story."""

    def __init__(self, subject: Subject, exchanges: Sequence[Exchange], times: Sequence[float]) -> None:
        """`exchanges` are those of the story, and `times` are the times of its other lines."""
        self._subject = subject
        self._messages = [message for each in exchanges for message in (each.request, *each.replies)]
        self._times = [*times, *(each.request.t for each in exchanges)]

    def lines(self, exchange: Exchange, setback: Setback | None) -> Iterator[Line]:
        """Yield the line of an exchange. A late message gets a second one, if other lines come before it arrives."""
        request = exchange.request
        is_even = all(len(call.repeats) + 1 == exchange.times for call in exchange.calls)
        ends: dict[str, list[Call]] = {}
        for call in sorted(exchange.calls, key=lambda call: call.reply is None):
            count = f" ({len(call.repeats) + 1} times)" if call.repeats and not is_even else ""
            ends.setdefault(self._end(call) + count, []).append(call)
        what = self._brief(request, MOST_SAID, setback)
        if setback:
            what += f", after one with {setback.field}={setback.before}"
        if exchange.times > 1:
            each = " each" * (len(exchange.calls) > 1)
            what += f", {f'{exchange.times} times{each}' if is_even else 'repeated'} until {exchange.until:.4f} s"
        if len(ends) == 1:
            text = f"{_callees(exchange.calls)}: {what} → {next(iter(ends))}"
        else:
            text = f"{what} → {'; '.join(f'{_callees(calls)}: {end}' for end, calls in ends.items())}"
        yield Line(request.t, 0, f"{_caller(request)} → {text}", _ids(exchange.calls))
        yield from self._arrivals(exchange)

    def _is_apart(self, call: Call) -> bool:
        """Whether the late arrival needs a line of its own."""
        return call.is_late and any(call.request.t + TOGETHER < time < _arrival(call) for time in self._times)

    def _end(self, call: Call) -> str:
        if self._is_apart(call):
            return (
                "delayed"
                if call.arrives_late and len(call.arrived) == 1
                else _timing(call)
                if call.arrives_late
                else "the reply comes later"
            )
        return ", ".join(filter(None, [self._result(call), _timing(call)]))

    def _arrivals(self, exchange: Exchange) -> Iterator[Line]:
        request = exchange.request
        groups: list[tuple[tuple[bool, str], list[Call]]] = []
        for call in sorted(filter(self._is_apart, exchange.calls), key=_arrival):
            back = f", back at {call.returned:.4f} s" * (call.arrives_late and call.returns_late)
            end = call.arrives_late, self._result(call) + back
            if groups and groups[-1][0] == end and _arrival(call) <= _arrival(groups[-1][1][0]) + TOGETHER:
                groups[-1][1].append(call)
            else:
                groups.append((end, [call]))
        which = f"{request.method} of {request.t:.4f} s"
        for (is_request, result), calls in groups:
            if is_request:
                text = f"{_caller(request)}'s {which} arrives at {_callees(calls)} → {result}"
            else:
                text = f"{_caller(request)} gets {result} from {_callees(calls)} for its {which}"
            yield Line(_arrival(calls[0]), 0, text, _ids(calls))

    def _result(self, call: Call) -> str:
        if call.reply is None:
            return call.fate.removeprefix("there is ") or ("no reply yet" if call.arrived else "still on its way")
        answer = f"refused: {call.reply.text}" if call.reply.text else self._brief(call.reply, MOST_REPLIED)
        if call.fate:
            return f"{answer}, but {call.fate}"
        return answer if call.returned else f"{answer}, not received"

    def _brief(self, message: Event, most: int, setback: Setback | None = None) -> str:
        value = _value(message)
        values = carried(message, self._subject)
        wanted = [f"{setback.field}={setback.value}", said(setback.field)] if setback else []
        wanted += [said(text) for text in (*values[-2:], self._subject.key) if text]
        others = [_value(each) for each in self._messages if (each.kind, each.method) == (message.kind, message.method)]
        text = shortened(value, most, wanted, others, message.src)
        if message.kind == "request" and not isinstance(value, NamedMessage):
            text = f"{message.method}({text})"
        hidden = [each for each in values if said(each)[1:-1] not in text]
        return f"{text} with {shortened(hidden[0], most)}" if len(hidden) == 1 else text


def _value(message: Event) -> Any:
    value = content(message)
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
