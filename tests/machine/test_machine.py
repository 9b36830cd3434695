"""Test how the harness measures whether the machine is too busy. The harness's own work must not count."""

import errno
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from subprocess import PIPE
from unittest.mock import Mock

import pytest

from labs.machine import load_monitor, tcp_table
from labs.machine.available_resources import cores
from labs.machine.load_monitor import MAX_DISK_IO_BYTES, MAX_DISK_READ_BYTES, MAX_LAG, Counters, DiskIO, LoadMonitor
from labs.machine.resource_usage import CpuTimeMeter, SchedulerTimes, scheduler_times_of
from tests.commands import LIMIT, ROOT

WATCHING = """
import threading
from labs.machine.load_monitor import LoadMonitor

measures = threading.Event()
watch = LoadMonitor(used=lambda: measures.set() or 0.0)
watch.start()
measures.wait()
print("measuring", flush=True)
input()
watch.stop()
print(watch.overload_reason())
"""


@pytest.mark.slow
def test_a_pause_of_the_whole_harness_is_a_delay() -> None:
    with subprocess.Popen([sys.executable, "-c", WATCHING], stdin=PIPE, stdout=PIPE, text=True, cwd=ROOT) as harness:
        assert harness.stdout
        harness.stdout.readline()
        harness.send_signal(signal.SIGSTOP)
        time.sleep(10 * MAX_LAG)
        harness.send_signal(signal.SIGCONT)
        said, _ = harness.communicate("\n")
    assert "the harness had to wait" in said


@pytest.mark.anyio
async def test_a_blocked_event_loop_is_no_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    """A server can block the loop, by keeping its folder locked when the harness wants to write a link there."""
    seen = LoadMonitor()
    samples = threading.Semaphore(0)
    monkeypatch.setattr(seen, "_add_tick", lambda *_: samples.release())
    seen.start()
    has_measured = samples.acquire(timeout=LIMIT) and samples.acquire(timeout=LIMIT)  # this blocks the loop
    seen.stop()
    assert has_measured
    assert seen.lag == 0, "only the samples of the monitor's own thread may count"


def test_a_busy_disk_is_reported() -> None:
    seen = LoadMonitor()
    seen._add_counters(Counters(10.0, 0.0, 0.0, 3.0, 7.0), Counters(11.0, 0.0, 0.0, 3.9, 8.0))
    assert "the disk 90%" in seen.overload_reason()


@pytest.mark.parametrize("after", [7, 8])
def test_a_process_that_was_killed_for_lack_of_memory_is_reported(monkeypatch: pytest.MonkeyPatch, after: int) -> None:
    """The servers then often read from the disk, because their files were dropped from memory."""
    counters = {"/proc/vmstat": b"pgfault 99\noom_kill 7\nnuma_hit 5\n"}
    monkeypatch.setattr(load_monitor, "_read", lambda path: counters.get(path, b""))
    seen = LoadMonitor(traffic=lambda: DiskIO(2 * MAX_DISK_IO_BYTES, 0))
    seen.start()
    counters["/proc/vmstat"] = b"pgfault 99\noom_kill %d\nnuma_hit 5\n" % after
    seen.stop()
    assert ("out of memory" in seen.overload_reason()) == (after == 8)


@pytest.mark.parametrize("pressure", [b"yes", b"no"])
def test_a_lack_of_memory_for_tcp_is_reported(monkeypatch: pytest.MonkeyPatch, pressure: bytes) -> None:
    table = b"protocol size sockets memory press\nTCPv6 2640 0 9 no 192\nTCP       2496 1 9 %s 192 yes\n" % pressure
    was_read = threading.Event()

    def read(path: str) -> bytes:
        if path != "/proc/net/protocols":
            return b""
        was_read.set()
        return table

    monkeypatch.setattr(load_monitor, "_read", read)
    seen = LoadMonitor()
    seen.start()
    assert was_read.wait(LIMIT)
    seen.stop()
    assert ("memory for TCP" in seen.overload_reason()) == (pressure == b"yes")


