"""An essential test limits its suite only if it fails again when it is repeated."""

import json

import msgspec
import pytest
from msgspec.structs import replace

from labs.scoring import points
from labs.scoring.results import Attempt, summarise
from labs.scoring.results import TestResult as Result
from tests.commands import lab

TESTS = '''
from labs.testing import graded
from seeds import FAILING

SUITE = "counter"


@graded(part="A", points=1, within=10.0, essential=True)
async def test_essential(cluster):
    """It is replicated."""
    assert cluster.seed not in FAILING


@graded(part="A", points=9, within=10.0)
async def test_other(cluster):
    """All else works. It is still running when the first test is repeated."""
    for _ in range(20_000 * (cluster.world == "sim")):
        await cluster.sleep(0.0001)
    assert cluster.seed != 5
'''


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.parametrize(("failing", "expected"), [([1], 9), ([1, 2], 5)])
@pytest.mark.slow
def test_only_a_second_failure_limits_the_suite(tmp_path, world, failing, expected):
    (tmp_path / "test_it.py").write_text(TESTS)
    (tmp_path / "seeds.py").write_text(f"FAILING = {failing}")
    lab("test", tmp_path / "test_it.py", "--world", world, "--seed", 1, "--json", tmp_path / "result.json", status=1)
    result = json.loads((tmp_path / "result.json").read_text())
    assert result["points"] == expected
    assert result["tests"][0]["failed_seeds"] == [1]

    for test in result["tests"]:
        del test["repeat"]
    assert points.total(msgspec.convert(result["tests"], list[Result])) == 5, "stored results keep their limit"


@pytest.mark.slow
def test_the_repeat_takes_no_seeds_from_other_tests(tmp_path):
    (tmp_path / "test_it.py").write_text(TESTS)
    (tmp_path / "seeds.py").write_text("FAILING = [3]")
    lab("test", tmp_path / "test_it.py", "--world", "sim", "--json", tmp_path / "result.json", status=1)
    assert [test["failed_seeds"] for test in json.loads((tmp_path / "result.json").read_text())["tests"]] == [[3], [5]]


@pytest.mark.parametrize(
    ("repeats", "limits", "is_unclear"),
    [
        (["passed", ""], False, False),
        (["passed", "inconclusive"], False, True),
        (["inconclusive", "failed"], True, False),
    ],
)
def test_the_worst_repeat_counts_and_one_without_a_verdict_needs_attention(repeats, limits, is_unclear):
    blank = Attempt("t", "T", "A", "s", "lab", "process", 1, runs=1, essential=True)
    result = summarise([replace(blank, status="failed" if each else "passed", repeat=each) for each in repeats])
    assert (result.points, result.limits_suite, result.is_unclear) == (0, limits, is_unclear)
