"""A harness process for the tests of leftovers: `python harness.py RUN FOLDER DEED`.

It starts servers and prints "ready". Then it raises an exception (`raise`), waits to be killed (`wait`), or ends.
"""

import asyncio
import sys
from pathlib import Path

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE))

from toy_lab.messages import Leave  # noqa: E402

from labs.processes.forkserver_client import ForkServerPool  # noqa: E402
from labs.processes.process_cluster import ProcessCluster  # noqa: E402


async def scenario(cluster: ProcessCluster, deed: str) -> None:
    """Start servers that are hard to clean up. `deed` decides what happens then."""
    await cluster.start("adder", "a", stubborn=True)
    await cluster.start("adder", "b")
    await cluster.start("adder", "paused")
    cluster.tap("b")
    cluster.hold("a", "b")
    cluster.cut("b", "a")
    await cluster.call("a", Leave())
    await cluster.call("b", Leave())
    cluster.pause("paused")
    print("ready", flush=True)
    if deed == "raise":
        raise ZeroDivisionError("a test that fails")
    if deed == "wait":
        await asyncio.sleep(3600)


async def main(fork_servers: ForkServerPool, folder: Path, deed: str) -> None:
    """Run the scenario with a cluster, as the harness runs a test."""
    async with ProcessCluster("toy_lab", fork_servers.get("toy_lab", [HERE]), folder=folder) as cluster:
        await scenario(cluster, deed)


if __name__ == "__main__":
    fork_servers = ForkServerPool(sys.argv[1])
    try:
        asyncio.run(main(fork_servers, Path(sys.argv[2]), sys.argv[3]))
    finally:
        fork_servers.close()
