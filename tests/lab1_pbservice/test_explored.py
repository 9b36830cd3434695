"""Test lab 1 with every order of events, and check that this exploration finds planted mistakes.

Normally, only the first states of each scenario are explored. Set `LAB_EXPLORE_SECONDS=120` to explore each scenario
for 120 seconds.
"""

import os
from collections.abc import Callable
from typing import Final

import pytest

from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.viewservice.core import ViewService
from tests.lab1_pbservice.explore import SCENARIOS, Exploration, Scenario, Violation

STATES: Final = 3_000
SECONDS: Final = float(os.environ.get("LAB_EXPLORE_SECONDS", "0"))


@pytest.mark.parametrize("scenario", SCENARIOS, ids=str)
def test_no_order_of_events_loses_an_answered_write_or_stops_the_service(scenario: Scenario) -> None:
    print(Exploration(scenario).run(SECONDS or 300.0, 10**8 if SECONDS else STATES))


def explore_all(states: int) -> None:
    for scenario in SCENARIOS:
        Exploration(scenario).run(300.0, states)


def serves_before_its_ping_is_answered(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Replica, "acknowledged", property(lambda self: True))


def ignores_restarts(patch: pytest.MonkeyPatch) -> None:
    advance = ViewService._advance
    patch.setattr(ViewService, "_advance", lambda self, restarted=None: advance(self))


def reports_the_data_before_it_has_arrived(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Replica, "ping_viewnum", property(lambda self: self.view.viewnum))


@pytest.mark.parametrize(
    "mistake",
    [
        serves_before_its_ping_is_answered,
        ignores_restarts,
        reports_the_data_before_it_has_arrived,
    ],
)
@pytest.mark.sampled
def test_a_planted_mistake_is_found(
    mistake: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    mistake(monkeypatch)
    with pytest.raises(Violation):
        explore_all(states=20_000)
