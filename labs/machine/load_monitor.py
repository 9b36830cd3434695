"""Decide whether the machine was so busy that a failed test does not count.

A correct solution must not fail because other programs use the machine.

On a busy machine, a process has to wait for a processor. The harness is such a process too. So one of its threads
sleeps again and again, and measures how late it wakes up. The event loop cannot do this itself, because a server can
make the loop wait on an idle machine, for example by keeping its own folder locked.

In these labs, a server that is silent for half a second is considered dead. The limit for the delay,
`MAX_LAG`, is well below that. Correct solutions tolerate shorter delays, so on a machine that is only a little busy,
failures still count. But if every delay is long, each message is slow, and a correct solution can miss a time limit
that it keeps easily on a calm machine. So the average delay has a limit, too. The module `load_throttle` postpones the
start of tests, so that tests which run side by side seldom reach this limit.

Linux prefers a thread that mostly sleeps to one that computes. So a server that handles long messages can starve while
the harness's delays stay short. For this case, the harness also asks how long each server has waited for a core.
It asks the same about its own event loop, which sends the test's Pings and forwards the messages of taps.

macOS differs in two ways. It does not show how long a thread has waited for a core, so its load average stands in for
these waits. And it ends a sleep late on purpose, to save energy. So there, a short delay counts only if the cores were
busy meanwhile.

Linux also reports "steal": CPU time that the hypervisor gave to other virtual machines. If too much time is
stolen, the machine counts as busy, too. The same holds if tasks wait for the disk most of the time: then servers can be
slow because they write to their logs. The "pressure" is the share of time in which tasks waited for a core. It is only
reported, and has no effect on verdicts: it reaches 100 % long before tests start to fail.

Finally, a failure does not count if memory ran out during the test: if Linux had to kill a process, or had too little
memory for TCP. All connections of a machine share this memory, even those in different containers.
"""

import contextlib
import errno
import os
import socket
import struct
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

import psutil

from common import platforms
from labs.machine import tcp_table
from labs.machine.available_resources import cores
from labs.machine.resource_usage import SchedulerTimes

