"""A design that leaves out the hard part of a lab fails the test that is about this part.

Each design is a module that replaces parts of the reference solution. It works as long as nothing fails, but something
important is missing: data dies with a server, decisions need no majority, or shards never move.
"""

import shutil
from pathlib import Path

import pytest

from labs.runner.discovery import graded_items
from labs.simulation.workers import SimWorker
from labs.support.paths import root
from labs.support.suites import find_suites

DESIGNS = Path(__file__).with_name("designs")
PATIENCE = 0.3
"""Time limits are shorter here, because many of these tests fail at a time limit."""
BASIC = {
    "pbservice": "test_single_primary",
    "paxos": "test_single_proposer",
    "paxosrsm": "test_places",
    "kvpaxos": "test_basic",
    "shardmaster": "test_basic",
    "shardkv": "test_basic_join_leave",
    "durability": "test_server_alone",
    "sharddurability": "test_join_leave_restart",
}
"""A test of each suite that its designs pass. This shows that they work at all."""
NOTICED = [
    ("answers_first", "pbservice", "test_primary_dies_after_answering"),
    ("forwards_after_answering", "pbservice", "test_primary_dies_after_answering"),
    ("silence_confirms", "pbservice", "test_silent_backup"),
    ("backup_has_the_only_copy", "pbservice", "test_data_survives_the_backup"),
    ("living_peer_decides", "paxos", "test_proposer_is_cut_off"),
    ("no_first_phase", "paxos", "test_proposer_is_cut_off"),
    ("no_promises", "paxos", "test_rivals"),
    ("votes_without_values", "paxos", "test_proposer_is_cut_off"),
    ("first_value_wins", "paxos", "test_minority_missed_a_decision"),
    ("most_common_value_wins", "paxos", "test_late_accepts"),
    ("silence_is_a_vote", "paxos", "test_silence_is_no_vote"),
    ("answers_before_votes", "kvpaxos", "test_cut_off_after_answering"),
    ("registers_without_a_log", "kvpaxos", "test_late_write"),
    ("votes_without_values", "shardmaster", "test_master_is_cut_off_after_answering"),
    ("votes_without_values_at_first", "shardkv", "test_server_is_cut_off_after_answering"),
    ("first_value_wins", "shardkv", "test_server_returns_with_an_older_request"),
    ("silence_is_a_vote", "shardkv", "test_servers_hear_nothing"),
    ("groups_are_caches", "shardkv", "test_groups_alone"),
    ("syncs_after_answering", "durability", "test_one_sync_is_not_enough"),
    ("followers_vote_before_syncing", "durability", "test_one_sync_is_not_enough"),
    ("slow_sync_is_done", "durability", "test_one_sync_is_not_enough"),
    ("syncs_after_answering", "sharddurability", "test_answers_wait_for_syncs"),
]
NOT_REPLICATED = [
    ("clerks_write_back", "pbservice"),
    *(("one_server", suite) for suite in ("paxos", "paxosrsm", "kvpaxos", "shardmaster", "shardkv", "sharddurability")),
    ("first_group_keeps_shards", "shardkv"),
    ("masters_keep_data", "shardkv"),
]


def statuses(design, suite, tests, folder):
    """Run these tests on a design, in the simulation with seed 1."""
    (suite,) = find_suites(suite)
    package = folder / suite.package
    shutil.copytree(root() / suite.package, package, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(DESIGNS / f"{design}.py", package / "design.py")
    with (package / "roles.py").open("a") as roles:
        roles.write(f"\nfrom {suite.package} import design\nROLES = ROLES | getattr(design, 'ROLES', {{}})\n")
    items = [graded_items(suite)[test] for test in tests]
    with SimWorker() as worker:
        return [
            outcome.status
            for item in items
            for outcome in worker.run(item.file, item.name, suite.package, [1], [folder], PATIENCE, failed_twice=False)
        ]


@pytest.mark.parametrize(("design", "suite", "test"), NOTICED)
@pytest.mark.sampled
def test_a_wrong_design_fails_its_test(design, suite, test, tmp_path):
    # One design already fails the basic test, which reads at another server.
    basic = "test_memory_grows_with_clients_only" if design == "answers_before_votes" else BASIC[suite]
    assert statuses(design, suite, [basic, test], tmp_path) == ["passed", "failed"]


@pytest.mark.parametrize(("design", "suite"), NOT_REPLICATED)
def test_a_service_without_replication_fails_an_essential_test(design, suite, tmp_path):
    essential = [name for name, item in graded_items(*find_suites(suite)).items() if item.grade.essential]
    basic, *others = statuses(design, suite, [BASIC[suite], *essential], tmp_path)
    assert basic == "passed"
    assert "failed" in others


def test_every_design_is_tested():
    assert {file.stem for file in DESIGNS.glob("*.py")} == {design for design, *_ in (*NOTICED, *NOT_REPLICATED)}
