"""The rules that choose the events of a story.

A story ends with the failing operation. It never has a message of another cluster, or one that names only another key,
shard or instance, unless a rule says so. Each rule offers events, the most important first:

1. `episode`: the message that a sweep has stopped, or that decides whether the run fails.
2. `in_force`: the servers that are dead or paused at the failure. The cut links follow from the other lines.
3. `roles`: the changes of view, leader or owner.
4. `faults`: the earlier deaths, restarts and pauses.
5. `tries`: what the client has sent for the failing operation, and what the servers did for it.
6. `values`: the messages with a value in dispute.
7. `named_in_messages`: the messages that name the key, shard, instance or view.
8. `absent`: what did not happen.
9. `more_tries`: in a hang, what else the client and the servers keep sending.
10. `between`: other messages between the servers of the story, unless they are routine.
11. `logs`: what these servers wrote.

First each rule gets its share of the lines. Then the rules fill the rest, in the same order.
"""

import math
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import cached_property
from typing import Final, NamedTuple

from labs.story import faults, remarks
from labs.story.exchanges import LATE, TOGETHER, Call, Exchange, calls_of, exchanges_of
from labs.story.focus import Focus, answering_server
from labs.story.groups import Groups
from labs.story.lines import Line
from labs.story.setbacks import setbacks
from labs.story.shortening import is_count, is_id, is_telling, parts_of
from labs.story.topics import Topic, carried, numbers_named, topic_of
from labs.traces.events import HARNESS, Event, Header
from labs.traces.tables import TableHistory
from labs.traces.wording import NamedMessage, content, is_below, said, scalars

HASTE: Final = 100
"""A server that repeats a request this often in a second should pause."""
ROUTINE: Final = 3
"""A method is routine if one of its requests gets the same reply this often in a row, like a heartbeat."""
STILL: Final = 2.5
"""A request that is repeated until this many seconds before the end of a hang is still being tried."""
MOST_OTHERS: Final = 6
"""A story has at most this many messages that do not name its subject."""

Part = Exchange | list[Line]
"""Something that a story tells as a whole, or not at all."""


class Rule(NamedTuple):
    """The parts that a rule offers."""

    share: int
    """How many of them it gets before the next rule's turn."""
    parts: Sequence[Part]


