"""Test which run folders are deleted, and the lock that lets one test run alone."""

import fcntl
import time
from pathlib import Path
from threading import Thread

from labs.support.run_folders import MARKER_FILE, MAX_KEPT_RUNS, MAX_TOTAL_BYTES, Run, RunLock, prune

A_WHILE = 0.2
"""Seconds for which a test waits to see that nothing happens."""
SOON = 60.0


def make_runs(folder: Path, count: int) -> list[Path]:
    """Create run folders, and return them with the oldest first."""
    made = [folder / f"20260101-{number:06}-abcd" for number in range(count)]
    for run in made:
        (run / "pbservice").mkdir(parents=True)
        (run / MARKER_FILE).touch()
    return made


def wait_for_lock(turnstile: Path) -> None:
    """Wait until another thread has locked the turnstile, because its test has to run alone."""
    deadline = time.monotonic() + SOON
    while time.monotonic() < deadline:
        with turnstile.open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return
        time.sleep(0.001)
    raise AssertionError("no thread has locked the turnstile")


def test_runs_that_begin_at_the_same_time_have_different_ids() -> None:
    """At its end, a run kills all processes with its id."""
    assert len({Run.begin("out").id for _ in range(5000)}) == 5000


def test_the_newest_runs_are_kept(tmp_path: Path) -> None:
    runs = make_runs(tmp_path, MAX_KEPT_RUNS + 3)
    (tmp_path / "latest").symlink_to(runs[-1].name)
    prune(tmp_path)
    assert [run for run in runs if run.exists()] == runs[3:]
    assert (tmp_path / "latest" / MARKER_FILE).exists()


def test_old_runs_are_deleted_if_they_are_too_large_but_never_the_last_two(tmp_path: Path) -> None:
    runs = make_runs(tmp_path, 5)
    for size, kept in ((MAX_TOTAL_BYTES // 3, 3), (2 * MAX_TOTAL_BYTES, 2)):
        for run in filter(Path.exists, runs):
            (run / MARKER_FILE).write_text("")
            with (run / "trace.jsonl").open("wb") as file:
                file.truncate(size)
        prune(tmp_path)
        assert [run for run in runs if run.exists()] == runs[-kept:]


def test_a_run_in_progress_is_kept(tmp_path: Path) -> None:
    runs = make_runs(tmp_path, MAX_KEPT_RUNS + 2)
    with (runs[0] / MARKER_FILE).open("rb") as held:
        fcntl.flock(held, fcntl.LOCK_SH)
        prune(tmp_path)
    assert runs[0].exists()
    assert not runs[1].exists()


def test_a_folder_that_the_user_chose_is_kept(tmp_path: Path) -> None:
    chosen = tmp_path / "20250101-000000-abcd"  # looks like the name of an ordinary run
    Run("20250101-000000-abcd", chosen).make_folder()
    (tmp_path / "notes").mkdir()
    make_runs(tmp_path, MAX_KEPT_RUNS + 1)
    prune(tmp_path)
    assert chosen.exists()
    assert not (chosen / MARKER_FILE).exists()
    assert (tmp_path / "notes").exists()


def test_a_new_run_deletes_the_oldest_one(tmp_path: Path) -> None:
    runs = make_runs(tmp_path, MAX_KEPT_RUNS)
    run = Run("20270101-000000-abcd", tmp_path / "20270101-000000-abcd", prunable=True)
    for _ in range(2):  # every test of a run calls this
        run.make_folder()
    assert not runs[0].exists()
    assert runs[1].exists()
    assert (tmp_path / "latest").resolve() == run.folder


def test_tests_run_in_parallel_unless_one_must_run_alone(tmp_path: Path) -> None:
    turns, order = RunLock(tmp_path), []

    def take(name: str, alone: bool) -> None:
        with turns.hold(alone):
            order.append(name)

    with turns.hold(), turns.hold():
        order.append("both")
        one = Thread(target=take, args=("alone", True))
        one.start()
        wait_for_lock(tmp_path / ".gate")
        one.join(A_WHILE)
        assert order == ["both"], "it did not wait for the others, although it must run alone"
        late = Thread(target=take, args=("late", False))
        late.start()
        late.join(A_WHILE)
        assert order == ["both"], "it overtook the one that waits to run alone"
    one.join(SOON)
    late.join(SOON)
    assert order == ["both", "alone", "late"]


def test_no_other_test_runs_beside_one_that_runs_alone(tmp_path: Path) -> None:
    turns, order = RunLock(tmp_path), []

    def take() -> None:
        with turns.hold():
            order.append("other")

    with turns.hold(alone=True):
        other = Thread(target=take)
        other.start()
        other.join(A_WHILE)
        order.append("alone")
    other.join(SOON)
    assert order == ["alone", "other"]
