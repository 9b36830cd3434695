"""Grading one submission: which results count if the submission is refused, or if its run is stopped or fails."""

import resource
import shutil
import signal
import time
from pathlib import Path
from typing import Any

import msgspec
import psutil
import pytest

from labs.course import inherited_course
from labs.grade.running.job import CRASHED_MESSAGE, TERMINATED_MESSAGE, GradingJob, RunningJob, read_results
from labs.processes import logs
from labs.processes.leftovers import FORK_SERVER_MODULES
from labs.scoring.results import ATTEMPTS_FILE, Attempt, Status
from labs.support import awake_clock, jsonlines
from tests.grade.classes import right, runs_of, until


def attempt(name: str, suite: str = "viewservice", lab: str = "lab1") -> Attempt:
    """Make the result of a graded test that has not run yet."""
    test = f"tests/graded/{lab}/test_{suite}.py::{name}"
    return Attempt(test=test, title=name, part="A", suite=suite, lab=lab, world="process", points=2)


def job(*tests: Attempt, **options: Any) -> GradingJob:
    """Make a job that runs these tests."""
    usual = {"workers": 1, "seconds": 1000.0, "limits": None, "repeat": None, "until_confident": False}
    return GradingJob(id="x", tests=list(tests), **{"policy": "all", "patience": 1.0, **usual, **options})


FIRST = attempt("test_first_primary")


def without_failure_detection(folder: Path) -> Path:
    """Make a submission whose view service never considers a server dead."""
    core = right(folder) / "lab1_pbservice" / "viewservice" / "core.py"
    text = core.read_text()
    assert "< DEAD_TICKS" in text, "the line that this mistake changes is gone"
    core.write_text(text.replace("< DEAD_TICKS", "< DEAD_TICKS * 10**9"))
    return folder


@pytest.mark.slow
def test_finished_tests_count_after_a_timeout(tmp_path: Path) -> None:
    waits = job(FIRST, attempt("test_backup_takes_over"), attempt("test_first_backup"), patience=1000.0)
    running = RunningJob(
        inherited_course(), waits, without_failure_detection(tmp_path / "alice"), tmp_path / "runs" / "1"
    )
    try:
        until(lambda: running.attempts, "the first test to be over")
        assert running.poll() is None
        waits.seconds = 0.5
        came = running.wait()
    finally:
        running.kill()
    assert (came.outcome, came.note) == ("timed out", "timed out after 0.5 s; 1 of 3 tests had run")
    assert [(test.ran, test.status, test.points) for test in came.tests] == [
        (True, "passed", 2),
        (False, "skipped", 0),
        (False, "skipped", 0),
    ]
    assert came.points == 2
    assert came.tests[1].message == came.note
    assert not runs_of(tmp_path)


@pytest.mark.slow
def test_a_pause_of_the_grader_uses_none_of_the_time(tmp_path, monkeypatch):
    running = RunningJob(inherited_course(), job(FIRST), right(tmp_path / "alice"), tmp_path / "runs" / "1")
    real = time.monotonic
    monkeypatch.setattr(time, "monotonic", lambda: real() + 5000)
    monkeypatch.setattr(awake_clock, "_last_reading", awake_clock._last_reading)  # to restore it afterwards
    came = running.wait()
    assert (came.outcome, came.points) == ("graded", 2)
    assert came.seconds < running.job.seconds


@pytest.mark.slow
def test_a_job_without_time_left_names_the_whole_limit(tmp_path):
    late = job(FIRST, seconds=40.0, spent=42.0)
    came = RunningJob(inherited_course(), late, right(tmp_path / "alice"), tmp_path / "runs" / "1").wait()
    assert (came.outcome, came.note) == ("timed out", "timed out after 40 s; 0 of 1 test had run")


@pytest.mark.slow
def test_the_servers_of_a_killed_job_end_even_if_their_fork_server_is_blocked(tmp_path: Path) -> None:
    waits = job(attempt("test_backup_takes_over"), patience=1000.0)
    running = RunningJob(
        inherited_course(), waits, without_failure_detection(tmp_path / "alice"), tmp_path / "runs" / "1"
    )
    assert running._process is not None
    harness = psutil.Process(running._process.pid)
    try:
        until(lambda: any(tmp_path.glob("runs/1/*/*/net/vs*/vs*")), "the view service to listen")
        (fork_server,) = (child for child in harness.children() if FORK_SERVER_MODULES & set(child.cmdline()))
        fork_server.suspend()
    finally:
        running.kill()
    try:
        assert fork_server.children()
        until(
            lambda: all(each.status() == psutil.STATUS_ZOMBIE for each in fork_server.children()), "the servers to end"
        )
    finally:
        fork_server.resume()


