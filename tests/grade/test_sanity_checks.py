"""The slips of tired staff, and the advice that they follow. `Office.lab` checks the laws for each command."""

from datetime import datetime
from pathlib import Path

import pytest

from labs.grade import plan
from labs.support.exit_status import BadUsage
from tests.grade import platforms
from tests.grade.office import DUE, GOOD, OUT, WEAK, column, hand_in, totals, write
from tests.grade.platforms import Upload


def attempt(folder, student, day):
    return f"{folder}/Lab_{student}_attempt_2026-03-{day:02}-12-00-00_lab"


def next_lab(students, has_this_lab):
    for student in students:
        write(Path(attempt("next", student, 20)), GOOD, package="lab2_kvpaxos")
        if has_this_lab:
            write(Path(attempt("next", student, 20)), GOOD)


@pytest.mark.parametrize("has_this_lab", [False, True])
@pytest.mark.parametrize(("students", "due"), [(["ann"], "--due 2026-03-21"), (["ann", "bo"], "")])
def test_the_next_lab_is_refused_in_this_folder(office, students, due, has_this_lab):
    hand_in(office, attempt("class", "ann", 4), GOOD, DUE)
    next_lab(students, has_this_lab)
    with pytest.raises(BadUsage, match=r"have lab2_kvpaxos.* use a new --out"):
        office.lab(f"grade next --out out {due}")
    assert column() == ["8"]


def test_with_the_old_lab_in_the_command_too_it_needs_attention_and_can_be_undone(office):
    hand_in(office, attempt("class", "ann", 4), WEAK, DUE)
    next_lab(["ann"], has_this_lab=True)
    said = office.lab(f"grade next {OUT} --due 2026-03-21", 3)
    assert "Was it meant for another --out?" in said
    assert said.count("to undo") == 2


def test_a_late_student_may_have_begun_the_next_lab(office):
    hand_in(office, attempt("class", "ann", 1), WEAK, DUE)
    next_lab(["ann"], has_this_lab=True)
    office.lab("grade next --out out --late-penalty 1%")
    assert column() == ["8.2"]


def test_a_new_due_date_lists_the_grades_that_rise(office):
    hand_in(office, attempt("class", "ann", 4), GOOD, DUE)
    assert "  ann: from 8 to 10 of 10: no longer late" in office.lab(f"grade class {OUT} --due 2026-03-21")


@pytest.mark.parametrize(("students", "day"), [(("ann", "bo", "cy"), 4), (("ann", "bo"), 20)])
def test_the_due_date_of_the_last_lab_needs_attention_in_a_new_folder(office, students, day):
    for student in students:
        write(Path(attempt("class", student, day)), GOOD)
    for _ in range(2):
        said = office.lab(f"grade class {OUT} {DUE}", 3)
        assert ("every attempt with a time is late" in said, set(column())) == (True, {""})
    office.follow(said)
    office.lab(f"grade class {OUT} {DUE}")


@pytest.mark.parametrize(
    ("name", "cell", "doubt"), [("Warm-up", "7", "Is --column right?"), ("Lab 2", "", "looks like that of lab2")]
)
def test_the_column_of_the_last_lab_needs_attention(office, name, cell, doubt):
    Path("list.csv").write_text(f"id,{name},viewservice\nann,{cell},\n")
    assert doubt in hand_in(office, "class/ann", GOOD, f"--roster list.csv --column '{name}'", 3)


def test_the_time_of_the_last_labs_mail_needs_attention(office):
    hand_in(office, "class/ann", GOOD, DUE)
    assert "left over from another lab" in hand_in(office, "mailed/bo", GOOD, "--handed-in 2026-02-11", 3)
    office.lab(f"grade mailed {OUT} --handed-in 2026-02-11", 3)


def test_an_older_command_does_not_give_newer_mail_its_time(office):
    hand_in(office, "mailed/ann", WEAK, f"{DUE} --handed-in 2026-03-03")
    hand_in(office, "mailed/ann", GOOD, "--handed-in 2026-03-05")
    assert "no time changes" in office.lab(f"grade mailed {OUT} --handed-in 2026-03-03")
    assert column() == ["7"]


def test_a_choice_holds_in_a_new_export_with_the_same_submission(office):
    uploads = [Upload("ann", 1, datetime(2026, 3, 1), WEAK), Upload("ann", 2, datetime(2026, 3, 9), GOOD)]
    for name, count in (("first", 1), ("second", 2), ("third", 2)):
        platforms.download(platforms.gradescope, name, uploads[:count])
    office.lab(f"grade first {OUT} {DUE}")
    office.follow(office.lab(f"grade second {OUT}"))
    office.lab(f"grade third {OUT}")
    assert column() == ["6"]


