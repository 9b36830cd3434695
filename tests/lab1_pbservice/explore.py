"""Test a small primary/backup service with every order of events, by a breadth-first search through all states.

A state consists of the view service, one to three servers, and all messages that were ever sent. A message stays in the
state after it has arrived. So any message can arrive next, for the first time or again, and some never arrive. At any
time a server can restart without its memory, and the view service can declare a living server dead. The numbers of
views, restarts and calls are limited, so that the number of states is finite.

The search checks safety at every reply. The returned value must begin with everything that clients have seen before,
and must contain nothing twice. It checks progress in every state in which a member of the current view has the data. If
no more faults follow, clerks must get replies again, and a backup must get the data.

    python -m tests.lab1_pbservice.explore --seconds 120
"""

import argparse
import pickle
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import Accepted, Forward, NotSynced, Transfer, Write
from lab1_pbservice.viewservice.core import DEAD_TICKS, ViewService

SERVICE: Final = "vs"
NAMES: Final = ("a", "b", "c")
KEY: Final = "k"
ROUNDS: Final = 6
"""The number of ping intervals within which the service has to recover after the last fault."""


class Scenario(NamedTuple):
    """The limits of an exploration. The first two scenarios take less than half a minute to explore completely."""

    servers: int
    views: int
    writes: str
    """The letters to append. Each letter has its own client."""
    restarts: int
    """The number of restarts of all servers together."""
    batches: int
    """How many batches each server may execute in one view as primary."""
    timeouts: int
    """How often each server repeats a call to its backup after a timeout. Each restart resets the count."""
    silences: int
    """How often the view service declares a living server dead."""

    def __str__(self) -> str:
        return ", ".join(f"{value} {name}" for name, value in self._asdict().items())


SCENARIOS: Final = (
    Scenario(servers=1, views=3, writes="x", restarts=2, batches=2, timeouts=0, silences=1),
    Scenario(servers=2, views=2, writes="x", restarts=0, batches=2, timeouts=0, silences=0),
    Scenario(servers=2, views=3, writes="x", restarts=1, batches=1, timeouts=0, silences=1),
    Scenario(servers=2, views=4, writes="x", restarts=2, batches=2, timeouts=1, silences=1),
    Scenario(servers=3, views=3, writes="x", restarts=1, batches=1, timeouts=0, silences=1),
)


class Event(NamedTuple):
    """Something that can happen to a node: a message arrives, a server acts by itself, or there is a fault."""

    node: str
    what: str
    about: Any = None


class Violation(Exception):
    """The service has lost data, or does not recover."""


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
            return bool(
                request.viewnum < replica.view.viewnum
            )  # the server would refuse it, which has the same effect as no reply
    return False


def ones(bits: int) -> Iterator[int]:
    """Yield the positions of the bits that are set."""
    while bits:
        yield (bits & -bits).bit_length() - 1
        bits &= bits - 1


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


