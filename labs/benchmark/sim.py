"""Measure how fast the simulation is on one core.

There are two measures:

* Seeds per second. Each seed is one run of a basic graded test of Paxos with three peers.
* Calls per second. Ten clerks append to a primary/backup service as fast as they can. Each request with its reply is
  one call.

As in `lab test`, the runs compute no digests, and the garbage collector skips the harness's own modules.
"""

import gc
import importlib
import time
from typing import Any, Final

from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.catalogue.discovery import graded_items
from labs.cluster import Clerk, Cluster
from labs.cluster.outcome import Outcome
from labs.course import read_course
from labs.simulation import determinism_guard
from labs.simulation.job import SimJob
from labs.simulation.one_run import run

BASIC_TESTS: Final = ("test_single_proposer", "test_many_proposers_same_value", "test_many_proposers_different_values")
"""Graded tests of Paxos, from the beginning of the course's `TestBasic`."""
SEEDS: Final = 200
"""In each round, each of the basic tests runs with this many seeds."""
TARGET_SEEDS_PER_SECOND: Final = 100
"""The target: each of the basic tests runs at least this many seeds per second."""
TARGET_CALLS_PER_SECOND: Final = 15_000
"""The target: while the clerks append, at least this many calls are simulated per second."""
CLERKS: Final = 10
APPENDS_PER_CLERK: Final = 200
"""The number of appends by each clerk."""
MIN_MEASURED_SECONDS: Final = 1e-3
"""A measured time counts as at least this many seconds, so that no rate is divided by zero."""


async def busy(cluster: Cluster) -> None:
    """Let many clerks append as fast as they can."""
    await _start(cluster)
    # The names begin with ck-2, because `_start` has started ck-1.
    clerks = [await cluster.clerk(f"ck-{number + 2}", viewserver="vs") for number in range(CLERKS)]
    for number in range(APPENDS_PER_CLERK):
        await cluster.gather(*(clerk.append(f"key of {clerk.name}", str(number)) for clerk in clerks))


async def _start(cluster: Cluster) -> Clerk:
    await cluster.start("viewserver", "vs")
    await cluster.start("pbserver", "pb-1", viewserver="vs")
    await cluster.start("pbserver", "pb-2", viewserver="vs")
    return await cluster.clerk("ck-1", viewserver="vs")


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Measure the seeds, calls, operations and virtual seconds per second of CPU time."""
    seeds = 5 if options.small else SEEDS
    rates: dict[str, list[float]] = {name: [] for name in BASIC_TESTS}
    calls, operations, virtual = [], [], []
    with determinism_guard.installed():
        tests = _graded_tests()
        _run_busy()  # The first run imports the lab's code, so it is not measured.
        gc.freeze()
        for number in range(options.rounds):
            for name in BASIC_TESTS:
                options.say(f"round {number + 1} of {options.rounds}: {name}")
                began = time.process_time()
                _run_all(tests[name], seeds)
                rates[name].append(seeds / _seconds_since(began))
            options.say(f"round {number + 1} of {options.rounds}: calls")
            began = time.process_time()
            outcome = _run_busy()
            seconds = _seconds_since(began)
            calls.append(outcome.sim.messages / 2 / seconds)  # a call is a request and its reply
            operations.append(len(outcome.sim.operations) / seconds)
            virtual.append(outcome.sim.virtual_seconds / seconds)
    return [
        *(
            Metric(f"seeds of paxos::{name}", "1/s", rates[name], at_least=TARGET_SEEDS_PER_SECOND)
            for name in BASIC_TESTS
        ),
        Metric("simulated calls", "1/s", calls, at_least=TARGET_CALLS_PER_SECOND),
        Metric("operations of clerks", "1/s", operations),
        Metric("virtual seconds", "1/s", virtual),
    ]


def _graded_tests() -> dict[str, Any]:
    """Return the graded tests of Paxos, by name."""
    (suite,) = read_course("").find_suites("paxos")
    importlib.import_module("lab2_kvpaxos.roles")
    return {name: item.function for name, item in graded_items(read_course(""), suite).items()}


def _run_all(test: Any, seeds: int) -> None:
    for seed in range(seeds):
        _passed(run(test, SimJob("lab2_kvpaxos", digests=False), seed))


def _run_busy() -> Outcome:
    return _passed(run(busy, SimJob("lab1_pbservice", digests=False), 0))


def _seconds_since(began: float) -> float:
    """Return the CPU time since `began`, in seconds. Other programs affect it less than wall time."""
    return max(time.process_time() - began, MIN_MEASURED_SECONDS)


def _passed(outcome: Outcome) -> Outcome:
    assert outcome.status == "passed", outcome.message
    return outcome


main = command("sim", __doc__ or "", measure)

if __name__ == "__main__":
    main()
