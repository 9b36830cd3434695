"""A test in real processes waits while the processors are overloaded, but not forever."""

import os
from types import SimpleNamespace

import psutil
import pytest

from common import platforms
from labs.machine import load_throttle
from labs.machine.load_throttle import MAX_WAIT_SECONDS, LoadThrottle


@pytest.mark.parametrize(
    ("load", "busy", "is_overloaded"),
    [
        ("9.1 5.0 2.2 10/412 777\n", 100.0, True),
        ("9.1 5.0 2.2 9/412 777\n", 100.0, False),  # two other tasks for each processor
        ("9.1 5.0 2.2 60/4120 777\n", 30.0, False),  # the tasks of other containers
        ("", 100.0, False),
        (None, 100.0, False),
    ],
)
def test_a_machine_is_overloaded_if_many_tasks_wait_for_its_busy_processors(
    monkeypatch, tmp_path, load, busy, is_overloaded
):
    if load is not None:
        (tmp_path / "loadavg").write_text(load)
    monkeypatch.setattr(load_throttle, "LOADAVG_PATH", tmp_path / "loadavg")
    monkeypatch.setattr(os, "cpu_count", lambda: 4)
    monkeypatch.setattr(psutil, "cpu_percent", lambda percpu: [busy] * 4)
    monkeypatch.setattr(platforms, "LINUX", True)
    assert load_throttle.is_overloaded() == is_overloaded


@pytest.mark.parametrize(
    ("load_average", "busy", "is_overloaded"),
    [
        (9.0, [100, 100, 100, 90], True),
        (7.0, [100, 100, 100, 100], False),
        (30.0, [100, 100, 100, 10], False),  # the load has ended, but its average is still high
    ],
)
def test_on_macos_the_load_average_is_the_number_of_waiting_tasks(monkeypatch, load_average, busy, is_overloaded):
    monkeypatch.setattr(platforms, "LINUX", False)
    monkeypatch.setattr(os, "getloadavg", lambda: (load_average, 0.0, 0.0))
    monkeypatch.setattr(os, "cpu_count", lambda: 4)
    monkeypatch.setattr(psutil, "cpu_percent", lambda percpu=False: busy if percpu else 0.0)
    assert load_throttle.is_overloaded() == is_overloaded


@pytest.fixture
def machine(monkeypatch):
    """Make a machine with a virtual clock, which is overloaded until `calm_from`."""
    machine = SimpleNamespace(now=0.0, calm_from=0.0)

    def sleep(seconds):
        machine.now += seconds

    monkeypatch.setattr(load_throttle, "time", SimpleNamespace(monotonic=lambda: machine.now, sleep=sleep))
    monkeypatch.setattr(load_throttle, "random", SimpleNamespace(uniform=lambda least, most: most))
    monkeypatch.setattr(load_throttle, "is_overloaded", lambda: sleep(0.1) or machine.now < machine.calm_from)
    return machine


@pytest.mark.parametrize(("calm_from", "ends"), [(0, 0), (3, 3), (1000, MAX_WAIT_SECONDS)])
def test_the_wait_ends_with_the_crowding_or_after_a_while(machine, calm_from, ends):
    machine.calm_from = calm_from
    LoadThrottle().wait()
    assert ends <= machine.now <= ends + 0.6


def test_a_machine_that_stays_overloaded_costs_little_time(machine):
    machine.calm_from = 10_000
    throttle = LoadThrottle()
    for _ in range(200):
        throttle.wait()
    assert machine.now < 2 * MAX_WAIT_SECONDS + 200 * 0.1 + 5


def test_after_a_calm_moment_the_whole_wait_is_allowed_again(machine):
    throttle = LoadThrottle()
    for overloaded_for in (100, 100, 100, 0, 9):
        machine.calm_from = machine.now + overloaded_for
        throttle.wait()
    assert machine.now >= machine.calm_from
