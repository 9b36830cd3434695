"""Choose the container and the timeout with which Gradescope can grade a correct solution in time."""

from typing import Final, NamedTuple

from labs.grade.running.concurrency import TIME_SAFETY_FACTOR

CONTAINERS: Final = {0.5: 0.75, 1: 1.5, 2: 3, 4: 6}
"""Gradescope's containers: their gigabytes of memory, by their CPUs. The first is its default."""
TIMEOUTS: Final = (10, 20, 30, 40)
"""Gradescope's timeouts, in minutes. The first is its default."""
MARGIN: Final = 60
"""The seconds of a timeout that are for starting and stopping."""
SECONDS_PER_TEST: Final = 3.0
"""The time that grading takes on one CPU for an average test of lab 3 (docs/staff/autograders.md)."""


class GradescopeSettings(NamedTuple):
    """The settings of an assignment, and our own time limit for its tests."""

    cpus: float
    minutes: int
    seconds: float
    has_room: bool
    """Whether a correct solution is expected to finish with time to spare."""

    def advice(self) -> str:
        """Return what staff have to do."""
        text = (
            f"In the assignment's settings, choose the container with {self.cpus:g} CPU and {CONTAINERS[self.cpus]:g} "
            f"GB, and a timeout of {self.minutes} minutes. The tests get {self.seconds:g} seconds."
        )
        if self.minutes == TIMEOUTS[-1]:
            text += " Gradescope has no longer timeout."
        return text if self.has_room else f"{text} That may be too short for a correct solution."


def choose(tests: int, seconds: float | None) -> GradescopeSettings:
    """Return the settings for this many tests. `seconds` is the time limit if staff have chosen one.

    A larger container comes before a longer timeout. If staff forget the container, some tests do not run, and the
    results say so. If they forget the timeout, a slow submission scores 0.
    """
    needed = tests * SECONDS_PER_TEST * TIME_SAFETY_FACTOR
    limits = [minutes * 60 - MARGIN for minutes in TIMEOUTS]
    usual = next((limit for limit in limits if needed <= limit * max(CONTAINERS)), limits[-1])
    limit = min(seconds or usual, limits[-1])
    # A longer limit must not be used up by a smaller container.
    cpus = next((cpus for cpus in CONTAINERS if needed <= min(limit, usual) * cpus), max(CONTAINERS))
    minutes = next(minutes for minutes, longest in zip(TIMEOUTS, limits, strict=True) if limit <= longest)
    return GradescopeSettings(cpus, minutes, limit, has_room=needed <= limit * cpus)
