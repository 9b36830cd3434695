"""Scenarios whose runs must be the same on every machine and Python version. `digests.json` has their checksums.

`python tests/simulation/repeated.py` prints the checksums. If you have changed the simulation so that its runs differ
from before, save the new checksums: `python tests/simulation/repeated.py > tests/simulation/digests.json`.
"""

import json
import sys
from pathlib import Path

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
SEEDS = (1, 2, 3)


def digests() -> dict[str, str]:
    """Return the digest of the run for each scenario and seed."""
    from tests.simulating import run

    by_run = {}
    for scenario in (talk, break_everything):
        for seed in SEEDS:
            outcome = run(scenario, "echo_lab", seed)
            assert outcome.status == "passed", outcome.message
            by_run[f"{scenario.__name__} {seed}"] = outcome.sim.digest
    for seed in SEEDS:
        choices = run(break_everything, "echo_lab", seed, record_choices=True).sim.choices
        outcome = run(break_everything, "echo_lab", seed, schedule=choices[::2])
        assert outcome.status == "passed", outcome.message
        by_run[f"half of break_everything {seed}"] = outcome.sim.digest
    return by_run


if __name__ == "__main__":
    sys.path[:0] = [str(ROOT), str(HERE)]

from labs.cluster.faults import EVIL  # noqa: E402
from labs.simulation.sim_cluster import SimCluster  # noqa: E402


async def talk(cluster: SimCluster) -> None:
    """Let servers talk to each other over perfect links. They use many different functions of asyncio."""
    names = ["a", "b", "c", "d"]
    for name in names:
        await cluster.start("gossip", name, peers=[peer for peer in names if peer != name])
    await cluster.sleep(0.5)


async def break_everything(cluster: SimCluster) -> None:
    """Let servers talk to each other over links with every kind of fault."""
    names = ["a", "b", "c", "d"]
    for name in names:
        await cluster.start("gossip", name, peers=[peer for peer in names if peer != name])
        cluster.tap(name, EVIL)
    for _ in range(4):
        cluster.random.shuffle(names)
        cluster.partition(names[:2], names[2:])
        await cluster.sleep(0.05)
        await cluster.kill(names[0])
        cluster.pause(names[1])
        cluster.hold(names[2], names[3])
        await cluster.sleep(0.05)
        await cluster.restart(names[0])
        cluster.resume(names[1])
        cluster.release(names[2], names[3])
        cluster.heal()
        cluster.deafen(names[1])
        await cluster.sleep(0.05)
        cluster.undeafen(names[1])


if __name__ == "__main__":
    json.dump(digests(), sys.stdout, indent=1)
    print()
