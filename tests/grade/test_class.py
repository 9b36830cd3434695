"""What holds for a whole class: one scale, one run for a team, the dry run, and a full disk.

No servers run here. Each job passes all its tests, with today's points, as a real run of a correct solution does.
"""

import csv
import dataclasses
import json
import shutil
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from labs.catalogue.selection import catalogue
from labs.course import CourseSettings, inherited_course
from labs.grade import regrade_tasks
from labs.grade.grade_command import GradeOptions, grade
from labs.grade.ledger import grades, points_scale
from labs.grade.ledger.facts import JournalHeader, Selection
from labs.grade.regrade import RegradeOptions, regrade
from labs.grade.running import grader, local, progress
from labs.grade.running.job import GradingResult
from labs.grade.upgrade import open_journal
from labs.scoring.results import Failure
from labs.support import disk_space, jsonlines
from labs.support.exit_status import BadUsage
from tests.grade.classes import events, journal, results, right
from tests.grade.office import IN_THIS_PROCESS, edit_journal, export_again

pytestmark = pytest.mark.slow

OUT, PLAN = Path("out"), grader.GradingResources(at_once=1)
ROSTERS = (Path("class.csv"),)
CANVAS = "Student,ID,Section,Lab 1 draft (1),Lab 1 final (2)\nPoints Possible,,,5,20\nA,ann,1,,\nB,bob,1,,\n"


@pytest.fixture(scope="module")
def lab1():
    return catalogue(inherited_course(), ("lab1",))


@pytest.fixture(autouse=True)
def today(lab1, tmp_path, monkeypatch):
    """The tests of lab 1, which a test may change. Only ann has handed in."""
    tests = [replace(test) for test in lab1]

    def run(_course, job, _files, folder, _earlier):
        folder.mkdir(parents=True)
        attempts = [replace(test, status="passed", runs=1) for test in tests]
        result = GradingResult("graded", "", grades.test_grades(job.tests, attempts, {}, ""), 1.0)
        return Mock(attempts=attempts[:9], poll=Mock(side_effect=[None, result, result]))

    monkeypatch.setattr(grader, "RunningJob", run)
    monkeypatch.setattr(points_scale, "catalogue", lambda *_: [replace(test) for test in tests])
    monkeypatch.setattr(local, "POLL_INTERVAL", 0)
    for replacement in IN_THIS_PROCESS:
        monkeypatch.setattr(*replacement)
    monkeypatch.chdir(tmp_path)
    right(Path("class/ann"))
    return tests


def lab_grade(roster="id\nann\nbob\ncem\n", **options):
    """Grade with a fresh roster, and confirm the 0 of each student without work."""
    Path("class.csv").write_text(roster)
    status = grade(GradeOptions(inherited_course(), (Path("class"),), OUT, PLAN, ROSTERS, ("lab1",), **options))
    if options.get("dry_run") or not (missing := [name for name, each in results(OUT).items() if is_asked_for(each)]):
        return status
    lab_regrade(students=tuple(missing), accept="zero")
    return lab_grade(roster, **options)


def is_asked_for(result):
    return any(question["kind"] == "no work" for question in result["questions"])


def lab_regrade(dry_run=False, **options):
    return regrade(RegradeOptions(inherited_course(), OUT, PLAN, regrade_tasks.parse(options), dry_run))


def points():
    return {name: each["points"] for name, each in results(OUT).items()}


def exported():
    """Export the roster again, and return the last column of the file to import."""
    export_again("class.csv")
    grade(GradeOptions(inherited_course(), (), OUT, PLAN, ROSTERS))
    return [row[-1] for row in csv.reader((OUT / "import.csv").read_text().splitlines())]


def the_scale():
    """Check that all grades have one scale. Return its numbers of tests, points and essential tests."""
    whole = json.loads((OUT / "results.json").read_text())
    (tests,) = {
        tuple((test["id"], test["max_points"], test["essential"]) for test in each["tests"])
        for each in whole["submissions"]
    }
    assert {each["max_points"] for each in whole["submissions"]} == {whole["max_points"]}
    return len(tests), whole["max_points"], sum(essential for _, _, essential in tests)


