"""The course's original tests of Paxos as a library of its own."""

from paxos_helpers import (
    A_WHILE,
    DECIDE_WITHIN,
    MEGABYTE,
    UNDER_WAY,
    Peers,
    many_instances,
    mean_growth,
    part,
    shows_freed_memory,
    slack,
    until_shrunk,
)

from common.protocol import Decided, Forgotten
from labs.testing import UNRELIABLE, Cluster, about, catches, graded, live_memory, random_text

SUITE = "paxos"


@graded(part="A", points=1, within=120.0, rules="A8 A9", unhurried=True)
async def test_single_proposer(cluster: Cluster) -> None:
    """Single proposer.

    One of three peers proposes. Looks for: mistakes that show even without any failure; a proposer that does not tell
    the other peers about the decision.
    """
    peers = await Peers.start(cluster, 3)
    await peers.propose(0, 0, "hello")
    await peers.until_decided(0)


@graded(part="A", points=0.5, within=120.0, rules="A1 A5", unhurried=True, symptom="hang")
async def test_many_proposers_same_value(cluster: Cluster) -> None:
    """Many proposers, same value.

    All three peers propose 77.
    """
    peers = await Peers.start(cluster, 3)
    await peers.propose_everywhere(1, "77")
    with catches(hang="proposers that block each other."):
        await peers.until_decided(1)


@graded(part="A", points=1, within=120.0, rules="A1 A3", unhurried=True, symptom="wrong")
async def test_many_proposers_different_values(cluster: Cluster) -> None:
    """Many proposers, different values.

    All three peers propose different values.
    """
    peers = await Peers.start(cluster, 3)
    await peers.propose_everywhere(2)
    with catches(wrong="a proposer that announces its own value although another value was accepted."):
        await peers.until_decided(2)


@graded(part="A", points=0.5, within=180.0, rules="A10 A11", unhurried=True)
async def test_out_of_order_instances(cluster: Cluster) -> None:
    """Out-of-order instances.

    The test proposes in instances 7, 6 and 5 first, then in 4 and 3, and never in 0, 1 and 2. Also looks for: instances
    that wait for earlier ones.
    """
    peers = await Peers.start(cluster, 3)
    for number, seq in ((0, 7), (0, 6), (1, 5)):
        await peers.propose(number, seq, f"{seq}00")
    await peers.until_decided(7)
    for number, seq in ((0, 4), (1, 3)):
        await peers.propose(number, seq, f"{seq}00")
    for seq in (6, 5, 4, 3):
        await peers.until_decided(seq)
    with catches(wrong="a Max() that returns the latest instance instead of the highest."):
        await peers.expect_max(0, 7, "it has reported instance 7 as decided")


@graded(part="A", points=0.5, within=180.0, rules="A3 A4", unhurried=True)
async def test_deaf_proposer(cluster: Cluster) -> None:
    """Deaf proposer.

    px-0 and px-4 can call the other three peers, but nobody can call px-0 and px-4. px-0 cannot even call itself. These
    two peers can learn a decision only by proposing. Also looks for: a proposer that does not adopt the value that was
    already accepted.
    """
    peers = await Peers.start(cluster, 5)
    await peers.propose(0, 0, "hello")
    await peers.until_decided(0)
    for name in ("px-0", "px-4"):
        cluster.deafen(name)
    await peers.propose(1, 1, "goodbye")
    await peers.until_decided(1, count=3)
    await cluster.sleep(A_WHILE)
    await peers.expect_knowing(1, ["px-1", "px-2", "px-3"], "no peer can call px-0 and px-4 to tell them")
    with catches(hang="a peer that sends messages to itself over the network."):
        await peers.propose(0, 1, "xxx")
        await peers.until_decided(1, count=4)
        await cluster.sleep(A_WHILE)
        await peers.expect_knowing(1, ["px-0", "px-1", "px-2", "px-3"], "no peer can call px-4 to tell it")
        await peers.propose(4, 1, "yyy")
        await peers.until_decided(1)


@graded(part="A", points=0.5, within=180.0, rules="A6 A12", unhurried=True)
async def test_forgetting(cluster: Cluster) -> None:
    """Forgetting.

    The test calls Done(0) at all six peers and Done(1) at all but px-0. Then each peer proposes once more.
    """
    peers = await Peers.start(cluster, 6)
    for number in range(6):
        await peers.expect_min(number, 0, "Done() was never called")
    for number, seq in ((0, 0), (1, 1), (2, 2), (0, 6), (1, 7)):
        await peers.propose(number, seq, f"{seq}{seq}")
    for seq in (0, 1):
        await peers.until_decided(seq)
        for number in range(6):
            await peers.expect_min(number, 0, "Done() was never called")
    for number in range(6):
        await peers.finish(number, 0)
    for number in range(1, 6):
        await peers.finish(number, 1)
    for number in range(6):
        await peers.propose(number, 8 + number, "xx")
    with catches(
        "a Min() that is not the lowest Done() of all peers plus one; peers that never send their Done() values."
    ):
        await peers.until_min(1)


