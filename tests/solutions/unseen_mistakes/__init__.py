"""Mistakes that measure the graded tests, by their set and the solution that they change. `unseen.py` runs them.

A language model wrote them from the assignments and these solutions, without sight of the tests. If you tune a test on
one, add it to `TUNED_ON`, and measure with a new set.
"""

from tests.solutions.unseen_mistakes import fifth, first, fourth, second, sixth, third

SETS = {
    "first": first.MISTAKES,
    "second": second.MISTAKES,
    "third": third.MISTAKES,
    "fourth": fourth.MISTAKES,
    "fifth": fifth.MISTAKES,
    "sixth": sixth.MISTAKES,
}
MISTAKES = first.MISTAKES  # scripts know the first set by this name

TUNED_ON = {
    "the clerk changes the server only when a call fails": "test_server_that_lost_its_memory",
    "a piece of a shard is appended without checking its offset": "test_group_is_switched_off",
    "a server enters any view that differs from its own": "test_late_replies_to_pings",
    "a restarted peer promises nothing but still accepts": "test_promise_of_a_former_life",
    "a backup reports the new view after the first message of the copy": "test_primary_dies_around_transfer",
    "a peer takes Done values from requests but not from replies": "test_done_goes_both_ways",
    "to save memory, the servers remember only the last hundred writes": "test_late_retry_at_another_server",
    "data that arrives counts for any handover of its shard": "test_late_data_of_a_shard",
    "a server pauses after every configuration, even if it is behind": "test_group_that_missed_configurations",
    "a restarted primary becomes backup even if it has died since": "test_short_orders",
    "a late Get lowers its client's number": "test_late_duplicate",
    "an idle replica catches up by one instance for each probe": "test_catches_up_from_whoever_knows",
    "a Put of the current value is not recorded": "test_two_servers_propose_one_operation",
    "a deletion removes every copy of its shard": "test_late_messages_of_a_move",
    "the last group keeps only the values when it leaves": "test_last_group_leaves",
    "a replica steps over forgotten instances": "test_lost_memory",
    "the last group still keeps its shards aside after it has passed them on": "test_last_group_leaves",
}
"""Mistakes, and the tests that were changed to notice them. They count as missed, so that tuning raises no figure."""


def mistakes_of(sets):
    """Return each mistake of the sets with these names, after the name of its solution."""
    return [(solution, each) for name in sets for solution, mistakes in SETS[name].items() for each in mistakes]
