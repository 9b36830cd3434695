"""Test `lab test --watch`, partly as a real process that watches real files."""

import os
import queue
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Final, Self
from uuid import uuid4

import msgspec
import psutil
import pytest

from labs.course import inherited_course
from labs.runner import options, watching
from labs.runner.watching import WatchPlan, syntax_errors, watched
from labs.scoring.results import Attempt, assume
from tests.commands import LIMIT, ROOT
from tests.marked import MARK, marked

WAITS: Final = "\n        if not self.acknowledged:\n            return\n"


# --- the plan --------------------------------------------------------------------------------------------------------


def test_failed_tests_run_first_and_then_the_others() -> None:
    plan = WatchPlan(dict.fromkeys("abcd", Attempt("test", "Title", "A", "paxos", "lab2", "sim", 5)))
    assert plan.next() == list("abcd")
    plan.note({"a": True, "b": False, "c": True, "d": False})
    assert plan.next() == []
    plan.change()
    assert plan.next() == ["b", "d"]
    assert plan.total() == "10 of 20 points"
    plan.note({"b": True, "d": True})
    assert plan.next() == ["a", "c"]
    assert plan.total() == "20 of 20 points", "tests that passed before the change count, too"
    plan.note({"a": True, "c": True})
    assert (plan.next(), plan.verdict()) == ([], "all 4 passed")


def test_the_watch_begins_with_the_tests_that_failed_last_for_this_submission(tmp_path, monkeypatch) -> None:
    blanks = {name: Attempt(name, "Title", "A", "paxos", "lab2", "sim", 5) for name in "abcd"}
    for number, (submission, passed, failed) in enumerate([("mine", "", "abc"), ("mine", "a", ""), ("other", "", "d")]):
        tests = [assume(blanks[name], "passed" if name in passed else "failed") for name in passed + failed]
        (tmp_path / str(number)).mkdir()
        result = {"version": 1, "lab": "lab2", "submission": submission, "world": "sim", "points": 0, "max_points": 0}
        (tmp_path / f"{number}/result.json").write_bytes(msgspec.json.encode(result | {"tests": tests}))
    monkeypatch.setattr(watching, "runs_folder", lambda: tmp_path)
    plan = WatchPlan(blanks)
    plan.begin_with(watching.failed_last(options.TestOptions(course=inherited_course(), submission=Path("mine"))))
    assert plan.next() == ["b", "c"]


def test_the_others_only_run_when_the_failed_tests_pass() -> None:
    plan = WatchPlan(dict.fromkeys("abc", Attempt("test", "Title", "A", "paxos", "lab2", "sim", 5)))
    plan.note({"a": False, "b": False, "c": True})
    plan.change()
    plan.note({"a": True, "b": False})
    assert (plan.next(), plan.verdict()) == ([], "2 of 3 tests have run")
    plan.change()
    assert plan.next() == ["b"]


def test_the_results_of_an_interrupted_run_count() -> None:
    plan = WatchPlan(dict.fromkeys("abc", Attempt("test", "Title", "A", "paxos", "lab2", "sim", 5)))
    plan.note({"a": False})
    plan.change()
    assert plan.next() == ["a"]
    plan.note({"a": True})
    assert plan.next() == ["b", "c"]


def test_after_a_run_without_results_nothing_runs_until_the_next_change() -> None:
    plan = WatchPlan(dict.fromkeys("ab", Attempt("test", "Title", "A", "paxos", "lab2", "sim", 5)))
    plan.give_up()
    assert plan.next() == []
    plan.change()
    assert plan.next() == ["a", "b"]


# --- what is watched -------------------------------------------------------------------------------------------------


def test_the_tested_packages_are_watched(tmp_path: Path) -> None:
    (tmp_path / "lab3_shardkv").mkdir()
    assert watched(inherited_course(), None, ["lab1_pbservice"]) == [ROOT / "lab1_pbservice"]
    both = ["lab3_shardkv", "lab2_kvpaxos"]
    assert watched(inherited_course(), tmp_path, both) == [tmp_path / "lab3_shardkv", ROOT / "lab2_kvpaxos"], (
        "lab 3 uses the Paxos of the reference solution"
    )
    (tmp_path / "lab2_kvpaxos").mkdir()
    assert watched(inherited_course(), tmp_path, both) == [tmp_path / "lab3_shardkv", tmp_path / "lab2_kvpaxos"]
    (tmp_path / "lab.toml").write_text('[lab1_pbservice]\ncommand = ["sh"]\n')
    assert watched(inherited_course(), tmp_path, ["lab1_pbservice"]) == [tmp_path]


def test_syntax_errors_are_found_without_executing_the_code(tmp_path: Path) -> None:
    (tmp_path / "good.py").write_text("raise SystemExit('this must never run')\n")
    (tmp_path / "bad.py").write_text("def f():\n    if x\n        pass\n")
    (tmp_path / "worse.py").write_bytes(b"\0")
    bad, worse = syntax_errors([tmp_path])
    assert "bad.py, line 2: expected ':'\n        if x\n            ^" in bad
    assert "worse.py" in worse


