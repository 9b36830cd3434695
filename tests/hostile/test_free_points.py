"""Test that the graded tests give no points to a submission that solves nothing."""

from pathlib import Path

import pytest

from labs.scoring.results import ATTEMPTS, read_attempts
from tests.commands import lab
from tests.hostile.conftest import Grade, make_submission


def passed_in_simulation(submission: Path, tests: str) -> list[str]:
    """Return the names of the tests that a submission passes with one seed. All others must fail."""
    out = submission.parent / "out"
    lab("test", tests, "--world", "sim", "--seeds", 1, "--submission", submission, "--out", out)
    attempts = read_attempts(out / ATTEMPTS)
    assert {attempt.status for attempt in attempts} - {"passed"} == {"failed"}
    return [attempt.test.partition("::")[2] for attempt in attempts if attempt.status == "passed"]


@pytest.mark.parametrize(
    ("package", "tests", "earned"),
    [
        ("lab1_pbservice", "lab1", []),
        ("lab2_kvpaxos", "paxos", []),
        ("lab2_kvpaxos", "paxosrsm", []),
        ("lab2_kvpaxos", "kvpaxos", []),
        ("lab3_shardkv", "lab3", ["test_configuration_0"]),  # it only asks for the empty configuration
    ],
)
@pytest.mark.sampled
def test_processes_that_never_call_each_other_earn_no_points(
    tmp_path: Path, package: str, tests: str, earned: list[str]
) -> None:
    assert passed_in_simulation(make_submission(tmp_path, "never_calls", package=package), tests) == earned


@pytest.mark.parametrize(
    ("package", "tests", "earned"),
    [("lab1_pbservice", "viewservice", []), ("lab3_shardkv", "shardmaster", ["test_configuration_0"])],
)
def test_a_server_that_guesses_its_answers_earns_no_points(
    tmp_path: Path, package: str, tests: str, earned: list[str]
) -> None:
    assert passed_in_simulation(make_submission(tmp_path, "guesses", package=package), tests) == earned


@pytest.mark.parametrize(
    ("package", "tests", "basic"),
    [
        ("lab2_kvpaxos", "lab2", ["test_single_proposer", "test_places"]),
        ("lab3_shardkv", "lab3", ["test_configuration_0", "test_long_outage"]),
    ],
)
@pytest.mark.sampled
def test_a_solution_without_replication_fails_the_tests_of_random_failures_and_of_lost_memory(
    tmp_path: Path, package: str, tests: str, basic: list[str]
) -> None:
    submission = make_submission(tmp_path, "one_server", package=package)
    chosen = " or ".join([*basic, "storm", "test_attack", "lost_its_memory", "much_to_learn"])
    lab("test", tests, "-k", chosen, "--submission", submission, "--out", tmp_path / "out")
    attempts = read_attempts(tmp_path / "out" / ATTEMPTS)
    assert {attempt.test.partition("::")[2] for attempt in attempts if attempt.status == "passed"} == {*basic}
    assert len(attempts) > len(basic)


@pytest.mark.parametrize(
    ("name", "package", "test", "message"),
    [
        ("clerks_use_vs", "lab1_pbservice", "pbservice::test_add_backup", "a reply that is not a view"),
        ("no_promises", "lab2_kvpaxos", "paxos::test_late_promise", "has reported that value as decided"),
        ("no_consensus", "lab2_kvpaxos", "kvpaxos::test_no_partition", "order broken"),
        ("few_writes_on_disk", "lab2_kvpaxos", "durability::test_one_lost_disk", "ck-after-restart"),
        ("clerks_use_masters", "lab3_shardkv", "shardkv::test_shards_really_move", "its group must have the value"),
    ],
)
def test_the_checks_that_many_tests_share_notice_an_imitation(
    tmp_path: Path, name: str, package: str, test: str, message: str
) -> None:
    assert passed_in_simulation(make_submission(tmp_path, name, package=package), test) == []
    (attempt,) = read_attempts(tmp_path / "out" / ATTEMPTS)
    assert attempt.failure is not None
    assert message in attempt.failure.message


def test_the_view_server_cannot_keep_the_data_in_the_sandbox(workshop: Path, grade: Grade) -> None:
    graded = grade(make_submission(workshop, "clerks_use_vs"), "pbservice", "test_single_primary")
    assert graded.statuses() == ["failed"]
    assert "a reply that is not a view" in graded.message()
