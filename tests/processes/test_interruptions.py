"""A test in real processes runs again after a sleep, a pause, a kill from outside or the loss of its files."""

import asyncio
import os
import shutil
import signal
from signal import SIGHUP, SIGKILL, SIGSEGV, SIGTERM

import psutil
import pytest
from toy_lab.messages import Echo

from labs.machine import interruptions
from labs.machine.blame import MAX_INTERRUPTED_RUNS
from labs.runner.retries import REQUIRED_PASSES
from labs.testing import NotInTime, safety_check
from tests.processes.test_verdicts import bench, is_not_linearizable, passes  # noqa: F401

pytestmark = pytest.mark.slow

ALWAYS = 100


class Unlucky:
    """A test that has a mishap in its first runs, and then fails. It counts all runs."""

    def __init__(self, mishap, times=1):
        self.runs = 0

        async def test(cluster):
            self.runs += 1
            if self.runs <= times:
                await mishap(cluster)
                raise AssertionError("no answer")

        self.test = test


def kills(victim, number):
    async def mishap(cluster):
        await cluster.start("adder", "a")
        server = psutil.Process(cluster.pid("a"))
        os.kill(server.pid if victim == "server" else server.ppid(), number)
        await cluster.until(lambda: False, 30.0, "the end of a")

    return mishap


async def is_paused(cluster):
    signal.raise_signal(signal.SIGCONT)


async def loses_its_folder(cluster):
    await cluster.start("adder", "a")
    shutil.rmtree(cluster.folder)
    cluster.patience = 0.001  # do not wait for a snapshot, which the server can no longer write


async def loses_its_links(cluster):
    shutil.rmtree(cluster.net)


@pytest.fixture
def sleeps(monkeypatch):
    naps = []
    monkeypatch.setattr(interruptions, "_seconds_asleep", lambda: sum(naps))

    async def mishap(cluster):
        naps.append(600.0)

    return mishap


@pytest.mark.parametrize(
    ("mishap", "reason"),
    [
        (is_paused, "the command was paused"),
        (kills("server", SIGKILL), "a server was killed, and not by the test"),
        (kills("server", SIGTERM), "a server was killed, and not by the test"),
        (kills("fork server", SIGKILL), "the process that starts the servers was killed"),
        (kills("fork server", SIGTERM), "the process that starts the servers was killed"),
        (kills("fork server", SIGHUP), "the process that starts the servers was killed"),
        (loses_its_folder, "the test's files were removed"),
        (loses_its_links, "the test's files were removed"),
    ],
)
def test_one_more_run_decides(bench, mishap, reason):  # noqa: F811
    unlucky = Unlucky(mishap)
    attempt = bench.run(unlucky.test)
    assert (attempt.status, attempt.starved, attempt.failed_seeds, unlucky.runs) == ("passed", 0, [], 2)
    assert attempt.remark == f"a run was repeated, because {reason}"


@pytest.mark.parametrize("is_grading", [False, True])
def test_after_a_sleep_one_more_run_decides_in_grading_too(bench, sleeps, is_grading):  # noqa: F811
    unlucky = Unlucky(sleeps)
    assert (bench.run(unlucky.test, is_grading=is_grading).status, unlucky.runs) == ("passed", 2)


def test_a_sleep_during_the_import_does_not_spoil_later_runs(bench, sleeps, monkeypatch):  # noqa: F811
    real_wait, timeouts = asyncio.wait, [0.0]

    async def wait(futures, timeout):
        if timeouts:
            await sleeps(None)
            timeout = timeouts.pop()
        return await real_wait(futures, timeout=timeout)

    monkeypatch.setattr(asyncio, "wait", wait)
    attempt = bench.run(passes)
    assert (attempt.status, attempt.remark) == ("passed", "a run was repeated, because the machine went to sleep")


def test_a_failure_in_the_next_run_counts(bench, sleeps):  # noqa: F811
    async def sleeps_once(cluster):
        if unlucky.runs == 1:
            await sleeps(cluster)

    unlucky = Unlucky(sleeps_once, ALWAYS)
    assert (bench.run(unlucky.test).status, unlucky.runs) == ("failed", 2)


