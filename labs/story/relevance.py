"""Estimate how much each exchange has to do with a failure, and which earlier exchanges led to it.

Nothing here knows a protocol. An exchange gains weight for each sign: it has a disputed value, it is the first or the
last of its kind, it was late or refused, it changed the lab's table, or the failure's message names its server.
"""

import math
import re
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from labs.story.circumstances import answering_server, servers_of
from labs.story.exchanges import LATE, Call, Exchange, exchanges_of
from labs.story.setbacks import setbacks
from labs.story.shortening import is_count, is_telling, parts_of
from labs.story.subject import LONG_WAIT, Subject, carried, has_key
from labs.traces.events import HARNESS, Event
from labs.traces.tables import TableHistory
from labs.traces.wording import NamedMessage, content, is_below, said

HASTE: Final = 300
"""A request that a server repeats this often in a second is always shown, because the server should pause."""
RARE: Final = 4
"""A method is rare if at most this many exchanges have it."""
ROUTINE: Final = 3
"""A method is routine if one of its requests gets the same reply this often in a row, like a heartbeat."""
ALWAYS: Final = 20.0
"""The weight of lines that are never left out."""

Kind = tuple[object, ...]


class Relevance:
    """The exchanges of a failed run, with their weights and causes."""

    def __init__(self, events: Sequence[Event], subject: Subject, message: str, table: TableHistory | None) -> None:
        """`message` describes the failure."""
        self._subject = subject
        self._changing = {events[change.event].id for change in table.changes} if table else set()
        self._servers = servers_of(events)
        self._words = set(re.split(r"[^\w-]+", message))
        self._facts = {(word.lower(), int(number)) for word, number in re.findall(r"\b(\w+)[ =](\d{1,18})\b", message)}
        self._suspects = self._servers & {*self._words, subject.answer and answering_server(events, subject.answer)}
        exchanges = _after_start(exchanges_of(events), events)
        self._for_answer = _for_answer(exchanges, subject)
        self.setbacks = setbacks(exchanges)
        self._values = {each: _values(each, subject) for each in exchanges}
        exchanges = [each for each in exchanges if not is_below(each.request) or self._stands_out(each)]
        exchanges = [each for each in exchanges if not _is_last_line(each, subject)]
        self._delivered = {(each.request.src, self._values[each]) for each in exchanges if each.replies}
        self._end = events[-1].t
        self._prelude = next((each.request.t for each in exchanges if self._stands_out(each)), 0.0)
        self._routine = {each.request.method for each in exchanges if _is_routine(each)}
        self.kinds = {each: self._kind(each) for each in exchanges}
        """Exchanges of the same kind tell the reader about the same."""
        self._heard = _heard(exchanges)
        self.weights = dict(self._weigh(exchanges))
        leaders = [role for role in table.roles if role.kind == "leads"] if table else []
        for role, gain in zip(reversed(leaders), (5, 2), strict=False):  # the replies that made the last two leaders
            heard = self._heard_until(role.server, events[role.event].t)
            for each in [each for each in heard if each.request.src == role.server][-1:]:
                self.weights[each] += gain

    def _stands_out(self, exchange: Exchange) -> bool:
        return bool(self._values[exchange]) or exchange in self.setbacks or _is_essential(exchange)

    def _kind(self, exchange: Exchange) -> Kind:
        request = exchange.request
        if is_below(request):
            return self._values[exchange], self.setbacks.get(exchange)
        answers = frozenset(_answer(call) for call in exchange.calls if call.reply)
        change = repr(request.body) if self._is_change(exchange) else ""
        if values := self._values[exchange]:
            first_number = next(filter(is_count, parts_of(content(request)).values()), None)
            return request.src in self._servers, request.method, values, answers, first_number
        return request.src, request.method, answers, change

    def _is_change(self, exchange: Exchange) -> bool:
        """Whether the test asked a clerk to do something, such as Join. The reply to a mere question has fields."""
        request = exchange.request
        if request.src != HARNESS or request.dst in self._servers:
            return False
        return all(isinstance(reply, NamedMessage) and not reply.fields for reply in map(content, exchange.replies))

    def _weigh(self, exchanges: Sequence[Exchange]) -> Iterator[tuple[Exchange, float]]:
        first = {self.kinds[each]: each for each in reversed(exchanges)}
        first |= {self.kinds[each]: each for each in exchanges if is_below(each.request)}  # the last has the decision
        last = {self.kinds[each]: each for each in exchanges}
        methods = Counter(each.request.method for each in exchanges)
        final = {each for server in self._suspects for _, each in self._heard.get(server, [])[-2:]}
        for place, each in enumerate(exchanges, 1):
            weight = 1 + 2 * (place / len(exchanges)) ** 2 + self._about_failure(each) + self._unusual(each)
            weight += 1.5 * (first[self.kinds[each]] is each) + 0.5 * (last[self.kinds[each]] is each)
            weight += (methods[each.request.method] <= RARE and each.request.src in self._servers) + (each in final)
            yield each, ALWAYS if _is_essential(each) else weight - self._aside(each)

    def _about_failure(self, exchange: Exchange) -> float:
        subject, request = self._subject, exchange.request
        messages = [request, *exchange.replies]
        numbers = _numbers(request)
        weight = 0.0
        if self._values[exchange] or self._is_try(exchange):
            weight += 4.5
        elif self._is_change(exchange):
            weight += 3
        elif request.src in self._servers and any(has_key(each, subject) for each in messages):
            weight += 2.5
        weight += 2.5 * bool(numbers & self._facts) + any(number == subject.instance for _, number in numbers)
        weight += 0.5 * (request.method in self._words) + 7 * (exchange in self._for_answer)
        weight += bool(self._suspects & {request.src, *(call.request.dst for call in exchange.calls if call.arrived)})
        return weight + any(call.request.id in self._changing for call in exchange.calls)

    def _unusual(self, exchange: Exchange) -> float:
        if is_below(exchange.request):
            return 10 * (exchange in self.setbacks)
        calls = exchange.calls
        weight = any(call.is_late for call in calls) + any(call.overtaken or call.reply_overtaken for call in calls)
        weight += any(call.reply and call.fate for call in calls)
        goes_on = exchange.request.t + LONG_WAIT < self._end < exchange.until + LONG_WAIT / 2
        weight += 4 * (goes_on and self._subject.answer is None and exchange.request.src != HARNESS)
        weight += 4 * any(reply.text for reply in exchange.replies)
        return weight + 3 * (exchange in self.setbacks)

    def _aside(self, exchange: Exchange) -> float:
        """Return the weight that an exchange loses because it probably had no effect on the failure."""
        request = exchange.request
        loss = 2.0 * (exchange.until < self._prelude - LATE)
        if self._is_try(exchange) or self._is_change(exchange):
            return loss
        loss += 3.5 * is_below(request) + 1.5 * (not exchange.replies)
        loss += 5 * (request.t > self._end - LATE and not any(call.reply or call.fate for call in exchange.calls))
        loss += 2 * (not exchange.replies and (request.src, self._values[exchange]) in self._delivered)
        loss += request.method in self._routine
        loss += 2.5 * (request.src == HARNESS and len(exchange.calls) > 1)  # the test only looks at all servers
        if self._subject.key and request.src not in self._servers and not self._values[exchange]:
            loss += 2 if has_key(request, self._subject) else 4
        return loss

    def _is_try(self, exchange: Exchange) -> bool:
        """Whether a client sent this request for the operation that got no answer."""
        waiting = self._subject.waiting
        return waiting is not None and exchange.request.src == waiting.src and exchange.until >= waiting.t

    def causes(self, exchange: Exchange) -> Iterator[tuple[Exchange, float]]:
        """Yield the exchanges that probably led to this one, each with the weight that it gains.

        A server acts on the last news that it got. It also relies on its own previous round of another method, above
        all if both have the same number: the election of this term, or the first phase of this ballot.
        """
        request = exchange.request
        if request.src in self._servers:
            heard = self._heard_until(request.src, request.t)
            yield from ((each, 1.5) for each in heard[-1:])
            own = [each for each in heard if each.request.src == request.src and each.request.method != request.method]
            for each in own[-1:]:
                is_same_round = any(number for _, number in _numbers(each.request) & _numbers(request))
                yield each, 5 if is_same_round and each.request.method not in self._routine else 1.5
        for call in exchange.calls:
            if call.reply and call.arrived and call.reply.t > call.arrived[0] + LATE:  # something has ended the wait
                yield from ((each, 4) for each in self._heard_until(call.request.dst, call.reply.t)[-1:])

    def _heard_until(self, server: str, time: float) -> list[Exchange]:
        heard = self._heard.get(server, [])
        return [each for _, each in heard[: bisect_right(heard, time, key=lambda entry: entry[0])]]


