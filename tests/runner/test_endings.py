"""Check that no process and no socket file is left after a run, however it ends."""

import asyncio
import json
import os
import re
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Self
from uuid import uuid4

import psutil
import pytest

from labs.processes.shutdown_signals import run
from labs.support.exit_status import EXIT_FAILED, EXIT_INCONCLUSIVE, interruptible, signal_handler
from tests.commands import LIMIT
from tests.marked import MARK, marked


class LongRun:
    """A `lab test` that takes many seconds, and all processes that it starts."""

    def __init__(self, out: Path, workers: int, tests: str = "repeated") -> None:
        self.out = out
        self._mark = uuid4().hex
        self.process = subprocess.Popen(
            [sys.executable, "-m", "labs", "test", "pbservice", "-k", tests, f"-n{workers}", f"--out={out}"],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=os.environ | {MARK: self._mark},
            start_new_session=True,
        )

    def __enter__(self) -> Self:
        deadline = time.monotonic() + LIMIT
        while len(self.others()) < 3 or not self.socket_files():  # a fork server and its servers
            assert time.monotonic() < deadline, "no servers were started"
            time.sleep(0.05)
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()

    def socket_files(self) -> list[Path]:
        """Return the socket files that exist now."""
        return [file for file in self.out.rglob("net/*/*") if not file.name.startswith(".")]

    def others(self) -> list[psutil.Process]:
        """Return all processes that the command has started, but not the command itself."""
        return [process for process in marked(self._mark) if process.pid != self.process.pid]

    def finish(self) -> str:
        """Wait until the command and all its processes have ended. Return the output."""
        said, _ = self.process.communicate(timeout=LIMIT)
        deadline = time.monotonic() + LIMIT
        while others := self.others():
            assert time.monotonic() < deadline, f"processes were left behind: {others}\n{said}"
            time.sleep(0.05)
        return said


@pytest.mark.parametrize("workers", [0, 2])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.slow
def test_an_interrupted_run_cleans_up_and_says_that_it_was_interrupted(
    tmp_path: Path, number: signal.Signals, workers: int
) -> None:
    with LongRun(tmp_path / "run", workers) as run:
        run.process.send_signal(number)
        said = run.finish()
    assert run.process.returncode == 130
    assert "left behind" not in said
    assert "interrupted" in said
    assert not run.socket_files()


@pytest.mark.parametrize("workers", [0, 2])
@pytest.mark.slow
def test_a_killed_run_leaves_nothing(tmp_path: Path, workers: int) -> None:
    with LongRun(tmp_path / "run", workers) as run:
        run.process.kill()
        run.finish()
    assert not run.socket_files()


@pytest.mark.parametrize(
    ("number", "status", "code"),
    [
        (signal.SIGSEGV, "error", EXIT_FAILED),
        (signal.SIGKILL, "inconclusive", EXIT_INCONCLUSIVE),
        (signal.SIGUSR1, "inconclusive", EXIT_INCONCLUSIVE),
    ],
)
@pytest.mark.slow
def test_the_death_of_a_worker_affects_only_the_test_that_it_ran(
    tmp_path: Path, number: int, status: str, code: int
) -> None:
    """A crash may be the work of the test's servers. But another submission can cause a SIGKILL, by using up memory."""
    with LongRun(tmp_path / "run", workers=2, tests="single_primary or add_backup") as run:
        next(worker for worker in psutil.Process(run.process.pid).children() if worker.children()).send_signal(number)
        said = run.finish()
    assert run.process.returncode == code
    assert "left behind" not in said
    assert "What happened" not in said
    assert "Views " not in said
    found = json.loads((run.out / "result.json").read_text())
    assert sorted(test["status"] for test in found["tests"]) == [status, "passed"]
    assert not any(test["failed_seeds"] for test in found["tests"])
    (survivor,) = (test for test in found["tests"] if test["status"] == "passed")
    assert found["points"] == survivor["max_points"] > 0
    assert found["max_points"] == sum(test["max_points"] for test in found["tests"]) > found["points"]


