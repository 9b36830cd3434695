"""A double decision is reported only if the messages prove it."""

import pytest

from labs.story.double_decisions import first_double_decision
from labs.traces.field_names import named_run
from tests.traces.test_state_table_builder import COURSE, call, started

PEERS = started("kvpaxos", "kv-0 kv-1 kv-2 other-0 other-1")


def sends(sender, value, method="Decide", seq=3):
    return call(f"Paxos.{method}", [{"Seq": seq, "V": value}], {"OK": True}, sender, f"{sender[:-1]}1")


def double(*events):
    return first_double_decision(named_run([*PEERS, *events], COURSE))


def test_two_announcements_with_different_values_are_a_double_decision():
    found = double(*sends("kv-0", {"Key": "k", "Id": 1}), *sends("kv-2", {"Key": "k", "Id": 2}))
    assert (found.instance, found.first.server, found.second.server) == (3, "kv-0", "kv-2")


def test_long_values_are_compared_to_their_ends():
    assert double(*sends("kv-0", [*range(200), 1]), *sends("kv-2", [*range(200), 2]))


def test_a_server_can_contradict_itself():
    assert double(*sends("kv-0", "x"), *sends("kv-0", "y"))


@pytest.mark.parametrize(
    "second",
    [
        sends("kv-2", {"b": "2", "a": "1"}),
        sends("kv-2", {"a": "1", "b": "… (cut)"}),
        sends("kv-2", "y", method="Accept"),
        sends("kv-2", "y", seq=4),
        sends("other-0", "y"),
    ],
)
def test_nothing_else_is(second):
    assert double(*sends("kv-0", {"a": "1", "b": "2"}), *second) is None


def test_a_value_with_its_ballot_is_not_compared():
    first, second = (call("Paxos.Decide", [{"Seq": 3, "P": {"N": n, "V": "x"}}], {}, "kv-0", "kv-1") for n in (1, 2))
    assert double(*first, *second) is None
