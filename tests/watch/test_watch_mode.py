"""Test `lab test --watch`, partly as a real process that watches real files."""

import os
import queue
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, Self
from uuid import uuid4

import psutil
import pytest

from labs.catalogue.order import in_learning_order
from labs.catalogue.selection import select
from labs.course import inherited_course
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions as Options
from labs.watch import watch_children
from labs.watch.watch_files import WatchedFiles, syntax_errors
from labs.watch.watch_plan import Stage, WatchRun, neighbour, plan
from tests.commands import LIMIT, ROOT
from tests.marked import MARK, marked
from tests.watch.watched_submission import core_of, write_mistake

OWN_HEAD: Final = "from labs.testing import graded\nSUITE = 'viewservice'\n"
OWN_TEST: Final = "@graded(part='A', points=1, within=10.0)\nasync def test_{0}(cluster):\n    'The {0} test.'\n"


# --- the plan --------------------------------------------------------------------------------------------------------


def runs(failed_before, failing_now):
    """Run a plan for lab 1, in which these stages fail. Return the stages of each run, hidden ones in brackets."""
    tests = in_learning_order(inherited_course(), select(inherited_course(), ["lab1"]))
    planned = plan(tests, {test.id for test in tests if test.position.stage in failed_before})
    played, failed = [], None
    with suppress(StopIteration):
        while run := planned.send(failed):
            stages = "all" if run.tests == tests else "".join(sorted({str(test.position.stage) for test in run.tests}))
            played.append(stages if run.is_shown else f"({stages})")
            failed = {test.id for test in run.tests if test.position.stage in failing_now}
    return " ".join(played)


@pytest.mark.parametrize(
    ("before", "now", "expected"),
    [
        ([], [4], "all"),
        ([1, 2], [1, 2], "1"),
        ([4, 5], [4, 5], "4 (123)"),
        ([4, 5], [5], "4 all"),
        ([4, 5], [2, 3, 4], "4 (123) 2 (1)"),
    ],
)
def test_the_current_stage_runs_first_and_the_earliest_failure_is_shown_last(before, now, expected):
    assert runs(before, now) == expected


def test_without_stages_the_failed_tests_run_first():
    tests = select(inherited_course(), ["counter"])
    assert next(plan(tests, {tests[1].id, tests[3].id})).tests == [tests[1], tests[3]]


def test_the_stages_form_a_ring():
    stages = [Stage("lab1", 1), Stage("lab1", 3), Stage("lab2", 1)]
    assert [neighbour(stages, stage, 1) for stage in stages] == [*stages[1:], stages[0]]
    assert [neighbour(stages, stage, -1) for stage in stages] == [stages[2], *stages[:2]]
    assert neighbour(stages, Stage("counter", 0), 1) == stages[0]


# --- what is watched -------------------------------------------------------------------------------------------------


def watched(submission: Path | None, target: str) -> WatchedFiles:
    options = Options((target,), course=inherited_course(), submission=submission)
    return WatchedFiles(options, select(options.course, [target]))


