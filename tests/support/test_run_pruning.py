"""Test which files in `runs` are deleted, and which are kept."""

import fcntl
import os

import msgspec
import pytest

from labs.support import jsonlines, run_pruning
from labs.support.disk_space import Usage, usage_of
from labs.support.run_folders import Run
from labs.support.run_pruning import MARKER_FILE, MAX_KEPT_RUNS, MAX_USAGE, RecordedFolders, prune

MB = 10**6


def make_runs(folder, count):
    """Create run folders, and return them with the oldest first."""
    made = [folder / f"20260101-{number:06}-abcd" for number in range(count)]
    for run in made:
        fill(run / "result.json", 0)
        (run / MARKER_FILE).touch()
    return made


def fill(file, megabytes):
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("wb") as opened:
        opened.truncate(megabytes * MB)
    return file


def record(runs, *traces):
    """Save the folders of these traces as open failures, the most important first."""
    folders = [str(trace.parent.relative_to(runs)) for trace in traces]
    fill(runs / ".verdicts/a.json", 0).write_bytes(msgspec.json.encode(RecordedFolders(open_folders=folders)))


def existing(*paths):
    return [path for path in paths if path.exists()]


def test_the_newest_runs_are_kept(tmp_path):
    runs = make_runs(tmp_path, MAX_KEPT_RUNS + 3)
    (tmp_path / "latest").symlink_to(runs[-1].name)
    prune(tmp_path)
    assert existing(*runs) == runs[3:]


def test_a_huge_failure_does_not_displace_the_other_open_failures(tmp_path):
    old, new = make_runs(tmp_path, 2)
    traces = [fill(new / "paxos/test_a/trace.jsonl", 120), fill(old / "paxos/test_b/trace.jsonl", 10)]
    record(tmp_path, *traces)
    prune(tmp_path)
    assert existing(*traces) == traces


def test_old_runs_are_deleted_until_the_rest_fits_beside_the_builds(tmp_path):
    runs = make_runs(tmp_path, 5)
    for run in runs:
        fill(run / "paxos/test_a/trace.jsonl", 30)
    prune(tmp_path)
    assert existing(*runs) == runs[2:]
    fill(tmp_path / ".builds/1/server", 500)  # it counts only with its share
    prune(tmp_path)
    assert existing(*runs) == runs[3:]


def test_the_files_of_passed_tests_go_before_the_report_of_an_older_run(tmp_path):
    demo, old, new = make_runs(tmp_path, 3)
    report, failed = fill(demo / "report.html", 1), fill(old / "paxos/test_b/7/trace.jsonl", 10)
    passed = [fill(run / "paxos/test_a/history.jsonl", 60) for run in (old, new)]
    moved = f"/elsewhere/{failed.parent.relative_to(tmp_path)}"
    jsonlines.write(old / "attempts.jsonl", [{"failure": None}, {"failure": {"folder": moved}}])
    prune(tmp_path)
    assert existing(report, failed, *passed) == [report, failed, passed[1]]


def test_small_files_count_with_their_number(tmp_path, monkeypatch):
    monkeypatch.setattr(run_pruning, "MAX_USAGE", Usage(MAX_USAGE.bytes, files=10))
    runs = make_runs(tmp_path, 5)
    prune(tmp_path)
    assert existing(*runs) == runs[2:]


def test_a_small_file_counts_with_its_whole_block(tmp_path):
    (tmp_path / "log").write_text("x")
    assert usage_of(tmp_path / "log") == Usage((tmp_path / "log").stat().st_blocks * 512 or 1, 1)


def test_an_open_failure_outlives_newer_runs(tmp_path):
    runs = make_runs(tmp_path, MAX_KEPT_RUNS + 2)
    trace = fill(runs[0] / "paxos/test_a/7/trace.jsonl", 50)
    fill(runs[2] / "paxos/test_a/history.jsonl", 60)
    record(tmp_path, trace)
    prune(tmp_path)
    assert existing(trace, *runs) == [trace, runs[0], *runs[3:]]


