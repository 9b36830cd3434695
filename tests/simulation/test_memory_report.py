"""A failure of memory names the largest collections of the measured server, and has no story."""

import pytest
from echo_lab.roles import Keep, Relay
from plays import play

from labs.scoring.results import Failure
from labs.simulation.memory_report import largest_collections
from labs.simulation.python_variables import read_variables
from labs.simulation.sim_cluster import SimCluster
from labs.story import attach_to_failure
from labs.testing import about, live_memory, until_freed
from labs.traces import events, trace_command
from labs.traces.events import Event, RunVerdict
from labs.traces.variables import MAX_ENTRIES, Unreadable, Value


class Thing:
    def __init__(self, **fields):
        vars(self).update(fields)

    def handle(self, request):
        pass


def rows(**variables):
    return [row.strip() for row in largest_collections("a", read_variables([Thing(**variables).handle]))[1:]]


def test_a_few_long_strings_come_before_many_small_entries():
    log = {seq: Thing(ballot=1, value=bytes(10**6)) for seq in range(3)}
    assert rows(seen=set(range(1252)), paxos=Thing(log=log), empty=[], number=7, name="a") == [
        "paxos.log: 3 entries, with 3,000,000 bytes in long strings",
        "seen: 1,252 entries",
    ]


def test_many_small_collections_are_added_up():
    instances = [Thing(votes=list(range(30)), peers=["a"]) for _ in range(40)]
    assert rows(instances=instances, other=list(range(500))) == [
        "instances: 40 entries",
        "instances[*].votes: 1,200 entries in 40 collections",
        "other: 500 entries",
    ]


def test_long_keys_and_a_single_string_count():
    assert rows(text="x" * 5000, names={"n" * 1000: 1}, members={"m" * 300}) == [
        "text: a string of 5,000 bytes",
        "names: 1 entry, with 1,000 bytes in long strings",
        "members: 1 entry, with 300 bytes in long strings",
    ]


def test_sums_over_entries_that_were_not_read_are_lower_bounds():
    assert rows(log=[["x" * 300, 1] for _ in range(MAX_ENTRIES + 1)]) == [
        "log: 2,001 entries",
        "log[*]: at least 4,000 entries in 2,000 collections, with at least 600,000 bytes in long strings",
    ]


def test_shared_values_are_not_counted_twice():
    value, store = "x" * 1000, Thing(values={"k": 1})
    instances = [Thing(accepted=value, decided=value) for _ in range(2)]
    assert rows(instances=instances, store=store, rsm=Thing(machine=store), other={"k": 1}) == [
        "instances: 2 entries, with 2,000 bytes in long strings",
        "store.values = rsm.machine.values: 1 entry",
        "other: 1 entry",
    ]


def test_only_the_largest_variables_are_named():
    assert [row[0] for row in rows(**{name: [0] * size for size, name in enumerate("abcdefgh")})] == list("hgfed")


def test_a_server_without_collections_is_said_to_have_none():
    assert largest_collections("a", Value("Server", "record", {"n": Value("1")})) == [
        "No field of a has a collection with entries, or a long string."
    ]


async def leaks(cluster):
    for name in "ab":
        await cluster.start("echo", name)
    await cluster.call("a", Keep(9_000_000))
    before = await live_memory(cluster, ["a", "b"])
    await cluster.call("b", Keep(50_000))
    try:
        await until_freed(cluster, before, 1000, "one request", "it must forget")
    finally:
        await cluster.call("b", Keep(0))


def test_the_sizes_are_those_of_the_measured_server_at_the_check():
    check, sizes = play(leaks).message.split("\n\n")
    assert check.startswith("b uses")
    assert sizes.splitlines()[:2] == ["The largest collections in the fields of b:", "  kept: a string of 50,000 bytes"]


def test_reading_changes_neither_the_digest_nor_the_signature(monkeypatch):
    read = play(leaks, digests=True)
    monkeypatch.setattr(SimCluster, "describe_memory", lambda *_: "")
    unread = play(leaks, digests=True)
    assert read.message != unread.message
    assert (read.sim.digest, read.sim.steps, read.finding) == (unread.sim.digest, unread.sim.steps, unread.finding)


def test_unreadable_variables_have_a_reason(monkeypatch):
    def refuse(*_):
        raise Unreadable("it needs Linux")

    monkeypatch.setattr(SimCluster, "variables", refuse)
    assert play(leaks).message.endswith("\n\nThe variables of b cannot be shown, because it needs Linux.")


def test_tasks_that_pile_up_are_counted_with_their_place():
    async def scenario(cluster):
        await cluster.start("echo", "a")
        await cluster.start("echo", "b")
        cluster.pause("b")
        for _ in range(25):
            cluster.spawn(cluster.call("a", Relay("b", "x", timeout=100.0), timeout=None))
        await cluster.sleep(1.0)
        with about(memory=cluster.describe_memory("a")):
            raise AssertionError("too much")

    count, place = play(scenario).message.splitlines()[-2:]
    assert count == "a has 25 tasks:"
    assert place.startswith("  25 at echo_lab/roles.py:")


@pytest.fixture
def recorded(tmp_path):
    outcome = play(leaks, folder=tmp_path)
    verdict = RunVerdict("failed", subject=outcome.finding.subject, symptom="wrong")
    events.append(tmp_path / events.FILE, Event(9.0, "verdict", text=outcome.message, body=verdict))
    return events.read(tmp_path / events.FILE)


def test_there_is_neither_a_story_nor_a_table(recorded, monkeypatch):
    monkeypatch.setattr(attach_to_failure.table_text, "table_at_failure", lambda *_: ["a table"])
    failure, _ = attach_to_failure.explain(Failure("", 1, "", ""), *recorded, None, 80)
    assert failure.story == failure.table == []


def test_lab_trace_prints_the_sizes_below_the_verdict(recorded):
    _, trace = recorded
    verdict, *sizes = trace_command.line(trace[-1], 1, 1).splitlines()
    assert verdict.endswith("it must forget")
    assert sizes[:2] == ["The largest collections in the fields of b:", "  kept: a string of 50,000 bytes"]
