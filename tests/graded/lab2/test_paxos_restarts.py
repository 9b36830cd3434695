"""Paxos peers that have restarted, and so have lost their memory. The second restart is as dangerous as the first."""

from paxos_ballots import BALLOT_WITHIN, ballot, isolated_peers
from paxos_helpers import A_WHILE, Peers

from labs.testing import Cluster, Faults, catches, graded

SUITE = "paxos"


async def restart(peers: Peers, number: int, times: int) -> None:
    """Restart a peer several times in a row."""
    for _ in range(times):
        await peers.restart(number)


@graded(part="A+", points=0.5, within=60.0, rules="B6", symptom="wrong")
async def test_peer_that_lost_its_memory(cluster: Cluster) -> None:
    """A peer that lost its memory does not vote.

    px-0 and px-2 decide while px-1 is cut off. Then px-2 restarts without memory, and px-0 is cut off. First px-1
    proposes, then px-2. Five more peers, py-0 to py-4, do the same: py-3 restarts twice, and py-4 three times.
    """

    async def play(peers: Peers, unaware: str, restarting: str) -> None:
        peers.part(f"0{restarting}", unaware)
        await peers.propose(0, 0, "old")
        await peers.until_decided(0, count=1 + len(restarting))
        for number in restarting:
            await restart(peers, int(number), times=int(number) - 1)
        peers.part(unaware + restarting, "0")
        for number in unaware[0], restarting[0]:
            await peers.propose(int(number), 0, f"new by {peers.names[int(number)]}")
            await cluster.sleep(A_WHILE)
            await peers.knowing(0)
        cluster.partition(peers.names)
        await peers.until_decided(0, among=peers.names[:2])

    three, five = await Peers.start(cluster, 3), await Peers.start(cluster, 5, prefix="py")
    with catches(
        wrong="a peer that votes after a restart; a proposer that needs fewer votes when peers have restarted."
    ):
        await cluster.gather(play(three, "1", "2"), play(five, "12", "34"))


@graded(part="A+", points=1, within=60.0, rules="A1 B6", symptom="wrong")
async def test_number_of_a_former_life(cluster: Cluster) -> None:
    """A peer that restarted never uses a ballot again.

    px-1 accepts a value that px-0 proposes. Then px-0 restarts and proposes another value, which px-2, px-3 and px-4
    accept. In a second group, py-0 proposes the first value in two lives, and the other one in its third.
    """

    async def play(peers: Peers, restarts: int) -> None:
        for promises in ("12", "123")[:restarts]:  # after a restart, the proposer lacks its own promise
            await ballot(peers, 0, 0, "old", promises, votes="1")
            await peers.restart(0)
        await ballot(peers, 0, 0, "new", promises="234", votes="234")
        await cluster.kill(peers.names[0])
        peers.part("123", "4")
        await peers.propose(1, 0, "last")
        await peers.until_decided(0, among=[peers.names[1]])

    first, second = await isolated_peers(cluster), await isolated_peers(cluster, "py")
    with catches(wrong="a restarted peer that uses a ballot again, for another value."):
        await cluster.gather(play(first, restarts=1), play(second, restarts=2))


@graded(part="A+", points=0.5, within=60.0, rules="B6", symptom="wrong")
async def test_promise_of_a_former_life(cluster: Cluster) -> None:
    """A peer that restarted accepts nothing, because it has forgotten its promises.

    px-0 lacks one vote, and its Accept to px-2 is late. Meanwhile px-2, px-3 and px-4 decide another value. Then px-2
    restarts, and the Accept arrives. In a second group, py-2 votes for a decision, restarts, and gets the Prepare of a
    peer that has missed it. The groups qx and qy do the same with two restarts. Catches: a restarted peer that still
    answers a Prepare or an Accept with a vote.
    """
    px, py, qx, qy = [await isolated_peers(cluster, prefix) for prefix in ("px", "py", "qx", "qy")]
    await cluster.gather(
        accept_after_restart(px, restarts=1),
        prepare_after_restart(py, restarts=1),
        accept_after_restart(qx, restarts=2),
        prepare_after_restart(qy, restarts=2),
    )


async def prepare_after_restart(peers: Peers, restarts: int) -> None:
    """Let peer 4 ask a majority for promises, in which only the restarted peer 2 has voted for the decided value."""
    await ballot(peers, 0, 0, "old", promises="12", votes="12")
    await restart(peers, 2, restarts)
    await ballot(peers, 4, 0, "new", promises="23", votes="13")


async def accept_after_restart(peers: Peers, restarts: int) -> None:
    """Let peer 2 restart, and then get an Accept that it had promised to refuse."""
    accepts = await ballot(peers, 0, 0, "old", promises="12", votes="1", late="2")
    await ballot(peers, 4, 0, "new", promises="23", votes="23")
    await restart(peers, 2, restarts)
    peers.part("012", "3", "4")
    for accept in accepts:
        accept.release()
    await peers.cluster.sleep(BALLOT_WITHIN)
    await peers.knowing(0)
    peers.part("01234")
    await peers.until_decided(0, among=[peers.names[0], peers.names[4]])


@graded(part="A+", points=0.25, within=90.0, rules="B6 A8", symptom="hang")
async def test_restarted_peer_replies_first(cluster: Cluster) -> None:
    """A peer that restarted does not stop the others, even if it always replies first.

    px-0 of five restarts, and px-4 proposes. Then px-4 restarts, too, and px-1 proposes. Requests to the restarted
    peers arrive at once, and all others after 0.2 s.
    """
    peers = await Peers.start(cluster, 5)
    for name in peers.names:
        cluster.tap(name, Faults(delay=0.2))
    with catches(hang="a proposer that ends a phase at any refusal, even if it reports no higher ballot."):
        for seq, (restarted, proposer) in enumerate([(0, 4), (4, 1)]):
            await peers.restart(restarted)
            cluster.untap(peers.names[restarted])
            await peers.propose(proposer, seq, f"{seq}")
            await peers.until_decided(seq, among=[peers.names[proposer]])
