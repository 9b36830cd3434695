"""Servers with disks: promises, votes and executed requests after a sudden death, two restarts, or a lost disk."""

from durability_helpers import A_MOMENT, DurableService, next_step, replace_disk, restart_twice
from paxos_helpers import Peers, part

from labs.testing import ANSWER_WITHIN, Cluster, DiskFaults, Faults, about, graded

SUITE = "durability"


async def prepare_only(peers: Peers, number: int, seq: int, value: str, *acceptors: str) -> None:
    """Propose a value. The first requests reach these acceptors, and all later ones are held back."""
    links = [(peers.names[number], name) for name in acceptors]
    for link in links:
        peers.cluster.hold(*link)
    await peers.propose(number, seq, value)
    await next_step(peers.cluster, *links)


@graded(part="A+", points=1, within=90.0, rules="D1", symptom="wrong")
async def test_promise_without_a_vote(cluster: Cluster) -> None:
    """A promise is on the disk before any vote follows.

    px-1 answers the Prepare of px-0, then that of px-2, and dies at once. After its restart, it gets the Accept of
    px-0, then that of px-2. The test repeats this with two restarts. Catches: a promise that is synced only after the
    reply, or only with the next vote; a snapshot without the promises.
    """
    peers = await Peers.start(cluster, 3, disks=True)
    for seq, restarts in ((1, 1), (3, 2)):
        await peers.propose(1, seq - 1, "first")  # so the others need new promises
        await peers.until_decided(seq - 1)
        await cluster.sleep(A_MOMENT)
        part(cluster, "0", "2")
        await prepare_only(peers, 0, seq, "old", "px-1")
        cluster.disturb_disk("px-1", DiskFaults(delay=0.03, loses_unsynced=True))
        await prepare_only(peers, 2, seq, "new", "px-1")
        await cluster.kill("px-1")
        cluster.disturb_disk("px-1")
        await peers.restart_dead(1)
        if restarts == 2:
            await peers.restart(1)
        for name in ("px-0", "px-2"):
            await next_step(cluster, (name, "px-1"))
        await peers.knowing(seq)  # a second decision fails here
        for name in ("px-0", "px-2"):
            cluster.release(name, "px-1")
        part(cluster, "012")
        await peers.until_decided(seq, ["px-0", "px-2"])


@graded(part="A+", points=1, within=60.0, rules="D1", symptom="wrong")
async def test_own_promise(cluster: Cluster) -> None:
    """A proposer counts its own promise only when it is on the disk.

    The Accept of px-0 to px-1 is late. Meanwhile px-1 proposes another value to px-2, but its own disk hangs. It
    restarts, and gets the Accept. Then px-0 is cut off, and px-2 proposes. Catches: a proposer that begins phase 2
    before its own promise is synced.
    """
    peers = await Peers.start(cluster, 3, disks=True)
    part(cluster, "0", "2")
    cluster.cut("px-1", "px-0")
    await prepare_only(peers, 0, 0, "old", "px-1")
    cluster.disturb_disk("px-1", DiskFaults(delay=2.0, loses_unsynced=True))
    await peers.propose(1, 0, "new")
    await cluster.sleep(4 * A_MOMENT)  # a proposer may first give way to px-0
    await cluster.kill("px-1")
    cluster.disturb_disk("px-1")
    await peers.restart_dead(1)
    await next_step(cluster, ("px-0", "px-1"))
    await peers.knowing(0)
    await peers.propose(2, 0, "newest")
    await peers.until_decided(0, ["px-2"])  # a second decision fails here


