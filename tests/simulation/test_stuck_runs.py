"""Test the report about a simulated run that is stuck: it shows which servers wait for each other."""

import asyncio

import pytest
from echo_lab.roles import Echo, Lend, Relay
from plays import play
from syrupy.assertion import SnapshotAssertion

from labs.cluster.hang_report import summary
from labs.simulation.sim_cluster import SimCluster
from labs.testing import live_memory
from tests.simulating import run


async def deadlock(cluster: SimCluster) -> None:
    """Let two servers wait for each other."""
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    for one, other in ("ab", "ba"):
        cluster.spawn(cluster.call(one, Lend(other), timeout=None))
    await cluster.until(lambda: False, 3.0, "something that never comes")


def test_a_cycle_of_waiting_servers_is_reported() -> None:
    outcome = play(deadlock)
    assert outcome.status == "failed"
    assert "waited 3 s" in outcome.message
    report = summary(outcome.stuck)
    assert "a waits for b (Lend, 3.0 s), b waits for a (Lend, 3.0 s): a cycle" in report
    assert "in on_lend: async with lock:" in outcome.stuck


def test_a_paused_server_is_not_part_of_a_cycle() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await cluster.start("echo", "b")
        cluster.spawn(cluster.call("b", Relay("a", "x", seconds=0.5, timeout=100.0), timeout=None))
        await cluster.sleep(0.1)
        cluster.pause("b")
        await cluster.call("a", Relay("b", "x", timeout=100.0), timeout=2.0)

    report = play(scenario).stuck
    assert "a waits for b (Echo, 2.0 s)" in report
    assert "cycle" not in report


def test_a_timeout_says_what_each_server_did_last(snapshot: SnapshotAssertion) -> None:
    async def scenario(cluster: SimCluster) -> None:
        for name in "abcd":
            await cluster.start("echo", name)
        await cluster.call("a", Relay("b", "x"))
        await cluster.until(lambda: False, 1.0, "nothing")

    report = play(scenario).stuck
    assert "last sent Echo to b" in report
    assert "last answered Echo from a" in report
    assert summary(report) == snapshot(name="summary")
    assert report == snapshot(name="report")


def test_a_test_of_memory_does_not_say_that_no_task_runs() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await live_memory(cluster, ["a"])
        await cluster.until(lambda: False, 1.0, "less memory")

    report = play(scenario).stuck
    assert summary(report) == ""
    assert "a: running" in report


def test_a_test_of_memory_still_shows_servers_that_wait() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await live_memory(cluster, [])
        await deadlock(cluster)

    assert "a cycle" in summary(play(scenario).stuck)


@pytest.mark.parametrize(("true_from", "status"), [(29.99, "passed"), (30.1, "failed")])
def test_a_wait_that_backs_off_keeps_its_first_checks_and_its_time_limit(true_from: float, status: str) -> None:
    checks = []

    async def scenario(cluster: SimCluster) -> None:
        def holds() -> bool:
            checks.append(cluster.now())
            return cluster.now() >= true_from

        await cluster.until(holds, 30.0, "the end", back_off=True)

    assert play(scenario).status == status
    assert checks[:100] == pytest.approx([number * 0.02 for number in range(100)])
    assert checks[-1] == pytest.approx(30.0)
    assert len(checks) < 150


def test_a_repeated_run_has_the_same_report() -> None:
    one, other = play(deadlock), play(deadlock)
    assert (one.sim.digest, one.stuck) == (other.sim.digest, other.stuck)


def test_a_run_without_further_events_has_a_report() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await cluster.start("echo", "b")
        cluster.tap("b", sources=["a"])
        cluster.hold("a", "b")
        cluster.cut("b", "a")
        await cluster.call("a", Relay("b", "x", timeout=float("inf")), timeout=None)

    outcome = play(scenario)
    assert outcome.message.startswith("Deadlock")
    report = outcome.stuck
    assert "requests from a to b are held back" in report
    assert "a waits for b (Echo, 0.0 s)" in report  # 0.0 s, because the deadlock is noticed at once
    assert "nobody can call a: its links are cut" in report


