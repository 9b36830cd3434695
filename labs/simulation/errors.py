"""The reasons why a simulated run had to stop, and what a server should use instead of code that cannot be repeated."""

from typing import Final

from common.snapshot import CodeLine


class SimulationError(BaseException):
    """The run cannot continue. This is a `BaseException`, so that `except Exception` in a server does not catch it."""

    def __init__(self, message: str = "", place: CodeLine | None = None, server: str = "") -> None:
        super().__init__(message)
        self.origin = f"{place.file}:{place.line}" if place else ""
        """The line that has caused the error, if there is one."""
        self.server = server
        """The server that is in an endless loop, if there is one."""


class Deadlock(SimulationError):
    """All tasks wait, and no message or timer is left to wake them."""


class TimeLimit(SimulationError):
    """The run took more virtual time than its limit."""


class StepLimit(SimulationError):
    """The run took more steps than its job allows. This says nothing about the servers."""


class Runaway(SimulationError):
    """Some code keeps running and never waits."""


class NotSimulated(SimulationError):
    """The code did something that the seed cannot repeat, such as reading the real time."""


class ForgottenAwait(SimulationError):
    """A coroutine was created, but never awaited."""


# If code did something that a simulated run cannot repeat, the error message ends with one of these hints.
USE_NOW: Final = "use host.now() (in a test: cluster.now())"
USE_SLEEP: Final = "use await host.sleep(seconds) (in a test: cluster.sleep)"
USE_RANDOM: Final = "use host.random (in a test: cluster.random)"
USE_SPAWN: Final = "use host.spawn(coroutine) (in a test: cluster.spawn)"
USE_CALL: Final = "use host.serve and host.call"
USE_NAME: Final = "use host.name"
USE_CLUSTER: Final = "only the test's cluster can start, pause and kill processes"
