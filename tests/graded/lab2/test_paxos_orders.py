"""Paxos with messages in an unfortunate order.

Each test arranges its order with traps and held links, and waits for the messages themselves. So it means the same on
a busy machine. A correct solution need not send a message that a test expects, and the test then goes on without it.
"""

import math
from contextlib import suppress
from typing import Final, NamedTuple

from majority_scenarios import deliver_round
from paxos_ballots import BALLOT_WITHIN, arrive_late, ballot, isolated_peers
from paxos_helpers import READ_WITHIN, SENT_WITHIN, Peers, hand_over, part, sent

from labs.testing import Cluster, NotInTime, catches, graded

SUITE = "paxos"


async def agree_at_last(peers: Peers, seq: int) -> None:
    """Note which values the peers have reported so far. Then connect them, and let all of them propose."""
    await peers.knowing(seq)
    peers.part("01234")
    await peers.propose_everywhere(seq, "last")
    await peers.until_decided(seq)


@graded(part="A+", points=1, within=60.0, rules="A8", symptom="wrong")
async def test_minority_of_promises(cluster: Cluster) -> None:
    """A minority of promises is not enough.

    px-0 has decided with the votes of px-1 and px-2, but has not told them yet. The Prepare of px-4 reaches only px-3,
    so px-4 gets two promises: from px-3 and from itself. Then px-4 can reach px-1 and px-2 again.
    """
    peers = await isolated_peers(cluster)
    await ballot(peers, 0, 0, "old", promises="12", votes="12")
    with catches(wrong="a proposer that continues with two of five promises."):
        await ballot(peers, 4, 0, "new", promises="3", votes="123")
        peers.part("0", "1234")
        await peers.until_decided(0, among=peers.names[1:])
        await agree_at_last(peers, 0)


async def two_accepted_values(peers: Peers, old: int, witness: int) -> None:
    """Let peer 4 hear of two accepted values in instance 0, first from the peer with the lower number.

    Peer `old` alone has accepted its own value. Peer `witness` has voted for the value that peer 2 got decided later.
    """
    cluster, others = peers.cluster, "013".replace(f"{old}", "")
    first, last = (peers.names[number] for number in sorted((old, witness)))
    await ballot(peers, old, 0, "old", promises="01234")
    await ballot(peers, 2, 0, "", promises=others, votes=others)
    promise = cluster.trap(peers.names[4], first, replies=True, holds=False)
    later = cluster.trap(peers.names[4], last, count=math.inf)
    for name in first, last:
        cluster.join(peers.names[4], name)
    await peers.propose(4, 0, "newest")
    await promise.next(SENT_WITHIN)
    await cluster.sleep(READ_WITHIN)
    later.release()
    # Peer 4 need not succeed yet. It needs the vote of peer `old`, which is cut off and keeps raising its own ballot.
    with suppress(NotInTime):
        await peers.until_decided(0, among=peers.names[4:], within=2 * BALLOT_WITHIN)
    await agree_at_last(peers, 0)


@graded(part="A+", points=1, within=90.0, rules="A3", symptom="wrong")
async def test_highest_accepted_value_wins(cluster: Cluster) -> None:
    """Of several accepted values, the one with the highest ballot is proposed again.

    px-0 is cut off after it has sent its Prepare, so that only px-0 itself accepts its value. Then px-1, px-2 and px-3
    decide the empty string. After that, px-1 and px-2 are cut off. So px-4 learns about the older value from px-0, and
    then about the newer one from px-3. A second group, py-0 to py-4, does the same in the opposite order: py-0 reports
    the newer value, and then py-1 the older one. In instance 1, two peers have an older value, and only one has the
    newer one that was decided.
    """
    peers, mirrored = await isolated_peers(cluster), await isolated_peers(cluster, "py")
    with catches(
        wrong="a proposer that does not adopt the accepted value with the highest ballot, or takes the empty string "
        "for no value."
    ):
        await cluster.gather(two_accepted_values(peers, 0, 3), two_accepted_values(mirrored, 1, 0))

    peers.part(*"01234")
    await ballot(peers, 0, 1, "old", promises="12", votes="1")
    peers.part("0", "1", "234")
    await peers.propose(2, 1, "new")
    await peers.until_decided(1, among=["px-2"])
    peers.part("014", "2", "3")
    await peers.propose(0, 1, "newest")
    await peers.until_decided(1, among=["px-0"])