SAMPLE_INTERVAL: Final = 0.05
"""Seconds between two measurements of the delay."""
WINDOW_SECONDS: Final = 1.0
"""The steal and the pressure are averages over this many seconds."""
STEPS_PER_WINDOW: Final = 4
"""The windows overlap: a new one begins this many times in each `WINDOW_SECONDS`.

Without the overlap, a short busy period could be split between two windows, and neither would show all of it.
"""
MAX_LAG: Final = 0.15
"""The longest acceptable delay, in seconds."""
MAX_MEAN_LAG: Final = 0.01
"""The highest acceptable average of the delays before a failure, in seconds.

One of our slow but correct solutions begins to fail at about twice this average.
"""
MAX_TIMER_LEEWAY: Final = 0.2
"""macOS may end a sleep this many seconds late on purpose.

Usually it adds up to 5 ms, but to a program in the background up to 100 ms. Both can double while the user is away.
See `timer_call_slop` in its kernel, xnu.
"""
MIN_IDLE_FRACTION: Final = 0.1
"""On macOS, the cores count as busy during a sample if they were idle for less than this share of the time."""
MEAN_LAG_SAMPLES: Final = 200
"""The delays are averaged over this many measurements, about ten seconds. In a shorter test, the missing ones are 0."""
LOW_MEAN_LAG: Final = 0.002
"""Up to this average delay, other programs leave enough room. If servers wait for a core, they wait for each other."""
MAX_WAIT: Final = 5.0
"""A server that has waited at most this many seconds for a core has not starved. An answer may take 15 s."""
MAX_WAIT_RATIO: Final = 10
"""A server has starved if it has waited longer than `MAX_WAIT`, and more than this many times as long as it ran.

Both times are sums over its threads and its whole life. Only servers that are alive at the failure are checked.
Beside the other tests of `lab test`, the ratio is up to 8 for our solution in Go, and up to 4 for a textbook Paxos.
"""
MAX_LOOP_WAIT_FRACTION: Final = 0.85
"""The highest acceptable share of time in which the event loop waits for a core. Waiting for a lock does not count."""
LOOP_WAIT_SAMPLES: Final = 8
"""That share is measured over this many samples, about 0.4 s. If a Ping is this late, its sender seems dead."""
MAX_LOAD_PER_CORE: Final = 6
"""On macOS, the highest acceptable load average for each core. Each task then waits about as much as the loop may.

The average covers a minute, and may come from tests that have ended. So it counts only if other programs have kept the
cores busy in most of the latest samples, and in more than `LOOP_WAIT_SAMPLES`.
"""
MAX_STEAL_FRACTION: Final = 0.2
"""The highest acceptable share of CPU time that other virtual machines take, measured over one second."""
MAX_IO_STALL_FRACTION: Final = 0.5
"""The highest acceptable share of time in which some task waits for the disk, measured over one second."""
MAX_SERVER_CPU_FRACTION: Final = 0.7
"""If the test's own servers used more than this share of the processors during a delay, they caused the delay.

The harness's own CPU time is subtracted from the total before the share is computed. The reason is that a server
can also keep the harness busy, for example with a long reply.
"""
MAX_HARNESS_CPU_SECONDS: Final = 0.05
"""A delay does not count if the harness itself used more CPU time than this meanwhile, in seconds.

A server can give the harness so much work that the harness's threads wait for each other. Such a delay is not the
machine's fault. This rule does not hide a busy machine, because that delays the harness in its idle moments, too.
"""
MAX_DISK_IO_BYTES: Final = 8 * 2**20
"""If the test's own servers read and wrote more than this many bytes on the disk, they kept the disk busy themselves.

Servers only need the disk for their logs. The reference solution writes 0.3 MiB in a long test.
"""
MAX_DISK_READ_BYTES: Final = 128 * 2**10
"""If the test's own servers read more than this many bytes from the disk, waiting for the disk excuses no failure.

A server that reads small pieces waits for each of them. So it needs only few bytes to make the disk seem busy.
"""
MAX_BUFFERED_BYTES: Final = 128 * 2**20
"""If more bytes than this wait in the test's own connections, a lack of memory for TCP excuses no failure."""
MIN_FREE_PORTS: Final = 20
"""Before a test, the harness checks that it can get this many free ports. Other tests cannot use them meanwhile."""
MAX_USED_PORT_FRACTION: Final = 0.75
"""A test does not start while more than this share of the ports is occupied. Other tests need the rest, too."""
CONNECT_TIMEOUT: Final = 1.0
"""The time limit for a connection that only checks a port, in seconds."""
NO_LINGER: Final = struct.pack("ii", 1, 0)
"""With this value of SO_LINGER, a closed connection leaves its port free at once."""
RESOURCE_WAIT_TIMEOUT: Final = 300.0
"""Seconds to wait for free ports, or for memory for TCP.

A closed connection keeps its port for a minute. If it has unsent data, it keeps the port and the data for some minutes.
"""
RESOURCE_POLL_INTERVAL: Final = 1.0
"""Seconds between two checks during that wait."""

# The positions of values in the lines of files in /proc, from 0. See man 5 proc.
STEAL_FIELD: Final = 8
"""In the first line of /proc/stat: the stolen time, in clock ticks."""
IO_TICKS_FIELD: Final = 12
"""In /proc/diskstats: the milliseconds in which a disk had requests to work on."""
MEMORY_PRESSURE_FIELD: Final = 3
"""In /proc/net/protocols, after the name of a protocol: "yes" if it has too little memory."""


class Counters(NamedTuple):
    """The system's counters in seconds, or 0 if the system does not have them."""

    clock: float
    steal_seconds: float
    """The CPU time that the hypervisor gave to other virtual machines."""
    cpu_wait_seconds: float
    """The time for which some task waited for a core."""
    io_wait_seconds: float
    """The time for which some task waited for the disk."""
    disks: float
    """The time for which disks had requests to work on."""


