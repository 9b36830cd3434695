"""Grading on Dask: a real scheduler and worker processes, one of which dies in the middle."""

import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec
import psutil
import pytest

from labs.archives import unpacking
from labs.grade.running import dask_cluster
from labs.grade.running.job import GradingJob, GradingResult
from labs.sandbox.layers import Layer, LayerName
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from tests.commands import LIMIT, lab
from tests.grade.classes import QUICK, journal, results, right, runs_of, started, timeless, until, wrong

DASK: Final = Path(sys.executable).with_name("dask")


class Cluster:
    """A scheduler and its workers."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.workers: list[subprocess.Popen[bytes]] = []
        self._scheduler = self._start("scheduler", "--port", "0")
        try:
            until(self._addresses, "the scheduler to start listening")
        except BaseException:
            self.stop()
            raise
        self.address = self._addresses()[0]

    def _addresses(self) -> list[str]:
        """Return the address from the scheduler's log. Empty if it does not listen yet."""
        return re.findall(r"Scheduler at: +(tcp://127\.0\.0\.1:\d+)\n", self.log)

    @property
    def log(self) -> str:
        """The scheduler's log."""
        return (self._folder / "scheduler.txt").read_text()

    def _start(self, what: str, *words: str) -> subprocess.Popen[bytes]:
        loopback = ("--host", "127.0.0.1", "--dashboard-address", "127.0.0.1:0")
        command = [str(DASK), what.partition("-")[0], *words, *loopback, "--no-dashboard"]
        environment = {**os.environ, "TMPDIR": self.scratch}
        with (self._folder / f"{what}.txt").open("ab") as log:
            return subprocess.Popen(command, cwd=self._folder, stdout=log, stderr=log, env=environment)

    @property
    def scratch(self) -> str:
        """The folder for the workers' temporary files."""
        (self._folder / "scratch").mkdir(exist_ok=True)
        return str(self._folder / "scratch")

    def add_worker(self) -> None:
        """Start another worker, which grades one submission at a time."""
        number = len(self.workers)
        words = ("--nworkers", "1", "--nthreads", "1", "--no-nanny", "--name", f"w{number}")
        self.workers.append(self._start(f"worker-{number}", self.address, *words))

    def busy(self) -> list[int]:
        """Return the numbers of the workers that are running tests."""
        return [number for number, worker in enumerate(self.workers) if graders_of(worker.pid)]

    def stop(self) -> None:
        """Kill the workers and the scheduler."""
        for process in (*self.workers, self._scheduler):
            process.kill()
            process.wait()


def is_alive(pid: int) -> bool:
    """Whether a process is running. A zombie process does not count as running."""
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def graders_of(pid: int) -> list[int]:
    """Return the ids of the processes in which a worker runs tests."""
    found = []
    for process in Path("/proc").iterdir():
        try:
            if process.name.isdigit() and f"labs.child_command\0{pid}\0".encode() in (process / "cmdline").read_bytes():
                found.append(int(process.name))
        except OSError:
            continue
    return found


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    """A scheduler with two workers."""
    (tmp_path / "dask").mkdir()
    cluster = Cluster(tmp_path / "dask")
    try:
        cluster.add_worker()
        cluster.add_worker()
        until(lambda: cluster.log.count("Register worker") >= 2, "both workers to be registered")
        yield cluster
    finally:
        cluster.stop()


@pytest.mark.slow
def test_grades_are_the_same_as_on_one_machine_even_if_a_worker_dies(tmp_path: Path, cluster: Cluster) -> None:
    for name in ("alice", "carol"):
        right(tmp_path / "class" / name)
    wrong(tmp_path / "class" / "bob")
    (tmp_path / "class" / "dave").mkdir()
    words = ("grade", tmp_path / "class", *QUICK)
    grader = started(*words, "--out", tmp_path / "there", "--cluster", cluster.address)
    try:
        until(lambda: len(cluster.busy()) == 2, "both workers to be busy")
        dead = cluster.workers[0]
        orphans = graders_of(dead.pid)
        dead.kill()
        dead.wait()
        said, _ = grader.communicate(timeout=LIMIT)
    finally:
        grader.kill()
    assert grader.returncode == 3, said  # staff have to confirm the 0 for dave
    until(lambda: not any(map(is_alive, orphans)), "the dead worker's tests to stop")

    lab(*words, "--out", tmp_path / "here", status=3)
    assert timeless(results(tmp_path / "there")) == timeless(results(tmp_path / "here"))
    assert [each["points"] for each in results(tmp_path / "there").values()] == [6, 4, 6, None]
    tested = [event["students"] for event in journal(tmp_path / "there") if event["event"] == "tested"]
    assert sorted(tested) == [["alice"], ["bob"], ["carol"], ["dave"]]


