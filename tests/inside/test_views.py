"""The observer cuts a run into segments, and the views put them together. These tests run a counter in this process."""

import sys
from types import ModuleType

import pytest

from common.wire import Request
from labs.inside import observer, views
from labs.inside.executed_lines import ExecutedLines
from labs.inside.moments import rows_of
from labs.simulation import one_run, python_variables
from labs.simulation.event_loop import SimLoop
from labs.simulation.job import SimJob
from labs.story.lines import Line
from labs.traces import events

PACKAGE = "counter_to_look_into"


class Add(Request[int]):
    amount: int


class Relay(Request[int]):
    amount: int


class Counter:
    def __init__(self, host):
        self.host, self.total, self.seen = host, 0, []

    async def run(self):
        await self.host.serve({Add: self.add, Relay: self.relay})
        await self.host.sleep(100)

    async def add(self, request):
        self.seen.append(request.amount)
        await self.host.sleep(request.amount / 10)
        self.total += request.amount
        for number in range(request.amount):
            print("line", number)
        return self.total

    async def relay(self, request):
        total = await self.host.call("b", Add(request.amount), timeout=50)
        print("no newline", end="")
        return total


@pytest.fixture(autouse=True)
def package(monkeypatch):
    roles = ModuleType(f"{PACKAGE}.roles")
    roles.ROLES = {"counter": lambda host: Counter(host).run()}
    monkeypatch.setitem(sys.modules, roles.__name__, roles)


async def overlapping(cluster):
    """The request of a takes 0.5 s. Meanwhile, that of c arrives and is answered."""
    for name in "abc":
        await cluster.start("counter", name)
    slow = cluster.spawn(cluster.call("a", Relay(5), timeout=50))
    await cluster.sleep(0.1)
    await cluster.call("c", Relay(1), timeout=50)
    await slow
    await cluster.kill("b")


def look(scenario, folder, told_kills="ab"):
    """Return the record of a story with a row for each Add of a server, and for some kills. All delays are equal."""
    job = SimJob(PACKAGE, schedule=[])
    plain = one_run.run(scenario, job, 1, folder=folder)
    assert plain.status == "passed", plain.message
    header, trace = events.read(folder / events.FILE)
    trace.append(events.Event(trace[-1].t, "verdict", text="wrong", body={"status": "failed"}))
    lines = []
    for at, event in enumerate(trace):
        if (event.kind, event.method) == ("request", "Add") and event.src != events.HARNESS:
            lines.append(Line(event.t, "", (event.id,), "message", at, event.src, (event.dst,)))
        elif event.kind == "kill" and event.src in told_kills:
            lines.append(Line(event.t, "", (), "death", at, "", (event.src,)))
    rows = rows_of(header, trace, lines)
    watcher = observer.Observer(SimLoop(), header, rows, ExecutedLines({__file__: "counter.py"}), lambda: None)
    assert one_run.run(scenario, job, 1, context=watcher).sim.digest == plain.sim.digest
    with open(__file__) as source:
        return views.record_of(rows, watcher.segments, {"counter.py": source.read().split("\n")})


def view_of(row, name):
    return next(process for process in row.processes if process.name == name)


def test_what_another_request_does_meanwhile_is_kept_apart(tmp_path):
    slow, quick, _ = look(overlapping, tmp_path).rows
    assert slow.first == "b"
    assert [(step.label, step.is_own, step.changes, len(step.prints)) for step in view_of(slow, "b").steps] == [
        ("earlier, starts", False, [], 0),
        ("gets Add from a", True, [("seen[0]", "(did not exist)", "5")], 0),
        ("meanwhile", False, [("total", "0", "1"), ("seen[1]", "(did not exist)", "1")], 1),
        ("replies to a", True, [("total", "1", "6")], 5),
    ]
    assert [step.label for step in view_of(quick, "b").steps] == ["gets Add from c", "replies to c"]
    assert [step.label for step in view_of(quick, "c").steps] == [
        "earlier, starts",
        "sends Add to b",
        "gets b's reply to Add",
    ]