class Slice:
    """The events of a run that have to do with its failure."""

    def __init__(self, header: Header, events: Sequence[Event], focus: Focus, table: TableHistory | None) -> None:
        """`events` are the whole trace."""
        self._is_complete = header.complete and not remarks.is_cut(events)
        self._groups = Groups(events)
        is_of_a_clerk = focus.subject.asked not in self._groups.servers
        self.server = answering_server(events, focus) if header.complete and is_of_a_clerk else ""
        """The server that has given the wrong answer to a clerk, if the trace shows it."""
        self.last_line = remarks.last_line(events, focus, self.server)
        self._turning = events[-1].body.get("turning") if isinstance(events[-1].body, dict) else None
        self.events = events = events[: focus.end + 1]
        self.subject = subject = focus.subject
        self._focus, self._table = focus, table
        self._named = {*subject.servers, subject.asked, self.server} - {""}
        self._cluster = self._groups.cluster(self._named)
        calls = [call for call in calls_of(events, header.world == "sim") if call.request.dst in self._cluster]
        calls = [call for call in calls if call.request.id not in self.last_line.calls]
        self._all = [each for each in exchanges_of(calls) if self._has_happened(each)]
        self._topics: dict[Exchange, Topic] = {
            each: topic_of([each.request, *each.replies], subject) for each in self._all
        }
        self._exchanges = [each for each in self._all if self._topics[each] != "other"]
        self.setbacks = setbacks(self._all)
        self._routine = _routine_methods(self._all)

    def rules(self) -> list[Rule]:
        """Return the rules in their order."""
        return [
            Rule(3, self._episode()),
            Rule(3, self._faults(is_in_force=True)),
            Rule(3, self._roles()),
            Rule(2, self._faults(is_in_force=False)),
            Rule(3, self._tries()),
            Rule(4, self._values()),
            Rule(3, self._named_in_messages()),
            Rule(1, self._absent()),
            Rule(2, self._more_tries()),
            Rule(2, self._between()),
            Rule(1, self._logs()),
        ]

    def link_faults(self, lines: Sequence[Line]) -> Iterator[Line]:
        """Yield the faults of links that are in force at these lines, and that concern their servers or groups."""
        names = {*self.subject.servers, *(name for line in lines for name in (line.src, *line.dst))} - {""}
        return self._links.lines([line.event for line in lines], self._groups.with_their_groups(names))

    @cached_property
    def _links(self) -> faults.LinkFaults:
        return faults.LinkFaults(
            self.events, self._cluster & self._groups.servers, self.subject.asked, self._focus.asked
        )

    # --- the rules ---------------------------------------------------------------------------------------------------

    def _episode(self) -> list[Part]:
        stopped = [each for each in self._all if any(call.is_stopped for call in each.calls)]
        turning = [each for each in self._all if any(call.request.id == self._turning for call in each.calls)]
        goes_on = any(call.is_stopped and call.is_late for each in stopped for call in each.calls)
        notes = [[line] for line in remarks.notes(self.events) if line.kind == "note" or not goes_on]
        return [*stopped, *turning, *notes]

    def _faults(self, is_in_force: bool) -> list[Part]:
        """Offer the newest first. In a hang, any server of the cluster may be the one that is missed."""
        servers = self._cluster & self._groups.servers if self._focus.is_hang else self._cast & self._groups.servers
        found = faults.server_faults(self.events, servers | {self.subject.asked})
        return [fault.lines for fault in reversed(found) if fault.is_in_force == is_in_force]

    def _tries(self) -> list[Part]:
        if self.events[-1].kind == "crash":
            return [*self._last_heard(self.events[-1].src)]
        hasty = [each for each in self._exchanges if _is_hasty(each) and each.request.src in self._named]
        if not self._focus.is_hang:
            last = [each for each in self._attempts[-1:] if not self._is_last_line(each)]
            return [
                *hasty[:1],
                *self._for_the_answer(),
                *last,
                *self._in_turn(filter(self._is_unusual, self._attempts)),
            ]
        overdue = [each for each in self._all if self._is_of_a_client(each) and _is_overdue(each)]
        overdue = [each for each in overdue if each in self._attempts] or overdue
        return [*hasty[:1], *overdue[-1:], *self._kinds_of_tries[:1], *self._going_on[:1]]

    def _more_tries(self) -> list[Part]:
        return [*self._kinds_of_tries, *self._going_on] if self._focus.is_hang else []

    def _values(self) -> list[Part]:
        """First the clients' own requests, and then the way of each value through the servers."""
        found = self._in_turn(self._about("value"))
        of_clients = [each for each in found if each.request.src not in self._groups.servers]
        writers = {each.request.src for each in of_clients}
        unseen = [[line] for line in remarks.writes(self.events, self.subject) if not writers & {*line.dst}]
        first = [each for each in of_clients if self._is_unusual(each)][:1]
        first += _one_each(of_clients, self._disputed_in)
        parts: list[Part] = [*unseen[-2:], *first, *self._between_retries(of_clients)]
        for exchange in found:
            parts += [exchange, *self._earlier_round(exchange)] if exchange not in first else []
        return parts

    def _roles(self) -> list[Part]:
        """Offer the owners of the shard, or else the labels of leaders and of a server that is alone, like `vs`."""
        if self._owners:
            return [[line] for line in reversed(self._owners[1:] or self._owners)]  # each names the owner before it
        if self._table is None or (self._is_complete and not self._groups.talk):  # then each reply shows its role
            return []
        servers = self._cluster & self._groups.servers
        labels = [role for role in self._table.roles if role.text and role.server in servers]
        own = [role for role in labels if role.server == self.server][-1:]
        alone = [role for role in labels if len(self._groups.group(role.server)) == 1]
        leaders = [role for role in labels if role.kind == "leads"]
        first = {(role.server, role.text): role for role in reversed([*(alone or leaders), *own])}
        chosen = sorted(first.values())
        return [[line] for line in reversed(remarks.roles(self.events, chosen))]

    def _named_in_messages(self) -> list[Part]:
        """A message about the key with another value is of little interest, unless it is unusual."""
        numbered = [each for each in self._about("number") if self._is_visible(each) and not self._is_a_look(each)]
        keyed = [] if self._focus.is_hang else self._in_turn(filter(self._is_visible, self._about("key")))
        unusual = [each for each in keyed if self._is_unusual(each)]
        # A Move adds little to the line about the new owner.
        numbered = sorted(self._in_turn(numbered), key=lambda each: not each.replies or self._is_a_move(each))
        return [*unusual[:1], *numbered, *keyed[:1]]

    def _absent(self) -> list[Part]:
        if not self._is_complete:
            return []
        if self._focus.is_hang:
            return [[line] for line in remarks.silence(self.events, self._cast & self._groups.servers)]
        return [[line] for line in remarks.missing(self.events, self._focus, self.server)] if self.server else []

    def _between(self) -> list[Part]:
        """Late and refused messages first, and the first one of a server that has restarted.

        If no server calls another one, the test's own requests are all there is.
        """
        found = [each for each in self._about("neither") if self._is_visible(each) and not self._is_a_look(each)]
        if not self._groups.talk:
            return [*self._in_turn(found)]
        changes = [] if self._owners else [each for each in found if _is_a_change(each)]
        # With a key, requests to a whole group are agreements on other operations.
        agreements = {each.request.method for each in self._all if len(each.calls) > 1 and self.subject.key}
        found = [each for each in found if self._is_within_the_cast(each) and each.request.method not in agreements]
        unusual = self._in_turn(filter(self._is_unusual, found))[:2]
        others = [each for each in found if each.request.method not in self._routine]
        restarted = [each for each in found if each.calls[0].lives[0] > 1 and each.replies]
        first_words = _one_each(restarted, lambda each: (each.request.src, each.calls[0].lives[0]))[-1:]
        slow = [] if self.subject.key else self._slow_change()
        return [*[*slow, *unusual, *first_words, *self._in_turn([*others, *changes])][:MOST_OTHERS]]

    def _logs(self) -> list[Part]:
        """Lines about the subject first. A group often writes the same line, which is told once."""
        told_as_role = {(role.server, self.events[role.event].t) for role in self._table.roles} if self._table else ()
        lines = {line.text.partition(" ")[2]: line for line in remarks.logs(self.events, self._cast)}
        topics = [(remarks.topic_of_log(text, self.subject), line) for text, line in reversed(lines.items())]
        named = [line for topic, line in topics if topic in ("value", "number")]
        others = [line for topic, line in topics if topic == "neither" and line.dst[0] in (self._named or self._cast)]
        return [[line] for line in (*named, *others[:3]) if (line.dst[0], line.time) not in told_as_role]

    # --- who takes part ----------------------------------------------------------------------------------------------

    @cached_property
    def _cast(self) -> frozenset[str]:
        """The servers that the failure names or that have handled its subject, with their groups. Or else all."""
        about = [each for each in self._exchanges if self._topics[each] != "neither" and not self._is_a_look(each)]
        names = {name for each in (*about, *self._attempts) for name in (each.request.src, *each.callees)}
        return self._groups.with_their_groups(names | self._named) if about else self._cluster

    @cached_property
    def _owners(self) -> list[Line]:
        return [] if self.subject.shard is None else remarks.owners(self.events, self.subject.shard)

    @cached_property
    def _attempts(self) -> list[Exchange]:
        """What a clerk has sent for the failing operation."""
        if self._focus.asked is None or self.subject.asked in self._groups.servers:
            return []
        began = self.events[self._focus.asked].t
        return [each for each in self._all if each.request.src == self.subject.asked and each.until >= began]

    @cached_property
    def _kinds_of_tries(self) -> list[Exchange]:
        """One of each kind of the attempts. Those with the key come first, and then the most frequent ones."""
        tries = _one_each(self._in_turn(self._attempts), self._kind)
        return sorted(tries, key=lambda each: (self._topics[each] == "neither", -each.times))

    @cached_property
    def _going_on(self) -> list[Exchange]:
        return _one_each(self._in_turn(filter(self._goes_on, self._exchanges)), self._kind)

    def _for_the_answer(self) -> list[Exchange]:
        """Return the last request that the answering server has sent while it prepared the wrong answer.

        A routine request counts only if it was sent at once. Otherwise it has just fallen into that time.
        """
        asked = [call.arrived[0] for each in self._attempts for call in each.calls if self._is_answered(call)]
        if not asked:
            return []
        sent = [each for each in self._exchanges if each.request.src == self.server and each.until >= asked[-1]]
        sent = [each for each in sent if each.request.method not in self._polls or each.until <= asked[-1] + TOGETHER]
        return [each for each in sent if self._is_visible(each)][-1:]

    def _slow_change(self) -> list[Exchange]:
        """Return the last change of the test that took long, such as a Join, and what its clerk has tried for it."""
        slow = [each for each in self._exchanges if _is_a_change(each) and each.calls[0].returns_late]
        for change in reversed(slow):
            call = change.calls[0]
            tries = [each for each in self._all if each.request.src == call.request.dst and self._is_of_a_client(each)]
            if tries := [each for each in tries if call.request.t <= each.request.t <= call.returned]:
                return [change, *self._in_turn(tries)[:3]]
        return []

    def _between_retries(self, requests: Sequence[Exchange]) -> list[Exchange]:
        """Return the last message about another shard that names a client, between two tries of its disputed request.

        Such a message carries a table of executed requests, which decides what becomes of the retry.
        """
        for retried in (each for each in requests if any(call.lost == "reply" for call in each.calls)):
            tries = [each for each in requests if each.request.src == retried.request.src]
            ids = [str(value) for _, value in scalars(content(retried.request)) if is_id(value)]
            moves = [each for each in self._all if self._topics[each] == "other" and not is_below(each.request)]
            moves = [each for each in moves if each.replies and numbers_named(content(each.request), "shard")]
            moves = [each for each in moves if retried.request.t < each.request.t < max(one.until for one in tries)]
            return [each for each in moves if any(one in said(content(each.request)) for one in ids)][-1:]
        return []

    def _earlier_round(self, exchange: Exchange) -> list[Exchange]:
        """Return the sender's previous request of another kind with the same first number: the phase 1 of a ballot."""
        request = exchange.request
        if request.src not in self._groups.servers or is_below(request) or self.subject.key:
            return []
        for each in reversed(self._exchanges):
            other = each.request
            if other.src == request.src and other.t < request.t and other.method != request.method:
                is_same_round = _numbers(other) & _numbers(request) and other.method not in self._polls
                return [each] if is_same_round and each.replies else []
        return []

    def _last_heard(self, server: str) -> list[Exchange]:
        """Return the exchange with the last request or reply that has reached a server, if there is one."""
        heard: dict[Exchange, float] = {}
        for exchange in self._all:
            for call in exchange.calls:
                if call.request.src == server and call.returned:
                    heard[exchange] = max(call.returned, call.until)
                elif call.request.dst == server and call.arrived:
                    heard[exchange] = max(call.until, *call.arrived)
        return sorted(heard, key=heard.__getitem__)[-1:]

    # --- kinds of exchanges ------------------------------------------------------------------------------------------

    def _about(self, topic: Topic) -> list[Exchange]:
        return [each for each in self._exchanges if self._topics[each] == topic and not self._is_last_line(each)]

    def _disputed_in(self, exchange: Exchange) -> frozenset[str]:
        messages = exchange.request, *exchange.replies
        return frozenset(value for message in messages for value in carried(message, self.subject))

    def _in_turn(self, exchanges: Iterable[Exchange]) -> list[Exchange]:
        """Put the newest exchange of each method, value and result before the others. Leave out repetitions."""
        first_answer_or_last_try = sorted(exchanges, key=lambda each: each.request.t if each.replies else -each.until)
        distinct = _one_each(first_answer_or_last_try, self._identity)
        newest_first = sorted(distinct, key=lambda each: -each.last_event)
        first = _one_each(newest_first, self._kind)
        return [*first, *(each for each in newest_first if each not in first)]

    def _kind(self, exchange: Exchange) -> Hashable:
        request = exchange.request
        values = self._disputed_in(exchange)
        if is_below(request):
            return self._groups.party(request.src), values
        sender = self._groups.party(request.src) if request.src in self._groups.servers else request.src == HARNESS
        played = next(iter(parts_of(content(request)).values()), None) if not self._groups.talk else None
        return sender, request.method, values, _answers(exchange), repr(played), self._is_unusual(exchange)

    def _identity(self, exchange: Exchange) -> Hashable:
        """Return a value that is equal for exchanges that tell the reader the same."""
        request = exchange.request
        if is_below(request):
            return self._kind(exchange), frozenset(numbers_named(content(request), "instance"))
        ends = self._groups.party(request.src), frozenset(map(self._groups.party, exchange.callees))
        if not exchange.replies and not self._is_unusual(exchange):
            return ends[0], request.method, self._kind(exchange)
        replies = frozenset(repr(reply.body) for reply in exchange.replies)
        return ends, repr(request.body), replies, self._kind(exchange), exchange.calls[0].lives

    @cached_property
    def _polls(self) -> set[str]:
        """The routine methods that never have the subject, such as Ping."""
        return self._routine - {each.request.method for each in self._exchanges if self._topics[each] == "value"}

    def _has_happened(self, exchange: Exchange) -> bool:
        """Leave out requests that the end has cut short, and those to a server that is starting."""
        request = exchange.request
        if any(call.reply or call.is_stopped or call.lost for call in exchange.calls):
            return True
        if request.t > self.events[-1].t - LATE and self.events[-1].kind != "crash":
            return False
        if any(call.arrived for call in exchange.calls):
            return True
        return exchange.until > max(self._serving.get(name, -math.inf) for name in exchange.callees)

    @cached_property
    def _serving(self) -> dict[str, float]:
        return {event.src: event.t for event in reversed(self.events) if event.kind == "serve"}

    def _is_visible(self, exchange: Exchange) -> bool:
        """The layer below shows only with a value in dispute, or if it brings an old record again."""
        return not is_below(exchange.request) or exchange in self.setbacks

    def _is_unusual(self, exchange: Exchange) -> bool:
        is_refused = any(reply.text for reply in exchange.replies) and exchange.request.src != HARNESS
        is_late = any(call.is_late or call.is_overdue or call.lost == "reply" for call in exchange.calls)
        return is_refused or is_late or exchange in self.setbacks

    def _is_of_a_client(self, exchange: Exchange) -> bool:
        return exchange.request.src not in (*self._groups.servers, HARNESS)

    def _is_within_the_cast(self, exchange: Exchange) -> bool:
        return exchange.request.src in self._cast & self._groups.servers and bool(self._cast & {*exchange.callees})

    def _is_a_look(self, exchange: Exchange) -> bool:
        """Whether the test only asks for a state. The failure's message has the answer that matters."""
        request = exchange.request
        if request.src != HARNESS or _is_a_change(exchange):
            return False
        return not any(isinstance(field, str) for field in parts_of(content(request)).values())

    def _is_a_move(self, exchange: Exchange) -> bool:
        return self.subject.shard is not None and _is_a_change(exchange)

    def _is_answered(self, call: Call) -> bool:
        return bool(call.returned and call.arrived) and call.request.dst == self.server

    def _is_last_line(self, exchange: Exchange) -> bool:
        """Whether this is the prompt request for the result of a Get or a Query, which the last line describes."""
        call = exchange.calls[0]
        is_prompt = self._is_answered(call) and not call.is_late and not call.is_stopped and exchange.times == 1
        end = self.events[-1]
        is_a_read = end.kind == "return" or (end.kind == "answer" and end.body is not None)
        return is_a_read and is_prompt and exchange in self._attempts[-1:]

    def _goes_on(self, exchange: Exchange) -> bool:
        """Whether a server still repeats this request at the end of a hang, or still waits for its reply."""
        if exchange.request.src not in self._cast & self._groups.servers:
            return False
        if self._topics[exchange] == "neither" and not all(call.reply is None for call in exchange.calls):
            return self._is_visible(exchange) and self._is_repeated(exchange) and not self._is_heartbeat(exchange)
        is_open = any(not (call.reply or call.failure or call.lost) for call in exchange.calls)
        return is_open or self._is_repeated(exchange)

    def _is_repeated(self, exchange: Exchange) -> bool:
        return exchange.times > 1 and exchange.until >= self.events[-1].t - STILL

    def _is_heartbeat(self, exchange: Exchange) -> bool:
        """Whether a server that the failing client does not wait for is only polling."""
        waited_for = {name for each in self._attempts if each.replies for name in each.callees} | self._named
        return exchange.request.src not in waited_for