@graded(part="A", points=0.5, within=180.0, rules="A12", unhurried=True, symptom="wrong")
async def test_lots_of_forgetting(cluster: Cluster) -> None:
    """Lots of forgetting.

    Twenty instances are proposed at once, in random order, while messages get lost. For five seconds, Done() is called
    for random instances that are decided. Two seconds later, the test asks for all instances that are left. Looks for:
    peers that crash or contradict themselves when a message about a forgotten instance arrives.
    """
    instances = 20
    peers = await Peers.start(cluster, 3)
    for name in peers.names:
        cluster.tap(name, UNRELIABLE)
    random = cluster.random
    began = cluster.now()

    async def propose() -> None:
        for seq in random.sample(range(instances), instances):
            await peers.propose(random.randrange(3), seq, str(random.getrandbits(30)))

    async def is_decided(number: int, seq: int) -> bool:
        return seq >= await peers.min(number) and isinstance(await peers.status(f"px-{number}", seq), Decided)

    async def finish() -> None:
        while (seconds := cluster.now() - began) < 5.0:
            number, seq = random.randrange(3), random.randrange(instances)
            if await is_decided(number, seq):
                await peers.finish(number, seq)
            await cluster.sleep(0.001 + seconds / 50)  # most calls come early, while agreements are under way

    await cluster.gather(propose(), finish())
    for name in peers.names:
        cluster.untap(name)
    await cluster.sleep(2 * A_WHILE)
    for seq in range(instances):
        for number in range(3):
            await is_decided(number, seq)  # compares the replies with all earlier ones


