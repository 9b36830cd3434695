"""Test simulated processes: starting, killing, pausing and restarting them, their logs and memory, and their errors."""

from typing import Any

import pytest
from echo_lab.roles import Count, Echo, Keep, Misbehave, Relay
from plays import play

from common.host import CallFailed
from labs.cluster import ServerStopped
from labs.cluster.faults import Faults
from labs.course import LabTestSettings
from labs.simulation.sim_cluster import SimCluster

pytestmark = pytest.mark.simulated("echo_lab")


async def test_start_returns_when_the_server_can_be_reached(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    assert cluster.running("a")
    assert await cluster.call("a", Relay("a", "x")) == "x"
    assert not cluster.running("b")


async def test_an_invalid_start_is_refused(cluster: SimCluster) -> None:
    with pytest.raises(ServerStopped, match=r"a: echo_lab\.roles has no 'queen' in ROLES, only echo, "):
        await cluster.start("queen", "a")
    with pytest.raises(ValueError, match="invalid name"):
        await cluster.start("echo", "../a")
    with pytest.raises(ServerStopped, match=r"ROLES\['echo'\] in echo_lab.*: got an unexpected .* 'colour'"):
        await cluster.start("echo", "c", colour="red")
    await cluster.start("echo", "b")
    with pytest.raises(ValueError, match="already a server named"):
        await cluster.start("echo", "b")
    with pytest.raises(ValueError, match="b is still running"):
        await cluster.restart("b")


def test_a_role_that_serves_nothing_is_an_error() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("silent", "a")

    outcome = play(scenario)
    assert outcome.status == "failed"
    assert "a (silent) returned without serving anything" in outcome.message


async def test_a_server_gets_a_copy_of_its_arguments(cluster: SimCluster) -> None:
    peers = ["b"]
    await cluster.start("gossip", "a", peers=peers)
    peers.clear()  # this must not change the server's copy: without a peer, the server would fail
    await cluster.start("echo", "b")
    await cluster.sleep(1)
    assert await cluster.call("b", Count()) > 0


async def test_kill_runs_no_finally_and_fails_the_callers_at_once(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    answer = cluster.spawn(cluster.call("a", Relay("b", "x", seconds=1.0)))
    own = cluster.spawn(cluster.call("b", Echo("y", seconds=1.0)))
    await cluster.sleep(0.5)
    start = cluster.now()
    await cluster.kill("b")
    assert not cluster.running("b")
    assert await answer == "failed"
    with pytest.raises(CallFailed, match="b died"):
        await own
    assert cluster.now() - start < 0.03
    assert await cluster.call("a", Relay("b", "z")) == "failed"
    await cluster.sleep(10)
    assert "done with" not in cluster.log("b")
    await cluster.kill("b")  # killing it again is allowed


async def test_the_request_of_a_killed_caller_is_still_executed(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    doomed = cluster.spawn(cluster.call("a", Relay("b", "x", seconds=1.0)))
    await cluster.sleep(0.5)
    await cluster.kill("a")
    with pytest.raises(CallFailed):
        await doomed
    await cluster.sleep(1)
    assert "done with x" in cluster.log("b")


async def test_a_restarted_server_has_forgotten_everything(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b", greeting="good day")
    cluster.cut("b", "a")
    await cluster.call("a", Relay("b", "x"))
    assert await cluster.call("b", Count()) == 1
    await cluster.kill("b")
    await cluster.restart("b")
    assert cluster.running("b")
    assert await cluster.call("b", Count()) == 0
    assert await cluster.call("a", Relay("b", "x")) == "x"
    assert await cluster.call("b", Relay("a", "x")) == "failed"  # the link is still cut
    assert cluster.log("b").count("good day from b") == 2


async def test_a_deaf_server_is_deaf_after_a_restart(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    cluster.deafen("a")
    await cluster.kill("a")
    await cluster.restart("a")
    assert await cluster.call("a", Relay("a", "x")) == "failed"


async def test_a_restarted_server_has_new_random_numbers(cluster: SimCluster) -> None:
    def draw(cluster: SimCluster, name: str) -> tuple[float, ...]:
        random = cluster.network.processes[name].host.random
        return tuple(random.random() for _ in range(5))

    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    drawn = {draw(cluster, "a"), draw(cluster, "b")}
    await cluster.kill("a")
    await cluster.restart("a")
    drawn.add(draw(cluster, "a"))
    assert len(drawn) == 3


async def test_a_paused_server_does_nothing_until_it_is_resumed(cluster: SimCluster) -> None:
    await cluster.start("ticker", "t")
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    await cluster.sleep(0.95)
    ticks = cluster.log("t").count("tick")
    cluster.pause("t")
    cluster.pause("b")
    cluster.pause("b")
    assert cluster.running("b")
    impatient = cluster.spawn(cluster.call("a", Relay("b", "x", timeout=1.0)))
    patient = cluster.spawn(cluster.call("a", Relay("b", "y", timeout=10.0)))
    mine = cluster.spawn(cluster.call("b", Echo("z"), timeout=None))
    await cluster.sleep(5)
    assert impatient.result() == "failed"  # the call has ended with a timeout
    assert not patient.done()
    assert not mine.done()
    assert cluster.log("t").count("tick") == ticks
    cluster.resume("t")
    cluster.resume("b")
    cluster.resume("b")
    assert await patient == "y"
    assert await mine == "z"
    assert await cluster.call("b", Count()) == 3
    await cluster.sleep(0.95)
    assert cluster.log("t").count("tick") == ticks + 11  # one late, one right after it, nine regular ones


async def test_a_paused_caller_gets_its_replies_when_it_is_resumed(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    in_time = cluster.spawn(cluster.call("a", Relay("b", "x", seconds=0.5, timeout=1.0)))
    too_late = cluster.spawn(cluster.call("a", Relay("b", "y", seconds=1.5, timeout=1.0)))
    await cluster.sleep(0.1)
    cluster.pause("a")
    await cluster.sleep(5)
    cluster.resume("a")
    assert await in_time == "x"
    assert await too_late == "failed"


async def test_a_paused_server_can_be_killed(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    cluster.pause("a")
    answer = cluster.spawn(cluster.call("a", Echo("x"), timeout=None))
    await cluster.sleep(0.1)
    await cluster.kill("a")
    with pytest.raises(CallFailed, match="a died"):
        await answer
    await cluster.restart("a")
    assert await cluster.call("a", Echo("x")) == "x"
    cluster.resume("a")


async def test_only_a_running_server_can_be_paused(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.kill("a")
    for change in (cluster.pause, cluster.resume):
        with pytest.raises(ValueError, match="a is not running"):
            change("a")
    assert cluster.memory("a") == 0


async def test_a_server_can_be_killed_while_it_starts(cluster: SimCluster) -> None:
    start = cluster.spawn(cluster.start("echo", "a"))
    await cluster.sleep(0.001)
    await cluster.kill("a")
    with pytest.raises(ServerStopped, match="a was killed while it started"):
        await start
    await cluster.restart("a")
    assert await cluster.call("a", Echo("x")) == "x"


def test_the_log_has_the_output_of_a_server_with_times() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.sleep(1)
        print("the test's own words")
        await cluster.start("echo", "a", greeting="two\nlines")
        await cluster.start("echo", "b")
        await cluster.kill("a")
        assert cluster.log("a").splitlines() == [
            "  1.000000 --- start echo",
            "  1.002000 two",
            "  1.002000 lines from a",
            "  1.004000 --- kill",
        ]
        await cluster.call("b", Misbehave("logging_is_allowed"))
        assert "into the log" in cluster.log("b")
        raise AssertionError("for its logs")

    outcome = play(scenario)
    assert set(outcome.logs) == {"a", "b", "test"}
    assert outcome.logs["test"] == "the test's own words\n"


async def test_the_memory_of_a_server_includes_its_data_and_requests(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    empty = cluster.memory("a")
    await cluster.call("a", Keep(1_000_000))
    assert 1_000_000 <= cluster.memory("a") - empty < 1_010_000
    assert cluster.memory("b") < 1_000_000
    cluster.spawn(cluster.call("a", Echo("x" * 500_000, seconds=1.0)))
    await cluster.sleep(0.1)
    assert 1_500_000 <= cluster.memory("a") - empty < 1_510_000  # this includes the request in progress
    await cluster.call("a", Keep(0))
    await cluster.sleep(1)
    assert cluster.memory("a") - empty < 510_000


def test_an_exception_in_a_handler_stops_the_server_and_the_test() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "s-1")
        await cluster.call("s-1", Misbehave("no such misdeed"))

    outcome = play(scenario)
    assert outcome.status == "failed"
    assert "s-1 (echo) exited unexpectedly\nKeyError" in outcome.message
    assert "roles.py" in outcome.message
    assert "KeyError: 'no such misdeed'" in outcome.message
    assert "asyncio" not in outcome.message  # only the lines of the server are shown
    assert "KeyError: 'no such misdeed'" in outcome.logs["s-1"]


def test_a_traceback_does_not_continue_a_print_without_a_newline() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "s-1")
        cluster.network.processes["s-1"].write("unfinished")
        await cluster.call("s-1", Misbehave("no such misdeed"))

    assert " unfinished\n" in play(scenario).logs["s-1"]


def test_a_server_must_not_exit() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "s-1")
        await cluster.call("s-1", Misbehave("exits"))

    outcome = play(scenario)
    assert outcome.status == "failed"
    assert "s-1 (echo) exited unexpectedly" in outcome.message
    assert "in exits\n    sys.exit(0)\n" in outcome.message
    assert outcome.message.endswith("SystemExit: 0")


def test_an_exception_in_a_server_ends_a_wait_of_the_test_at_once() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("broken", "s-1")
        await cluster.sleep(100)

    outcome = play(scenario)
    assert outcome.status == "failed"
    assert "s-1 (broken) exited unexpectedly\nZeroDivisionError" in outcome.message
    assert "ZeroDivisionError: one of its own" in outcome.message
    assert outcome.sim.virtual_seconds < 1


def test_other_servers_cannot_reach_a_stopped_server() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await cluster.start("broken", "b")
        with pytest.raises(ServerStopped):
            await cluster.sleep(1)
        assert not cluster.running("b")
        assert await cluster.call("a", Relay("b", "x")) == "failed"

    outcome = play(scenario)
    assert outcome.status == "failed"  # the test fails even if it catches the exception
    assert "ZeroDivisionError" in outcome.message


def test_an_exception_in_a_task_of_the_test_is_a_crash_of_the_test() -> None:
    async def scenario(cluster: SimCluster) -> None:
        async def fail() -> None:
            raise ValueError("nobody awaits me")

        cluster.spawn(fail())
        await cluster.sleep(1)

    outcome = play(scenario)
    assert outcome.status == "error"
    assert "ValueError: nobody awaits me" in outcome.message


def test_checks_after_the_run_happen_only_if_it_passed() -> None:
    seen: list[Any] = []

    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")

    async def failing(cluster: SimCluster) -> None:
        raise AssertionError("failed before")

    def unhappy(cluster: object) -> None:
        seen.append(cluster)
        raise AssertionError("the history is not linearizable")

    assert play(scenario, rules=LabTestSettings(unhappy)).status == "failed"
    assert play(failing, rules=LabTestSettings(unhappy)).message.endswith("failed before")
    assert len(seen) == 1


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.sampled
async def test_servers_survive_many_faults(cluster: SimCluster, seed: int) -> None:
    names = ["a", "b", "c"]
    for name in names:
        await cluster.start("gossip", name, peers=[peer for peer in names if peer != name])
    for _ in range(20):
        name = cluster.random.choice(names)
        match cluster.random.randrange(4):
            case 0:
                await cluster.kill(name)
                await cluster.restart(name)
            case 1:
                cluster.pause(name)
                await cluster.sleep(0.1)
                cluster.resume(name)
            case 2:
                cluster.tap(name, Faults(0.1, 0.2, 0.2, 0.2))
            case 3:
                cluster.partition([name], [peer for peer in names if peer != name])
        await cluster.sleep(0.1)
        cluster.heal()
