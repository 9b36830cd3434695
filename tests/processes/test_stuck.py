"""Test the report about servers that are stuck: which of them wait for each other, and at which lines of their code."""

import asyncio
import signal
import sys
from pathlib import Path

import pytest
from toy_lab.messages import Add, Crash, Echo, Lend, Numbers, Send, Spin

from common.snapshot import CodeLine, Snapshot, Task
from labs.cluster import hang_report
from labs.course.submission import SubmissionCommand
from labs.processes import stack_snapshots
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster

pytestmark = [pytest.mark.slow, pytest.mark.anyio]

SOON = 60.0
"""A time limit in seconds for things that normally take milliseconds. The machine may be slow."""


@pytest.fixture(autouse=True)
def _patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give servers on a slow machine enough time to write their snapshots."""
    monkeypatch.setattr(stack_snapshots, "SNAPSHOT_TIMEOUT", SOON)
    monkeypatch.setattr(stack_snapshots, "TRACEBACK_TIMEOUT", SOON)


async def until_waiting(cluster: ProcessCluster, *names: str) -> None:
    """Wait until each of these servers has waited for a reply long enough to be reported."""
    for name in names:

        async def waits(name: str = name) -> bool:
            return any(call.seconds > hang_report.SLOW_CALL_SECONDS for call in (await cluster.snapshot(name)).calls)

        await cluster.until(waits, SOON, f"{name} to wait")


async def test_a_cycle_of_waiting_servers_is_reported(cluster: ProcessCluster, tmp_path: Path) -> None:
    await cluster.start("adder", "a")
    await cluster.start("adder", "b")
    for link in ("ab", "ba"):
        cluster.hold(*link)
    lending = [cluster.spawn(cluster.call(one, Lend(other), timeout=None)) for one, other in ("ab", "ba")]
    await cluster.until(lambda: cluster.held("a", "b") and cluster.held("b", "a"), SOON, "a and b to hold their locks")
    for link in ("ab", "ba"):
        cluster.release(*link)
    await until_waiting(cluster, "a", "b")
    said = await hang_report.describe(cluster)
    summary = hang_report.summary(said)
    assert "a waits for b (Lend, " in summary
    assert "b waits for a (Lend, " in summary
    assert "a cycle" in summary
    assert "in handle_lend: return await host.call(request.to, Lend(), timeout=60.0)" in said
    assert "in handle_lend: async with lock:" in said
    assert "common/tcp.py" not in said
    for task in lending:
        task.cancel()


async def test_the_report_shows_where_a_busy_server_is(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stack_snapshots, "SNAPSHOT_TIMEOUT", 0.3)
    await cluster.start("adder", "a")
    spinning = cluster.spawn(cluster.call("a", Spin(), timeout=None))
    await cluster.until(lambda: "spinning" in cluster.log("a"), SOON, "a to spin")
    said = await hang_report.describe(cluster)
    assert "a is busy and does not react\n    at " in hang_report.summary(said)
    assert "in handle_spin" in hang_report.summary(said)
    assert cluster.running("a")
    spinning.cancel()


async def test_the_traceback_of_a_busy_server_is_read_when_it_is_complete(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stack_snapshots, "SNAPSHOT_TIMEOUT", 0.0)
    pieces = (
        *("Current thread 0x1 (most recent call first):\n", '  File "mine.py", line 7 in work\n', '  File "<frozen '),
        'runpy>", line 198 in _run_module_as_main\n',
    )

    await cluster.start("adder", "a")
    writing = []

    async def write() -> None:
        for piece in pieces:
            with (cluster.logs / "a.log").open("a") as log:
                log.write(piece)
            await cluster.sleep(0.1)

    def signalled(number: signal.Signals) -> None:
        if number == signal.SIGUSR2:
            writing.append(cluster.spawn(write()))

    monkeypatch.setattr(cluster._running("a"), "signal", signalled)
    (task,) = (await cluster.snapshot("a")).tasks
    assert [place.function for place in task.places] == ["_run_module_as_main", "work"]
    await asyncio.wait(writing)


async def test_the_report_contains_no_line_of_a_file_that_only_a_server_has_named(
    cluster: ProcessCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A server writes its snapshot and its log itself. It could name the files of other students."""
    secret = tmp_path / "secret.py"
    secret.write_text("the solution\n")
    await cluster.start("adder", "a")
    monkeypatch.setattr(stack_snapshots, "SNAPSHOT_TIMEOUT", 0.0)
    monkeypatch.setattr(ProcessCluster, "_is_trusted", False)
    trace = f'Thread 0x1 (most recent call first):\n  File "{secret}", line 1 in _run_module_as_main\n'

    def write_trace(*_: object) -> None:
        with (cluster.logs / "a.log").open("a") as log:
            log.write(trace)

    monkeypatch.setattr(cluster._running("a"), "signal", write_trace)
    busy = await cluster.snapshot("a")
    waiting = Snapshot(tasks=[Task("Add", [CodeLine("tcp.py", 1, "_wait"), CodeLine(str(secret), 1, "handle")])])
    for snapshot in (busy, waiting):
        said = hang_report.report(cluster, {"a": snapshot}, {}, now=1.0)
        assert "/secret.py:1 in " in hang_report.summary(said)
        assert "the solution" not in said


