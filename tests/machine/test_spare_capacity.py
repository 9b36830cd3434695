"""An extra test starts only while cores are idle, and while a reserve of memory and of processes is free."""

import os
from types import SimpleNamespace

import pytest

from common import platforms
from labs.machine import available_resources, control_groups, spare_capacity
from labs.machine.available_resources import ProcessLimit
from labs.machine.control_groups import ControlGroup
from labs.machine.spare_capacity import SpareCapacity

GIB = 2**30


class Machine:
    """A machine with a virtual clock, and a container that has no limits until a test writes them."""

    def __init__(self, monkeypatch, container):
        self.now = 1000.0
        self.idle = [1.0, 1.0]
        """For each core, the share of the time in which it is idle."""
        self.ours = {0, 1}
        self.available = 16 * GIB
        self.container = container
        self.container_cores = None
        """How many cores the container keeps busy, or None if it does not count that."""
        self._idle_seconds = [0.0] * 64
        self._container_seconds = 0.0
        groups = [ControlGroup(container)]
        clock = SimpleNamespace(monotonic=lambda: self.now, time=lambda: self.now)
        monkeypatch.setattr(spare_capacity, "time", clock)
        monkeypatch.setattr(spare_capacity.psutil, "cpu_times", self._cpu_times)
        monkeypatch.setattr(spare_capacity.psutil, "virtual_memory", self._memory)
        monkeypatch.setattr(os, "sched_getaffinity", lambda _: self.ours, raising=False)
        monkeypatch.setattr(os, "getuid", lambda: 0)  # for root, `ulimit -u` does not count
        monkeypatch.setattr(platforms, "usable_cores", lambda: len(self.ours))
        monkeypatch.setattr(control_groups, "own", lambda: groups)
        monkeypatch.setattr(control_groups, "own_quota", lambda: control_groups.quota_of(groups))

    def _cpu_times(self, percpu):
        return [SimpleNamespace(idle=seconds) for seconds in self._idle_seconds[: len(self.idle)]]

    def _memory(self):
        return SimpleNamespace(total=24 * GIB, available=self.available)

    def write(self, files):
        for name, text in files.items():
            (self.container / name).write_text(f"{text}\n")

    def admitted(self, *jobs, seconds=10):
        """Let each job ask four times a second. Return how many tests have started."""
        started = 0
        for _ in range(4 * seconds):
            self.now += 0.25
            for core, share in enumerate(self.idle):
                self._idle_seconds[core] += 0.25 * share
            if self.container_cores is not None:
                self._container_seconds += 0.25 * self.container_cores
                self.write({"cpu.stat": f"usage_usec {round(self._container_seconds * 1e6)}\nuser_usec 1"})
            started += sum(job.admits_test() for job in jobs)
        return started


@pytest.fixture
def machine(monkeypatch, tmp_path):
    return Machine(monkeypatch, tmp_path)


def test_two_idle_cores_get_two_more_tests_a_second_until_they_are_busy(machine):
    spare = SpareCapacity()
    assert machine.admitted(spare, seconds=10) == 19  # none in the first second, which is not measured yet
    machine.idle = [0.4, 0.1]
    assert machine.admitted(spare, seconds=1) <= 1
    assert machine.admitted(spare, seconds=10) == 0
    machine.idle = [0.4, 0.4]
    assert machine.admitted(spare, seconds=10) == 19


def test_many_jobs_together_start_no_more_tests_than_one(machine, tmp_path):
    with (tmp_path / "pace").open("wb") as pace:
        assert machine.admitted(*(SpareCapacity(pace.fileno()) for _ in range(12))) == 19


def test_idle_cores_that_we_may_not_use_do_not_count(machine):
    machine.idle = [1.0] * 6 + [0.1, 0.1]
    machine.ours = {6, 7}
    assert machine.admitted(SpareCapacity()) == 0


@pytest.mark.parametrize(
    ("busy_in_container", "idle_share_of_host", "has_room"),
    [(0.5, 0.5, True), (1.8, 0.9, False), (0.5, 0.0, False), (None, 1.0, True), (None, 0.9, False)],
    ids=["room", "quota used up", "host busy", "usage unknown, host idle", "usage unknown, host has some load"],
)
def test_a_container_with_two_of_many_cores(machine, busy_in_container, idle_share_of_host, has_room):
    machine.idle = [idle_share_of_host] * 64
    machine.ours = set(range(64))
    machine.container_cores = busy_in_container
    machine.write({"cpu.max": "200000 100000"} | ({} if busy_in_container is None else {"cpu.stat": "usage_usec 0"}))
    assert machine.admitted(SpareCapacity()) == (19 if has_room else 0)


@pytest.mark.parametrize(
    ("files", "has_room"),
    [
        ({"memory.max": 4 * GIB, "memory.current": 2 * GIB}, True),
        ({"memory.max": 4 * GIB, "memory.current": 3 * GIB}, False),
        ({"memory.max": "max", "memory.high": 4 * GIB, "memory.current": 3 * GIB}, False),
        ({"memory.max": 4 * GIB, "memory.current": 4 * GIB, "memory.stat": f"anon 1\ninactive_file {2 * GIB}"}, True),
        ({"memory.limit_in_bytes": 4 * GIB, "memory.usage_in_bytes": 3 * GIB}, False),
        ({"pids.max": 1000, "pids.current": 500}, True),
        ({"pids.max": 1000, "pids.current": 740}, False),
        ({"pids.max": "max", "pids.current": 740}, True),
    ],
)
def test_a_quarter_of_a_container_stays_free(machine, files, has_room):
    machine.write(files)
    assert (machine.admitted(SpareCapacity()) > 0) == has_room


def test_servers_with_many_threads_need_more_room(machine, monkeypatch):
    monkeypatch.setattr(platforms, "LINUX", True)  # only there do threads count as processes
    machine.write({"pids.max": 1000, "pids.current": 500})
    assert machine.admitted(SpareCapacity(processes=available_resources.processes_of_test("go"))) == 0


def test_memory_that_other_programs_use_is_not_free(machine):
    machine.available = 5 * GIB
    assert machine.admitted(SpareCapacity()) == 0


def test_the_tightest_limit_for_processes_decides(machine, monkeypatch):
    machine.ours = set(range(64))
    machine.write({"pids.max": 1000, "pids.current": 100})
    assert available_resources.process_limit() == ProcessLimit("pids.max", 1000, 100)
    monkeypatch.setattr(os, "getuid", lambda: 1000)
    monkeypatch.setattr(available_resources.resource, "getrlimit", lambda _: (2000, 2000))
    used = 2000 - 3 * available_resources.TEST_PROCESSES
    monkeypatch.setattr(available_resources, "_processes_of_user", lambda: used)
    assert available_resources.process_limit() == ProcessLimit("ulimit -u", 2000, used)
    assert available_resources.max_parallel_tests(4) == 3
    assert machine.admitted(SpareCapacity()) == 0
