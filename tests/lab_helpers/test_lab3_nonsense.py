"""The tests of lab 3 give a verdict, and do not crash, if replies have the right type but make no sense."""

from collections.abc import Callable

import pytest
from shardkv_helpers import Service

from common.protocol import NOBODY, Config, GetShards, Shard, Shards
from lab3_shardkv.shardkv.server import ShardKV
from lab3_shardkv.shardmaster.clerk import Clerk
from labs.cluster import Cluster
from labs.course import inherited_course
from labs.runner.discovery import graded_items
from labs.simulation.one_run import run

CONFIGS: dict[str, Callable[[Config], Config]] = {
    "no shards": lambda real: Config(real.num, [], real.groups),
    "no groups": lambda real: Config(real.num, real.shards, {}),
    "a negative number": lambda real: Config(-5, real.shards, real.groups),
    "a huge number": lambda real: Config(2**40, real.shards, real.groups),
    "an unknown group": lambda real: Config(real.num, [77] * len(real.shards), {77: []}),
    "one shard for each small group": lambda real: Config(
        real.num, ([*real.groups] + [max(real.groups, default=NOBODY)] * 99)[: len(real.shards)], real.groups
    ),
    "all shards for one group": lambda real: Config(
        real.num, [max(real.groups, default=NOBODY)] * len(real.shards), real.groups
    ),
}
REPORTS: dict[str, Callable[[Shards], Shards]] = {
    "no shards": lambda real: Shards(real.num, []),
    "an unknown shard": lambda real: Shards(real.num, [*real.shards, Shard(999, "serving", -1, -1)]),
    "wrong numbers": lambda real: Shards(real.num, [Shard(-99, has.state, 0, has.keys) for has in real.shards]),
}
QUICK = {
    "shardmaster": ["test_move", "test_minimal_after_leaves", "test_late_retry_of_a_move", "test_minority_waits"],
    "shardkv": [
        "test_server_without_memory",
        "test_clerks_find_those_who_can",
        "test_group_starts_late",
        "test_group_is_switched_off",
        "test_changes_pile_up",
        "test_arriving_notes_replace_none",
    ],
}
"""Tests that pick shards and groups from a configuration."""


def expect_verdict(suite: str, name: str) -> None:
    """Run a graded test. It may pass or fail, but may raise no other exception than `AssertionError`."""
    crashes: list[Exception] = []

    async def watched(cluster: Cluster) -> None:
        try:
            await graded_items(inherited_course(), inherited_course().find_suites(suite)[0])[name].function(cluster)
        except Exception as error:
            if not isinstance(error, AssertionError):
                crashes.append(error)
            raise

    run(watched, "lab3_shardkv", 1, patience=0.2)
    for crash in crashes:
        raise crash


@pytest.mark.parametrize(
    ("suite", "lie"),
    [(suite, lie) for suite in QUICK for lie in CONFIGS if suite == "shardmaster" or "number" not in lie],
)
def test_a_senseless_configuration_gets_a_verdict(monkeypatch: pytest.MonkeyPatch, suite: str, lie: str) -> None:
    honest = Clerk.query

    async def query(self: Clerk, num: int = -1) -> Config:
        return CONFIGS[lie](await honest(self, num))

    def look_done(self: Service, gid: int, said: Shards, config: Config) -> bool:
        return True  # as if the groups told the same lie

    monkeypatch.setattr(Clerk, "query", query)
    monkeypatch.setattr(Service, "_has_settled", look_done)
    for name in QUICK[suite]:
        expect_verdict(suite, name)


@pytest.mark.parametrize("lie", REPORTS)
def test_a_senseless_report_of_shards_gets_a_verdict(monkeypatch: pytest.MonkeyPatch, lie: str) -> None:
    honest = ShardKV.get_shards

    def get_shards(self: ShardKV, request: GetShards) -> Shards:
        return REPORTS[lie](honest(self, request))

    monkeypatch.setattr(ShardKV, "get_shards", get_shards)
    expect_verdict("shardkv", "test_any_key")
