"""The last screen gives its rows to the evidence, and its advice fits the run."""

import io
import re
from itertools import count

import pytest
from rich.console import Console

from labs.catalogue.selection import select
from labs.course import inherited_course
from labs.runner import open_failures
from labs.runner.code_versions import CodeVersions
from labs.runner.finished_run import FinishedRun
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions as Options
from labs.runner.parametrization import blank_attempt, cases_of
from labs.scoring.results import Failure
from labs.screen.last_screen import DETAILS_FILE, LastScreen
from labs.support.paths import root
from labs.traces.findings import Finding, UnwrittenCode

COURSE = inherited_course()
GO = root() / "tests/go/solution"
RULES = ["Rule B3: The backup confirms every operation.", "Rule B1: Operations are linearizable."]


def story(lines):
    return ["What happened:", *(f"0.{number:04}  event {number}" for number in range(lines))]


@pytest.fixture
def show(tmp_path, monkeypatch):
    """Return the rows of an 80 by 24 terminal after a run in which the tests fail for which `fails` is true."""
    monkeypatch.setattr(open_failures, "runs_folder", lambda: tmp_path)
    monkeypatch.setattr(CodeVersions, "of", lambda *_: show.code)
    monkeypatch.chdir(root())
    monkeypatch.delenv("LAB_COURSE", raising=False)

    def show(target, fails=lambda _: False, failure=None, world="sim", **chosen):
        options, items = Options(course=COURSE, world=world, **chosen), select(COURSE, [target])
        attempts = [blank_attempt(options, case) for case in cases_of(options, items, tmp_path)]
        for item, attempt in zip(items, attempts, strict=True):
            attempt.status, attempt.runs = "passed", 1
            if fails(item):
                attempt.status, attempt.failed_seeds = "failed", [1]
                parts = {"message": "wrong", "debug": "debug", **(failure or {})}
                attempt.failure = Failure(seed=1, replay="./lab test …", folder=str(tmp_path), **parts)
        console = Console(file=io.StringIO(), width=80, height=24, force_terminal=True, color_system=None)
        record = Record(options)
        changes = record.add_results((item, [attempt]) for item, attempt in zip(items, attempts, strict=True))
        LastScreen(console, FinishedRun(options, items, tmp_path, attempts, 1.0, changes=changes), record).show()
        show.output = console.file.getvalue()
        rows = [line[at : at + 80] for line in show.output.splitlines() for at in range(0, len(line) or 1, 80)]
        return "\n".join(rows[-22:] if options.watched else rows[-23:])

    show.code = "first"
    return show


def in_stages(*stages):
    return lambda item: item.position.stage in stages


def test_a_long_story_gets_its_rows_before_the_hint_and_the_commands(show, snapshot):
    failure = {"story": story(16), "rules": RULES, "catches": "a guess", "where": "at test.py:1"}
    visible = show("lab1", in_stages(6, 7, 9), failure)
    assert all(line in visible for line in story(16))
    assert visible == snapshot
    assert "Hint: a guess" in show.output


def test_the_scores_give_way_only_if_the_whole_story_then_fits(show):
    assert ["points" in show("lab1", in_stages(6), {"story": story(size)}) for size in (17, 18, 19)] == [
        True,
        False,
        True,
    ]


def test_a_long_message_comes_before_the_scores_also_if_the_story_does_not_fit(show):
    steps = [f"step {number};" for number in range(20)]
    visible = show("lab1", in_stages(6), {"message": "\n".join(steps), "story": story(9)})
    assert all(step in visible for step in steps)


def test_a_story_that_is_too_long_keeps_its_end_and_says_so(show):
    visible = show("lab1", in_stages(6), {"story": story(40), "rules": RULES, "catches": "a guess"})
    (left_out,) = re.findall(r"(\d+) earlier rows", visible)
    assert re.findall(r"event (\d+)", visible) == [str(number) for number in range(int(left_out), 40)]
    assert "Hint: a guess" in visible
    assert "replay  " in visible


def test_a_hang_keeps_its_first_waiting_lines_and_its_hint(show):
    waits = "\n".join(f"wait {number}" for number in range(30))
    visible = show("lab1", in_stages(6), {"hang_report": waits, "story": story(5), "catches": "a guess"})
    assert all(part in visible for part in ("wait 0", "wait 4", "event 0", "Hint: a guess", "stages 1-5 pass"))


@pytest.mark.parametrize("world", ["sim", "process"])
def test_the_stages_and_the_title_stay_visible_whatever_the_size_of_the_failure(show, world):
    for size in (0, 3, 9, 14, 30):
        lines = "\n".join(["a line"] * size)
        failure = {"message": f"wrong\n{lines}", "hang_report": lines, "story": story(size), "rules": RULES}
        failure |= {"search": "./lab test --for 2m" if world == "process" else "", "table": ["Table", lines]}
        visible = show("viewservice", in_stages(2), failure, world)
        assert re.search(r"(?s)> stage 2.*Next: First backup\n  wrong", visible), visible


def test_under_a_watch_the_details_go_to_a_file_and_keys_replace_the_commands(show, tmp_path):
    show("lab1", in_stages(6), {"story": story(40)}, watched=True)
    assert len(show.output.splitlines()) <= 23
    assert "./lab" not in show.output
    details = (tmp_path / DETAILS_FILE).read_text()
    assert all(part in details for part in ("event 0\n", "Other failures", "replay  "))


def test_stages_that_a_run_leaves_out_keep_their_state_and_show_its_age(show):
    show("lab1", in_stages(6, 7, 9))
    assert "stages 1-5 pass   6-7 fail   8 passes   9 fails" in show("lab1::stage2")
    show.code = "second"
    assert "stages 1-5 passed before   6 passes   7 failed before   8 passed before" in show("lab1::stage6")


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
        for world, fails, *failure in runs:
            show("lab1::stage1", lambda _, fails=fails: fails, *failure, world=world, submission=submission, **chosen)
        return bool(re.search(r"\nrace    \./lab test \S+ --submission tests/go/solution --race\n", show.output))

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
