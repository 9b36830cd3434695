"""Test that a limit of the machine is named instead of blaming the solution, and that it excuses no leak."""

import asyncio
import errno
import os
import resource
import subprocess
import sys
import threading

import pytest
from toy_lab.messages import Echo

from labs import doctor
from labs.building import Build, BuildFailed
from labs.building.source_copy import SourceFiles
from labs.cluster import ServerStopped
from labs.course.submission import SubmissionCommand
from labs.machine import available_resources, control_groups, machine_limits
from labs.machine.available_resources import ProcessLimit
from labs.support import disk_space, soft_limits
from labs.support.clean_environment import GO_CORES_VARIABLE, for_servers
from labs.support.soft_limits import MIB
from tests.commands import LAB, LIMIT, ROOT
from tests.grade.classes import right, until
from tests.processes.test_verdicts import bench, is_not_linearizable  # noqa: F401 (`bench` is a fixture)

NO_THREAD = "RuntimeError: can't start new thread"
GO_HAS_NO_THREAD = "runtime: failed to create new OS thread (have 3 already; errno=11)"


@pytest.fixture
def machine(monkeypatch):
    """Return a function that pretends that this machine has only the given limits."""

    monkeypatch.setattr(available_resources, "HARNESS_THREADS", 10)

    def pretend(processes=None, memory=float("inf"), **limits):
        values = {getattr(resource, f"RLIMIT_{name.upper()}"): value for name, value in limits.items()}
        monkeypatch.setattr(resource, "getrlimit", lambda kind: (values.get(kind, resource.RLIM_INFINITY),) * 2)
        monkeypatch.setattr(resource, "setrlimit", lambda *_: None)
        monkeypatch.setattr(available_resources, "process_limit", lambda: processes)
        monkeypatch.setattr(control_groups, "own_quota", lambda: control_groups.Quota(memory=memory))

    return pretend


def room_for(processes):
    return ProcessLimit("ulimit -u", 100 + processes, used=100)


@pytest.mark.parametrize(
    ("low", "enough", "language", "output", "named"),
    [
        ({"processes": room_for(8)}, {"processes": room_for(30)}, "python", NO_THREAD, "ulimit -u is 108"),
        ({"processes": room_for(30)}, {"processes": room_for(90)}, "go", GO_HAS_NO_THREAD, "ulimit -u is 130"),
        ({"nofile": 20}, {"nofile": 256}, "go", "accept4: too many open files", "ulimit -n is 20"),
        ({"as": 64 * MIB}, {"as": 512 * MIB}, "python", "MemoryError", "ulimit -v is 65536 KiB"),
        ({"as": 512 * MIB}, {"as": 4096 * MIB}, "go", "failed to reserve page summary memory", "ulimit -v is 524288"),
        ({"fsize": 4096}, {"fsize": 32 * MIB}, "python", "[Errno 27] File too large", "ulimit -f is 4 KiB"),
        ({"cpu": 2}, {"cpu": 60}, "python", "exited unexpectedly: signal SIGXCPU", "ulimit -t is 2 s"),
        ({"memory": 99 * MIB}, {"memory": 999 * MIB}, "python", "signal SIGKILL", "memory.max is 99 MiB"),
    ],
)
def test_a_limit_is_blamed_only_if_it_is_too_low_and_was_reached(machine, low, enough, language, output, named):
    machine(**low)
    assert named in machine_limits.reached_by_servers([output], language, servers=5).message()
    assert machine_limits.reached_by_servers(["expected 1, got 2"], language, servers=5) is None
    machine(**enough)
    assert machine_limits.reached_by_servers([output], language, servers=5) is None


def test_the_harness_can_reach_any_limit_for_cpu_time(machine):
    machine(cpu=3600)
    assert "ulimit -t is 3600 s" in machine_limits.explain("the simulation's process exited (exit status -24)")
    assert machine_limits.explain("the simulation's process exited (exit status -9)") == ""


def test_the_output_of_a_failed_program_is_found_behind_another_error(machine):
    machine(processes=ProcessLimit("pids.max", 20, 10))
    error = ValueError("it does not run")
    error.__context__ = subprocess.CalledProcessError(2, "go", stderr=GO_HAS_NO_THREAD.encode())
    assert "pids.max is 20" in machine_limits.explain(error)


