"""What the parameters of lab 2 change in many tests. They are declared in manifest.toml."""

from labs.testing import Cluster


def allow_for_long_pauses(cluster: Cluster) -> None:
    """Make the test unhurried if the course has no rule A15.

    A solution may then sleep for ten seconds after a fault has ended, which is all the time that an operation has.
    """
    if not cluster.parameters.get("short_pauses", True):
        cluster.unhurried = True
