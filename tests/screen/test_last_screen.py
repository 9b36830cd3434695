"""The last screen has one layout, shows facts alone, and its advice fits the run."""

import io
import re
from dataclasses import replace
from itertools import count

import pytest
from rich.console import Console

from labs.catalogue.selection import select
from labs.course import inherited_course
from labs.runner import open_failures
from labs.runner.code_versions import CodeVersions
from labs.runner.finished_run import Explanation, FinishedRun
from labs.runner.lower_services import lower_fact
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions as Options
from labs.runner.parametrization import blank_attempt, cases_of
from labs.scoring.results import Failure
from labs.screen.last_screen import DETAILS_FILE, SCREEN_FILE, LastScreen
from labs.story.printed_lines import PrintedLine, Prints
from labs.support.paths import root
from labs.traces.findings import Finding, UnwrittenCode

COURSE = inherited_course()
GO = root() / "tests/go/solution"
RULES = ["Rule B3: The backup confirms every operation.", "Rule B1: Operations are linearizable."]
FULL = {"rules": RULES, "catches": "a guess.", "where": "at test.py:1", "logs": {"pb-1": "a print"}}


def story(lines):
    return ["What happened:", *(f"0.{number:04}  event {number}" for number in range(lines))]


@pytest.fixture
def show(tmp_path, monkeypatch):
    """Return what a terminal of 80 columns gets after a run in which the tests fail for which `fails` is true."""
    monkeypatch.setattr(open_failures, "runs_folder", lambda: tmp_path)
    monkeypatch.setattr(CodeVersions, "of", lambda *_: show.code)
    monkeypatch.chdir(root())
    monkeypatch.delenv("LAB_COURSE", raising=False)

    def show(target, fails=lambda _: False, failure=None, world="sim", height=24, skips_the_rest=False, **chosen):
        prints = chosen.pop("prints", None)
        options, items = Options(course=COURSE, world=world, **chosen), select(COURSE, [target])
        attempts = [blank_attempt(options, case) for case in cases_of(options, items, tmp_path)]
        for item, attempt in zip(items, attempts, strict=True):
            attempt.status, attempt.runs = "skipped" if skips_the_rest else "passed", 1
            if fails(item):
                attempt.status, attempt.failed_seeds = "failed", [1]
                parts = {"message": "wrong", "debug": "debug", **(failure or {})}
                attempt.failure = Failure(seed=1, replay="./lab test …", folder=str(tmp_path), **parts)
        console = Console(file=io.StringIO(), width=80, height=height, force_terminal=True, color_system=None)
        record = Record(options)
        changes = record.add_results((item, [attempt]) for item, attempt in zip(items, attempts, strict=True))
        run = FinishedRun(options, items, tmp_path, attempts, 1.0, changes=changes)
        if run.failed:
            lower = lower_fact(options, run.item_of(run.failed[0]), run.failed[0].failure.finding, [], record)
            run = replace(run, explanation=Explanation(lower_fact=lower, prints=prints))
        LastScreen(console, run, record).show()
        return console.file.getvalue()

    show.code = "first"
    return show


def in_stages(*stages):
    return lambda item: item.position.stage in stages


def one_test(item):
    return item.name == "test_data_survives_the_primary"


def test_the_layout_of_a_failure(show, snapshot):
    assert show("lab1", one_test, FULL | {"story": story(3)}, prints=Prints()) == snapshot


def test_the_points_show_the_limit_by_an_essential_test(show):
    output = " ".join(show("lab1", one_test).split())
    assert "lab1 total 65/100 points" in output
    assert "pbservice gives 35 points instead of 69, because the essential test" in output


def test_the_height_of_the_terminal_only_decides_whether_the_message_is_repeated(show):
    failure = FULL | {"story": story(40), "hang_report": "\n".join(f"wait {number}" for number in range(30))}
    show("lab1", one_test, failure)
    tall, small = (show("lab1", one_test, failure, height=height) for height in (100, 24))
    headline = 'wrong\nin the test "The data survives the death of the primary" (rules B3, B1)\n\n'
    assert tall.count(headline) == tall.count("event 0\n") == tall.count("wait 29") == 1
    assert small == tall.replace("replay  ", f"{headline}replay  ")


