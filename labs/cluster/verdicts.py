"""The verdict of one run. Real processes and the simulation both ask this module."""

from typing import Final, Literal

from common.host import CallFailed, CallRefused
from labs import linearizability
from labs.cluster import Cluster
from labs.cluster.grading import Inconclusive

HARNESS_FAILED: Final = "The harness or the test itself failed, so this is no verdict on the solution."
"""The message of a test that has crashed begins with this text."""


class NotLinearizable(AssertionError):
    """The clients got wrong answers. A slow machine cannot be the cause."""


def judge(cluster: Cluster) -> None:
    """After a test, raise an error unless the clients' history is linearizable, or passes the lab's own check."""
    if own_check := cluster.rules.check:
        own_check(cluster.history)
        return
    verdict = linearizability.check(cluster.history)
    if verdict.ok is None:
        raise Inconclusive(verdict.explanation)
    if not verdict.ok:
        raise NotLinearizable(verdict.explanation)


def status_of(error: Exception) -> Literal["inconclusive", "failed", "error"]:
    """Return the status of a test that has raised this exception. With "error", the test itself has crashed."""
    if isinstance(error, Inconclusive):
        return "inconclusive"
    return "failed" if isinstance(error, AssertionError | CallFailed | CallRefused) else "error"