@pytest.mark.parametrize(
    ("mishap", "status"),
    [
        (is_paused, "inconclusive"),
        (kills("fork server", SIGKILL), "inconclusive"),
        (kills("server", SIGKILL), "failed"),  # it may kill itself
    ],
)
def test_repeats_are_bounded(bench, mishap, status):  # noqa: F811
    unlucky = Unlucky(mishap, ALWAYS)
    attempt = bench.run(unlucky.test, record=None)
    assert (attempt.status, unlucky.runs) == (status, MAX_INTERRUPTED_RUNS)
    assert ("so it has no verdict" in attempt.failure.message) == (status == "inconclusive")


@pytest.mark.parametrize("mishap", [is_paused, kills("fork server", SIGKILL), loses_its_folder])
def test_a_wrong_answer_counts_after_any_mishap(bench, mishap):  # noqa: F811
    async def answers_wrongly(cluster):
        await is_not_linearizable(cluster)
        await mishap(cluster)

    unlucky = Unlucky(answers_wrongly)
    attempt = bench.run(unlucky.test)
    assert (attempt.status, attempt.failure.finding.error, unlucky.runs) == ("failed", "NotLinearizable", 1)


@pytest.mark.parametrize(("error", "status"), [(AssertionError, "failed"), (NotInTime, "passed")])
@pytest.mark.parametrize("is_busy", [False, True])
def test_a_failed_safety_check_counts_after_any_delay(bench, sleeps, error, status, is_busy):  # noqa: F811
    async def disagrees(cluster):
        if not is_busy:
            await sleeps(cluster)
        with safety_check():
            raise error("two decisions")

    bench.busy = [is_busy]
    assert bench.run(Unlucky(disagrees).test).status == status


def test_nothing_excuses_a_limit_that_the_servers_have_exceeded(bench):  # noqa: F811
    async def sends_too_much(cluster):
        await cluster.start("adder", "a")
        cluster.max_replies = 0
        await loses_its_links(cluster)
        await cluster.call("a", Echo("x"))

    unlucky = Unlucky(sends_too_much)
    attempt = bench.run(unlucky.test)
    assert (attempt.status, unlucky.runs) == ("failed", 1)
    assert "sent too much" in attempt.failure.message


def test_in_grading_a_server_that_always_kills_itself_fails(bench):  # noqa: F811
    unlucky = Unlucky(kills("server", SIGKILL), ALWAYS)
    assert (bench.run(unlucky.test, is_grading=True).status, unlucky.runs) == ("failed", MAX_INTERRUPTED_RUNS)


def test_no_delay_excuses_a_crash(bench, sleeps):  # noqa: F811
    async def crashes(cluster):
        await is_paused(cluster)
        await sleeps(cluster)
        await kills("server", SIGSEGV)(cluster)

    bench.busy = [True]
    unlucky = Unlucky(crashes)
    assert (bench.run(unlucky.test).status, unlucky.runs) == ("failed", 1)


@pytest.mark.parametrize(
    ("mishap", "busy", "status", "runs"),
    [
        (kills("fork server", SIGKILL), False, "failed", 1),
        (kills("fork server", SIGTERM), False, "failed", 1),
        (loses_its_links, False, "failed", 1),
        (kills("fork server", SIGKILL), True, "passed", 1 + REQUIRED_PASSES),
        (kills("server", SIGKILL), False, "passed", 1 + REQUIRED_PASSES),
        (is_paused, False, "passed", 1 + REQUIRED_PASSES),
    ],
)
def test_in_grading_a_submission_gets_no_free_run_for_what_it_could_cause(bench, mishap, busy, status, runs):  # noqa: F811
    bench.busy = [busy]
    unlucky = Unlucky(mishap)
    assert (bench.run(unlucky.test, is_grading=True).status, unlucky.runs) == (status, runs)