class DiskIO(NamedTuple):
    """The bytes that servers have read from the disk and written to it."""

    read: int
    written: int

    def plus(self, other: DiskIO) -> DiskIO:
        """Return the sum of both."""
        return DiskIO(self.read + other.read, self.written + other.written)


NO_DISK_IO: Final = DiskIO(0, 0)


class LoadMonitor:
    """Measures how busy the machine is, from `start` until `stop`."""

    def __init__(
        self,
        used: Callable[[], float] = lambda: 0.0,
        traffic: Callable[[], DiskIO] = lambda: NO_DISK_IO,
        ignores_disk: bool = False,
        has_own_network: bool = False,
        scheduler_times: Callable[[], list[SchedulerTimes]] = list,
    ) -> None:
        """`used` returns the CPU time of the test's own servers so far. Another thread calls it.

        `traffic` returns how much these servers have used the disk. It is called after the test, when they have ended.

        Set `ignores_disk` if the servers are not trusted and have their folders on the disk. They could then keep it
        busy without any traffic, for example by making and deleting folders.

        Set `has_own_network` if all connections in the network of this process belong to the tested submission.

        `scheduler_times` returns how long each server has run and waited. It is called once, when the meter stops.
        """
        self.lag = self.own_lag = self.steal = self.pressure = self.stall = 0.0
        """The highest values so far.

        `lag` and `own_lag` are delays of the harness, in seconds. Other programs caused `lag`, and the test's own
        servers caused `own_lag`. `steal`, `pressure` and `stall` are shares of the time, from 0 (never) to 1 (always).
        They come from the fields `steal_seconds`, `cpu_wait_seconds` and `io_wait_seconds` of `Counters`.
        """
        self._lags = deque[float](maxlen=MEAN_LAG_SAMPLES)
        """The latest delays. A delay counts as 0 if the test's servers or the harness itself caused it."""
        self._loop_thread = threading.get_native_id()
        self._loop_waited = 0.0
        self._loop_waits = deque[tuple[float, float]](maxlen=MEAN_LAG_SAMPLES)
        """For each of the latest samples: how long the event loop waited for a core, and how long the sample took."""
        self._idle_seconds = 0.0
        self._were_cores_taken = deque[bool](maxlen=MEAN_LAG_SAMPLES)
        """On macOS, for each of the latest samples: whether other programs kept the cores busy."""
        self._load_average = 0.0
        self._scheduler_times = scheduler_times
        self._starved: list[SchedulerTimes] = []
        self.used = used
        self.traffic = traffic
        self._ignores_disk = ignores_disk
        self._kills_before = self._kills = 0
        self._has_own_network = has_own_network
        self._had_tcp_memory = True
        self._buffered = 0
        """The bytes that waited in the test's own connections while Linux had too little memory for TCP."""
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def start(self) -> None:
        """Start measuring."""
        self._kills_before = self._kills = memory_kills()
        self._loop_waited = run_queue_seconds(self._loop_thread)
        self._idle_share(SAMPLE_INTERVAL)  # begins a measurement
        self._thread.start()

    def stop(self) -> None:
        """Stop measuring. What happens from now on has no effect on the verdict."""
        self._stopped.set()
        self._thread.join()

    def _watch(self) -> None:
        """Take measurements until `stop` is called. The meter's thread runs this."""
        # The readings of the latest window, the oldest first.
        counters = deque([read_counters()], maxlen=STEPS_PER_WINDOW)
        server_time = self.used()
        while not self._stopped.is_set():
            server_time = self._tick(server_time)
            if time.monotonic() - counters[-1].clock >= WINDOW_SECONDS / STEPS_PER_WINDOW or self._stopped.is_set():
                now = read_counters()
                shortest_window = WINDOW_SECONDS / 2 if self._stopped.is_set() else WINDOW_SECONDS
                if now.clock - counters[0].clock >= shortest_window:
                    self._add_counters(counters[0], now)
                counters.append(now)
                self._check_tcp_memory()
        self._kills = memory_kills()
        self._load_average = 0.0 if platforms.LINUX else os.getloadavg()[0]
        self._starved = [
            times for times in self._scheduler_times() if times.waiting > max(MAX_WAIT, MAX_WAIT_RATIO * times.running)
        ]

    def _tick(self, server_time_before: float) -> float:
        """Sleep for `SAMPLE_INTERVAL`, and measure the delay. Return the CPU time of the test's servers so far."""
        began = time.monotonic()
        harness_time_before = time.process_time()
        self._stopped.wait(SAMPLE_INTERVAL)
        took = time.monotonic() - began
        harness_time = time.process_time() - harness_time_before
        server_time = self.used()
        waited_before, self._loop_waited = self._loop_waited, run_queue_seconds(self._loop_thread)
        loop_wait = self._loop_waited - waited_before
        self._add_tick(took, harness_time, server_time - server_time_before, loop_wait, self._idle_share(took))
        return server_time

    def _idle_share(self, seconds: float) -> float | None:
        """Return the share of time in which the cores were idle since the last call, which was `seconds` ago.

        On Linux, return None. Idle cores prove nothing there, because a container may not be allowed to use them.
        """
        if platforms.LINUX:
            return None
        # Ask for each core. If the total is asked for several times in a second, macOS repeats an old answer.
        before, self._idle_seconds = self._idle_seconds, sum(core.idle for core in psutil.cpu_times(percpu=True))
        return (self._idle_seconds - before) / (seconds * cores())

    def _check_tcp_memory(self) -> None:
        """Record if Linux has too little memory for TCP, and how much of it the test's own connections then hold."""
        if not has_tcp_memory():
            self._had_tcp_memory = False
            if self._has_own_network and self._buffered <= MAX_BUFFERED_BYTES:
                self._buffered = sum(each.waiting for each in tcp_table.read())

    def _add_tick(
        self, took: float, harness_time: float, server_time: float, loop_wait: float = 0.0, idle: float | None = None
    ) -> None:
        """Add the measurement of a sleep that lasted `took` seconds.

        The other arguments are the CPU time that the harness and the test's own servers used meanwhile,
        the time for which the event loop waited for a core, and the result of `_idle_share`.
        """
        lag = took - SAMPLE_INTERVAL
        available_time = cores() * took - harness_time
        is_own_load = server_time > MAX_SERVER_CPU_FRACTION * available_time
        if idle is not None:
            self._were_cores_taken.append(idle < MIN_IDLE_FRACTION and not is_own_load)
            if idle >= MIN_IDLE_FRACTION:
                lag = max(0.0, lag - MAX_TIMER_LEEWAY)
        if is_own_load:
            self.own_lag = max(self.own_lag, lag)
            lag = loop_wait = 0.0
        elif harness_time > MAX_HARNESS_CPU_SECONDS:
            lag = 0.0
        self.lag = max(self.lag, lag)
        self._lags.append(lag)
        self._loop_waits.append((loop_wait, took))

    def _loop_wait_fraction(self) -> float:
        """Return the highest share of time in which the event loop has lately waited for a core."""
        samples = list(self._loop_waits)
        windows = (samples[end - LOOP_WAIT_SAMPLES : end] for end in range(LOOP_WAIT_SAMPLES, len(samples) + 1))
        shares = (sum(wait for wait, _ in window) / sum(took for _, took in window) for window in windows)
        return min(1.0, max(shares, default=0.0))

    def _has_high_load(self) -> bool:
        """Whether the load average is too high, and other programs have lately kept the cores busy."""
        is_current = sum(self._were_cores_taken) > max(LOOP_WAIT_SAMPLES, len(self._were_cores_taken) / 2)
        return is_current and self._load_average > MAX_LOAD_PER_CORE * cores()

    def _add_counters(self, before: Counters, now: Counters) -> None:
        """Add the measurement of one window, from the counters at its start and at its end."""
        seconds = now.clock - before.clock
        self.steal = max(self.steal, (now.steal_seconds - before.steal_seconds) / seconds / (os.cpu_count() or 1))
        self.pressure = max(self.pressure, min(1.0, (now.cpu_wait_seconds - before.cpu_wait_seconds) / seconds))
        # Linux also counts threads as stalled if they wait for each other at a page of memory. The disks are idle then.
        # So count no more time than the disks have really worked.
        io_wait_seconds = min(now.io_wait_seconds - before.io_wait_seconds, now.disks - before.disks)
        self.stall = max(self.stall, min(1.0, io_wait_seconds / seconds))

    @property
    def has_run_out_of_memory(self) -> bool:
        """Whether Linux has killed a process for lack of memory."""
        return self._kills > self._kills_before

    def overload_reason(self) -> str:
        """Return a message that says why the machine was too busy for a verdict, or an empty string if it was not.

        If the test's own servers kept the disk busy or used up the memory for TCP, the verdict counts anyway.
        """
        if self.has_run_out_of_memory:
            return "it ran out of memory, and Linux killed a process"
        if not self._had_tcp_memory and self._buffered <= MAX_BUFFERED_BYTES:
            return "Linux had too little memory for TCP connections"
        if sum(self.traffic()) > MAX_DISK_IO_BYTES:
            return ""
        return self._describe_delays()

    def _describe_delays(self) -> str:
        reasons = []
        mean = sum(self._lags) / MEAN_LAG_SAMPLES
        if self.lag > MAX_LAG:
            reasons.append(
                f"the harness had to wait {self.lag:.2f} s until it could run (normal is up to {MAX_LAG:g} s)"
            )
        elif mean > MAX_MEAN_LAG:
            reasons.append(
                f"on average, the harness had to wait {mean * 1000:.1f} ms until it could run "
                f"(normal is up to {MAX_MEAN_LAG * 1000:g} ms)"
            )
        elif self._starved and mean > LOW_MEAN_LAG:
            running, waiting = self._starved[0]
            reasons.append(f"a server had to wait {waiting:.0f} s for a core, and could run for only {running:.1f} s")
        elif (share := self._loop_wait_fraction()) > MAX_LOOP_WAIT_FRACTION:
            reasons.append(f"for a moment, the harness had to wait for a core {share:.0%} of the time")
        elif self._has_high_load():
            reasons.append(
                f"all cores were busy, and the load average was {self._load_average:.1f} "
                f"(normal is up to {MAX_LOAD_PER_CORE * cores():g})"
            )
        if self.steal > MAX_STEAL_FRACTION:
            reasons.append(f"for a second, {self.steal:.0%} of the CPU time went to other virtual machines")
        if self.stall > MAX_IO_STALL_FRACTION and self.traffic().read <= MAX_DISK_READ_BYTES and not self._ignores_disk:
            reasons.append(f"for a second, programs waited for the disk {self.stall:.0%} of the time")
        if reasons and self.pressure:
            reasons.append(f"tasks waited for a core {self.pressure:.0%} of the time")
        return "; ".join(reasons)

    def self_inflicted_reason(self) -> str:
        """Return a message if the test's own servers kept the machine busy. Otherwise return an empty string."""
        if self.own_lag > MAX_LAG:
            return (
                f"These servers themselves kept the machine busy: because of them, the harness had to wait "
                f"{self.own_lag:.2f} s until it could run."
            )
        if self._buffered > MAX_BUFFERED_BYTES:
            return f"These servers themselves kept {self._buffered / 2**20:.0f} MiB in their connections."
        traffic = sum(self.traffic())
        caused_delays = traffic > MAX_DISK_IO_BYTES and self._describe_delays() != ""
        caused_stall = self.traffic().read > MAX_DISK_READ_BYTES and self.stall > MAX_IO_STALL_FRACTION
        if caused_delays or caused_stall:
            return (
                f"The machine was busy, but these servers themselves read and wrote "
                f"{traffic / 2**20:.1f} MiB on its disk."
            )
        return ""


