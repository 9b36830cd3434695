"""Clerks and servers that get late answers or none, in the simulation."""

import pytest
from pbservice_helpers import Service

from lab1_pbservice.pbservice.core import MAX_PART, Replica
from lab1_pbservice.pbservice.messages import Read
from labs.cluster.faults import Faults

pytestmark = pytest.mark.simulated("lab1_pbservice")


@pytest.mark.parametrize("silent", ["vs", "pb-1"])
async def test_a_clerk_retries_at_least_once_a_second(cluster, silent):
    """Rule B6."""
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck")
    cluster.hold("ck", silent)
    get = cluster.spawn(ck.get("k"))
    for _ in range(10):
        await cluster.until_sent("ck", silent, 1, within=1.0)
    cluster.cancel(get)


@pytest.mark.parametrize("delay", [0.3, 2.0])
@pytest.mark.parametrize("slow", ["vs", "pb-1", "pb-2", "vs pb-1 pb-2"])
@pytest.mark.sampled
async def test_slow_links_do_not_stop_the_service(cluster, slow, delay):
    """Every request to these servers is late. The backup must get the data, and take over."""
    await cluster.start("viewserver", "vs")
    ck = await cluster.clerk("ck", viewserver="vs")
    cluster.tap("vs", Faults(delay=delay if "vs" in slow else 0.0))
    for name in ("pb-1", "pb-2"):
        await cluster.start("pbserver", name, viewserver="vs")
        cluster.tap(name, Faults(delay=delay if name in slow else 0.0))
        await cluster.sleep(20)
        assert await cluster.finishes(cluster.spawn(ck.append("k", name)), 60)
    await cluster.sleep(5)
    await cluster.kill("pb-1")
    assert await cluster.finishes(get := cluster.spawn(ck.get("k")), 60)
    assert get.result() == "pb-1pb-2"


@pytest.fixture
def executed(monkeypatch):
    """The requests that primaries execute."""
    executed, execute = [], Replica.execute

    def record(replica, batch):
        if replica.is_primary:
            executed.extend(batch)
        return execute(replica, batch)

    monkeypatch.setattr(Replica, "execute", record)
    return executed


async def test_the_queue_of_a_primary_does_not_grow_with_retries(cluster, executed):
    """While the backup cannot be reached, a request is at most once in the batch, and once behind it."""
    service = await Service.start(cluster, 2)
    reader, writer = await service.clerk("ck-1"), await service.clerk("ck-2")
    await writer.put("k", "x")
    executed.clear()
    cluster.hold("pb-1", "pb-2")
    both = cluster.spawn(cluster.gather(reader.get("k"), writer.append("k", "y")))
    await cluster.sleep(20)
    cluster.release("pb-1", "pb-2")
    await both
    assert 2 <= len(executed) <= 4
    assert await reader.get("k") == "xy"


async def deliver_held(cluster):
    """Deliver the requests that wait for the backup, and return the methods that the primary sends next."""
    for request in cluster.held("pb-1", "pb-2"):
        cluster.deliver("pb-1", "pb-2", request.number)
    await cluster.sleep(0.3)
    return [request.method for request in cluster.held("pb-1", "pb-2")]


async def test_a_get_does_not_join_a_batch_that_has_begun(cluster):
    await Service.start(cluster, 2)
    cluster.hold("pb-1", "pb-2")
    await cluster.sleep(0.3)  # an empty batch is under way
    first = cluster.spawn(cluster.call("pb-1", Read("k")))
    await cluster.sleep(0.1)
    await deliver_held(cluster)
    second = cluster.spawn(cluster.call("pb-1", Read("k")))
    await cluster.sleep(0.1)
    await deliver_held(cluster)
    assert (first.done(), second.done()) == (True, False)
    cluster.cancel(second)


async def test_late_replies_to_one_part_of_a_transfer_do_not_confirm_the_next(cluster):
    ck = await (await Service.start(cluster, 1)).clerk("ck")
    for key in "ab":
        await ck.put(key, "x" * MAX_PART)
    await cluster.start("pbserver", "pb-2", viewserver="vs")
    cluster.hold("pb-1", "pb-2")
    await cluster.sleep(0.3)
    assert await deliver_held(cluster) == ["Transfer"]
    await cluster.sleep(6)
    assert await deliver_held(cluster) == ["Transfer"]


async def test_late_replies_do_not_replace_later_pings(cluster):
    await Service.start(cluster, 1)
    cluster.hold("pb-1", "vs")
    await cluster.sleep(3)
    cluster.release("pb-1", "vs")
    await cluster.sleep(0.1)
    cluster.hold("pb-1", "vs")
    await cluster.until_sent("pb-1", "vs", 1, within=0.3)
