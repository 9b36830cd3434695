"""Helpers for the tests of the simulation: run a scenario with the echo lab."""

from collections.abc import Awaitable, Callable
from typing import Any

from labs.cluster.outcome import Outcome
from labs.simulation.sim_cluster import SimCluster
from tests.simulating import run

Scenario = Callable[[SimCluster], Awaitable[None]]


def play(scenario: Scenario, seed: int = 1, **options: Any) -> Outcome:
    """Run a scenario with the servers of the echo lab."""
    return run(scenario, "echo_lab", seed, **options)


def passes(scenario: Scenario, seed: int = 1, **options: Any) -> Outcome:
    """Run a scenario, and check that it passes."""
    outcome = play(scenario, seed, **options)
    assert outcome.status == "passed", outcome.message
    return outcome