@pytest.mark.parametrize(
    ("has_own_network", "mebibytes", "is_excused"), [(True, 1000, False), (True, 10, True), (False, 1000, True)]
)
def test_a_lack_of_memory_for_tcp_is_no_excuse_if_the_own_connections_hold_it(
    monkeypatch: pytest.MonkeyPatch, has_own_network: bool, mebibytes: int, is_excused: bool
) -> None:
    full = tcp_table.Socket(b"", 1, "01", 0, 0, waiting=mebibytes * 2**20)
    tables = [[full]]  # a server frees the memory again before the test is over
    monkeypatch.setattr(load_monitor, "has_tcp_memory", lambda: False)
    monkeypatch.setattr(tcp_table, "read", lambda: tables.pop() if tables else [])
    seen = LoadMonitor(has_own_network=has_own_network)
    for _ in range(2):
        seen._check_tcp_memory()
    assert ("memory for TCP" in seen.overload_reason()) == is_excused
    assert ("in their connections" in seen.self_inflicted_reason()) != is_excused


def test_a_long_delay_is_reported() -> None:
    seen = LoadMonitor()
    seen._add_tick(took=3 * MAX_LAG, harness_time=0.0, server_time=0.0)
    assert re.search(r"had to wait \d+\.\d\d s", seen.overload_reason())


@pytest.mark.parametrize(
    ("delays", "own", "is_excused"),
    [
        ([0.02] * 200, 0.1, True),
        ([0.0] * 2000 + [0.02] * 150, 0.1, True),
        ([0.008] * 200, 0.1, False),
        ([0.02] * 20, 0.1, False),  # the test has failed at once
        ([0.02] * 200 + [0.0] * 150, 0.1, False),  # the servers had time to catch up
        ([0.02] * 200, 0.9, False),
    ],
)
def test_many_short_delays_before_a_failure_are_reported(delays, own, is_excused):
    seen = LoadMonitor()
    for took in (load_monitor.SAMPLE_INTERVAL + delay for delay in delays):
        seen._add_tick(took, harness_time=0.0, server_time=own * took * cores())
    assert seen.overload_reason().startswith("on average, the harness had to wait") == is_excused


@pytest.mark.parametrize(
    ("running", "waiting", "delay", "own", "is_excused"),
    [
        (2.0, 40.0, 0.007, 0.1, True),
        (2.0, 14.0, 0.007, 0.1, False),  # this is usual beside other tests
        (0.1, 3.0, 0.007, 0.1, False),  # too short to explain a missed time limit
        (2.0, 40.0, 0.007, 0.9, False),  # the servers are in each other's way
        (2.0, 40.0, 0.001, 0.1, False),
    ],
)
def test_a_server_that_starves_is_reported_even_if_the_harness_does_not(running, waiting, delay, own, is_excused):
    seen = LoadMonitor(scheduler_times=lambda: [SchedulerTimes(9.0, 0.0), SchedulerTimes(running, waiting)])
    took = load_monitor.SAMPLE_INTERVAL + delay
    for _ in range(load_monitor.MEAN_LAG_SAMPLES):
        seen._add_tick(took, harness_time=0.0, server_time=own * took * cores())
    seen._stopped.set()  # so that the real delays of this machine are not measured
    seen._watch()
    assert seen.overload_reason().startswith("a server had to wait") == is_excused


@pytest.mark.parametrize(
    ("shares", "own", "is_excused"),
    [
        ([0.1] * 30 + [0.95] * 8 + [0.1] * 5, 0.1, True),
        ([0.7] * 40, 0.1, False),
        ([0.95] * 4, 0.1, False),  # too short to make a server seem dead
        ([0.95] * 8 + [0.1] * 200, 0.1, False),  # long before the failure
        ([0.95] * 40, 0.9, False),  # the servers have taken the cores
    ],
)
def test_an_event_loop_that_starves_is_reported_even_if_the_monitor_wakes_in_time(shares, own, is_excused):
    seen = LoadMonitor()
    took = load_monitor.SAMPLE_INTERVAL
    for share in shares:
        seen._add_tick(took, harness_time=0.0, server_time=own * took * cores(), loop_wait=share * took)
    assert ("wait for a core 95%" in seen.overload_reason()) if is_excused else not seen.overload_reason()