def test_only_a_full_regrade_changes_the_maximum(today, capsys):
    lab_grade()
    today[0].points += 4
    right(Path("class/bob"))
    lab_grade()
    for options in ({"students": ("ann",)}, {"keyword": "first_primary"}, {"dry_run": True}):
        lab_regrade(**options)
        assert (the_scale()[1], points()) == (100, {"ann": 100, "bob": 100, "cem": 0})
    assert capsys.readouterr().out.count("this folder keeps its") == 3
    lab_regrade()
    assert (the_scale()[1], exported()[1:]) == (104, ["104", "104", "0"])
    assert results(OUT)["ann"]["before"] == 100


def test_limits_and_seconds_are_each_remembered(monkeypatch):
    monkeypatch.setattr(grader.Grader, "_why_one_by_one", lambda _: "")  # it would prepare the sandbox
    monkeypatch.setattr(grader, "RunningJob", running := Mock(wraps=grader.RunningJob))
    calls = [("files=9", None), (None, 50), ("files=7", None), (None, None), ("files=7,seconds=60", None)]
    for number, (limits, seconds) in enumerate(calls):
        options = {"limits": limits, "seconds": seconds, "sandbox": True, "at_once": 1, "workers": 1, "cluster": None}
        right(Path(f"class/student{number}"))
        plan = grader.GradingResources.taken_from(options)
        grade(GradeOptions(inherited_course(), (Path("class"),), OUT, plan, (), ("lab1",)))
    jobs = [call.args[1] for call in running.call_args_list if call.args[1].id != "ann"]
    assert [(job.limits.files, job.seconds) for job in jobs] == [(9, 3600), (9, 50), (7, 50), (7, 50), (7, 60)]


@pytest.mark.parametrize(("at_once", "is_paced"), [(None, True), (8, False)])
def test_jobs_wait_for_room_unless_the_user_says_how_many_run_at_once(monkeypatch, at_once, is_paced):
    monkeypatch.setattr(local, "JobThrottle", throttle := Mock(wraps=local.JobThrottle))
    grade(GradeOptions(inherited_course(), (Path("class"),), OUT, grader.GradingResources(at_once), (), ("lab1",)))
    assert (throttle.called, points()) == (is_paced, {"ann": 100})


def test_the_better_old_result_gets_the_new_points(today):
    lab_grade()
    today[0].points -= 1
    lab_regrade(best=True)
    assert points()["ann"] == the_scale()[1] == 99


def test_a_whole_lab_of_a_release_keeps_its_scale_until_a_full_regrade(today, lab1, capsys):
    """That release had 24 and 56 tests, no essential ones, and did not record how they were selected."""
    suites = [[test for test in lab1 if test.suite == name] for name in ("viewservice", "pbservice")]
    today[:] = [replace(test, points=1.25, essential=False) for test in suites[0][:24] + suites[1][:56]]
    lab_grade()
    lines = journal(OUT)
    del next(line for line in lines if "selection" in line)["selection"]
    (OUT / "journal.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in lines))
    today[:] = lab1
    right(Path("class/bob"))
    assert (
        lab_grade() == lab_regrade(students=("bob",), add="-10", reason="late") == lab_regrade(students=("ann",)) == 0
    )
    assert (the_scale(), points()) == ((80, 100, 0), {"ann": 100, "bob": 90, "cem": 0})
    assert lab_regrade() == lab_grade() == 0
    assert "now has today's tests and points" in capsys.readouterr().out
    assert the_scale() == (len(lab1), 100, sum(test.essential for test in lab1))
    assert points() == {"ann": 100, "bob": 90, "cem": 0}


def test_mixed_maxima_from_a_release_are_corrected(today, capsys):
    lab_grade()
    doubled = [replace(test, points=2 * test.points) for test in today]
    old = open_journal(inherited_course(), OUT).grades["ann"]
    old = replace(old, tests=grades.rescale(old.tests, doubled, "all"), points=200, max_points=200)
    edit_journal(lambda _: True)
    jsonlines.append(OUT / "journal.jsonl", {"event": "graded", "grade": old, "time": 0.0})
    lab_grade()
    assert points()["ann"] == the_scale()[1] == 100
    assert "ann had 200 of 200 points" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("policy", "essential", "total"), [("all", False, 6), ("weighted", False, 7), ("all", True, 5)]
)
def test_reweighting_follows_the_policy_and_the_essential_marks(today, policy, essential, total):
    lab_grade()
    old = open_journal(inherited_course(), OUT).grades["ann"]
    old.tests[0] = replace(old.tests[0], status="failed", pass_rate=0.25, points=0, max_points=0)
    tests = [replace(today[0], points=4, essential=essential), replace(today[1], points=6)]
    assert grades.points(grades.rescale(old.tests, tests, policy)) == total


