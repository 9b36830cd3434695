"""Test `every`, which repeats an action, on machines where sleeping takes too long."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from common.host import every


class Stopped(Exception):
    """Raised to end the endless loop of `every`."""


class LateHost:
    """A host whose sleeps take too long.

    `late` gets the current time, and returns how many seconds too late the sleep ends.
    """

    def __init__(self, late: Callable[[float], float]) -> None:
        self.clock = 0.0
        self._late = late

    def now(self) -> float:
        return self.clock

    async def sleep(self, seconds: float) -> None:
        assert seconds >= 0
        self.clock += seconds + self._late(self.clock)


def times(late: Callable[[float], float], until: float, takes: float = 0.0) -> list[float]:
    """Call an action once per second. Each call takes `takes` seconds. Return when the calls began."""
    host: Any = LateHost(late)
    done: list[float] = []

    async def action() -> None:
        if host.clock > until:
            raise Stopped
        done.append(host.clock)
        host.clock += takes

    with pytest.raises(Stopped):
        asyncio.run(every(host, 1.0, action))
    return done


def test_without_delays_the_action_is_done_every_second() -> None:
    assert times(lambda _: 0.0, 3.5) == [0.0, 1.0, 2.0, 3.0]


def test_the_sleep_begins_after_the_action() -> None:
    """A Ping that follows a timeout at once is easily lost in the same outage, and costs a second timeout."""
    assert times(lambda _: 0.0, 3.5, takes=0.5) == [0.0, 1.5, 3.0]


def test_delays_do_not_add_up() -> None:
    done = times(lambda _: 0.4, 1000.0)
    assert len(done) == pytest.approx(1000, abs=2)
    assert len(times(lambda _: -0.01, 1000.0)) == pytest.approx(1000, abs=2)


def test_even_long_delays_do_not_add_up() -> None:
    """The sleeps alternate: one ends late, the next one in time."""
    host_is_late = iter([1.0, 0.0] * 1000)
    assert len(times(lambda _: next(host_is_late), 1000.0)) == pytest.approx(1000, abs=2)


def test_after_a_long_stop_the_action_is_repeated_at_once_only_one_more_time() -> None:
    done = times(lambda clock: 50.0 if clock == 2.0 else 0.0, 56.5)
    assert done == [0.0, 1.0, 2.0, 53.0, 53.0, 54.0, 55.0, 56.0]
