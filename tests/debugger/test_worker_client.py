"""Test the debugger's runs in a worker process: stopping them, inspecting them, and changing their choices."""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from labs.cluster.choices import INFINITE_DELAY, Choice
from labs.debugger.session import CommandRefused, DebugSession
from labs.debugger.worker_client import DebugWorkerClient
from labs.debugger.worker_protocol import RunSnapshot
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.traces.variable_text import full_text

pytestmark = pytest.mark.usefixtures("new_workers")

HERE: Final = Path(__file__).parent
ECHO: Final = HERE.parent / "simulation"


def job(test: str = "test_two_letters", seed: int = 1, **fields) -> SimJob:
    return SimJob("echo_lab", str(HERE / "two_letters.py"), test, [seed], [str(ECHO)], limit=60.0, **fields)


def backend_of(test: str, seed: int = 1) -> DebugWorkerClient:
    return DebugWorkerClient(job(test, seed))


@pytest.fixture(scope="module")
def backend() -> Iterator[DebugWorkerClient]:
    with backend_of("test_two_letters") as backend:
        yield backend


def state(snapshot: RunSnapshot, name: str) -> dict[str, str]:
    (server,) = (each for each in snapshot.servers if each.name == name)
    return {name: full_text(part) for name, part in server.variables.parts.items()} if server.variables else {}


@pytest.mark.slow
def test_recording_a_run_does_not_change_it(backend: DebugWorkerClient) -> None:
    recording = backend.record([])
    with SimWorker() as worker:
        (outcome,) = worker.run(job(record_choices=True))
    assert recording.outcome.sim.digest == outcome.sim.digest
    assert recording.outcome.status == "passed"
    kinds = {event.kind for event in recording.events}
    assert {"start", "serve", "request", "arrive", "reply", "return", "log", "cut"} <= kinds
    times = [event.t for event in recording.events]
    assert times == sorted(times)


def test_the_state_at_a_moment_is_the_same_when_going_forward_and_back(backend: DebugWorkerClient) -> None:
    times = list(dict.fromkeys(event.t for event in backend.record([]).events))
    onward = [backend.snapshot([], time) for time in times]
    assert [snapshot.time for snapshot in onward] == times
    for at in reversed(range(0, len(times), 5)):
        assert backend.snapshot([], times[at]) == onward[at]
    texts = [state(snapshot, "b").get("texts") for snapshot in onward if len(snapshot.servers) > 1]
    assert list(dict.fromkeys(texts)) == [None, "[]", '["from c"]', '["from c", "from a"]']


def test_an_inspection_contains_servers_messages_tasks_and_timers(backend: DebugWorkerClient) -> None:
    session = DebugSession(backend)
    assert session.snapshot.servers == []
    session.find(lambda event: event.kind == "request" and event.method == "Echo", "request")
    snapshot = session.snapshot
    (flight,) = snapshot.flights[-1:]
    assert (flight.what, flight.dst, flight.method) == ("request", "b", "Echo")
    assert flight.choice is not None
    assert flight.choice.of == f"delay of {flight.src} > b"
    assert flight.arrives == pytest.approx(flight.sent + flight.choice.value)
    (caller,) = (server for server in snapshot.servers if server.name == flight.src)
    assert [task.name for task in caller.tasks] == ["Relay"]
    place = caller.tasks[0].places[-1]
    assert place.function == "on_relay"
    assert "await host.call(request.to" in place.text
    assert caller.calls[0].startswith("b: Echo")
    assert caller.role == "echo"
    assert any("gives up waiting for b (Echo" in timer.what for timer in snapshot.timers)
    assert "test_two_letters" in [place.function for place in snapshot.test[0].places]
    session.find(lambda event: event.kind == "cut", "cut")
    assert session.snapshot.cuts == ["a cannot call b: the links are cut"]
    session.go(len(session.timeline))
    assert all(server.state == "running" for server in session.snapshot.servers)


