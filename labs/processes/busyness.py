"""Decide whether the machine was so busy that a failed test does not count.

A correct solution must not fail because other programs use the machine.

On a busy machine, a process has to wait for a processor. The harness is such a process too. So one of its threads
sleeps again and again, and measures how late it wakes up. The event loop cannot do this itself, because a server can
make the loop wait on an idle machine, for example by keeping its own folder locked.

In these labs, a server that is silent for half a second is considered dead. The limit for the delay,
`MOST_LAG`, is well below that. Correct solutions tolerate shorter delays, so on a machine that is only a little busy,
failures still count. But if every delay is long, each message is slow, and a correct solution can miss a time limit
that it keeps easily on a calm machine. So the average has a limit, too. `crowding` sees to it that tests which run side
by side seldom reach this limit.

Linux also reports "steal": processor time that the hypervisor gave to other virtual machines. If too much time is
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

from common import platforms
from labs.processes import tcp_table
from labs.processes.quota import cores

TICK: Final = 0.05
"""Seconds between two measurements of the delay."""
WINDOW: Final = 1.0
"""The steal and the pressure are averages over this many seconds."""
STEPS: Final = 4
"""A new window begins this many times in each `WINDOW`, so that the end of a window cannot cut a delay in two."""
MOST_LAG: Final = 0.15
"""The longest acceptable delay, in seconds."""
MOST_MEAN_LAG: Final = 0.01
"""The highest acceptable average of the delays before a failure, in seconds.

A slow solution from the table of freedoms begins to fail at about twice as much. This limit holds only on Linux,
because macOS may wake a thread that late to save energy.
"""
LAST_TICKS: Final = 200
"""The average is that of this many measurements, about ten seconds. The time before a test counts as calm."""
MOST_STEAL: Final = 0.2
"""The highest acceptable share of processor time that other virtual machines take, measured over one second."""
MOST_STALL: Final = 0.5
"""The highest acceptable share of time in which some task waits for the disk, measured over one second."""
MOST_OWN: Final = 0.7
"""If the test's own servers used more than this share of the processors during a delay, they caused the delay.

The processor time of the harness itself is left out. A server can make it work, for example with a long reply.
"""
MOST_WORK: Final = 0.05
"""A delay does not count if the harness itself used more processor time than this meanwhile, in seconds.

A server can give the harness so much work that its threads have to wait for each other. A busy machine also causes
delays at times when the harness has little to do, so it is still noticed.
"""
MOST_TRAFFIC: Final = 8 * 2**20
"""If the test's own servers read and wrote more than this many bytes on the disk, they kept the disk busy themselves.

Servers only need the disk for their logs. The reference solution writes 0.3 MiB in a long test.
"""
MOST_READ: Final = 128 * 2**10
"""If the test's own servers read more than this many bytes from the disk, waiting for the disk excuses no failure.

A server that reads small pieces waits for each of them. So it needs only few bytes to make the disk seem busy.
"""
MOST_BUFFERED: Final = 128 * 2**20
"""If more bytes than this wait in the test's own connections, a lack of memory for TCP excuses no failure."""
PORTS: Final = 20
"""Before a test, the harness tries this many ports. Other tests cannot use them meanwhile."""
MOST_OCCUPIED: Final = 0.75
"""A test does not start while more than this share of the ports is occupied. Other tests need the rest, too."""
CONNECT_WITHIN: Final = 1.0
"""The time limit for a connection that only checks a port, in seconds."""
RESET: Final = struct.pack("ii", 1, 0)
"""With this value of SO_LINGER, a closed connection leaves its port free at once."""
FREE_WITHIN: Final = 300.0
"""Seconds to wait for free ports, or for memory for TCP.

A closed connection keeps its port for a minute. If it has unsent data, it keeps the port and the data for some minutes.
"""


class Counters(NamedTuple):
    """The system's counters in seconds, or 0 if the system does not have them."""

    clock: float
    stolen: float
    pressed: float
    stalled: float
    disks: float
    """The time for which disks had requests to work on."""


class Traffic(NamedTuple):
    """The bytes that servers have read from the disk and written to it."""

    read: int
    written: int

    def plus(self, other: "Traffic") -> "Traffic":
        """Return the sum of both."""
        return Traffic(self.read + other.read, self.written + other.written)


NO_TRAFFIC: Final = Traffic(0, 0)


