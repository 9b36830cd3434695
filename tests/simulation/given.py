"""Tests in the style of the graded tests. In `test_worker.py` and `test_sometimes.py`, a worker runs them."""

import os
import signal
import time
from pathlib import Path

from echo_lab.roles import Count, Echo, Relay

from labs.cluster import Cluster
from labs.cluster.grading import Inconclusive
from labs.simulation import determinism_guard

runs = 0


async def test_passes(cluster: Cluster) -> None:
    """Print something. This output must not be mixed with the worker's answers."""
    print("on standard output")
    os.write(1, b"past Python\n")
    await cluster.start("echo", "a")
    assert await cluster.call("a", Relay("a", "x")) == "x"


async def test_fails_for_odd_seeds(cluster: Cluster) -> None:
    """Fail an assertion if the seed is odd."""
    await cluster.start("echo", "a")
    counted = await cluster.call("a", Count())
    assert counted == cluster.seed % 2


async def test_is_inconclusive(cluster: Cluster) -> None:
    """End without a verdict."""
    raise Inconclusive("too slow")


async def test_differs_in_every_run(cluster: Cluster) -> None:
    """Use a variable that the runs share, so that no run can be repeated."""
    global runs
    runs += 1
    await cluster.start("echo", "a")
    await cluster.call("a", Echo("x" * runs))
    assert cluster.seed != 3


async def test_ends_the_worker(cluster: Cluster) -> None:
    """End the whole process if the seed is even."""
    if cluster.seed % 2 == 0:
        os._exit(7)
    await cluster.sleep(1)


def _send_next_signal() -> None:
    """Take a file from the folder in KILLS. If there was one, get the signal with the number in its name."""
    with determinism_guard.suspended():
        for file in sorted(Path(os.environ["KILLS"]).iterdir()):
            file.unlink()
            os.kill(os.getpid(), int(file.suffix[1:]))


async def test_is_killed(cluster: Cluster) -> None:
    if cluster.seed == 2:
        _send_next_signal()


async def test_reads_the_real_clock(cluster: Cluster) -> None:
    """Use the real time, which is forbidden in the simulation."""
    time.monotonic()


async def test_hangs(cluster: Cluster) -> None:
    """Hang in a system call that no signal interrupts, if the seed is 1."""
    if cluster.seed == 1:
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGALRM})
        os.read(os.pipe()[0], 1)
    await cluster.sleep(1)


async def test_should_sometimes_get_seed_11(cluster: Cluster) -> None:
    """Name two situations that should occur with at least one seed. The first one occurs only with seed 11."""
    cluster.sometimes("the seed is 11", cluster.seed == 11)
    cluster.sometimes("the seed is less than 1000", cluster.seed < 1000)
    assert cluster.seed < 1000
