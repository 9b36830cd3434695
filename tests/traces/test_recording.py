"""Check that a script has the same trace in real processes and in the simulation.

Also check that recording does not change a run.
"""

import asyncio
import uuid
from collections import Counter
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Final

import pytest
from echo_lab.roles import Count, Echo, Keep, Misbehave, Relay
from plays import passes, play

from common.host import CallFailed, CallRefused
from common.main import new_event_loop
from labs.cluster import Cluster, ServerStopped
from labs.cluster.faults import Faults
from labs.processes.forkserver_client import ForkServerPool
from labs.processes.process_cluster import ProcessCluster
from labs.simulation.sim_cluster import SimCluster
from labs.traces.events import FILE, HARNESS, Event, Header, read
from labs.traces.recorder import Recorder

ECHO_LAB: Final = Path(__file__).parents[1] / "simulation"


LINKS: Final = (
    (Faults(request_lost=1), 0),
    (Faults(reply_lost=1), 1),
    (Faults(duplicate=1), 2),
    (Faults(), 1),
)
"""The faults of a tap, and how often the server receives each request because of them."""


def kinds_of(events: list[Event], text: str) -> list[str]:
    """Find the call from a to b with this text, and return the kinds of its events."""
    numbers = [event.id for event in events if event.kind == "request" and event.src == "a" and event.body[0] == text]
    return [event.kind for event in events if event.dst == "b" and event.id in numbers]


async def script(cluster: Cluster) -> None:
    """Cause events of all kinds, except those whose order depends on chance or speed."""
    events: list[Event] = []
    assert cluster.recorder is not None
    cluster.recorder.subscribe(events.append)

    async def relay(text: str) -> str:
        return await cluster.call("a", Relay("b", text, timeout=60.0), timeout=None)

    async def until_told(kind: str, text: str, times: int = 1) -> None:
        await cluster.until(lambda: kinds_of(events, text).count(kind) == times, 60, f"{text}: {kind}")

    await cluster.start("echo", "a")
    await cluster.start("echo", "b", greeting="good morning")
    await relay("plain")
    with pytest.raises(CallRefused):
        await cluster.call("a", Keep(-1))
    cluster.cut("a", "b")
    assert await relay("cut") == "failed"
    cluster.join("a", "b")
    for faults, copies in LINKS:
        cluster.tap("b", faults)
        await relay(str(faults))
        await until_told("arrive", str(faults), copies)
    cluster.untap("b")
    cluster.hold("a", "b")
    held = cluster.spawn(relay("held"))
    await until_told("request", "held")
    cluster.release("a", "b")
    await held
    cluster.deafen("a")
    cluster.undeafen("a")
    cluster.pause("b")
    cluster.resume("b")
    operation = cluster.history.begin("ck-1", "append", "k", "v" * 1000, cluster.now())
    cluster.history.end(operation, None, cluster.now())
    await cluster.kill("b")
    with pytest.raises(CallFailed):
        await cluster.call("b", Count())
    await cluster.restart("b")
    await relay("again")
    with pytest.raises((ServerStopped, CallFailed)):
        await cluster.call("b", Misbehave("exits"))
    with pytest.raises(ServerStopped):  # its connections may close long before the process ends
        await cluster.until(lambda: False, 60, "the end of b")
    assert cluster.calls("b") == 6, "only requests that passed a tap of the test are counted"
    cluster.stop_recording()


def in_simulation(folder: Path) -> list[Event]:
    """Run the script in the simulation, and return its trace."""

    async def scenario(cluster: SimCluster) -> None:
        await script(cluster)

    outcome = play(scenario, folder=folder)
    assert "exited unexpectedly" in outcome.message
    assert outcome.sim.digest == play(_unrecorded).sim.digest, "recording has changed the run"
    return read(folder / FILE)[1]


async def _unrecorded(cluster: SimCluster) -> None:
    """Run the script without writing a trace."""
    cluster.recorder = Recorder(Header(world="sim", package="echo_lab"))
    cluster.network.recorder = cluster.recorder
    await script(cluster)


def in_processes(folder: Path) -> list[Event]:
    """Run the script with real processes, and return its trace."""

    async def main(fork_servers: ForkServerPool) -> None:
        header = Header(world="process", package="echo_lab")
        fork_server = fork_servers.get("echo_lab", [ECHO_LAB])
        with closing(Recorder(header, folder / FILE)) as recorder:
            async with ProcessCluster("echo_lab", fork_server, recorder=recorder, tap_all=True) as cluster:
                await script(cluster)

    fork_servers = ForkServerPool(f"test-{uuid.uuid4().hex}")
    try:
        with asyncio.Runner(loop_factory=new_event_loop) as runner:
            runner.run(main(fork_servers))
    finally:
        fork_servers.close()
    return read(folder / FILE)[1]