@pytest.mark.slow
def test_workers_stop_when_the_grader_is_killed(tmp_path: Path, cluster: Cluster) -> None:
    right(tmp_path / "alice")
    out = tmp_path / "out"
    words = ("grade", tmp_path / "alice", "--lab", "viewservice", "--workers", "1", "--out", out)
    grader = started(*words, "--cluster", cluster.address)
    try:
        until(cluster.busy, "a worker to be busy")
        grader.kill()
        grader.communicate(timeout=LIMIT)
    finally:
        grader.kill()
    until(lambda: not cluster.busy(), "the worker to stop its tests")
    until(lambda: not list(Path(cluster.scratch).glob("lab-grade-*")), "its temporary folder to be deleted")
    assert not runs_of(out)


@pytest.mark.parametrize(("layer", "is_safe"), [("user", False), ("links", True), ("network", True)])
def test_submissions_on_a_worker_cannot_reach_the_scheduler(
    monkeypatch: pytest.MonkeyPatch, layer: LayerName, is_safe: bool
) -> None:
    """The scheduler runs the code of anybody who can connect to it, outside of the sandbox."""
    monkeypatch.setattr(dask_cluster, "_sandbox", lambda: Sandbox([Layer(layer, True, "")], Limits()))
    assert ("could send jobs to the Dask scheduler" not in dask_cluster.why_unsafe()) == is_safe


@pytest.mark.parametrize(("layer", "is_safe"), [("user", False), ("landlock", True), ("processes", True)])
def test_submissions_on_a_worker_cannot_read_each_other(
    monkeypatch: pytest.MonkeyPatch, layer: LayerName, is_safe: bool
) -> None:
    layers = [Layer("links", True, ""), Layer(layer, True, "")]
    monkeypatch.setattr(dask_cluster, "_sandbox", lambda: Sandbox(layers, Limits()))
    assert ("could read each other" not in dask_cluster.why_unsafe()) == is_safe


def test_an_unsafe_worker_that_joins_later_grades_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    sent = shutil.make_archive(str(tmp_path / "sent"), "gztar", right(tmp_path / "lab"))
    monkeypatch.setattr(dask_cluster, "_sandbox", lambda: Sandbox([Layer("user", True, "")], Limits()))
    job = GradingJob("eve", [], 1, Limits(), 10.0, None, False, "all", 1.0)
    assert b"a Dask worker cannot grade" in dask_cluster.work_on(
        dask_cluster.own_identity(), msgspec.json.encode(job), Path(sent).read_bytes()
    )


def test_a_worker_opens_no_archives_that_the_grader_left_closed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The worker unpacks without limits for time and memory, so such an archive could block it."""
    inner = shutil.make_archive(str(tmp_path / "files" / "inner"), "zip", right(tmp_path / "lab"))
    sent = shutil.make_archive(str(tmp_path / "sent"), "gztar", Path(inner).parent)
    monkeypatch.setattr(dask_cluster, "_is_wanted", lambda: lambda: True)
    job = GradingJob("eve", [], 1, None, 10.0, None, False, "all", 1.0)
    came = dask_cluster.work_on(dask_cluster.own_identity(), msgspec.json.encode(job), Path(sent).read_bytes())
    assert msgspec.json.decode(came, type=GradingResult).outcome == "refused"


def test_a_worker_gets_exactly_the_files_that_the_grader_has(tmp_path: Path) -> None:
    """Otherwise, a file `\\lab.toml` would start programs on the worker of which the grader knows nothing."""
    files = right(tmp_path / "files")
    (files / "\\lab.toml").touch()
    unpacking.extract(Path(shutil.make_archive(str(tmp_path / "sent"), "gztar", files)), tmp_path / "there")
    assert unpacking.digest(tmp_path / "there") == unpacking.digest(files)


@pytest.mark.slow
def test_a_missing_cluster_is_an_error(tmp_path: Path) -> None:
    right(tmp_path / "alice")
    with socket.socket() as nobody:
        nobody.bind(("127.0.0.1", 0))
        address = f"tcp://127.0.0.1:{nobody.getsockname()[1]}"
        done = lab("grade", tmp_path / "alice", *QUICK, "--out", tmp_path / "out", "--cluster", address)
    assert done.returncode == 2
    assert f"no Dask scheduler answers at {address}" in done.stderr
