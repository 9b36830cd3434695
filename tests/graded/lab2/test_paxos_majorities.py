"""A decided value is known to a majority of the peers. The scenarios are in majority_scenarios.py."""

from typing import Final

from paxos_ballots import announced_ballot, arrive_late, ballot, isolated_peers, reaching
from paxos_helpers import Peers

from labs.testing import Cluster, graded

SUITE = "paxos"
SILENCE: Final = 3.0
"""Seconds for which the requests of one phase get no reply. This is longer than the usual timeouts."""


@graded(part="A+", points=0.5, within=90.0, rules="A3 A8", essential=True)
async def test_decision_survives(cluster: Cluster) -> None:
    """A decision survives the loss of any one peer.

    Each of three peers in turn gets a value decided, and is cut off a moment later. Another peer proposes a different
    value in the same instance, and then gets a new instance decided. Looks for: decisions that only one peer knows; one
    peer that decides for all.
    """
    peers = await Peers.start(cluster, 3)
    for number, name in enumerate(peers.names):
        seq, other = number, (number + 1) % 3
        await peers.propose(number, seq, "first")
        await peers.until_decided(seq, among=[name])
        await cluster.sleep(0.2)  # late copies are a smaller mistake, which other tests look for
        await cluster.cut_off(name, peers.names)
        await peers.propose(other, seq, "second")
        await peers.expect_decided(seq, "first", among=[peers.names[other]])
        await peers.propose(other, 3 + seq, f"without {name}")
        await peers.until_decided(3 + seq, among=[peers.names[other]])
        await cluster.reconnect(name, peers.names)


@graded(part="A+", points=1, within=90.0, rules="A3 A8", symptom="wrong")
async def test_proposer_is_cut_off(cluster: Cluster) -> None:
    """A decision holds although its proposer could not announce it.

    A proposer is cut off as soon as it reports a decision. Another peer proposes in the same instance. The first one
    can decide nothing more until it is back. Looks for: a value that is reported as decided before a majority has
    stored it; a proposer that skips phase 1, or ignores the values in the promises.
    """
    peers = await Peers.start(cluster, 3)
    await peers.scenarios().leader_is_cut_off()


@graded(part="A+", points=1, within=90.0, rules="A3", symptom="wrong")
async def test_minority_missed_a_decision(cluster: Cluster) -> None:
    """Older proposals of a minority do not replace a decision.

    Two of five peers propose while they are cut off, and the other three decide. Then the two return, and the proposer
    that won is cut off before it can announce the decision. Catches: a proposer that keeps its own value, or adopts the
    most common one instead of the one with the highest ballot.
    """
    peers = await Peers.start(cluster, 5)
    await peers.scenarios().minority_missed_a_change()


@graded(part="A+", points=1, within=90.0, rules="A8", symptom="wrong")
async def test_silence_is_no_vote(cluster: Cluster) -> None:
    """A peer that does not reply has not voted.

    All three peers propose while all messages between them are held back for half a second. None may report a decision
    before the messages arrive. In two more groups, the requests of one phase hang for three seconds: the Prepares of
    py-2, and the Accepts of pz-0. The other two peers decide another value. Catches: a proposer that counts a timeout
    as a promise or as a vote, or does not wait for the votes.
    """
    peers = await Peers.start(cluster, 3)
    second, third = await isolated_peers(cluster, "py", 3), await isolated_peers(cluster, "pz", 3)
    await cluster.gather(peers.scenarios().silence(), prepares_hang(second), accepts_hang(third))


async def prepares_hang(peers: Peers) -> None:
    """Let peer 2 propose in a decided instance. Only its Accepts arrive, if it sends any."""
    await ballot(peers, 0, 0, "old", promises="1", votes="1")
    with reaching(peers, 2, votes="1", silent=True):
        await peers.propose(2, 0, "without promises")
        await peers.cluster.sleep(SILENCE)
    await peers.knowing(0)


async def accepts_hang(peers: Peers) -> None:
    """Let peer 0 propose, while only its Prepares arrive. Then the others decide without it."""
    with reaching(peers, 0, promises="12", silent=True):
        await peers.propose(0, 0, "without votes")
        await peers.cluster.sleep(SILENCE)
    await peers.knowing(0)
    peers.part("0", "12")
    await peers.propose(1, 0, "new")
    await peers.until_decided(0, among=[peers.names[1]])


@graded(part="A+", points=1, within=90.0, rules="A2", symptom="wrong")
async def test_late_accepts(cluster: Cluster) -> None:
    """Late Accepts of an old proposer do not replace a decision.

    The Accepts of one proposer are held back. A second proposer decides the same instance, and is cut off before it can
    announce that. Then the old Accepts arrive. In a second group, only py-0 accepts its own value. Three other peers
    decide, and py-0 and py-1 get only the announcement. Then the Accept of py-0 reaches py-1. Looks for: an acceptor
    that accepts a lower ballot than it has promised; a peer that does not keep the decision apart from its accepted
    value.
    """
    peers = await Peers.start(cluster, 3)
    await peers.scenarios().old_leader()

    peers = await isolated_peers(cluster, "py")
    accepts = await ballot(peers, 0, 0, "old", promises="12", late="1")
    await announced_ballot(peers, 4, 0, "new", voters="23", learners="01")
    await peers.knowing(0)
    await arrive_late(cluster, accepts)
    await peers.knowing(0)


@graded(part="A+", points=1, within=90.0, rules="A1 A2", symptom="wrong")
async def test_rivals(cluster: Cluster) -> None:
    """Of two proposers that cannot reach each other, only one wins.

    The requests of px-0 and px-1 reach px-2 in turns. Both hear that nothing was accepted yet, and then both ask for
    its vote. Catches: an acceptor that does not keep its promise; two proposers with the same ballot.
    """
    peers = await Peers.start(cluster, 3)
    await peers.scenarios().rivals()
