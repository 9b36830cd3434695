"""The graded tests accept what the assignment allows, even where the reference solution does something else."""

import asyncio
from contextlib import suppress

import pytest

from common.host import CallFailed
from common.protocol import GetShards
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.shardkv import clerk, server
from lab3_shardkv.shardmaster import clerk as master_clerk
from labs.simulation.one_run import run
from tests.graded.lab3 import test_shardkv as originals
from tests.graded.lab3 import test_shardkv_failures as groups
from tests.graded.lab3 import test_shardmaster_failures as masters
from tests.graded.lab3 import test_shardmaster_replicas as replicas


@pytest.mark.parametrize(
    "test",
    [
        masters.test_master_that_lost_its_memory,
        masters.test_attack_without_rules,
        replicas.test_retry_at_a_restarted_master,
        groups.test_server_without_memory,
        groups.test_attack_without_rules,
    ],
)
def test_a_restarted_replica_may_stay_empty(monkeypatch, test):
    def only_in_first_life(method, instead):
        original = getattr(PaxosRSM, method)
        monkeypatch.setattr(PaxosRSM, method, lambda rsm, *args: instead() if rsm.host.lives else original(rsm, *args))

    only_in_first_life("submit", asyncio.Future)
    only_in_first_life("_fetch_state", asyncio.Future)
    only_in_first_life("_advance", lambda: None)
    for seed in range(1, 4):
        outcome = run(test, "lab3_shardkv", seed)
        assert outcome.status == "passed", outcome.message


@pytest.mark.parametrize(
    "test", [masters.test_long_outage, groups.test_pauses_between_questions, originals.test_concurrent_moves_unreliable]
)
@pytest.mark.sampled
def test_pauses_of_10_ms_are_enough(monkeypatch, test):
    ask_one = server.ShardKV._ask

    async def ask_all(self, handover, request):
        for name in handover.to.servers:
            with suppress(CallFailed):
                await self.host.call(name, GetShards(), timeout=0.1)
        return await ask_one(self, handover, request)

    monkeypatch.setattr(server.ShardKV, "_ask", ask_all)
    monkeypatch.setattr(server, "LOOK_INTERVAL", 0.01)
    for module in (clerk, server, master_clerk):
        monkeypatch.setattr(module, "FIRST_PAUSE", 0.01)
        monkeypatch.setattr(module, "LAST_PAUSE", 0.01)
    outcome = run(test, "lab3_shardkv", 1)
    assert outcome.status == "passed", outcome.message
