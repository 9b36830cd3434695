"""Test how `lab test --watch` shows a failure that is longer than the terminal."""

import shlex
import shutil
import sys
from tempfile import TemporaryDirectory

import pytest

from labs.scoring.results import HINT_PREFIX
from labs.screen.last_screen import SCREEN_FILE
from labs.support.paths import runs_folder
from labs.watch.watch_scrolling import DOWN, END, HOME, PAGE_DOWN, PAGE_UP, UP, ScrolledText, Window
from tests.commands import ROOT
from tests.terminal import Tmux
from tests.watch.watched_submission import core_of, write_mistake

LETTERS = "".join(f"{letter}\n" for letter in "abcdefghij")
WINDOW = Window(width=10, height=4)


@pytest.mark.parametrize(
    ("keys", "visible"),
    [
        ([DOWN], "bcde"),
        ([DOWN, DOWN, UP], "bcde"),
        ([PAGE_DOWN], "defg"),
        ([END, DOWN, PAGE_DOWN], "ghij"),
        ([END, PAGE_UP], "defg"),
        ([END, HOME], "abcd"),
    ],
)
def test_the_keys_move_the_window(keys, visible):
    text = ScrolledText(LETTERS)
    for key in keys:
        text.scroll(key, WINDOW)
    assert text.visible(WINDOW).plain.split("\n") == list(visible)


def test_the_earlier_output_is_above_the_first_row_unless_other_output_has_followed():
    text = ScrolledText(LETTERS)
    text.scroll(DOWN, WINDOW)
    text.scroll(PAGE_UP, WINDOW)
    assert text.top is None
    text.lose_place()
    text.scroll(UP, WINDOW)
    assert text.top == 0


def test_a_long_line_is_printed_whole_and_once():
    text = ScrolledText(f"a\n\n\x1b[1m{'x' * 25}\x1b[0m\nb\n")
    assert [line.plain for line in text.take_beginning(WINDOW)] == ["a", ""]
    assert text.position(WINDOW).startswith("4 more rows below.")
    assert [line.plain for line in text.take_rest()] == ["x" * 25, "b"]
    assert text.take_rest() == []


@pytest.mark.parametrize("line", ["word " * 9, "字" * 21])
def test_a_line_that_is_longer_than_the_window_can_be_scrolled_and_gets_no_line_breaks(line):
    text = ScrolledText(line)
    first = text.visible(WINDOW).plain
    text.scroll(END, WINDOW)
    assert text.height(WINDOW.width) == 5
    assert line.startswith(first)
    assert line.endswith(text.visible(WINDOW).plain)
    assert text.position(WINDOW).startswith("This is the end.")


# --- in a terminal ---------------------------------------------------------------------------------------------------

KEYS = r"q quit\Z"
PROMPT = r"prompt>\Z"
AT_THE_END = rf"(?s)This is the end.*{KEYS}"


@pytest.fixture
def mine(tmp_path):
    return write_mistake(tmp_path)


@pytest.fixture
def terminal():
    if not (shutil.which("tmux") and shutil.which("less")):
        pytest.skip("this test needs tmux and less")
    with TemporaryDirectory() as folder:  # the path of a socket must be short
        opened = Tmux(f"{folder}/socket", ROOT, rows=10)
        yield opened
        opened.close()


def watch(terminal, submission, *words):
    """Watch a failing test and an earlier one. Return the visible rows when they have run."""
    tests = ["viewservice", "-k", "first_primary or waits_for_ack", "--world", "sim", "--seed", "1", *words]
    command = shlex.join([sys.executable, "-m", "labs", "test", *tests, "--submission", str(submission), "--watch"])
    return terminal.press(command, "Enter", until=rf"(?s)Watching for changes.*{KEYS}")


def lines_of_failure(submission):
    """Return the lines that the latest run of a submission has left to the watch."""
    for file in sorted(runs_folder().glob(f"*/{SCREEN_FILE}"), key=lambda file: -file.stat().st_mtime):
        if submission.parent.name in (text := file.read_text()):
            return [line.plain.rstrip() for line in ScrolledText(text).take_rest()]
    raise AssertionError("no run has written its last screen")


