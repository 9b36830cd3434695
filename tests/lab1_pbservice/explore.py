"""Test a small primary/backup service with every order of events. `tests/exploring.py` describes the search.

A state consists of the view service, one to three servers, and the messages. At any time a server can restart without
its memory, and the view service can declare a living server dead. The numbers of views, restarts and calls are limited,
so that the number of states is finite.

The search checks safety at every reply. The returned value must begin with everything that clients have seen before,
and must contain nothing twice. It checks progress in every state in which a member of the current view has the data. If
no more faults follow, clerks must get replies again, and a backup must get the data.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Final, NamedTuple

from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import Accepted, Forward, NotSynced, Transfer, Write
from lab1_pbservice.viewservice.core import DEAD_TICKS, ViewService
from tests.exploring import Search, Violation, ones

SERVICE: Final = "vs"
NAMES: Final = ("a", "b", "c")
KEY: Final = "k"
ROUNDS: Final = 6
"""The number of ping intervals within which the service has to recover after the last fault."""


class Scenario(NamedTuple):
    """The limits of an exploration."""

    servers: int
    views: int
    restarts: int
    """The number of restarts of all servers together."""
    batches: int
    """How many batches each server may execute in one view as primary."""
    timeouts: int
    """How often each server repeats a call to its backup after a timeout. Each restart resets the count."""
    silences: int
    """How often the view service declares a living server dead."""


SCENARIOS: Final = {
    "one server": Scenario(servers=1, views=3, restarts=2, batches=2, timeouts=0, silences=1),
    "two servers": Scenario(servers=2, views=2, restarts=0, batches=2, timeouts=0, silences=0),
    "two servers with faults": Scenario(servers=2, views=3, restarts=1, batches=1, timeouts=0, silences=1),
    "two servers with many faults": Scenario(servers=2, views=4, restarts=2, batches=2, timeouts=1, silences=1),
    "three servers": Scenario(servers=3, views=3, restarts=1, batches=1, timeouts=0, silences=1),
}


class Event(NamedTuple):
    """Something that can happen to a node: a message arrives, a server acts by itself, or there is a fault."""

    node: str
    what: str
    about: Any = None


@dataclass
class Server:
    """One server: a replica, and the progress of its task `lead` (see `PBServer`)."""

    replica: Replica
    calls: int = 0
    """The number of the newest call to its backup."""
    timeouts: int = 0
    calling: Forward | Transfer | None = None
    """The call that has no reply yet."""
    parts: list[Transfer] = field(default_factory=list)
    """The parts of the data that this server still has to send after the current call."""
    batch: Forward | None = None
    """The batch that this server executes once the backup has executed it."""
    batches: int = 0
    """The number of batches executed in this view as primary."""
    shown: str = ""
    """The longest value that any client had seen when this batch began."""


# --- one step of one node --------------------------------------------------------------------------------------------


def step_service(service: ViewService, event: Event) -> list[Event]:
    """Let an event happen to the view service. Return the events that can follow."""
    sent = []
    if event.what == "silence":
        if event.about in service._servers:
            service._servers[event.about].silent_ticks = DEAD_TICKS
        service.tick()
    else:
        name, incarnation, viewnum = event.about
        sent = [Event(name, "view", (incarnation, viewnum, service.ping(name, viewnum)))]
    for server in service._servers.values():
        server.silent_ticks = 0  # a server is only declared dead by the event "silence"
    return sent


class Step:
    """One event at one server, the messages that the server then sends, and the value that it shows to a client."""

    def __init__(self, server: Server, shown: str) -> None:
        self.server = server
        self.replica = server.replica
        self.shown = shown
        self.sent: list[Event] = []

    def take(self, event: Event) -> None:
        """Let the event happen."""
        server, replica = self.server, self.replica
        match event.what, event.about:
            case "ping", _:
                self.sent = [Event(SERVICE, "ping", (replica.name, replica.incarnation, replica.ping_viewnum))]
            case "view", (replica.incarnation, pinged, view):
                if view.viewnum > replica.view.viewnum:
                    server.calling, server.batch, server.batches = None, None, 0
                replica.learn(pinged, view)
            case "lead", letter if replica.is_primary and replica.acknowledged and not server.batch:
                writes = [Write(ord(letter), 1, KEY, letter, append=True)] if letter else []
                server.batch, server.shown = replica.forward(writes), self.shown
                if replica.view.backup:
                    self.call(server.batch)
                else:
                    self.execute(server.batch)
            case "timeout", _ if server.calling:
                server.timeouts += 1
                self.call(server.calling)
            case "request", (caller, incarnation, number, request):
                is_forward = isinstance(request, Forward)
                reply = replica.forwarded(request) if is_forward else replica.transferred(request)
                self.sent = [Event(caller, "reply", (incarnation, number, reply))]
            case "reply", (replica.incarnation, server.calls, reply) if server.calling:
                self.answered(reply)

    def call(self, request: Forward | Transfer) -> None:
        """Send a request to the backup."""
        server, replica = self.server, self.replica
        server.calls += 1
        server.calling = request
        about = (replica.name, replica.incarnation, server.calls, request)
        self.sent = [Event(replica.view.backup, "request", about)]

    def answered(self, reply: Any) -> None:
        """Continue after the backup's reply."""
        server = self.server
        request, server.calling = server.calling, None
        if isinstance(reply, NotSynced):
            server.parts = self.replica.transfer(reply.incarnation)
            self.call(server.parts.pop(0))
        elif isinstance(reply, Accepted) and isinstance(request, Transfer) and server.parts:
            self.call(server.parts.pop(0))
        elif isinstance(reply, Accepted) and isinstance(request, Forward):
            self.execute(request)
        elif isinstance(reply, Accepted) and server.batch:
            self.call(server.batch)
        else:
            server.calling = server.batch  # this server repeats the call later, as after a timeout

    def execute(self, batch: Forward) -> None:
        """Execute a batch, and send the new value to the client."""
        self.server.batches += 1
        self.replica.execute(batch.writes)
        value = self.replica.values.get(KEY, "")
        if not value.startswith(self.server.shown) or len(set(value)) < len(value):
            raise Violation(f"{self.replica.name} answers {value!r} after {self.server.shown!r} had been shown")
        self.shown = max(self.shown, value, key=len)
        self.server.batch = None


