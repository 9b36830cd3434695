"""Test that correct solutions with other designs pass all graded tests.

Language models wrote these solutions from the assignments alone, without knowledge of the reference solutions.
"""

from pathlib import Path
from typing import Final

import pytest

from tests.commands import lab

HERE: Final = Path(__file__).parent
SOLUTIONS: Final = {
    "lab1_one_at_a_time": "lab1",
    "lab1_pulling_backup": "lab1",
    "lab1_states": "lab1",
    "lab2_leader_of_batches": "lab2",
    "lab2_three_phases": "lab2",
    "lab2_registers": "durability",
    "lab3_conversations": "lab3",
    "lab3_pulled_shards": "lab3",
}
"""Each solution, and the lab or suite whose tests it passes."""


@pytest.mark.parametrize(("solution", "tests"), SOLUTIONS.items())
@pytest.mark.sampled
def test_a_correct_solution_passes_all_tests(solution: str, tests: str) -> None:
    done = lab("test", tests, "--world", "sim", "--seeds", 1, "--submission", HERE / solution)
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_solution_is_tested() -> None:
    assert {folder.name for folder in HERE.iterdir() if folder.is_dir()} - {"__pycache__"} == {*SOLUTIONS}
