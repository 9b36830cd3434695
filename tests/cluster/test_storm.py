"""Storms with restarts, and the window of reordered messages."""

from random import Random

import pytest
from kvpaxos_helpers import Service

from labs.testing import Faults, Storm
from tests.simulating import run


@pytest.mark.parametrize("seed", range(5))
def test_a_storm_restarts_servers_with_their_disks_and_keeps_a_majority(seed):
    async def scenario(cluster):
        service = await Service.start(cluster, 3, disks=True)
        ck = await service.clerk("ck")
        await service.put(ck, "k", "v")
        raging = cluster.spawn(Storm(cluster, service.servers, deaths=8, restarts=True).rage(4.0))
        while not await cluster.finishes(raging, 0.01):
            assert sum(map(cluster.running, service.servers)) >= 2
        assert cluster.restarted
        assert all(map(cluster.running, service.servers))
        await service.check(ck, "k", "v")

    outcome = run(scenario, "lab2_kvpaxos", seed)
    assert outcome.status == "passed", outcome.message


def test_a_test_chooses_how_long_messages_are_reordered():
    faults, random = Faults(reorder=1, reorder_window=2), Random(1)
    assert 1.9 < max(faults.draw(random).copies[0] for _ in range(200)) <= 2
    assert faults.in_words() == "all messages up to 2 s late"
    assert Faults(reorder=0.251685).in_words().startswith("25.2% of messages up to")


@pytest.mark.parametrize("seed", range(5))
def test_a_storm_restarts_a_single_server(seed):
    async def scenario(cluster):
        service = await Service.start(cluster, 1, disks=True)
        await Storm(cluster, service.servers, deaths=5, restarts=True).rage(3.0)
        assert cluster.restarted == {"kv-0"}

    outcome = run(scenario, "lab2_kvpaxos", seed)
    assert outcome.status == "passed", outcome.message