def test_a_team_has_one_run_and_each_member_their_own_corrections():
    lab_grade("id,team\nann,red\nbob,red\ncem,\n")
    lab_regrade(students=("ann",), add="-5", reason="late")
    lab_grade("id,team\nann,red\nbob,red\ncem,red\n")
    assert (len(events(OUT, "began")), points()) == (1, {"ann": 95, "bob": 100, "cem": 100})
    lab_regrade(students=("bob",))
    assert len(events(OUT, "began")) == 2
    assert [each["before"] for each in results(OUT).values()] == [95, 100, 100]
    (OUT / "submissions/bob/fix.py").touch()
    with pytest.raises(BadUsage, match="one team, but differ"):
        lab_regrade()


def test_unmatched_work_needs_attention_until_it_is_renamed():
    right(Path("class/bbo"))
    assert lab_grade(dry_run=True) == lab_grade() == 3
    assert exported()[1:] == ["100", "0", "0"]
    Path("class/bbo").rename("class/bob")
    assert lab_grade() == 0
    assert points() == {"ann": 100, "bob": 100, "cem": 0}


def test_late_work_does_not_turn_unclear_work_into_no_points():
    shutil.make_archive("class/bob", "zip", right(Path("class/bob")))
    right(Path("late/cem"))
    assert lab_grade() == grade(GradeOptions(inherited_course(), (Path("late"),), OUT, PLAN, ROSTERS)) == 3
    assert exported()[1:] == ["100", "100"]


def test_an_unclear_column_must_be_named_once_before_tests_run():
    with pytest.raises(BadUsage, match="--column"):
        lab_grade(CANVAS)
    assert not OUT.exists()
    lab_grade(CANVAS, column="Lab 1 final")
    assert lab_regrade(students=("ann",), add="-50", reason="late") == 0
    assert exported() == ["Lab 1 final (2)", "20", "10", "0"]


def test_a_dry_run_shows_the_plan_and_writes_nothing(capsys):
    assert lab_grade(CANVAS, column="Lab 1 final", dry_run=True) == 3
    said = capsys.readouterr().out
    for part in ("ann (A): class/ann", "Nothing handed in: 1\n  bob", "'Lab 1 final (2)'", "1 run: roughly"):
        assert part in said
    assert not OUT.exists()


@pytest.mark.parametrize(("seconds", "warns"), [(3600, False), (1, True)])
def test_a_dry_run_warns_if_the_time_limit_is_too_short(capsys, seconds, warns):
    plan = grader.GradingResources(workers=1, seconds=seconds)
    grade(GradeOptions(inherited_course(), (Path("class"),), OUT, plan, (), ("lab1",), dry_run=True))
    assert ("Raise --seconds" in capsys.readouterr().out) == warns


def test_the_median_leaves_out_missing_students(capsys):
    right(Path("class/bob"))
    lab_grade()
    lab_regrade(students=("bob",), add="-1", reason="late")
    lab_grade()
    assert "median 99.5" in capsys.readouterr().out
    assert ">99.5<" in (OUT / "index.html").read_text()


def test_piped_output_shows_progress_before_a_submission_is_finished(today, monkeypatch, capsys):
    monkeypatch.setattr(local, "PROGRESS_INTERVAL", 0)
    monkeypatch.setattr(progress, "PROGRESS_LINE_INTERVAL", 0)
    lab_grade("id\nann\n")
    assert f"0 of 1 submission, {9 / len(today):.0%} of the tests" in capsys.readouterr().out


