"""Cut a run down to what has to do with its failure: one cluster, up to the failure, and its messages by topic."""

import math
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Final

from labs.story import faults, remarks
from labs.story.exchanges import LATE, Call, Exchange, calls_of, exchanges_of
from labs.story.focus import Focus, answering_server
from labs.story.groups import Groups
from labs.story.lines import Line
from labs.story.setbacks import setbacks
from labs.story.topics import Topic, carried, topic_of
from labs.traces.events import HARNESS, Event, Header
from labs.traces.tables import Role
from labs.traces.wording import is_below

ROUTINE: Final = 3
"""A method is routine if its requests get the same reply this often in a row, like a heartbeat."""


class Slice:
    """The part of a failed run from which the rules choose."""

    def __init__(self, header: Header, trace: Sequence[Event], focus: Focus, roles: Sequence[Role]) -> None:
        """`roles` are the roles that servers have taken according to the lab's state table, such as primary."""
        self.focus = focus
        self.subject = focus.subject
        self.roles = roles
        self.events = trace[: focus.end + 1]
        self.groups = Groups(trace)
        self.has_all_messages = header.complete and not remarks.is_cut(trace)
        is_of_a_clerk = self.subject.asked not in self.groups.servers
        self.answerer = answering_server(trace, focus) if header.complete and is_of_a_clerk else ""
        """The server that has given the wrong answer to a clerk, if the trace shows it."""
        self.last_line = remarks.last_line(trace, focus, self.answerer)
        self.named = frozenset({*self.subject.servers, self.subject.asked, self.answerer} - {""})
        """The servers and clerks that the failure names."""
        self.servers = self._cluster()
        """All servers of the cluster in which the failure happened."""
        self.exchanges = self._exchanges(shows_timeouts=header.world == "sim")
        self.topics = {each: topic_of([each.request, *each.replies], self.subject) for each in self.exchanges}
        self.setbacks = setbacks(self.exchanges)
        self._links = faults.LinkFaults(self.events, self.servers, self.subject.asked, focus.asked)

    def _cluster(self) -> frozenset[str]:
        """Return the servers of the failure's cluster.

        Servers with similar names that never call each other, such as two view services, are no cluster.
        """
        is_alone = self.subject.asked in self.groups.servers and self.has_all_messages and not self.groups.talk
        members = self.named if is_alone else self.groups.cluster(self.named)
        return members & self.groups.servers

    def _exchanges(self, shows_timeouts: bool) -> list[Exchange]:
        """Return the exchanges of the failure's cluster.

        Leave out the call that the last line describes. Also leave out requests that got no reply only because the run
        ended, or because their server was still starting.
        """
        end = self.events[-1]
        other_servers = self.groups.servers - self.servers
        serves_since = {event.src: event.t for event in reversed(self.events) if event.kind == "serve"}

        def has_happened(exchange: Exchange) -> bool:
            if any(call.reply or call.is_stopped or call.lost for call in exchange.calls):
                return True
            if exchange.request.t > end.t - LATE and end.kind != "crash":
                return False
            is_too_early = exchange.until <= max(serves_since.get(name, -math.inf) for name in exchange.callees)
            return any(call.arrived for call in exchange.calls) or not is_too_early

        calls = [call for call in calls_of(self.events, shows_timeouts) if call.request.dst not in other_servers]
        calls = [call for call in calls if call.request.id not in self.last_line.calls]
        return [exchange for exchange in exchanges_of(calls) if has_happened(exchange)]

    def about(self, *topics: Topic) -> list[Exchange]:
        """Return the exchanges with these topics. Leave out the exchange that the story's last line describes."""
        return [each for each in self.exchanges if self.topics[each] in topics and each is not self._in_last_line]

    @cached_property
    def related(self) -> list[Exchange]:
        """All exchanges except those that are only about another key, shard or instance."""
        return self.about("value", "key", "data", "number", "neither")

    @cached_property
    def cast(self) -> frozenset[str]:
        """The servers that the failure names or that have handled its subject, with their groups.

        If no message is about the subject, these are all servers of the cluster.
        """
        on_subject = [each for each in self.about("value", "key", "data", "number") if not each.is_a_look]
        if not on_subject:
            return self.servers
        names = set(self.named)
        for exchange in on_subject + self.attempts:
            names.add(exchange.request.src)
            names.update(exchange.callees)
        return self.groups.with_their_groups(names) & self.groups.servers

    @cached_property
    def attempts(self) -> list[Exchange]:
        """The requests that a clerk has sent for the failing operation."""
        if self.focus.asked is None or self.subject.asked in self.groups.servers:
            return []
        began = self.events[self.focus.asked].t
        return [each for each in self.exchanges if each.request.src == self.subject.asked and each.until >= began]

    @cached_property
    def answered_call(self) -> Call | None:
        """The clerk's request that has got the wrong answer."""
        calls = [call for exchange in self.attempts for call in exchange.calls]
        for call in reversed(calls):
            if call.request.dst == self.answerer and call.returned and call.arrived:
                return call
        return None

    @cached_property
    def _in_last_line(self) -> Exchange | None:
        """The exchange that needs no line of its own, because the story's last line describes it completely.

        That is the exchange that brought the wrong result of a Get, if it was neither delayed nor repeated.
        """
        call, end = self.answered_call, self.events[-1]
        is_a_read = end.kind == "answer" and end.body is not None
        if call is None or not is_a_read or call.is_late or call.is_stopped or call.repeats:
            return None
        return next(each for each in self.attempts if call in each.calls)

    @cached_property
    def before_the_answer(self) -> Sequence[Event]:
        """The events up to the sending of the wrong answer. Later events of that server would look like its cause."""
        call = self.answered_call
        return self.events[: call.indexes.get("reply")] if call and self._in_last_line else self.events

    @cached_property
    def owners(self) -> list[Line]:
        """The lines about the groups that the subject's shard has belonged to."""
        if self.subject.shard is None:
            return []
        callees = {name for each in self.about("value", "key") for name in each.callees}
        return remarks.owners(self.events, self.subject.shard, self.groups.with_their_groups(callees))

    @cached_property
    def routine(self) -> set[str]:
        """The methods that are sent again and again with the same reply, by one server or by several."""
        repeats: dict[str, Counter[str]] = {}
        for exchange in self.exchanges:
            for call in exchange.calls:
                if call.repeats and call.reply:
                    senders = repeats.setdefault(call.request.method, Counter())
                    senders[call.request.src] = max(senders[call.request.src], len(call.repeats))
        # The 1 stands for the first request, which is no repeat.
        return {method for method, senders in repeats.items() if senders.total() + 1 >= ROUTINE}

    @cached_property
    def polls(self) -> set[str]:
        """The routine methods that never carry a value in dispute, such as Ping."""
        return self.routine - {each.request.method for each in self.about("value")}

    def values_in(self, exchange: Exchange) -> frozenset[str]:
        """Return the values in dispute that are in the request or the replies of an exchange."""
        messages = exchange.request, *exchange.replies
        return frozenset(value for message in messages for value in carried(message, self.subject))

    def is_of_a_clerk(self, exchange: Exchange) -> bool:
        """Whether neither a server nor the test has sent the request."""
        return exchange.request.src != HARNESS and exchange.request.src not in self.groups.servers

    def is_unusual(self, exchange: Exchange) -> bool:
        """Whether a message was late, copied, refused or out of date, or a reply was lost."""
        is_refused = any(reply.text for reply in exchange.replies) and exchange.request.src != HARNESS
        is_late = any(call.is_late or call.is_overdue or call.lost == "reply" for call in exchange.calls)
        return is_refused or is_late or exchange in self.setbacks

    def worth_a_line(self, exchanges: Iterable[Exchange]) -> list[Exchange]:
        """Leave out the requests with which the test only reads a state, and the messages of the layer below the lab.

        A message of the layer below, such as Paxos, is kept if it brings an old record again.
        """
        without_looks = [each for each in exchanges if not each.is_a_look]
        return [each for each in without_looks if not is_below(each.request) or each in self.setbacks]

    def link_faults(self, lines: Sequence[Line], exchanges: Iterable[Exchange]) -> Iterator[Line]:
        """Yield the faults of links that are in force at these lines, and that concern their servers or groups."""
        names = {name for line in lines for name in (line.src, *line.dst)}
        names.update(self.subject.servers)
        names.discard("")
        moments = [line.event for line in lines] + [each.calls[-1].indexes["request"] for each in exchanges]
        return self._links.lines(moments, self.groups.with_their_groups(names))
