"""Test `waiting.py` on a virtual clock."""

import asyncio
from itertools import pairwise

import pytest

from labs.cluster.errors import NotInTime
from labs.cluster.waiting import Timing


class RealProcesses(Timing):
    world = "process"
    patience = 1.0
    seconds = 0.0

    def check(self):
        pass

    def now(self):
        return self.seconds

    async def sleep(self, seconds):
        self.seconds += seconds


def test_a_long_wait_for_real_processes_checks_less_often_and_is_never_much_too_late():
    timing = RealProcesses()
    checks = []
    with pytest.raises(NotInTime):
        asyncio.run(timing.until(lambda: checks.append(timing.now()), 30.0, "nothing", back_off=True))
    assert checks[:100] == pytest.approx([number * 0.02 for number in range(100)])
    assert max(later - earlier for earlier, later in pairwise(checks)) == pytest.approx(0.2)
    assert checks[-1] == pytest.approx(30.0)
    assert len(checks) < 300