def _heard(exchanges: Sequence[Exchange]) -> dict[str, list[tuple[float, Exchange]]]:
    """Return when each server got a request or a reply that was no repeat, in order."""
    heard: dict[str, list[tuple[float, Exchange]]] = {}
    for each in exchanges:
        for call in each.calls:
            heard.setdefault(call.request.dst, []).extend((time, each) for time in call.arrived)
            if call.returned:
                heard.setdefault(call.request.src, []).append((call.returned, each))
    return {server: sorted(found, key=lambda entry: entry[0]) for server, found in heard.items()}


def _for_answer(exchanges: Sequence[Exchange], subject: Subject) -> list[Exchange]:
    """Return the last request that a server sent while it prepared the wrong answer, if there is one."""
    asked = [each.calls[0].request for each in exchanges if _is_last_line(each, subject)][-1:]
    sent = [each for one in asked for each in exchanges if each.request.src == one.dst and each.until >= one.t]
    return sent[-1:]


def _after_start(exchanges: Sequence[Exchange], events: Sequence[Event]) -> list[Exchange]:
    """Leave out requests that found no link only because the test was still starting the servers."""
    started = {event.src: event.t for event in reversed(events) if event.kind == "serve"}
    return [
        each
        for each in exchanges
        if not all(
            "no link" in call.fate and each.until <= started.get(call.request.dst, -math.inf) for call in each.calls
        )
    ]


