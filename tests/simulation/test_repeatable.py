"""Check that a seed always leads to the same run, also in another process."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Final

import pytest
from echo_lab.roles import Echo
from plays import passes, play
from repeated import HERE, break_everything

from labs.simulation.sim_cluster import SimCluster
from labs.traces.events import FILE, HARNESS, read

EXPECTED: Final = HERE / "digests.json"


@pytest.mark.parametrize("hash_seed", ["random", "0", "1"])
@pytest.mark.slow
def test_runs_have_the_saved_digests_with_any_hash_seed(hash_seed: str) -> None:
    """If this fails because you changed the simulation on purpose, see `repeated.py` for how to update the file."""
    environment = os.environ | {"PYTHONHASHSEED": hash_seed}
    output = subprocess.check_output([sys.executable, HERE / "repeated.py"], env=environment)
    assert json.loads(output) == json.loads(EXPECTED.read_text())


def test_each_seed_leads_to_a_different_run() -> None:
    assert len({passes(break_everything, seed).sim.digest for seed in range(5)}) == 5


def test_a_run_is_the_same_after_other_runs() -> None:
    first = passes(break_everything, 7)
    passes(break_everything, 8)
    again = passes(break_everything, 7)
    assert again.sim.digest == first.sim.digest
    assert again.sim.virtual_seconds == first.sim.virtual_seconds
    assert again.sim.messages == first.sim.messages


def test_a_failure_is_repeated_exactly() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await break_everything(cluster)
        raise AssertionError("at the end")

    first, again = play(scenario), play(scenario)
    assert first.status == "failed"
    assert first.sim.digest == again.sim.digest
    assert first.sim.digest != passes(break_everything).sim.digest


def test_a_trace_can_be_saved_and_read(tmp_path: Path) -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await cluster.call("a", Echo("x"))
        await cluster.kill("a")

    outcome = passes(scenario, folder=tmp_path)
    assert outcome.sim.digest == passes(scenario).sim.digest
    header, events = read(tmp_path / FILE)
    assert (header.world, header.package, header.seed) == ("sim", "echo_lab", 1)
    assert [event.kind for event in events if event.kind != "log"] == [
        *("start", "serve", "request", "arrive", "reply", "return", "kill")
    ]
    request = next(event for event in events if event.kind == "request")
    assert (request.src, request.dst, request.method, request.body) == (HARNESS, "a", "Echo", ["x", 0.0])
