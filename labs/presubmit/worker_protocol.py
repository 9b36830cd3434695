"""The messages between `lab pack` and its processes (`worker.py` and `import_worker.py`)."""

from typing import Literal

import msgspec

from labs.presubmit import Discrepancy


class ImportReport(msgspec.Struct):
    """The result of importing a solution in Python."""

    errors: list[Discrepancy] = []
    names: dict[str, set[str]] = {}
    """For each file of the solution that was imported without an error, the global names that it has afterwards."""


class WorkerSetup(msgspec.Struct):
    """The code that a worker runs."""

    package: str
    suites: list[str]
    submission: str
    scratch: str
    """An empty folder for the worker's files."""


class WorkerReady(msgspec.Struct):
    """A worker's first answer, after it has built the code."""

    tests: list[str]
    build_error: str = ""
    has_verdict: bool = True
    """Whether `build_error` is the fault of the code, and not of the machine."""


RoundRequest = dict[str, float]
"""The tests to run, each with the seconds after which it is stopped."""


class RehearsedTest(msgspec.Struct):
    """The result of one test of a `RoundRequest`."""

    test: str
    status: Literal["passed", "failed", "inconclusive", "stopped", "hung"] = "stopped"
    """A test has hung if it was stopped while a clerk had long been waiting."""
    message: str = ""
    seconds: float = 0.0
    roles: set[str] = set()
    """The roles of the servers that have started."""
    starting: set[str] = set()
    """The roles of the servers that had not begun to serve when the test was stopped."""