def test_each_sample_has_the_new_waits_of_the_event_loop(monkeypatch):
    monkeypatch.setattr(load_monitor, "_read", Mock(side_effect=[b"7 1000000000 3\n", b"8 3000000000 4\n"]))
    monkeypatch.setattr(load_monitor.time, "process_time", lambda: 0.0)  # it could exceed so short a sample
    seen = LoadMonitor()
    seen._stopped.set()  # so that it does not sleep
    for _ in range(2):
        seen._tick(0.0)
    assert [wait for wait, _ in seen._loop_waits] == [1.0, 2.0]


@pytest.mark.skipif(not Path("/proc/self/schedstat").exists(), reason="this system does not count the waits for a core")
def test_processes_that_share_a_core_wait_for_it():
    code = f"""
import os, time
os.sched_setaffinity(0, [{min(os.sched_getaffinity(0))}])
print(flush=True)
input()
while time.process_time() < 0.2: pass
print(flush=True)
input()
"""
    rivals = [subprocess.Popen([sys.executable, "-Sc", code], stdin=PIPE, stdout=PIPE, bufsize=0) for _ in range(2)]
    processors = CpuTimeMeter()
    processors.add(rival.pid for rival in rivals)
    for rival in rivals:
        rival.stdout.readline()
    for rival in rivals:
        rival.stdin.write(b"\n")
    for rival in rivals:
        rival.stdout.readline()
    times, used = processors.scheduler_times(), processors.seconds()
    os.setpriority(os.PRIO_PROCESS, rivals[1].pid, 19)
    with_low_priority = scheduler_times_of(rivals[1].pid)
    for rival in rivals:
        rival.communicate(b"\n")
    assert sum(each.running for each in times) == pytest.approx(used, abs=0.05)
    assert sum(each.waiting for each in times) > 0
    assert scheduler_times_of(rivals[0].pid) == (0, 0)
    assert with_low_priority == (0, 0) or os.nice(0) == 19


def test_cpu_time_of_other_virtual_machines_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "cpu_count", lambda: 2)
    seen = LoadMonitor()
    seen._add_counters(Counters(10.0, 5.0, 3.0, 0.0, 0.0), Counters(11.0, 5.3, 3.9, 0.0, 0.0))
    assert seen.steal == pytest.approx(0.15)
    assert seen.pressure == pytest.approx(0.9)
    assert not seen.overload_reason(), "pressure alone does no harm"
    seen._add_counters(Counters(11.0, 5.3, 3.9, 0.0, 0.0), Counters(12.0, 6.3, 4.0, 0.0, 0.0))
    assert "50% of the CPU time went to other virtual machines" in seen.overload_reason()
    assert "90%" in seen.overload_reason()


@pytest.mark.parametrize("answer", [{"side_effect": FileNotFoundError}, {"return_value": b"another format"}])
def test_missing_counters_are_zero(answer, monkeypatch):
    monkeypatch.setattr(load_monitor, "_read", Mock(**answer))
    _, *counters = load_monitor.read_counters()
    assert counters == [0, 0, 0, 0]
    assert load_monitor.memory_kills() == 0


def test_delays_caused_by_the_servers_themselves_are_no_excuse() -> None:
    """If the servers themselves keep the machine busy, even for a moment, the machine is not to blame."""
    seen = LoadMonitor()
    seen._add_tick(took=2 * MAX_LAG, harness_time=0.0, server_time=0.9 * 2 * MAX_LAG * cores())
    assert not seen.overload_reason()
    assert "These servers themselves kept the machine busy" in seen.self_inflicted_reason()
    seen._add_tick(took=2 * MAX_LAG, harness_time=0.0, server_time=0.1 * 2 * MAX_LAG * cores())
    assert seen.overload_reason()


