"""Correct solutions pass the generated programs of each service, and the programs find mistakes."""

import pytest

from labs.course.mistakes import Mistake
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from labs.runner.selection import select, select_one
from tests.commands import lab
from tests.solutions.test_tabled_mistakes import COURSE, TABLED, reference_of
from tests.solutions.unseen import package_of

FOUND = {
    "pbservice": "the duplicate table stays behind",
    "paxos": "an acceptor accepts without looking at what it promised",
    "paxosrsm": "holes are not filled",
    "kvpaxos": "a retry is a new request",
    "shardkv": "the duplicate table stays behind when a shard moves",
}
"""For each suite, a mistake of the tables that needs a fault."""


@pytest.mark.slow
@pytest.mark.parametrize("course", [(), ("--edition", "mit2015"), ("--edition", "eecs491")], ids=" ".join)
def test_the_reference_passes(course):
    lab("test", "-k", "generated", *course, "--world", "sim", "--seeds", 20, "-n", 1, status=0)


@pytest.mark.slow
def test_the_reference_passes_in_real_processes():
    lab("test", "-k", "generated", "-n", 3, status=0)


@pytest.mark.slow
@pytest.mark.parametrize("solution", ["lab1_pulling_backup", "lab2-textbook", "lab3_pulled_shards"])
def test_another_design_passes(solution, tmp_path):
    unchanged = Mistake("", solution, "", (), ())
    with trial(unchanged, package_of(solution, tmp_path), Options(course=COURSE, world="sim")) as design:
        for item in select(COURSE, [solution[:4]], "generated"):
            runs = design.run(item, range(21, 41), digests=False)
            assert [run for run in runs if run.status != "passed"] == []


@pytest.mark.slow
@pytest.mark.parametrize("suite", FOUND)
def test_programs_find_a_mistake(suite):
    item = select_one(COURSE, f"{suite}::test_generated")
    (mistake,) = [each for name, each in TABLED if (name, each.name) == (item.suite.lab, FOUND[suite])]
    with trial(mistake, reference_of(item.suite.lab), Options(course=COURSE, world="sim")) as planted:
        *_, last = planted.run(item, range(1, 301), until_failure=True, digests=False)
    assert last.status == "failed"
