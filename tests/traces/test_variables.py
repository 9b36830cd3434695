"""Test the changes between two states of a server, and their text."""

import pytest

from labs.simulation.python_scalars import quoted
from labs.traces.variable_text import change_texts, one_line
from labs.traces.variables import Change, Value, changes


def record(name="Server", **fields):
    return Value(name, "record", fields)


def numbers(kind, members, size=None):
    parts = {str(member): Value(str(member)) for member in members}
    return Value(kind, kind, parts, size or len(parts))


def test_changes_are_the_smallest_parts_that_differ():
    old = record(view=record("View", number=Value("1"), primary=Value('"a"')), seen=numbers("set", [1, 2]))
    new = record(view=record("View", number=Value("2"), primary=Value('"a"')), seen=numbers("set", [2, 3]))
    assert list(changes(old, new)) == [
        ("view.number", Value("1"), Value("2")),
        ("seen[3]", None, Value("3")),
        ("seen[1]", Value("1"), None),
    ]
    assert not list(changes(old, old))


def test_what_a_reader_has_left_out_is_no_change():
    old = record(log=numbers("list", [7, 8], size=9), far=record("Node", next=Value("None")))
    new = record(log=numbers("list", [8, 9], size=10), far=Value("Node", "record", {}, 1))
    assert list(changes(old, new)) == [("len(log)", Value("9"), Value("10"))]


OP = record("Op", key=Value('"a"'), value=Value(quoted("x" * 30)), client=Value("7"))


@pytest.mark.parametrize(
    ("value", "width", "text"),
    [
        (numbers("set", range(3)), 40, "{0, 1, 2}"),
        (numbers("set", range(100)), 40, "{0, 1, 2, … 99} (100 members)"),
        (numbers("list", [98, 99], size=100), 40, "[… 99] (100 entries)"),
        (numbers("map", [], size=1), 40, "{…} (1 entry)"),
        (OP, 20, 'Op(key="a", …)'),
        (OP, 36, 'Op(key="a", value="xxxxxx…xxxxx", …)'),
        (Value(quoted("a" + "x" * 999 + "z")), 31, '"axxxx…xxxxz" (1001 characters)'),
    ],
)
def test_a_value_on_one_line(value, width, text):
    assert one_line(value, width) == text


def test_no_text_is_wider_than_asked_for():
    long = Value(quoted("x" * 500))
    table = Value("dict", "map", {quoted("k" * 50): OP, "2": long, "3": numbers("set", range(50))}, 3)
    for width in range(1, 120):
        for value in (OP, long, table, record(table=table, op=OP)):
            assert len(one_line(value, width)) <= width
            assert max(map(len, change_texts(Change("x", long, value), width))) <= width


@pytest.mark.parametrize("length", [0, 30, 90, 195, 198, 201, 5000])
def test_an_append_to_a_string_is_visible(length):
    before = ("0123456789" * 500)[:length]
    old, new = change_texts(Change("x", Value(quoted(before)), Value(quoted(before + "tail"))), 50)
    assert 'tail"' in new
    assert before[-5:] + '"' in old


@pytest.mark.parametrize(("length", "at"), [(150, 0), (150, 70), (1000, 3), (1000, 80), (1000, 920)])
def test_a_change_inside_a_long_string_is_visible(length, at):
    before = "x" * length
    old, new = change_texts(Change("x", Value(quoted(before)), Value(quoted(f"{before[:at]}Y{before[at + 1 :]}"))), 50)
    assert "Y" in new
    assert "Y" not in old


def test_a_change_in_the_part_that_is_left_out_shows_the_checksums():
    old, new = change_texts(Change("x", Value(quoted("x" * 999)), Value(quoted("x" * 499 + "Y" + "x" * 499))), 50)
    assert old != new
    assert "checksum" in new


def test_a_side_that_does_not_exist_has_words():
    assert change_texts(Change("x", None, Value("1")), 40) == ("(did not exist)", "1")
    assert change_texts(Change("x", Value("1"), None), 40) == ("1", "(removed)")
