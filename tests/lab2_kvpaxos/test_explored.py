"""Test the Paxos core with every order of messages, and check that this exploration finds planted mistakes."""

from functools import cache
from typing import Final

import pytest

from tests.exploring import AT_LEAST, Result, check_covers
from tests.lab2_kvpaxos import explore
from tests.lab2_kvpaxos.explore import LARGE, RESTART, SMALL, Act, Exploration, Scenario, Start
from tests.lab2_kvpaxos.planted import BY_SCENARIO, MISTAKES

SMALL_STATES: Final = 50_000
"""No small scenario has this many states."""
LARGE_STATES: Final = 4_000
"""The number of states per large scenario and `effort`."""


@cache
def correct(name: str) -> Result:
    """Explore a small scenario. Call this before a mistake is planted."""
    return Exploration(SMALL[name]).run(SMALL_STATES)


@pytest.mark.parametrize("name", SMALL)
@pytest.mark.sampled
def test_no_order_of_messages_breaks_agreement(name: str) -> None:
    assert correct(name).exhausted, str(correct(name))


@pytest.mark.parametrize("name", LARGE)
@pytest.mark.sampled
def test_no_short_order_of_messages_breaks_agreement_in_a_large_scenario(name: str, effort: int) -> None:
    print(result := Exploration(LARGE[name]).run(max(LARGE_STATES * effort, AT_LEAST)))
    assert not result.violation


@pytest.mark.parametrize(("name", "mistake"), [(name, each) for name in BY_SCENARIO for each in BY_SCENARIO[name]])
@pytest.mark.sampled
def test_a_planted_mistake_is_found_where_the_correct_core_is_explored(name, mistake, edit):
    explored = correct(name)
    edit(MISTAKES[mistake])
    check_covers(explored, Exploration(SMALL[name]).run(SMALL_STATES))


@pytest.mark.parametrize("later", [(), (Act(1, RESTART),)], ids=["two tries", "a restart"])
@pytest.mark.slow
def test_removing_spent_messages_does_not_change_the_outcomes(later, monkeypatch):
    scenario = Scenario((Start(0, 0, b"a"),), (1 if later else 2, 0, 0), later)
    without, with_all = Exploration(scenario), Exploration(scenario)
    assert without.run(SMALL_STATES).exhausted
    monkeypatch.setattr(explore, "is_spent", lambda node, message: False)
    assert with_all.run(SMALL_STATES).exhausted
    assert without.outcomes() == with_all.outcomes()


def test_a_trace_is_as_short_as_possible_and_describes_each_step(edit, snapshot):
    edit(MISTAKES["adopts nothing"])
    result = Exploration(SMALL["two proposers"]).run(SMALL_STATES)
    assert len(result.trace) == 8
    assert result.violation.startswith("agreement:")
    assert "\n".join([*result.trace, result.violation]) == snapshot
