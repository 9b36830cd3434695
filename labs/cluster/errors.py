"""The failures that a cluster reports."""


class ServerStopped(AssertionError):
    """A server ended although the test did not kill it, so the test has failed. The server's log has a traceback."""


class ForbiddenReply(AssertionError):
    """A server sent a reply that the assignment does not allow. See `Cluster.restrict`."""


class NotInTime(AssertionError):
    """A condition did not become true in time."""