def count(lines, terminal):
    """Return how often these lines follow each other in the scrollback, and how often the last one is there."""
    all_lines = terminal.lines()
    return "\n".join(all_lines).count("\n".join(lines)), all_lines.count(lines[-1])


@pytest.mark.slow
def test_every_row_can_be_reached_and_the_scrollback_has_each_once(terminal, mine):
    rows = watch(terminal, mine, "--table")
    failure = lines_of_failure(mine)
    assert next(filter(None, failure)) in rows
    assert "more rows below" in rows[-3]
    all_rows = [line[start : start + 80].rstrip() for line in failure for start in range(0, len(line) or 1, 80)]
    for top in range(1, len(all_rows) - 6):
        left = len(all_rows) - top - 7
        rows = terminal.press("Down", until=rf"(?sm)^{left} more.*{KEYS}" if left else AT_THE_END)
        assert rows[:7] == all_rows[top : top + 7]

    terminal.press("PPage", until=rf"(?s)6 more rows below.*{KEYS}")
    terminal.resize(1, 10)
    terminal.press(until=r"q\s+q\s+u\s+i\s+t\Z")
    terminal.resize(50, 8)
    terminal.press(until=rf"(?s)\n\d+ more rows below\n.*\nr rerun  n/p stage  {KEYS}")
    terminal.resize(80, 10)
    at_the_end = terminal.press("End", until=rf"(?s)This is the end.*Enter[^\n]*{KEYS}")
    terminal.press("Enter", until="q returns to the tests")
    assert terminal.press("q", until=AT_THE_END) == at_the_end
    terminal.press("C-z", until=PROMPT)
    assert count(failure, terminal) == (1, 1)
    assert terminal.press("fg", "Enter", until=AT_THE_END) == at_the_end
    terminal.press("q", until=PROMPT)
    # When a program enters the alternate screen, tmux breaks a long line that is partly in the scrollback.
    assert "".join(terminal.lines()).replace(" ", "").count(failure[-1].replace(" ", "")) == 1
    assert any("Verdict" in line for line in terminal.lines())
    assert not any("Watching for changes" in line for line in terminal.lines())


@pytest.mark.slow
def test_the_failure_outlasts_the_hidden_run_and_the_debugger_but_no_save(terminal, mine):
    watch(terminal, mine)
    terminal.press("End", until=AT_THE_END)
    core_of(mine).write_text(core_of(mine).read_text() + "\n")
    rows = terminal.press(until=rf"(?s)below.*The earlier tests still pass.*{KEYS}")
    first = next(filter(None, lines_of_failure(mine)))
    assert first in rows
    terminal.press("d", until="`help` lists the commands")
    terminal.press("quit", "Enter", until=rf"(?s)Home shows the failure again.*{KEYS}")
    assert first in terminal.press("Home", until=rf"(?s)below.*{KEYS}")
    shutil.copy(core_of(ROOT), core_of(mine))
    rows = terminal.press(until=rf"(?s)2 passed.*Watching for changes.*{KEYS}")
    assert "Scroll" not in "".join(rows)


@pytest.mark.slow
@pytest.mark.parametrize("has_hints", [True, False])
def test_a_failure_that_fits_is_just_printed_and_the_course_decides_about_h(terminal, mine, has_hints):
    course = mine.parent / "course.toml"
    course.write_text(f"hints = {str(has_hints).lower()}\n")
    terminal.resize(80, 100)
    terminal.press(f"export LAB_COURSE={shlex.quote(str(course))}", "Enter", until=PROMPT)
    rows = watch(terminal, mine)
    assert count(lines_of_failure(mine), terminal) == (1, 1)
    assert "Scroll" not in "".join(rows)
    assert ("h hint" in rows[-1]) == has_hints
    if has_hints:
        assert HINT_PREFIX in "\n".join(terminal.press("h", until="q returns to the tests"))
        terminal.press("q", until=KEYS)
    terminal.press("q", until=PROMPT)
