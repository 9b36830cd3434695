"""Clerks that get no answer, in the simulation."""

import pytest

from lab1_pbservice.pbservice.core import Replica
from labs.services.pbservice import Service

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