def _one_each(exchanges: Iterable[Exchange], kind: Callable[[Exchange], Hashable]) -> list[Exchange]:
    """Return the first exchange of each kind."""
    first: dict[Hashable, Exchange] = {}
    for exchange in exchanges:
        first.setdefault(kind(exchange), exchange)
    return list(first.values())


def _routine_methods(exchanges: Iterable[Exchange]) -> set[str]:
    """Return the methods that are sent like a heartbeat: again and again with the same reply, or by several servers."""
    repeats: dict[str, Counter[str]] = {}
    for call in (call for each in exchanges for call in each.calls if call.repeats):
        senders = repeats.setdefault(call.request.method, Counter())
        senders[call.request.src] = max(senders[call.request.src], len(call.repeats) if call.reply else 0)
    return {method for method, senders in repeats.items() if senders.total() + 1 >= ROUTINE}


def _is_hasty(exchange: Exchange) -> bool:
    return exchange.request.src != HARNESS and exchange.times >= HASTE * max(exchange.until - exchange.request.t, 1.0)


def _is_overdue(exchange: Exchange) -> bool:
    return any(call.is_overdue for call in exchange.calls)


def _is_a_change(exchange: Exchange) -> bool:
    """Whether the test has asked for something, such as Join or Start. The reply to a mere question has fields."""
    replies = [content(reply) for reply in exchange.replies]
    is_done = all(isinstance(reply, NamedMessage) and reply.name == "Done" for reply in replies)
    return exchange.request.src == HARNESS and is_done


def _numbers(message: Event) -> set[tuple[str, int]]:
    body = content(message)
    fields = parts_of(body[0] if isinstance(body, list) and len(body) == 1 else body)
    return {(str(name).lower(), value) for name, value in fields.items() if is_count(value) and value > 0}


def _answers(exchange: Exchange) -> frozenset[str]:
    """Return the parts of the replies that say yes or no."""
    found = set()
    for reply in exchange.replies:
        value = content(reply)
        name = value.name if isinstance(value, NamedMessage) else reply.text
        found.add(repr([name, *filter(is_telling, parts_of(value).values())]))
    return frozenset(found)
