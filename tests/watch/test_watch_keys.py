"""Test the keys of `lab test --watch`: with made-up runs, and once as a real process in a real terminal."""

import math
import os
import pty
import py_compile
import re
import select
import shutil
import signal
import subprocess
import sys
import termios
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from unittest.mock import MagicMock

import psutil
import pytest

from labs.catalogue.order import in_learning_order
from labs.course import inherited_course
from labs.runner import open_failures
from labs.runner.options import TestOptions as Options
from labs.runner.selected_tests import select_for
from labs.scoring.results import ATTEMPTS_FILE, HINT_PREFIX, Attempt, Failure
from labs.support import jsonlines, run_folders
from labs.traces.findings import Finding, UnwrittenCode
from labs.watch import watch_children, watch_files, watch_hints, watch_mode
from labs.watch.watch_children import WatchedFailure
from labs.watch.watch_plan import WatchRun
from labs.watch.watch_scrolling import DOWN, END, HOME, PAGE_DOWN, PAGE_UP, UP
from labs.watch.watch_terminal import KeyDecoder, WatchTerminal, rows_of_keys
from tests.commands import LIMIT, ROOT
from tests.watch.watched_submission import core_of, write_mistake


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    return write_mistake(tmp_path)


# --- the input -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("reads", "keys"),
    [
        ([b"nq\r"], "nq\n"),
        ([b"\x1b[Cn\x1b[1;5D\x1bOq\x1b[15~\x1b[[A\x1b\x1b[Dp"], "np"),
        ([b"\x1b[A\x1bOA\x1b[B\x1bOB"], UP * 2 + DOWN * 2),
        ([b"\x1b[H\x1b[1~\x1bOF\x1b[4~"], HOME * 2 + END * 2),
        ([b"\x1b[5", b"~\x1b[6~"], PAGE_UP + PAGE_DOWN),
        ([b"\x1bqr"], "r"),
        ([b"\x1b", b"O", b"qr"], "r"),
        ([b"\x1b[1;", b"2dr"], "r"),
        ([b"\x1b", b"", b"q"], "q"),
    ],
)
def test_only_the_escape_sequences_that_scroll_are_keys(reads: list[bytes], keys: str) -> None:
    assert "".join(map(KeyDecoder().feed, reads)) == keys


# --- what the keys do ------------------------------------------------------------------------------------------------