def _is_routine(exchange: Exchange) -> bool:
    return any(call.reply and len(call.repeats) + 1 >= ROUTINE for call in exchange.calls)


def _is_last_line(exchange: Exchange, subject: Subject) -> bool:
    """Whether this is the prompt request for the wrong result, which the last line of the story describes."""
    answer, call = subject.answer, exchange.calls[0]
    if answer is None or answer.body is None or call.is_late or call.is_stopped or call.request.src != answer.src:
        return False
    return call.reply is not None and call.returned > answer.t - LATE and said(answer.body) in said(call.reply.body)


def _is_essential(exchange: Exchange) -> bool:
    is_hasty = exchange.times >= HASTE * max(exchange.until - exchange.request.t, 1.0)
    return is_hasty or any(call.is_stopped for call in exchange.calls)


def _values(exchange: Exchange, subject: Subject) -> frozenset[str]:
    return frozenset(value for each in (exchange.request, *exchange.replies) for value in carried(each, subject))


def _numbers(message: Event) -> set[tuple[str, int]]:
    return {(str(key).lower(), each) for key, each in parts_of(content(message)).items() if type(each) is int}


def _answer(call: Call) -> str:
    """Return the parts of a reply that say yes or no."""
    assert call.reply
    value = content(call.reply)
    name = value.name if isinstance(value, NamedMessage) else call.reply.text
    return repr([name, *filter(is_telling, parts_of(value).values())])