@pytest.mark.parametrize(
    ("limits", "sign", "named"),
    [
        ({"processes": room_for(900)}, GO_HAS_NO_THREAD, "ulimit -u is 1000"),
        ({"memory": 999 * MIB}, "compile: signal: killed", "memory.max is 999 MiB"),
    ],
)
def test_a_limit_is_found_in_the_lines_of_a_build_that_the_user_does_not_see(machine, tmp_path, limits, sign, named):
    machine(**limits)
    build = Build(SubmissionCommand(("./server",), tmp_path), ("go", "build"), {}, SourceFiles({}), "")
    with pytest.raises(BuildFailed) as raised:
        build.check(tmp_path, 2, f"{sign}\n" + "a package\n" * 5 + "fatal error: stop\n" + "a frame\n" * 100)
    assert sign not in str(raised.value)
    assert named in machine_limits.explain(raised.value, "go")


@pytest.mark.parametrize(("free", "cores"), [(500, "2"), (50_000, None)])
def test_go_uses_few_cores_under_a_low_limit_for_processes(machine, monkeypatch, free, cores):
    monkeypatch.setattr(os, "environ", {name: text for name, text in os.environ.items() if name != GO_CORES_VARIABLE})
    machine(processes=room_for(free))
    machine_limits.economize()
    assert for_servers().get("GOMAXPROCS") == cores


@pytest.mark.parametrize(
    ("kind", "before", "after"),
    [
        (resource.RLIMIT_NOFILE, (64, 9000), (1024, 9000)),
        (resource.RLIMIT_NPROC, (20, 300), (300, 300)),
        (resource.RLIMIT_AS, (8192 * MIB, resource.RLIM_INFINITY), (8192 * MIB, resource.RLIM_INFINITY)),
        (resource.RLIMIT_CPU, (60, 60), (59, 60)),
    ],
)
def test_soft_limits_are_raised_only_as_far_as_needed(monkeypatch, kind, before, after):
    limits = {kind: before}
    monkeypatch.setattr(resource, "getrlimit", lambda each: limits.get(each, (resource.RLIM_INFINITY,) * 2))
    monkeypatch.setattr(resource, "setrlimit", limits.__setitem__)
    soft_limits.raise_as_needed()
    assert limits == {kind: after}


# --- lab doctor ------------------------------------------------------------------------------------------------------


def test_the_doctor_names_each_low_limit_with_the_value_that_is_needed(machine):
    machine(processes=room_for(20), nofile=256, fsize=1024 * MIB)
    processes, files, file_size = checks = doctor._limits()
    assert "need 190, or 510 with a solution in Go" in processes.consequence
    assert (files.found, files.consequence.partition(":")[0]) == ("ulimit -n is 256", "the tests need 1024")
    assert file_size.ok
    assert doctor.conclusion(checks).endswith(": processes, open files")


@pytest.mark.parametrize("is_in_go", [False, True])
def test_the_doctor_demands_the_needs_of_go_only_for_a_solution_in_go(machine, monkeypatch, is_in_go):
    machine(processes=room_for(100))
    monkeypatch.setattr(doctor, "_is_in_go", lambda: is_in_go)
    (check,) = doctor._limits()
    assert check.ok != is_in_go
    assert "510" in check.consequence


def test_the_doctor_finds_a_full_disk(monkeypatch, tmp_path):
    monkeypatch.setattr(disk_space, "is_full", lambda folder: folder == tmp_path)
    assert doctor.conclusion(doctor._disk(tmp_path)).endswith(": disk space")


# --- a test in real processes ----------------------------------------------------------------------------------------


class Raises:
    """A test that raises an error in its first runs, and counts all runs."""

    def __init__(self, error, times=100):
        self.runs = 0

        async def test(cluster):
            self.runs += 1
            if self.runs <= times:
                raise error

        self.test = test


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limits", "error", "status", "runs"),
    [
        ({"nofile": 200}, OSError(errno.EMFILE, os.strerror(errno.EMFILE)), "inconclusive", 1),
        ({"processes": room_for(3)}, ServerStopped(NO_THREAD), "inconclusive", 2),
        ({"processes": room_for(3)}, AssertionError("expected 1, got 2"), "failed", 1),
        ({"processes": room_for(95)}, ServerStopped(NO_THREAD), "failed", 2),  # a leak
        ({"processes": room_for(4000)}, ServerStopped(NO_THREAD), "failed", 1),
        ({"processes": room_for(50_000)}, ServerStopped(NO_THREAD), "failed", 1),
        ({}, OSError(errno.EDQUOT, os.strerror(errno.EDQUOT)), "inconclusive", 2),
    ],
)
def test_a_test_is_repeated_only_if_that_can_help(bench, machine, limits, error, status, runs):  # noqa: F811
    machine(**limits)
    raises = Raises(error)
    report = bench.run(raises.test)
    assert (report.status, raises.runs) == (status, runs)
    assert report.failure.message.startswith(soft_limits.PREFIX) == (status == "inconclusive")
    assert "less busy" not in report.failure.message


