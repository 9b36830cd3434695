"""Replies that have the right type and make no sense must lead to a verdict in lab 2, not to an error of the test."""

from random import Random

import pytest

from common.protocol import Applied, Decided, Forgotten, Number, Pending, Place, Value
from labs.course import inherited_course
from labs.runner.discovery import graded_items
from labs.simulation.one_run import run
from labs.simulation.sim_cluster import SimCluster

NONSENSE = [
    [Decided(""), Decided("unknown"), Pending(), Forgotten()],
    [Number(-5), Number(0), Number(10**12)],
    [Place(-1), Place(-7), Place(0), Place(10**12)],
    [Applied([]), Applied([""]), Applied(["unknown"] * 500)],
    [Value(""), Value("x 99 99 y"), Value("unknown")],
]
"""The replies in one list can replace each other."""
ITEMS = {
    f"{suite}-{name}": item
    for suite in ("paxos", "paxosrsm", "kvpaxos")
    for name, item in graded_items(inherited_course(), *inherited_course().find_suites(suite)).items()
}


def outcome_with(monkeypatch, item, change):
    """Run a graded test in the simulation. It gets `change(reply)` instead of each reply."""
    peek = SimCluster.peek

    async def changed(self, address, request, timeout):
        return change(await peek(self, address, request, timeout))

    monkeypatch.setattr(SimCluster, "peek", changed)
    return run(item.function, item.suite.package, 1, item.grade.within)


@pytest.mark.parametrize("name", ITEMS)
def test_senseless_replies_lead_to_a_verdict(name, monkeypatch):
    random = Random(name)

    def change(reply):
        others = [each for each in NONSENSE if type(reply) in map(type, each)]
        return random.choice(others[0]) if others and random.random() < 0.3 else reply

    outcome = outcome_with(monkeypatch, ITEMS[name], change)
    assert outcome.status in ("passed", "failed"), outcome.message


def test_a_negative_index_is_reported(monkeypatch):
    item = ITEMS["paxosrsm-test_places"]
    outcome = outcome_with(monkeypatch, item, lambda reply: Place(-1) if isinstance(reply, Place) else reply)
    assert outcome.status == "failed"
    assert "the first index of the list is 0" in outcome.message
