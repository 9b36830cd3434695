"""Test `lab test --for`, which looks for rare failures for a given time."""

import re
import signal
import subprocess
import time
from collections import Counter
from itertools import islice
from pathlib import Path
from typing import Final

import psutil
import pytest

from labs.catalogue.selection import select
from labs.course import inherited_course
from labs.runner.seed_search import EXTRA_RUNS_PER_ROUND, schedule_runs
from labs.screen.search_command import not_reached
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


def test_storms_and_attacks_run_more_often_and_no_seed_is_repeated() -> None:
    tests = ["a.py::test_storm", "a.py::test_basic", "a.py::test_attack"]
    rounds = [*islice(schedule_runs(tests, 7, storms=[tests[0], tests[2]]), 2 * (3 + 2 * EXTRA_RUNS_PER_ROUND))]
    assert Counter(test for test, _ in rounds) == {
        tests[0]: 2 + 2 * EXTRA_RUNS_PER_ROUND,
        tests[1]: 2,
        tests[2]: 2 + 2 * EXTRA_RUNS_PER_ROUND,
    }
    assert [test for test, _ in rounds[:3]] == tests
    assert len(set(rounds)) == len(rounds)


def test_a_sweep_skips_no_seed() -> None:
    rounds = islice(schedule_runs(["basic", "sweep"], 7, ["sweep"]), 2 * (2 + EXTRA_RUNS_PER_ROUND))
    assert [seed for test, seed in rounds if test == "sweep"] == [*range(7, 7 + 2 * (1 + EXTRA_RUNS_PER_ROUND))]


def test_each_test_has_a_turn_before_any_sweep() -> None:
    rounds = islice(schedule_runs(["sweep", "a.py::test_storm", "basic"], 1, ["sweep"]), 3)
    assert [test for test, _ in rounds] == ["a.py::test_storm", "basic", "sweep"]


def test_the_tests_without_a_turn_are_named_and_whole_suites_only_once() -> None:
    items = select(inherited_course(), ["paxos::test_max", "paxos::test_rivals", "kvpaxos::test_basic"])
    assert not_reached(items, [item.key for item in items]) == ""
    assert not_reached(items, ["paxos::test_max"]) == (
        "2 of the 3 tests did not run, so give them more time: paxos::test_rivals kvpaxos"
    )


@pytest.mark.slow
def test_a_short_search_says_which_tests_it_did_not_reach(rare: Path, tmp_path: Path) -> None:
    done = commands.lab("test", rare, "--world", "sim", "--for", "0.001s", "-n", 1, folder=tmp_path, status=0)
    assert re.search(r"^1 of the 2 tests did not run.*test_rare.py::test_right$", done.stdout, re.MULTILINE)
    assert "--seed" not in done.stdout


@pytest.mark.slow
def test_the_search_ends_with_the_first_failure_and_explains_it(rare: Path, tmp_path: Path) -> None:
    done = commands.lab("test", rare, "--world", "sim", "--for", "1h", "--out", tmp_path / "run", folder=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    assert re.search(r"^\d+ runs of 2 tests passed, and one failed, with seeds 1 to \d+\.", done.stdout)
    assert "Seed 25 fails" in done.stdout
    assert re.search(r"^replay .*::test_rare --world sim --seed 25$", done.stdout, re.MULTILINE)


@pytest.mark.slow
def test_the_next_search_goes_on_behind_the_seeds_of_the_last_one(rare: Path, tmp_path: Path) -> None:
    done = commands.lab("test", rare, "--world", "sim", "--seed", "26", "--for", "5s", folder=tmp_path, status=0)
    (newest, following) = re.findall(r"2 tests passed, with seeds 26 to (\d+)\. .* add --seed (\d+)\.$", done.stdout)[0]
    assert int(following) == int(newest) + 1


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
    assert re.match(r"interrupted: \d+ runs of \d tests? passed", said)
    assert not any(worker.is_running() for worker in workers)