def test_repeating_the_time_of_new_mail_leaves_earlier_mail_alone(office):
    hand_in(office, "mailed/ann", GOOD, f"{DUE} --handed-in 2026-03-03")
    hand_in(office, "mailed/bo", GOOD, "--handed-in 2026-03-05")
    with pytest.raises(BadUsage, match="different times already"):
        office.lab(f"grade mailed {OUT} --handed-in 2026-03-06")
    assert column() == ["9", "7"]


def test_the_time_of_new_mail_is_not_that_of_earlier_mail_without_one(office):
    hand_in(office, "class/cy", GOOD, DUE)
    hand_in(office, "mailed/ann", GOOD, status=3)
    hand_in(office, "mailed/bo", GOOD, "--handed-in 2026-03-05", 3)
    office.lab(f"grade mailed {OUT} --handed-in 2026-03-03")
    assert column() == ["9", "7", "10"]


def test_the_same_files_in_a_later_mail_keep_their_time(office):
    hand_in(office, "tuesday/ann", GOOD, f"{DUE} --handed-in 2026-03-03")
    assert "they keep their time" in hand_in(office, "saturday/ann", GOOD, "--handed-in 2026-03-07")
    assert column() == ["9"]


@pytest.mark.parametrize(("was_graded", "status"), [(True, 0), (False, 3)])
def test_an_old_export_does_not_break_up_a_team_on_gradescope(office, was_graded, status):
    alone = [Upload("ann", 1, datetime(2026, 3, 1), WEAK), Upload("bo", 2, datetime(2026, 3, 1), WEAK)]
    platforms.download(platforms.gradescope, "old", alone)
    platforms.download(platforms.gradescope, "new", [*alone, Upload("ann", 3, datetime(2026, 3, 2), GOOD, ("bo",))])
    if was_graded:
        office.lab(f"grade old {OUT}")
    office.lab(f"grade new {OUT}")
    office.lab(f"grade old {OUT}", status)
    assert totals() == ["10", "10"]


@pytest.mark.parametrize("roster", ["", "--roster list.csv"])
@pytest.mark.parametrize(
    ("student", "day", "points"),
    [
        ("100", "2026-03-01", ["6", "6", "6"]),
        ("100", "2026-03-03", ["9", "9", "6"]),
        ("102", "2026-03-03", ["6", "6", "9"]),
    ],
)
@pytest.mark.sampled
def test_mailed_work_keeps_the_teams_of_gradescope(office, roster, student, day, points):
    uploads = [Upload("ann", 1, datetime(2026, 3, 2), WEAK, ("bo",)), Upload("cy", 2, datetime(2026, 3, 2), WEAK)]
    platforms.download(platforms.gradescope, "class", uploads)
    platforms.class_list(platforms.gradescope, {"ann": "", "bo": "", "cy": ""}, uploads)
    office.lab(f"grade class {OUT} {DUE} {roster}")
    hand_in(office, f"mailed/{student}", GOOD, f"--handed-in {day}")
    for source in ("class", "mailed"):
        office.lab(f"grade {source} {OUT}")
        assert (column(), column("name")) == (points, ["ann", "bo", "cy"])


def test_mail_with_a_wrong_name_leaves_no_student_behind(office):
    Path("list.csv").write_text("id\nann\nbo\n")
    hand_in(office, "class/ann", GOOD, f"{DUE} --roster list.csv", 3)
    hand_in(office, "mailed/my-lab", GOOD, "--handed-in 2026-03-03", 3)
    Path("mailed/my-lab").rename("mailed/bo")
    office.lab(f"grade mailed {OUT} --handed-in 2026-03-03")
    assert (column("id"), column()) == (["ann", "bo"], ["10", "9"])


def test_new_work_in_the_name_of_a_partner_who_has_dropped_needs_attention(office):
    Path("list.csv").write_text("id,team\nann,red\nbo,red\n")
    hand_in(office, "class/red", WEAK, "--roster list.csv")
    Path("list.csv").write_text("id,team\nann,red\n")
    office.lab(f"grade class {OUT} --roster list.csv")
    hand_in(office, "mailed/bo", GOOD, status=3)
    Path("mailed/bo").rename("mailed/red")
    office.lab(f"grade mailed {OUT}")
    assert column()[0] == "10"


def test_a_team_whose_members_are_graded_alone_can_be_named(office):
    Path("list.csv").write_text("id,team\nann,red\nbo,red\n")
    write(Path("class/bo"), WEAK)
    hand_in(office, "class/ann", GOOD, "--roster list.csv", 3)
    office.lab("regrade out --team red --add -1 --reason style", 3)
    assert (totals(), column()) == (["9", "5"], ["", ""])


def test_mail_of_the_next_lab_does_not_become_late_work(office):
    Path("list.csv").write_text("id\nann\nbo\n")
    hand_in(office, "class/ann", GOOD, f"{DUE} --roster list.csv", 3)
    write(Path("mailed/bo"), GOOD, package="lab2_kvpaxos")
    with pytest.raises(BadUsage, match="use a new --out"):
        office.lab("grade mailed --out out --handed-in 2026-03-20")


