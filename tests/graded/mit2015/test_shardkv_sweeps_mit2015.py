"""The sweeps of the sharded service, with only the faults that this course has."""

from lab3_plain_sweeps import test_sweep_of_giving_a_shard, test_sweep_of_receiving_a_shard

__all__ = ["test_sweep_of_giving_a_shard", "test_sweep_of_receiving_a_shard"]

SUITE = "shardkv"
