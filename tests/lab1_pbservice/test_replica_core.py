"""Test the core of a replica, alone and together with the core of its backup."""

import msgspec
import pytest

from common.protocol import Done, Value, View
from lab1_pbservice.pbservice import core
from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import Accepted, Forward, NotBackup, NotSynced, Read, TooLong, Transfer, Write


def put(seq: int, value: str, client: int = 1, key: str = "k") -> Write:
    return Write(client, seq, key, value, append=False)


def append(seq: int, value: str, client: int = 1, key: str = "k") -> Write:
    return Write(client, seq, key, value, append=True)


def new(name: str, *views: View, incarnation: int = 7) -> Replica:
    """Return a server that has learned of these views, one after another."""
    replica = Replica(name, incarnation)
    for view in views:
        replica.learn(replica.ping_viewnum, view)
    return replica


def pair() -> tuple[Replica, Replica]:
    """Return primary a and backup b of view 2. The key "k" was "1" before b joined, and b has all the data."""
    a, b = new("a", View(1, "a", "")), new("b", View(2, "a", "b"))
    a.execute([put(1, "1")])
    a.learn(1, View(2, "a", "b"))
    for part in a.transfer(b.incarnation):
        assert b.transferred(part) == Accepted()
    return a, b


def test_a_write_is_executed_once() -> None:
    replica = new("a")
    assert replica.execute([append(1, "x"), append(1, "x"), Read("k")]) == [Done(), Done(), Value("x")]
    assert replica.execute([append(2, "x"), append(1, "x"), Read("k")]) == [Done(), Done(), Value("xx")]


def test_the_duplicate_table_has_one_entry_per_client() -> None:
    replica = new("a")
    for seq in range(1, 1000):
        replica.execute([append(seq, "x", client=seq % 3)])
    assert len(replica.newest) == 3


def test_a_value_that_would_be_too_long_changes_nothing() -> None:
    replica = new("a")
    half = "x" * (core.MAX_ENTRY // 2 + 1)
    assert replica.execute([append(1, half), append(2, half)]) == [Done(), TooLong()]
    assert replica.execute([Read("k"), append(3, "y")]) == [Value(half), Done()]


def test_a_refused_write_is_also_refused_when_it_is_repeated() -> None:
    replica = new("a")
    half = "x" * (core.MAX_ENTRY // 2 + 1)
    replica.execute([append(1, half), append(2, half), put(1, "short", client=2)])
    assert replica.execute([append(2, half), Read("k")]) == [TooLong(), Value("short")]


def test_the_key_counts_towards_the_length_of_an_entry() -> None:
    replica = new("a")
    key = "x" * core.MAX_ENTRY
    assert replica.execute([put(1, "", key=key), put(2, "y", key=key)]) == [Done(), TooLong()]


def test_only_the_first_primary_can_start_without_data() -> None:
    first, late = new("a", View(1, "a", "")), new("a", View(2, "a", ""))
    assert first.is_primary
    assert not late.is_primary
    assert late.ping_viewnum == 0, "it must not acknowledge a view whose data it does not have"


def test_a_view_counts_as_acknowledged_when_its_ping_was_answered() -> None:
    a = new("a", View(1, "a", ""))
    assert not a.acknowledged
    a.learn(1, View(1, "a", ""))
    assert a.acknowledged
    a.learn(1, View(2, "a", "b"))
    assert not a.acknowledged


def test_a_backup_pings_the_number_of_its_view_when_it_has_the_data() -> None:
    a, b = new("a", View(1, "a", "")), new("b", View(2, "a", "b"))
    a.learn(1, View(2, "a", "b"))
    assert (a.ping_viewnum, b.ping_viewnum) == (2, 1)
    for part in a.transfer(b.incarnation):
        b.transferred(part)
    assert b.ping_viewnum == 2


def test_an_idle_server_pings_the_newest_view_that_it_knows() -> None:
    assert new("c", View(5, "a", "b")).ping_viewnum == 5


def test_a_repeated_batch_is_executed_once() -> None:
    a, b = pair()
    request = a.forward([append(2, "2"), Read("k")])
    assert [b.forwarded(request), b.forwarded(request)] == [Accepted(), Accepted()]
    assert b.execute([Read("k")]) == [Value("12")]


def test_a_backup_without_the_data_asks_for_it() -> None:
    b = new("b", View(2, "a", "b"), incarnation=9)
    assert b.forwarded(Forward(2, [])) == NotSynced(9)


def test_a_server_accepts_only_requests_of_its_current_view() -> None:
    a, b = pair()
    old = a.forward([])
    b.learn(2, View(3, "b", ""))
    assert b.forwarded(old) == NotBackup()
    assert b.transferred(a.transfer(b.incarnation)[0]) == NotBackup()
    assert b.is_primary


def test_a_backup_that_has_everything_can_take_over_and_knows_the_duplicates() -> None:
    a, b = pair()
    b.forwarded(a.forward([append(2, "2")]))
    b.learn(2, View(3, "b", ""))
    assert b.execute([append(2, "2"), put(1, "1"), Read("k")])[-1] == Value("12")


def test_a_server_that_is_not_in_the_view_deletes_its_data() -> None:
    a, _ = pair()
    a.learn(2, View(3, "b", ""))
    assert not a.values
    assert not a.newest
    a.learn(3, View(4, "b", "a"))
    a.learn(3, View(5, "a", ""))
    assert not a.is_primary, "it became primary without having the data"


def test_old_views_are_ignored() -> None:
    a, _ = pair()
    a.learn(2, View(1, "a", ""))
    assert a.view == View(2, "a", "b")
    assert a.is_primary


def in_parts() -> tuple[Replica, list[Transfer]]:
    """Return the primary of view 2, and its transfer to the backup: three parts for incarnation 7."""
    a = new("a", View(1, "a", ""))
    a.execute([put(seq, "v" * (core.MAX_PART // 2), key=f"k{seq}") for seq in range(1, 6)])
    a.learn(1, View(2, "a", "b"))
    parts = a.transfer(7)
    assert len(parts) == 3
    return a, parts


@pytest.mark.parametrize("order", [(0, 1, 2), (2, 0, 2, 0, 1)])
def test_a_transfer_is_complete_when_all_parts_have_arrived_in_any_order(order: tuple[int, ...]) -> None:
    a, parts = in_parts()
    b = new("b", View(2, "a", "b"))
    for number in order:
        assert not b.has_data
        b.transferred(parts[number])
    assert b.has_data
    assert (b.values, b.newest) == (a.values, a.newest)


def test_a_late_part_does_not_overwrite_newer_data() -> None:
    a, b = pair()
    late = a.transfer(b.incarnation)
    request = a.forward([append(2, "2")])
    b.forwarded(request)
    a.execute([append(2, "2")])
    for part in late:
        assert b.transferred(part) == Accepted()
    assert b.values == {"k": "12"}


def test_data_for_an_earlier_incarnation_is_refused() -> None:
    """The backup b has restarted, but the view is the same. Then the data for its earlier incarnation arrives."""
    _, parts = in_parts()
    b = new("b", View(2, "a", "b"), incarnation=8)
    for part in parts:
        assert b.transferred(part) == NotSynced(8)
    assert not b.has_data


def test_parts_from_an_earlier_view_do_not_count() -> None:
    _, parts = in_parts()
    b = new("b", View(2, "a", "b"))
    b.transferred(parts[0])
    b.learn(1, View(3, "a", "b"))
    for number in (1, 2):
        b.transferred(msgspec.structs.replace(parts[number], viewnum=3))
    assert not b.has_data
    assert not {"k1", "k2"} & b.values.keys()
