"""The helpers that graded tests of the primary/backup service use."""

import pytest
from pbservice_helpers import Service

from common.protocol import View
from lab1_pbservice.pbservice.server import PBServer
from labs.cluster import ForbiddenReply
from tests.graded.lab1 import test_pbservice_data
from tests.simulating import run


def passes(test):
    for seed in range(5):
        outcome = run(test, "lab1_pbservice", seed)
        assert outcome.status == "passed", f"seed {seed}: {outcome.message}"


@pytest.mark.parametrize("arguments", [(), ("pb-1",), ("pb-1", True), ("pb-1", False)])
def test_starting_and_killing_the_primary_does_nothing_else(arguments):
    async def test(cluster):
        service = await Service.start(cluster, 2)
        assert await service.kill_primary(*arguments) == View(3, "pb-2", "")
        assert list(cluster.names) == ["vs", "pb-1", "pb-2"]
        assert not cluster.restarted

    passes(test)


def test_the_primary_of_a_new_view_is_killed_only_when_its_backup_can_take_over():
    async def test(cluster):
        service = await Service.start(cluster, 2, second_backup=True)
        assert "pb-2" in cluster.restarted
        ck = await service.clerk("ck-1")
        await service.put(ck, "a", "1")
        await service.replace_backup(ck)
        await service.kill_any_primary()
        await service.check(ck, "a", "1")

    passes(test)


def test_a_test_can_check_the_replies_of_the_view_server():
    def forbid(caller, *_):
        raise ForbiddenReply(f"vs answered {caller}")

    async def test(cluster):
        cluster.restrict("vs", forbid)
        await Service.start(cluster, 1)

    assert "vs answered pb-1" in run(test, "lab1_pbservice", 1).message


def test_a_primary_may_fall_silent_after_one_message_to_its_backup(monkeypatch):
    async def send_once(self, batch):
        await self.host.call("pb-2", self.replica.forward(batch))
        await self.host.sleep(1000)

    async def test(cluster):
        service = await Service.start(cluster, 1)
        await service.add_server()
        for link in test_pbservice_data.BOTH_WAYS:
            cluster.hold(*link)
        await test_pbservice_data.begin_transfer(cluster)
        assert cluster.calls("pb-2", "pb-1") == 1

    monkeypatch.setattr(PBServer, "forward", send_once)
    passes(test)
