"""An essential test limits its suite only if it fails again when it is repeated."""

import json

import msgspec
import pytest

from labs.scoring import points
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
    """All else works."""
'''


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.parametrize(("failing", "expected"), [([1], 9), ([1, 2], 5)])
def test_only_a_second_failure_limits_the_suite(tmp_path, world, failing, expected):
    (tmp_path / "test_it.py").write_text(TESTS)
    (tmp_path / "seeds.py").write_text(f"FAILING = {failing}")
    lab("test", tmp_path / "test_it.py", "--world", world, "--seed", 1, "--json", tmp_path / "result.json", status=1)
    result = json.loads((tmp_path / "result.json").read_text())
    assert result["points"] == expected
    assert result["tests"][0]["failed_seeds"] == [1]

    for test in result["tests"]:
        del test["passed_again"]
    assert points.total(msgspec.convert(result["tests"], list[Result])) == 5, "stored results keep their limit"
