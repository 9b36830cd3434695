"""The sweep of a Get, for a course in which no server restarts."""

from lab2_plain_sweeps import test_sweep_of_a_get

__all__ = ["test_sweep_of_a_get"]

SUITE = "kvpaxos"