def test_a_print_without_a_newline_stays_in_its_step(tmp_path):
    assert view_of(look(overlapping, tmp_path).rows[0], "a").steps[-1].prints == ["no newline"]


def test_a_dead_server_shows_its_last_state_and_says_so(tmp_path):
    record = look(overlapping, tmp_path)
    (server,) = record.rows[-1].processes
    state = record.values[server.state]
    assert "has died" in server.note
    assert state.parts[state.keys.index("total")] == "6"


def test_a_restart_is_no_change_of_variables_and_divides_the_steps(tmp_path):
    async def scenario(cluster):
        for name in "ab":
            await cluster.start("counter", name)
        await cluster.call("a", Relay(1), timeout=50)
        await cluster.call("b", Add(2), timeout=50)
        await cluster.sleep(1)
        await cluster.kill("b")
        await cluster.restart("b")
        await cluster.call("a", Relay(1), timeout=50)
        await cluster.kill("a")

    _, killed, _, _ = look(scenario, tmp_path / "told").rows
    assert "has died" in view_of(killed, "b").note
    _, after, _ = look(scenario, tmp_path / "untold", told_kills="a").rows
    server = view_of(after, "b")
    assert not server.note
    assert [(step.label, step.changes) for step in server.steps] == [
        ("earlier", [("total", "1", "3"), ("seen[1]", "(did not exist)", "2")]),
        ("earlier, restarts", []),
        ("gets Add from a", [("seen[0]", "(did not exist)", "1")]),
        ("replies to a", [("total", "0", "1")]),
    ]


def test_two_requests_that_arrive_at_one_instant_have_their_own_steps(tmp_path):
    async def scenario(cluster):
        for name in "abc":
            await cluster.start("counter", name)
        await cluster.gather(cluster.call("a", Relay(1), timeout=50), cluster.call("c", Relay(2), timeout=50))
        await cluster.kill("b")

    arrivals = []
    for row in look(scenario, tmp_path).rows[:2]:
        arrivals += [step for step in view_of(row, "b").steps if step.label.startswith("gets")]
    assert [step.changes[0][2] for step in arrivals] == ["1", "2"]
    assert arrivals[0].began == arrivals[1].began


def test_a_step_names_the_variables_that_are_too_large_to_compare(tmp_path, monkeypatch):
    monkeypatch.setattr(python_variables, "MAX_ENTRIES", 1)
    *_, reply = view_of(look(overlapping, tmp_path).rows[0], "b").steps
    assert reply.notes == ["Changes may be missing, because only a part was read of seen."]


def test_a_value_that_does_not_change_is_stored_once(tmp_path):
    summaries = [value.summary for value in look(overlapping, tmp_path).values]
    assert summaries.count("[5, 1]") == 1


def test_a_full_record_keeps_its_end_and_says_what_is_missing(tmp_path, monkeypatch):
    whole = look(overlapping, tmp_path / "whole")
    monkeypatch.setattr(observer, "MAX_STATE_BYTES", 400)
    monkeypatch.setattr(observer, "LAST_MOMENTS", 3)
    record = look(overlapping, tmp_path / "cut")
    steps, all_steps = (
        [step for row in each.rows for view in row.processes for step in view.steps] for each in (record, whole)
    )
    missing = [step for step in steps if isinstance(step.state, str)]
    assert missing
    assert all(observer.RECORD_IS_FULL in step.state for step in missing)
    assert all(observer.RECORD_IS_FULL in step.notes[0] for step in missing if step.is_own)
    assert [step.lines for step in steps] == [step.lines for step in all_steps]
    assert isinstance(record.rows[-1].processes[0].state, int)


def test_a_step_says_how_many_prints_and_changes_it_leaves_out(tmp_path, monkeypatch):
    monkeypatch.setattr(views, "MAX_PRINTS", 2)
    monkeypatch.setattr(views, "MAX_CHANGES", 1)
    *_, meanwhile, reply = view_of(look(overlapping, tmp_path).rows[0], "b").steps
    assert (reply.prints, reply.notes) == (["line 3", "line 4"], ["Left out: the first 3 printed lines."])
    assert (len(meanwhile.changes), meanwhile.notes) == (1, ["Left out: 1 more change."])
