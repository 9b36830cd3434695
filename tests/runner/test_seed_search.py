"""Test `lab test --for`, which looks for rare failures for a given time."""

import math
import re
import signal
import subprocess
import time
from functools import reduce
from itertools import count, islice, pairwise
from pathlib import Path
from typing import Final

import msgspec
import psutil
import pytest
from hypothesis import given
from hypothesis import strategies as st

from labs.cluster.outcome import Outcome
from labs.course import inherited_course
from labs.runner import open_failures
from labs.runner.open_failures import Verdict
from labs.runner.options import TestOptions as Options
from labs.runner.passed_seeds import PassedSeeds
from labs.runner.seed_search import FAVOURED_SEEDS, SeedSearch, schedule_runs
from labs.simulation.worker_pool import SimWorker
from tests import commands

RARE: Final = """
from labs.cluster import Cluster
from labs.cluster.grading import graded

SUITE = "viewservice"


@graded(part="A", points=1, within=10.0)
async def test_rare(cluster: Cluster) -> None:
    \"""Seed 25 fails.\"""
    assert cluster.seed != 25


@graded(part="A", points=1, within=10.0)
async def test_right(cluster: Cluster) -> None:
    \"""Every seed passes.\"""
"""


@pytest.fixture
def rare(tmp_path: Path) -> Path:
    """A file with a test that fails with seed 25, and a test that never fails."""
    file = tmp_path / "test_rare.py"
    file.write_text(RARE)
    return file


@pytest.fixture
def search(rare: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """A function that searches with these options until it has this many runs. It returns their tests and seeds."""
    monkeypatch.setattr(open_failures, "runs_folder", lambda: tmp_path / "runs")

    def run(runs, targets=(str(rare),), **options):
        done = []

        def run_jobs(_, jobs):
            for job in islice(jobs, runs):
                done.append((job.test.removeprefix("test_"), *job.seeds))
                yield job, Outcome(job.seeds[0], "passed", real_seconds=1.0)

        monkeypatch.setattr(SimWorker, "run_jobs", run_jobs)
        SeedSearch(Options(course=inherited_course(), targets=targets, world="sim", **options)).run(math.inf, list)
        return done

    return run


def test_storms_get_more_seeds_and_skip_none() -> None:
    runs = schedule_runs({"basic": count(7), "storm": count(7)}, 7, favoured=["storm"])
    storms = [("storm", seed) for seed in range(7, 7 + FAVOURED_SEEDS)]
    assert [*islice(runs, FAVOURED_SEEDS + 2)] == [("basic", 7), *storms, ("basic", 8)]


@given(st.lists(st.sets(st.integers(1, 30))), st.integers(1, 30))
def test_the_new_seeds_are_exactly_those_that_have_not_passed(batches, first) -> None:
    passed = reduce(PassedSeeds.plus, batches, PassedSeeds())
    expected = [seed for seed in range(first, 33) if not any(seed in batch for batch in batches)]
    assert [*islice(passed.others_from(first), len(expected))] == expected
    assert all(before[1] + 1 < after[0] for before, after in pairwise(passed.ranges))


def test_a_search_continues_the_last_one_until_the_code_changes(search, rare: Path) -> None:
    assert search(3) == [("rare", 1), ("right", 1), ("rare", 2)]
    assert search(2) == [("right", 2), ("rare", 3)]
    assert search(2, seed=2) == [("right", 3), ("rare", 4)]
    assert search(1, out=rare.parent / "out") == [("rare", 1)]
    rare.write_text(f"{RARE}# an edit")
    assert search(1) == [("rare", 1)]


def test_the_tests_that_have_not_run_come_first_and_then_the_programs(search) -> None:
    targets = "paxos::test_sweep_of_three_peers", "paxos::test_generated", "paxos::test_max", "paxos::test_rivals"
    assert search(1, ("paxos::test_max",)) == [("max", 1)]
    assert search(4, targets) == [("rivals", 1), ("sweep_of_three_peers", 1), ("generated", 1), ("generated", 2)]
    assert search(2, targets) == [("generated", 3), ("sweep_of_three_peers", 2)]


def test_the_seeds_in_a_record_of_release_0_8_are_known_but_not_skipped() -> None:
    passed = msgspec.json.decode(b'{"code": "abc", "passed_seeds": [1, 20]}', type=Verdict).passed
    assert (20 in passed, 21 in passed, 20 in passed.with_code("abc")) == (True, False, False)


@pytest.mark.slow
def test_a_short_search_counts_the_tests_that_it_did_not_reach(rare: Path, tmp_path: Path) -> None:
    words = "test", rare, "--world", "sim", "--for", "0.001s", "-n", 1
    assert "1 of the 2 tests did not run." in commands.lab(*words, folder=tmp_path, status=0).stdout
    assert "did not run" not in commands.lab(*words, folder=tmp_path, status=0).stdout


@pytest.mark.slow
def test_a_search_skips_the_seeds_of_other_runs_and_explains_its_first_failure(rare: Path, tmp_path: Path) -> None:
    words = "test", rare, "--world", "sim", "-n", 1
    commands.lab(*words, "--seeds", 23, folder=tmp_path, status=0)
    for runs in "2 runs of graded tests (seeds up to 24)", "0 runs":
        done = commands.lab(*words, "--for", "1h", folder=tmp_path, status=1)
        assert done.stdout.startswith(f"{runs} passed, and then one failed.")
        assert "Seed 25 fails" in done.stdout
        assert re.search(r"^replay .*::test_rare --world sim --seed 25$", done.stdout, re.MULTILINE)


@pytest.mark.slow
def test_an_interrupted_search_says_what_passed(rare: Path, tmp_path: Path) -> None:
    words = [*commands.LAB, "test", str(rare), "--world", "sim", "--for", "1h", "--seed", "26"]
    search = subprocess.Popen(words, cwd=commands.ROOT, stdout=subprocess.PIPE, text=True)
    while not (workers := psutil.Process(search.pid).children()):
        assert search.poll() is None
        time.sleep(0.05)
    search.send_signal(signal.SIGINT)
    said, _ = search.communicate(timeout=commands.LIMIT)
    assert search.returncode == 130, said
    assert re.match(r"interrupted: \d+ runs? ", said)
    assert not any(worker.is_running() for worker in workers)