def test_faults_are_recorded_with_their_data(tmp_path: Path) -> None:
    events: list[Event] = []

    async def scenario(cluster: SimCluster) -> None:
        assert cluster.recorder is not None
        cluster.recorder.subscribe(events.append)  # `read` would add the data that an event lacks
        await cluster.start("echo", "a")
        await cluster.start("echo", "b")
        cluster.hold_replies("a", "b")
        await cluster.call("a", Relay("b", "held", timeout=0.1))
        cluster.release("a", "b")
        await cluster.kill("b")
        await cluster.call("a", Relay("b", "dead", timeout=0.1))

    assert play(scenario, folder=tmp_path).status == "passed"
    notes = [(event.subkind, event.target) for event in events if event.kind == "note"]
    assert notes == [("hold replies", ("a", "b")), ("release replies", ("a", "b"))]
    assert [event.data.reason for event in events if event.kind == "fail"] == ["timeout", "not listening"]


def comparable(events: Iterable[Event]) -> list[Event]:
    """Leave out the events that differ between real processes and the simulation.

    Only the simulation records calls without a link, and the order of log lines can differ.
    """
    events = list(events)
    never = {event.id for event in events if event.kind == "fail" and "no link" in event.text}
    return [event for event in events if not (event.method and event.id in never) and event.kind != "log"]


@pytest.mark.slow
def test_both_worlds_record_the_same_events(tmp_path: Path) -> None:
    simulated = comparable(in_simulation(tmp_path / "sim"))
    real = comparable(in_processes(tmp_path / "process"))

    def is_message(event: Event) -> bool:
        return bool(event.dst and event.id)

    def essentials(event: Event) -> tuple[object, ...]:
        text = "" if event.kind in ("fail", "crash") else event.text.rpartition(" was refused: ")[2]
        return event.kind, event.src, event.dst, event.method, repr(event.body), text, event.subkind, event.data

    def calls(events: list[Event]) -> list[Counter[tuple[object, ...]]]:
        ids = dict.fromkeys(event.id for event in events if is_message(event))
        return [
            Counter(essentials(event) for event in events if is_message(event) and event.id == each) for each in ids
        ]

    assert [essentials(event) for event in simulated if not is_message(event)] == [
        essentials(event) for event in real if not is_message(event)
    ]
    assert calls(simulated) == calls(real)


@pytest.fixture(scope="module")
def events(tmp_path_factory: pytest.TempPathFactory) -> list[Event]:
    """The trace of the script with real processes."""
    return in_processes(tmp_path_factory.mktemp("trace"))


@pytest.mark.slow
def test_events_are_ordered_by_time(events: list[Event]) -> None:
    times = [event.t for event in events]
    assert times == sorted(times)


@pytest.mark.slow
def test_the_trace_contains_everything_that_the_script_did(events: list[Event]) -> None:
    def all_of(kind: str, src: str = "") -> list[Event]:
        return [event for event in events if event.kind == kind and src in ("", event.src)]

    assert kinds_of(events, "plain") == ["request", "arrive", "reply", "return"]
    assert kinds_of(events, str(Faults(request_lost=1))) == ["request", "lose request", "fail"]
    assert kinds_of(events, str(Faults(reply_lost=1))) == ["request", "arrive", "reply", "lose reply", "fail"]
    assert sorted(kinds_of(events, str(Faults(duplicate=1)))) == ["arrive", "arrive", "reply", "request", "return"]
    assert [(event.src, event.text) for event in all_of("start")] == [("a", "echo"), ("b", "echo"), ("b", "echo")]
    assert [event.src for event in all_of("kill")] == ["b"]
    assert [(event.src, event.text) for event in all_of("crash")] == [("b", "exit status 1")]
    assert [(event.src, event.dst) for event in all_of("cut")] == [("a", "b"), ("a", "a"), ("b", "a")]
    # The last tap holds requests back.
    faults = ["all requests lost", "all replies lost", "all requests duplicated", "no faults", "", "no faults"]
    assert [event.text for event in all_of("tap")] == faults
    (call,), (answer,) = all_of("call"), all_of("answer")
    assert (call.src, call.id, call.method, answer.id) == ("ck-1", 1, "append", 1)
    assert call.body == {"key": "k", "value": "v" * 500 + "… (1000 characters)"}
    assert "hello from a" in [event.text for event in all_of("log", "a")]
    assert "done with plain" in [event.text for event in all_of("log", "b")]
    (refused,) = [event for event in all_of("reply", HARNESS) if event.text]
    assert refused.text.endswith("expected a size of at least 0")


def test_a_line_of_a_log_has_the_time_when_it_was_written(tmp_path: Path) -> None:
    async def scenario(cluster: SimCluster) -> None:
        await cluster.start("echo", "a")
        await cluster.call("a", Echo("x", seconds=1.0))

    passes(scenario, folder=tmp_path)
    log = [event for event in read(tmp_path / FILE)[1] if event.text == "done with x"]
    assert [(event.kind, event.src) for event in log] == [("log", "a")]
    assert log[0].t == pytest.approx(1.0, abs=0.1)