async def test_a_snapshot_that_cannot_be_read_is_ignored(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A submission can write anything into its snapshot, for example a list that is nested too deeply."""
    await cluster.start("adder", "a")
    file = cluster.net / "a" / ".snapshot"
    monkeypatch.setattr(stack_snapshots, "TRACEBACK_TIMEOUT", 0.0)
    for text in ("", "{}" * 2, '{"x":' + "[" * 100_000):
        monkeypatch.setattr(cluster._running("a"), "signal", lambda *_, text=text: file.write_text(text))
        assert (await cluster.snapshot("a")).state == "busy"


async def test_a_server_continues_after_a_snapshot(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    await cluster.call("a", Add(1))
    for _ in range(3):
        await hang_report.describe(cluster)
    assert await cluster.call("a", Numbers()) == [1]


async def test_the_report_contains_the_state_of_servers_and_links(cluster: ProcessCluster) -> None:
    for name in ("a", "b", "c", "gone"):
        await cluster.start("adder", name)
    await cluster.kill("gone")
    asking = cluster.spawn(cluster.call("a", Send("b", [1]), timeout=None))
    cluster.pause("b")
    cluster.partition(["a"], ["c"])
    await until_waiting(cluster, "a")
    summary = hang_report.summary(await hang_report.describe(cluster))
    assert "a waits for b (Add, " in summary
    assert "which is paused" in summary
    assert "killed: gone" in summary
    assert "a cannot call c: the links are cut" in summary
    assert "c cannot call a: the links are cut" in summary
    asking.cancel()


async def test_a_server_that_has_ended_is_reported_as_killed(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    with pytest.raises(AssertionError):
        await cluster.call("a", Crash())
    assert "killed: a" in hang_report.summary(await hang_report.describe(cluster))


async def test_only_the_state_of_a_program_in_another_language_is_reported(run: str, tmp_path: Path) -> None:
    (tmp_path / "server.py").write_text(
        "import pathlib, sys, time\n"
        "file = pathlib.Path(sys.argv[3], sys.argv[2], sys.argv[2])\n"
        "file.parent.mkdir(parents=True)\n"
        "file.with_name('draft').write_text('127.0.0.1 9')\n"
        "file.with_name('draft').rename(file)\n"
        "time.sleep(1000)\n"
    )
    fork_server = ForkServerClient("some_lab", run, command=SubmissionCommand((sys.executable, "server.py"), tmp_path))
    async with ProcessCluster("some_lab", fork_server, folder=tmp_path / "run") as cluster:
        await cluster.start("adder", "a")
        assert await cluster.snapshot("a") == Snapshot("running")
        cluster.pause("a")
        assert await cluster.snapshot("a") == Snapshot("paused")
    fork_server.close()


async def test_requests_are_counted_over_all_connections(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    await cluster.start("adder", "b")
    for _ in range(2):
        await cluster.call("b", Send("a", [1, 2, 3]))
        await cluster.kill("a")
        await cluster.restart("a")
    assert (await cluster.snapshot("b")).requests == 6
    assert (await cluster.snapshot("a")).requests == 0


async def test_a_cancelled_call_is_not_reported(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    asking = cluster.spawn(cluster.call("a", Echo("x", seconds=1000.0), timeout=None))
    client = cluster._servers["a"].client
    while client is None or not client.under_way():
        await cluster.sleep(0.01)
        client = cluster._servers["a"].client
    ((request, seconds),) = client.under_way()
    assert request == "Echo"
    assert seconds >= 0
    asking.cancel()
    await asyncio.wait([asking])
    assert client.under_way() == []


async def test_completed_calls_are_not_reported(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    await cluster.start("adder", "b")
    assert await cluster.call("a", Send("b", [1, 2])) == ["1", "3"]
    assert (await cluster.snapshot("a")).calls == []
    cluster.pause("b")
    (failed,) = await cluster.call("a", Send("b", [4], timeout=0.1))
    assert "in time" in failed
    assert (await cluster.snapshot("a")).calls == []
    assert await cluster.call("a", Echo("x")) == "x"


async def test_a_server_cannot_make_the_report_long(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    with (cluster.logs / "a.log").open("a") as log:
        log.write("x" * 1_000_000)
    assert len(await hang_report.describe(cluster)) <= hang_report.MAX_REPORT_LENGTH
