"""`lab test` runs its usual number of tests at once, and more only while the machine has room."""

import json
import subprocess
import sys

import pytest

from labs.course import inherited_course
from labs.grade.running.job import GradingJob, RunningJob
from labs.scoring.results import Attempt
from tests.commands import LIMIT

TESTS = 5
HEAD = """
import os, pathlib
from labs.cluster.grading import graded
SUITE = "viewservice"
RUNNING = pathlib.Path(__file__).parent / "running"

async def meet(cluster, name, others):
    "Wait until so many other tests have begun. Note the worker of this test."
    (RUNNING / name).touch()
    await cluster.until(lambda: len(list(RUNNING.iterdir())) > others, 30, "the other tests")
    network = os.readlink("/proc/self/ns/net") if os.path.exists("/proc/self") else ""
    (RUNNING.parent / f"{name}.noted").write_text(f"{os.getpid()} {network}")
"""
TEST = """
@graded(part="A", points=1, within=60)
async def test_{name}(cluster):
    "Test {name}."
    {body}
"""
HAS_ROOM = """
from labs.machine import available_resources, spare_capacity
available_resources.TESTS_PER_CORE = 1
available_resources.cores = lambda: 2
spare_capacity.SpareCapacity.admits_test = lambda self: {}
"""


def write_tests(folder, body):
    (folder / "running").mkdir()
    tests = [TEST.format(name=number, body=body.format(name=number)) for number in range(TESTS)]
    (folder / "test_them.py").write_text(HEAD + "".join(tests))


def run(folder, change, *words):
    """Run the tests after the statements in `change` have replaced a part of the harness. Return their results."""
    program = f"{change}\nimport runpy; runpy.run_module('labs', run_name='__main__')"
    command = [sys.executable, "-c", program, "test", "test_them.py", "--no-trace", "--out", "run", *words]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=LIMIT, check=False)
    if "no layer of the sandbox" in done.stderr:
        pytest.skip(done.stderr)
    assert not done.stderr
    return json.loads((folder / "run/result.json").read_text())


def statuses(result):
    return [test["status"] for test in result["tests"]]


def workers(folder):
    """Return the process id and the network of each worker that has run a test."""
    return {tuple(file.read_text().split()) for file in folder.glob("*.noted")}


@pytest.mark.parametrize("words", [[], ["--sandbox"]], ids=["plain", "sandbox"])
@pytest.mark.slow
def test_tests_that_wait_all_run_at_once_if_there_is_room(tmp_path, words):
    write_tests(tmp_path, f"await meet(cluster, '{{name}}', {TESTS - 1})")
    result = run(tmp_path, HAS_ROOM.format(True), *words)
    assert statuses(result) == ["passed"] * TESTS
    assert len(workers(tmp_path)) == TESTS
    if words and "network" not in result["missing_layers"]:
        assert len({network for _, network in workers(tmp_path)}) == TESTS


@pytest.mark.parametrize(
    ("has_room", "words", "expected"),
    [(False, [], 2), (True, ["-n", "3"], 3), (True, ["-x"], 2)],
    ids=["no room", "-n", "-x"],
)
@pytest.mark.slow
def test_otherwise_their_number_stays(tmp_path, has_room, words, expected):
    write_tests(tmp_path, f"await meet(cluster, '{{name}}', {expected - 1})")
    assert statuses(run(tmp_path, HAS_ROOM.format(has_room), *words)) == ["passed"] * TESTS
    assert len(workers(tmp_path)) == expected


@pytest.mark.slow
def test_no_extra_test_starts_while_a_test_runs_alone(tmp_path):
    write_tests(tmp_path, "await meet(cluster, '{name}', 1)")
    is_alone = "from labs.support.run_folders import RunLock; RunLock.is_exclusive = lambda self: True"
    assert statuses(run(tmp_path, HAS_ROOM.format(True) + is_alone)) == ["passed"] * TESTS
    assert len(workers(tmp_path)) == 2


@pytest.mark.parametrize("forks", [0, 1])
@pytest.mark.slow
def test_all_tests_run_although_workers_cannot_start(tmp_path, forks):
    write_tests(tmp_path, "await meet(cluster, '{name}', 0)")
    limit = f"""
import os
forks = [os.fork] * {forks}
def fork():
    if not forks:
        raise BlockingIOError("no more processes")
    return forks.pop()()
os.fork = fork
"""
    assert statuses(run(tmp_path, limit, "-n", "3")) == ["passed"] * TESTS
    assert len(workers(tmp_path)) == 1


@pytest.mark.slow
def test_more_workers_do_not_keep_more_files(tmp_path):
    body = f"await meet(cluster, '{{name}}', {TESTS - 1}); await cluster.sleep({{name}} / 10); "
    write_tests(tmp_path, body + "(cluster.folder / 'large').write_bytes(bytes(10**6))")
    limit = "from labs.processes.launcher import Launcher; Launcher.max_kept_bytes = 2.5 * 10**6"
    assert statuses(run(tmp_path, HAS_ROOM.format(True) + limit)) == ["passed"] * TESTS
    assert 2 <= len(list(tmp_path.glob("run/**/large"))) < TESTS  # two workers may take the last room at once


@pytest.mark.slow
def test_with_x_no_test_starts_after_a_failure(tmp_path):
    write_tests(tmp_path, "assert {name} != 1, 'wrong'")
    result = run(tmp_path, "", "-x", "-n", "1")
    assert (statuses(result), result["interrupted"]) == (["passed", "failed"], False)


@pytest.mark.parametrize(("may_add_workers", "expected"), [(True, TESTS), (False, 1)])
@pytest.mark.slow
def test_a_grading_job_adds_workers_unless_staff_have_chosen_their_number(tmp_path, may_add_workers, expected):
    write_tests(tmp_path, f"await meet(cluster, '{{name}}', {expected - 1})")
    with (tmp_path / "test_them.py").open("a") as file:  # the job's `lab test` imports this file before any test starts
        file.write("from labs.machine import spare_capacity\n")
        file.write("spare_capacity.IdleMeter.idle_cores = lambda self: 1000\n")
        file.write("spare_capacity.has_reserve = lambda processes: True\n")
    (tmp_path / "work/lab1_pbservice").mkdir(parents=True)
    (tmp_path / "work/lab1_pbservice/__init__.py").touch()
    (tmp_path / "work/lab1_pbservice/roles.py").write_text("ROLES = {}\n")
    ids = [f"{tmp_path}/test_them.py::test_{number}" for number in range(TESTS)]
    tests = [Attempt(each, "", "A", "viewservice", "lab1", "process", 1) for each in ids]
    job = GradingJob("x", tests, 1, None, 100.0, None, False, "all", 1.0, may_add_workers=may_add_workers)
    assert RunningJob(inherited_course(), job, tmp_path / "work", tmp_path / "run").wait().points == TESTS
    assert len(workers(tmp_path)) == expected