@pytest.mark.slow
def test_a_repeated_test_gives_no_points_until_all_its_runs_are_over(tmp_path: Path) -> None:
    running = RunningJob(
        inherited_course(), job(FIRST, repeat=1000), right(tmp_path / "alice"), tmp_path / "runs" / "1"
    )
    try:
        until(lambda: read_results(tmp_path / "runs" / "1"), "the first run to be over")
        running.stop()
        came = running.wait()
    finally:
        running.kill()
    assert (came.outcome, came.points) == ("timed out", 0)


def earlier_run(folder: Path, status: Status, *tests: Attempt) -> Path:
    """Make the folder of a run in which these tests have ended with this status."""
    folder.mkdir()
    failed = [1] if status == "failed" else []
    results = [msgspec.structs.replace(test, status=status, runs=1, failed_seeds=failed) for test in tests]
    jsonlines.write(folder / ATTEMPTS_FILE, results)
    return folder


@pytest.mark.slow
def test_the_first_result_of_earlier_runs_is_kept(tmp_path: Path) -> None:
    earlier = [earlier_run(tmp_path / "1", "failed", FIRST), earlier_run(tmp_path / "2", "passed", FIRST)]
    came = RunningJob(inherited_course(), job(FIRST), right(tmp_path / "alice"), tmp_path / "3", earlier).wait()
    assert (came.outcome, came.tests[0].status, came.tests[0].points) == ("graded", "failed", 0)
    assert not (tmp_path / "3").exists()


@pytest.mark.slow
def test_earlier_results_of_other_tests_are_ignored(tmp_path: Path) -> None:
    """If the grading was interrupted during the hidden tests, the job for the public tests finds their results."""
    earlier = [earlier_run(tmp_path / "1", "passed", FIRST, attempt("test_hidden"))]
    came = RunningJob(inherited_course(), job(FIRST), right(tmp_path / "alice"), tmp_path / "2", earlier).wait()
    assert (came.outcome, came.points) == ("graded", 2)


@pytest.mark.slow
def test_a_repeated_test_runs_again_if_only_some_of_its_runs_are_known(tmp_path: Path) -> None:
    earlier = [earlier_run(tmp_path / "1", "failed", FIRST)]
    came = RunningJob(
        inherited_course(), job(FIRST, repeat=2), right(tmp_path / "alice"), tmp_path / "2", earlier
    ).wait()
    assert (came.tests[0].runs, came.tests[0].status) == (2, "passed")


@pytest.mark.slow
def test_a_missing_lab_is_named(tmp_path: Path) -> None:
    paxos = attempt("test_basic", "paxos", "lab2")
    came = RunningJob(inherited_course(), job(FIRST, paxos), right(tmp_path / "alice"), tmp_path / "1").wait()
    assert (came.outcome, came.note) == ("graded", "lab2_kvpaxos is not in the submission")
    assert [(test.status, test.points, test.max_points) for test in came.tests] == [("passed", 2, 2), ("skipped", 0, 2)]


@pytest.mark.slow
def test_a_missing_optional_lab_is_no_failure_of_the_harness(tmp_path: Path) -> None:
    optional = attempt("test_basic_persistence", "durability", "durability")
    came = RunningJob(inherited_course(), job(optional), right(tmp_path / "alice"), tmp_path / "runs" / "1").wait()
    assert (came.outcome, came.note) == ("graded", "lab2_kvpaxos is not in the submission")


@pytest.mark.slow
def test_an_invalid_lab_toml_is_refused(tmp_path: Path) -> None:
    (tmp_path / "lab.toml").write_text("[lab1_pbservice]\ncommand = 7\n")
    came = RunningJob(inherited_course(), job(FIRST), tmp_path, tmp_path / "1").wait()
    assert came.outcome == "refused"
    assert came.note.startswith("lab.toml, [lab1_pbservice]: ")


@pytest.mark.slow
def test_a_run_whose_files_were_deleted_is_reported_as_broken(tmp_path: Path) -> None:
    running = RunningJob(inherited_course(), job(FIRST), right(tmp_path / "alice"), tmp_path / "runs" / "1")
    running.kill()
    shutil.rmtree(tmp_path / "runs")
    came = running.wait()
    assert came.outcome == "broken"
    assert "No such file" in came.note


