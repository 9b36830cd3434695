"""Drive a Paxos core by hand: do what paxos/paxos.py does, but without a host, a clock or retries.

Each function here passes one event to one core, and returns the messages that the core then sends. The tests decide
what happens to these messages. `explore.py` tries every order, and `world.py` uses the order that a test chooses.
"""

from collections.abc import Iterable
from typing import NamedTuple

from lab2_kvpaxos.paxos.core import DECIDED, NO_BALLOT, UNTOLD, Peer, owner
from lab2_kvpaxos.paxos.messages import (
    Abstained,
    Accept,
    Accepted,
    Decide,
    Learn,
    Learned,
    News,
    Noted,
    Prepare,
    Promise,
    Rejected,
)

MAX_NEWS = 1000

Question = Prepare | Accept | Decide | Learn
Answer = Promise | Accepted | Rejected | Abstained | Noted | Learned


class Message(NamedTuple):
    """A request, or a reply with its request in `asked`. `life` counts the restarts of the peer that asked."""

    src: int
    dst: int
    body: Question | Answer
    asked: Question | None = None
    life: int = 0

    def __str__(self) -> str:
        return f"p{self.src} -> p{self.dst}  {describe(self.body, self.asked)}"


# --- what a core sends -----------------------------------------------------------------------------------------------


def others(peer: Peer) -> list[int]:
    """Return all peers except this one."""
    return [other for other in range(peer.size) if other != peer.me]


def start(peer: Peer, seq: int, value: bytes) -> list[Message]:
    """Propose a value for the application."""
    accept = peer.start(seq, value)
    return [] if accept is None else proposals(peer, [accept])


def campaign(peer: Peer) -> list[Message]:
    """Begin phase 1."""
    prepare = peer.campaign()
    accepts = proposals(peer, peer.due())  # none, unless a single peer is a majority
    return [Message(peer.me, other, prepare, life=peer.lives) for other in others(peer)] + accepts


def proposals(peer: Peer, accepts: Iterable[Accept]) -> list[Message]:
    """Return the proposals for the peers that are asked first. The proposals also report earlier decisions."""
    return [
        Message(peer.me, other, with_news(peer, other, accept), life=peer.lives)
        for accept in accepts
        for other in peer.ask(accept.seq)
    ]


def to_the_others(peer: Peer) -> list[Message]:
    """Return this peer's active proposals, as messages to the peers that it has not asked yet."""
    return [
        Message(peer.me, other, with_news(peer, other, accept), life=peer.lives)
        for accept in standing(peer)
        for other in peer.ask_the_others(accept.seq)
    ]


def with_news(peer: Peer, other: int, accept: Accept) -> Accept:
    """Return the proposal for another peer, with the decisions that the other peer has not received yet."""
    return Accept(accept.ballot, accept.seq, accept.value, peer.take_news(other, MAX_NEWS), peer.done)


def standing(peer: Peer) -> list[Accept]:
    """Return the proposals that are not decided yet. The real server sends them until they are answered."""
    return [Accept(peer.ballot, seq, value, [], peer.done) for seq, value in peer.values.items()]


def tell(peer: Peer) -> list[Message]:
    """Return messages with decisions that the other peers have not received yet, and with values that they need."""
    return [
        Message(
            peer.me,
            other,
            Decide(peer.take_news(other, MAX_NEWS), peer.take_owed(other, MAX_NEWS), peer.done),
            None,
            peer.lives,
        )
        for other in others(peer)
        if peer.news[other] or peer.owed[other]
    ]


def failed(peer: Peer, question: Message) -> None:
    """Tell this peer that a request got no reply. The peer will send the same decisions and values again later."""
    if isinstance(question.body, Accept | Decide):
        peer.give_back(question.dst, question.body.news)
    if isinstance(question.body, Decide):
        peer.owe(question.dst, (seq for seq, _ in question.body.values))


# --- what a core hears -----------------------------------------------------------------------------------------------


def deliver(peer: Peer, message: Message) -> list[Message]:
    """Deliver a message to this peer. Return the messages that it sends at once, such as its reply."""
    peer.merge_done(message.body.done)
    if message.asked is not None:
        return _answered(peer, message)
    assert isinstance(message.body, Question)
    return [Message(peer.me, message.src, _answer(peer, message.body), message.body, message.life)]