def is_spent(server: Server, event: Event) -> bool:
    """Return whether a message can no longer change this server. Such messages are removed from the state."""
    replica = server.replica
    match event.what, event.about:
        case "view", (incarnation, pinged, view):
            known = replica.view.viewnum
            acknowledges = pinged == known and not replica.acknowledged
            return incarnation < replica.incarnation or (view.viewnum <= known and not acknowledges)
        case "reply", (incarnation, number, _):
            return (incarnation, number) < (replica.incarnation, server.calls + (server.calling is None))
        case "request", (_, _, _, request):
            return request.viewnum < replica.view.viewnum  # a refusal has the same effect as no reply
    return False


# --- recovery --------------------------------------------------------------------------------------------------------


def data_is_there(service: ViewService, servers: list[Server]) -> bool:
    """Return whether a member of the current view has the data, or will have it as soon as it learns of this view."""
    viewnum, primary, backup = service.view.viewnum, service.view.primary, service.view.backup
    newest = {server.replica.name: server.replica.view.viewnum for server in servers if server.replica.has_data}
    known = newest.get(primary, -1)
    return (
        viewnum == 0
        or known == viewnum
        or newest.get(backup) == viewnum
        or (known == viewnum - 1 and not service.acknowledged)
    )


def recover(service: ViewService, servers: list[Server], shown: str) -> None:
    """Let all servers work without any more faults. Raise `Violation` if the service does not recover."""
    by_name = {server.replica.name: server for server in servers}

    def play(server: Server, event: Event) -> None:
        step = Step(server, shown)
        step.take(event)
        for sent in step.sent:
            if sent.node == SERVICE:
                for answer in step_service(service, sent):
                    play(server, answer)
            else:
                play(by_name[sent.node], sent)

    for _ in range(ROUNDS):
        for server in servers:
            pinged = -1
            while pinged != server.replica.ping_viewnum:
                pinged = server.replica.ping_viewnum
                play(server, Event(server.replica.name, "ping"))
            play(server, Event(server.replica.name, "timeout" if server.calling else "lead", ""))
    view = service.view
    members = [by_name[name].replica for name in (view.primary, view.backup) if name]
    if len(members) < min(len(servers), 2) or not all(each.has_data and each.view == view for each in members):
        raise Violation(f"the service does not recover: {view}")
    if not members[-1].values.get(KEY, "").startswith(shown):
        raise Violation(f"a client has seen {shown!r}, which is lost now")


