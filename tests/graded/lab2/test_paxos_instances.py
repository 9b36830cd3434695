"""Which instances a Paxos peer counts in Max(), which ones it frees, and how it answers for those."""

import math
from typing import Final

from paxos_ballots import announced_ballot, arrive_late, ballot, isolated_peers, reaching
from paxos_helpers import A_WHILE, MEGABYTE, READ_WITHIN, SENT_WITHIN, Peers, leak_limits, part, slack

from common.protocol import Pending
from labs.testing import Cluster, Faults, catches, graded, live_memory, random_text, until_freed

SUITE = "paxos"
SEQ: Final = 7
"""The instance that two peers forget while the third proposes in it."""


async def check_what_raises_max(peers: Peers) -> None:
    """Check at three new, isolated peers that an announcement raises Max(), and that Status() and Done() do not."""
    for number, name in enumerate(peers.names):
        await peers.expect_max(number, -1, "nothing has been proposed yet")
        await peers.expect_min(number, 0, "Done() was never called")
        for seq in (0, 20):
            await peers.expect_status(name, seq, Pending(), "nothing has been proposed yet")
        await peers.expect_max(number, -1, "nothing has been proposed yet, and Status(20) changes nothing")
    await peers.finish(0, 2)
    await peers.expect_max(0, -1, "Done(2) was called there, but nothing has been proposed yet")
    await announced_ballot(peers, 0, 4, "x", voters="1", learners="2")
    for name in await peers.knowing(4):
        await peers.expect_max(peers.names.index(name), 4, "it has reported instance 4 as decided")


@graded(part="A+", points=0.5, within=90.0, rules="A11", symptom="wrong")
async def test_max(cluster: Cluster) -> None:
    """Max() counts every instance that a peer has heard of.

    At first no peer knows an instance. Then three instances are decided and forgotten at once. Then px-2 is cut off and
    proposes, and px-1 accepts a value of px-0. A second group gets Status() and Done() for unused instances, and py-2
    hears of an instance only when it is decided. Looks for: a Max() that is 0 at the start, or that Status() or Done()
    raises; a Max() that ignores forgotten or undecided instances, or those of other proposers.
    """
    peers = await Peers.start(cluster, 3)
    with catches(wrong="a Max() that is not -1 at the start."):
        for number in range(3):
            await peers.expect_max(number, -1, "nothing has been proposed yet")
    await peers.finish_everywhere(2)
    for number in range(3):
        await peers.propose(number, number, "z")
        await peers.max(number)
    await cluster.sleep(A_WHILE)
    for number in range(3):
        await peers.max(number)  # raises an error if Max() is lower than before
    part(cluster, "01", "2")
    await peers.propose(2, 5, "alone")
    cluster.tap("px-1", Faults(delay=0.1))  # so that px-1 learns the decision later than px-0
    await peers.propose(0, 7, "x")
    await peers.until_decided(7, ["px-0"])
    with catches(wrong="a Max() that ignores undecided instances, or those of other proposers."):
        await peers.expect_max(1, 7, "px-0 has decided instance 7, and could reach no other voter")
        await peers.expect_max(2, 5, "instance 5 was proposed there, although it is not decided")
    await check_what_raises_max(await isolated_peers(cluster, "py", 3))


async def abandon_proposal(peers: Peers, seq: int, value: str) -> None:
    """Let px-2 propose a long value. Call Done(seq) there after it has sent the value, but before it gets a vote."""
    cluster, others = peers.cluster, ["px-0", "px-1"]
    replies = cluster.trap("px-2", others, replies=True, count=math.inf)
    before = {name: cluster.bytes_to(name, "px-2") for name in others}
    await peers.propose(2, seq, value)
    while reply := await replies.next(SENT_WITHIN):
        if cluster.bytes_to(reply.dst, "px-2") - before[reply.dst] > len(value) / 2:
            break
        reply.release()
    replies.close()
    done = cluster.spawn(peers.finish(2, seq))
    await cluster.finishes(done, READ_WITHIN)  # a course may allow Done() to wait for other peers
    replies.release()
    await done


