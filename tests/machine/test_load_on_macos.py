"""A busy Mac excuses a failure. A calm one does not, although its timers are late, and even if the servers spin."""

import os
import subprocess
import sys
import time
from subprocess import PIPE
from types import SimpleNamespace
from typing import NamedTuple

import psutil
import pytest

from common import platforms
from labs.machine import load_monitor
from labs.machine.load_monitor import LoadMonitor
from labs.machine.resource_usage import CpuTimeMeter

CORES = 8


class Period(NamedTuple):
    """Some samples of the monitor. The shares are those of all cores together."""

    samples: int
    delay: float
    idle_share: float = 0.0
    server_share: float = 0.05


class RecordedMac:
    """Plays periods to a monitor, with a virtual clock. It stands in for the event that ends the monitor's sleep."""

    def __init__(self, periods):
        self._samples = [period for period in periods for _ in range(period.samples)]
        self.now = self.server_time = 0.0
        self._idle = 5000.0

    def wait(self, seconds):
        period = self._samples.pop(0)
        took = seconds + period.delay
        self.now += took
        self._idle += period.idle_share * took
        self.server_time += period.server_share * took * CORES

    def is_set(self):
        return not self._samples

    def set(self):
        """Let the monitor go on until the samples are used up."""

    def cpu_times(self, percpu=False):
        assert percpu, "macOS repeats an old total"
        return [SimpleNamespace(idle=self._idle)] * CORES


@pytest.fixture
def watch(monkeypatch):
    def watch(*periods, load_average=2.0, is_linux=False):
        mac = RecordedMac(periods)
        monkeypatch.setattr(platforms, "LINUX", is_linux)
        monkeypatch.setattr(psutil, "cpu_times", mac.cpu_times)
        monkeypatch.setattr(os, "getloadavg", lambda: (load_average, 0.0, 0.0))
        monkeypatch.setattr(load_monitor, "time", SimpleNamespace(monotonic=lambda: mac.now, process_time=lambda: 0.0))
        monkeypatch.setattr(load_monitor, "cores", lambda: CORES)
        monkeypatch.setattr(load_monitor, "_read", lambda _: b"")
        monitor = LoadMonitor(used=lambda: mac.server_time)
        monitor._stopped = mac
        monitor.start()
        monitor.stop()
        assert mac.is_set()
        return monitor

    return watch


@pytest.mark.parametrize("leeway", [0.005, 0.011, 0.075, 0.151, 0.201])
@pytest.mark.parametrize(("idle_share", "server_share"), [(0.9, 0.05), (0.3, 0.5), (0.0, 0.95)])
def test_late_timers_on_a_calm_mac_excuse_nothing(watch, leeway, idle_share, server_share):
    assert watch(Period(300, leeway, idle_share, server_share), load_average=100).overload_reason() == ""


@pytest.mark.parametrize(
    ("period", "reason"),
    [
        (Period(200, 0.02), "on average, the harness had to wait 20.0 ms"),
        (Period(200, 0.02, idle_share=0.05), "on average, the harness had to wait 20.0 ms"),
        (Period(1, 0.18), "the harness had to wait 0.18 s"),
        (Period(1, 0.5, idle_share=0.9), "the harness had to wait 0.30 s"),  # for example, for memory that is on disk
    ],
)
def test_delays_that_late_timers_do_not_explain_are_reported(watch, period, reason):
    assert watch(period).overload_reason().startswith(reason)


def test_on_linux_a_delay_counts_although_cores_are_idle(watch):
    """They are idle if a container has used up its quota."""
    assert watch(Period(200, 0.02, idle_share=0.9), is_linux=True).overload_reason().startswith("on average")


BUSY, CALM = Period(150, 0.001), Period(150, 0.001, idle_share=0.5)


@pytest.mark.parametrize(
    ("periods", "load_average", "reason"),
    [
        ([CALM, CALM, BUSY], 60, "all cores were busy, and the load average was 60.0 (normal is up to 48)"),
        ([BUSY], 30, ""),
        ([BUSY, BUSY, CALM], 60, ""),
        ([Period(3, 0.001)], 60, ""),  # the start of the servers can keep the cores busy for so long
    ],
)
def test_a_high_load_is_reported_even_if_the_monitor_wakes_in_time(watch, periods, load_average, reason):
    assert watch(*periods, load_average=load_average).overload_reason() == reason


def test_servers_that_keep_a_mac_busy_are_named(watch):
    monitor = watch(Period(10, 0.3, server_share=0.9), load_average=100)
    assert monitor.overload_reason() == ""
    assert monitor.self_inflicted_reason().startswith("These servers themselves kept the machine busy")


def test_the_cpu_time_of_servers_is_measured_without_their_clocks(monkeypatch):
    monkeypatch.setattr(platforms, "LINUX", False)
    monkeypatch.delattr(time, "clock_gettime")
    code = "import time\nwhile time.process_time() < 0.1: pass\nprint(flush=True)\ninput()"
    meter = CpuTimeMeter()
    with subprocess.Popen([sys.executable, "-Sc", code], stdin=PIPE, stdout=PIPE) as server:
        meter.add([server.pid])
        server.stdout.readline()
        used = meter.seconds()
        server.communicate(b"\n")
    assert used >= 0.07
    assert meter.seconds() == used, "the time of a server that has ended must still count"