# --- all nodes, all orders -------------------------------------------------------------------------------------------


class World(NamedTuple):
    """One state of the whole system."""

    nodes: tuple[int, ...]
    """The number of each node's state, beginning with the view service."""
    shown: str
    """The longest value that any client has seen."""
    restarts: int
    """How many more restarts are allowed."""
    silences: int
    mail: int
    """One bit for each message that was sent and can still have an effect."""


class Exploration(Search):
    """All states of one scenario. A step is the number of an event."""

    def __init__(self, scenario: Scenario) -> None:
        super().__init__()
        self.scenario = scenario
        self.names = (SERVICE, *NAMES[: scenario.servers])
        self._mail_to = dict.fromkeys(self.names, 0)
        """For each node, the bits of all messages to it."""
        self._restarts = [self.events.number(Event(name, "restart")) for name in self.names[1:]]
        self._silences = [self.events.number(Event(SERVICE, "silence", name)) for name in self.names[1:]]
        self._choices, self._effect, self._recover = cache(self._choices), cache(self._effect), cache(self._recover)
        nodes = [ViewService(), *(Server(Replica(name, 0)) for name in self.names[1:])]
        self.first = World(tuple(map(self.nodes.number, nodes)), "", scenario.restarts, scenario.silences, 0)

    def steps(self, world: World) -> Iterator[int]:
        for node in world.nodes[1:]:
            yield from self._choices(node)
        if world.restarts:
            yield from self._restarts
        if world.silences:
            yield from self._silences
        yield from ones(world.mail)

    def _choices(self, node: int) -> list[int]:
        """Return the events that a server can cause by itself."""
        server: Server = self.nodes[node]
        name = server.replica.name
        choices = [Event(name, "ping")]
        if server.batches < self.scenario.batches:
            choices += [Event(name, "lead", ""), Event(name, "lead", "x")]  # an empty batch, or an Append
        if server.timeouts < self.scenario.timeouts:
            choices.append(Event(name, "timeout"))
        return [self.events.number(event) for event in choices]

    def after(self, world: World, step: int) -> World:
        event = self.events[step]
        place = self.names.index(event.node)
        node, shown, sent = self._effect(world.nodes[place], step, world.shown)
        if event.node == SERVICE and self.nodes[node].view.viewnum > self.scenario.views:
            return world
        if (node, shown) == (world.nodes[place], world.shown) and not sent & ~world.mail and event.what != "silence":
            return world  # most messages have arrived before
        nodes = (*world.nodes[:place], node, *world.nodes[place + 1 :])
        mail = world.mail | sent
        for name, server in zip(self.names[1:], nodes[1:], strict=True):
            mail -= self.spent(server, mail & self._mail_to[name])
        restarts = world.restarts - (event.what == "restart")
        return World(nodes, shown, restarts, world.silences - (event.what == "silence"), mail)

    def _effect(self, node: int, step: int, shown: str) -> tuple[int, str, int]:
        """Apply an event to a node. Return the new node, the new value of `shown`, and the messages that are sent."""
        state, event = self.nodes.copy_of(node), self.events[step]
        sent: list[Event] = []
        if event.node == SERVICE:
            sent = step_service(state, event)
        elif event.what == "restart":
            state = Server(Replica(event.node, state.replica.incarnation + 1))
        else:
            taken = Step(state, shown)
            taken.take(event)
            shown, sent = taken.shown, taken.sent
        mail = 0
        for message in sent:
            mail |= (bit := 1 << self.events.number(message))
            self._mail_to[message.node] |= bit
        return self.nodes.number(state), shown, mail

    def is_spent(self, node: int, event: int) -> bool:
        return is_spent(self.nodes[node], self.events[event])

    def check(self, world: World) -> None:
        self._recover(world.nodes, world.shown)

    def _recover(self, nodes: tuple[int, ...], shown: str) -> None:
        """Check that the service recovers from this state, if a member of the view has the data."""
        service, *servers = map(self.nodes.copy_of, nodes)
        if data_is_there(service, servers):
            recover(service, servers, shown)

    def describe(self, step: int) -> str:
        return str(self.events[step])
