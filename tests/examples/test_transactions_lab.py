"""The reference solution of transactions keeps its bounds, and the graded tests accept other designs."""

import shutil
from collections import Counter
from itertools import count

import pytest
from shardkv_helpers import A, B, C

from labs.catalogue.discovery import graded_items
from labs.cluster.grading import in_episode
from labs.course import inherited_course
from labs.simulation.sim_cluster import SimCluster
from labs.testing import NONE, Edit, Faults
from tests.commands import ROOT, lab
from tests.lab_helpers.random_answers import Liar
from tests.simulating import run

COURSE = inherited_course()
LAB = COURSE.known["transactions"]
helpers = LAB.load("transactions_helpers.py")

COMPLETE = 'self._start(f"attempt {begun.number}", partial(self._complete, begun.number))'
DESIGNS = {
    "patient, one participant after another": [
        Edit("server.py", "VOTE_WITHIN: Final = 1.5", "VOTE_WITHIN: Final = 4.8"),
        Edit("server.py", "ABORT_AFTER: Final = 3.5", "ABORT_AFTER: Final = 4.8"),
        Edit("server.py", "LOOK_INTERVAL: Final = 0.1", "LOOK_INTERVAL: Final = 0.25"),
        Edit("server.py", COMPLETE, "await self._complete(begun.number)"),
        Edit(
            "server.py",
            "votes = await asyncio.gather(*(self._vote_of(each, attempt.number) for each in attempt.participants))",
            """
            votes = []
            for each in attempt.participants:
                if all(isinstance(vote, Result) for vote in votes):
                    votes.append(await self._vote_of(each, attempt.number))
            """,
        ),
    ],
    "hasty, every server does every job": [
        Edit("server.py", "ABORT_AFTER: Final = 3.5", "ABORT_AFTER: Final = 1.0"),
        Edit("server.py", "PATIENCE: Final = 1.0", "PATIENCE: Final = 0.0"),
        Edit("calls.py", "TIMEOUT: Final = 0.7", "TIMEOUT: Final = 0.25"),
    ],
}


@pytest.fixture
def simulate(monkeypatch):
    """A function that runs a scenario on the reference solution. It must pass."""
    monkeypatch.syspath_prepend(LAB.solution)

    def passes(scenario):
        outcome = run(scenario, "transactions", limit=200)
        assert outcome.status == "passed", outcome.message

    return passes


def test_a_waiting_operation_has_one_attempt_however_long_the_outage(simulate):
    async def scenario(cluster):
        store, (a, b) = await helpers.start(cluster)
        store.tap_between(A, B, Faults(request_lost=1.0))
        swapping = await store.begin_swap(a, b)
        await cluster.sleep(12)
        await store.until_locks(store.groups[A], lambda locks: locks.attempts == 1, "one attempt")
        store.tap_between(A, B, NONE)
        await store.finish(swapping, "the Swap")

    simulate(scenario)


def test_slow_votes_do_not_delay_a_later_abort(simulate):
    async def scenario(cluster):
        store, (a, b) = await helpers.start(cluster)
        store.tap_between(A, B, Faults(delay=2.2))
        for _ in range(3):
            await store.answer(helpers.swap(store.ck, a, b), "a slow Swap", 60)
            await cluster.sleep(7)
        gate = helpers.Gate(store, "Prepare", "Abort")
        swapping = await store.begin_swap(a, b)
        await cluster.until(lambda: gate.named("Abort"), 5, "an Abort")
        await store.abandon(swapping)
        gate.open()

    simulate(scenario)


def test_attempts_that_overtake_another_are_forgotten_without_further_operations(simulate):
    async def scenario(cluster):
        store, (a, b, c) = await helpers.start(cluster, 3)
        store.part_groups(A, C)
        swapping = await store.begin_swap(a + "1", c)
        await store.until_locked(A, a + "1")
        for _ in range(15):
            await store.swap(a, b)
        await cluster.sleep(0.1)
        await cluster.kill(store.groups[A][0])
        cluster.heal()
        await store.finish(swapping, "the Swap")
        await store.until_locks(store.servers(), lambda locks: not locks.attempts, "no records")

    simulate(scenario)


def test_the_parts_keep_their_points():
    points = Counter()
    for item in graded_items(COURSE, *LAB.suites).values():
        points[item.grade.part] += item.grade.points
    assert points == {"A": 22, "B": 17, "C": 26, "D": 15, "E": 20}


@pytest.mark.parametrize("design", DESIGNS)
@pytest.mark.slow
def test_a_solution_of_another_design_gets_all_points(design, tmp_path):
    for package in ROOT / "lab2_kvpaxos", ROOT / "lab3_shardkv", LAB.solution / "transactions":
        shutil.copytree(package, tmp_path / package.name)
    for edit in DESIGNS[design]:
        file = tmp_path / "transactions" / edit.file
        file.write_text(edit.apply(file.read_text()))
    done = lab("test", "transactions", "--submission", ".", "--world", "sim", "--seeds", "1", folder=tmp_path, status=0)
    assert "100/100" in done.stdout


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["Config", "Shards", "Values", "Locks"])
def test_senseless_replies_crash_no_episode(kind, monkeypatch):
    """The lies begin when the step is stopped, so they reach the meanwhiles and the checks that watch."""
    monkeypatch.syspath_prepend(LAB.solution)
    peek, seeds = SimCluster.peek, count(1)

    async def lie(cluster, address, request, timeout):
        reply = await peek(cluster, address, request, timeout)
        is_due = cluster.episode_triggered and type(reply).__name__ == kind
        return Liar(next(seeds)).lie(request, reply) if is_due else reply

    monkeypatch.setattr(SimCluster, "peek", lie)
    for item in (each for each in graded_items(COURSE, *LAB.suites).values() if each.grade.episodes):
        episodes = run(item.function, "transactions").episodes
        assert episodes
        for episode in episodes[: item.grade.episodes]:
            outcome = run(in_episode(item.function, episode), "transactions", limit=item.grade.within)
            assert outcome.status != "error", f"{episode}: {outcome.message}"
