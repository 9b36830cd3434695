"""Test the Paxos core with every order of messages, by a breadth-first search through all states.

The network is the set of all messages that were ever sent. A message stays in this set after it has arrived. So in each
state, any message can arrive next, even if it has arrived before. Some messages never arrive. This covers every order,
loss and duplication. A call is treated as failed as soon as it is made, although its request and its reply can still
arrive. So the peer keeps all decisions and values that it has to report, and can send them again.

The search is fast because a state is a single integer. Every state that a peer can have gets a number. The lowest bits
of the integer contain the numbers of the current states of all peers. Above them is one bit for each message that was
sent. A step changes only one peer, and its effect depends only on that peer's state and messages. So each effect is
computed once, and then the search only adds and masks integers.

Some bits are not messages but facts: which peer accepted or decided which value. Facts are never removed. So the search
notices when a decision contradicts an earlier one, even if the peers have forgotten the earlier one.

    python -m tests.lab2_kvpaxos.explore --seconds 120
"""

import argparse
import sys
import time
from array import array
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Final, NamedTuple

from common.wire import encode
from lab2_kvpaxos.paxos.core import Peer
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, Decide, Noted, Prepare, Promise, Rejected
from tests.lab2_kvpaxos import carrier
from tests.lab2_kvpaxos.carrier import Message, show_ballot, show_value

PEERS: Final = 3
QUORUM: Final = 2
PEER_BITS: Final = 20
NUMBER: Final = (1 << PEER_BITS) - 1
NET: Final = PEERS * PEER_BITS
"""In a state, the bits for messages and facts begin at this position."""


# --- what can happen -------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Start:
    """The application of a peer proposes a value."""

    dst: int
    seq: int
    value: bytes

    def __str__(self) -> str:
        return f"p{self.dst} wants {self.seq} = {show_value(self.value)}"


@dataclass(frozen=True)
class Campaign:
    """A peer begins phase 1."""

    dst: int

    def __str__(self) -> str:
        return f"p{self.dst} campaigns"


@dataclass(frozen=True)
class Restart:
    """A peer restarts, and loses its memory."""

    dst: int

    def __str__(self) -> str:
        return f"p{self.dst} restarts without memory"


@dataclass(frozen=True)
class Forget:
    """The application of a peer is done with an instance. The peer must have learned the decision before."""

    dst: int
    seq: int

    def __str__(self) -> str:
        return f"p{self.dst} is done up to {self.seq}"


@dataclass(frozen=True)
class Widen:
    """A peer sends its proposals to all peers that it has not asked yet."""

    dst: int

    def __str__(self) -> str:
        return f"p{self.dst} asks the others, too"


Event = Start | Campaign | Restart | Forget | Widen | Message


@dataclass(frozen=True)
class Vote:
    """The fact that a peer accepted a value."""

    peer: int
    seq: int
    ballot: int
    value: bytes

    def __str__(self) -> str:
        return f"p{self.peer} accepts {self.seq} = {show_value(self.value)} by {show_ballot(self.ballot)}"


@dataclass(frozen=True)
class Decision:
    """The fact that a peer learned a decision."""

    peer: int
    seq: int
    value: bytes

    def __str__(self) -> str:
        return f"p{self.peer} decides {self.seq} = {show_value(self.value)}"


class Scenario(NamedTuple):
    """The events that can happen, and how often."""

    name: str
    starts: tuple[Start, ...]
    """Values that are proposed at the beginning."""
    campaigns: tuple[int, ...]
    """How often each peer may campaign."""
    later: tuple[Start | Restart | Forget | Widen, ...] = ()
    """Events that can happen at any time. Each restart happens at most once."""
    over: bool = False
    """Whether instance 0 was decided as `A`, and all peers are done with it. Only p0 knows that, so only p0 has
    forgotten the instance."""


A, B, C, D = b"a", b"b", b"c", b"d"