def run_queue_seconds(thread: int) -> float:
    """Return how long a thread of this process has waited for a core so far, or 0 if the system does not count that."""
    with contextlib.suppress(OSError, ValueError):
        _, waited, *_ = _read(f"/proc/self/task/{thread}/schedstat").split()
        return int(waited) / 1e9
    return 0.0


def has_free_ports() -> bool:
    """Whether the network has enough free ports for a test, both to listen at and to connect from."""
    if _occupied_ports() > MAX_USED_PORT_FRACTION:
        return False
    try:
        with contextlib.ExitStack() as sockets:
            for _ in range(MIN_FREE_PORTS):
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", 0))
        with contextlib.ExitStack() as sockets:
            listener = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
            for _ in range(MIN_FREE_PORTS):
                connection = sockets.enter_context(socket.create_connection(listener.getsockname(), CONNECT_TIMEOUT))
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, NO_LINGER)
                accepted, _ = listener.accept()
                accepted.close()
    except OSError as error:
        return error.errno not in (errno.EADDRINUSE, errno.EADDRNOTAVAIL)
    return True


def _occupied_ports() -> float:
    """Linux gives new sockets their ports from a fixed range. Return the share of it that is in use, 0 if unknown."""
    with contextlib.suppress(OSError):
        first, last = map(int, _read("/proc/sys/net/ipv4/ip_local_port_range").split())
        occupied = {entry.port for entry in tcp_table.read() if first <= entry.port <= last}
        return len(occupied) / (last + 1 - first)
    return 0.0


