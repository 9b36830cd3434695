"""Measure the service under too much load, and with one server that is too slow.

KVPaxos gets ten times as many clerks as are needed to keep it fully busy. Its throughput should stay the same, and the
servers' memory should hardly grow. Then a follower is paused, and after that all messages to it are delayed. The
throughput should stay the same, because the other two servers are a majority.
"""

import asyncio
import uuid
from collections.abc import Awaitable, Callable
from typing import Final

import psutil

from common.main import new_event_loop
from common.workload import RunLoad
from labs.benchmark.kvpaxos import KVPAXOS
from labs.benchmark.load_generator import VALUE_SIZE, RunningService, Sample, sample
from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.cluster.faults import Faults
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster

CLERKS: Final = 128
"""The usual number of clerks, which is enough to keep two cores busy."""
OVERLOAD_CLERKS: Final = 10 * CLERKS
KEYS: Final = 2560
MEASUREMENT_SECONDS: Final = 1.0
"""The length of each measurement, in seconds."""
MIN_THROUGHPUT_RATIO: Final = 0.9
"""The target: the share of the usual throughput that should remain."""
MAX_MEMORY_GROWTH_MB: Final = 64.0
"""The target: a server may grow by at most this many megabytes. Each waiting clerk needs about 10 KB."""
SLOW_FOLLOWER_DELAY: Final = 0.05
"""The delay of each message to the slow follower, in seconds."""


def measure(options: BenchmarkOptions) -> list[Metric]:
    """In each round, measure the service before, during and after each problem."""
    fork_server = ForkServerClient("lab2_kvpaxos", f"benchmark-{uuid.uuid4().hex}")
    try:
        with asyncio.Runner(loop_factory=new_event_loop) as runner:
            return runner.run(_measure(fork_server, options))
    finally:
        fork_server.close()


async def _measure(fork_server: ForkServerClient, options: BenchmarkOptions) -> list[Metric]:
    seconds = 0.1 if options.small else MEASUREMENT_SECONDS
    throughput_shares: dict[str, list[float]] = {}
    memory_growth: list[float] = []
    await fork_server.open()
    async with ProcessCluster(KVPAXOS.package, fork_server) as cluster:
        await KVPAXOS.start(cluster)
        service = RunningService(KVPAXOS, cluster)

        async def run(clerks: int) -> Sample:
            return await sample(service, RunLoad(clerks, seconds, "put", VALUE_SIZE, KEYS), number=0)

        async def compare(title: str, trouble: Callable[[], Awaitable[Sample]]) -> Sample:
            """Record which share of the usual throughput remains during `trouble`. Return the sample of that time."""
            before = await run(CLERKS)
            during = await trouble()
            after = await run(CLERKS)
            usual = (before.operations_per_second + after.operations_per_second) / 2
            throughput_shares.setdefault(title, []).append(during.operations_per_second / usual)
            return during

        async def paused() -> Sample:
            cluster.pause(follower)
            try:
                return await run(CLERKS)
            finally:
                cluster.resume(follower)

        async def slow() -> Sample:
            cluster.tap(follower, Faults(delay=SLOW_FOLLOWER_DELAY))
            try:
                return await run(CLERKS)
            finally:
                cluster.untap(follower)

        # Find a follower. Under load, the leader does the most work, so take the server with the least CPU time.
        await run(CLERKS)
        follower = min(KVPAXOS.servers, key=lambda name: _cpu_seconds(cluster.pid(name)))
        for number in range(options.rounds):
            options.say(f"round {number + 1} of {options.rounds}")
            usual_memory = (await run(CLERKS)).server_megabytes
            overloaded = await compare(f"with {OVERLOAD_CLERKS:,} clerks", lambda: run(OVERLOAD_CLERKS))
            memory_growth.append(overloaded.server_megabytes - usual_memory)
            await compare("with a paused follower", paused)
            await compare(f"with a follower to which messages take {1000 * SLOW_FOLLOWER_DELAY:g} ms", slow)
    results = [
        Metric(f"{title}, of the throughput of {CLERKS} clerks", "times", values, at_least=MIN_THROUGHPUT_RATIO)
        for title, values in throughput_shares.items()
    ]
    memory_title = f"memory of a server with {OVERLOAD_CLERKS:,} clerks, more than usual"
    results.append(Metric(memory_title, "MB", memory_growth, at_most=MAX_MEMORY_GROWTH_MB))
    return results


def _cpu_seconds(pid: int) -> float:
    times = psutil.Process(pid).cpu_times()
    return times.user + times.system


main = command("overload", __doc__ or "", measure)

if __name__ == "__main__":
    main()
