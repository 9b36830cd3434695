"""Attempts, deadlines and questions, through the commands that staff type. The results of tests are made up."""

import json
import shutil
from pathlib import Path

import pytest

from labs import starter
from labs.course import inherited_course
from labs.grade.intake import dates
from labs.grade.intake.platforms import gradescope
from labs.grade.ledger import counted_hand_in, deadlines
from labs.grade.ledger.facts import Deadline
from labs.grade.running import grader, progress
from labs.support.exit_status import BadUsage
from tests.grade.office import DUE, GOOD, OUT, WEAK, Code, column, edit_journal, hand_in, totals, write


def test_a_fall_ends_the_output_and_its_command_undoes_it(office):
    hand_in(office, "class/ann", GOOD)
    said = hand_in(office, "class/ann", WEAK)
    assert said.splitlines()[-2] == "  ann: from 10 to 6 of 10: attempt 2 (class/ann) counts now"
    office.follow(said)
    office.lab(f"grade class {OUT}")
    office.lab("regrade out")
    office.follow(office.lab('regrade out --student ann --add -3 --reason "it\'s odd"'))
    assert column() == ["10"]
    for text in (office.lab("regrade out --hand-ins"), Path("out/index.html").read_text()):
        assert "class/ann, 10 points in the tests (counts)" in text


@pytest.mark.parametrize(
    ("first", "later", "last", "points", "status"),
    [
        ("a/lee_7_50001_lab", "b/7", "c/lee_7_50001_lab", "10", 0),
        ("a/lee_7_50001_lab", "a2/lee_7_50002_lab", "c/lee_7_50000_lab", "10", 0),
        ("a/lee_7_50001_lab", "b/7", "c/lee_7_50003_lab", "6", 0),
        ("a/Lee_7_assignsubmission_file", "b/7", "c/Lee_7_assignsubmission_file", "10", 0),
        ("a/7", "a/7", "a/7", "6", 0),
        ("a/7", "b/7", "c/7", "10", 3),
    ],
)
@pytest.mark.sampled
def test_earlier_files_count_only_if_the_student_went_back(office, first, later, last, points, status):
    hand_in(office, first, WEAK)
    hand_in(office, later, GOOD)
    for _ in range(2):
        hand_in(office, last, WEAK, status=status)
    assert (totals(), column()) == ([points], ["" if status else points])
    office.lab("regrade out --student 7 --choose 2")
    hand_in(office, last, WEAK)
    assert column() == ["10"]


def test_another_lab_beside_the_skeleton_replaces_nothing(office):
    hand_in(office, "class/ann", GOOD)
    starter.new(inherited_course(), "lab1", Path("late/ann"))
    write(Path("late/ann"), WEAK, package="lab2_kvpaxos")
    assert "has nothing of this lab" in office.lab(f"grade late {OUT}")
    assert column() == ["10"]


def test_of_several_attempts_the_newest_with_this_lab_counts(office):
    write(Path("class/Lab_ann_attempt_2026-03-09-12-00-00_lab"), WEAK, package="lab2_kvpaxos")
    hand_in(office, "class/Lab_ann_attempt_2026-03-01-12-00-00_lab", GOOD)
    assert column() == ["10"]


def test_a_correction_needs_attention_after_its_team_has_changed(office):
    write(Path("class/blue"), WEAK)
    Path("list.csv").write_text("id,team\nann,red\nbob,red\ncy,blue\ndee,blue\n")
    hand_in(office, "class/red", GOOD, "--roster list.csv")
    office.lab("regrade out --team red --add -20% --reason style")
    Path("list.csv").write_text("id,team\nann,red\nbob,blue\ncy,blue\ndee,red\n")
    said = office.lab(f"grade class {OUT} --roster list.csv", 3)
    assert "bob: has left team red" in said
    office.follow(said)
    assert column() == ["8", "6", "6", "8"]
    Path("list.csv").write_text("id,team\nann,red\nbob,red\ncy,blue\ndee,blue\n")
    for _ in range(2):
        said = office.lab(f"grade class {OUT} --roster list.csv", 3)
        assert "bob: has joined team red" in said
    office.follow(said)
    assert column() == ["8", "8", "6", "6"]


def test_identical_work_with_other_points_needs_attention(office, monkeypatch):
    hand_in(office, "class/ann", WEAK)
    monkeypatch.setattr("tests.grade.office.read", lambda _: GOOD)  # staff have corrected the test
    office.follow(hand_in(office, "late/bob", WEAK, status=3))
    assert column() == ["10", "10"]


def test_a_refused_call_is_not_remembered(office, monkeypatch):
    def refuse(_):
        raise BadUsage("no sandbox")

    hand_in(office, "class/ann", GOOD)
    before = {file: file.read_bytes() for file in Path("out").rglob("*") if file.is_file()}
    Path("list.csv").write_text("id\nann\n")
    monkeypatch.setattr(grader.Grader, "_why_one_by_one", refuse)
    with pytest.raises(BadUsage):
        hand_in(office, "class/ann", WEAK, f"--seconds 1 --roster list.csv {DUE}")
    assert {file: file.read_bytes() for file in Path("out").rglob("*") if file.is_file()} == before