def _answer(peer: Peer, asked: Question) -> Answer:
    match asked:
        case Prepare():
            return peer.prepare(asked.ballot, asked.first, asked.wanted)
        case Accept():
            missing = peer.note(asked.news)
            reply = peer.accept(asked.ballot, asked.seq, asked.value)
            return Accepted(missing, peer.done) if isinstance(reply, Accepted) else reply
        case Decide():
            for seq, value in asked.values:
                peer.learn(seq, value)
            return Noted(peer.note(asked.news), peer.done)
        case Learn():
            return peer.decided_from(asked.first)


def _answered(peer: Peer, message: Message) -> list[Message]:
    reply, asked = message.body, message.asked
    if isinstance(reply, Accepted | Noted):
        peer.owe(message.src, reply.missing)
    elif isinstance(asked, Accept):
        peer.give_back(message.src, asked.news)
    if isinstance(reply, Rejected):
        peer.saw(reply.promised)
    if isinstance(reply, Learned):
        peer.learn_values(reply.values)
        peer.highest = max(peer.highest, reply.highest)
    if isinstance(reply, Accepted) and isinstance(asked, Accept):
        peer.vote_from(message.src, asked.ballot, asked.seq)
    if isinstance(reply, Promise) and isinstance(asked, Prepare):
        peer.promise_from(message.src, asked.ballot, reply)
        return proposals(peer, peer.due())
    return []


# --- in words --------------------------------------------------------------------------------------------------------


def show_ballot(ballot: int) -> str:
    """Return a ballot as text: `2.p1` is peer 1's ballot in round 2. Each restart of the peer adds an apostrophe."""
    if ballot == NO_BALLOT:
        return "none"
    if ballot == DECIDED:
        return "decided"
    return f"{ballot >> 24}.p{owner(ballot)}{chr(39) * (ballot >> 8 & 0xFFFF)}"


def show_value(value: bytes) -> str:
    """Return a value as it is written in a situation."""
    return f'"{value.decode()}"'


def show_accepted(accepted: Iterable[tuple[int, int, bytes]]) -> str:
    """Describe accepted values: instance, value and ballot."""
    return ", ".join(
        f"{seq} untold"
        if ballot == UNTOLD
        else f"{seq} = {show_value(value)} {'decided' if ballot == DECIDED else f'by {show_ballot(ballot)}'}"
        for seq, ballot, value in accepted
    )


def show_news(news: News) -> str:
    """Describe reported decisions: instance and ballot."""
    return ", ".join(f"{seq} by {show_ballot(ballot)}" for seq, ballot in news)


def show_decided(values: Iterable[tuple[int, bytes]]) -> str:
    """Describe decided instances and their values."""
    return ", ".join(f"{seq} = {show_value(value)}" for seq, value in values)


def describe(body: Question | Answer, asked: Question | None = None) -> str:
    """Describe a message in one line."""
    match body:
        case Prepare():
            wanted = f", wants {', '.join(map(str, body.wanted))}" if body.wanted else ""
            return f"Prepare {show_ballot(body.ballot)} from {body.first}{wanted}"
        case Promise():
            assert isinstance(asked, Prepare)
            return f"Promise {show_ballot(asked.ballot)}: {show_accepted(body.accepted) or 'nothing'}"
        case Rejected():
            return f"Rejected, promised {show_ballot(body.promised)}"
        case Abstained():
            return "Abstained"
        case Accept():
            news = f"; decided: {show_news(body.news)}" if body.news else ""
            return f"Accept {show_ballot(body.ballot)} {body.seq} = {show_value(body.value)}{news}"
        case Accepted():
            assert isinstance(asked, Accept)
            return f"Accepted {show_ballot(asked.ballot)} {asked.seq}{_show_missing(body.missing)}"
        case Decide():
            parts = [show_news(body.news), show_decided(body.values)]
            return f"Decide {', '.join(part for part in parts if part)}"
        case Noted():
            return f"Noted{_show_missing(body.missing)}"
        case Learn():
            return f"Learn from {body.first}"
        case Learned():
            return f"Learned {show_decided(body.values) or 'nothing'}, highest {body.highest}"


def _show_missing(missing: list[int]) -> str:
    return f", missing {', '.join(map(str, missing))}" if missing else ""
