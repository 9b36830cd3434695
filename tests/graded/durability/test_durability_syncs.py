"""Servers with disks: which disks have the data, and when."""

from durability_helpers import SLOW_SYNC, DurableService, Notebook, expect_sync

from labs.testing import A_LONG_WHILE, A_WHILE, Cluster, DiskFaults, about, graded

SUITE = "durability"


@graded(part="B+", points=1.5, within=60.0, rules="D2", essential=True)
async def test_only_disks_are_needed(cluster: Cluster) -> None:
    """The data survives the death of all servers and clerks.

    A clerk puts twenty keys. A second later, the clerk and all three servers die. The servers restart, and a new clerk
    reads the keys. Catches: data that is only in memory, or is never synced; a disk that has only the newest writes.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    for name in service.servers:  # so the result does not depend on luck
        cluster.disturb_disk(name, DiskFaults(loses_unsynced=True))
    notebook = await Notebook.open(service)
    for number in range(20):
        await notebook.put(f"k{number}")
    await cluster.sleep(A_WHILE)
    await cluster.kill(notebook.ck.name)
    await service.kill(0, 1, 2)
    await service.restart(0, 1, 2)
    await notebook.check("all servers have restarted with their disks", at=await service.clerk("ck-after-restart"))


@graded(part="B+", points=1, within=60.0, rules="D2 D14", essential=True)
async def test_any_two_disks(cluster: Cluster) -> None:
    """Any two of three disks have the data.

    A second after a Put, all three servers die. Two of them restart, and must have the value. The test repeats the
    deaths and the restart for each pair. Catches: data that is on only one disk; a restarted server that waits for all
    the others.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    for name in service.servers:  # so the result does not depend on luck
        cluster.disturb_disk(name, DiskFaults(loses_unsynced=True))
    notebook = await Notebook.open(service)
    await notebook.put("k")
    for one, other in ((1, 2), (0, 2), (0, 1)):
        await cluster.sleep(A_WHILE)
        await service.kill(0, 1, 2)
        await service.restart(one, other)
        ck = await service.clerk(f"ck-at-{one}-{other}", one, other)
        await notebook.check(f"kv-{one} and kv-{other} are a majority, and have their disks", at=ck)


@graded(part="B+", points=1, within=60.0, rules="D1", symptom="wrong")
async def test_hung_sync(cluster: Cluster) -> None:
    """No answer while a sync hangs.

    The group has only one server, and its disk hangs. For five seconds, a Put must not be answered. Catches: an answer
    before the sync; a server that stops waiting for a sync after a timeout.
    """
    service = await DurableService.start_with_disks(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "k", "first")
    cluster.disturb_disk("kv-0", DiskFaults(delay=60.0))
    put = cluster.spawn(ck.put("k", "hung"))
    await service.unanswered(put, 'Put("k", "hung") by ck-1', "a sync of the only disk takes a minute", A_LONG_WHILE)
    cluster.cancel(put)


@graded(part="B+", points=1, within=90.0, rules="D1", symptom="wrong")
async def test_one_sync_is_not_enough(cluster: Cluster) -> None:
    """No answer before a majority has synced.

    Each of three servers in turn has the only fast disk. A Put must wait for one of the two slow disks. Catches: an
    acceptor that replies before its sync is complete; a proposer that counts its own vote before it is synced.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    for fast, ck in zip(service.servers, await service.clerk_each(), strict=True):
        await service.put(ck, "k", "fast")
        await cluster.sleep(SLOW_SYNC)  # until the slow syncs of the previous round are over
        slow = [name for name in service.servers if name != fast]
        with about(asked=ck.name, key="k"):
            await expect_sync(cluster, slow, service.put(ck, "k", "slow"), f'Put("k", "slow") by {ck.name}')


@graded(part="B+", points=1, within=90.0, rules="D1 D2")
async def test_restart_without_the_proposer(cluster: Cluster) -> None:
    """An answered Put survives without the disk of its proposer.

    Messages are slow, and only the proposer has a fast disk. As soon as a Put is answered, all three servers die. The
    other two restart, and must have the value. Catches: acceptors that write a value only when they hear that it is
    decided; votes that are not read back from the disk.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    ck = await service.clerk("ck-1")
    await service.put(ck, "k", "first")
    async with cluster.slowly(service.put(ck, "k", "second"), service.servers) as proposer:
        others = [name for name in service.servers if name != proposer]
    for name in others:
        cluster.disturb_disk(name, DiskFaults(delay=0.05, loses_unsynced=True))
    async with cluster.slowly(service.put(ck, "k", "last"), service.servers):
        await service.kill(0, 1, 2)
    for name in others:
        cluster.disturb_disk(name)
    await cluster.gather(*map(cluster.restart, others))
    await service.check(ck, "k", "last", f"that Put was answered, so it must be on the disk of {' or '.join(others)}")


@graded(part="B+", points=0.5, within=120.0, rules="D13", symptom="hang")
async def test_all_disks_slow(cluster: Cluster) -> None:
    """Slow disks do not stop the service.

    Three servers restart with disks that need 70 ms for a sync. Then each gets an Append at the same time, and has a
    minute to answer. Catches: proposers with slow disks that disturb each other again and again.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    service.keeps_unsynced = True  # other tests look for missing syncs
    clerks = await service.clerk_each()
    for ck in clerks:
        await service.append(ck, "k", ".")
    for name in service.servers:
        cluster.disturb_disk(name, DiskFaults(delay=0.07))
    await service.kill(0, 1, 2)
    await service.restart(0, 1, 2)
    await cluster.gather(
        *(service.answer(ck.append("k", "."), f"Append by {ck.name}, with slow disks,", within=60.0) for ck in clerks)
    )