def test_the_choices_of_an_earlier_release_stay_but_need_attention(office, monkeypatch):
    with monkeypatch.context() as old_rules:
        old_rules.setattr(counted_hand_in, "objection", lambda *_: None)
        for path, code in {"a/lee_7_50001_lab": WEAK, "b/7": GOOD, "c/lee_7_50001_lab": WEAK}.items():
            hand_in(office, path, code)

    def edit(event):
        for work in event.get("works", ()):
            del work["platform"], work["attempt"], work["labs"], work["part"]

    edit_journal(edit)
    both = [{"student": "7", "reason": reason, "points": -1, "out_of": 10} for reason in ("late", "Late")]
    with Path("out/journal.jsonl").open("a") as file:
        file.write(json.dumps({"event": "corrected", "adjustments": both, "time": 0}) + '\n{"event": "listed"}\n')
    office.run("grade --out out")  # the files show these corrections now
    shutil.rmtree("out/hand-ins")
    assert office.lab(f"grade c {OUT}", 3).count("Please decide") == 2
    assert column() == ["4"]
    with pytest.raises(BadUsage, match="in lab grade once more"):
        office.lab("regrade out --student 7 --choose 2")
    office.lab(f"grade b {OUT}", 3)
    office.lab("regrade out --student 7 --choose 2", 3)
    office.lab("regrade out --student 7 --add -1 --reason LATE")
    assert column() == ["9"]


# --- deadlines -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("time", "days"),
    [("2026-03-07 23:59:59", 0), ("2026-03-08T04:59Z", 0), ("2026-03-08 12:00 am", 1), ("2026-03-09 04:30 UTC", 2)],
)
def test_days_follow_the_calendar_of_the_due_date_into_summer_time(time, days):
    assert (
        deadlines.days_late(dates.parse_time(time).iso, Deadline("2026-03-07 23:59", "America/Detroit"), None) == days
    )


@pytest.mark.parametrize("written", ["2026-03-02 21:14:03.123456000 -08:00", "{utc: 2026-03-03 05:14:03.000000000 Z}"])
def test_gradescopes_times_keep_their_zone(written):
    metadata = f"submission_1:\n  :created_at: {written}\n".encode()
    _, part = gradescope.read(["submission_1", gradescope.METADATA_FILE], lambda _: metadata)
    assert part.time == "2026-03-03 05:14:03+00:00"


def test_late_work_without_a_time_needs_attention(office):
    assert "has no time" in hand_in(office, "class/lee_LATE_7_50001_lab", GOOD, DUE, status=3)
    Path("times.csv").write_text("\ufeffStudent;Extension;Handed_in\r\n7;1 day;2026-03-05 8:00\r\n", encoding="utf-8")
    office.lab("regrade out --extensions times.csv")
    assert (column(), column("days_late")) == (["8"], ["2"])
    assert (
        "You have 8 of 10 points, which is 80%: 10 from the tests, -2 (2 days late)."
        in Path("out/students/7.html").read_text()
    )
    office.lab("regrade out --due none")
    assert column() == ["10"]


def test_an_attempt_past_the_limit_does_not_hide_one_in_time(office):
    write(Path("class/Lab_ann_attempt_2026-03-01-12-00-00_lab"), WEAK)
    said = hand_in(office, "class/Lab_ann_attempt_2026-03-09-12-00-00_lab", GOOD, f"{DUE} --late-days 3", status=3)
    assert column() == [""]
    office.follow(said)
    office.lab(f"grade class {OUT}")
    assert column() == ["6"]


def test_times_order_work_from_different_sources(office):
    hand_in(office, "mailed/ann", GOOD, f"{DUE} --handed-in '2026-03-05 09:00'")
    office.lab(f"grade mailed {OUT} --handed-in '2026-03-03 09:00'")
    hand_in(office, "class/Lab_ann_attempt_2026-03-03-05-00-00_lab", WEAK)
    hand_in(office, "older/ann", Code([1], 4, False), "--handed-in 2026-02-20")
    assert column() == ["9"]


def test_a_second_upload_of_the_same_files_is_not_late_and_a_new_due_date_can_be_undone(office):
    write(Path("class/Lab_ann_attempt_2026-03-02-12-00-00_lab"), GOOD, "the same author")
    hand_in(office, "class/Lab_ann_attempt_2026-03-04-12-00-00_lab", GOOD, DUE)
    office.follow(office.lab("regrade out --due 2026-03-01"))
    assert (column(), column("days_late")) == (["10"], ["0"])


def test_the_progress_line_has_no_sixtieth_second():
    assert progress._clock(359.7) == "6:00"
