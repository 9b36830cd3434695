"""Failures have typed causes, and a submission gets only the reference solutions that `--reference` names."""

import json
import signal
from pathlib import Path

import pytest

from labs.course import inherited_course
from labs.course.submission import reference_labs
from labs.grade.running.job import GradingJob, RunningJob
from labs.runner.options import lab_names
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from labs.scoring.results import Attempt
from tests.commands import lab

TEST = """
from labs.cluster.grading import NO_START_PREFIX, NoStart, graded
SUITE = "{suite}"
@graded(part="A", points=1, within=20)
async def test_it(cluster):
    "It starts.\\n\\nCatches: a mistake."
    {body}
"""
START = 'await cluster.start("server", "a")'
SERVER = "async def server(host):\n    {}\nROLES = {{'server': server}}\n"
SERVES = SERVER.format("await host.serve({})")
WAYS = {"process": ["--no-trace"], "sandbox": ["--no-trace", "--sandbox"], "sim": ["--world", "sim", "--seed", 1]}


def prepare(folder, roles, body=START, suite="viewservice", package="lab1_pbservice"):
    (folder / "work" / package).mkdir(parents=True)
    (folder / "work" / package / "__init__.py").touch()
    (folder / "work" / package / "roles.py").write_text(roles)
    (folder / "test_it.py").write_text(TEST.format(suite=suite, body=body))


def run(folder, way, *words):
    done = lab("test", "test_it.py", "--submission", "work", "--out", "run", *WAYS[way], *words, folder=folder)
    if way == "sandbox" and done.returncode == 2:
        pytest.skip(done.stderr)
    return done


def result(folder, way, *words):
    run(folder, way, *words)
    return json.loads((folder / "run/result.json").read_text())["tests"][0]


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize(
    ("roles", "cause"),
    [
        ("def broken(:", "not loaded"),
        (SERVER.format("print('x cannot be imported:'); raise ImportError('could not be imported:\\n')"), "no start"),
    ],
    ids=["syntax", "log"],
)
@pytest.mark.slow
def test_only_a_failed_import_is_not_loaded(tmp_path, way, roles, cause):
    prepare(tmp_path, roles)
    found = result(tmp_path, way)
    assert (found["points"], found["cause"]) == (0, cause)


@pytest.mark.parametrize("way", ["process", "sandbox"])
@pytest.mark.slow
def test_an_import_that_ends_the_process_is_not_loaded(tmp_path, way):
    prepare(tmp_path, "import os\nos._exit(0)")
    assert result(tmp_path, way)["cause"] == "not loaded"


@pytest.mark.parametrize("way", ["process", "sim"])
@pytest.mark.parametrize(("error", "cause"), [("NoStart", "no start"), ("AssertionError", "")])
@pytest.mark.slow
def test_a_failure_of_a_fixture_is_known_by_its_type_and_has_no_hint(tmp_path, way, error, cause):
    prepare(tmp_path, SERVES, f"raise {error}(NO_START_PREFIX)")
    run(tmp_path, way)
    failure = json.loads((tmp_path / "run/attempts.jsonl").read_text())["failure"]
    assert (failure["cause"], failure["catches"]) == (cause, "" if cause else "a mistake.")


@pytest.mark.slow
def test_a_harness_without_memory_ends_like_a_crash(tmp_path):
    body = "import labs.runner.run_suites as suites; suites.jsonlines = Greedy()"
    prepare(tmp_path, SERVES, f"{body}\nclass Greedy:\n    def append(self, *_): raise MemoryError")
    assert run(tmp_path, "sandbox").returncode == -signal.SIGABRT


@pytest.mark.parametrize("reference", ["", "lab2", "lab3", "lab2,lab3"])
def test_exactly_the_named_labs_are_lent(tmp_path, reference):
    names = lab_names(reference)
    lent = reference_labs(inherited_course(), "transactions", [tmp_path], names)
    assert {each.name for each in lent} == {*names}
    plan = Sandbox([], Limits(), names).plan(inherited_course(), "transactions", [tmp_path], None)
    assert [Path(folder).name for folder in plan.solutions] == [each.package for each in lent]


@pytest.mark.parametrize("way", ["process", "sandbox"])
@pytest.mark.parametrize(("labs", "status"), [(["lab2"], "failed"), (["lab2", "lab3"], "passed")])
@pytest.mark.slow
def test_reference_can_be_repeated(tmp_path, way, labs, status):
    prepare(tmp_path, f"import lab2_kvpaxos, lab3_shardkv\n{SERVES}", suite="transactions", package="transactions")
    assert result(tmp_path, way, *(f"--reference={each}" for each in labs))["status"] == status


@pytest.mark.parametrize(("reference", "cause"), [(None, "not loaded"), ("lab2", "")])
@pytest.mark.slow
def test_grading_without_the_sandbox_lends_only_on_request(tmp_path, reference, cause):
    prepare(tmp_path, f"import lab2_kvpaxos.paxos\n{SERVES}", suite="shardmaster", package="lab3_shardkv")
    test = Attempt(f"{tmp_path}/test_it.py::test_it", "It starts", "A", "shardmaster", "lab3", "process", 1)
    job = GradingJob("x", [test], 1, None, 100.0, None, False, "all", 1.0, reference)
    came = RunningJob(inherited_course(), job, tmp_path / "work", tmp_path / "run").wait()
    assert (came.points, came.tests[0].cause) == (0 if cause else 1, cause)


@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.slow
def test_essential_tests_run_first_in_a_job(tmp_path, workers):
    prepare(tmp_path, SERVES)
    marks = {"a": "long=True", "b": "long=True", "c": "", "d": "essential=True", "e": "essential=True"}
    code = '@graded(part="A", points=1, within=9, {})\nasync def test_{}(cluster):\n    "A title."\n'
    with (tmp_path / "test_it.py").open("a") as file:
        file.writelines(code.format(mark, name) for name, mark in marks.items())
    ids = {name: f"{tmp_path}/test_it.py::test_{name}" for name in marks}
    tests = [Attempt(ids[name], "", "A", "viewservice", "lab1", "process", 1, essential=name in "de") for name in marks]
    job = GradingJob("x", tests, workers, None, 100.0, None, False, "all", 1.0)
    running = RunningJob(inherited_course(), job, tmp_path / "work", tmp_path / "run")
    assert running.wait().points == 5
    assert running.attempts[0].essential