def test_a_disk_that_the_servers_themselves_keep_busy_is_no_excuse() -> None:
    seen = LoadMonitor()
    seen._add_counters(Counters(10.0, 0.0, 0.0, 3.0, 7.0), Counters(11.0, 0.0, 0.0, 3.9, 8.0))
    seen.traffic = lambda: DiskIO(0, MAX_DISK_IO_BYTES)
    assert seen.overload_reason()
    assert not seen.self_inflicted_reason()
    seen.traffic = lambda: DiskIO(0, 100 * 2**20)
    assert not seen.overload_reason()
    assert "these servers themselves read and wrote 100.0 MiB on its disk" in seen.self_inflicted_reason()


def test_long_work_of_the_harness_does_not_hide_what_the_servers_use() -> None:
    """A server can send a long reply, and keep the processors busy while the harness reads it."""
    seen = LoadMonitor()
    seen._add_tick(took=3.0, harness_time=2.0, server_time=0.9 * (3.0 * cores() - 2.0))
    assert not seen.overload_reason()
    assert seen.self_inflicted_reason()


def test_work_of_the_harness_s_other_threads_is_no_excuse() -> None:
    """A server can make these threads work, for example with many calls of `connect`."""
    seen = LoadMonitor()
    seen._add_tick(took=2 * MAX_LAG, harness_time=MAX_LAG, server_time=0.0)
    assert not seen.overload_reason()
    seen._add_tick(took=2 * MAX_LAG, harness_time=0.01, server_time=0.0)
    assert seen.overload_reason()


@pytest.mark.parametrize(("call", "number"), [("bind", errno.EADDRINUSE), ("connect", errno.EADDRNOTAVAIL)])
def test_a_test_waits_until_ports_are_free(monkeypatch: pytest.MonkeyPatch, call: str, number: int) -> None:
    """The submission before it may have occupied all ports, and they stay so for a minute."""
    errors = [OSError(number, "no port")] * 2
    original = getattr(socket.socket, call)

    def failing(*arguments: object) -> None:
        if errors:
            raise errors.pop()
        original(*arguments)

    monkeypatch.setattr(socket.socket, call, failing)
    monkeypatch.setattr(load_monitor, "RESOURCE_POLL_INTERVAL", 0.0)
    assert not load_monitor.has_free_ports()
    assert load_monitor.wait_for_ports()
    assert not errors


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a table of sockets")
def test_a_few_free_ports_are_not_enough(monkeypatch: pytest.MonkeyPatch) -> None:
    """An earlier submission could leave just so many that tests begin, and then take them from each other."""
    first, last = map(int, Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    closed = [tcp_table.Socket(bytes(4), port, "06", 0, 0) for port in range(first + 875, last + 1)]
    monkeypatch.setattr(tcp_table, "read", lambda: closed)
    assert not load_monitor.has_free_ports()


def test_servers_cannot_make_the_disk_seem_busy_with_small_reads() -> None:
    seen = LoadMonitor(traffic=lambda: DiskIO(MAX_DISK_READ_BYTES, 0))
    seen.stall = 0.9
    assert "waited for the disk" in seen.overload_reason()
    seen.traffic = lambda: DiskIO(2**20, 0)
    assert (seen.overload_reason(), "themselves read and wrote 1.0 MiB" in seen.self_inflicted_reason()) == ("", True)
    seen.lag = 2 * MAX_LAG
    assert "the harness had to wait" in seen.overload_reason()


def test_tasks_that_wait_while_the_disks_are_idle_are_no_excuse() -> None:
    """A server can let its threads wait for each other at one page, and Linux counts this as waiting for the disk."""
    seen = LoadMonitor()
    seen._add_counters(Counters(10.0, 0.0, 0.0, 3.0, 7.0), Counters(11.0, 0.0, 0.0, 3.9, 7.01))
    assert not seen.overload_reason()


def test_a_busy_disk_excuses_nothing_if_servers_in_the_sandbox_have_their_folders_there() -> None:
    seen = LoadMonitor(ignores_disk=True)
    seen.stall = 0.9
    assert not seen.overload_reason()
    seen.lag = 2 * MAX_LAG
    assert seen.overload_reason()
