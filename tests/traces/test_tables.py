"""The labs' state tables show what messages prove, and nothing else."""

import re
from pathlib import Path
from typing import Any

import pytest

from common.protocol import Status
from labs.course import read_course
from labs.story.table_text import at_the_end, at_the_failure
from labs.traces.events import Event, Header, Kind, LastAnswer, RunVerdict
from labs.traces.state_table import Cell, StateTable
from labs.traces.tables import TableFeed, follow

COURSE = read_course("")


def call(method: str, request: Any, reply: Any) -> list[Event]:
    """Return the events of a call from a to b."""
    bodies: dict[Kind, Any] = {"request": request, "reply": reply, "return": None}
    return [Event(0, kind, "a", "b", 1, method, body) for kind, body in bodies.items()]


def rows(package: str, *events: Event) -> list[str]:
    starts = [Event(0, "start", name, text="server") for name in "ab"]
    history = follow(Header(world="sim", package=package), [*starts, *events], COURSE)
    assert history
    assert not history.feed.problem
    return [" ".join(line.split()) for line in at_the_end(history.feed, 200)[2:-1]]


def test_a_view_counts_when_its_reply_has_arrived() -> None:
    ping = call("Ping", ["a", 1], [2, "a", ""])
    assert rows("lab1_pbservice", *ping[:2]) == ["a 1", "b 2 a none"]
    assert rows("lab1_pbservice", *ping) == ["a 2 a none 1", "b 2 a none"]
    assert rows("lab1_pbservice", *ping, Event(0, "kill", "a"), Event(0, "start", "a")) == ["b 2 a none"]


@pytest.mark.parametrize(
    ("reply", "shown"), [({"OK": True}, ["b x"]), ({"OK": False}, []), (["Accepted", False], []), (7, [])]
)
def test_only_a_clear_yes_shows_an_accepted_value(reply: Any, shown: list[str]) -> None:
    assert rows("lab2_kvpaxos", *call("Paxos.Accept", [{"Seq": 0, "V": "x"}], reply)) == shown


def test_a_peer_whose_max_has_fallen_is_still_asked_about_its_forgotten_instances():
    history = follow(Header(world="sim", package="lab2_kvpaxos"), [Event(0, "start", "a", text="paxos")], COURSE)
    for question, seq in (("Max", -1), ("Min", 3)):
        history.feed.hear(LastAnswer("a", {"class": question}, {"seq": seq}))
    assert list(history.feed.questions("a"))[2:] == [Status(0), Status(1), Status(2)]


def test_a_follower_shows_only_the_entries_that_it_has_acknowledged() -> None:
    old = call("AppendEntries", [1, "a", 0, 0, [[1, "x"], [1, "y"]], 0], [1, True, 0])
    new = [2, "a", 0, 0, [[2, "z"]], 1]
    assert rows("raftkv", *old, *call("AppendEntries", new, [2, False, 1])) == ["a leader 2 1 2*", "b follower 2 1 1"]
    assert rows("raftkv", *old, *call("AppendEntries", new, [2, True, 0]))[1] == "b follower 2 2"


def test_the_last_answers_replace_what_messages_have_shown() -> None:
    query = call("Query", [-1], [1, [100], {"100": ["a"]}])
    reply = {"num": 1, "shards": [{"shard": 0, "state": "serving", "keys": 0}]}
    verdict = RunVerdict("failed", answers=[LastAnswer("a", {"class": "GetShards"}, reply)])
    assert rows("transactions", *query) == ["a,b 1 100"]
    assert rows("transactions", *query, Event(0, "verdict", body=verdict)) == ["a 1 1 on*", "b 1 100"]


def test_the_terminal_shows_no_state_from_after_the_failure():
    views = [Event(number, "log", "a", text=f"view {number}: primary a, backup b") for number in (1, 2)]
    heading, _, row, *_ = at_the_failure(Header(world="sim", package="lab1_pbservice"), views, 1.5, COURSE, 80)
    assert heading.startswith("Views at 1.5000 s")
    assert row.split() == ["a", "1", "a", "b"]


def test_a_second_decision_does_not_hide_the_first():
    first, second = (call("Paxos.Decide", [{"Seq": 0, "V": value}], {}) for value in "xy")
    assert rows("lab2_kvpaxos", *first, *second) == ["a,b x*"]


@pytest.mark.parametrize(
    "slip",
    [{"questions": lambda *_: [Cell]}, {"logged": lambda table, *_: table.put("a", 0, Cell("x", colour="red"))}],
)
def test_a_wrong_type_in_a_table_is_shown(slip):
    feed = TableFeed(type("Table", (StateTable,), slip))
    for kind in "start", "log", "verdict":
        feed.see(Event(0, kind, "a"))
    assert "TypeError" in " ".join(at_the_end(feed, 80))


def test_a_narrow_table_keeps_the_column_in_which_servers_disagree() -> None:
    feed = TableFeed(StateTable)
    for index in range(50):
        feed.table.put("a", index, Cell("x", 1, "strong"))
    feed.table.put("b", 7, Cell("y", 2))
    assert at_the_end(feed, 10)[1].split() == ["7", "48", "49"]


def test_the_example_of_the_guide_works_and_its_exceptions_are_shown() -> None:
    guide = (Path(__file__).parents[2] / "docs/authors/tables.md").read_text()
    names: dict[str, Any] = {}
    exec(re.findall(r"```python\n(.*?)```", guide, re.DOTALL)[0], names)
    feed = TableFeed(names["TABLE"])
    for event in (Event(0, "start", "b", text="server"), *call("GetCount", [], ["Count", 3])):
        feed.see(event)
    assert at_the_end(feed, 80)[2] == "b  3"
    assert not list(feed.questions("nobody"))
    assert "KeyError('nobody')" in at_the_end(feed, 80)[-1]
