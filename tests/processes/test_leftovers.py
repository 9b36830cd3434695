"""Check that no process and no socket file survives a run, however it ends."""

import asyncio
import os
import signal
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import pytest

from labs.processes.forkserver_client import ForkServerClient, PackageNotImported
from labs.processes.leftovers import Leftovers, belonging, jail_prefix, kill_leftovers
from tests.marked import is_alive

SOON = 60.0
"""Seconds within which everything must be gone. Normally it takes milliseconds."""


class Harness:
    """A harness process that has started servers, taps and daemons."""

    def __init__(self, folder: Path, deed: str) -> None:
        self.id = uuid.uuid4().hex
        self.folder = folder
        command = [sys.executable, str(Path(__file__).with_name("harness.py")), self.id, str(folder), deed]
        root = str(Path(__file__).parents[2])
        self.process = subprocess.Popen(
            command,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=dict(os.environ, PYTHONPATH=root),
            start_new_session=True,
        )
        assert self.process.stdout is not None
        assert self.process.stdout.readline() == "ready\n"

    def clean_up(self) -> None:
        """Kill all processes of the harness, even if the test has failed."""
        self.process.kill()
        self.process.communicate()
        kill_leftovers(self.id)

    def processes(self) -> list[psutil.Process]:
        """Return the fork server, the servers, and the daemons that they have started."""
        return list(belonging(self.id))

    def wait(self) -> str:
        """Wait until the harness has ended, and return its standard error."""
        _, errors = self.process.communicate(timeout=SOON)
        return errors


Start = Callable[[Path, str], Harness]
"""Starts a harness in this folder. The second argument tells the harness how to end (`DEED` in `harness.py`)."""


@pytest.fixture
def start() -> Iterator[Start]:
    """A function that starts a harness. All of them are killed after the test."""
    started: list[Harness] = []

    def start(folder: Path, deed: str) -> Harness:
        started.append(Harness(folder, deed))
        return started[-1]

    yield start
    for harness in started:
        harness.clean_up()


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    """A folder that must contain no socket file after the test."""
    yield tmp_path
    assert not [file for file in tmp_path.glob("net/**/*") if file.is_file()]


def gone_soon(run: str, folder: Path) -> bool:
    """Wait until all processes and socket files of a run are gone. Return False if this takes too long."""
    deadline = time.monotonic() + SOON
    while time.monotonic() < deadline:
        if not list(belonging(run)) and not (folder / "net").exists():
            return True
        time.sleep(0.02)
    return False


@pytest.mark.slow
def test_the_harness_has_processes_and_socket_files(start: Start, tmp_path: Path) -> None:
    """The other tests check that processes and socket files are removed, so there must be some."""
    harness = start(tmp_path, "wait")
    assert len(harness.processes()) == 1 + 3 + 2  # fork server, servers, daemons
    assert len(list((tmp_path / "net").rglob("*/*"))) >= 9
    harness.process.kill()
    harness.wait()
    assert gone_soon(harness.id, tmp_path)


@pytest.mark.slow
def test_nothing_is_left_after_a_normal_end(start: Start, folder: Path) -> None:
    harness = start(folder, "end")
    assert harness.wait() == ""
    assert kill_leftovers(harness.id, folder).sentence() == "left behind: 0 processes, 0 socket files"


@pytest.mark.slow
def test_nothing_is_left_after_an_exception(start: Start, folder: Path) -> None:
    harness = start(folder, "raise")
    assert "a test that fails" in harness.wait()
    assert kill_leftovers(harness.id, folder) == Leftovers(0, 0)


@pytest.mark.slow
def test_nothing_is_left_after_an_interrupt(start: Start, folder: Path) -> None:
    harness = start(folder, "wait")
    os.killpg(harness.process.pid, signal.SIGINT)  # as for Ctrl-C in a terminal
    assert "KeyboardInterrupt" in harness.wait()
    assert kill_leftovers(harness.id, folder) == Leftovers(0, 0)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL, signal.SIGHUP, signal.SIGSEGV])
@pytest.mark.slow
def test_nothing_is_left_after_the_harness_was_killed(start: Start, folder: Path, number: signal.Signals) -> None:
    harness = start(folder, "wait")
    harness.process.send_signal(number)
    harness.wait()
    assert harness.process.returncode == -number
    assert gone_soon(harness.id, folder)


@pytest.mark.slow
def test_nothing_is_left_after_the_fork_server_was_asked_to_end(start: Start, folder: Path) -> None:
    harness = start(folder, "wait")
    fork_server = psutil.Process(harness.process.pid).children()[0]
    fork_server.terminate()
    fork_server.wait(SOON)
    assert [process.pid for process in harness.processes()] == []
    harness.process.kill()
    harness.wait()


@pytest.mark.slow
def test_nothing_is_left_after_fork_server_and_harness_were_killed(start: Start, folder: Path) -> None:
    harness = start(folder, "wait")
    fork_server = psutil.Process(harness.process.pid).children()[0]
    servers = fork_server.children()
    harness.process.send_signal(signal.SIGSTOP)  # a stopped harness does not notice that its fork server dies
    fork_server.kill()
    deadline = time.monotonic() + SOON
    while any(map(is_alive, servers)):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    harness.process.kill()
    harness.wait()
    # The servers have died with the fork server. Only the two daemons are left.
    assert kill_leftovers(harness.id, folder).processes == 2
    assert kill_leftovers(harness.id, folder) == Leftovers(0, 0)