@graded(part="A", points=0.5, within=300.0, rules="A6 A12", unhurried=True)
async def test_frees_forgotten_memory(cluster: Cluster) -> None:
    """Paxos frees forgotten instance memory.

    Ten values of a megabyte are decided. All peers call Done() and propose once more. Min() must rise within three
    seconds, and the peers must free half of the memory that they have gained. (Processes other than Python on Linux may
    keep freed memory. They get forty values, and may keep 30 MB each.) Then all peers propose other values for
    forgotten instances.
    """
    peers = await Peers.start(cluster, 3)
    await peers.propose(0, 0, "x")
    await peers.until_decided(0)
    is_exact = await shows_freed_memory(cluster, "px-0")
    before = await live_memory(cluster, peers.names)
    for first in [1] if is_exact else [1, 14, 27, 40]:
        last = first + 9
        for seq in range(first, last + 1):
            await peers.propose(0, seq, random_text(cluster, MEGABYTE))
            await peers.until_decided(seq)
        gained = await mean_growth(cluster, before)
        await peers.finish_everywhere(last)
        for number in range(3):
            await peers.propose(number, last + 1 + number, "z")
        await peers.until_min(last + 1, within=3.0)
    allowed = max(gained // 2, MEGABYTE) if is_exact else slack(cluster)
    with catches(hang="a peer that keeps the values of forgotten instances."):
        await until_shrunk(cluster, before, allowed, 3.0, "all values of a megabyte are below Min(), and must be freed")

    async def expect_forgotten(seq: int) -> None:
        for name in peers.names:
            await peers.expect_status(name, seq, Forgotten(), "it is below Min()")

    with catches(
        wrong="a peer that opens a forgotten instance again after a late Start(); a peer that does not report such an"
        " instance as Forgotten."
    ):
        for seq in range(3):
            await expect_forgotten(seq)
            await peers.propose_everywhere(seq, "again")
        await cluster.sleep(A_WHILE)
        for seq in range(3):
            await expect_forgotten(seq)


@graded(part="A", points=0.5, within=180.0, rules="A11", unhurried=True, symptom="wrong")
async def test_max_after_done(cluster: Cluster) -> None:
    """Paxos Max() after Done()s.

    Instances 0 to 10 are decided. All peers call Done(10), and propose in instance 10 again at the same time. Two
    seconds later, Max() must still be 10.
    """
    peers = await Peers.start(cluster, 3)
    for seq in range(11):
        await peers.propose(0, seq, "y")
        await peers.until_decided(seq)
    await peers.finish_everywhere(10)
    # As in the course, no agreement may end before the last Start. One call after the other would be too slow for that.
    await cluster.gather(*(peers.propose(number, 10, "z") for number in range(3)))
    await cluster.sleep(2 * A_WHILE)
    with catches(wrong="a Max() that ignores the instances for which Done() was called."):
        for number in range(3):
            await peers.expect_max(number, 10, "instance 10 was decided, even if it was forgotten since")


@graded(part="A", points=0.5, within=180.0, rules="A7", unhurried=True, symptom="wrong")
async def test_rpc_count(cluster: Cluster) -> None:
    """RPC counts aren't too high.

    Five agreements with one proposer may need nine calls each: three Prepares, three Accepts, and three calls to
    announce the decision. With three proposers, each of five agreements may need 45 calls.
    """
    peers = await Peers.start(cluster, 3)
    peers.count_calls()
    for seq in range(5):
        await peers.propose(0, seq, "x")
        await peers.until_decided(seq)
    await cluster.sleep(2 * A_WHILE)
    serial = peers.calls
    print(f"{serial / 5:g} calls for each of 5 agreements with one proposer")
    with catches(wrong="proposers that retry without need; decisions that are announced again and again."):
        if serial > 5 * 9:
            with about(servers=peers.names):
                raise AssertionError(
                    f"5 agreements one after the other, with one proposer, took {serial} calls, "
                    f"expected {5 * 9} at most"
                )
        for seq in range(5, 10):
            await cluster.gather(*(peers.propose(number, seq, peers.value(number, seq)) for number in range(3)))
            await peers.until_decided(seq)
        await cluster.sleep(2 * A_WHILE)
        concurrent = peers.calls - serial
        print(f"{concurrent / 5:g} calls for each of 5 agreements with three proposers")
        if concurrent > 5 * 45:
            with about(servers=peers.names):
                raise AssertionError(
                    f"5 agreements with three proposers each took {concurrent} calls, expected {5 * 45} at most "
                    f"(with one proposer, each took {serial / 5:g})"
                )


async def fifty_instances(cluster: Cluster, active: int, unreliable: bool) -> None:
    """Start three peers, each of which proposes in instance 0 at once. Then let all propose in the other instances."""
    peers = await Peers.start(cluster, 3, absent=range(3))
    for number, name in enumerate(peers.names):
        await peers.add(number)
        if unreliable:
            cluster.tap(name, UNRELIABLE)
        await peers.propose(number, 0, "0")
    await many_instances(peers, 50, active, first=1)


@graded(part="A", points=1, within=300.0, rules="A1 A2", unhurried=True, symptom="wrong")
async def test_many_instances(cluster: Cluster) -> None:
    """Many instances.

    Three peers all propose in fifty instances, five at a time. Looks for: an acceptor that accepts a ballot although it
    has promised a higher one.
    """
    await fifty_instances(cluster, active=5, unreliable=False)


@graded(part="A", points=1, within=180.0, rules="A3", unhurried=True, symptom="wrong")
async def test_minority_proposal_ignored(cluster: Cluster) -> None:
    """Minority proposal ignored.

    Three of five peers decide. Then a fourth peer starts and proposes another value.
    """
    peers = await Peers.start(cluster, 5, absent=[0, 4])
    await peers.propose(1, 1, "111")
    await peers.until_decided(1)
    await peers.add(0)
    await peers.propose(0, 1, "222")
    with catches(wrong="a proposer that does not adopt the accepted value; an acceptor that does not report it."):
        await peers.expect_decided(1, "111")


@graded(part="A", points=1, within=300.0, rules="A2 A5 A8", unhurried=True)
async def test_many_instances_unreliable(cluster: Cluster) -> None:
    """Many instances, unreliable RPC.

    Three peers all propose in fifty instances, three at a time, while requests and replies get lost. Looks for: a
    proposer that gives up, counts a vote twice, or continues without a majority.
    """
    await fifty_instances(cluster, active=3, unreliable=True)


@graded(part="A", points=1, within=120.0, rules="A8", unhurried=True, symptom="wrong")
async def test_no_decision_if_partitioned(cluster: Cluster) -> None:
    """No decision if partitioned.

    For three seconds, five peers are split into three groups, none of which is a majority.
    """
    peers = await Peers.start(cluster, 5)
    part(cluster, "02", "13", "4")
    await peers.propose(1, 0, "111")
    with catches(wrong="a proposer that decides without a majority of all peers."):
        await peers.expect_undecided(0, "px-1 reaches only px-3, and two of five are no majority", 3 * A_WHILE)


@graded(part="A", points=1, within=120.0, rules="A5 A8", unhurried=True, symptom="hang")
async def test_decision_in_majority_partition(cluster: Cluster) -> None:
    """Decision in majority partition.

    A proposer can reach only a minority for three seconds, and then a majority.
    """
    peers = await Peers.start(cluster, 5)
    part(cluster, "02", "13", "4")
    await peers.propose(1, 0, "111")
    await cluster.sleep(3 * A_WHILE)
    part(cluster, "0", "123", "4")
    with catches(hang="a proposer that gives up."):
        await peers.until_decided(0, count=3, within=2.0 + DECIDE_WITHIN)


@graded(part="A", points=1, within=120.0, rules="A3 A5", unhurried=True)
async def test_all_agree_after_full_heal(cluster: Cluster) -> None:
    """All agree after full heal.

    Three of five peers have decided. The other two propose other values while they are still cut off.
    """
    peers = await Peers.start(cluster, 5)
    part(cluster, "0", "123", "4")
    await peers.propose(1, 0, "111")
    await peers.until_decided(0, count=3)
    await peers.propose(0, 0, "1000")
    await peers.propose(4, 0, "1004")
    part(cluster, "01234")
    with catches(
        wrong="a proposer that insists on its own value after it was cut off, although another value has been decided."
    ):
        await peers.until_decided(0)


async def switch(cluster: Cluster, peers: Peers, unreliable: bool) -> None:
    """Let px-0, px-1 and px-2 decide 20 instances. After each decision, px-3 and px-4 must learn it from px-2."""
    for seq in range(20):
        if unreliable:
            for name in peers.names:
                cluster.tap(name, UNRELIABLE)
        part(cluster, "012", "34")
        await cluster.sleep(UNDER_WAY)
        for number in range(5) if unreliable else (0, 3):
            await peers.propose(number, seq, peers.value(number, seq))
        await peers.until_decided(seq, count=3)
        await peers.expect_knowing(seq, ["px-0", "px-1", "px-2"], "px-3 and px-4 are cut off from the majority")
        part(cluster, "01", "234")
        for name in peers.names:
            cluster.untap(name)
        await peers.until_decided(seq)


@graded(part="A", points=1, within=300.0, rules="A2 A3", unhurried=True, symptom="wrong")
async def test_one_peer_switches(cluster: Cluster) -> None:
    """One peer switches partitions.

    Three of five peers decide what px-0 proposed. Then px-2 is cut off from px-0 and px-1, and connected to px-3 and
    px-4. Before that, px-3 has proposed another value. Looks for: an acceptor that does not report what it has
    accepted.
    """
    peers = await Peers.start(cluster, 5)
    await switch(cluster, peers, unreliable=False)


@graded(part="A", points=1, within=300.0, rules="A2 A3", unhurried=True, long=True, symptom="wrong")
async def test_one_peer_switches_unreliable(cluster: Cluster) -> None:
    """One peer switches partitions, unreliable.

    Three of five peers decide, while all five propose and messages get lost. Then px-2 is connected to the other two
    peers. Looks for: an acceptor that does not report what it has accepted; a proposer that adopts an accepted value,
    but not the one with the highest ballot.
    """
    peers = await Peers.start(cluster, 5)
    await switch(cluster, peers, unreliable=True)


@graded(part="A", points=1, within=300.0, rules="A2 A3 A5", unhurried=True, long=True)
async def test_many_requests_changing_partitions(cluster: Cluster) -> None:
    """Many requests, changing partitions.

    For twenty seconds (six in the simulation), five peers all propose in a series of instances, while messages get lost
    and the partition changes several times a second. When all peers are connected again, a majority must learn the
    decision of each instance. Looks for: a promise or an accepted value that is ignored when proposers compete; a
    proposer that gives up.
    """
    peers = await Peers.start(cluster, 5)
    for name in peers.names:
        cluster.tap(name, UNRELIABLE)
    random = cluster.random
    end = cluster.now() + (6.0 if cluster.world == "sim" else 20.0)

    async def repartition() -> None:
        while cluster.now() < end:
            groups: list[list[str]] = [[], [], []]
            for name in peers.names:
                random.choice(groups).append(name)
            cluster.partition(*groups)
            await cluster.sleep(random.uniform(0.0, 0.2))

    async def propose() -> None:
        open_instances: list[int] = []
        while cluster.now() < end:
            open_instances = [seq for seq in open_instances if len(await peers.knowing(seq)) < len(peers.names)]
            if len(open_instances) < 10:
                open_instances.append(len(peers.proposed))
                await peers.propose_everywhere(open_instances[-1])
            await cluster.sleep(random.uniform(0.0, 0.3))

    async def compare() -> None:
        while cluster.now() < end:
            await peers.knowing(random.randrange(len(peers.proposed) + 1))
            await cluster.sleep(random.uniform(0.0, 0.3))

    await cluster.gather(repartition(), propose(), compare())
    part(cluster, "01234")
    for name in peers.names:
        cluster.untap(name)
    for seq in peers.proposed:
        await peers.until_decided(seq, count=3, within=5.0 + DECIDE_WITHIN)
    for seq in peers.proposed:
        await peers.knowing(seq)  # compares the values of the peers that have learned the decision since