SCENARIOS: Final = (
    Scenario("two proposers", (Start(0, 0, A), Start(1, 0, B)), (1, 1, 0)),
    Scenario("two proposers, one tries again", (Start(0, 0, A), Start(1, 0, B)), (2, 1, 0)),
    Scenario("three proposers", (Start(0, 0, A), Start(1, 0, B), Start(2, 0, C)), (1, 1, 1)),
    Scenario("two instances", (Start(0, 0, A), Start(1, 0, B)), (1, 1, 0), (Start(0, 1, C), Start(1, 1, D))),
    Scenario("a bare majority", (Start(0, 0, A), Start(1, 1, D)), (1, 1, 0), (Start(0, 1, C), Widen(0), Widen(1))),
    Scenario("a voter loses its memory", (Start(0, 0, A), Start(2, 0, C)), (1, 0, 1), (Restart(1),)),
    Scenario("a proposer loses its memory", (Start(0, 0, A), Start(1, 0, B)), (2, 1, 0), (Restart(0), Start(0, 0, D))),
    Scenario(
        "forgetting",
        (Start(0, 0, A), Start(1, 0, B)),
        (1, 1, 0),
        (Forget(0, 0), Forget(1, 0), Forget(2, 0)),
    ),
    Scenario(
        "lost memory of what is forgotten",
        (Start(0, 0, A),),
        (0, 0, 1),
        (Restart(2), Start(2, 0, C), Start(2, 1, D)),
        over=True,
    ),
)


# --- one peer --------------------------------------------------------------------------------------------------------


class Violation(Exception):
    """An invariant does not hold. `last` describes the step that broke it."""

    def __init__(self, text: str, last: str = "") -> None:
        super().__init__(text)
        self.last = last


class Node(NamedTuple):
    """A peer, and how often it may still campaign and restart. A node never changes: each step creates a new node."""

    peer: Peer
    campaigns: int
    restarts: int
    forgets: bool
    """Whether peers can forget instances in this scenario."""


def copy_of(peer: Peer) -> Peer:
    """Return a copy of a peer."""
    twin = object.__new__(type(peer))
    for name, value in vars(peer).items():
        setattr(twin, name, _copied(value))
    return twin


