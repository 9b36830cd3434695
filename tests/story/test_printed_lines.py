"""A failure shows what the servers printed in the run that its story tells."""

import re
from pathlib import Path

import pytest

from labs.story.lines import Line
from labs.story.printed_lines import MAX_LINE_LENGTH, MAX_LINES, prints_of
from labs.traces import events
from labs.traces.events import Event, Header
from labs.traces.recorder import Recorder
from tests import commands

FOLDER = Path("run")


def printed(*texts, t=1.0, server="a"):
    return [Event(t, "log", server, text=text) for text in texts]


def failing_at(event):
    return [Line(2.0, "the test fails", kind="failure", event=event)]


def texts(prints):
    return [line.text for line in prints.lines]


def test_the_last_lines_say_how_many_there_are():
    prints = prints_of([*printed("one", "two"), *printed("three", t=10.5, server="b")], [], "")
    assert prints.last_rows(2, 80) == [
        "Printed in this run (the last 2 of 3 lines; add -s to see more):",
        " 1.0000    a prints: two",
        "10.5000    b prints: three",
    ]
    assert prints.last_rows(3, 80)[0] == "Printed in this run:"


def test_without_prints_there_is_no_row():
    prints = prints_of([Event(0.0, "start", "a")], [], "")
    assert prints.last_rows(4, 80) == prints.between([], 80) == []
    assert prints.remarks(FOLDER) == ["The servers printed nothing in this run."]


def test_lines_after_the_failure_are_only_counted():
    prints = prints_of([*printed("before"), Event(1.0, "answer", "ck"), *printed("after")], failing_at(1), "")
    assert texts(prints) == ["before"]
    (remark,) = prints.remarks(FOLDER)
    assert re.fullmatch("To see 1 line printed after the failure: .*lab trace run --kind log", remark)


def test_warnings_and_the_traceback_of_the_message_are_not_repeated():
    traceback = ["Traceback (most recent call last):", '  File "a.py", line 1', "KeyError: 3"]
    trace = [
        *printed("KeyError: 3", "lab warning: A.b is not sent", "lab: a task raised KeyError", t=0.5),
        *printed("my last words", *traceback),
        Event(1.0, "crash", "a"),
    ]
    assert texts(prints_of(trace, [], "\n".join(["a exited", *traceback]))) == ["KeyError: 3", "my last words"]
    assert texts(prints_of(trace, [], "another failure"))[-3:] == traceback


def test_lines_with_equal_times_keep_the_order_of_the_trace():
    trace = [*printed("first"), Event(1.0, "request"), *printed("second"), Event(2.0, "answer")]
    story = [Line(1.0, "a → b: Ask", event=1), *failing_at(3)]
    rows = [row.split(None, 1)[1] for row in prints_of(trace, story, "").between(story, 80)]
    assert rows == ["a prints: first", "a → b: Ask", "a prints: second", "the test fails"]


def test_long_lines_and_escape_sequences_are_harmless():
    prints = prints_of(printed("\x1b[2J\r" + "x" * 10**6), [], "")
    heading, row = prints.last_rows(4, 60)
    assert "-s" in heading
    assert row == r"1.0000    a prints: \x1b[2J\r".ljust(59, "x") + "…"
    assert [len(row) for row in prints.between([], 60)] == [MAX_LINE_LENGTH]


def test_a_flood_is_cut_and_a_gap_makes_the_count_a_lower_bound():
    trace = [Event(0.0, "note", subkind="gap"), *printed(*map(str, range(MAX_LINES + 7)))]
    prints = prints_of(trace, [], "")
    assert "of at least 1,007 lines" in prints.last_rows(4, 80)[0]
    assert prints.between([], 80)[0].endswith("prints: 7")
    assert "7 earlier printed lines" in prints.remarks(FOLDER)[-1]


def test_a_print_without_a_newline_is_recorded_at_its_place(tmp_path):
    recorder = Recorder(Header(world="sim", package="lab"), tmp_path / events.FILE)
    for time, server, piece in [(1, "a", "x"), (1, "a", " y"), (1, "b", "z"), (2, "b", "w\n"), (2, "b", "v")]:
        recorder.add_output(time, server, piece)
    recorder.add(Event(2, "kill", "b"))
    recorder.add_output(3, "a", "last")
    recorder.close()
    recorded = [(each.t, each.src, each.text or each.kind) for each in events.read(tmp_path / events.FILE)[1]]
    assert recorded == [
        (1, "a", "x y"),
        (1, "b", "z"),
        (2, "b", "w"),
        (2, "b", "v"),
        (2, "b", "kill"),
        (3, "a", "last"),
    ]


@pytest.mark.slow
def test_the_prints_of_a_failure_come_from_the_simpler_run_and_others_name_their_test(tmp_path):
    mine = commands.planted("lab1_pbservice", "the duplicate table stays behind", tmp_path)
    with (mine / "lab1_pbservice/pbservice/clerk.py").open("a") as file:
        file.write("\nget = Clerk.get\nClerk.get = lambda self, key: print('asks', end='') or get(self, key)\n")
    tests = "test_duplicates_move_with_data or test_data_survives_the_primary"
    words = ["pbservice", "-k", tests, "--world=sim", "--seed=1", f"--submission={mine}", f"--out={tmp_path}/run"]
    others, _, story = commands.lab("test", *words, "-s", status=1).stdout.partition("What happened")
    assert re.findall('In the test "(.*)" with seed 1', others) == ["The data survives the death of the primary"]
    (simpler,) = tmp_path.glob(f"run/**/simplest/1/{events.FILE}")
    gets = [f"{each.t:.4f}" for each in events.read(simpler)[1] if each.text == "asks"]
    assert re.findall(r"([\d.]+) +ck-\d prints: asks", story) == gets != []
    times = [float(time) for time in re.findall(r"^ +(\d+\.\d{4}) ", story, re.MULTILINE)]
    assert times == sorted(times)