class BusynessMeter:
    """Measures how busy the machine is, from `start` until `stop`."""

    def __init__(
        self,
        used: Callable[[], float] = lambda: 0.0,
        traffic: Callable[[], Traffic] = lambda: NO_TRAFFIC,
        ignores_disk: bool = False,
        has_own_network: bool = False,
    ) -> None:
        """`used` returns the processor time of the test's own servers so far. Another thread calls it.

        `traffic` returns how much these servers have used the disk. It is called after the test, when they have ended.

        Set `ignores_disk` if the servers are not trusted and have their folders on the disk. They could then keep it
        busy without any traffic, for example by making and deleting folders.

        Set `has_own_network` if all connections in the network of this process belong to the tested submission.
        """
        self.lag = self.own_lag = self.steal = self.pressure = self.stall = 0.0
        """The highest values so far.

        `lag` and `own_lag` are delays of the harness, in seconds. Other programs caused `lag`, and the test's own
        servers caused `own_lag`. The others are parts of the time, from 0 (never) to 1 (always): `stall` is that in
        which some task waited for the disk.
        """
        self._lags = deque[float](maxlen=LAST_TICKS)
        """The latest delays. Those that other programs did not cause are 0."""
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
        self._thread.start()

    def stop(self) -> None:
        """Stop measuring. What happens from now on has no effect on the verdict."""
        self._stopped.set()
        self._thread.join()

    def _watch(self) -> None:
        counters = deque([read_counters()], maxlen=STEPS)
        used = self.used()
        while not self._stopped.is_set():
            clock, ours, before = time.monotonic(), time.process_time(), used
            self._stopped.wait(TICK)
            self._ticked(time.monotonic() - clock, time.process_time() - ours, (used := self.used()) - before)
            if time.monotonic() - counters[-1].clock >= WINDOW / STEPS or self._stopped.is_set():
                now = read_counters()
                if now.clock - counters[0].clock >= (WINDOW / 2 if self._stopped.is_set() else WINDOW):
                    self._counted(counters[0], now)
                counters.append(now)
                self._check_tcp_memory()
        self._kills = memory_kills()

    def _check_tcp_memory(self) -> None:
        if not has_tcp_memory():
            self._had_tcp_memory = False
            if self._has_own_network and self._buffered <= MOST_BUFFERED:
                self._buffered = sum(each.waiting for each in tcp_table.read())

    def _ticked(self, took: float, ours: float, own: float) -> None:
        """Add one measurement.

        `ours` is the processor time that the harness used meanwhile, and `own` is that of the test's own servers.
        """
        lag = took - TICK
        if own > MOST_OWN * (cores() * took - ours):
            self.own_lag, lag = max(self.own_lag, lag), 0.0
        elif ours > MOST_WORK:
            lag = 0.0
        self.lag = max(self.lag, lag)
        self._lags.append(lag)

    def _counted(self, before: Counters, now: Counters) -> None:
        seconds = now.clock - before.clock
        self.steal = max(self.steal, (now.stolen - before.stolen) / seconds / (os.cpu_count() or 1))
        self.pressure = max(self.pressure, min(1.0, (now.pressed - before.pressed) / seconds))
        # Threads that wait for each other at a page of memory also count as stalled, but they leave the disks idle.
        stalled = min(now.stalled - before.stalled, now.disks - before.disks)
        self.stall = max(self.stall, min(1.0, stalled / seconds))

    def complaint(self) -> str:
        """Return a message that says why the machine was too busy for a verdict, or an empty string if it was not.

        If the test's own servers kept the disk busy or used up the memory for TCP, the verdict counts anyway.
        """
        if self._kills > self._kills_before:
            return "it ran out of memory, and Linux killed a process"
        if not self._had_tcp_memory and self._buffered <= MOST_BUFFERED:
            return "Linux had too little memory for TCP connections"
        return "" if sum(self.traffic()) > MOST_TRAFFIC else self._delays()

    def _delays(self) -> str:
        said = []
        if self.lag > MOST_LAG:
            said.append(f"the harness had to wait {self.lag:.2f} s until it could run (normal is up to {MOST_LAG:g} s)")
        elif platforms.LINUX and (mean := sum(self._lags) / LAST_TICKS) > MOST_MEAN_LAG:
            said.append(
                f"on average, the harness had to wait {mean * 1000:.1f} ms until it could run "
                f"(normal is up to {MOST_MEAN_LAG * 1000:g} ms)"
            )
        if self.steal > MOST_STEAL:
            said.append(f"for a second, {self.steal:.0%} of the processors' time went to other virtual machines")
        if self.stall > MOST_STALL and self.traffic().read <= MOST_READ and not self._ignores_disk:
            said.append(f"for a second, programs waited for the disk {self.stall:.0%} of the time")
        if said and self.pressure:
            said.append(f"tasks waited for a core {self.pressure:.0%} of the time")
        return "; ".join(said)

    def blame(self) -> str:
        """Return a message if the test's own servers kept the machine busy. Otherwise return an empty string."""
        if self.own_lag > MOST_LAG:
            return (
                f"These servers themselves kept the machine busy: because of them, the harness had to wait "
                f"{self.own_lag:.2f} s until it could run."
            )
        if self._buffered > MOST_BUFFERED:
            return f"These servers themselves kept {self._buffered / 2**20:.0f} MiB in their connections."
        traffic = sum(self.traffic())
        if (traffic > MOST_TRAFFIC and self._delays()) or (self.traffic().read > MOST_READ and self.stall > MOST_STALL):
            return (
                f"The machine was busy, but these servers themselves read and wrote "
                f"{traffic / 2**20:.1f} MiB on its disk."
            )
        return ""