def test_the_caret_of_a_syntax_error_allows_for_tabs(tmp_path: Path) -> None:
    (tmp_path / "tabs.py").write_text("def f():\n\treturn 1 ? 2\n")
    (error,) = syntax_errors([tmp_path])
    _, line, caret = error.splitlines()
    assert line[caret.index("^")] == "?"


# --- the command -----------------------------------------------------------------------------------------------------


class Watching:
    """A running `lab test --watch`, its output, and all processes that it starts."""

    def __init__(self, *words: object) -> None:
        self._mark = uuid4().hex
        self.process = subprocess.Popen(
            [sys.executable, "-u", "-m", "labs", "test", *map(str, words), "--watch"],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=os.environ | {MARK: self._mark, "NO_COLOR": "1"},
            start_new_session=True,
        )
        self._lines: queue.Queue[str] = queue.Queue()
        self.said: list[str] = []
        self._listener = threading.Thread(target=self._listen, daemon=True)
        self._listener.start()

    def _listen(self) -> None:
        assert self.process.stdout
        with self.process.stdout as lines:
            for line in lines:
                self._lines.put(line)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        self._listener.join(LIMIT)

    def until(self, text: str) -> list[str]:
        """Read the output up to a line with this text. Return the lines that were read."""
        read: list[str] = []
        while not read or text not in read[-1]:
            try:
                read.append(self._lines.get(timeout=LIMIT))
            except queue.Empty:
                raise AssertionError(f"expected {text!r}, got {''.join(self.said + read)}") from None
        self.said += read
        return read

    def others(self) -> list[psutil.Process]:
        """Return all processes that the command has started, but not the command itself."""
        return [process for process in marked(self._mark) if process.pid != self.process.pid]

    def wait_for_servers(self) -> None:
        """Wait until a run has started a keeper and servers."""
        deadline = time.monotonic() + LIMIT
        while len(self.others()) < 4:
            assert time.monotonic() < deadline, f"expected servers, got {self.said}"
            time.sleep(0.05)

    def end(self, number: signal.Signals = signal.SIGINT) -> None:
        """Interrupt the command, and check that no process is left."""
        self.process.send_signal(number)
        self.until("no longer watching")
        assert self.process.wait(LIMIT) == 130
        assert not self.others()


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    """A submission of lab 1 whose view service does not wait for the primary's acknowledgement."""
    shutil.copytree(ROOT / "lab1_pbservice", tmp_path / "mine" / "lab1_pbservice")
    core = core_of(tmp_path / "mine")
    text = core.read_text()
    assert text.count(WAITS) == 1
    core.write_text(text.replace(WAITS, "\n"))
    return tmp_path / "mine"


def core_of(submission: Path) -> Path:
    return submission / "lab1_pbservice" / "viewservice" / "core.py"


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.slow
def test_watching_while_a_mistake_is_corrected_and_a_syntax_error_is_made(mine: Path, world: str) -> None:
    right = (ROOT / "lab1_pbservice/viewservice/core.py").read_text()
    wrong = core_of(mine).read_text()
    selection = ["viewservice", "-k", "first_primary or waits_for_ack", "--world", world, "-n0", "--submission", mine]
    with Watching(*selection) as watching:
        watching.until("2 of 2 tests")
        watching.until("1 of 2 did not pass; watching")
        core_of(mine).write_text(right)
        watching.until("core.py has changed; first what failed last: 1 of 2 tests")
        watching.until("the rest: 1 of 2 tests")
        read = watching.until("all 2 passed; watching")
        assert any("First primary" in line for line in read)
        assert not any("waits for primary to ack" in line for line in read), (
            "this test has just passed, so it need not run again"
        )

        core_of(mine).write_text(wrong.replace("class ", "clas ", 1))
        read = watching.until("Python cannot parse the code, so no tests were run")
        assert any("core.py, line" in line for line in read)
        core_of(mine).write_text(wrong)
        watching.until("core.py has changed; 2 of 2 tests")
        watching.until("1 of 2 did not pass; watching")
        watching.end()


@pytest.mark.slow
def test_a_change_interrupts_the_run_and_starts_another(mine: Path) -> None:
    with Watching("pbservice", "-k", "repeated", "-n2", "--submission", mine) as watching:
        watching.wait_for_servers()
        before = {process.pid for process in watching.others()}
        core_of(mine).write_text((ROOT / "lab1_pbservice/viewservice/core.py").read_text())
        read = watching.until("core.py has changed")
        assert any("interrupted: " in line for line in read)
        assert not any("left behind" in line for line in read)
        assert not before & {process.pid for process in watching.others()}
        watching.wait_for_servers()
        watching.end()


@pytest.mark.slow
def test_a_watch_is_ended_by_sigterm_too(mine: Path) -> None:
    with Watching("viewservice", "-k", "first_primary", "-n0", "--submission", mine) as watching:
        watching.until("all 1 passed; watching")
        watching.end(signal.SIGTERM)


@pytest.mark.slow
def test_nothing_is_left_of_a_watch_that_is_killed(mine: Path) -> None:
    with Watching("pbservice", "-k", "repeated", "-n0", "--submission", mine) as watching:
        watching.wait_for_servers()
        watching.process.kill()
        deadline = time.monotonic() + LIMIT
        while others := watching.others():
            assert time.monotonic() < deadline, others
            time.sleep(0.05)