def test_a_call_of_the_test_without_reply_leads_to_a_report() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await cluster.start("echo", "b")
        await cluster.call("a", Relay("b", "x", seconds=100.0, timeout=100.0), timeout=2.0)

    outcome = play(scenario)
    assert "CallFailed" in outcome.message
    assert "b has not answered Echo: it sleeps" in summary(outcome.stuck)


def test_a_run_that_reaches_its_time_limit_has_a_report() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await cluster.start("echo", "b")
        await cluster.call("a", Relay("b", "x", seconds=100.0, timeout=100.0), timeout=None)

    outcome = play(scenario, limit=5.0)
    assert outcome.message.startswith("TimeLimit")
    assert outcome.stuck.startswith("At 5.0 s:")
    assert "a waits for b (Echo, 5.0 s)" in outcome.stuck


@pytest.mark.parametrize("busy", [True, False])
def test_the_report_contains_the_state_of_working_servers(busy: bool) -> None:
    """A report is written when the time limit is reached, and after a deadlock. The test itself must not continue."""
    went_on = False

    async def scenario(cluster: SimCluster) -> None:
        nonlocal went_on
        await cluster.start("ticker" if busy else "echo", "a")
        await cluster.start("echo", "b")
        await cluster.start("echo", "c")
        await cluster.kill("c")
        await cluster.start("echo", "d")
        assert await cluster.call("b", Echo("x")) == "x"
        assert await cluster.call("d", Echo("be slow")) == "be slow"
        for _ in range(500 if busy else 0):
            await cluster.sleep(0.01)
        if not busy:
            await asyncio.Event().wait()
        went_on = True

    outcome = play(scenario, limit=4.9)
    assert outcome.message.startswith("TimeLimit" if busy else "Deadlock")
    asked = outcome.stuck.split("\n\n")
    (of_b,) = (each for each in asked if each.startswith("b: running"))
    assert "Max() returned Number(seq=0)" in of_b
    (of_c,) = (each for each in asked if each.startswith("c:"))
    assert "Max()" not in of_c
    (of_d,) = (each for each in asked if each.startswith("d: running"))
    assert "Max() is not answered" in of_d
    assert not went_on
    assert outcome.sim.virtual_seconds == (4.9 if busy else pytest.approx(0.01, abs=0.02))
    assert play(scenario, limit=4.9).stuck == outcome.stuck


def test_a_task_that_waits_outside_of_the_labs_code_is_reported() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("ticker", "a")
        await cluster.until(lambda: False, 1.0, "nothing")

    report = play(scenario).stuck
    assert "  task every\n" in report
    assert "in every: await host.sleep(wait)\n" in report


def test_a_server_that_is_paused_is_not_asked() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await cluster.start("echo", "b")
        cluster.pause("b")
        await asyncio.Event().wait()

    report = play(scenario).stuck
    assert "paused: b" in report
    assert report.count("Max() returned Number(seq=-1)") == 1


@pytest.mark.simulated("echo_lab")
async def test_completed_calls_are_not_reported(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    assert await cluster.call("a", Relay("b", "x")) == "x"
    assert await cluster.call("a", Relay("b", "x", seconds=5.0, timeout=1.0)) == "failed"
    assert cluster.snapshot_now("a").calls == []


def test_other_failures_have_no_such_report() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        assert await cluster.call("a", Echo("x")) == "y"

    assert play(scenario).stuck == ""


def test_an_operation_without_a_reply_is_reported() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        cluster.history.begin("ck-1", "get", "k", None, cluster.now())
        await cluster.until(lambda: False, 1.0, "nothing")

    assert 'ck-1: get "k", for 1.0 s' in play(scenario).stuck


def test_the_report_begins_with_the_line_at_which_a_clerk_waits() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("viewserver", "vs")
        clerk = await cluster.clerk("ck", viewserver="vs")
        cluster.spawn(clerk.get("k"))
        await cluster.until(lambda: False, 1.0, "an answer")

    first, where, *_ = summary(run(scenario, "lab1_pbservice", 1).stuck).splitlines()[1:]
    assert first.startswith("  ck has not answered Get: it ")
    assert where.startswith("    at pbservice/clerk.py:")