def has_tcp_memory() -> bool:
    """Whether Linux has enough memory for TCP. If not, all connections are slow. On other systems, return True."""
    with contextlib.suppress(OSError, IndexError):
        _, _, tcp_fields = _read("/proc/net/protocols").partition(b"\nTCP ")
        return _field(tcp_fields, MEMORY_PRESSURE_FIELD) != b"yes"
    return True


def wait_for_ports() -> bool:
    """Wait until the network has enough free ports for a test. Return False after `RESOURCE_WAIT_TIMEOUT`."""
    return _wait_until(has_free_ports)


def wait_for_tcp_memory() -> None:
    """Wait until Linux has enough memory for TCP, but no longer than `RESOURCE_WAIT_TIMEOUT`."""
    _wait_until(has_tcp_memory)


def _wait_until(condition: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + RESOURCE_WAIT_TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(RESOURCE_POLL_INTERVAL)
    return True


def read_counters() -> Counters:
    """Read the system's counters. Only Linux has them, and pressure must be enabled in its kernel."""
    steal_seconds = 0.0
    with contextlib.suppress(OSError, IndexError, ValueError):
        steal_seconds = int(_field(_read("/proc/stat"), STEAL_FIELD)) / os.sysconf("SC_CLK_TCK")
    return Counters(time.monotonic(), steal_seconds, _pressure("cpu"), _pressure("io"), _busy_seconds_of_disks())


def memory_kills() -> int:
    """Return how many processes Linux has killed because the machine or a container had no memory left."""
    with contextlib.suppress(OSError, IndexError, ValueError):
        _, _, rest = _read("/proc/vmstat").partition(b"\noom_kill ")
        return int(_field(rest, 0))
    return 0


def _busy_seconds_of_disks() -> float:
    """Return for how many seconds the disks had requests to work on, all together."""
    with contextlib.suppress(OSError, IndexError, ValueError):
        disks = _read("/proc/diskstats").splitlines()
        milliseconds = sum(int(_field(disk, IO_TICKS_FIELD)) for disk in disks)
        return milliseconds / 1000
    return 0.0


def _pressure(resource: str) -> float:
    """Return for how many seconds some task had to wait for this resource."""
    with contextlib.suppress(OSError, ValueError):
        first_line, _, _ = _read(f"/proc/pressure/{resource}").partition(b"\n")
        _, _, microseconds = first_line.rpartition(b"total=")
        return int(microseconds) / 1_000_000
    return 0.0


def _field(text: bytes, index: int) -> bytes:
    """Split `text` at white space, and return the word with this index. Raises `IndexError`."""
    return text.split(maxsplit=index + 1)[index]


def _read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.read()
