"""A test that waits for a decision causes little traffic of its own."""

from collections import Counter

import pytest
from paxos_helpers import Peers

from common.protocol import Decided
from labs.cluster import NotInTime
from tests.simulating import run


def test_each_peer_sends_its_value_once_during_a_long_wait():
    values = Counter()

    class CountingPeers(Peers):
        async def status(self, name, seq):
            status = await super().status(name, seq)
            values[name] += isinstance(status, Decided)
            return status

    async def scenario(cluster):
        peers = await CountingPeers.start(cluster, 3, prefix="py")
        peers.part("01", "2")
        await peers.propose(0, 0, "x")
        with pytest.raises(NotInTime, match=r"so far: py-0, py-1\): it is cut off"):
            await peers.until_decided(0, hint="it is cut off")

    assert run(scenario, "lab2_kvpaxos", 1, 60.0).status == "passed"
    assert values == {"py-0": 1, "py-1": 1, "py-2": 0}
