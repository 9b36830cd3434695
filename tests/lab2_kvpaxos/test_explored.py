"""Test the Paxos core with every order of messages, and check that this exploration finds planted mistakes.

Normally, only the first states of each scenario are explored. Set `LAB_EXPLORE_SECONDS=120` to explore for 120 seconds.
"""

import os
from typing import Final

import pytest

from tests.lab2_kvpaxos import explore
from tests.lab2_kvpaxos.explore import SCENARIOS, Exploration, Restart, Scenario, Start, explore_all
from tests.lab2_kvpaxos.planted import BY_SCENARIO, MISTAKES

STATES: Final = 4_000
"""The maximum number of states per scenario and `effort`, unless `LAB_EXPLORE_SECONDS` is set."""
SECONDS: Final = float(os.environ.get("LAB_EXPLORE_SECONDS", "0"))


def named(name: str) -> Scenario:
    """Return the scenario with this name."""
    return next(scenario for scenario in SCENARIOS if scenario.name == name)


def test_no_order_of_messages_breaks_agreement(effort: int) -> None:
    results = list(explore_all(10**8 if SECONDS else STATES * effort, SECONDS or 300.0))
    print(*results, sep="\n")
    assert not [line for result in results for line in (str(result), *result.trace) if result.violation]


def test_the_smallest_scenario_is_explored_completely() -> None:
    result = Exploration(SCENARIOS[0]).run(100_000, 120.0)
    assert result.exhausted, f"not all states were explored: {result}"
    assert not result.violation, result.trace


@pytest.mark.parametrize("later", [(), (Restart(1),)], ids=["two tries", "a restart"])
@pytest.mark.sampled
def test_removing_spent_messages_does_not_change_the_outcomes(
    later: tuple[Restart, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    scenario = Scenario("one proposer", (Start(0, 0, b"a"),), (1 if later else 2, 0, 0), later)
    without = Exploration(scenario)
    assert without.run(50_000, 60.0).exhausted
    monkeypatch.setattr(explore, "is_spent", lambda node, message: False)
    with_all = Exploration(scenario)
    assert with_all.run(50_000, 60.0).exhausted
    assert without.outcomes() == with_all.outcomes()


@pytest.mark.parametrize(("scenario", "mistake"), [(each, name) for each in BY_SCENARIO for name in BY_SCENARIO[each]])
@pytest.mark.sampled
def test_a_planted_mistake_is_found(scenario, mistake, edit):
    edit(MISTAKES[mistake])
    result = Exploration(named(scenario)).run(200_000, 120.0)
    print(*result.trace, sep="\n")
    assert result.violation, f"the mistake was not found: {result}"
    assert result.trace[-1] == f"!! {result.violation}"
    assert len(result.trace) == result.depth + 2, "there must be one line per step, and one for the violation"


def test_a_trace_is_as_short_as_possible_and_describes_each_step(edit):
    edit(MISTAKES["adopts nothing"])
    result = Exploration(named("two proposers")).run(200_000, 60.0)
    assert len(result.trace) == 9
    assert result.trace[2] == "p0 -> p2  Prepare 1.p0 from 0, wants 0  =>  p2 -> p0  Promise 1.p0: nothing"
    assert result.trace[-1] == (
        '!! agreement: instance 0 was chosen by p0 and p1 under 1.p1 as "b", and chosen by p0 and p2 under 1.p0 as "a"'
    )