@pytest.mark.slow
def test_a_run_ends_normally_if_nobody_reads_its_output(tmp_path: Path) -> None:
    """This happens in `lab test … | head -1`."""
    words = ["viewservice", "-k", "first", "--world", "sim", "--seeds", "1", f"--out={tmp_path / 'run'}"]
    with subprocess.Popen(
        [sys.executable, "-m", "labs", "test", *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as run:
        assert run.stdout
        assert run.stderr
        assert run.stdout.readline()
        run.stdout.close()
        assert run.stderr.read() == ""
        assert run.wait(timeout=LIMIT) == 0


MARKS_SEED_1000 = """
import os
from labs.testing import graded
SUITE = "viewservice"

@graded(part="A", points=1, within=10)
async def test_it(cluster):
    "The worker's pipe cannot hold this many outcomes, so the harness has seen some."
    if cluster.seed == 1000:
        os.mkdir(f"{__file__}.reached")
"""


@pytest.mark.slow
def test_an_interrupted_test_says_how_to_run_the_remaining_seeds(tmp_path: Path) -> None:
    (tmp_path / "test_own.py").write_text(MARKS_SEED_1000)
    words = [tmp_path / "test_own.py", "--world=sim", "--seeds=1000000", "-n1", f"--out={tmp_path / 'run'}"]
    with subprocess.Popen([sys.executable, "-m", "labs", "test", *words], stdout=subprocess.PIPE, text=True) as run:
        try:
            deadline = time.monotonic() + LIMIT
            while not (tmp_path / "test_own.py.reached").exists():
                assert time.monotonic() < deadline, "no seed has run"
                time.sleep(0.05)
            run.send_signal(signal.SIGINT)
            said, _ = run.communicate(timeout=LIMIT)
        finally:
            run.kill()
    assert run.returncode == 130
    found = re.search(r"^Seeds 1 to (\d+): all passed\. .* --world sim --seed (\d+) --seeds (\d+)$", said, re.MULTILINE)
    assert found, said
    last, first, count = map(int, found.groups())
    assert (first, first + count - 1) == (last + 1, 1000000)


def test_the_old_signal_handler_is_restored() -> None:
    before = signal.getsignal(signal.SIGTERM)
    with interruptible():
        assert signal.getsignal(signal.SIGTERM) is signal.default_int_handler
    assert signal.getsignal(signal.SIGTERM) is before


INTERRUPTIONS = [signal.SIGINT, signal.SIGTERM]
LONG = 20.0
"""Seconds that the coroutines of these tests sleep if they are not interrupted."""


class Interrupted(asyncio.Protocol):
    """A connection that is interrupted by a signal while it processes its first bytes."""

    def __init__(self, number: signal.Signals) -> None:
        self._number = number

    def data_received(self, data: bytes) -> None:
        signal.raise_signal(self._number)


@pytest.mark.parametrize("number", INTERRUPTIONS)
def test_no_connection_swallows_an_interruption(number: signal.Signals) -> None:
    """If a callback of a connection raises an exception, even KeyboardInterrupt, uvloop only closes the connection."""
    ended = False

    async def talk() -> None:
        nonlocal ended
        ours, theirs = socket.socketpair()
        with theirs:
            await asyncio.get_running_loop().create_connection(lambda: Interrupted(number), sock=ours)
            theirs.send(b"x")
            try:
                await asyncio.sleep(LONG)
            finally:
                await asyncio.sleep(0)
                ended = True

    with interruptible(), pytest.raises(KeyboardInterrupt):
        run(talk())
    assert ended, "the coroutine was not cancelled, or could not clean up"


@pytest.mark.parametrize("number", INTERRUPTIONS)
def test_an_interruption_while_the_loop_starts(monkeypatch: pytest.MonkeyPatch, number: signal.Signals) -> None:
    def interrupted_start() -> asyncio.AbstractEventLoop:
        signal.raise_signal(number)
        return asyncio.new_event_loop()

    monkeypatch.setattr("labs.processes.shutdown_signals.new_event_loop", interrupted_start)
    with interruptible(), pytest.raises(KeyboardInterrupt):
        run(asyncio.sleep(LONG))


def test_a_second_interruption_ends_the_cleanup() -> None:
    ended = False

    async def stubborn() -> None:
        nonlocal ended
        signal.raise_signal(signal.SIGTERM)
        try:
            await asyncio.sleep(LONG)
        finally:
            signal.raise_signal(signal.SIGTERM)
            await asyncio.sleep(LONG)
            ended = True

    with interruptible(), pytest.raises(KeyboardInterrupt):
        run(stubborn())
    assert not ended


def test_ctrl_c_is_still_ignored_if_it_was_ignored_before() -> None:
    async def go_on() -> str:
        signal.raise_signal(signal.SIGINT)
        await asyncio.sleep(0)
        return "went on"

    with signal_handler(signal.SIGINT, signal.SIG_IGN):
        assert run(go_on()) == "went on"
