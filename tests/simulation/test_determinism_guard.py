"""Test that the simulation stops code that would make runs differ, and names its line."""

import datetime
import importlib
import inspect
import linecache
import os
import random
import re
import signal
import threading
import time
from pathlib import Path

import pytest
from echo_lab import mischief
from echo_lab.roles import Echo, Misbehave
from plays import passes, play

from labs.cluster.outcome import Outcome
from labs.course import LabTestSettings
from labs.course.tracebacks import is_user_code
from labs.simulation import determinism_guard, event_loop
from labs.simulation.sim_cluster import SimCluster

with determinism_guard.installed():  # a worker also installs the guard before it imports a lab
    importlib.reload(mischief)


def misbehave(how: str) -> Outcome:
    """Run a server that calls this function of `mischief.py`."""

    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "s-1")
        await cluster.call("s-1", Misbehave(how))

    return play(scenario)


def marked(how: str) -> str:
    """Return the line marked with `# marked` in the function `how`, in the format of error messages."""
    lines, start = inspect.getsourcelines(mischief.MISDEEDS[how])
    (number,) = [number for number, line in enumerate(lines, start) if line.endswith("# marked\n")][-1:]
    return f"{mischief.__file__}:{number} in {how}: {lines[number - start].strip()}"


@pytest.mark.parametrize(
    ("how", "instead"),
    [
        ("real_time", "use host.now()"),
        ("real_time_ns", "use host.now()"),
        ("imported_clock", "use host.now()"),
        ("performance_counter", "use host.now()"),
        ("date_and_time", "use host.now()"),
        ("imported_date_and_time", "use host.now()"),
        ("today", "use host.now()"),
        ("real_sleep", "use await host.sleep(seconds)"),
        ("hidden_mistake", "use await host.sleep(seconds)"),
        ("thread", "use host.spawn(coroutine)"),
        ("thread_of_asyncio", "use host.spawn(coroutine)"),
        ("real_socket", "use host.serve and host.call"),
        ("socket_of_asyncio", "use host.serve and host.call"),
        ("real_process", "can start, pause and kill processes"),
        ("fork", "can start, pause and kill processes"),
        ("global_randomness", "use host.random"),
        ("imported_randomness", "use host.random"),
        ("unseeded_randomness", "use host.random"),
        ("randomness_of_the_system", "use host.random"),
        ("secret", "use host.random"),
        ("universal_identifier", "use host.random"),
        ("process_number", "use host.name"),
    ],
)
def test_code_that_cannot_be_repeated_is_reported_with_its_line(how: str, instead: str) -> None:
    outcome = misbehave(how)
    assert outcome.status == "error"
    assert outcome.message.startswith("NotSimulated: s-1 used ")
    assert marked(how) in outcome.message
    assert instead in outcome.message


@pytest.mark.parametrize("how", ["logging_is_allowed", "seeded_randomness", "dates_that_are_known"])
def test_code_that_can_be_repeated_is_allowed(how: str) -> None:
    outcome = misbehave(how)
    assert outcome.status == "passed", outcome.message


def test_a_forgotten_await_is_reported_with_its_line() -> None:
    outcome = misbehave("forgotten_await")
    assert outcome.status == "failed"
    assert "ForgottenAwait: s-1 never awaited the coroutine SimHost.sleep" in outcome.message
    assert marked("forgotten_await") in outcome.message


def test_a_forgotten_await_in_the_test_is_reported_with_its_line() -> None:
    async def scenario(cluster: SimCluster) -> None:
        cluster.sleep(1)  # type: ignore[unused-coroutine]
        await cluster.sleep(1)

    outcome = play(scenario)
    assert outcome.status == "failed"
    assert "the test never awaited the coroutine SimCluster.sleep" in outcome.message
    assert "cluster.sleep(1)  # type: ignore" in outcome.message


def test_code_that_never_waits_is_stopped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.mistakes.MOST_COMPUTING", 0.1)
    outcome = misbehave("endless_loop")
    assert outcome.status == "failed"
    assert outcome.sim.runaway
    assert "Runaway: s-1 makes no progress while it handles Misbehave\n" in outcome.message
    assert "at echo_lab/mischief.py:" in outcome.message
    assert " in endless_loop: while True:" in outcome.message


