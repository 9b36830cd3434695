"""The roles `paxos` and `rsm` with disks, in the simulation."""

import pytest

from common.protocol import Decided, DoneUpTo, GetApplied, Min, Start, Status, Submit
from labs.cluster.disks import DiskFaults
from tests.lab2_kvpaxos.test_durable_servers import kill, recovered

pytestmark = pytest.mark.simulated("lab2_kvpaxos")


async def start(cluster, role, names):
    for name in names:
        await cluster.start(role, name, disk=True, peers=[*names])
        cluster.disturb_disk(name, DiskFaults(loses_unsynced=True))


async def restart(cluster, names):
    await kill(cluster, *names)
    await cluster.gather(*map(cluster.restart, names))


async def test_an_answered_submit_survives_the_death_of_all_replicas(cluster):
    await start(cluster, "rsm", "abc")
    await cluster.call("a", Submit("x"))
    await restart(cluster, "abc")
    await cluster.call("a", Submit("y"))
    assert (await cluster.call("a", GetApplied())).operations == ["x", "y"]


async def test_an_answered_done_survives_a_restart(cluster):
    await start(cluster, "paxos", "a")
    await cluster.call("a", Start(0, "x"))
    await cluster.call("a", DoneUpTo(0))
    await restart(cluster, "a")
    assert (await cluster.call("a", Min())).seq == 1


@pytest.mark.parametrize("seed", range(10))
async def test_peers_remember_their_decisions_and_tell_those_who_missed_them(cluster, seed):
    async def decide(proposer, seq, value, expected=None, at="abc"):
        async def known():
            return all([await cluster.call(name, Status(seq)) == Decided(expected or value) for name in at])

        await cluster.call(proposer, Start(seq, value))
        await cluster.until(known, 5.0, f"{at} to know instance {seq}")

    await start(cluster, "paxos", "abc")
    cluster.partition(["a", "b"], ["c"])
    await decide("a", 0, "x", at="a")
    await kill(cluster, *"abc")
    cluster.heal()
    await cluster.gather(*map(cluster.restart, "abc"))
    await decide("b", 0, "another value", expected="x")
    await decide("b", 1, "y")
    for name in "abc":
        await cluster.call(name, DoneUpTo(0))
    await cluster.sleep(0.2)
    await restart(cluster, "abc")
    await decide("a", 2, "z")
    await decide("b", 3, "z")
    assert (await cluster.call("b", Min())).seq == 1


@pytest.fixture
def short_messages(monkeypatch):
    monkeypatch.setattr("lab2_kvpaxos.paxos.core.MAX_REPORT", 10)


@pytest.mark.parametrize("decided", [False, True])
async def test_a_peer_recovers_more_values_than_fit_into_a_message(cluster, decided, short_messages):
    """Each answer must bring the peer closer to voting. So it must not repeat the values of the last one."""
    await start(cluster, "paxos", "abc")
    await cluster.call("a", Start(0, "a leads"))
    await cluster.sleep(0.5)
    await kill(cluster, "c", lose_disk=True)
    if not decided:
        cluster.cut("a", "b")
        cluster.cut("a", "c")
    await cluster.sleep(0.5)
    for seq in range(1, 5):
        await cluster.call("a", Start(seq, "a long value"))
    await cluster.sleep(0.5)
    await cluster.restart("c")
    await recovered(cluster, "c")
