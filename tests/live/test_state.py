"""Test how `lab up` describes a cluster, given the replies of its servers. No real processes are needed."""

from typing import Any

import pytest
from lab3_layout import ranges

from common.protocol import Applied, Config, Number, Shard, Shards, View
from labs.cluster import Held, Link
from labs.cluster.faults import UNRELIABLE, Faults
from labs.course import inherited_course
from labs.live.cluster_state import ClusterObservations, ClusterPicture, Observed, State, build_picture, describe_faults
from labs.live.layouts import Launch, load_layout
from labs.live.leader_detection import LeaderDetector
from labs.traces.events import Event
from labs.traces.history import History
from labs.traces.state_table import Cell
from labs.traces.state_table_builder import Grid


def look(
    name: str, answers: dict[str, list[Any]], states: dict[str, State] | None = None, **more: Any
) -> ClusterPicture:
    """Return the picture of a suite's cluster whose servers give these answers."""
    found = load_layout(inherited_course(), name)
    roles = {step.name: step.role for step in found.opening if isinstance(step, Launch)}
    names: dict[Any, str] = {Number: "Min", View: "GetView", Applied: "GetApplied", Shards: "GetShards"}
    observed = {
        each: Observed((states or {}).get(each, "running"), {names[type(a)]: a for a in answers.get(each, [])})
        for each in roles
    }
    links = {(src, dst): Link() for src in roles for dst in roles}
    links |= more.pop("links", {})
    vars(found.observer)["config"] = more.pop("config", None)
    return build_picture(ClusterObservations(found.observer, 1.0, roles, observed, links, **more))


def duties(seen: ClusterPicture) -> dict[str, str]:
    """Return the role of each server, such as "primary"."""
    return {server.name: server.duty for server in seen.servers if not server.is_clerk}


def test_the_roles_come_from_the_view() -> None:
    seen = look("lab1", {"vs": [View(3, "pb-2", "pb-1")]}, {"pb-3": "dead"})
    assert duties(seen) == {"vs": "view 3", "pb-1": "backup", "pb-2": "primary", "pb-3": ""}
    assert seen.headline == "view 3: primary pb-2, backup pb-1"
    assert [server.state for server in seen.servers if server.name == "pb-3"] == ["dead"]


def test_a_replaced_server_that_has_not_heard_of_it_is_not_idle() -> None:
    heard = {"pb-1": ("4", "pb-1", "pb-3"), "pb-3": ("5", "pb-2", "none")}
    table = Grid("", "", [*heard], ["view", "primary", "backup"], [[*map(Cell, row)] for row in heard.values()])
    seen = look("lab1", {"vs": [View(5, "pb-2", "")]}, table=table)
    assert duties(seen) == {
        "vs": "view 5",
        "pb-1": "believes it is primary (view 4)",
        "pb-2": "primary",
        "pb-3": "idle",
    }


def test_without_a_reply_of_the_view_service_the_roles_are_unknown() -> None:
    assert set(duties(look("lab1", {})).values()) == {""}


@pytest.mark.parametrize(
    ("requests", "leader"),
    [
        ("a:Prepare a:Accept a:Decided a:Prepare a:Accept a:Decided a:Prepare a:Accept", ""),
        ("a:Prepare a:Prepare a:Prepare a:Accept a:Accept a:Accept", ""),
        ("a:Prepare a:Accept:again a:Accept:again", ""),
        ("a:Ask a:Accept a:Ask a:Accept", ""),
        ("a:Prepare a:Accept a:Accept b:Learn b:Learn b:Learn", "a"),
        ("a:Prepare a:Accept a:Accept b:Prepare b:Accept", ""),
        ("a:Prepare a:Accept a:Accept b:Prepare b:Accept b:Accept", "b"),
        ("a:RequestVote a:AppendEntries:same a:AppendEntries:same", "a"),
    ],
)
def test_a_leader_is_a_server_that_skips_the_first_phase(requests: str, leader: str) -> None:
    group = LeaderDetector(["a", "b", "c"])
    for number, request in enumerate(requests.split()):
        src, method, *body = request.split(":")
        for dst in sorted({"a", "b", "c"} - {src}):
            group.see(Event(number / 100, "request", src, dst, number, method, body or [number]))
    assert group.leader == leader


def test_a_leader_is_shown_unless_it_is_dead() -> None:
    seen = look("kvpaxos", {"kv-0": [Number(4)]}, {"kv-1": "dead"}, leaders=["kv-0", "kv-1"])
    assert duties(seen) == {"kv-0": "leader", "kv-1": "", "kv-2": ""}
    assert "forgotten before instance 4" in {server.detail for server in seen.servers}


def test_a_group_owns_its_shards_in_the_configuration() -> None:
    def has(*states: str) -> Shards:
        return Shards(2, [Shard(number, state, 2, number) for number, state in enumerate(states)])  # type: ignore[arg-type]

    config = Config(2, [100, 100, 101], {100: [], 101: []})
    seen = look(
        "shardkv",
        {"kv-100-0": [has("serving", "serving", "leaving")], "kv-101-0": [has("gone", "gone", "arriving")]},
        config=config,
        leaders=["kv-100-0"],
    )
    assert duties(seen)["kv-100-0"] == "leader, owner of 0-1"
    assert duties(seen)["kv-101-0"] == "owner of nothing"
    details = {server.name: server.detail for server in seen.servers}
    assert details["kv-100-0"] == "configuration 2, 2 leaving"
    assert details["kv-101-0"] == "configuration 2, 2 arriving"
    assert {server.name: server.group for server in seen.servers}["kv-101-2"] == 101
    assert seen.shards[2] == [2, 101, {"kv-100-0": ["leaving", 2], "kv-101-0": ["arriving", 2]}]
    assert seen.headline == "configuration 2: group 100 has 0-1; group 101 has 2"


def test_links_are_shown_with_their_faults() -> None:
    held = [Held(1, "Forward", "2, 1")]
    seen = look(
        "lab1",
        {},
        links={
            ("pb-1", "pb-2"): Link(tap=UNRELIABLE, held=True),
            ("pb-1", "vs"): Link(up=False),
            ("vs", "vs"): Link(up=False),
        },
        held={("pb-1", "pb-2"): held},
        requests={("pb-1", "vs"): 7},
    )
    links = {(link.src, link.dst): link for link in seen.links}
    assert links["pb-1", "pb-2"].odds == "10% of requests lost, 20% of replies lost"
    assert links["pb-1", "pb-2"].held == held
    assert links["pb-1", "pb-2"].holds
    assert not links["pb-1", "vs"].up
    assert links["pb-1", "vs"].requests == 7
    assert ("vs", "vs") not in links
    assert [server.name for server in seen.servers if server.deaf] == ["vs"]


def test_a_clerk_is_shown_with_its_current_operation() -> None:
    history = History()
    history.begin("ck-1", "put", "k", "v", 0.5)
    seen = look("lab1", {}, operations=history.operations)
    assert [server.detail for server in seen.servers if server.is_clerk] == ["waits: put k", ""]


def test_texts_for_ranges_and_faults() -> None:
    assert ranges([3, 1, 2, 7]) == "1-3, 7"
    assert ranges([]) == ""
    assert (
        describe_faults(Faults(delay=0.5, silent=True)) == "callers are not told of a loss, requests delayed by 0.5 s"
    )
    assert describe_faults(Faults()) == ""
