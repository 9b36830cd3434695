"""Test lab 1 with every order of events, and check that this exploration finds planted mistakes."""

from functools import cache
from typing import Final

import pytest

from labs.course.mistakes import Edit
from tests.exploring import AT_LEAST, Result, check_covers
from tests.graded.lab1.mistakes.lab1 import REPLICA, VIEWS
from tests.lab1_pbservice.explore import SCENARIOS, Exploration

STATES: Final = max(3_000, AT_LEAST)
MISTAKES: Final = {
    "serves before its Ping is answered": (
        "one server",
        Edit(REPLICA, "return self.pinged == self.view.viewnum", "return True"),
    ),
    "ignores restarts": (
        "one server",
        Edit(VIEWS, "self._advance(restarted=me if has_restarted else None)", "self._advance()"),
    ),
    "reports the data before it has arrived": (
        "two servers",
        Edit(REPLICA, "if self.has_data or self.name not in (self.view.primary, self.view.backup):", "if True:"),
    ),
}
"""Each mistake, with the scenario that finds it."""


@cache
def correct(name: str) -> Result:
    """Explore the first states of a scenario. Call this before a mistake is planted."""
    return Exploration(SCENARIOS[name]).run(STATES)


@pytest.mark.parametrize("name", SCENARIOS)
@pytest.mark.sampled
def test_no_order_of_events_loses_an_answered_write_or_stops_the_service(name: str) -> None:
    print(result := correct(name))
    assert not result.violation


@pytest.mark.parametrize(("name", "mistake"), MISTAKES.values(), ids=list(MISTAKES))
@pytest.mark.sampled
def test_a_planted_mistake_is_found_where_the_correct_cores_are_explored(name, mistake, edit):
    explored = correct(name)
    edit(mistake)
    check_covers(explored, Exploration(SCENARIOS[name]).run(STATES))