class Session:
    """A watch whose runs are made up. Stage 2 fails, and a run takes two turns of the loop."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, submission: Path, page: str = "", **failure: object) -> None:
        self.runs: list[str] = []
        monkeypatch.setattr(watch_hints, "_official_page", lambda *_: page)
        self.terminal = MagicMock(WatchTerminal, has_keys=True, is_resized=False)
        monkeypatch.setattr(watch_mode, "TestProcess", self._start)
        monkeypatch.setattr(watch_mode, "failing_tests", lambda options: set())
        monkeypatch.setattr(watch_mode, "_forget_tests", lambda files: None)  # other tests hold the imported ones
        options = Options(("viewservice",), course=inherited_course(), submission=submission, world="sim")
        tests = in_learning_order(options.course, select_for(options))
        failing = next(test for test in tests if test.position.stage == 2)
        self.failure = WatchedFailure(submission.parent, failing, MagicMock(title="The title"))
        self.fail_with(**failure)
        self.failure.details.write_text("all details")
        self._watcher = watch_mode.Watcher(options, tests, self.terminal, submission.parent)

    def fail_with(self, **fields: object) -> None:
        self.failure.attempt.failure = Failure("wrong", 1, "", "", **{"debug": "lab debug", **fields})

    def _start(self, options: Options, run: WatchRun, scratch: Path) -> MagicMock:
        assert options.watched
        self.runs.append("".join(sorted({str(test.position.stage) for test in run.tests})))
        failed = {test.id for test in run.tests if test.position.stage == 2}
        process = MagicMock(is_shown=run.is_shown)
        process.is_over.side_effect = [False, True]
        process.failed_tests.return_value = failed
        process.failure.return_value = self.failure if failed else None
        process.screen.return_value = ""
        return process

    def play(self, *steps: str | Callable[[], object]) -> None:
        """Type a text or call a function in each turn of the loop. Then quit."""
        remaining = iter([*steps, "q"])

        def read_keys(seconds: float) -> str:
            step = next(remaining)
            if isinstance(step, str):
                return step
            step()
            return ""

        self.terminal.read_keys = read_keys
        self._watcher.loop()

    def footer(self) -> tuple[str, str]:
        note, keys = self.terminal.show_footer.call_args.args
        return note, listed(keys)


def listed(keys: dict[str, str]) -> str:
    (row,) = rows_of_keys(keys, 79)
    return row.plain


def test_only_the_keys_that_work_are_listed(monkeypatch: pytest.MonkeyPatch, mine: Path) -> None:
    session = Session(monkeypatch, mine, debug="")
    session.play("\nsdbh", "", "dbh")
    assert listed(session.terminal.pin_keys.call_args.args[0]) == "r rerun  n/p stage  q quit"
    assert session.footer()[1] == "Enter details  s diagram  r rerun  n/p stage  q quit"
    assert session.runs == ["123"]
    session.terminal.lent.assert_not_called()


def test_unwritten_code_has_nothing_to_look_into(monkeypatch, mine):
    session = Session(monkeypatch, mine, finding=Finding(unwritten=UnwrittenCode("the view service", "server.py")))
    session.play("", "")
    assert session.footer()[1] == "r rerun  n/p stage  q quit"


def test_after_a_syntax_error_the_keys_only_rerun_and_quit(monkeypatch, mine):
    session = Session(monkeypatch, mine, page=HINTS)
    session.play("", "", partial(core_of(mine).write_text, "def ("))
    assert session.footer() == ("Python cannot parse the code. Watching for changes.", "r rerun  q quit")


def test_the_advice_of_the_key_s_has_its_own_row_and_outlasts_other_notes(monkeypatch, mine):
    printed = "report  runs/1/report.html\nThere is no screen here. Open the report in a browser."
    monkeypatch.setattr(watch_mode, "DiagramProcess", lambda *_: MagicMock(result=lambda: printed))
    monkeypatch.setattr(watch_children, "page", MagicMock())
    session = Session(monkeypatch, mine, catches="a lost view.")
    session.play("", "", "s", "h")
    assert session.footer()[0] == f"{printed}\nThis failure has no other hint. h shows it again."


def test_a_chosen_stage_holds_until_it_is_undone(monkeypatch: pytest.MonkeyPatch, mine: Path) -> None:
    session = Session(monkeypatch, mine)
    footers = []
    save = partial(core_of(mine).write_text, "")
    session.play("", "", "nn", save, "pp", "", "", lambda: footers.append(session.footer()), "r", "b")
    assert session.runs == ["123", "4", "4", "2", "2", "123"]
    [(note, keys)] = footers
    assert note == "You chose lab1::stage2. Watching for changes."
    assert keys == "Enter details  s diagram  d debug  r rerun  n/p stage  b back  q quit"


HINTS = """
## Stage 2: Two
<details><summary>Hint 1</summary>first</details>
<details><summary>Hint 2</summary>second</details>
## Stage 3: Three
<details><summary>Hint 1</summary>third</details>
"""


def test_each_h_shows_one_more_hint_of_the_current_stage(monkeypatch: pytest.MonkeyPatch, mine: Path) -> None:
    paged: list[list[str]] = []
    monkeypatch.setattr(watch_children, "page", lambda text, _: paged.append(re.findall("first|second|third", text)))
    session = Session(monkeypatch, mine, page=HINTS)
    footers = []

    def look() -> None:
        footers.append(session.footer())

    session.play("h", "", "H", "h", look, "H", "r", "", "", "h", "h", look, "n", "", "", "h", look)
    assert paged == [["first"], ["first"], ["second", "first"], ["second", "first"], ["third"]]
    assert [note for note, _ in footers] == [
        "h shows the stage's hint 2 of 2, and H only the hints that you have seen.",
        "You have seen all hints of stage 2. h shows them again.",
        "You have seen all hints of stage 3. h shows them again.",
    ]
    assert "h hint" not in listed(session.terminal.pin_keys.call_args.args[0])


@pytest.fixture
def paged(monkeypatch):
    """The hints that each call of the pager has shown, from the top."""
    calls = []
    pattern = rf"first|second|(?<={HINT_PREFIX} )\w+"
    monkeypatch.setattr(watch_children, "page", lambda text, _: calls.append(" ".join(re.findall(pattern, text))))
    return calls


def test_the_hint_of_the_failure_comes_first_and_once(monkeypatch, mine, paged):
    session = Session(monkeypatch, mine, page=HINTS, catches="apples")
    rerun = "r", "", ""
    new_failure = partial(session.fail_with, catches="pears")
    session.play("", "", "h", *rerun, "h", new_failure, *rerun, "H", "h", "h", "h")
    assert paged == ["apples", "first apples", "first", "pears first", "second pears first", "second pears first"]


@pytest.mark.parametrize("is_generated", [False, True])
def test_a_test_without_a_stage_has_its_own_hint(monkeypatch, mine, paged, is_generated):
    session = Session(monkeypatch, mine, page=HINTS, catches="apples")
    test = session.failure.test
    if is_generated:
        test = replace(test, grade=replace(test.grade, player=MagicMock()))
    else:
        (test, *_) = select_for(Options(("counter",), course=inherited_course()))
    session.failure = session.failure._replace(test=test)
    session.play("", "", "h", "h")
    assert paged == ["apples", "apples"]


def test_keys_wrap_in_a_narrow_terminal():
    rows = rows_of_keys({"Enter": "details", "s": "diagram", "n/p": "stage", "q": "quit"}, 24)
    assert [row.plain for row in rows] == ["Enter details  s diagram", "n/p stage  q quit"]


def test_all_keys_fit_80_columns(monkeypatch: pytest.MonkeyPatch, mine: Path) -> None:
    session = Session(monkeypatch, mine, page=HINTS)
    session.play("", "", "np", "", "")
    keys = session.footer()[1]
    assert keys == "Enter details  s diagram  d debug  h hint  r rerun  n/p stage  b back  q quit"
    assert len(keys) < 80


def test_a_save_deletes_the_compiled_file(monkeypatch: pytest.MonkeyPatch, mine: Path) -> None:
    """Python would use it if the save has the same size and the same second as the previous one."""
    compiled = Path(py_compile.compile(str(core_of(mine))) or "")
    Session(monkeypatch, mine).play(partial(core_of(mine).write_text, ""))
    assert not compiled.exists()


def test_only_a_save_in_the_debugger_starts_a_run(monkeypatch: pytest.MonkeyPatch, mine: Path) -> None:
    monkeypatch.setattr(watch_files, "MIN_LISTING_INTERVAL", 0)
    monkeypatch.setattr(watch_files, "MAX_LISTING_SHARE", math.inf)
    written = iter([mine / "lab1_pbservice/state.json", core_of(mine)])
    monkeypatch.setattr(watch_children, "debug", lambda *_: next(written).write_text(""))
    session = Session(monkeypatch, mine)
    counts = []
    session.play("", "", "dq", lambda: counts.append(len(session.runs)), "d")
    assert [*counts, len(session.runs)] == [1, 2]


@pytest.mark.parametrize(("pager", "shown"), [("tr a-z A-Z", "RED\n"), ("no-such-pager", "\x1b[31mred\x1b[0m")])
def test_the_details_are_paged_or_else_printed(monkeypatch, capfd, tmp_path, pager, shown):
    (tmp_path / "tr").symlink_to(shutil.which("tr"))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("PAGER", pager)
    watch_children.page("\x1b[31mred\x1b[0m", tmp_path)
    assert capfd.readouterr().out == shown


def test_a_signal_that_comes_while_the_pager_starts_ends_the_pager(monkeypatch, tmp_path):
    started = []

    class InterruptedPopen(subprocess.Popen):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            started.append(self)
            raise KeyboardInterrupt

    monkeypatch.setenv("PAGER", "exec sleep 60")
    monkeypatch.setattr(subprocess, "Popen", InterruptedPopen)
    with pytest.raises(KeyboardInterrupt):
        watch_children.page("text", tmp_path)
    assert started[0].poll() is not None


def test_the_failure_is_that_of_the_own_run_and_not_of_the_latest(monkeypatch, tmp_path):
    monkeypatch.setattr(run_folders, "runs_folder", lambda: tmp_path)
    monkeypatch.setattr(subprocess, "Popen", start := MagicMock())
    options = Options(("counter",), course=inherited_course())
    test, *_ = select_for(options)
    process = watch_children.TestProcess(options, WatchRun([test]), tmp_path)
    (words,) = start.call_args.args
    own = tmp_path / words[words.index("--run-name") + 1]
    for folder in (own, tmp_path / "99999999-later"):
        folder.mkdir()
        attempt = Attempt(
            test.id, "", "A", "counter", "counter", "process", 1, "failed", failure=Failure("x", 1, "", "")
        )
        jsonlines.append(folder / ATTEMPTS_FILE, attempt)
    assert process.failure().folder == own


@pytest.mark.parametrize(
    ("status", "cause"), [("failed", "not loaded"), ("inconclusive", "not built"), ("inconclusive", "machine limit")]
)
def test_a_failed_build_is_no_failure_to_look_at(monkeypatch, tmp_path, status, cause):
    monkeypatch.setattr(subprocess, "Popen", MagicMock())
    options = Options(("counter",), course=inherited_course())
    test, *_ = select_for(options)
    process = watch_children.TestProcess(options, WatchRun([test], is_shown=False), tmp_path)
    failure = Failure("the build has failed", 1, "", "", cause=cause, finding=Finding(cause=cause))
    (tmp_path / "run").mkdir()
    attempt = Attempt(test.id, "", "A", "counter", "counter", "sim", 1, status, failure=failure)
    jsonlines.append(tmp_path / "run" / ATTEMPTS_FILE, attempt)
    assert process.failure() is None


def test_the_debugger_opens_the_own_failure_and_not_the_latest(monkeypatch, tmp_path):
    monkeypatch.setattr(open_failures, "runs_folder", lambda: tmp_path)
    monkeypatch.setattr(subprocess, "Popen", MagicMock())
    options = Options(("counter",), course=inherited_course(), world="sim")
    ours, theirs, *_ = select_for(options)
    attempt = MagicMock(world="sim", status="failed", failure=Failure("wrong", seed=7, replay="", folder=""))
    open_failures.Record(options).add_shown(theirs, attempt)
    watch_children.debug(options, WatchedFailure(tmp_path, ours, attempt))
    record = open_failures.latest()
    assert record
    assert record.shown == open_failures.ShownFailure(ours.id, "sim", "")


# --- in a terminal ---------------------------------------------------------------------------------------------------


class Shell:
    """A shell with job control in a pseudo-terminal. It neither edits lines nor restores the terminal's mode."""

    def __init__(self, pager: str) -> None:
        self._ours, self._theirs = pty.openpty()
        termios.tcsetwinsize(self._theirs, (24, 80))
        self._unread = ""
        self.process = subprocess.Popen(
            ["dash", "-i"],
            env=os.environ | {"TERM": "xterm", "NO_COLOR": "1", "PS1": "prompt> ", "PAGER": pager},
            preexec_fn=lambda: os.login_tty(self._theirs),
        )

    def type(self, text: str, until: str) -> str:
        """Type a text, and return the output up to a match of the pattern `until`."""
        os.write(self._ours, text.encode())
        while not (match := re.search(until, self._unread)):
            assert select.select([self._ours], [], [], LIMIT)[0], f"expected {until!r}, got {self._unread!r}"
            self._unread += os.read(self._ours, 65536).decode(errors="replace")
        read, self._unread = self._unread[: match.end()], self._unread[match.end() :]
        return read

    def mode(self) -> list[object]:
        return termios.tcgetattr(self._theirs)

    def processes(self) -> list[psutil.Process]:
        return psutil.Process(self.process.pid).children(recursive=True)

    def close(self) -> None:
        for process in self.processes():
            process.kill()
        self.process.kill()
        self.process.wait()
        os.close(self._ours)
        os.close(self._theirs)


