"""Measure KVPaxos with its data on a real disk, and compare it with etcd.

Each system has three servers, which answer a write only when a majority of them has synced it. All their files are on
the same disk, in the folder of the runs. The systems take turns, because the speed of a disk varies.
"""

import asyncio
import statistics
import tempfile
import time
import uuid
from collections import defaultdict
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final

from common import platforms
from common.links import DISK
from common.main import new_event_loop
from common.workload import RunLoad
from labs.benchmark.baselines import BaselineSystem, Etcd, NotInstalled
from labs.benchmark.kvpaxos import KVPAXOS
from labs.benchmark.load_generator import KEYS, VALUE_SIZE, RunningService, System
from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster
from labs.support.paths import runs_folder

CLERKS: Final = 128
MEASUREMENT_SECONDS: Final = 1.0
"""The length of each measurement, in seconds."""
SYNC_SAMPLES: Final = 50
"""The time of one sync is the median of this many syncs."""
RESTART_KEYS: Final = 100_000
"""The number of keys that a restarted server has to restore."""

PUTS_TITLE: Final = f"puts with {CLERKS} clerks"
LATENCY_TITLE: Final = "latency of a put with one clerk"
RESTART_TITLE: Final = f"restart of a server with {RESTART_KEYS:,} keys"
TARGETS: Final = {f"{LATENCY_TITLE}, times that of etcd": 1.0, RESTART_TITLE: 2.0}
"""The greatest value that each of these metrics should have."""

MetricValues = defaultdict[tuple[str, str], list[float]]
"""The measured values. Each key is a pair of a metric's title and its unit."""


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Measure everything in each round."""
    fork_server = ForkServerClient(KVPAXOS.package, f"benchmark-{uuid.uuid4().hex}")
    runs_folder().mkdir(exist_ok=True)
    try:
        with (
            tempfile.TemporaryDirectory(prefix="disk-", dir=runs_folder()) as folder,
            asyncio.Runner(loop_factory=new_event_loop) as runner,
        ):
            values = runner.run(_measure(fork_server, Path(folder), options))
    finally:
        fork_server.close()
    return [Metric(title, unit, series, at_most=TARGETS.get(title)) for (title, unit), series in values.items()]


async def _measure(fork_server: ForkServerClient, folder: Path, options: BenchmarkOptions) -> MetricValues:
    values = MetricValues(list)
    async with AsyncExitStack() as stack:
        await fork_server.open()
        cluster = await stack.enter_async_context(ProcessCluster(fork_server.package, fork_server, folder=folder))
        cluster.has_real_disks = True
        for name in KVPAXOS.servers:
            _disk(cluster, name).mkdir(parents=True)
        await KVPAXOS.start(cluster)
        kvpaxos = RunningService(KVPAXOS, cluster)
        systems: list[System] = [kvpaxos]
        if options.peers:
            systems += await _etcd(stack, folder, options)
        seconds = 0.1 if options.small else MEASUREMENT_SECONDS
        for number in range(options.rounds):
            options.say(f"round {number + 1} of {options.rounds}")
            values["one sync", "ms"].append(1000 * _sync_time(folder))
            order = systems if number % 2 == 1 else systems[::-1]  # the systems take turns in going first
            await _compare(order, seconds, values)
            sizes = _unshared_memory(kvpaxos)
            if sizes:
                values["kvpaxos: memory of a server", "MB"].append(statistics.mean(sizes) / 1e6)
            else:
                options.say(platforms.MEMORY_UNKNOWN)
            values["kvpaxos: files of a server", "MB"].append(_size(_disk(cluster, KVPAXOS.servers[0])) / 1e6)
        options.say("restarts")
        keys = KEYS if options.small else RESTART_KEYS
        await kvpaxos.run(RunLoad(CLERKS, 0.1, "put", VALUE_SIZE, keys))  # the load begins by writing every key once
        for _ in range(options.rounds):
            values[RESTART_TITLE, "s"].append(await _restart(cluster))
        assert _size(_disk(cluster, KVPAXOS.servers[0])), "the restarts have restored nothing"
    return values


def _unshared_memory(system: System) -> list[int]:
    """Return the bytes of memory that each server does not share. Empty if they cannot be measured."""
    sizes = [platforms.unshared_memory(pid) for pid in system.servers()]
    return [size for size in sizes if size]


async def _etcd(stack: AsyncExitStack, folder: Path, options: BenchmarkOptions) -> list[BaselineSystem]:
    """Start etcd. If it is not installed, say so, and return an empty list."""
    try:
        return [await stack.enter_async_context(Etcd(options.say, folder))]
    except NotInstalled as reason:
        options.say(f"no etcd: {reason}")
        return []


async def _compare(systems: list[System], seconds: float, values: MetricValues) -> None:
    """Add the throughput and the latency of each system to `values`. If there are two systems, add their ratios."""
    puts, latency = {}, {}
    for system in systems:
        many_clerks = await system.run(RunLoad(CLERKS, seconds, "put", VALUE_SIZE, KEYS))
        one_clerk = await system.run(RunLoad(1, seconds, "put", VALUE_SIZE, 1))
        puts[system.name] = many_clerks.operations / many_clerks.seconds
        latency[system.name] = 1000 * one_clerk.median
    for name in sorted(puts, reverse=True):
        values[f"{name}: {PUTS_TITLE}", "1/s"].append(puts[name])
        values[f"{name}: {LATENCY_TITLE}", "ms"].append(latency[name])
    if len(systems) == 2:
        values[f"{PUTS_TITLE}, times those of etcd", ""].append(puts["kvpaxos"] / puts["etcd"])
        values[f"{LATENCY_TITLE}, times that of etcd", ""].append(latency["kvpaxos"] / latency["etcd"])


async def _restart(cluster: ProcessCluster) -> float:
    """Kill a server. Return the seconds until it has restored its data and listens again."""
    await cluster.kill(KVPAXOS.servers[0])
    began = time.perf_counter()
    await cluster.restart(KVPAXOS.servers[0])
    return time.perf_counter() - began


def _sync_time(folder: Path) -> float:
    """Return the median time of a sync, in seconds, when a few bytes were added to a file."""
    times = []
    with (folder / "synced").open("ab", buffering=0) as file:
        for _ in range(SYNC_SAMPLES):
            file.write(b"x" * 100)
            began = time.perf_counter()
            platforms.sync(file.fileno())
            times.append(time.perf_counter() - began)
    return statistics.median(times)


def _disk(cluster: ProcessCluster, name: str) -> Path:
    return cluster.net / name / DISK


def _size(folder: Path) -> int:
    return sum(file.stat().st_size for file in folder.iterdir())


main = command("disk", __doc__ or "", measure, rounds=5)

if __name__ == "__main__":
    main()