def changed_by(files: WatchedFiles, file: Path, text: str, is_running: bool = False) -> list[str]:
    """Save a file as many editors do, by replacing it. Return the names of the files that count as changed."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.with_name(".draft").write_text(text)
    file.with_name(".draft").replace(file)
    return [each.name for each in files.changes(is_running, lists_now=True)]


def test_the_reference_solution_is_watched_if_the_tests_use_it(tmp_path: Path) -> None:
    assert ROOT / "lab1_pbservice/roles.py" in watched(None, "viewservice").files
    assert ROOT / "lab2_kvpaxos/roles.py" in watched(tmp_path, "shardmaster").files


def test_sources_start_a_run_and_the_output_of_a_run_does_not(mine: Path) -> None:
    files = watched(mine, "viewservice")

    def save(name: str, text: str, is_running: bool = False) -> list[str]:
        return changed_by(files, mine / name, text, is_running)

    assert save("timing.py", "TICK = 1") == []
    assert save("lab1_pbservice/new.py", "import timing") == ["new.py", "timing.py"]
    assert save("timing.py", "TICK = 20", is_running=True) == ["timing.py"]
    assert save("lab1_pbservice/peers.json", "[]") == ["peers.json"]
    assert save("lab1_pbservice/trace.txt", "ping", is_running=True) == []
    for name in ("server.log", "README.md", "#new.py#", ".new.py.swp", "new.py~", "new.py.orig", "__pycache__/new.pyc"):
        assert save(f"lab1_pbservice/{name}", "text") == []
    for name in ("new.py.tmp.4242.17", "new.py.save", "new.py.swp", "new.py___jb_old___", "4913"):
        assert save(f"lab1_pbservice/{name}", "text") == []
    (mine / "timing.py").unlink()
    assert files.changes(is_running=False) == [mine / "timing.py"]


def test_data_that_no_run_writes_can_be_saved_during_a_run(mine: Path) -> None:
    files = watched(mine, "viewservice")
    peers, state = mine / "lab1_pbservice/peers.json", mine / "lab1_pbservice/state.json"
    assert changed_by(files, peers, "[]") == ["peers.json"]
    assert changed_by(files, state, "[]", is_running=True) == []
    files.runs_have_finished()
    assert changed_by(files, state, "[1]", is_running=True) == []
    assert changed_by(files, peers, "[1]", is_running=True) == ["peers.json"]
    assert changed_by(files, peers, "[1, 2]", is_running=True) == []  # if it was a server, the runs must not go on


def test_a_folder_inside_runs_is_watched_also_after_it_was_replaced(mine: Path) -> None:
    demo = shutil.copytree(mine, mine.parent / "runs/demo")
    files = watched(demo, "viewservice")
    shutil.rmtree(demo)
    assert files.changes(is_running=False)
    shutil.copytree(mine, demo)
    assert files.changes(is_running=False, lists_now=True)
    assert changed_by(files, core_of(demo), "") == ["core.py"]
    assert changed_by(files, demo / "lab.toml", "") == ["lab.toml"]


def test_a_new_file_is_found_by_polling_alone(mine: Path) -> None:
    files = watched(mine, "viewservice")
    (mine / "lab1_pbservice/new.py").touch()
    deadline = time.monotonic() + LIMIT
    while not files.changes(is_running=False):
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_helpers_and_new_tests_in_a_selected_folder_are_watched(mine: Path) -> None:
    folder = mine / "tests"
    folder.mkdir()
    (folder / "watched_steps.py").touch()
    (folder / "test_own.py").write_text("import watched_steps\n" + OWN_HEAD + OWN_TEST.format("first"))
    files = watched(mine, str(folder))
    assert changed_by(files, folder / "watched_steps.py", "import deeper") == ["watched_steps.py"]
    assert changed_by(files, folder / "deeper.py", "def (") == ["deeper.py"]
    assert changed_by(files, folder / "deeper.py", "") == ["deeper.py"]
    assert changed_by(files, folder / "unused.py", "") == []
    assert changed_by(files, folder / "more/test_new.py", "def test_unit(): pass") == []
    assert changed_by(files, folder / "more/test_new.py", OWN_HEAD) == ["test_new.py"]


def test_the_other_files_of_a_suite_are_not_watched() -> None:
    names = {file.name for file in watched(None, "pbservice::test_single_primary").test_files}
    assert "pbservice_helpers.py" in names
    assert [name for name in names if name.startswith("test_")] == ["test_pbservice.py"]


def test_syntax_errors_are_found_without_executing_the_code(tmp_path: Path) -> None:
    (tmp_path / "good.py").write_text("raise SystemExit('this must never run')\n")
    (tmp_path / "bad.py").write_text("def f():\n    if x\n        pass\n")
    (tmp_path / "worse.py").write_bytes(b"\0")
    bad, worse = syntax_errors(tmp_path.iterdir())
    assert "bad.py, line 2: expected ':'\n        if x\n            ^" in bad
    assert "worse.py" in worse


def test_the_caret_of_a_syntax_error_allows_for_tabs(tmp_path: Path) -> None:
    (tmp_path / "tabs.py").write_text("def f():\n\treturn 1 ? 2\n")
    (error,) = syntax_errors(tmp_path.iterdir())
    _, line, caret = error.splitlines()
    assert line[caret.index("^")] == "?"


# --- the command -----------------------------------------------------------------------------------------------------


class Watching:
    """A running `lab test --watch`, its output, and all processes that it starts."""

    def __init__(self, *words: object) -> None:
        self._mark = uuid4().hex
        self.process = subprocess.Popen(
            [sys.executable, "-u", "-m", "labs", "test", *map(str, words), "--watch"],
            stdin=subprocess.DEVNULL,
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
        """Wait until a run has started a fork server and servers."""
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
    return write_mistake(tmp_path)


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.slow
def test_watching_while_a_mistake_is_corrected_and_a_syntax_error_is_made(mine: Path, world: str) -> None:
    right = (ROOT / "lab1_pbservice/viewservice/core.py").read_text()
    wrong = core_of(mine).read_text()
    selection = ["viewservice", "-k", "first_primary or waits_for_ack", "--world", world, "-n0", "--submission", mine]
    with Watching(*selection) as watching:
        watching.until('in the test "Viewserver waits for primary to ack view"')
        watching.until("Watching for changes")
        core_of(mine).write_text(wrong + "\n")
        read = watching.until("The earlier tests still pass. Watching for changes")
        assert not any("First primary" in line for line in read)
        record = Record(Options(course=inherited_course(), submission=mine))
        (earlier,) = select(inherited_course(), ["viewservice::test_first_primary"])
        assert record.verdict(earlier, world).passes(record.code(earlier))
        core_of(mine).write_text(right)
        watching.until("(1 fixed)")
        watching.until("2 passed in")
        watching.until("Watching for changes")

        core_of(mine).write_text(wrong.replace("class ", "clas ", 1))
        read = watching.until("Python cannot parse the code")
        assert any("core.py, line" in line for line in read)
        core_of(mine).write_text(wrong)
        watching.until("(1 newly failing)")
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
def test_a_test_that_is_added_to_a_watched_file_runs(mine: Path) -> None:
    head, test = OWN_HEAD, OWN_TEST
    file, helper = mine / "test_own.py", mine / "own_steps.py"
    helper.touch()
    file.write_text("import own_steps\n" + head + test.format("first"))
    with Watching(file, "--world", "sim", "--seed", 1, "-n0", "--submission", mine) as watching:
        watching.until("Watching for changes")
        file.write_text("from own_steps import LIMIT\n" + head + test.format("first") + test.format("second"))
        watching.until("No test could run.")
        helper.write_text("LIMIT = 1")
        watching.until("2 passed")
        watching.end()


@pytest.mark.slow
def test_a_watch_is_ended_by_sigterm_too(mine: Path) -> None:
    with Watching("viewservice", "-k", "first_primary", "-n0", "--submission", mine) as watching:
        watching.until("Watching for changes")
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


@pytest.mark.slow
def test_the_tests_that_a_save_has_fixed_are_counted_over_all_its_runs(mine: Path) -> None:
    """A save starts a run of the current stage. If that passes, a run of all tests follows."""
    roles = mine / "lab1_pbservice/roles.py"
    right = roles.read_text()
    roles.write_text(right + 'ROLES["viewserver"] = lambda host: 1 / 0\n')
    keyword = "first_primary or first_backup or backup_takes_over or waits_for_ack"
    with Watching("viewservice", "-k", keyword, "--world", "sim", "--seed", 1, "--submission", mine) as watching:
        watching.until("4 failed")
        watching.until("Watching for changes")
        roles.write_text(right)
        read = "".join(watching.until("Watching for changes"))
        assert "3 passed, 1 failed" in read
        assert re.findall(r"\((\d+) fixed", read)[-1] == "3"
        watching.end()


@pytest.mark.slow
def test_the_failure_of_a_test_below_brackets_is_known(mine: Path) -> None:
    file = mine / "cs[491]/test_own.py"
    file.parent.mkdir()
    file.write_text(OWN_HEAD + OWN_TEST.format("first") + "    assert not cluster\n")
    options = Options((str(file),), course=inherited_course(), submission=mine, world="both", seed=1, workers=0)
    (test,) = select(options.course, options.targets)
    child = watch_children.TestProcess(options, WatchRun([test], is_shown=False), mine)
    deadline = time.monotonic() + LIMIT
    while not child.is_over():
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert child.failed_tests() == {test.id}
