"""Test the Paxos core with every order of messages. `tests/exploring.py` describes the search.

A call is treated as failed as soon as it is made, although its request and its reply can still arrive. So the peer
keeps all decisions and values that it has to report, and can send them again.

A state is a single integer. Its lowest bits contain the numbers of the current states of all peers. Above them is one
bit for each message that was sent, and for each other event that can happen.

Some bits are not messages but facts: which peer accepted or decided which value. Facts are never removed. So the search
notices when a decision contradicts an earlier one, even if the peers have forgotten the earlier one.
"""

from collections import defaultdict
from dataclasses import dataclass
from functools import cache
from typing import Final, NamedTuple

from lab2_kvpaxos.paxos.core import Peer
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, Decide, Noted, Prepare, Promise, Rejected
from tests.exploring import Search, Violation, ones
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
class Act:
    """Something else that happens at a peer: one of the verbs below."""

    dst: int
    verb: str

    def __str__(self) -> str:
        return f"p{self.dst} {self.verb}"


CAMPAIGN: Final = "campaigns"
RESTART: Final = "restarts without memory"
FORGET: Final = "is done with instance 0"
WIDEN: Final = "asks the others, too"

Event = Start | Act | Message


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

    starts: tuple[Start, ...]
    """Values that are proposed at the beginning."""
    campaigns: tuple[int, ...]
    """How often each peer may campaign."""
    later: tuple[Start | Act, ...] = ()
    """Events that can happen at any time. Each restart happens at most once."""
    over: bool = False
    """Whether instance 0 was decided as `A`, and all peers are done with it. Only p0 knows that, so only p0 has
    forgotten the instance."""
    cuts: tuple[tuple[int, int], ...] = ()
    """Links on which all requests are lost, as (sender, receiver). Cuts make a scenario much smaller."""


A, B, C, D = b"a", b"b", b"c", b"d"
RIVALS: Final = (Start(0, 0, A), Start(1, 0, B))

SMALL: Final = {
    "two proposers": Scenario(RIVALS, (1, 1, 0)),
    "p0 tries again, and reaches only its rival": Scenario(RIVALS, (2, 1, 0), cuts=((0, 2), (1, 0))),
    "p0 tries again, and its rival reaches nobody": Scenario(RIVALS, (2, 1, 0), cuts=((1, 0), (1, 2))),
    "the only common voter loses its memory": Scenario(RIVALS, (1, 1, 0), (Act(2, RESTART),), cuts=((0, 1), (1, 0))),
    "the only proposer loses its memory": Scenario((Start(0, 0, A),), (2, 0, 0), (Act(0, RESTART), Start(0, 0, D))),
}
"""Scenarios that are explored completely."""
LARGE: Final = {
    "two proposers, one tries again": Scenario(RIVALS, (2, 1, 0)),
    "three proposers": Scenario((*RIVALS, Start(2, 0, C)), (1, 1, 1)),
    "two instances": Scenario(RIVALS, (1, 1, 0), (Start(0, 1, C), Start(1, 1, D))),
    "a bare majority": Scenario(
        (Start(0, 0, A), Start(1, 1, D)), (1, 1, 0), (Start(0, 1, C), Act(0, WIDEN), Act(1, WIDEN))
    ),
    "a voter loses its memory": Scenario((Start(0, 0, A), Start(2, 0, C)), (1, 0, 1), (Act(1, RESTART),)),
    "a proposer loses its memory": Scenario(RIVALS, (2, 1, 0), (Act(0, RESTART), Start(0, 0, D))),
    "forgetting": Scenario(RIVALS, (1, 1, 0), (Act(0, FORGET), Act(1, FORGET), Act(2, FORGET))),
    "lost memory of what is forgotten": Scenario(
        (Start(0, 0, A),), (0, 0, 1), (Act(2, RESTART), Start(2, 0, C), Start(2, 1, D)), over=True
    ),
}
"""Scenarios of which only the first states are explored."""


# --- one peer --------------------------------------------------------------------------------------------------------


@dataclass
class Node:
    """A peer, and how often it may still campaign and restart."""

    peer: Peer
    campaigns: int
    restarts: int


def step(node: Node, event: Event) -> list[Message]:
    """Apply an event to a node. Return the messages that its peer sends."""
    peer = node.peer
    sent: list[Message] = []
    match event:
        case Message() if event.asked is None or event.life == peer.lives:
            sent = carrier.deliver(peer, event)
        case Start():
            sent = carrier.start(peer, event.seq, event.value)
        case Act() if event.verb == CAMPAIGN and node.campaigns and peer.needs_campaign:
            node.campaigns -= 1
            sent = carrier.campaign(peer)
        case Act() if event.verb == RESTART and node.restarts:
            node.restarts -= 1
            peer = node.peer = Peer(peer.me, peer.size, peer.lives + 1)
        case Act() if event.verb == WIDEN:
            sent = carrier.to_the_others(peer)
        case Act() if event.verb == FORGET and 0 in peer.decided:
            peer.done_up_to(0)
    for message in sent:
        carrier.failed(peer, message)
    told = carrier.tell(peer)
    for message in told:
        carrier.failed(peer, message)
    normalize(peer)
    return sent + told


def normalize(peer: Peer) -> None:
    """Remove differences that do not influence a peer: the order of its tables, and what only the application reads."""
    vars(peer).update({name: dict(sorted(table.items())) for name, table in vars(peer).items() if type(table) is dict})
    peer.fresh, peer.highest = [], -1


