"""The three worlds in which a scenario runs: the simulation, plain processes, and the sandbox."""

import asyncio
import uuid
from contextlib import closing
from pathlib import Path

import pytest

from common.main import new_event_loop
from labs.course import inherited_course
from labs.processes.launcher import Launcher
from labs.sandbox.confined_launcher import ConfinedLauncher
from labs.sandbox.layers import probe
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from tests.simulating import run

LABS = Path(__file__).parents[1] / "simulation"


@pytest.fixture(scope="session")
def process():
    launcher = Launcher(inherited_course(), f"test-{uuid.uuid4().hex}")
    with closing(launcher.fork_servers):
        yield launcher


@pytest.fixture(scope="session")
def sandbox(tmp_path_factory):
    layers = [layer for layer in probe(tmp_path_factory.mktemp("probe")).layers if layer.name != "network"]
    if not any(layer.works for layer in layers if layer.name == "links"):
        pytest.skip("the layer links is missing")
    launcher = ConfinedLauncher(inherited_course(), f"test-{uuid.uuid4().hex}", Sandbox(layers, Limits()))
    with closing(launcher.fork_servers):
        yield launcher


@pytest.fixture(params=["sim", *(pytest.param(world, marks=pytest.mark.slow) for world in ("process", "sandbox"))])
def play(request):
    """A function that runs a scenario in one world, with the servers of the package that the test file names `LAB`."""
    package = request.module.LAB

    def simulated(scenario):
        for seed in range(20):
            outcome = run(scenario, package, seed)
            assert outcome.status == "passed", outcome.message

    def in_processes(scenario):
        launcher = request.getfixturevalue(request.param)

        async def main():
            async with launcher.cluster(package, launcher.fork_servers.get(package, [LABS])) as cluster:
                await scenario(cluster)

        with asyncio.Runner(loop_factory=new_event_loop) as runner:
            runner.run(main())

    return simulated if request.param == "sim" else in_processes
