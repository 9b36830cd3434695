"""Liveness: a majority that answers makes progress, however slow its disks or links are."""

import pytest
from durability_helpers import DurableService

from labs.cluster.disks import DiskFaults
from labs.cluster.faults import Faults
from tests.lab2_kvpaxos.test_durable_servers import VOTES_AGAIN

pytestmark = pytest.mark.simulated("lab2_kvpaxos")


def slow_down(cluster, delays):
    for number, delay in enumerate(delays):
        cluster.disturb_disk(f"kv-{number}", DiskFaults(delay=delay))


async def append_everywhere(service, within):
    """Let a clerk of all servers append alone, and then one clerk at each running server at the same time."""

    async def work(ck):
        for text in "xy":
            await service.answer(ck.append(ck.name, text), f"Append by {ck.name}", within=within)
        assert await service.answer(ck.get(ck.name), f"Get by {ck.name}", within=within) == "xy"

    await work(await service.clerk("ck"))
    clerks = zip(service.servers, await service.clerk_each(), strict=True)
    await service.cluster.gather(*(work(ck) for name, ck in clerks if service.cluster.running(name)))


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.slow)])
@pytest.mark.parametrize("delays", [(0, 1, 1), (0, 2, 2), (2, 0.6, 0), (2, 2, 2), (0, 0, 2, 2, 2), (1,)], ids=str)
@pytest.mark.sampled
async def test_slow_disks_do_not_stop_the_store(cluster, delays, seed):
    service = await DurableService.start_with_disks(cluster, len(delays))
    await service.put(await service.clerk("ck-first", 0), "k", "v")
    slow_down(cluster, delays)
    await append_everywhere(service, within=120)


async def test_a_slow_disk_takes_the_place_of_a_dead_leader(cluster):
    service = await DurableService.start_with_disks(cluster, 3)
    await service.put(await service.clerk("ck-first", 0), "k", "v")
    slow_down(cluster, (0, 0, 2))
    await service.kill(0)
    await append_everywhere(service, within=120)


async def test_slow_links_do_not_stop_the_store(cluster):
    service = await DurableService.start(cluster, 3)
    service.tap(Faults(delay=1.5))
    await append_everywhere(service, within=120)


@pytest.mark.parametrize("delay", [0.6, 2, 10])
async def test_a_lost_disk_is_recovered_from_slow_disks(cluster, delay):
    service = await DurableService.start_with_disks(cluster, 3)
    await service.put(await service.clerk("ck"), "k", "v")
    slow_down(cluster, (delay, delay))
    await service.kill(2, and_disk=True)
    await service.restart(2)
    await cluster.until(lambda: VOTES_AGAIN in cluster.log("kv-2"), 20 * delay, "kv-2 to vote again", every=0.5)
