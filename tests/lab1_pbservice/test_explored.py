"""Test lab 1 with every order of events, and check that this exploration finds planted mistakes.

Normally, only the first states of each scenario are explored. Set `LAB_EXPLORE_SECONDS=120` to explore each scenario
for 120 seconds.
"""

import os
from typing import Final

import pytest

from labs.course.mistakes import Edit
from tests.graded.lab1.mistakes.lab1 import REPLICA, VIEWS
from tests.lab1_pbservice.explore import SCENARIOS, Exploration, Scenario, Violation

STATES: Final = 3_000
SECONDS: Final = float(os.environ.get("LAB_EXPLORE_SECONDS", "0"))


@pytest.mark.parametrize("scenario", SCENARIOS, ids=str)
def test_no_order_of_events_loses_an_answered_write_or_stops_the_service(scenario: Scenario) -> None:
    print(Exploration(scenario).run(SECONDS or 300.0, 10**8 if SECONDS else STATES))


def explore_all(states: int) -> None:
    for scenario in SCENARIOS:
        Exploration(scenario).run(300.0, states)


MISTAKES: Final = {
    "serves before its Ping is answered": Edit(REPLICA, "return self.pinged == self.view.viewnum", "return True"),
    "ignores restarts": Edit(VIEWS, "self._advance(restarted=me if has_restarted else None)", "self._advance()"),
    "reports the data before it has arrived": Edit(
        REPLICA, "if self.has_data or self.name not in (self.view.primary, self.view.backup):", "if True:"
    ),
}


@pytest.mark.parametrize("mistake", MISTAKES)
@pytest.mark.sampled
def test_a_planted_mistake_is_found(mistake, edit):
    edit(MISTAKES[mistake])
    with pytest.raises(Violation):
        explore_all(states=20_000)
