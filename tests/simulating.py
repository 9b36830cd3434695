"""Run a scenario in the simulation, in this process."""

from labs.simulation import one_run
from labs.simulation.job import LIMIT, SimJob


def run(scenario, package, seed=1, limit=LIMIT, folder=None, rules=None, **fields):
    """Return the outcome of a scenario with the servers of a package. `fields` are those of `SimJob`."""
    return one_run.run(scenario, SimJob(package, limit=limit, **fields), seed, rules, folder)