@graded(part="A+", points=0.5, within=90.0, rules="A6 A12", symptom="wrong")
async def test_forgetting_with_gaps(cluster: Cluster) -> None:
    """Instances are forgotten one by one, with unused ones between them.

    The peers take turns to propose values of five or more megabytes in all, in every seventh instance. After each
    decision, all call Done(). Then px-2 proposes as many values again, but all peers are done with each instance before
    they know its decision. In real processes, a leak of this size counts only for Python on Linux.
    """
    peers = await Peers.start(cluster, 3)
    megabytes, allowed = await leak_limits(cluster, "px-0", 5, slack(cluster))
    count, size = 4 * megabytes, MEGABYTE // 4  # each connection may keep a buffer of the size of one value
    before = await live_memory(cluster, peers.names)
    for seq in range(7, 7 * count + 1, 7):
        await peers.propose(seq % 3, seq, random_text(cluster, size))
        await peers.until_decided(seq)
        await peers.finish_everywhere(seq)
    await peers.forget(7 * count)
    since = f"{count} values of {size:,} bytes were decided"
    with catches(wrong="a peer that stops freeing memory at an instance that it has never heard of."):
        await until_freed(cluster, before, allowed, since, "Done() was called for all of them at every peer")

    first = 7 * count + 7
    undecided = range(first, first + 7 * count, 7)
    last = undecided[-1]
    before = await live_memory(cluster, peers.names)
    for number in (0, 1):
        await peers.finish(number, last)
    await peers.spread_done(last + 1)
    for seq in undecided:
        await abandon_proposal(peers, seq, random_text(cluster, size))
    await peers.forget(last + 3)
    since = f"px-2 proposed {count} more values of {size:,} bytes"
    with catches(wrong="a peer that frees only decided instances."):
        await until_freed(cluster, before, allowed, since, "instances below Min() must be freed, also undecided ones")


@graded(part="A+", points=1, within=90.0, rules="A12 A2", symptom="wrong")
async def test_no_vote_in_a_forgotten_instance(cluster: Cluster) -> None:
    """A forgotten instance gets no second value.

    px-2 calls Done(7) in advance, and the others hear of it. It then proposes in instance 7, but its Accepts are late.
    Meanwhile px-0 and px-1 decide another value, call Done(7), and forget the instance. Then the Accepts arrive. In a
    second group, py-2 begins to propose only when the others have forgotten the instance. Catches: an acceptor that
    votes in a forgotten instance as if it were new.
    """

    async def accepts_are_late(peers: Peers) -> None:
        await cut_off_when_done(peers)
        accepts = await ballot(peers, 2, SEQ, "late", promises="01", late="01")
        await decide_and_forget(peers)
        await arrive_late(cluster, accepts)
        await cluster.sleep(READ_WITHIN)
        await peers.knowing(SEQ)

    async def ballot_is_late(peers: Peers) -> None:
        await cut_off_when_done(peers)
        await decide_and_forget(peers)
        with reaching(peers, 2, promises="01", votes="01"):  # a reply to an announcement could make it forget, too
            await peers.propose(2, SEQ, "late")
            await cluster.sleep(SENT_WITHIN)
        await peers.knowing(SEQ)

    first, second = await Peers.start(cluster, 3), await Peers.start(cluster, 3, prefix="py")
    await cluster.gather(accepts_are_late(first), ballot_is_late(second))


async def cut_off_when_done(peers: Peers) -> None:
    """Let the others hear that peer 2 is done with `SEQ`, and cut it off. Peer 0 proposes last, so it may lead."""
    await peers.finish(2, SEQ)
    await peers.spread_done(SEQ + 1)
    await peers.propose(0, SEQ + 4, "z")
    await peers.until_decided(SEQ + 4)
    peers.part("01", "2")


async def decide_and_forget(peers: Peers) -> None:
    """Let the peers 0 and 1 decide `SEQ`, call Done() for it, and hear that from each other."""
    await peers.propose(0, SEQ, "decided")
    await peers.until_decided(SEQ, among=peers.names[:1])
    for number in (0, 1):
        await peers.finish(number, SEQ)
    for number in (0, 1):
        await peers.propose(number, SEQ + 5 + number, "z")
        await peers.until_decided(SEQ + 5 + number, among=peers.names[:2])