def _copied(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _copied(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_copied(item) for item in value]
    return set(value) if isinstance(value, set) else value


def frozen(value: Any) -> Any:
    """Convert a value to a hashable one. The result for a peer contains everything that influences its behaviour."""
    if isinstance(value, Peer):
        return tuple(frozen(item) for name, item in vars(value).items() if name != "highest")
    if isinstance(value, dict):
        return tuple(sorted((key, frozen(item)) for key, item in value.items()))
    if isinstance(value, list | tuple):
        return tuple(frozen(item) for item in value)
    return tuple(sorted(value)) if isinstance(value, set) else value


def step(node: Node, event: Event) -> tuple[Node, list[Message]]:
    """Apply an event to a node's peer. Return the new node, and the messages that the peer sends."""
    peer = copy_of(node.peer)
    node = node._replace(peer=peer)
    sent: list[Message] = []
    match event:
        case Message():
            if event.asked is None or event.life == peer.lives:
                sent = carrier.deliver(peer, event)
        case Start():
            sent = carrier.start(peer, event.seq, event.value)
        case Campaign():
            if node.campaigns and peer.needs_campaign:
                node = node._replace(campaigns=node.campaigns - 1)
                sent = carrier.campaign(peer)
        case Restart():
            if node.restarts:
                peer = type(peer)(peer.me, peer.size, peer.lives + 1)
                node = node._replace(peer=peer, restarts=node.restarts - 1)
        case Widen():
            sent = carrier.to_the_others(peer)
        case Forget():
            if event.seq in peer.decided:
                peer.done_up_to(event.seq)
    for message in sent:
        carrier.failed(peer, message)
    told = carrier.tell(peer)
    for message in told:
        carrier.failed(peer, message)
    peer.fresh.clear()
    return node, sent + told


def is_spent(node: Node, message: Message) -> bool:
    """Return whether this message can no longer have an effect on the peer. Such messages are removed from the state.

    This relies on values that only grow: the number of the peer's starts, its ballot since the last start, the ballot
    that it has promised, and the set of decisions that it knows. The function ignores the `done` list of the message.
    This list matters only if peers forget instances, and in such scenarios no message is removed.
    """
    peer, body, asked = node.peer, message.body, message.asked
    if node.forgets:
        return False
    if asked is not None and message.life != peer.lives:
        return True
    match body:
        case Rejected():
            return body.promised <= peer.promised
        case Abstained():
            return True
        case Promise():
            assert isinstance(asked, Prepare)
            leads = (
                len(peer.promises) >= peer.quorum and not node.campaigns
            )  # a leader that campaigns again needs more promises
            return asked.ballot != peer.ballot or leads
        case Accepted():
            assert isinstance(asked, Accept)
            counted = asked.ballot != peer.ballot or asked.seq not in peer.votes
            return counted and peer.owed[message.src].keys() >= {*body.missing}
        case Noted():
            return peer.owed[message.src].keys() >= {*body.missing}
        case Decide():
            return not node.restarts and all(seq in peer.decided for seq, _ in (*body.news, *body.values))
    return False


def facts(before: Peer, after: Peer, sent: list[Message]) -> list[Vote | Decision]:
    """Return the new facts after a step: which values this peer has accepted, and which decisions it has learned.

    A peer that replies `Accepted` has voted, even if it did not store the value.
    """
    answered = [
        Vote(after.me, message.asked.seq, message.asked.ballot, message.asked.value)
        for message in sent
        if isinstance(message.body, Accepted) and isinstance(message.asked, Accept)
    ]
    return (
        answered
        + [
            Vote(after.me, seq, ballot, value)
            for seq, (ballot, value) in after.accepted.items()
            if before.accepted.get(seq) != (ballot, value)
        ]
        + [Decision(after.me, seq, value) for seq, value in after.decided.items() if seq not in before.decided]
    )


def check_step(before: Peer, after: Peer, wanted: set[tuple[int, bytes]]) -> None:
    """Check the invariants of a single peer after a step. Raises `Violation`."""
    for name, table in (
        ("accepted", {seq: value for seq, (_, value) in after.accepted.items()}),
        ("decided", after.decided),
    ):
        for seq, value in table.items():
            if (seq, value) not in wanted:
                raise Violation(f"validity: p{after.me} has {name} {seq} = {show_value(value)}, which nobody proposed")
    if after.lives > before.lives:
        return
    if after.promised < before.promised:
        raise Violation(
            f"p{after.me} promised {show_ballot(before.promised)}, and then only {show_ballot(after.promised)}"
        )
    for seq, value in before.decided.items():
        if seq >= after.minimum and after.decided.get(seq) != value:
            raise Violation(f"p{after.me} had decided {seq} = {show_value(value)}, and has lost it")


def check_facts(all_facts: list[Vote | Decision]) -> None:
    """Check agreement. Raises `Violation`.

    In each instance, a majority may accept only one value, and no other value may be decided.
    """
    votes: defaultdict[tuple[int, int, bytes], set[int]] = defaultdict(set)
    claims: defaultdict[int, dict[bytes, str]] = defaultdict(dict)
    for fact in all_facts:
        if isinstance(fact, Vote):
            votes[fact.seq, fact.ballot, fact.value].add(fact.peer)
        else:
            claims[fact.seq].setdefault(fact.value, f"decided by p{fact.peer} as {show_value(fact.value)}")
    for (seq, ballot, value), voters in sorted(votes.items()):
        if len(voters) >= QUORUM:
            who = " and ".join(f"p{voter}" for voter in sorted(voters))
            claims[seq].setdefault(value, f"chosen by {who} under {show_ballot(ballot)} as {show_value(value)}")
    for seq, values in claims.items():
        if len(values) > 1:
            raise Violation(f"agreement: instance {seq} was {', and '.join(sorted(values.values()))}")


# --- all peers, all orders -------------------------------------------------------------------------------------------


class Move(NamedTuple):
    """A step of one peer. To do it, add `change` to the state, and then set the bits of `sent`."""

    change: int
    sent: int
    to: tuple[int, ...]
    """For each peer that gets a message, the bit of the state at which the number of this peer's node begins."""
    event: int


class Result(NamedTuple):
    """The result of an exploration."""

    scenario: str
    states: int
    depth: int
    seconds: float
    exhausted: bool
    """Whether all states were explored."""
    violation: str = ""
    trace: tuple[str, ...] = ()
    """One of the shortest sequences of steps that lead to the violation, with one line per step."""

    def __str__(self) -> str:
        rate = self.states / self.seconds if self.seconds else 0.0
        end = "violated" if self.violation else "exhausted" if self.exhausted else "not exhausted"
        return (
            f"{self.scenario}: {self.states:,} states, depth {self.depth}, {self.seconds:.1f} s,"
            f" {rate:,.0f} states/s, {end}"
        )


def ones(bits: int) -> Iterator[int]:
    """Yield the positions of the bits that are set."""
    while bits:
        yield (bits & -bits).bit_length() - 1
        bits &= bits - 1


class Exploration:
    """A search through all states of one scenario."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self._wanted = {(act.seq, act.value) for act in (*scenario.starts, *scenario.later) if isinstance(act, Start)}
        self._events: list[Event | Vote | Decision] = []
        """The meaning of each bit of the network."""
        self._bits: dict[Any, int] = {}
        self._facts = 0
        """A mask of all bits that stand for votes and decisions."""
        self._own = [NUMBER << PEER_BITS * peer for peer in range(PEERS)]
        """For each peer, the bits of a state that matter to it: its number, and the messages and events for it."""
        self._nodes: list[Node] = []
        self._numbers: dict[Any, int] = {}
        self._moves: list[dict[int, list[Move]]] = [{} for _ in range(PEERS)]
        self._messages_to: list[list[tuple[int, Message]]] = [[] for _ in range(PEERS)]
        self._spent: list[int] = []
        """For each node, the messages that can no longer change it, according to `is_spent`."""
        self._sure: list[int] = []
        """For each node, the messages in `_spent` that `_verified` has already checked."""
        self._effects: dict[tuple[int, int], tuple[int, int, tuple[int, ...]]] = {}
        self._first = self._initial()
        self._states = [self._first]
        self._parents = array("q", [0])

    def _initial(self) -> int:
        state = 0
        for me, campaigns in enumerate(self.scenario.campaigns):
            restarts = sum(act == Restart(me) for act in self.scenario.later)
            forgets = self.scenario.over or any(isinstance(act, Forget) for act in self.scenario.later)
            node = Node(Peer(me, PEERS), campaigns, restarts, forgets)
            if self.scenario.over:
                node.peer.learn(0, A)
                state |= self._bit(fact := Decision(me, 0, A), fact)
                node.peer.merge_done([0, 0, 0] if me == 0 else [0 if peer == me else -1 for peer in range(PEERS)])
                node.peer.fresh.clear()
            for wish in self.scenario.starts:
                if wish.dst == me:
                    node, _ = step(node, wish)
            state |= self._number(node) << PEER_BITS * me
        acts = (*(Campaign(me) for me in range(PEERS)), *self.scenario.later)
        return state | sum(self._bit(act, act) for act in acts)

    def _number(self, node: Node) -> int:
        number = self._numbers.setdefault(frozen(node), len(self._nodes))
        if number == len(self._nodes):
            assert number <= NUMBER, "too many states of a peer: give them more bits"
            self._nodes.append(node)
            self._spent.append(0)
            self._sure.append(0)
            for bit, event in self._messages_to[node.peer.me]:
                self._spent[number] |= bit * is_spent(node, event)
        return number

    def _after(self, state: int, move: Move) -> int:
        """Return the state after a move, without messages that can no longer have an effect."""
        change, sent, to, event = move
        state += change
        if sent & ~state:
            state |= sent
            for shift in to:
                number = state >> shift & NUMBER
                state -= self._verified(number, state & self._spent[number], event)
        return state

    def _verified(self, number: int, spent: int, last: int) -> int:
        """Check that the messages in `spent` can no longer change the node. Return them. Raises `Violation`.

        `last` is the event that led to this node.
        """
        unsure = spent & ~self._sure[number]
        if unsure:
            node = self._nodes[number]
            for message in self._in(unsure):
                assert isinstance(message, Message)
                after, sent = step(node, message)
                if frozen(after) != frozen(node) or any(isinstance(more.body, Prepare | Accept) for more in sent):
                    raise Violation(
                        f"this message should have no effect on p{message.dst} any more: {message}",
                        str(self._events[last]),
                    )
            self._sure[number] |= unsure
        return spent

    def _bit(self, key: Any, event: Event | Vote | Decision) -> int:
        """Return the bit for a message, another event or a fact."""
        bit = self._bits.get(key)
        if bit is None:
            bit = self._bits[key] = 1 << NET + len(self._events)
            self._events.append(event)
            if isinstance(event, Vote | Decision):
                self._facts |= bit
            else:
                self._own[event.dst] |= bit
            if isinstance(event, Message):
                self._messages_to[event.dst].append((bit, event))
                for number, node in enumerate(self._nodes):
                    self._spent[number] |= bit * (node.peer.me == event.dst and is_spent(node, event))
        return bit

    def _bit_of(self, message: Message) -> int:
        kinds = (type(message.body).__name__, type(message.asked).__name__)
        return self._bit((*kinds, message.src, message.dst, message.life, encode(message[2:4])), message)

    def _moves_of(self, me: int, own: int) -> list[Move]:
        """Return all steps that one peer can take. `own` is the part of the state that affects this peer."""
        number = own >> PEER_BITS * me & NUMBER
        moves: dict[tuple[int, int], Move] = {}
        for event in ones(own >> NET):
            effect = self._effects.get((number, event))
            if effect is None:
                effect = self._effects[number, event] = self._effect(number, event)
            after, sent, to = effect
            change = (after - number << PEER_BITS * me) - self._verified(after, own & self._spent[after], event)
            if change or sent:
                moves.setdefault((change, sent), Move(change, sent, to, event))
        return list(moves.values())

    def _effect(self, number: int, index: int) -> tuple[int, int, tuple[int, ...]]:
        """Apply an event to a node. Return the number of the new node, and the values of `Move.sent` and `Move.to`."""
        event = self._events[index]
        assert not isinstance(event, Vote | Decision)
        node = self._nodes[number]
        try:
            after, messages = step(node, event)
            check_step(node.peer, after.peer, self._wanted)
        except (AssertionError, Violation) as error:
            raise Violation(str(error), last=str(event)) from error
        sent = 0
        for message in messages:
            sent |= self._bit_of(message)
        for fact in facts(node.peer, after.peer, messages):
            sent |= self._bit(fact, fact)
        return self._number(after), sent, tuple(PEER_BITS * peer for peer in range(PEERS) if sent & self._own[peer])

    def run(self, max_states: int, seconds: float) -> Result:
        """Explore until there is no new state, an invariant is broken, or a limit is reached."""
        states, parents, own, after = self._states, self._parents, self._own, self._after
        seen = {self._first}
        sound = {0}
        """The sets of facts that were already checked for contradictions."""
        began = time.monotonic()
        depth, level_end, at = 0, 1, 0

        def result(**more: Any) -> Result:
            return Result(self.scenario.name, len(states), depth, time.monotonic() - began, at == len(states), **more)

        try:
            while at < len(states) < max_states:
                if at == level_end:
                    depth, level_end = depth + 1, len(states)
                if not at % 1024 and time.monotonic() - began > seconds:
                    break
                state = states[at]
                for me, known in enumerate(self._moves):
                    part = state & own[me]
                    moves = known.get(part)
                    if moves is None:
                        moves = known[part] = self._moves_of(me, part)
                    for move in moves:
                        new = after(state, move)
                        if new in seen:
                            continue
                        seen.add(new)
                        states.append(new)
                        parents.append(at)
                        claimed = new & self._facts
                        if claimed not in sound:
                            self._check(state, new)
                            sound.add(claimed)
                at += 1
        except Violation as violation:
            last = (violation.last,) if violation.last else ()
            return result(violation=str(violation), trace=(*self._trace(at), *last, f"!! {violation}"))
        return result()

    def outcomes(self) -> set[frozenset[str]]:
        """Return the sets of votes and decisions that occur in the explored states."""
        return {frozenset(map(str, self._in(claimed))) for claimed in {state & self._facts for state in self._states}}

    def _check(self, before: int, after: int) -> None:
        """Check the facts of a new state."""
        try:
            check_facts([fact for fact in self._in(after & self._facts) if isinstance(fact, Vote | Decision)])
        except Violation as violation:
            raise Violation(str(violation), last=self._line(before, after)) from None

    def _in(self, bits: int) -> Iterator[Event | Vote | Decision]:
        """Return the meaning of each bit that is set."""
        return (self._events[index] for index in ones(bits >> NET))

    def _trace(self, at: int) -> list[str]:
        """Describe the steps that led to the state with this index, one per line."""
        path = [self._states[at]]
        while at:
            at = self._parents[at]
            path.append(self._states[at])
        return [self._line(before, after) for before, after in pairwise(reversed(path))]

    def _line(self, before: int, after: int) -> str:
        """Describe the step between two states."""
        for me in range(PEERS):
            for move in self._moves_of(me, before & self._own[me]):
                if self._after(before, move) == after:
                    news = list(self._in(after & ~before >> NET << NET))
                    made = [str(fact) for fact in news if isinstance(fact, Vote | Decision)]
                    sent = [str(message) for message in news if isinstance(message, Message)]
                    then = "; ".join(made + sent)
                    return f"{self._events[move.event]}{'  =>  ' if then else ''}{then}"
        raise AssertionError("no step leads from this state to the next one")


def explore_all(max_states: int, seconds: float, scenarios: tuple[Scenario, ...] = SCENARIOS) -> Iterator[Result]:
    """Explore each scenario. If one scenario ends early, the later ones get more time."""
    end = time.monotonic() + seconds
    for position, scenario in enumerate(scenarios):
        share = (end - time.monotonic()) / (len(scenarios) - position)
        yield Exploration(scenario).run(max_states, share)


def main() -> int:
    """Run the command line. Return 1 if an invariant was broken."""
    parser = argparse.ArgumentParser(description="Test the Paxos core with every order of messages.")
    parser.add_argument("--seconds", type=float, default=15.0, help="time for all scenarios together")
    parser.add_argument("--states", type=int, default=20_000_000, help="the most states in one scenario")
    parser.add_argument("-k", dest="name", default="", help="explore only scenarios whose names contain this")
    options = parser.parse_args()
    chosen = tuple(scenario for scenario in SCENARIOS if options.name in scenario.name)
    violated = False
    for result in explore_all(options.states, options.seconds, chosen):
        print(result, *result.trace, sep="\n  ", flush=True)
        violated |= bool(result.violation)
    return int(violated)


if __name__ == "__main__":
    sys.exit(main())