def test_a_loop_in_which_time_does_not_pass_is_stopped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_loop, "MAX_STEPS_PER_INSTANT", 1000)
    outcome = misbehave("busy_waiting")
    assert outcome.status == "failed"
    assert outcome.sim.runaway
    assert re.search(r"Runaway: s-1 .* no time passes .* Misbehave", outcome.message)
    assert "in busy_waiting: await asyncio.sleep(0)" in outcome.message
    assert "call its clear()" in outcome.message


def test_a_deadlock_is_reported_with_the_lines_that_wait() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "s-1")
        cluster.spawn(cluster.call("s-1", Echo("x", seconds=5.0), timeout=None))
        await cluster.sleep(0.1)
        cluster.pause("s-1")
        await cluster.call("s-1", Echo("y"), timeout=None)  # here

    outcome = play(scenario)
    assert outcome.status == "failed"
    assert outcome.message.startswith("Deadlock: at 0.102 s all tasks are waiting")
    assert 'await cluster.call("s-1", Echo("y"), timeout=None)  # here' in outcome.message
    assert "paused: s-1" in outcome.stuck
    assert "in on_echo: await host.sleep(request.seconds)" in outcome.stuck


def test_a_time_limit_is_reported_with_the_line_of_the_test() -> None:
    async def wait_in_vain(cluster: SimCluster) -> None:
        while True:
            await cluster.sleep(0.1)  # here

    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("ticker", "s-1")
        await wait_in_vain(cluster)  # from here

    outcome = play(scenario, limit=5.0)
    assert outcome.status == "failed"
    assert outcome.message.startswith("TimeLimit: not done after 5 s of virtual time")
    assert any("# from here" in linecache.getline(*frame) for frame in outcome.finding.frames)
    assert "await cluster.sleep(0.1)  # here" in outcome.message


@pytest.mark.parametrize(
    ("how", "name"),
    [
        ("shared_counter", "_numbers"),
        ("shared_dictionary", "_seen"),
        ("shared_number", "_counter"),
        ("shared_class", "Registry.known"),
    ],
)
def test_variables_that_all_servers_share_must_not_change(how: str, name: str) -> None:
    outcome = misbehave(how)
    assert outcome.status == "error"
    assert f"the shared variable {name} changed during the run\n  at echo_lab/mischief.py:" in outcome.message


def test_the_guard_changes_nothing_outside_of_a_run() -> None:
    with determinism_guard.installed():
        assert time.time() > 0
        assert time.monotonic_ns() > 0
        time.sleep(0)
        threading.Thread(target=int).start()
        mischief.universal_identifier(None)  # type: ignore[arg-type]
        mischief.date_and_time(None)  # type: ignore[arg-type]


def test_the_code_of_servers_and_tests_is_recognised() -> None:
    root = Path(determinism_guard.__file__).parents[2]
    for own in (
        "lab1_pbservice/pbservice/server.py",
        "labs/graded/lab1/test_pbservice.py",
        "tests/simulation/plays.py",
    ):
        assert is_user_code(str(root / own))
    for foreign in (
        determinism_guard.__file__,
        str(root / "common" / "host.py"),
        os.__file__,
        pytest.__file__,
        "<string>",
    ):
        assert not is_user_code(foreign)


def test_the_guard_is_removed_after_a_run() -> None:
    before = time.time, time.sleep, random.random, os.urandom, datetime.datetime

    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "s-1")

    passes(scenario)
    assert before == (time.time, time.sleep, random.random, os.urandom, datetime.datetime)


def test_no_timer_watches_the_check_of_the_history():
    """A lab's own check may compute for long. That is no endless loop of a server."""
    delays = []

    def note_timers(_history):
        delays.append([signal.getitimer(timer)[0] for timer in (signal.ITIMER_REAL, signal.ITIMER_VIRTUAL)])

    async def scenario(cluster: SimCluster) -> None:
        note_timers(None)
        cluster.rules = LabTestSettings(check=note_timers)

    assert play(scenario).status == "passed"
    assert all(delays[0])
    assert delays[1] == [0, 0]