def is_spent(node: Node, message: Message) -> bool:
    """Return whether this message can no longer have an effect on the peer. Such messages are removed from the state.

    This relies on values that only grow: the number of the peer's starts, its ballot since the last start, the ballot
    that it has promised, and the set of decisions that it knows. The function ignores the `done` list of the message.
    This list matters only if peers forget instances, and in such scenarios no message is removed.
    """
    peer, body, asked = node.peer, message.body, message.asked
    if asked is not None and message.life != peer.lives:
        return True
    match body:
        case Rejected():
            return body.promised <= peer.promised
        case Abstained():
            return True
        case Promise():
            assert isinstance(asked, Prepare)
            leads = len(peer.promises) >= peer.quorum and not node.campaigns  # a new campaign needs more promises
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

    event: int
    change: int = 0
    sent: int = 0
    touched: tuple[int, ...] = ()
    """The peers that change or get a message. Only their messages can become spent."""
    violation: str = ""


class Exploration(Search):
    """All states of one scenario. A step is a `Move`."""

    def __init__(self, scenario: Scenario) -> None:
        super().__init__()
        self.scenario = scenario
        self._wanted = {(act.seq, act.value) for act in (*scenario.starts, *scenario.later) if isinstance(act, Start)}
        self._forgets = scenario.over or any(Act(me, FORGET) in scenario.later for me in range(PEERS))
        self._facts = 0
        """A mask of all bits that stand for votes and decisions."""
        self._own = [NUMBER << PEER_BITS * me for me in range(PEERS)]
        """For each peer, the bits of a state that matter to it: its number, and the messages and events for it."""
        self._moves, self._move = cache(self._moves), cache(self._move)
        self._spent_in, self._agree = cache(self._spent_in), cache(self._agree)
        self.first = sum(self._initial(me) for me in range(PEERS)) + sum(map(self._bit, scenario.later))

    def _initial(self, me: int) -> int:
        """Return one peer's part of the first state."""
        node = Node(Peer(me, PEERS), self.scenario.campaigns[me], self.scenario.later.count(Act(me, RESTART)))
        bits = self._bit(Act(me, CAMPAIGN))
        if self.scenario.over:
            node.peer.learn(0, A)
            node.peer.merge_done([0 if me in (0, peer) else -1 for peer in range(PEERS)])
            normalize(node.peer)
            bits |= self._bit(Decision(me, 0, A))
        for start in self.scenario.starts:
            if start.dst == me:
                step(node, start)
        return bits | self.nodes.number(node) << PEER_BITS * me

    def _bit(self, event: Event | Vote | Decision) -> int:
        """Return the bit for a message, another event or a fact."""
        bit = 1 << NET + self.events.number(event)
        if isinstance(event, Vote | Decision):
            self._facts |= bit
        else:
            self._own[event.dst] |= bit
        return bit

    def _in(self, bits: int) -> list[Event | Vote | Decision]:
        """Return the meaning of each bit that is set."""
        return [self.events[event] for event in ones(bits >> NET)]

    def steps(self, state: int) -> list[Move]:
        return [move for me, own in enumerate(self._own) for move in self._moves(me, state & own)]

    def _moves(self, me: int, own: int) -> list[Move]:
        """Return the moves of one peer that have an effect. `own` is the part of the state that affects this peer."""
        moves = [self._move(own >> PEER_BITS * me & NUMBER, event) for event in ones(own >> NET)]
        return [move for move in moves if move.change or move.sent or move.violation]

    def _move(self, number: int, event: int) -> Move:
        """Apply an event to a node."""
        before, node = self.nodes[number].peer, self.nodes.copy_of(number)
        try:
            messages = step(node, self.events[event])
            check_step(before, node.peer, self._wanted)
        except (AssertionError, Violation) as error:
            return Move(event, violation=str(error) or repr(error))
        messages = [each for each in messages if each.asked or (each.src, each.dst) not in self.scenario.cuts]
        sent = sum({self._bit(each) for each in (*facts(before, node.peer, messages), *messages)})
        change = self.nodes.number(node) - number << PEER_BITS * before.me
        assert len(self.nodes) <= NUMBER, "too many states of a peer: give them more bits"
        touched = {message.dst for message in messages} | ({before.me} if change else set())
        return Move(event, change, sent, tuple(touched))

    def after(self, state: int, move: Move) -> int:
        _, change, sent, touched, violation = move
        if violation:
            raise Violation(violation)
        if change or sent & ~state:
            state = state + change | sent
            for me in touched:
                state -= self._spent_in(me, state & self._own[me])
        return state

    def _spent_in(self, me: int, own: int) -> int:
        return 0 if self._forgets else self.spent(own >> PEER_BITS * me & NUMBER, own >> NET) << NET

    def is_spent(self, node: int, event: int) -> bool:
        """Also check that a spent message really has no effect on this node. Raises `Violation`."""
        message = self.events[event]
        if not isinstance(message, Message) or not is_spent(self.nodes[node], message):
            return False
        move = self._move(node, event)
        asks = any(isinstance(sent.body, Prepare | Accept) for sent in self._in(move.sent & ~self._facts))
        if move.violation or move.change or asks:
            raise Violation(move.violation or f"this should have no effect on p{message.dst} any more: {message}")
        return True

    def check(self, state: int) -> None:
        self._agree(state & self._facts)

    def _agree(self, claimed: int) -> None:
        check_facts(self._in(claimed))

    def describe(self, move: Move) -> str:
        then = "; ".join(map(str, self._in(move.sent & self._facts) + self._in(move.sent & ~self._facts)))
        return f"{self.events[move.event]}{'  =>  ' if then else ''}{then}"

    def outcomes(self) -> set[frozenset[Vote | Decision]]:
        """Return the sets of votes and decisions that occur in the explored states."""
        return {frozenset(self._in(claimed)) for claimed in {state & self._facts for state in self.parents}}
