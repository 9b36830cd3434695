"""Transactions over shards, with two-phase commit between Paxos groups."""
