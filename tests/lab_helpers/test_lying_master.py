"""The tests of the sharded service must not believe a configuration that would make their checks empty."""

import pytest
from shardkv_helpers import A, Service

from common.protocol import DEFAULT_SHARDS, NOBODY, Config
from lab3_shardkv.shardmaster.clerk import Clerk
from labs.cluster import Cluster
from labs.simulation.one_run import run


@pytest.mark.parametrize(
    ("shards", "groups", "message"),
    [
        ([], [A], "the number of shards"),
        ([A] * DEFAULT_SHARDS, [*range(A, A + 20)], "group 101 has never joined"),
        ([A] + [NOBODY] * (DEFAULT_SHARDS - 1), [A], "group 0 has shards"),
    ],
)
def test_an_impossible_configuration_fails_the_test(
    monkeypatch: pytest.MonkeyPatch, shards: list[int], groups: list[int], message: str
) -> None:
    async def lie(*_: object) -> Config:
        return Config(1, shards, {gid: ["somebody"] for gid in groups})

    async def ask(cluster: Cluster) -> None:
        service = await Service.start(cluster, 1)
        await service.join(A)
        await service.config()

    monkeypatch.setattr(Clerk, "query", lie)
    outcome = run(ask, "lab3_shardkv", 1)
    assert outcome.status == "failed"
    assert message in outcome.message
