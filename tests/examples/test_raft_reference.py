"""The reference solution of the Raft lab, in situations that no graded test asks of students."""

import pytest
from kvpaxos_helpers import Service

from labs.course import inherited_course
from tests.simulating import run

LAB = inherited_course().known["raft"]
helpers = LAB.load("raft_helpers.py")


@pytest.fixture(autouse=True)
def reference(monkeypatch):
    monkeypatch.syspath_prepend(LAB.solution)


def expect_to_pass(scenario):
    outcome = run(scenario, "raftkv", limit=300)
    assert outcome.status == "passed", outcome.message


def test_a_single_peer_leads_and_keeps_what_it_has_applied():
    async def scenario(cluster):
        async with helpers.peers(cluster, 1, disks=True, snapshot_every=2) as group:
            cluster.disturb_disk("s1", LAB.load("raft_stage.py").SLOW)
            for index, command in enumerate("abc", 1):
                assert await group.agree(command) == index
                await group.restart("s1")

    expect_to_pass(scenario)


def test_large_values_do_not_fill_the_disk():
    async def scenario(cluster):
        service = await Service.start(cluster, 3, disks=True)
        ck = await service.clerk("ck")
        for number in range(50):
            await service.put(ck, "k", f"{number:04}" * 100_000)

    expect_to_pass(scenario)


@pytest.mark.slow
def test_retries_do_not_fill_the_disk_of_a_leader_that_is_cut_off():
    async def scenario(cluster):
        service = await Service.start(cluster, 3, disks=True)
        ck = await cluster.clerk("ck", servers=[await helpers.leader_among(cluster, service.servers)])
        service.part("0", "1", "2")
        put = cluster.spawn(ck.put("k", "x" * 1_000_000))
        await cluster.sleep(20)
        service.part("012")
        await service.finish(put, "the Put")

    expect_to_pass(scenario)
