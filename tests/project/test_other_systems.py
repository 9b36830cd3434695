"""The commands work with imitations of conda's Python and of macOS, and never blame students for the machine."""

import errno
import fcntl
import json
import os
import resource
import shutil
import signal
import subprocess
from pathlib import Path
from unittest.mock import Mock

import psutil
import pytest

from common import platforms
from labs import doctor
from labs.archives import unpacking
from labs.archives.limited_process import MachineFailed, run_with_limits
from labs.cluster.verdicts import HARNESS_FAILED_PREFIX
from labs.course import inherited_course
from labs.processes import leftovers
from labs.sandbox import layers
from labs.support import awake_clock
from labs.support.exit_status import EXIT_BAD_USAGE, EXIT_INCONCLUSIVE, EXIT_PASSED
from tests.commands import LIMIT, ROOT, lab

IMITATION = os.pathsep.join(map(str, (Path(__file__).with_name("imitation"), ROOT)))
MEMORY_TEST = "test_dead_servers_are_forgotten"
only_linux = pytest.mark.skipif(not platforms.LINUX, reason="the sandbox needs Linux")


def on_macos(*words, **more):
    return lab(*words, IMITATE="macos", PYTHONPATH=IMITATION, COLUMNS="200", **more)


@pytest.fixture
def submission(tmp_path):
    shutil.copytree(ROOT / "lab1_pbservice", tmp_path / "work/lab1_pbservice")
    return tmp_path / "work"


def grade_in(out):
    return json.loads((out / "results.json").read_text())["submissions"][0]


@only_linux
@pytest.mark.slow
def test_conda_gets_the_same_sandbox(tmp_path, monkeypatch):
    usual = layers.probe.__wrapped__(tmp_path)
    monkeypatch.setattr(layers, "python_path", lambda: IMITATION)
    assert layers.probe.__wrapped__(tmp_path) == usual


@only_linux
def test_the_doctor_reports_a_check_that_crashes(tmp_path, monkeypatch):
    monkeypatch.setattr(layers, "probe", lambda _, real=layers.probe: real(tmp_path / "missing"))
    (finding,) = doctor._sandbox()
    assert not finding.ok
    assert "FileNotFoundError" in finding.found


@pytest.mark.slow
def test_macos_is_told_to_grade_without_the_sandbox(submission, tmp_path):
    assert "needs --no-sandbox" in on_macos("doctor").stdout
    done = on_macos("grade", submission, "--out", tmp_path / "out", "-k", MEMORY_TEST)
    assert done.returncode == EXIT_BAD_USAGE
    assert "it needs Linux" in done.stderr


@pytest.mark.slow
def test_macos_grades_a_test_of_memory_with_a_remark(submission, tmp_path):
    done = on_macos("grade", submission, "--out", tmp_path / "out", "-k", MEMORY_TEST, "--no-sandbox")
    assert done.returncode == EXIT_PASSED, done.stdout + done.stderr
    grade = grade_in(tmp_path / "out")
    assert grade["points"] == grade["max_points"] > 0
    assert grade["note"] == f"in 1 test, {platforms.MEMORY_UNKNOWN}"


@pytest.mark.slow
def test_lab_up_on_macos_says_that_memory_is_unknown(tmp_path):
    done = on_macos("up", "lab1", typed="memory\n", folder=tmp_path)
    assert done.returncode == EXIT_PASSED, done.stdout + done.stderr
    assert platforms.MEMORY_UNKNOWN in done.stdout


@pytest.mark.slow
def test_grading_does_not_succeed_if_the_harness_fails_in_a_test(submission, tmp_path):
    (tmp_path / "hidden").mkdir()
    (tmp_path / "hidden/test_more.py").write_text(
        "from labs.cluster.grading import graded\n"
        "SUITE = 'viewservice'\n"
        "@graded(part='A', points=1, within=30.0)\n"
        "async def test_unsupported(cluster):\n"
        "    'Needs what the system lacks.'\n"
        "    raise OSError('not supported')\n"
    )
    words = "--tests", tmp_path / "hidden", "-k", "test_unsupported", "--no-sandbox"
    done = lab("grade", submission, "--out", tmp_path / "out", *words)
    assert done.returncode == EXIT_INCONCLUSIVE, done.stdout + done.stderr
    assert HARNESS_FAILED_PREFIX in grade_in(tmp_path / "out")["tests"][0]["message"]