def has_free_ports() -> bool:
    """Whether the network has enough free ports for a test, both to listen at and to connect from."""
    if _occupied_ports() > MOST_OCCUPIED:
        return False
    try:
        with contextlib.ExitStack() as sockets:
            for _ in range(PORTS):
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", 0))
        with contextlib.ExitStack() as sockets:
            listener = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
            for _ in range(PORTS):
                connection = sockets.enter_context(socket.create_connection(listener.getsockname(), CONNECT_WITHIN))
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
                listener.accept()[0].close()
    except OSError as error:
        return error.errno not in (errno.EADDRINUSE, errno.EADDRNOTAVAIL)
    return True


def _occupied_ports() -> float:
    """Return the share of the ports for new sockets that other sockets occupy, or 0 if the system does not tell."""
    with contextlib.suppress(OSError):
        first, last = map(int, _read("/proc/sys/net/ipv4/ip_local_port_range").split())
        return len({each.port for each in tcp_table.read() if first <= each.port <= last}) / (last + 1 - first)
    return 0.0


def has_tcp_memory() -> bool:
    """Whether Linux has enough memory for TCP. If not, all connections are slow. Other systems do not tell."""
    with contextlib.suppress(OSError, IndexError):
        return _read("/proc/net/protocols").partition(b"\nTCP ")[2].split(maxsplit=4)[3] != b"yes"
    return True


def wait_for_ports() -> bool:
    """Wait until the network has enough free ports for a test. Return False if it has none after `FREE_WITHIN`."""
    return _wait_until(has_free_ports)


def wait_for_tcp_memory() -> None:
    """Wait until Linux has enough memory for TCP, but no longer than `FREE_WITHIN`."""
    _wait_until(has_tcp_memory)


def _wait_until(condition: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + FREE_WITHIN
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(1)
    return True


def read_counters() -> Counters:
    """Read the system's counters. Only Linux has them, and pressure must be enabled in its kernel."""
    stolen = 0.0
    with contextlib.suppress(OSError, IndexError, ValueError):
        stolen = int(_read("/proc/stat").split(maxsplit=9)[8]) / os.sysconf("SC_CLK_TCK")
    return Counters(time.monotonic(), stolen, _pressure("cpu"), _pressure("io"), _disks())


def memory_kills() -> int:
    """Return how many processes Linux has killed because the machine or a container had no memory left."""
    with contextlib.suppress(OSError, IndexError, ValueError):
        return int(_read("/proc/vmstat").partition(b"\noom_kill ")[2].split(maxsplit=1)[0])
    return 0


def _disks() -> float:
    """Return for how many seconds the disks had requests to work on, all together."""
    with contextlib.suppress(OSError, IndexError, ValueError):
        return sum(int(line.split()[12]) for line in _read("/proc/diskstats").splitlines()) / 1000
    return 0.0


def _pressure(on: str) -> float:
    """Return for how many seconds some task had to wait for this resource."""
    with contextlib.suppress(OSError, ValueError):
        some = _read(f"/proc/pressure/{on}").partition(b"\n")[0]
        return int(some.rpartition(b"total=")[2]) / 1_000_000
    return 0.0


def _read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.read()