def test_this_process_does_not_import_the_servers(backend: DebugWorkerClient) -> None:
    backend.record([])
    assert not [name for name in sys.modules if "two_letters" in name]


def test_a_run_with_a_chosen_delay_can_be_replayed(backend: DebugWorkerClient) -> None:
    late = backend.record([Choice("delay of a > b", 0, 0.0, 0.3, 0.0002)]).outcome
    assert late.status == "passed"
    assert late.sim.digest != backend.record([]).outcome.sim.digest
    with SimWorker() as worker:
        (again,) = worker.run(job(schedule=late.sim.choices))
    assert again.sim.digest == late.sim.digest


def test_the_user_can_choose_which_message_arrives_first(backend: DebugWorkerClient) -> None:
    session = DebugSession(backend)
    session.find(lambda event: event.kind == "request" and event.method == "Echo", "request")
    before = session.place, session.timeline.moments[: session.place]
    flights = {flight.src: flight for flight in session.snapshot.flights if flight.method == "Echo"}
    assert flights["a"].arrives > flights["c"].arrives  # type: ignore[operator]
    session.deliver(f"#{flights['a'].id}")
    assert (session.place, session.timeline.moments[: session.place]) == before
    session.step(1)
    moment = session.timeline.at(session.place)
    assert moment is not None
    assert (moment.events[0].kind, moment.events[0].src, moment.events[0].dst) == ("arrive", "a", "b")
    assert state(session.snapshot, "b")["texts"] == '["from a"]'
    session.go(0)
    session.go(len(session.timeline))
    assert state(session.snapshot, "b")["texts"] == '["from a", "from c"]'
    session.undo()
    assert session.place == before[0]
    session.go(len(session.timeline))
    assert state(session.snapshot, "b")["texts"] == '["from c", "from a"]'


def test_a_refused_change_keeps_the_earlier_change_of_the_same_message(backend: DebugWorkerClient, monkeypatch) -> None:
    session = DebugSession(backend)
    session.find(lambda event: event.kind == "request" and event.method == "Echo", "request")
    label = f"#{session.snapshot.flights[-1].id}"
    first = session.delay(label, 0.1)
    monkeypatch.setattr(type(session.timeline), "same_until", lambda *_: 0)
    with pytest.raises(CommandRefused, match="nothing was changed"):
        session.delay(label, 0.1)
    assert session.changes == [first]


def test_a_dropped_message_never_arrives_and_its_call_times_out() -> None:
    with backend_of("test_first_letter_wins") as backend:
        session = DebugSession(backend)
        session.find(lambda event: event.kind == "request" and event.src == "a", "letter of a")
        (flight,) = (each for each in session.snapshot.flights if each.src == "a")
        change = session.drop(str(flight.id))
        assert change.choice.value > INFINITE_DELAY
        assert session.timeline.outcome.status == "failed"
        assert "no reply came to a" in session.timeline.outcome.message
        session.find(lambda event: event.kind == "fail" and event.src == "a", "end of patience")
        (event,) = (session.timeline.at(session.place) or pytest.fail("no moment")).events[:1]
        assert "no reply within 0.5 s" in event.text


def test_a_failed_import_is_reported() -> None:
    with backend_of("test_nothing") as backend, pytest.raises(CommandRefused, match="has no attribute 'test_nothing'"):
        backend.record([])


def test_a_worker_that_ends_is_reported_and_replaced() -> None:
    with backend_of("test_ends_the_process") as backend:
        for _ in range(2):
            with pytest.raises(CommandRefused, match=r"process exited \(exit status 7\)"):
                backend.record([])


def test_a_run_that_differs_each_time_is_refused() -> None:
    with backend_of("test_leaves_something_to_the_next_run") as backend:
        last = backend.record([]).events[-1].t
        with pytest.raises(CommandRefused, match="did not reach this moment"):
            backend.snapshot([], last)
