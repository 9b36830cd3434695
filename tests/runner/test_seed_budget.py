"""Without `--seeds`, the time decides how many seeds run. Passing seeds leave little on the disk."""

import json

import pytest

from labs.runner.seed_budget import allocate_seeds
from tests.commands import lab

SCENARIO = '''
from labs.testing import graded
SUITE = "kvpaxos"
@graded(part="A", points=1, within=20)
async def test_{0}(cluster):
    """Put {0} characters."""
    await cluster.start("kvpaxos", "kv", servers=["kv"])
    await (await cluster.clerk("ck", servers=["kv"])).put("k", "x" * {0})
'''


@pytest.mark.parametrize(
    ("seconds", "counts"),
    [(0.5, [1, 1, 1]), (3.5, [1, 2, 2]), (7, [2, 2, 2]), (8, [2, 3, 2]), (1000, [5, 5, 5])],
)
def test_tests_get_more_seeds_in_turns_and_the_quickest_first(seconds, counts):
    assert allocate_seeds({"a": 4.0, "b": 1.0, "c": 2.0}, seconds, 5) == dict(zip("abc", counts, strict=True))


@pytest.mark.slow
def test_a_folder_of_tests_runs_and_keeps_only_short_histories_of_the_first_seed(tmp_path):
    (tmp_path / "tests").mkdir()
    for length in (10, 100_000):
        (tmp_path / f"tests/test_{length}.py").write_text(SCENARIO.format(length))
    (tmp_path / "tests/test_unit.py").write_text("raise SystemExit")
    done = lab("test", "tests", "--world", "sim", "-n", 1, "--out", "run", folder=tmp_path, status=0)
    assert "Left out: tests/test_unit.py has no SUITE" in done.stderr
    assert "Each test ran with 20 seeds." in done.stdout
    assert len(json.loads((tmp_path / "run/result.json").read_text())["tests"]) == 2
    assert [file.parts[-3:-1] for file in tmp_path.glob("run/**/history.jsonl")] == [("test_10", "1")]
