"""Changes of a correct solution of lab 1 that the rules allow. `lab freedoms` checks that each keeps all points."""

from labs.testing import Edit, Freedom

FREEDOMS = [
    Freedom(
        "the view service counts five ticks",
        "A2, in a course that allows a death after 0.4 s.",
        (
            Edit("viewservice/core.py", "TICKS_PER_PING = 4", "TICKS_PER_PING = 1"),
            Edit("viewservice/core.py", "DEAD_TICKS = DEAD_PINGS * TICKS_PER_PING + 1", "DEAD_TICKS = DEAD_PINGS"),
        ),
        when="earliest_death <= 0.4",
    ),
    Freedom(
        "the clerk waits for the primary without a timeout",
        "Without B12, calls need no timeout.",
        (
            Edit(
                "pbservice/clerk.py",
                "reply = await retries.call(self.primary, request, timeout=OPERATION_TIMEOUT)",
                'reply = await self.host.call(self.primary, request, timeout=float("inf"))',
            ),
        ),
        when="not B12",
        suites=("pbservice",),
    ),
]
