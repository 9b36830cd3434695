"""Measure how fast servers start.

The time of a restart begins with SIGKILL, and ends when the new process listens and all its links work.
"""

import asyncio
import statistics
import time
import uuid
from collections.abc import Sequence
from typing import Final

from common.main import new_event_loop
from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster

RESTARTS: Final = 100
SERVERS: Final = 12
RESTART_TITLE: Final = "restart, median"
LAB3_TITLE: Final = "a cluster of lab 3 with 12 servers, in parallel"
TARGETS_MS: Final = {RESTART_TITLE: 25.0, LAB3_TITLE: 150.0}
"""For the metrics with these titles, the most milliseconds that they should take."""


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Measure everything in each round."""
    restarts = 5 if options.small else RESTARTS
    milliseconds: dict[str, list[float]] = {}
    for number in range(options.rounds):
        options.say(f"round {number + 1} of {options.rounds}")
        for package, scenario in (("lab1_pbservice", _view_servers), ("lab3_shardkv", _whole_cluster)):
            fork_server = ForkServerClient(package, f"benchmark-{uuid.uuid4().hex}")
            try:
                with asyncio.Runner(loop_factory=new_event_loop) as runner:
                    times = runner.run(scenario(fork_server, restarts))
            finally:
                fork_server.close()
            for title, seconds in times.items():
                milliseconds.setdefault(title, []).append(1000 * seconds)
    return [Metric(title, "ms", values, at_most=TARGETS_MS.get(title)) for title, values in milliseconds.items()]


async def _whole_cluster(fork_server: ForkServerClient, _restarts: int) -> dict[str, float]:
    """Measure how long three masters and three groups of three servers take to start at the same time."""
    await fork_server.open()
    masters = [f"sm-{number}" for number in range(3)]
    async with ProcessCluster(fork_server.package, fork_server) as cluster:
        before = time.perf_counter()
        starting = [cluster.start("shardmaster", name, servers=masters) for name in masters]
        for gid in (100, 101, 102):
            servers = [f"kv-{gid}-{number}" for number in range(3)]
            starting += [cluster.start("shardkv", name, gid=gid, masters=masters, servers=servers) for name in servers]
        await cluster.gather(*starting)
        return {LAB3_TITLE: time.perf_counter() - before}


async def _view_servers(fork_server: ForkServerClient, restarts: int) -> dict[str, float]:
    """Measure how long view servers take to start, to restart and to end. Return the seconds for each metric."""
    role = "viewserver"
    began = time.perf_counter()
    await fork_server.open()
    opened = time.perf_counter()
    async with ProcessCluster(fork_server.package, fork_server) as cluster:
        await cluster.start(role, "restarted")
        kills, starts = [], []
        for _ in range(restarts):
            before = time.perf_counter()
            await cluster.kill("restarted")
            killed = time.perf_counter()
            await cluster.restart("restarted")
            kills.append(killed - before)
            starts.append(time.perf_counter() - killed)
    async with ProcessCluster(fork_server.package, fork_server) as cluster:
        before = time.perf_counter()
        for number in range(SERVERS):
            await cluster.start(role, f"s{number}")
        one_by_one = time.perf_counter() - before
    async with ProcessCluster(fork_server.package, fork_server) as cluster:
        before = time.perf_counter()
        await cluster.gather(*(cluster.start(role, f"s{number}") for number in range(SERVERS)))
        side_by_side = time.perf_counter() - before
        closing_began = time.perf_counter()
    closed = time.perf_counter() - closing_began
    restart_times = [kill + start for kill, start in zip(kills, starts, strict=True)]
    return {
        "fork server startup, with all imports (once per run)": opened - began,
        RESTART_TITLE: statistics.median(restart_times),
        "restart, slowest of ten": _ninetieth_percentile(restart_times),
        "  of that: SIGKILL and wait, median": statistics.median(kills),
        "  of that: fork to socket file and links, median": statistics.median(starts),
        f"start {SERVERS} servers one by one": one_by_one,
        f"start {SERVERS} servers in parallel": side_by_side,
        f"end {SERVERS} servers and all their files": closed,
    }


def _ninetieth_percentile(values: Sequence[float]) -> float:
    return statistics.quantiles(values, n=10)[-1]


main = command("start", __doc__ or "", measure)

if __name__ == "__main__":
    main()
