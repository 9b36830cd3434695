"""A test in real processes waits while the processors are crowded, but not forever."""

import os
from types import SimpleNamespace

import psutil
import pytest

from labs.processes import crowding


@pytest.mark.parametrize(
    ("load", "busy", "is_crowded"),
    [
        ("9.1 5.0 2.2 10/412 777\n", 100.0, True),
        ("9.1 5.0 2.2 9/412 777\n", 100.0, False),  # two other tasks for each processor
        ("9.1 5.0 2.2 60/4120 777\n", 30.0, False),  # the tasks of other containers
        ("", 100.0, False),
        (None, 100.0, False),
    ],
)
def test_a_machine_is_crowded_if_many_tasks_wait_for_its_busy_processors(monkeypatch, tmp_path, load, busy, is_crowded):
    if load is not None:
        (tmp_path / "loadavg").write_text(load)
    monkeypatch.setattr(crowding, "LOAD", tmp_path / "loadavg")
    monkeypatch.setattr(os, "cpu_count", lambda: 4)
    monkeypatch.setattr(psutil, "cpu_percent", lambda: busy)
    assert crowding.is_crowded() == is_crowded


@pytest.mark.parametrize(("crowded_for", "waits"), [(0, 0), (3, 3), (1000, crowding.LONGEST_WAIT)])
def test_the_wait_ends_with_the_crowding_or_after_a_while(monkeypatch, crowded_for, waits):
    pauses = []
    monkeypatch.setattr(crowding, "time", SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append))
    monkeypatch.setattr(crowding, "is_crowded", lambda: sum(pauses) < crowded_for)
    crowding.wait_for_room()
    assert waits <= sum(pauses) <= waits + 0.5
