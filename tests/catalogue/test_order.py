"""Long tests start first in real processes, and quick ones in a search."""

from itertools import product

from labs.catalogue import order
from labs.catalogue.order import long_first_shares
from labs.catalogue.selection import select
from labs.course import read_course
from labs.mistakes.prioritize_tests import best_first


def test_quick_tests_with_new_topics_come_first():
    topics = {"slow": "xyz", "same": "ab", "new": "cd", "basic": "ab"}
    seconds = {"slow": 9, "same": 1, "new": 1, "basic": 5}
    assert best_first(topics, seconds, ["basic"]) == ["basic", "new", "same", "slow"]


def test_a_search_follows_the_saved_order_or_else_runs_slow_tests_last(monkeypatch, tmp_path):
    course = read_course("")
    tests = {item.key: item for item in select(course, ["lab3"])}
    slow = [key for key, item in tests.items() if item.grade.long or item.grade.episodes]
    assert order.quick_first(course, tests) == [key for key in tests if key not in slow] + slow
    monkeypatch.setattr(order, "ORDER_FILE", tmp_path / "order.toml")
    order.ORDER_FILE.write_text(f"tests = {sorted(tests)}")
    assert order.quick_first(course, tests) == sorted(tests)


def test_each_worker_begins_with_its_share_of_the_long_tests():
    assert long_first_shares("abcdeXYfZ", str.isupper, 3) == [[*"Zab"], [*"Ycd"], [*"Xef"]]
    assert long_first_shares("abXYZ", str.isupper, 2) == [[*"Ya"], [*"XZb"]]


def test_no_test_is_lost():
    for short, long, workers in product(range(9), range(9), range(1, 10)):
        tests = list(range(-long, short))
        shares = long_first_shares(tests, lambda test: test < 0, workers)
        assert sorted(test for share in shares for test in share) == tests