def test_days_late_are_listed_even_if_they_cost_no_points(office):
    """The gradebook counts them as slip days."""
    hand_in(office, attempt("class", "ann", 4), GOOD, f"{DUE} --late-penalty 0")
    assert "ann: from 10 to 10 of 10: no longer late (before: 2 days)" in office.lab("regrade out --due 2026-03-21")


def test_the_changes_of_a_killed_command_are_listed_by_the_next(office, monkeypatch):
    hand_in(office, attempt("class", "ann", 4), GOOD, DUE)
    with monkeypatch.context() as killed:
        killed.setattr(plan, "publish", lambda *_: 0)
        office.run(f"grade class {OUT} --due 2026-03-21")
    assert "ann: from 8 to 10" in office.lab(f"grade class {OUT} --due 2026-03-21")


@pytest.mark.parametrize("limit", ["", "--late-days 1"])
def test_no_advice_gives_the_work_of_a_former_team_to_new_partners(office, limit):
    write(Path(attempt("class", "blue", 1)), GOOD)
    Path("list.csv").write_text("id,team\nann,red\nbo,blue\ndi,blue\n")
    hand_in(office, attempt("class", "red", 4), GOOD, f"{DUE} {limit} --roster list.csv")
    Path("list.csv").write_text("id,team\nann,red\nbo,blue\ndi,red\n")
    said = office.lab(f"grade class {OUT} --roster list.csv")
    assert "correct the roster" in said
    assert "--choose" not in said


def test_no_advice_names_a_team_that_is_gone(office):
    first = Upload("ann", 1, datetime(2026, 3, 1), GOOD, ("bo",))
    platforms.download(platforms.gradescope, "class", [first])
    office.lab(f"grade class {OUT}")
    office.lab("regrade out --team submission_1 --add 1 --reason 'a\N{NO-BREAK SPACE}report'")
    platforms.download(platforms.gradescope, "class", [first, Upload("bo", 2, datetime(2026, 3, 2), GOOD)])
    said = office.lab(f"grade class {OUT}", 3)
    assert ("has left team submission_1" in said, "--team" in said) == (True, False)


def test_an_undo_names_the_grades_that_it_cannot_bring_back(office):
    Path("list.csv").write_text("id\nann\nbo\n")
    hand_in(office, attempt("class", "ann", 1), GOOD, "--roster list.csv", 3)
    office.lab("regrade out --accept zero")
    write(Path(attempt("class", "bo", 2)), GOOD)
    assert "No command brings back the earlier grade of bo." in hand_in(office, attempt("class", "ann", 2), WEAK)


def test_worse_results_of_a_regrade_can_be_undone(office, monkeypatch):
    hand_in(office, attempt("class", "ann", 4), GOOD, DUE)
    monkeypatch.setattr("tests.grade.office.read", lambda _: WEAK)  # staff have made a test stricter
    office.follow(office.lab("regrade out"))
    assert column() == ["8"]


@pytest.mark.parametrize("lost", ["opened", "handed in"])
def test_a_journal_that_has_lost_lines_is_refused(office, lost):
    hand_in(office, "class/ann", GOOD)
    file = Path("out/journal.jsonl")
    file.write_text("".join(line for line in file.read_text().splitlines(True) if f'"event":"{lost}"' not in line))
    with pytest.raises(BadUsage, match="has lost lines"):
        office.lab("regrade out --hand-ins")


def test_a_fresh_roster_needs_no_submissions(office):
    Path("list.csv").write_text("id,team\nann,\n")
    hand_in(office, "class/ann", GOOD, "--roster list.csv")
    Path("list.csv").write_text("id,team\nann,red\nbo,red\ncy,\n")
    assert office.fresh_import(3) == ["10", "10"]
    assert column() == ["10", "10", ""]


def test_a_list_of_paths_takes_away_only_the_work_that_it_has_named(office):
    write(Path("class/ann"), GOOD)
    write(Path("class/cy"), GOOD)
    Path("list.csv").write_text("id,path\nann,class/ann\nbo,\ncy,class/cy\n")
    office.lab(f"grade {OUT} --roster list.csv", 3)
    hand_in(office, "mailed/bo", WEAK, status=None)
    Path("list.csv").write_text("id,path\nann,class/ann\nbo,\ncy,\n")
    office.confirmed(f"grade {OUT} --roster list.csv")
    assert column() == ["10", "6", "0"]


@pytest.mark.parametrize("option", ["--policy all", "--patience 1"])
def test_an_option_that_differs_from_the_folder_is_refused_even_with_its_default_value(office, option):
    hand_in(office, "class/ann", GOOD, "--policy weighted")
    with pytest.raises(BadUsage, match="other tests or options"):
        office.lab(f"grade class --out out {option}")
    office.lab("grade class --out out")
