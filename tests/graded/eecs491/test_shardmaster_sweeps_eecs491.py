"""The sweeps of the shard master, with only the faults that this course has."""

from lab3_plain_sweeps import test_sweep_of_a_join, test_sweep_of_a_query

__all__ = ["test_sweep_of_a_join", "test_sweep_of_a_query"]

SUITE = "shardmaster"