class Ballot(NamedTuple):
    """A proposer, and the other peers that its Prepare and its Accept reach. See `ballot`."""

    proposer: int
    promises: str
    votes: str


BALLOTS_IN_A_ROW: Final = {
    # Peer 1 accepts the first value twice, and must report the third ballot, which has decided it.
    "px": ([Ballot(0, "12", "1"), Ballot(3, "24", ""), Ballot(4, "12", "12")], "013"),
    # Peer 4 has accepted the second value when the third ballot decides the first. It must replace both.
    "py": ([Ballot(0, "12", "1"), Ballot(3, "24", "4"), Ballot(2, "01", "14")], "034"),
    # A majority accepts the first value, but under different ballots. It is not decided, and the second value can win.
    "pz": ([Ballot(0, "12", "1"), Ballot(3, "24", ""), Ballot(4, "12", ""), Ballot(1, "04", "")], "023"),
}
"""For each group of peers: its ballots, and the majority that finishes the instance."""


@graded(part="A+", points=1, within=90.0, rules="A2 A3", symptom="wrong")
async def test_ballots_in_a_row(cluster: Cluster) -> None:
    """Three ballots in a row that each reach only some peers decide at most one value.

    The first ballot leaves one value at two of five peers, and the second leaves another value at others. The third
    proposes the first value again. Then a majority without the last proposer finishes the instance. Three groups of
    peers each play such an order. Catches: an acceptor that pairs a value with the wrong ballot; a value that counts as
    decided with votes from different ballots.
    """

    async def play(peers: Peers, ballots: list[Ballot], majority: str) -> None:
        for number, promises, votes in ballots:
            await ballot(peers, number, 0, f"by {peers.names[number]}", promises, votes)
        peers.part(majority)
        last = [peers.names[int(number)] for number in majority]
        for number in map(int, majority):
            await peers.propose(number, 0, "last")
        await peers.until_decided(0, among=last, count=1)

    groups = {prefix: await isolated_peers(cluster, prefix) for prefix in BALLOTS_IN_A_ROW}
    await cluster.gather(*(play(peers, *BALLOTS_IN_A_ROW[prefix]) for prefix, peers in groups.items()))


@graded(part="A+", points=1, within=90.0, rules="A2", symptom="wrong")
async def test_accepting_is_promising(cluster: Cluster) -> None:
    """A peer that accepted a ballot accepts no lower one after that.

    The Accept from px-0 to px-1 takes a long time. Meanwhile px-4 gets promises from px-2 and px-3, and then decides
    with the votes of px-1 and px-3. px-1 has never received a Prepare from px-4. Then the old Accept reaches px-1.
    """
    peers = await isolated_peers(cluster)
    late = await ballot(peers, 0, 0, "old", promises="1234", late="1")
    await ballot(peers, 4, 0, "new", promises="23", votes="13")
    await arrive_late(cluster, late)
    peers.part("012", "3", "4")
    with catches(
        wrong="an acceptor that remembers the ballots of Prepares but not of Accepts, so that an older value replaces"
        " the decided one."
    ):
        await peers.propose(2, 0, "newest")
        await peers.until_decided(0, among=["px-2"])
        await agree_at_last(peers, 0)