@pytest.mark.parametrize("size", range(12, 22))
def test_the_message_is_always_on_the_screen_and_never_twice(show, size):
    above_the_prompt = show("lab1", one_test, {"story": story(size)}).splitlines()[-23:]
    assert above_the_prompt.count("wrong") == 1


def test_a_traceback_follows_the_test_and_is_not_repeated(show):
    message = "pb-1 has stopped\nKeyError\n\nTraceback (most recent call last):\n" + "  a frame\n" * 30
    output = show("lab1", one_test, {"message": message})
    assert (output.count("KeyError\nin the test"), output.count("a frame")) == (2, 30)


def test_an_unfinished_test_is_not_counted_in_its_stage(show):
    assert "> 6: 0 of 1 pass" in show("lab1::stage6", one_test, skips_the_rest=True)


def test_of_a_long_message_only_the_error_is_repeated(show):
    message = "pb-1 has stopped\nTraceback (most recent call last):\n" + "  a frame\n" * 30 + "KeyError: 'k'"
    output = show("lab1", one_test, {"message": message})
    assert (output.count("a frame"), output.count("KeyError: 'k'")) == (30, 2)


def test_the_hint_the_source_line_and_the_folder_appear_only_on_request(show):
    parts = "This test looks for a guess.", "at test.py:1", "files   ", "a print", "lab1: viewservice 30/30"
    plain, verbose = (show("lab1", one_test, FULL | {"story": story(1)}, table=table) for table in (False, True))
    assert [part for part in parts if part in plain] == []
    assert [part for part in parts if part not in verbose] == []


@pytest.mark.parametrize(
    ("rules", "text"),
    [(RULES[:1], f'"\n{RULES[0]}\n'), (["Rule B3"], '" (rule B3)\n'), (RULES, '" (rules B3, B1)\n'), ([], '"\n\n')],
)
def test_only_a_single_rule_is_quoted(show, rules, text):
    assert f"of the primary{text}" in show("lab1", one_test, {"rules": rules})


@pytest.mark.parametrize("world", ["sim", "process"])
def test_the_progress_takes_two_lines_and_each_command_one(show, world):
    show("lab1", in_stages(4, 6, 8), world=world, submission=GO)
    show.code = "second"
    failure = {"search": "./lab test --for 2m" if world == "process" else ""}
    output = show("lab1", in_stages(2, 3, 6, 9), failure, world, submission=GO)
    _others, progress, *_failure, commands = output.strip().split("\n\n")
    assert "fixed" in progress
    assert "newly failing" in progress
    assert [len(row) <= 80 for row in progress.splitlines()] == [True, True]
    assert [row.count("./lab ") for row in commands.splitlines()] == [1, 1, 1]
    assert commands.endswith("./lab test --for 2m" if world == "process" else "./lab debug")


def test_a_long_command_in_a_message_stays_on_one_line(show):
    command = "./lab test viewservice -k test_first_primary --world sim --seed 1 --submission 'my  own folder'"
    assert f"\n{command}\n" in show("lab1", in_stages(1), {"message": f"For a pdb prompt:\n{command}"})


def test_under_a_watch_the_same_screen_goes_to_a_file_and_so_do_the_details(show, tmp_path):
    failure = FULL | {"story": story(40)}
    show("lab1", in_stages(6), failure)
    printed = show("lab1", in_stages(6), failure, height=100)
    assert show("lab1", in_stages(6), failure, watched=True) == ""
    assert printed.endswith("\n\n" + (tmp_path / SCREEN_FILE).read_text())
    details = (tmp_path / DETAILS_FILE).read_text()
    assert all(part in details for part in ("event 0\n", "Other failures", "replay  ", "at test.py:1", "files   "))
    assert "a guess" not in details


def test_under_a_watch_the_screen_is_printed_if_it_cannot_be_saved(show, tmp_path):
    (tmp_path / SCREEN_FILE).mkdir()
    assert "replay  " in show("lab1", one_test, watched=True)


def test_stages_that_a_run_leaves_out_keep_their_state_and_show_its_age(show):
    assert re.search(r"stages ✓ 1-5,8  ✗ 7,9  > 6: 0 of \d+ pass\n", show("lab1", in_stages(6, 7, 9)))
    assert "stages ✓ 1-5,8  ✗ 6-7,9\n" in show("lab1::stage2")
    show.code = "second"
    assert "stages ✓ 6  older code: ✓ 1-5,8 ✗ 7,9\n" in show("lab1::stage6")


