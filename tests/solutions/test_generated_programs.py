"""Correct solutions pass the generated programs of each service, and the programs find mistakes."""

import pytest

from labs.catalogue.selection import select, select_one
from labs.cluster.programs import Swarm
from labs.course import read_course
from labs.course.mistakes import Edit, Mistake, plant
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from tests import simulating
from tests.commands import lab
from tests.solutions.test_tabled_mistakes import COURSE, TABLED, reference_of
from tests.solutions.unseen import package_of
from tests.stages.solutions import write_solution

FOUND = {
    "pbservice": "the duplicate table stays behind",
    "paxos": "an acceptor accepts without looking at what it promised",
    "paxosrsm": "a replica never asks for what it missed, and is told of it once",
    "kvpaxos": "a retry is a new request",
    "shardmaster": "a clerk gives a retried request a new number",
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


@pytest.mark.parametrize("suite", ["shardmaster", "shardkv"])
@pytest.mark.parametrize("dropped", [[], ["lab3::A13"], ["lab3::A11", "lab3::B11"]])
def test_a_replica_of_lab_3_restarts_only_in_a_course_with_restarts_and_timeouts(suite, dropped, tmp_path):
    (tmp_path / "course.toml").write_text(f"without_rules = {dropped}")
    player, drawn = select_one(COURSE, f"{suite}::test_generated").grade.player, set()

    async def draw(cluster):
        for seed in range(200):
            drawn.update(method for method, *_ in player(cluster).draw(Swarm(seed)))

    simulating.run(draw, "lab3_shardkv", rules=read_course(str(tmp_path)).rules("lab3_shardkv"))
    assert drawn & {"kill", "restart"} == ({"kill"} if dropped else {"kill", "restart"})


@pytest.mark.slow
@pytest.mark.parametrize(("dropped", "status"), [([], 1), (["lab2::A6"], 0)])
def test_an_attack_demands_forgetting_only_if_the_course_does(dropped, status, tmp_path):
    (tmp_path / "course.toml").write_text(f"without_rules = {dropped}")
    ignores_done = Edit("paxos/paxos.py", "", "Paxos.done = lambda self, seq: None")
    plant(Mistake("", "", "", (ignores_done,), ()), package_of("lab2-textbook", tmp_path / "old"), tmp_path / "mine")
    options = "--course", tmp_path / "course.toml", "--submission", tmp_path / "mine", "--world", "sim", "--seed", 1
    lab("test", "paxos::test_attack_on_peers", *options, status=status)


@pytest.mark.slow
def test_a_service_that_goes_on_after_a_death_must_survive_its_primary_in_an_edition_too(tmp_path):
    write_solution(COURSE, "lab1", 4, tmp_path)  # it does not replicate yet
    options = "--edition", "mit2015", "--submission", tmp_path, "--world", "sim", "--seed", 1
    lab("test", "pbservice", "--episode", "start:3/restart:idle", *options, status=1)
