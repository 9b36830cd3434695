"""Lab 2 in `lab up`: its clusters, and the commands for Paxos."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, Final

import lab2_experiments as experiments

from common.host import CallFailed
from common.protocol import (
    Decided,
    DoneUpTo,
    Forgotten,
    GetApplied,
    Max,
    Min,
    Number,
    Status,
    Submit,
)
from common.protocol import Start as Propose
from common.wire import Request
from labs.layout import ClusterPicture, Launch, Layout, LiveSession, Observed, Observer, TypedCommand, clerks, command
from labs.testing import shown

LAB2: Final = "Paxos"
SHOWN_OPERATIONS: Final = 20
SHOWN_INSTANCES: Final = 12
"""How many of the newest instances are shown."""


class PaxosObserver(Observer):
    """Shows which instances each server knows."""

    def questions(self, role: str) -> Sequence[Request[Any]]:
        return [GetApplied()] if role == "rsm" else [] if role == "clerk" else [Max(), Min()]

    def describe(self, picture: ClusterPicture, observed: Mapping[str, Observed]) -> None:
        for server in picture.servers:
            match observed[server.name].answers:
                case {"GetApplied": said}:
                    server.detail = f"{len(said.operations)} applied"
                case {"Max": Number(highest), "Min": Number(lowest)}:
                    forgotten = f", forgotten before {lowest}" if lowest > 0 else ""
                    server.detail = "no instance yet" if highest < 0 else f"instances to {highest}{forgotten}"
                case {"Min": Number(lowest)}:
                    server.detail = f"forgotten before instance {lowest}"


@command("instances", LAB2, "instances", recorded=False)
async def instances(words: TypedCommand) -> str:
    """Show which instances each server knows.

    A server forgets an instance when all peers are done with it.
    """
    session = words.session
    await session.look()
    lines = []
    for server in session.picture().servers:
        if server.is_clerk or server.group is not None:
            continue
        knows = "instance" in server.detail or "applied" in server.detail
        lines.append(
            f"{server.name}: {server.detail if knows else 'does not report its instances'}"
            + (f", {server.state}" if server.state != "running" else "")
        )
    if session.shape.suite.name == "paxos":
        lines += await _instance_table(session)
    return "\n".join(lines)


async def _instance_table(session: LiveSession) -> list[str]:
    """Show the newest instances with their state at each peer."""
    peers = [name for name in session.servers if session.cluster.running(name) and name not in session.paused]
    highest = max((_seq(session, name) for name in peers), default=-1)

    async def say(name: str, seq: int) -> str:
        try:
            answer = await session.cluster.peek(name, Status(seq), timeout=1.0 * session.cluster.patience)
        except CallFailed:
            return "?"
        match answer:
            case Decided(value):
                return shown(value)
            case Forgotten():
                return "forgotten"
        return "-"

    lines = []
    for seq in range(max(0, highest - SHOWN_INSTANCES + 1), highest + 1):
        told = await asyncio.gather(*(say(name, seq) for name in peers))
        lines.append(f"{seq:4}  " + "  ".join(f"{name} {each}" for name, each in zip(peers, told, strict=True)))
    return lines


def _seq(session: LiveSession, name: str) -> int:
    highest = session.observed(name).answers.get("Max")
    return highest.seq if isinstance(highest, Number) else -1


@command(
    "propose SEQ VALUE at SERVER",
    LAB2,
    "propose 0 blue at px-0",
    in_test="await cluster.call({SERVER!r}, Start({SEQ}, {VALUE!r}))",
)
async def propose(words: TypedCommand) -> str:
    """Let a peer propose a VALUE for instance SEQ. The request is Start(SEQ, VALUE).

    At the same time, propose a different value at another peer. One of the two values wins, and all peers agree on it.
    """
    await words.session.cluster.call(words.server(), Propose(words.number("SEQ"), words["VALUE"]))
    return f"{words['SERVER']} proposes {shown(words['VALUE'])} for instance {words['SEQ']}: see `instances`"


@command("done SEQ at SERVER", LAB2, "done 3 at px-0", in_test="await cluster.call({SERVER!r}, DoneUpTo({SEQ}))")
async def done(words: TypedCommand) -> str:
    """Tell a peer that the application is done with all instances up to SEQ.

    A peer forgets an instance only when it knows that all peers are done with it.
    """
    await words.session.cluster.call(words.server(), DoneUpTo(words.number("SEQ")))
    return f"{words['SERVER']} is done up to {words['SEQ']}"


@command(
    "submit OPERATION at SERVER",
    LAB2,
    "submit one at rsm-0",
    in_test="await cluster.call({SERVER!r}, Submit({OPERATION!r}))",
)
async def submit(words: TypedCommand) -> str:
    """Give a replica an operation, and wait until it has applied it.

    All replicas apply the same operations in the same order. `applied` shows them.
    """
    cluster = words.session.cluster
    place = await cluster.call(words.server(), Submit(words["OPERATION"]), timeout=5.0 * cluster.patience)
    return f"it has place {place.index}"


@command("applied", LAB2, "applied", recorded=False)
async def applied(words: TypedCommand) -> str:
    """Show the operations that each replica has applied.

    One replica may be behind another, but both must apply the operations in the same order.
    """
    cluster = words.session.cluster
    lines = []
    for name in words.session.servers:
        try:
            said = await cluster.peek(name, GetApplied(), timeout=1.0 * cluster.patience)
            lines.append(f"{name}: {' '.join(said.operations[-SHOWN_OPERATIONS:]) or '(nothing)'}")
        except CallFailed:
            lines.append(f"{name}: does not answer")
    return "\n".join(lines)


def paxos(servers: int = 3) -> Layout:
    """Start peers of Paxos."""
    names = [f"px-{number}" for number in range(servers)]
    opening = [Launch("paxos", name, {"peers": names}) for name in names]
    return Layout(opening, [instances, propose, done], experiments.PAXOS, PaxosObserver(), peers=[names])


def paxosrsm(servers: int = 3) -> Layout:
    """Start replicas of the state machine."""
    names = [f"rsm-{number}" for number in range(servers)]
    opening = [Launch("rsm", name, {"peers": names}) for name in names]
    return Layout(opening, [instances, submit, applied], experiments.PAXOSRSM, PaxosObserver(), peers=[names])


def kvpaxos(servers: int = 3) -> Layout:
    """Start the key/value service."""
    names = [f"kv-{number}" for number in range(servers)]
    known = {"servers": names}
    opening = [*(Launch("kvpaxos", name, known) for name in names), *clerks(known)]
    return Layout(opening, [instances], experiments.KVPAXOS, PaxosObserver(), clerk=known, peers=[names], durable=True)


LAYOUTS: Final = {"paxos": paxos, "paxosrsm": paxosrsm, "kvpaxos": kvpaxos}
