"""Paxos decides soon, although peers hang, messages are slow, or proposers outbid each other."""

from collections.abc import Sequence
from itertools import islice
from typing import Final

from paxos_ballots import isolated_peers
from paxos_helpers import A_WHILE, SENT_WITHIN, Peers, sent

from labs.testing import Cluster, Faults, about, catches, graded

SUITE = "paxos"
QUICK: Final = 0.3
"""Seconds that an agreement may take if a majority replies at once (rule A13)."""


@graded(part="A+", points=0.25, within=120.0, rules="A5", symptom="hang")
async def test_duel(cluster: Cluster) -> None:
    """Proposers do not outbid each other forever.

    All three peers propose in twelve instances at the same moment. Each request takes 0.1 s, unless the course has no
    rule about pauses.
    """
    peers = await Peers.start(cluster, 3)
    if cluster.has_rule("A15"):
        for name in peers.names:
            cluster.tap(name, Faults(delay=0.1))
    instances = range(12)
    for seq in instances:
        await cluster.gather(*(peers.propose(number, seq, peers.value(number, seq)) for number in range(3)))
    with catches(hang="refused proposers that try again before another one can finish both phases."):
        await cluster.gather(*(peers.until_decided(seq, count=1) for seq in instances))


@graded(part="A+", points=0.5, within=120.0, rules="A8 A13")
async def test_hanging_minority(cluster: Cluster) -> None:
    """Two peers that hang do not slow down the other three.

    px-3 and px-4 are paused (SIGSTOP), so calls to them do not fail, but get no reply. Later, messages to px-1 and px-2
    take half a second, and then those to px-3 and px-4. In a new group, two peers hang and a third refuses the first
    ballot. The proposer must decide within 0.3 s, or else about as quickly as when the two cannot be reached.
    """
    peers = await Peers.start(cluster, 5)
    numbers = iter(range(100))

    async def check(what: str, proposers: int, among: Sequence[str], most: float) -> None:
        """Check how long half of nine agreements take. `proposers` peers propose in turns."""
        most *= cluster.patience
        too_long: list[float] = []
        for seq in islice(numbers, 9):
            began = cluster.now()
            await peers.propose(seq % proposers, seq, f"{seq}")
            await peers.until_decided(seq, among, timed=True)
            if (seconds := cluster.now() - began) > 1.1 * most:
                too_long.append(seconds)
            if len(too_long) == 5:
                with about(instance=seq, servers=among):
                    raise AssertionError(
                        f"half of the agreements took {min(too_long):.2f} s or more while {what}, "
                        f"expected {most:g} s at most: the other three of five are a majority"
                    )

    for name in peers.names[3:]:
        cluster.pause(name)
    with catches(
        hang="a proposer that calls one peer after the other, or waits until all peers have replied; a proposer that "
        "always waits for the same two peers."
    ):
        await check("px-3 and px-4 hung", 3, peers.names[:3], A_WHILE)
        for name in peers.names[3:]:
            cluster.resume(name)
        for slow in (["px-1", "px-2"], ["px-3", "px-4"]):
            for name in slow:
                cluster.tap(name, Faults(delay=0.45))
            await check(f"messages to {' and '.join(slow)} took 0.45 s", 1, ["px-0"], QUICK)
            for name in slow:
                cluster.untap(name)
    with catches("a proposer that has been refused, but waits for the other replies before it tries again."):
        await check_refused_proposer(cluster)


async def check_refused_proposer(cluster: Cluster) -> None:
    """Check that a refused proposer does not wait for two peers that hang.

    Its pause before the next ballot is random, and may be long. So it gets five tries, and is then compared with
    proposers whose calls to these two peers fail at once.
    """
    hanging = []
    for letter in "abcde":
        hanging.append(await time_refused_proposer(cluster, f"p{letter}", hang=True))
        if hanging[-1] <= QUICK * cluster.patience:
            return
    failing = [await time_refused_proposer(cluster, f"q{letter}", hang=False) for letter in "abcde"]
    if min(hanging) > max(failing) + QUICK / 2 * cluster.patience:
        with about(servers=["pa-2"], instance=0, rules="A13"):
            raise AssertionError(
                f"pa-2 took {hanging[0]:.2f} s to decide while pa-0 and pa-4 hung, and pa-3 had promised a rival's "
                f"ballot. Four more groups took {min(hanging):.2f} s or more. When the calls to these two peers failed "
                f"at once, five groups took {max(failing):.2f} s at most"
            )


async def time_refused_proposer(cluster: Cluster, prefix: str, hang: bool) -> float:
    """Return how many seconds peer 2 of a new group needs to decide with the peers 1 and 3.

    Its first request to peer 3 is overtaken by those of both other peers. One of them probably has a higher ballot,
    however a solution orders its peers. They then stay silent if `hang` is true, and otherwise cannot be reached.
    """
    peers = await isolated_peers(cluster, prefix)
    proposer, refuser = peers.names[2:4]
    peers.part("123")
    cluster.hold(proposer, refuser)
    for rival in peers.names[::4] if hang else ():
        cluster.hold(proposer, rival)
        cluster.join(proposer, rival)

    async def overtake(number: int) -> None:
        rival = peers.names[number]
        reply = cluster.trap(rival, refuser, replies=True, holds=False)
        cluster.join(rival, refuser)
        await peers.propose(number, 0, "rival")
        await reply.next(SENT_WITHIN)
        cluster.cut(rival, refuser)

    began = cluster.now()
    await peers.propose(2, 0, "refused at first")
    await sent(cluster, proposer, refuser)
    await cluster.gather(overtake(0), overtake(4))
    cluster.release(proposer, refuser)
    await peers.until_decided(0, [proposer], timed=True)
    seconds = cluster.now() - began
    await cluster.gather(*map(cluster.kill, peers.names))
    return seconds