def test_damaged_results_are_ignored(tmp_path: Path) -> None:
    for content in (b"no JSON\n", b"\xff\n", b"{}\n"):
        (tmp_path / ATTEMPTS_FILE).write_bytes(content)
        assert read_results(tmp_path) == []


@pytest.mark.slow
def test_a_run_that_is_killed_before_its_first_test_is_reported_as_broken(tmp_path: Path) -> None:
    running = RunningJob(inherited_course(), job(FIRST), right(tmp_path / "alice"), tmp_path / "1")
    running.kill()
    came = running.wait()
    assert came.outcome == "broken"
    assert came.note.startswith("lab test exited with status -9 after 0 of 1 test")
    assert not came.tests[0].ran
    assert came.tests[0].message == "it did not run"  # students see this, and the note may have hidden tests in it


@pytest.mark.slow
def test_a_test_during_which_the_harness_is_killed_has_no_verdict_and_the_others_go_on(tmp_path: Path) -> None:
    """If the test simply ran again, a server that uses up the machine's memory could get another try."""
    killed = msgspec.structs.replace(attempt("test_backup_takes_over"), policy="weighted")  # this policy counts runs
    waits = job(killed, FIRST, patience=1000.0, policy="weighted")
    running = RunningJob(inherited_course(), waits, without_failure_detection(tmp_path / "alice"), tmp_path / "1")
    try:
        until(lambda: any(tmp_path.glob("1/*/test_backup_takes_over/net/vs*/vs*")), "the view service to listen")
        log = next(tmp_path.glob("1/*/test_backup_takes_over/logs/vs*.log"))
        logs.append(log, "line\n" * logs.MAX_SAVED_LOG_BYTES)
        running.kill()
        came = running.wait()
    finally:
        running.kill()
    assert came.outcome == "graded"
    assert [(test.status, test.message) for test in came.tests] == [
        ("inconclusive", TERMINATED_MESSAGE),
        ("passed", ""),
    ]
    assert logs.size_of(log) < 2 * logs.MAX_SAVED_LOG_BYTES


@pytest.mark.slow
def test_a_test_is_not_reported_before_all_its_repeats_are_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Gradescope counts the results so far if it stops the autograder."""
    monkeypatch.setattr(RunningJob, "_start", lambda _: None)
    running = RunningJob(inherited_course(), job(FIRST, repeat=2), right(tmp_path / "alice"), tmp_path)
    for reported in (0, 2):
        jsonlines.append(tmp_path / ATTEMPTS_FILE, msgspec.structs.replace(FIRST, status="passed"))
        assert len(running.attempts) == reported


@pytest.mark.parametrize("repeat", [None, 2])
@pytest.mark.slow
def test_a_crash_of_the_harness_gives_no_test_another_try(tmp_path: Path, repeat: int | None) -> None:
    waits = job(attempt("test_backup_takes_over"), attempt("test_dead_backup_is_removed"), repeat=repeat, patience=1e3)
    alice = without_failure_detection(tmp_path / "alice")
    running = RunningJob(inherited_course(), waits, alice, tmp_path / "1")

    def crash(part: str) -> None:
        until(lambda: running.poll() or any(tmp_path.glob(f"{part}/*/*/net/vs*/vs*")), "the view service to listen")
        assert running._process is not None
        resource.prlimit(running._process.pid, resource.RLIMIT_CORE, (0, 0))
        running._process.send_signal(signal.SIGSEGV)

    try:
        crash("1")
        crash("1/after-crash-1")
        came = running.wait()
    finally:
        running.kill()
    assert (came.outcome, [(test.status, test.message) for test in came.tests]) == (
        "graded",
        [("error", CRASHED_MESSAGE)] * 2,
    )
    assert RunningJob(
        inherited_course(), waits, alice, tmp_path / "2", [tmp_path / "1"]
    ).poll()  # a later run has nothing left to do


@pytest.mark.slow
def test_a_crash_during_a_hidden_test_counts_too(tmp_path: Path) -> None:
    (tmp_path / "test_secret.py").write_text(
        "import os, resource\nfrom labs.cluster.grading import graded\nSUITE = 'viewservice'\n"
        "@graded(part='A', points=2, within=9)\nasync def test_crash(cluster):\n"
        "    'It crashes.'\n    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))\n    os.abort()"
    )
    hidden = msgspec.structs.replace(FIRST, test=f"{tmp_path}/test_secret.py::test_crash")
    came = RunningJob(inherited_course(), job(hidden), right(tmp_path / "alice"), tmp_path / "1").wait()
    assert (came.outcome, came.tests[0].message) == ("graded", CRASHED_MESSAGE)