@pytest.mark.parametrize(
    ("call", "error"),
    [("resource.setrlimit", ValueError("no way")), ("pathlib.Path.write_bytes", OSError(errno.ENOSPC, "no way"))],
)
def test_a_submission_is_not_refused_for_a_fault_of_the_machine(submission, tmp_path, monkeypatch, call, error):
    monkeypatch.setattr(call, Mock(side_effect=error))
    with pytest.raises(MachineFailed, match="no way"):
        run_with_limits(unpacking.unpack_submission, inherited_course(), submission, tmp_path / "out")


def test_only_macos_may_refuse_a_signal_to_a_group(monkeypatch):
    monkeypatch.setattr(os, "killpg", Mock(side_effect=PermissionError))
    monkeypatch.setattr(platforms, "LINUX", False)
    platforms.signal_group(os.getpid(), signal.SIGCONT)
    monkeypatch.setattr(platforms, "LINUX", True)
    with pytest.raises(PermissionError):
        platforms.signal_group(os.getpid(), signal.SIGCONT)


@pytest.mark.needs("ps")
@pytest.mark.parametrize("is_linux", [platforms.LINUX, False])
def test_a_process_is_not_asleep_while_it_runs_or_is_paused(monkeypatch, is_linux):
    monkeypatch.setattr(platforms, "LINUX", is_linux)
    if not is_linux:
        monkeypatch.setattr(psutil.Process, "status", lambda _: psutil.STATUS_RUNNING)
    script = "read line; echo; while :; do :; done"
    with subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            assert any(platforms.is_asleep(process.pid) for _ in awake_clock.timeouts(LIMIT))
            process.stdin.close()
            process.stdout.readline()
            assert not platforms.is_asleep(process.pid)
            process.send_signal(signal.SIGSTOP)
            os.waitpid(process.pid, os.WUNTRACED)
            assert not platforms.is_asleep(process.pid)
        finally:
            process.kill()


def test_sync_flushes_the_drive_if_the_file_system_can(monkeypatch):
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", Mock(side_effect=[0, OSError(errno.ENOTSUP, ""), OSError(errno.EIO, "lost")]))
    monkeypatch.setattr(os, "fsync", Mock())
    platforms.sync(7)
    fcntl.fcntl.assert_called_once_with(7, 51)
    platforms.sync(8)
    with pytest.raises(OSError, match="lost"):
        platforms.sync(9)
    os.fsync.assert_called_once_with(8)


def test_the_limit_for_files_rises_even_if_unlimited_is_refused(monkeypatch):
    monkeypatch.setattr(resource, "getrlimit", lambda _: (256, resource.RLIM_INFINITY))
    monkeypatch.setattr(resource, "setrlimit", Mock(side_effect=[ValueError, None]))
    platforms.raise_file_limit()
    resource.setrlimit.assert_called_with(resource.RLIMIT_NOFILE, (platforms.OPEN_MAX, resource.RLIM_INFINITY))


@pytest.mark.parametrize("error", [SystemError, PermissionError])
def test_a_process_that_psutil_cannot_read_is_skipped(monkeypatch, error):
    monkeypatch.setattr(psutil.Process, "environ", Mock(side_effect=error))
    monkeypatch.setattr(psutil.Process, "cmdline", Mock(side_effect=error))
    monkeypatch.setattr(leftovers, "process_control", Mock(children=lambda _: [os.getpid()]))
    assert not list(leftovers.belonging("no-run"))
    leftovers.kill_servers(os.getpid())
    leftovers.process_control.kill.assert_not_called()