@pytest.fixture
def shell() -> Iterator[Shell]:
    if not shutil.which("dash"):
        pytest.skip("other shells restore the terminal's mode themselves")
    opened = Shell(pager="cat; stty -echo -icrnl </dev/tty; echo paging; exec sleep 600")
    yield opened
    opened.close()


@pytest.mark.slow
def test_the_terminal_is_restored_whenever_the_watch_leaves_it(shell: Shell, mine: Path) -> None:
    keys = "q(\x1b\\[0m)? quit"
    usual = shell.mode()
    test = f"{sys.executable} -m labs test viewservice -k waits_for_ack --world sim --seed 1 -n1 --submission {mine}"
    shell.type(f"cd {ROOT}; {test} --watch &\n", until="Ctrl-C ends it")
    assert shell.mode() == usual
    shell.type("fg\n", until=keys)
    watching = shell.mode()
    assert watching != usual
    shell.type("r", until=f"(?s)Watching for changes.*details.*{keys}")

    shell.type("\x1a", until="Stopped")
    assert shell.mode() == usual
    shell.type("fg\n", until=keys)

    assert "Viewserver waits for primary" in shell.type("\n", until="paging")
    shell.type("\x03", until=keys)
    assert shell.mode() == watching
    shell.type("d", until="`help` lists the commands")
    shell.type("quit\n", until=keys)

    shell.type("\n", until="paging")
    watch, *pager = shell.processes()
    watch.send_signal(signal.SIGHUP)
    shell.type("", until="(?s)no longer watching.*prompt> ")
    shell.type("echo status $?\n", until="status 130")
    assert shell.mode() == usual
    assert not [process for process in pager if process.is_running() and process.status() != psutil.STATUS_ZOMBIE]

    shell.type(f"{test} --watch; echo status $?\n", until=keys)
    assert "\x1b[r" in shell.type("q", until="status 0")  # all rows scroll again
    assert shell.mode() == usual