@graded(part="A+", points=1, within=90.0, rules="D1 D16")
async def test_votes_survive_two_restarts(cluster: Cluster) -> None:
    """Votes and decisions survive a second restart.

    px-1 and px-2 decide two instances, and px-1 hears only of the first decision. px-0 has an older vote for another
    value in the second instance. px-1 restarts twice, and then reaches only px-0, which proposes in both instances.
    Catches: a snapshot without the votes, their ballots or the decisions; a restart that empties the log.
    """
    peers = await Peers.start(cluster, 3, disks=True)
    part(cluster, "0", "2")
    cluster.cut("px-1", "px-0")
    await prepare_only(peers, 0, 1, "old", "px-1")
    await peers.propose(2, 0, "new")
    await peers.until_decided(0, ["px-1", "px-2"])
    cluster.tap("px-1", Faults(delay=0.1), sources=["px-2"])
    await peers.propose(2, 1, "new")
    await peers.until_decided(1, ["px-2"], timed=True)
    await cluster.gather(cluster.kill("px-1"), cluster.kill("px-2"))
    await cluster.sleep(A_MOMENT)  # until the news of the decision is lost
    await peers.restart_dead(1)
    await cluster.sleep(A_MOMENT)
    await peers.restart(1)
    cluster.release("px-0", "px-1")
    cluster.join("px-1", "px-0")
    await peers.propose(0, 0, "old")
    for seq in (0, 1):
        await peers.until_decided(seq, ["px-0"])  # a second decision fails here


@graded(part="A+", points=1, within=90.0, rules="D6 D7", symptom="wrong")
async def test_late_accept_after_recovery(cluster: Cluster) -> None:
    """A peer that lost its disk still refuses an old Accept.

    The Accepts of px-0 to px-1 and px-2 are late. px-4 decides another value with px-1 and px-3, and dies before it can
    tell them. px-1 loses its disk, recovers, and restarts twice. Then the Accepts arrive, while px-3 is cut off.
    Catches: a recovery that does not take over, or does not save, the highest promise and the newest vote.
    """
    peers = await Peers.start(cluster, 5, disks=True)
    part(cluster, "012", "34")
    await prepare_only(peers, 0, 0, "old", "px-1", "px-2")
    part(cluster, "02", "134")
    for name in ("px-1", "px-3"):
        cluster.tap(name, Faults(delay=0.1), sources=["px-4"])
    await peers.propose(4, 0, "new")
    await peers.until_decided(0, ["px-4"], timed=True)
    await cluster.gather(*map(cluster.kill, ("px-1", "px-3", "px-4")))
    await cluster.sleep(A_MOMENT)  # until the news of the decision is lost
    await peers.restart_dead(3)
    for name in ("px-0", "px-2"):
        cluster.join("px-1", name)
    await replace_disk(cluster, "px-1")
    await restart_twice(cluster, "px-1")
    part(cluster, "012", "3")
    for name in ("px-1", "px-2"):
        cluster.release("px-0", name)
    await cluster.sleep(5 * A_MOMENT)
    part(cluster, "0123")
    await peers.until_decided(0, ["px-0"])  # a second decision fails here


@graded(part="B+", points=1, within=90.0, rules="D3 D7 D8 D16")
async def test_late_append(cluster: Cluster) -> None:
    """An Append is not executed again after two restarts, or on new disks.

    The replies to an Append are lost, and then its clerk is cut off. All servers restart twice, and get the Append
    again. The test repeats this, but now each server in turn loses its disk before the restarts, and its first requests
    after that are slow. Catches: a duplicate table that is missing in a snapshot, or in the state that a recovering
    server gets; a recovery that counts as complete before the state is on the new disk.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    for key, unlucky in (("a", []), ("b", service.servers)):

        async def executed(key: str = key) -> bool:
            return await other.get(key) != ""

        for name in service.servers:
            cluster.tap(name, Faults(reply_lost=1.0), sources=[ck.name])
        append = cluster.spawn(ck.append(key, "x"))
        what = f'Get("{key}") by ck-2 to give "x", which ck-1 appends while its replies are lost'
        with about(asked=other.name, key=key, servers=[ck.name], values=["x"]):
            await cluster.until(executed, ANSWER_WITHIN, what)
        service.corner(ck)
        await service.append(other, key, "y")
        for name in unlucky:
            await replace_disk(cluster, name, slow=service.servers)
        await restart_twice(cluster, *service.servers)
        for name in service.servers:
            cluster.untap(name)
        service.corner(ck, 0, 1, 2)
        await service.finish(append, f'Append("{key}", "x") by ck-1, after all servers had restarted,')
        for at in await service.clerk_each():
            await service.check(at, key, "xy", "each was appended once, and ck-2 had read x before it appended y")