def test_a_stage_of_which_only_some_tests_have_run_has_no_state(show):
    assert "stage" not in show("viewservice::test_first_primary")


@pytest.mark.parametrize(("folder", "is_below"), [("shardmaster", True), ("shardkv", False)])
def test_unwritten_code_of_a_lower_service_leads_to_that_service(show, folder, is_below):
    finding = Finding(unwritten=UnwrittenCode("it", f"lab3_shardkv/{folder}/server.py"))
    visible = show("lab3::stage5", in_stages(5), {"finding": finding})
    assert ("./lab test shardmaster --world sim" in visible, "read    stage 5" in visible) == (is_below, not is_below)


def test_a_stage_with_an_open_failure_is_not_said_to_pass(show):
    show("lab1::stage1", in_stages(1), world="process")
    visible = show("lab1::stage1", world="process")
    assert "Still open" in visible
    assert "✓" not in visible
    assert "passes" not in visible


def test_a_known_data_race_stays_open_in_runs_without_the_detector(show):
    show("lab1::stage1", in_stages(1), world="process", submission=GO, race=True)
    visible = show("lab1::stage1", submission=GO)
    assert "Still open" in visible
    assert "--race" in visible


@pytest.mark.parametrize("chosen", [{}, {"sandbox": True}])
def test_a_run_in_real_processes_is_not_told_to_use_them(show, chosen):
    visible = show("lab1::stage9", world="process", **chosen)
    assert "real processes" not in visible
    assert ("./lab test lab1 --sandbox\n" in visible) == bool(chosen)
    assert "real processes: ./lab test lab1\n" in show("lab1::stage9")


def test_go_is_led_to_the_race_detector_after_a_stage_and_if_only_real_processes_fail(show):
    versions = map(str, count())

    def suggests_race(*runs, submission=GO, **chosen):
        show.code = next(versions)
        chosen |= {"submission": submission, "table": True}
        for world, fails, *failure in runs:
            output = show("lab1::stage1", lambda _, fails=fails: fails, *failure, world=world, **chosen)
        return bool(re.search(r"\nrace    \./lab test \S+ --submission tests/go/solution --race\n", output))

    assert suggests_race(("sim", False))
    assert suggests_race(("process", False), sandbox=True)
    assert suggests_race(("sim", False), ("process", True))
    assert suggests_race(("process", True), ("sim", False))
    assert suggests_race(("process", True, {"finding": Finding(server_error="data race")}))
    assert not suggests_race(("sim", True))
    assert not suggests_race(("sim", True), ("process", True))
    assert not suggests_race(("process", True, {"finding": Finding(server_error="breakpoint")}))
    assert not suggests_race(("process", False), race=True)
    assert not suggests_race(("sim", False), submission=None)


PRINTS = Prints([PrintedLine(number, 0.5, "pb-1", f"line {number}") for number in range(10)])


def test_the_last_prints_replace_the_logs_and_the_details_have_more(show, tmp_path):
    assert "a print" not in show("lab1", one_test, FULL, prints=PRINTS)
    show("lab1", one_test, FULL | {"story": story(1)}, prints=PRINTS, watched=True)
    screen, details = ((tmp_path / name).read_text() for name in (SCREEN_FILE, DETAILS_FILE))
    assert (screen.count("pb-1 prints:"), details.count("pb-1 prints:")) == (4, 10)
    assert "the last 4 of 10 lines; add -s" in screen


def test_unwritten_code_shows_its_prints(show):
    finding = Finding(unwritten=UnwrittenCode("ping", "server.py"))
    assert "pb-1 prints: line 9" in show("lab1", one_test, {"finding": finding}, prints=PRINTS)


def test_in_real_processes_one_row_says_where_the_output_is(show, tmp_path):
    row = f"What the servers printed is in {tmp_path}/logs\n"
    assert row in show("lab1", one_test, FULL | {"story": story(1)}, world="process")
    assert "printed" not in show("lab1", one_test, {"story": story(1)}, world="process")
