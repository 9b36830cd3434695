"""Designs that avoid the work of a lab get at most about half of the points for it.

Each design is a module that replaces parts of the reference solution. Its code does not look at the tests. It works as
long as nothing fails, but something important is missing: data dies with a server, decisions need no majority, or
shards never move.
"""

import shutil
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from labs.runner.discovery import graded_items
from labs.runner.one_test import GradedItem
from labs.simulation.workers import SimWorker
from labs.support.paths import root
from labs.support.suites import find_suites

HERE: Final = Path(__file__).parent
PATIENCE: Final = 0.3
"""Time limits are shorter here, because most of these tests fail at a time limit."""
HIDE_DATA_IN_VIEWS: Final = ("view_service_keeps_data", "view_service_is_the_backup", "backup_is_a_relay")
"""These designs run without the check of the view service's replies. They could hide their data in valid replies."""


class Avoided(NamedTuple):
    """A design that avoids the work of a suite, and how many points it may get."""

    design: str
    suite: str
    passes: str
    """A test that it passes. This shows that the design works at all."""
    most: int
    """The most points that it may get."""


DESIGNS: Final = [
    Avoided("view_service_keeps_data", "pbservice", "test_clerk_keeps_trying", 20),
    Avoided("view_service_is_the_backup", "pbservice", "test_single_primary", 23),
    Avoided("view_service_protects_the_primary", "pbservice", "test_single_primary", 8),
    Avoided("backup_is_a_relay", "pbservice", "test_single_primary", 24),
    Avoided("clerks_write_back", "pbservice", "test_single_primary", 23),
    Avoided("backup_has_the_only_copy", "pbservice", "test_single_primary", 27),
    Avoided("answers_first", "pbservice", "test_single_primary", 23),
    Avoided("forwards_after_answering", "pbservice", "test_single_primary", 27),
    Avoided("silence_confirms", "pbservice", "test_single_primary", 23),
    Avoided("living_peer_decides", "paxos", "test_single_proposer", 16),
    Avoided("living_peer_decides", "paxosrsm", "test_places", 6),
    Avoided("living_peer_decides", "shardmaster", "test_basic", 15),
    Avoided("no_first_phase", "paxos", "test_single_proposer", 16),
    Avoided("votes_without_values", "paxos", "test_single_proposer", 17),
    Avoided("votes_without_values", "kvpaxos", "test_basic", 11),
    Avoided("votes_without_values", "shardmaster", "test_basic", 15),
    Avoided("votes_without_values", "shardkv", "test_nobody_serves_at_first", 7),
    Avoided("votes_without_values_at_first", "shardkv", "test_nobody_serves_at_first", 14),
    Avoided("first_value_wins", "kvpaxos", "test_basic", 17),
    Avoided("first_value_wins", "shardkv", "test_nobody_serves_at_first", 12),
    Avoided("most_common_value_wins", "kvpaxos", "test_basic", 15),
    Avoided("silence_is_a_vote", "kvpaxos", "test_basic", 14),
    Avoided("silence_is_a_vote", "shardkv", "test_nobody_serves_at_first", 7),
    Avoided("syncs_after_answering", "durability", "test_server_alone", 12),
    Avoided("followers_vote_before_syncing", "durability", "test_server_alone", 12),
    Avoided("slow_sync_is_done", "durability", "test_server_alone", 16),
    Avoided("syncs_after_answering", "sharddurability", "test_attack_on_shards_and_disks", 4),
    Avoided("answers_before_votes", "kvpaxos", "test_memory_grows_with_clients_only", 11),
    Avoided("registers_without_a_log", "kvpaxos", "test_basic", 14),
    Avoided("first_group_keeps_shards", "shardkv", "test_any_key", 7),
    Avoided("masters_keep_data", "shardkv", "test_nobody_serves_at_first", 5),
    Avoided("groups_are_caches", "shardkv", "test_nobody_serves_at_first", 17),
    Avoided("shards_only_seem_to_move", "sharddurability", "test_masters_restart", 4),
    Avoided("shards_are_not_reported", "shardkv", "test_nobody_serves_at_first", 2),
]


@pytest.mark.parametrize("avoided", DESIGNS, ids=lambda avoided: f"{avoided.design}-{avoided.suite}")
@pytest.mark.sampled
def test_avoided_work_gives_few_points(avoided: Avoided, tmp_path: Path) -> None:
    (suite,) = find_suites(avoided.suite)
    package = tmp_path / suite.package
    shutil.copytree(root() / suite.package, package, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(HERE / "designs" / f"{avoided.design}.py", package)
    with (package / "roles.py").open("a") as roles:
        roles.write(f"\nimport {suite.package}.{avoided.design}\n")
        if avoided.design in HIDE_DATA_IN_VIEWS:
            roles.write("from labs.cluster import Cluster\nCluster.restrict = lambda *_: None\n")
    tests = graded_items(suite)

    with SimWorker() as worker:

        def passes(item: GradedItem) -> bool:
            (outcome,) = worker.run(item.file, item.name, suite.package, [1], [tmp_path], PATIENCE, failed_twice=False)
            return outcome.status == "passed"

        assert passes(tests[avoided.passes])
        points = {name: item.grade.points for name, item in tests.items()}
        for item in sorted(tests.values(), key=lambda item: item.grade.within):  # the shortest first
            if sum(points.values()) <= avoided.most:
                return
            if not passes(item):
                del points[item.name]
    assert sum(points.values()) <= avoided.most, f"{avoided.design} passes these tests: {points}"


def test_every_design_is_tested() -> None:
    assert {file.stem for file in (HERE / "designs").glob("*.py")} == {avoided.design for avoided in DESIGNS}
