"""Run a scenario in the simulation, in this process."""

from labs.simulation import one_run
from labs.simulation.job import VIRTUAL_TIMEOUT, SimJob


def run(scenario, package, seed=1, limit=VIRTUAL_TIMEOUT, folder=None, rules=None, **fields):
    """Return the outcome of a scenario with the servers of a package. `fields` are those of `SimJob`."""
    return one_run.run(scenario, SimJob(package, limit=limit, **fields), seed, rules, folder)