def test_a_full_disk_stops_the_grading_and_costs_no_points(monkeypatch):
    right(Path("class/bob"))
    run = OUT / "runs/bob/1"
    monkeypatch.setattr(
        shutil, "disk_usage", lambda _: Mock(total=2**30, free=0 if run.exists() else disk_space.MIN_FREE_BYTES)
    )
    with pytest.raises(BadUsage, match="the disk is full"):
        lab_grade()
    assert "bob" not in open_journal(inherited_course(), OUT).grades
    assert not run.exists(), "its results would be taken over"
    assert lab_grade() == 0
    assert (events(OUT, "began"), points()["bob"]) == (["ann", "bob", "bob"], 100)


def late_work(name, roster=None):
    shutil.rmtree("late", ignore_errors=True)
    (right(Path("late", name)) / "lab1_pbservice/late.py").write_text(f"# {name}")
    if roster:
        Path("class.csv").write_text(roster)
    return grade(GradeOptions(inherited_course(), (Path("late"),), OUT, PLAN, ROSTERS if roster else ()))


def test_work_that_is_no_longer_there_keeps_its_grade_unless_it_was_another_students(capsys):
    lab_grade()
    assert late_work("bob") == late_work("cem") == 0
    assert points() == {"ann": 100, "bob": 100, "cem": 100}
    assert "bob: late/bob no longer has this work" in capsys.readouterr().out
    Path("late/cem").rename("late/bob")
    assert grade(GradeOptions(inherited_course(), (Path("late"),), OUT, PLAN)) == 0
    assert points() == {"ann": 100, "bob": 100, "cem": 0}


def test_a_student_who_has_left_the_team_needs_attention_until_the_first_submissions_are_named_again():
    lab_grade("id,team\nann,red\nbob,red\ncem,\n")
    assert late_work("cem", "id,team\nann,red\nbob,\ncem,\n") == 3
    assert "has changed since" in results(OUT)["bob"]["note"]
    assert lab_grade("id,team\nann,red\nbob,\ncem,\n") == 0
    assert points() == {"ann": 100, "bob": 0, "cem": 100}


def test_late_work_leaves_two_teams_with_similar_names_alone():
    right(Path("class/bob"))
    roster = "id,team\nann,Reds\nbob,Red\ncem,\n"
    assert lab_grade(roster) == late_work("cem", roster) == 0
    assert points() == {"ann": 100, "bob": 100, "cem": 100}


def test_work_that_waits_for_its_tests_needs_attention(monkeypatch, capsys):
    lab_grade()
    monkeypatch.setattr(grader, "RunningJob", Mock(side_effect=KeyboardInterrupt))
    assert late_work("bob") == 130
    assert lab_regrade(students=("ann",), add="-1", reason="late") == 3
    assert "No grade yet: bob: some tests are still to run" in capsys.readouterr().out
    assert points() == {"ann": 99, "bob": None, "cem": 0}


@pytest.mark.parametrize(
    ("labs", "keyword", "name"),
    [
        (("lab1",), None, "lab1"),
        (("week2",), None, "week2"),
        (("lab1::A", "lab1::B"), None, "lab1::A lab1::B"),
        (("lab1",), "primary", "lab1"),  # no suite is left out
    ],
)
def test_a_part_of_a_lab_does_not_have_the_name_of_the_lab(lab1, labs, keyword, name):
    course = dataclasses.replace(inherited_course(), settings=CourseSettings(checkpoints={"week2": ("lab1",)}))
    assert points_scale.name(course, JournalHeader(Mock(), lab1, 0.0, Selection(labs, keyword))) == name


@pytest.mark.parametrize(
    "text",
    [
        "student,team,add,reason\n,RED,-10%,late\ncem,,,\n",
        "\ufeffID;Add;Reason\r\nann;-10,0;late\r\n\r\nbob; \u221210 % ;late\r\n",
    ],
)
def test_corrections_come_from_a_file(text):
    lab_grade("id,team\nann,red\nbob,red\ncem,\n")
    Path("late.csv").write_text(text)
    lab_regrade(corrections=Path("late.csv"), dry_run=True)
    assert points()["ann"] == 100
    assert lab_regrade(corrections=Path("late.csv")) == lab_regrade(corrections=Path("late.csv")) == 0
    assert points() == {"ann": 90, "bob": 90, "cem": 0}


