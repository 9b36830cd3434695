"""The sweep of three peers, for a course in which no peer restarts."""

from lab2_plain_sweeps import test_sweep_of_three_peers

__all__ = ["test_sweep_of_three_peers"]

SUITE = "paxos"