@pytest.mark.parametrize("suite", ["paxos", ""])
def test_a_huge_run_loses_its_least_important_files(tmp_path, suite):
    (run,) = make_runs(tmp_path, 1)
    traces = [fill(run / suite / f"test_{number}/trace.jsonl", 40) for number in range(4)]
    stuck = [fill(trace.with_name("stuck.txt"), 0) for trace in traces]
    passed, report = fill(run / "kvpaxos/test_a/history.jsonl", 1), fill(run / "report.html", 1)
    record(tmp_path, *traces)
    prune(tmp_path)
    assert existing(*traces, passed, report) == traces[:2]
    assert existing(*stuck, run / "result.json") == [*stuck, run / "result.json"]
    prune(tmp_path)
    assert existing(*traces) == traces[:2], "the marker still had the old size"


def test_the_limit_holds_if_each_run_has_an_open_failure(tmp_path):
    runs = make_runs(tmp_path, 4)
    traces = [fill(run / "paxos/test_a/trace.jsonl", 1) for run in runs]
    for run in runs:
        fill(run / "attempts.jsonl", 40)
    record(tmp_path, *traces)
    prune(tmp_path)
    assert existing(traces[0], *runs) == [traces[0], runs[0], runs[-1]]
    assert usage_of(tmp_path).fits(MAX_USAGE)


def test_a_run_that_has_grown_is_measured_again(tmp_path):
    old, new = make_runs(tmp_path, 2)
    prune(tmp_path)
    os.utime(old / MARKER_FILE, (0, 0))
    fill(old / "report.html", 101)
    prune(tmp_path)
    assert existing(old, new) == [new]


def test_a_trace_that_is_recorded_later_counts(tmp_path):
    old, new = make_runs(tmp_path, 2)
    trace = fill(old / "paxos/test_a/1/trace.jsonl", 0)
    prune(tmp_path)
    run_pruning.forget_usage(fill(trace, 101))
    prune(tmp_path)
    assert existing(old, new) == [new]


def test_the_size_that_an_earlier_release_has_noted_is_replaced(tmp_path):
    old, new = make_runs(tmp_path, 2)
    fill(old / "report.html", 101)
    (old / MARKER_FILE).write_text("1234")
    prune(tmp_path)
    assert existing(old, new) == [new]


def test_the_latest_run_is_kept_after_the_clock_was_set_back(tmp_path):
    runs = make_runs(tmp_path, MAX_KEPT_RUNS + 2)
    (tmp_path / "latest").symlink_to(runs[0].name)
    prune(tmp_path)
    assert existing(*runs[:2]) == [runs[0]]


def test_a_run_in_progress_displaces_old_runs_and_is_kept_whole_until_it_has_ended(tmp_path):
    runs = make_runs(tmp_path, MAX_KEPT_RUNS + 2)
    history = fill(runs[0] / "paxos/test_a/history.jsonl", 200)
    with (runs[0] / MARKER_FILE).open("rb") as held:
        fcntl.flock(held, fcntl.LOCK_SH)
        prune(tmp_path)
        assert existing(history, *runs[1:]) == [history, runs[-1]]
        prune(tmp_path, finished=runs[0])
    assert existing(history, runs[0]) == [runs[0]]


def test_a_folder_that_the_user_chose_is_kept(tmp_path):
    chosen = tmp_path / "20250101-000000-abcd"  # looks like the name of an ordinary run
    Run("20250101-000000-abcd", chosen).make_folder()
    notes = fill(tmp_path / "notes/mine/large", 200)
    runs = make_runs(tmp_path, MAX_KEPT_RUNS + 1)
    for run in (runs[0], runs[-1]):
        (run / "link").symlink_to(tmp_path / "notes")
    fill(runs[-1] / "paxos/test_a/history.jsonl", 200)
    prune(tmp_path)
    assert existing(chosen, chosen / MARKER_FILE, notes, runs[0]) == [chosen, notes]


def test_a_new_run_deletes_the_oldest_one(tmp_path):
    runs = make_runs(tmp_path, MAX_KEPT_RUNS)
    run = Run("20270101-000000-abcd", tmp_path / "20270101-000000-abcd", prunable=True)
    for _ in range(2):  # every test of a run calls this
        run.make_folder()
    assert existing(*runs) == runs[1:]
    assert (tmp_path / "latest").resolve() == run.folder