@graded(part="A+", points=1, within=60.0, rules="A8", symptom="wrong")
async def test_late_promise(cluster: Cluster) -> None:
    """A late promise counts neither for a later ballot nor as a vote.

    px-3 refuses the first ballot of px-0, so px-0 sends a Prepare with a higher ballot. Then the first Prepare arrives
    at px-1, which promises the lower ballot. Later px-4 decides with the votes of px-1 and px-2, which have not
    received the higher ballot. In a second group, two promises reach py-0 while it waits for votes, and all its Accepts
    are lost.
    """
    peers = await Peers.start(cluster, 5)
    for src, dst in ((0, 1), (4, 1), (4, 2)):
        cluster.hold(f"px-{src}", f"px-{dst}")
    for src, dst in ((0, 2), (0, 4), (4, 0)):
        cluster.cut(f"px-{src}", f"px-{dst}")
    peers.mute(1, 2, 3)
    promised = cluster.trap("px-4", "px-3", replies=True, holds=False)
    answered = cluster.trap("px-0", "px-3", replies=True, count=2, holds=False)
    await peers.propose(4, 0, "new")
    await sent(cluster, "px-4", "px-1")
    await promised.next(SENT_WITHIN)
    await peers.propose(0, 0, "old")
    await sent(cluster, "px-0", "px-1", count=2)
    for _ in "refusal of the first ballot", "promise for the second":
        await answered.next(SENT_WITHIN)
    await hand_over(cluster, "px-0", "px-1")
    cluster.cut("px-4", "px-3")
    # The announcement of px-4 stays held. Otherwise px-1 could answer the Accept of px-0 with the decision.
    end = cluster.now() + SENT_WITHIN * cluster.patience
    with catches(wrong="a proposer that counts promises for other ballots than the current one."):
        while not await peers.knowing(0, ["px-4"]) and cluster.now() < end:
            await deliver_round(cluster, "px-4", ["px-1", "px-2"])
            await cluster.sleep(READ_WITHIN)
        cluster.release("px-0", "px-1")
        with suppress(NotInTime):
            await peers.until_decided(0, among=["px-0"], within=SENT_WITHIN)
        for name in ("px-1", "px-2"):
            cluster.release("px-4", name)
        part(cluster, "01234")
        await peers.until_decided(0)
    with catches(wrong="a proposer that counts replies to its Prepare as votes for its Accept."):
        await promises_during_phase_2(await isolated_peers(cluster, "py"))


async def promises_during_phase_2(peers: Peers) -> None:
    """Let the Prepare of peer 0 reach two peers at once, and two only in phase 2. Then these four decide without it."""
    cluster, (proposer, *others) = peers.cluster, peers.names
    for name in others:
        cluster.hold(proposer, name)
        cluster.join(proposer, name)
    await peers.propose(0, 0, "old")
    await hand_over(cluster, proposer, *others[:2])
    await sent(cluster, proposer, others[0])  # Accept
    await hand_over(cluster, proposer, *others[2:])
    await peers.knowing(0)
    await cluster.kill(proposer)
    peers.part("1234")
    await peers.propose(4, 0, "new")
    await peers.until_decided(0, count=1)


@graded(part="A+", points=1, within=60.0, rules="A8", symptom="wrong")
async def test_late_vote(cluster: Cluster) -> None:
    """A late vote for an earlier proposal does not count for a later one.

    px-0 sends px-1 an Accept for "old", which is delayed. Meanwhile px-3 proposes "new" with a higher ballot, but only
    px-3 itself accepts it. Then px-0 learns about "new" and proposes it again. Only px-0 and px-3 accept this proposal.
    Then px-1 accepts "old".
    """
    peers = await Peers.start(cluster, 5)
    for src, dst in ((0, 1), (0, 2), (0, 3), (3, 2), (3, 4)):
        cluster.hold(f"px-{src}", f"px-{dst}")
    for src, dst in ((0, 4), (3, 0), (3, 1)):
        cluster.cut(f"px-{src}", f"px-{dst}")
    peers.mute(1, 2, 4)
    await peers.propose(0, 0, "old")
    await hand_over(cluster, "px-0", "px-1", "px-2")  # Prepare
    await sent(cluster, "px-0", "px-2")  # Accept
    await peers.propose(3, 0, "new")
    await hand_over(cluster, "px-3", "px-2", "px-4")  # Prepare
    await sent(cluster, "px-3", "px-2")  # Accept
    await hand_over(cluster, "px-0", "px-2")  # Accept: px-2 has promised the ballot of px-3, and refuses
    await hand_over(cluster, "px-0", "px-2")  # Prepare with a higher ballot
    replies = cluster.trap("px-0", "px-3", replies=True, count=math.inf, holds=False)
    for request in cluster.held("px-0", "px-3")[:-1]:  # a refusal of the first ballot could end the second one
        cluster.drop("px-0", "px-3", request.number)
    waiting = len(cluster.held("px-0", "px-3"))
    cluster.release("px-0", "px-3")  # px-3 reports "new", and accepts it again
    for _ in range(waiting + 1):
        await replies.next(SENT_WITHIN)
    await hand_over(cluster, "px-0", "px-1")  # the delayed Accept for "old"
    with catches(wrong="a proposer that counts votes for other ballots than the current one."):
        await peers.knowing(0)
        for name in ("px-0", "px-3"):
            await cluster.kill(name)
        peers.part("124")
        await peers.propose(4, 0, "last")
        await peers.until_decided(0)