@pytest.mark.parametrize(
    ("row", "complaint"),
    [
        ("zoe,-1,late", "line 3: out has no grade of 'zoe'"),
        ("bob,ten,late", "line 3: a correction needs a number"),
        ("bob,-1,", "line 3: a correction needs a student or a team, and a reason"),
        ("ann,-2,late", "line 3: ann has a second correction"),
        ("bob,-1,5,late", "line 3: there are more cells than columns"),
    ],
)
def test_a_wrong_row_of_corrections_changes_no_grade(row, complaint):
    lab_grade()
    Path("late.csv").write_text(f"student,add,reason\nann,-1,late\n{row}\n")
    with pytest.raises(BadUsage, match=complaint):
        lab_regrade(corrections=Path("late.csv"))
    assert open_journal(inherited_course(), OUT).grades["ann"].total == 100


@pytest.mark.parametrize("cause", ["", "not loaded"])
def test_only_the_cause_of_a_failure_stops_a_regrade_and_not_its_text(today, monkeypatch, cause):
    lab_grade()
    failure = Failure("shard 3 cannot be imported:", 1, "", "", logs={"vs": "x cannot be imported:"}, cause=cause)
    attempts = [replace(test, status="failed", runs=1, failed_seeds=[1], failure=failure) for test in today]
    result = GradingResult("graded", "", grades.test_grades(today, attempts, {}, ""), 1.0)
    monkeypatch.setattr(grader, "RunningJob", lambda *_: Mock(poll=lambda: result))
    with pytest.raises(BadUsage, match="loaded before") if cause else nullcontext():
        lab_regrade()
    assert points()["ann"] == (100 if cause else 0)


def test_students_who_swap_teams_get_the_files_of_their_new_teams():
    (right(Path("class/bob")) / "blue.txt").touch()
    lab_grade("id,team\nann,red\nbob,blue\ncem,red\ndan,blue\n")
    assert lab_grade("id,team\nann,red\nbob,blue\ncem,blue\ndan,red\n") == 0
    assert {file.parent.name for file in OUT.glob("submissions/*/blue.txt")} == {"bob", "cem"}


@pytest.mark.parametrize("late_first", [False, True])
def test_after_a_team_is_split_each_gets_their_own_work_or_needs_attention(late_first):
    lab_grade("id,team\nann,red\nbob,red\n")
    late_work("bob")
    split = "id,team\nann,\nbob,\n"
    if late_first:
        assert late_work("bob", split) == 3
    assert lab_grade(split) == late_work("bob") == 0
    assert {name: Path(each["source"]).parts[-2:] for name, each in results(OUT).items()} == {
        "ann": ("class", "ann"),
        "bob": ("late", "bob"),
    }
    assert [file.parts[2] for file in OUT.glob("submissions/*/*/late.py")] == ["bob"]


def test_a_team_with_two_works_from_different_calls_needs_attention():
    (right(Path("class/bob")) / "own.txt").touch()
    lab_grade("id,team\nann,red\nbob,\ncem,\n")
    assert late_work("cem", "id,team\nann,red\nbob,red\ncem,\n") == late_work("cem") == 3
    assert late_work("bob") == 0


def test_a_damaged_late_archive_replaces_nothing():
    lab_grade()
    Path("late").mkdir()
    Path("late/ann.zip").write_text("junk")
    assert grade(GradeOptions(inherited_course(), (Path("late"),), OUT, PLAN)) == 3
    assert (points()["ann"], (OUT / "submissions/ann").is_dir()) == (None, True)
    assert (lab_grade(), exported()[1]) == (0, "100")


def test_a_dry_run_notices_late_work_without_a_row(capsys):
    lab_grade()
    right(Path("late/zoe"))
    assert grade(GradeOptions(inherited_course(), (Path("late"),), OUT, PLAN, dry_run=True)) == 3
    assert "zoe is not graded: roster.csv has no row for this submission" in capsys.readouterr().out


def test_a_student_who_is_no_longer_listed_does_not_hold_back_the_late_work_of_the_team():
    lab_grade("id,team\nann,red\nbob,red\ncem,red\n")
    late_work("ann", "id,team\nann,red\nbob,red\n")
    assert exported()[1:] == ["100", "100"]
