"""The tests of MIT 6.824 (2015) that have no faults there have none here either."""

import pytest

from labs.catalogue.discovery import graded_items
from labs.cluster.faults import NONE
from labs.course import inherited_course
from labs.traces import events
from tests.simulating import run

FAULTS = {"kill", "crash", "pause", "disk fault", "cut", "hold", "lose request", "lose reply"}
WITHOUT_FAULTS = {
    "viewservice": "first_primary first_backup",
    "pbservice": "single_primary add_backup calls_to_view_server",
    "paxos": "single_proposer many_proposers_same_value many_proposers_different_values out_of_order_instances "
    "forgetting frees_forgotten_memory max_after_done rpc_count many_instances",
    "kvpaxos": "basic concurrent_clients frees_log_memory no_partition",
    "shardmaster": "basic historical_queries move concurrent min minimal_after_joins minimal_after_leaves",
    "shardkv": "basic_join_leave concurrent_moves",
}


def faults_in(suite, test, folder):
    """Return the kinds of faults in the trace of a test. A tap that only counts is no fault."""
    item = graded_items(inherited_course(), *inherited_course().find_suites(suite))[f"test_{test}"]
    assert not item.grade.part.endswith("+")
    assert run(item.function, item.suite.package, 1, item.grade.within, folder).status == "passed"
    _, trace = events.read(folder / events.FILE)
    harmless = "", NONE.in_words()
    return {each.kind for each in trace if each.kind in FAULTS or (each.kind == "tap" and each.text not in harmless)}


@pytest.mark.parametrize(
    ("suite", "test"), [(suite, test) for suite, tests in WITHOUT_FAULTS.items() for test in tests.split()]
)
@pytest.mark.sampled
def test_an_original_without_faults_has_none_in_its_trace(suite, test, tmp_path):
    assert faults_in(suite, test, tmp_path) == set()


@pytest.mark.parametrize(
    ("suite", "test", "faults"),
    [
        ("pbservice", "primary_failure", {"kill"}),
        ("kvpaxos", "progress_in_majority", {"cut"}),
        ("kvpaxos", "basic_unreliable", {"tap", "lose request", "lose reply"}),
        ("durability", "basic_persistence", {"kill"}),
    ],
)
def test_an_original_with_faults_has_only_those_of_its_title(suite, test, faults, tmp_path):
    assert faults_in(suite, test, tmp_path) == faults