@pytest.mark.slow
def test_a_fork_server_does_not_outlive_a_harness_that_dies_while_it_imports(tmp_path: Path) -> None:
    package = tmp_path / "endless_lab"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "roles.py").write_text(f"open({str(tmp_path / 'begun')!r}, 'w').close()\nwhile True: pass")
    run = uuid.uuid4().hex
    script = (
        "import asyncio, sys; from pathlib import Path; from labs.processes.forkserver_client import ForkServerClient;"
        "asyncio.run(ForkServerClient('endless_lab', sys.argv[1], [Path(sys.argv[2])], import_limit=3600).open())"
    )
    root = str(Path(__file__).parents[2])
    harness = subprocess.Popen(
        [sys.executable, "-c", script, run, str(tmp_path)], env=dict(os.environ, PYTHONPATH=root)
    )
    deadline = time.monotonic() + SOON
    while not (tmp_path / "begun").exists():
        assert time.monotonic() < deadline
        time.sleep(0.02)
    harness.kill()
    harness.wait()
    assert gone_soon(run, tmp_path)


def test_nothing_is_left_of_a_daemon_started_by_an_import(tmp_path: Path) -> None:
    package = tmp_path / "haunted_lab"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "roles.py").write_text(
        "import os, time\n"
        "if os.fork() == 0:\n"
        "    os.setsid()\n"
        "    if os.fork() == 0: time.sleep(3600)\n"
        "    os._exit(0)\n"
        "os.wait()\n"
        "raise ZeroDivisionError('and then it fails')\n"
    )
    fork_server = ForkServerClient("haunted_lab", uuid.uuid4().hex, [tmp_path])
    with pytest.raises(PackageNotImported, match="and then it fails"):
        asyncio.run(fork_server.open())
    fork_server.close()
    assert kill_leftovers(fork_server.run) == Leftovers(0, 0)


def test_the_sentence_about_leftovers() -> None:
    assert Leftovers(0, 0).sentence() == "left behind: 0 processes, 0 socket files"
    assert Leftovers(1, 1).sentence() == "left behind: 1 process, 1 socket file"
    assert Leftovers(2, 3).sentence() == "left behind: 2 processes, 3 socket files"


def wait_until_it_belongs(run: str) -> None:
    """Wait until `belonging` finds a new process of the run. It recognises the process by its environment."""
    deadline = time.monotonic() + SOON
    while not list(belonging(run)):
        assert time.monotonic() < deadline
        time.sleep(0.001)


@pytest.mark.slow
def test_the_cleanup_kills_a_process_that_has_the_pid_of_an_older_one(monkeypatch: pytest.MonkeyPatch) -> None:
    run = uuid.uuid4().hex
    straggler = subprocess.Popen(["sleep", "3600"], env=dict(os.environ, LAB_RUN=run))
    try:
        wait_until_it_belongs(run)
        (remembered,) = (process for process in psutil.process_iter() if process.pid == straggler.pid)
        monkeypatch.setattr(
            remembered, "_ident", (straggler.pid, 0.0)
        )  # pretend that psutil remembers an older process with this pid
        assert kill_leftovers(run) == Leftovers(1, 0)
        assert not psutil.pid_exists(straggler.pid)
    finally:
        straggler.kill()
        straggler.wait()


def test_the_cleanup_removes_the_copy_of_a_submission_whose_fork_server_was_killed() -> None:
    run = uuid.uuid4().hex
    own, other = (Path(tempfile.mkdtemp(prefix=jail_prefix(each, 1))) for each in (run, f"{run}-another"))
    (own / "code-0").mkdir()
    assert kill_leftovers(run) == Leftovers(0, 0)
    assert not own.exists()
    other.rmdir()


@pytest.mark.slow
def test_the_cleanup_removes_the_leftovers_that_it_counts(tmp_path: Path) -> None:
    run = uuid.uuid4().hex
    straggler = subprocess.Popen(["sleep", "3600"], env=dict(os.environ, LAB_RUN=run))
    bystander = subprocess.Popen(["sleep", "3600"], env=dict(os.environ, LAB_RUN=run + "-another"))
    wait_until_it_belongs(run)
    (tmp_path / "test-1" / "net" / "a").mkdir(parents=True)
    (tmp_path / "test-1" / "net" / "a" / "b").write_text("127.0.0.1 1")
    (tmp_path / "test-1" / "logs").mkdir()
    (tmp_path / "test-1" / "logs" / "a.log").touch()
    try:
        assert kill_leftovers(run, tmp_path) == Leftovers(1, 1)
        assert kill_leftovers(run, tmp_path) == Leftovers(0, 0)
        assert not psutil.pid_exists(straggler.pid)
        assert bystander.poll() is None
        assert (tmp_path / "test-1" / "logs" / "a.log").exists()
    finally:
        for process in (straggler, bystander):
            process.kill()
            process.wait()