class Exploration:
    """All states of one scenario."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.names = (SERVICE, *NAMES[: scenario.servers])
        self._nodes: list[bytes] = []
        self._numbers: dict[bytes, int] = {}
        self._events: list[Event] = []
        self._indices: dict[bytes, int] = {}
        self._steps: dict[tuple[int, int, str], tuple[int, str, int]] = {}
        self._choices: dict[int, list[int]] = {}
        self._spent: dict[tuple[int, int], bool] = {}
        self._recovered: set[tuple[tuple[int, ...], str]] = set()
        nodes: list[ViewService | Server] = [ViewService(), *(Server(Replica(name, 0)) for name in self.names[1:])]
        first = World(tuple(map(self._number, nodes)), "", scenario.restarts, scenario.silences, 0)
        self.worlds: dict[World, tuple[World, int] | None] = {first: None}

    def run(self, seconds: float, states: int = 10**8) -> str:
        """Explore until there is no new state or a limit is reached. Return the number of states as text.

        Raises `Violation`.
        """
        end = time.monotonic() + seconds
        todo = list(self.worlds)
        for world in todo:
            if time.monotonic() > end or len(todo) > states:
                return f"{len(self.worlds):,} states, not all"
            for event in self._possible(world):
                try:
                    new = self._after(world, event)
                    if new in self.worlds or self._view(new.nodes[0]) > self.scenario.views:
                        continue
                    self._check_recovery(new)
                except Violation as violation:
                    story = "\n  ".join(str(self._events[index]) for index in (*self._story(world), event))
                    raise Violation(f"{violation}, after\n  {story}") from None
                self.worlds[new] = world, event
                todo.append(new)
        return f"{len(self.worlds):,} states, which are all"

    def _possible(self, world: World) -> Iterator[int]:
        """Yield the events that can happen next."""
        for node in world.nodes[1:]:
            yield from self._choices_of(node)
        if world.restarts:
            yield from (self._index(Event(name, "restart")) for name in self.names[1:])
        if world.silences:
            yield from (self._index(Event(SERVICE, "silence", name)) for name in self.names[1:])
        yield from ones(world.mail)

    def _choices_of(self, node: int) -> list[int]:
        """Return the events that a server can cause by itself."""
        if node not in self._choices:
            server: Server = pickle.loads(self._nodes[node])
            name = server.replica.name
            choices = [Event(name, "ping")]
            if server.batches < self.scenario.batches:
                choices += [Event(name, "lead", letter) for letter in ("", *self.scenario.writes)]
            if server.timeouts < self.scenario.timeouts:
                choices.append(Event(name, "timeout"))
            self._choices[node] = [self._index(event) for event in choices]
        return self._choices[node]

    def _after(self, world: World, index: int) -> World:
        """Return the state after an event."""
        event = self._events[index]
        place = self.names.index(event.node)
        key = world.nodes[place], index, world.shown
        if key not in self._steps:
            self._steps[key] = self._step(*key)
        node, shown, sent = self._steps[key]
        nodes = (*world.nodes[:place], node, *world.nodes[place + 1 :])
        mail = 0
        for message in ones(world.mail | sent):
            if not self._is_spent(nodes[self.names.index(self._events[message].node)], message):
                mail |= 1 << message
        restarts = world.restarts - (event.what == "restart")
        return World(nodes, shown, restarts, world.silences - (event.what == "silence"), mail)

    def _step(self, node: int, index: int, shown: str) -> tuple[int, str, int]:
        """Apply an event to a node.

        Return the number of the node's new state, the longest value that a client has seen, and the messages that the
        node sends.
        """
        state, event = pickle.loads(self._nodes[node]), self._events[index]
        sent: list[Event] = []
        if event.node == SERVICE:
            sent = step_service(state, event)
        elif event.what == "restart":
            state = Server(Replica(event.node, state.replica.incarnation + 1))
        else:
            step = Step(state, shown)
            step.take(event)
            shown, sent = step.shown, step.sent
        return self._number(state), shown, sum({1 << self._index(message) for message in sent})

    def _is_spent(self, node: int, index: int) -> bool:
        """Return whether a message can never change this node again."""
        if (node, index) not in self._spent:
            state, event = pickle.loads(self._nodes[node]), self._events[index]
            self._spent[node, index] = event.node != SERVICE and is_spent(state, event)
        return self._spent[node, index]

    def _check_recovery(self, world: World) -> None:
        """Check that the service recovers from this state, if a member of the view has the data."""
        key = world.nodes, world.shown
        if key not in self._recovered:
            self._recovered.add(key)
            service, *servers = (pickle.loads(self._nodes[node]) for node in world.nodes)
            if data_is_there(service, servers):
                recover(service, servers, world.shown)

    def _view(self, service: int) -> int:
        """Return the number of the current view."""
        state: ViewService = pickle.loads(self._nodes[service])
        return state.view.viewnum

    def _number(self, node: ViewService | Server) -> int:
        """Return a number for the state of a node. Equal states have the same number."""
        frozen = pickle.dumps(node)
        if frozen not in self._numbers:
            self._numbers[frozen] = len(self._nodes)
            self._nodes.append(frozen)
        return self._numbers[frozen]

    def _index(self, event: Event) -> int:
        """Return the number of an event. Equal events have the same number."""
        frozen = pickle.dumps(event)
        if frozen not in self._indices:
            self._indices[frozen] = len(self._events)
            self._events.append(event)
        return self._indices[frozen]

    def _story(self, world: World) -> list[int]:
        """Return the events that led to a state."""
        story: list[int] = []
        while before := self.worlds[world]:
            world, event = before
            story.insert(0, event)
        return story


def main() -> None:
    """Run the command line."""
    parser = argparse.ArgumentParser(description="Test lab 1 with every order of events.")
    parser.add_argument("--seconds", type=float, default=60.0, help="time for each scenario")
    for scenario in SCENARIOS:
        print(f"{scenario}: ", end="", flush=True)
        try:
            print(Exploration(scenario).run(parser.parse_args().seconds))
        except Violation as violation:
            sys.exit(str(violation))


if __name__ == "__main__":
    main()
