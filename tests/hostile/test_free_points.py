"""Test that the graded tests give no points to a submission that solves nothing."""

import shutil
from pathlib import Path
from typing import Final

import pytest

from labs.scoring.results import ATTEMPTS, read_attempts
from tests.commands import lab

NEVER_CALLS: Final = Path(__file__).parent / "submissions" / "never_calls.py"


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
    (tmp_path / "eve" / package).mkdir(parents=True)
    (tmp_path / "eve" / package / "__init__.py").touch()
    shutil.copy(NEVER_CALLS, tmp_path / "eve" / package / "roles.py")
    lab("test", tests, "--world", "sim", "--seeds", 1, "--submission", tmp_path / "eve", "--out", tmp_path / "out")
    attempts = read_attempts(tmp_path / "out" / ATTEMPTS)
    assert {attempt.status for attempt in attempts} - {"passed"} == {"failed"}
    assert [attempt.test.partition("::")[2] for attempt in attempts if attempt.status == "passed"] == earned
