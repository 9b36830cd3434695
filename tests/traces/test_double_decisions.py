"""A double decision is reported only if the messages prove it."""

import pytest

from labs.traces.double_decisions import first_double_decision
from labs.traces.events import Event
from tests.traces.test_state_table_builder import COURSE, call, started

PEERS = started("kvpaxos", "kv-0 kv-1 kv-2 other-0 other-1")


def sends(sender, value, method="Decide", seq=3):
    return call(f"Paxos.{method}", [{"Seq": seq, "V": value}], {"OK": True}, sender, f"{sender[:-1]}1")


def double(*events):
    return first_double_decision([*PEERS, *events], COURSE, "lab2_kvpaxos")


def test_two_announcements_with_different_values_are_a_double_decision():
    found = double(*sends("kv-0", {"Key": "k", "Id": 1}), *sends("kv-2", {"Key": "k", "Id": 2}))
    assert (found.instance, found.first.server, found.second.server) == (3, "kv-0", "kv-2")


def test_long_values_are_compared_to_their_ends():
    assert double(*sends("kv-0", [*range(200), 1]), *sends("kv-2", [*range(200), 2]))


def test_a_restart_does_not_hide_the_first_decision():
    restarts = [Event(0, "start", name, text="kvpaxos") for name in ("kv-0", "kv-1")]
    assert double(*sends("kv-0", "x"), *restarts, *sends("kv-0", "y"))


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