@pytest.mark.parametrize(("used", "status"), [(3000, "inconclusive"), (300, "failed")])
@pytest.mark.slow
def test_in_grading_other_submissions_may_take_the_processes_again(bench, machine, used, status):  # noqa: F811
    machine(processes=ProcessLimit("ulimit -u", 4096, used))
    crash = ServerStopped("BlockingIOError: [Errno 11] Resource temporarily unavailable")
    report = bench.run(Raises(crash).test, is_grading=True)
    assert report.status == status
    assert (soft_limits.PREFIX in report.failure.message) == (status == "inconclusive")


@pytest.mark.slow
def test_a_test_passes_if_there_is_room_when_it_runs_alone(bench, machine):  # noqa: F811
    machine(processes=room_for(3))
    assert bench.run(Raises(ServerStopped(NO_THREAD), times=1).test).status == "passed"


@pytest.mark.slow
def test_a_limit_is_noticed_if_only_a_callback_of_the_harness_reaches_it(bench, machine):  # noqa: F811
    def connect_for_server():
        raise RuntimeError("can't start new thread")

    async def test(cluster):
        asyncio.get_running_loop().call_soon(connect_for_server)
        await asyncio.sleep(0)
        raise AssertionError("no answer")

    machine(processes=room_for(3))
    assert bench.run(test, sandbox=True).failure.cause == "machine limit"


@pytest.mark.slow
def test_a_limit_does_not_excuse_a_wrong_answer(bench, machine):  # noqa: F811
    async def test(cluster):
        await is_not_linearizable(cluster)
        raise ServerStopped(NO_THREAD)

    machine(processes=room_for(3))
    assert bench.run(test).status == "failed"


@pytest.mark.slow
def test_a_finished_test_keeps_no_thread(bench):  # noqa: F811
    clusters = []

    async def test(cluster):
        clusters.append(cluster)  # as a reference cycle would
        await cluster.start("adder", "a")
        await cluster.call("a", Echo("x"))

    before = set(threading.enumerate())
    assert bench.run(test).status == "passed"
    until(lambda: set(threading.enumerate()) <= before, "the threads to end")


# --- whole commands, with real limits --------------------------------------------------------------------------------


def lab_under(limit, value, *words):
    """Run `lab` under a real limit. Return its exit status and its output in one line."""
    done = subprocess.run(
        [*LAB, *map(str, words)],
        cwd=ROOT,
        preexec_fn=lambda: resource.setrlimit(limit, (value, value)),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=LIMIT,
    )
    assert "Traceback" not in done.stdout
    return done.returncode, " ".join(done.stdout.split())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limit", "value", "options", "named"),
    [
        (resource.RLIMIT_NOFILE, 22, "-n 0", "ulimit -n is 22"),
        (resource.RLIMIT_NOFILE, 12, "--world sim", "ulimit -n is 12"),
        (resource.RLIMIT_FSIZE, 0, "-n 0", "ulimit -f is 0 KiB"),
        (resource.RLIMIT_CPU, 3, "--world sim -n 1 --seeds 100000", "ulimit -t is 3 s"),
        (resource.RLIMIT_CPU, 3, "--world sim -n 1 --for 5m", "ulimit -t is 3 s"),
        (resource.RLIMIT_CPU, 1, "-n 0 --repeat 1000", "ulimit -t is 1 s"),
        pytest.param(
            resource.RLIMIT_AS,
            40 * MIB,
            "-n 0",
            "ulimit -v is 40960 KiB",
            marks=pytest.mark.skipif(sys.platform != "linux", reason="macOS refuses this limit"),
        ),
    ],
)
def test_lab_test_is_inconclusive_and_names_the_limit(tmp_path, limit, value, options, named):
    status, output = lab_under(limit, value, "test", "test_first_primary", *options.split(), "--out", tmp_path / "run")
    assert status == 3, output
    assert named in output


@pytest.mark.slow
def test_lab_grade_gives_no_grade_and_names_the_limit(tmp_path):
    right(tmp_path / "class" / "alice")
    words = ["grade", tmp_path / "class", "--lab", "viewservice", "--no-sandbox", "--out", tmp_path / "grades"]
    status, output = lab_under(resource.RLIMIT_NOFILE, 22, *words)
    assert status == 3, output
    assert f"No grade yet: alice: {soft_limits.PREFIX}open files is too low: ulimit -n is 22" in output
