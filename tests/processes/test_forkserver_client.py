"""Test servers in real processes: starting, killing, pausing and restarting them, and the messages when they end."""

import asyncio
import os
import signal
import sys
import time
from contextlib import closing
from pathlib import Path

import psutil
import pytest
from toy_lab.messages import Add, Crash, Echo, Leave, Numbers, Peak
from toy_lab.roles import BOMBER
from viewservice_helpers import Players

from common import links
from common.host import CallFailed
from labs.cluster import NotInTime, ServerStopped
from labs.cluster.grading import live_memory, until_freed
from labs.cluster.storm import Storm
from labs.course.submission import SubmissionCommand
from labs.processes import process_cluster
from labs.processes.forkserver_client import ForkServerClient, ForkServerPool, PackageNotImported
from labs.processes.leftovers import belonging
from labs.processes.process_cluster import ProcessCluster
from tests.clocks import Hurried

pytestmark = pytest.mark.anyio

HERE = Path(__file__).parent
SOON = 60.0
"""A time limit in seconds for things that normally take milliseconds. The machine may be slow."""


@pytest.mark.slow
async def test_a_server_answers_as_soon_as_it_has_started(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a", greeting="hello ")
    assert await cluster.call("a", Echo("world")) == "hello world"
    assert cluster.running("a")
    assert cluster.memory("a") > 100_000


@pytest.mark.slow
async def test_memory_in_use_counts_but_a_peak_does_not(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    before = await live_memory(cluster, ["a"])
    await cluster.call("a", Peak(kept=1))
    await until_freed(cluster, before, 10_000_000, "a peak", "")
    await cluster.call("a", Peak(kept=20))
    with pytest.raises(AssertionError, match="more than before a leak"):
        await until_freed(cluster, before, 10_000_000, "a leak", "")


@pytest.mark.slow
async def test_work_that_a_server_gives_the_harness_is_not_taken_for_a_busy_machine(cluster: ProcessCluster) -> None:
    def work() -> None:
        until = time.process_time() + 0.3
        while time.process_time() < until:
            pass

    players, began = Players(cluster, "vs-1"), cluster.now()
    asyncio.get_running_loop().call_soon(work)
    await players.wait(0.01)
    assert players.late <= cluster.now() - began - 0.3


@pytest.mark.slow
async def test_a_restarted_server_has_the_same_arguments_but_no_memory(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a", greeting="hello ")
    await cluster.call("a", Add(1))
    first = cluster.pid("a")
    await cluster.kill("a")
    assert not psutil.pid_exists(first)
    assert not cluster.running("a")
    assert cluster.memory("a") == 0
    with pytest.raises(CallFailed):
        await cluster.call("a", Echo(""))
    await cluster.restart("a")
    assert cluster.pid("a") != first
    assert await cluster.call("a", Echo("world")) == "hello world"
    assert await cluster.call("a", Numbers()) == []
    assert [line.split(": ")[1] for line in cluster.log("a").splitlines()] == [
        "start as adder",
        "killed",
        "start as adder",
    ]


@pytest.mark.slow
async def test_no_file_of_a_server_survives_a_restart_except_the_number_of_its_lives(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    await cluster.start("adder", "b")
    folder = cluster.net / "a"
    for lives in (2, 3):
        await cluster.kill("a")
        (folder / "data").write_text("x")
        (folder / "more").mkdir()
        (folder / "more" / "data").write_text("x")
        (folder / ".lives").write_text("data")
        await cluster.restart("a")
        assert sorted(file.name for file in folder.iterdir()) == [".lives", "a", "b"]
        assert (folder / ".lives").read_text() == f"{lives}\n"


@pytest.mark.slow
async def test_only_a_killed_server_can_be_restarted(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    with pytest.raises(ValueError, match="a is still running"):
        await cluster.restart("a")


@pytest.mark.slow
async def test_unanswered_calls_fail_when_the_server_is_killed(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    call = cluster.spawn(cluster.call("a", Echo("", seconds=1000), timeout=None))
    assert not await cluster.finishes(call, within=0.1)
    await cluster.kill("a")
    with pytest.raises(CallFailed):
        await asyncio.wait_for(call, SOON)


@pytest.mark.slow
async def test_cancelling_a_task_that_has_failed_raises_its_error(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    failed, waiting = (cluster.spawn(cluster.call("a", Echo("", seconds=1000), limit)) for limit in (0.01, None))
    await asyncio.wait([failed])
    with pytest.raises(CallFailed):
        cluster.cancel(failed, waiting)
    await asyncio.wait([waiting])
    assert waiting.cancelled()


@pytest.mark.slow
async def test_a_paused_server_does_nothing_and_keeps_its_state(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    await cluster.call("a", Add(1))
    cluster.pause("a")
    assert cluster.running("a")
    with pytest.raises(CallFailed, match="in time"):
        await cluster.call("a", Add(2), timeout=0.2)
    cluster.resume("a")
    await cluster.until(lambda: cluster.call("a", Add(4)), SOON, "an answer after the pause")
    assert await cluster.call("a", Numbers()) == [1, 2, 4]


@pytest.mark.slow
async def test_a_paused_server_can_be_killed(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    cluster.pause("a")
    await cluster.kill("a")
    await cluster.restart("a")
    assert await cluster.call("a", Echo("x")) == "x"


@pytest.mark.slow
async def test_killing_a_server_kills_its_daemons(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    await cluster.start("adder", "b")
    mine, other = await cluster.call("a", Leave()), await cluster.call("b", Leave())
    assert psutil.pid_exists(mine)
    await cluster.kill("a")
    assert not psutil.pid_exists(mine)
    assert psutil.pid_exists(other)  # server b is still running, and so is its daemon
    await cluster.close()
    assert not psutil.pid_exists(other)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can start processes of another user")
@pytest.mark.slow
async def test_a_fork_bomb_does_not_outlive_its_server(cluster: ProcessCluster, run: str) -> None:
    with pytest.raises(ServerStopped, match="exited unexpectedly: exit status 0"):
        await cluster.start("fork_bomb", "a")
    await cluster.close()
    assert not [process for process in belonging(run) if process.uids().real == BOMBER]


@pytest.mark.slow
async def test_an_exception_in_a_server_is_shown_with_its_traceback(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    with pytest.raises(
        ServerStopped, match=r"(?s)a \(adder\) exited unexpectedly: exit status 1.*mistake in the handler"
    ):
        await cluster.call("a", Crash())
    with pytest.raises(ServerStopped):
        cluster.check()
    with pytest.raises(ServerStopped):
        await cluster.restart("a")


@pytest.mark.slow
async def test_a_server_can_end_by_a_signal_without_a_name(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    os.kill(cluster.pid("a"), signal.SIGRTMIN + 1)
    with pytest.raises(ServerStopped, match=f"exited unexpectedly: signal {signal.SIGRTMIN + 1}"):
        await cluster.until(lambda: False, SOON, "the end of a")


@pytest.mark.slow
async def test_the_end_of_a_server_is_noticed_even_if_nobody_calls_it(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    daemon = await cluster.call("a", Leave())
    process = psutil.Process(cluster.pid("a"))
    process.kill()
    process.wait(SOON)
    assert cluster.running("a"), "the end is only noticed in the next iteration of the event loop"
    assert cluster.memory("a") == 0
    with pytest.raises(ServerStopped, match="exited unexpectedly: signal SIGKILL"):
        await cluster.until(lambda: False, SOON, "the end of a")
    async with asyncio.timeout(SOON):  # do not use `until`, which would raise the same exception again
        while psutil.pid_exists(daemon):
            await cluster.sleep(0.01)


@pytest.mark.slow
async def test_a_server_that_fails_to_start_is_shown_with_its_traceback(cluster: ProcessCluster) -> None:
    with pytest.raises(ServerStopped, match=r"(?s)b \(broken\) exited unexpectedly.*a mistake at the start"):
        await cluster.start("broken", "b")


@pytest.mark.slow
async def test_an_unknown_role_is_reported(cluster: ProcessCluster) -> None:
    with pytest.raises(ServerStopped, match="has no 'no-such-role' in ROLES"):
        await cluster.start("no-such-role", "b")


@pytest.mark.slow
async def test_there_is_a_time_limit_for_a_server_that_never_listens(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = Hurried(lambda: "listening" in cluster.log("s"), process_cluster.LISTEN_TIMEOUT / 5)
    monkeypatch.setattr(process_cluster, "time", clock)
    with pytest.raises(NotInTime, match=r"(?s)waited 10 s for s to listen.*do not feel like listening"):
        await cluster.start("silent", "s")


@pytest.mark.slow
async def test_a_server_can_be_killed_while_it_starts(cluster: ProcessCluster) -> None:
    starting = cluster.spawn(cluster.start("silent", "s"))
    await cluster.until(lambda: "feel like listening" in cluster.log("s"), SOON, "the first words of s")
    await cluster.kill("s")
    with pytest.raises(ServerStopped, match="s was killed while it started"):
        await asyncio.wait_for(starting, SOON)
    cluster.check()


@pytest.mark.slow
async def test_a_server_is_killed_if_its_start_is_cancelled(cluster: ProcessCluster, run: str) -> None:
    await cluster.start("adder", "a")
    before = len(list(belonging(run)))
    for turns in range(8):
        starting = cluster.spawn(cluster.start("adder", f"b{turns}"))
        for _ in range(turns):
            await cluster.sleep(0)
        starting.cancel()
        await asyncio.wait([starting])
    await cluster.close()
    assert len(list(belonging(run))) == before - 1


@pytest.mark.parametrize("turns", [0, 1])
@pytest.mark.slow
async def test_a_server_whose_start_is_cancelled_does_not_run_on_unchecked(
    fork_server: ForkServerClient, tmp_path: Path, turns: int
) -> None:
    """The start is cancelled before or after the fork server's answer has arrived."""
    await fork_server.open()
    net = tmp_path / "net"
    starting = asyncio.create_task(fork_server.start("adder", "a", {}, net, tmp_path / "log"))
    await asyncio.sleep(0)
    time.sleep(0.05)  # noqa: ASYNC251 (meanwhile the fork server answers)
    for _ in range(turns):
        await asyncio.sleep(0)
    try:
        if starting.cancel():
            await fork_server.end(tmp_path / "another")  # the fork server answers in order
            for process in [each for each in fork_server._processes.values() if each.net == str(net)]:
                await asyncio.wait_for(process.ended.wait(), SOON)
    finally:
        await fork_server.end(net)


@pytest.mark.slow
async def test_no_server_starts_while_the_cluster_is_closed(cluster: ProcessCluster, run: str) -> None:
    """If a test fails, its background tasks may still start servers. Nobody would check or kill these."""
    await cluster.start("adder", "a")
    before = len(list(belonging(run)))
    background = cluster.spawn(cluster.sleep(1000))
    under_way = asyncio.create_task(cluster.start("adder", "b"))
    closing = asyncio.create_task(cluster.close())
    late = asyncio.create_task(cluster.start("adder", "c"))
    await asyncio.wait([under_way, closing, late])
    await closing
    assert all("the test is over" in str(start.exception()) for start in (under_way, late))
    assert background.cancelled()
    assert len(list(belonging(run))) == before - 1


@pytest.mark.slow
async def test_the_end_of_a_server_is_noticed_even_right_after_its_start(
    fork_server: ForkServerClient, tmp_path: Path
) -> None:
    await fork_server.open()
    for _ in range(20):
        starting = asyncio.create_task(fork_server.start("broken", "b", {}, tmp_path / "net", tmp_path / "log"))
        await asyncio.sleep(0)
        time.sleep(0.02)  # noqa: ASYNC251 (meanwhile the fork server reports both the start and the end)
        process = await starting
        await asyncio.wait_for(process.ended.wait(), SOON)
        assert process.how == "exit status 1"


@pytest.mark.slow
async def test_the_error_is_found_at_the_end_of_a_long_log(cluster: ProcessCluster) -> None:
    await cluster.start("adder", "a")
    with (cluster.logs / "a.log").open("a") as log:
        log.writelines(f"line {number}\n" for number in range(100_000))
    with pytest.raises(ServerStopped) as failure:
        await cluster.call("a", Crash())
    assert "ZeroDivisionError: a mistake in the handler" in str(failure.value)
    assert len(str(failure.value)) < 10_000


def write_lab(folder: Path, text: str) -> str:
    """Create a lab package with this text as its module `roles`. Return its name."""
    package = folder / "mistaken_lab"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "roles.py").write_text(text)
    return package.name


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("import no_such_module", r"(?s)mistaken_lab cannot be imported.*roles\.py.*No module named 'no_such_module'"),
        ("print('before'); import os; os._exit(3)", "ended the process"),
        ("raise SystemExit('so long')", "so long"),
        ("pass", "mistaken_lab.roles needs a dictionary ROLES"),
        ("while True: pass", r"(?s)Timeout.*roles\.py"),
        (
            "import threading, time\n"
            "threading.Thread(target=time.sleep, args=(60,), daemon=True, name='ticker').start()\n"
            "ROLES = {}",
            "starts a thread .*ticker",
        ),
    ],
    ids=["raises", "ends the process", "exits", "has no roles", "hangs", "starts a thread"],
)
@pytest.mark.slow
async def test_a_lab_that_cannot_be_imported_is_shown_with_the_reason(
    text: str, complaint: str, run: str, tmp_path: Path
) -> None:
    fork_server = ForkServerClient(
        write_lab(tmp_path, text), run, [tmp_path], import_limit=3.0 if text.startswith("while") else 60.0
    )
    async with ProcessCluster("mistaken_lab", fork_server, folder=tmp_path) as cluster:
        for name in "ab":  # the second attempt gets the same error, without another import
            with pytest.raises(PackageNotImported, match=complaint):
                await cluster.start("adder", name)
    fork_server.close()


@pytest.mark.slow
async def test_a_package_of_the_submission_is_preferred_to_an_installed_one(run: str, tmp_path: Path) -> None:
    package = tmp_path / "lab1_pbservice"  # the name of a package of the reference solution
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "roles.py").write_text(
        "async def broken(host): raise ZeroDivisionError('in the submission')\nROLES = {'broken': broken}"
    )
    fork_server = ForkServerClient(package.name, run, [tmp_path])
    async with ProcessCluster(package.name, fork_server, folder=tmp_path / "run") as cluster:
        with pytest.raises(ServerStopped, match="in the submission"):
            await cluster.start("broken", "b")
    fork_server.close()


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have only one loopback address")
@pytest.mark.slow
async def test_the_servers_of_two_runs_have_different_addresses(run: str, tmp_path: Path) -> None:
    """Otherwise, a call to a dead server could reach a server of another run that got its port."""
    hosts = set()
    for name in "ab":
        fork_server = ForkServerClient("toy_lab", run, [HERE])
        async with ProcessCluster("toy_lab", fork_server, folder=tmp_path / name) as cluster:
            await cluster.start("adder", "a")
            await cluster.start("adder", "b")
            found = [links.read(cluster.net / name / name) for name in "ab"]
            hosts |= {endpoint.host for endpoint in found if endpoint is not None}
        fork_server.close()
    assert len(hosts) == 2
    assert all(host.startswith("127.") for host in hosts)


async def test_a_server_can_be_started_with_a_command(run: str, tmp_path: Path) -> None:
    net, log = tmp_path / "net", tmp_path / "log"
    (tmp_path / "server.py").write_text(
        "import os, sys; print(sys.argv[1:], os.getsid(0) == os.getpid(), os.environ['LAB_RUN']); sys.exit(7)"
    )
    fork_server = ForkServerClient("some_lab", run, command=SubmissionCommand((sys.executable, "server.py"), tmp_path))
    process = await fork_server.start("adder", "a", {"greeting": "hello"}, net, log)
    await asyncio.wait_for(process.ended.wait(), SOON)
    assert process.how == "exit status 7"
    words = ["adder", "a", str(net), '{"greeting": "hello"}']
    assert log.read_text() == f"{words} True {run}\n"
    fork_server.close()


async def test_signals_for_a_snapshot_do_not_end_other_programs(run: str, tmp_path: Path) -> None:
    script = (
        "import pathlib, time; pathlib.Path('up').touch()\nwhile not pathlib.Path('end').exists(): time.sleep(0.01)"
    )
    fork_server = ForkServerClient("some_lab", run, command=SubmissionCommand((sys.executable, "-c", script), tmp_path))
    process = await fork_server.start("x", "x", {}, tmp_path / "net", tmp_path / "log")
    while not (tmp_path / "up").exists():
        await asyncio.sleep(0.01)
    for number in (signal.SIGUSR1, signal.SIGUSR2):
        os.kill(process.pid, number)
    (tmp_path / "end").touch()
    await asyncio.wait_for(process.ended.wait(), SOON)
    assert process.how == "exit status 0"
    fork_server.close()


@pytest.mark.slow
async def test_many_servers_can_start_at_the_same_time(cluster: ProcessCluster) -> None:
    names = [f"s{number}" for number in range(12)]
    await cluster.gather(*(cluster.start("adder", name, greeting=name) for name in names))
    assert await cluster.gather(*(cluster.call(name, Echo("")) for name in names)) == names
    assert all((cluster.net / src / dst).exists() for src in names for dst in names)


@pytest.mark.slow
def test_a_killed_fork_server_takes_its_servers_with_it_and_is_replaced(run: str, tmp_path: Path) -> None:
    fork_server = ForkServerClient("toy_lab", run, [Path(__file__).parent])

    async def scenario(folder: Path) -> None:
        async with ProcessCluster("toy_lab", fork_server, folder=folder) as cluster:
            await cluster.start("adder", "a")
            assert await cluster.call("a", Echo("x")) == "x"

    async def accident() -> None:
        async with ProcessCluster("toy_lab", fork_server, folder=tmp_path / "accident") as cluster:
            await cluster.start("adder", "a")
            daemon, server = await cluster.call("a", Leave()), psutil.Process(cluster.pid("a"))
            psutil.Process(server.ppid()).kill()
            with pytest.raises(ServerStopped, match="its fork server exited unexpectedly"):
                await cluster.until(lambda: False, SOON, "the end of the fork server")
            assert not psutil.pid_exists(daemon)
            assert not server.is_running()

    asyncio.run(scenario(tmp_path / "before"))
    asyncio.run(accident())
    asyncio.run(scenario(tmp_path / "after"))
    fork_server.close()


@pytest.mark.slow
def test_a_fork_server_can_be_used_by_several_event_loops_in_turn(
    fork_server: ForkServerClient, tmp_path: Path
) -> None:
    async def scenario() -> None:
        async with ProcessCluster("toy_lab", fork_server, folder=tmp_path) as cluster:
            await cluster.start("adder", "a")

    for _ in range(3):
        asyncio.run(scenario())


@pytest.mark.slow
async def test_a_fork_server_that_was_closed_for_another_lab_starts_again(run, tmp_path):
    with closing(ForkServerPool(run)) as fork_servers:
        toy, other = fork_servers.get("toy_lab", [HERE]), fork_servers.get("lab1_pbservice", [])
        processes = []
        for number, kept in enumerate([toy, other, toy]):
            async with ProcessCluster("toy_lab", toy, folder=tmp_path / str(number)) as cluster:
                await cluster.start("adder", "a")
                processes.append(toy._process)
            fork_servers.close(besides=kept)
        assert [process.poll() is None for process in processes] == [False, False, True]
        assert processes[0] is processes[1]


@pytest.mark.slow
async def test_commands_may_be_longer_than_the_buffer_of_the_fork_servers_socket(cluster: ProcessCluster) -> None:
    greetings = {name: name * 600_000 for name in "abc"}
    await asyncio.gather(*(cluster.start("adder", name, greeting=text) for name, text in greetings.items()))
    assert {name: await cluster.call(name, Echo("")) for name in greetings} == greetings


@pytest.mark.slow
async def test_the_elements_of_a_reply_count_towards_its_size(cluster):
    """A small number is one byte in a message, and needs many more when it is decoded."""
    await cluster.start("adder", "a")
    await cluster.gather(*(cluster.call("a", Add(0), SOON) for _ in range(1000)))
    cluster.max_replies = 50_000
    await cluster.call("a", Echo("x" * 10_000), SOON)
    with pytest.raises(ServerStopped, match="sent too much"):
        await cluster.call("a", Numbers(), SOON)


@pytest.mark.slow
async def test_a_storm_reports_a_crash_although_it_has_nobody_left_to_kill(cluster):
    for name in "abc":
        await cluster.start("adder", name)
    with pytest.raises(ServerStopped):
        await cluster.call("a", Crash(), SOON)
    with pytest.raises(ServerStopped, match="exited unexpectedly"):
        await Storm(cluster, ["a", "b", "c"], deaths=1).rage(0.5)
