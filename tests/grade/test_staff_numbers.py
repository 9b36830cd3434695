"""Numbers from staff never count twice, and are never replaced, without a question."""

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from labs.course import read_course
from labs.grade.ledger.grades import Correction
from labs.grade.upgrade import open_journal
from labs.support import jsonlines
from tests.grade.classes import journal
from tests.grade.office import DUE, GOOD, OUT, WEAK, Code, column, hand_in, imported

ANN = "regrade out --student ann"


def answer(office, said, label):
    office.follow(re.search(f"{label}: .*", said)[0])


def grade_with_cell(office, cell, status=0, options=""):
    Path("list.csv").write_text(f"id,viewservice\nann,{cell}\n")
    return office.lab(f"grade class {OUT} --roster list.csv {options}", status)


@pytest.mark.parametrize(
    ("label", "points"), [("to remove it", "6"), ("only the difference", "7"), ("for something else", "9")]
)
@pytest.mark.sampled
def test_points_for_a_wrong_test_are_questioned_once_it_is_fixed(office, label, points):
    office.wrong_tests = [2]
    hand_in(office, "class/ann", WEAK)
    office.run(f"{ANN} --add 3 --reason appeal")
    office.wrong_tests = []
    answer(office, office.lab("regrade out", 3), label)
    assert column() == [points]


@pytest.mark.parametrize("way", ["no weight", "new work", "extension", "another test fails"])
@pytest.mark.sampled
def test_the_points_may_come_in_any_way(office, way):
    office.wrong_tests = [2]
    hand_in(office, "class/ann", GOOD, f"{DUE} --handed-in 2026-03-03")
    office.run(f"{ANN} --add 1 --reason appeal")
    office.wrong_tests = [0] if way == "another test fails" else []
    if way == "no weight":
        office.points_today = [4, 3, 0, 1]
        said = office.lab("regrade out --points", 3)
    elif way == "new work":
        said = hand_in(office, "mailed/ann", Code([1], 4, False), "--handed-in 2026-03-04", 3)
    else:
        said = office.lab(f"{ANN} --extension 1" if way == "extension" else ANN, 3)
    assert "may count twice" in said


def test_a_deduction_is_questioned_once_a_test_takes_the_points_too(office):
    hand_in(office, "class/ann", GOOD)
    office.run(f"{ANN} --add -2 --reason 'loses data'")
    office.run(f"{ANN} --add 1 --reason bonus")
    office.wrong_tests = [2]
    assert re.findall("correction (.*) may count twice", office.lab(ANN, 3)) == ["'loses data' (-2)"]
    office.wrong_tests, office.points_today = [], [8, 6, 4, 2]
    office.lab("regrade out")


@pytest.mark.parametrize(("still_wrong", "label"), [([], "to remove it"), ([1], "only the difference")])
def test_an_outdated_undo_is_questioned_until_it_is_removed_or_reduced(office, still_wrong, label):
    hand_in(office, "class/ann", WEAK)
    office.wrong_tests = [1, 2]
    _, undo = office.run(ANN)
    office.wrong_tests = still_wrong
    office.run(ANN)
    office.follow(undo, 3)
    office.follow(undo, 3)
    answer(office, office.lab("grade --out out", 3), label)
    assert column() == ["6"]


def test_a_fresh_undo_raises_no_question_but_is_only_for_its_hand_in(office):
    hand_in(office, "class/ann", GOOD, f"{DUE} --handed-in 2026-03-03")
    for wrong_tests in ([2], [1, 2]):
        office.wrong_tests = wrong_tests
        office.follow(office.run(ANN)[1])
    office.points_today = [8, 6, 4, 2]
    office.lab("regrade out --points")
    assert "gives back more" in hand_in(office, "mailed/ann", WEAK, "--handed-in 2026-03-04", 3)


def test_exported_points_of_a_student_without_work_can_be_undone(office):
    def grade_with(cell, status=0):
        Path("list.csv").write_text(f"id,viewservice\nann,{cell}\nbo,10\n")
        hand_in(office, "class/bo", GOOD, "--roster list.csv", status)
        return imported()

    grade_with("", 3)
    office.lab(f"{ANN} --accept zero")
    _, undo = office.run(f"{ANN} --add 5 --reason oral")
    assert grade_with("") == [["ann", "5"]]
    office.follow(re.search("to undo: .*", undo)[0])
    assert grade_with(5) == [["ann", "0"]]
    grade_with(0)
    assert grade_with(5) == [], "this one was typed"


@pytest.mark.parametrize("decision", ["keep", "replace"])
def test_a_dry_run_of_an_answer_settles_the_question_but_is_not_saved(office, decision):
    hand_in(office, "class/ann", WEAK)
    grade_with_cell(office, 8, 3)
    assert "Please decide" not in office.lab(f"regrade out --gradebook {decision} --dry-run")
    assert office.run("grade --out out")[0] == 3


def test_the_same_table_of_corrections_again_is_no_answer(office):
    hand_in(office, "class/ann", WEAK)
    Path("table.csv").write_text("student,add,reason\nann,4,appeal\n")
    office.run("regrade out --corrections table.csv")
    hand_in(office, "class/ann", GOOD, status=3)
    office.lab("regrade out --corrections table.csv", 3)


def test_a_kept_number_stays_and_is_questioned_again_when_the_grade_changes(office):
    hand_in(office, "class/ann", WEAK)
    assert "the gradebook has 8" in grade_with_cell(office, 8, 3, "--dry-run")
    answer(office, grade_with_cell(office, 8, 3), "to leave the gradebook as it is")
    grade_with_cell(office, "8.00")
    said = hand_in(office, "class/ann", GOOD, status=3)
    assert (imported(), column()) == ([], [""])
    answer(office, said, "to export the grade here")
    assert office.fresh_import() == ["10"]
    grade_with_cell(office, 9, 3)
    office.lab("regrade out --gradebook replace")


def test_an_earlier_grade_that_staff_have_typed_back_is_questioned(office):
    hand_in(office, "class/ann", GOOD)
    hand_in(office, "class/ann", WEAK)
    for cell, status, result in [(10, 0, [["ann", "6"]]), (6, 0, []), (10, 3, [])]:
        grade_with_cell(office, cell, status)
        assert imported() == result


def test_a_journal_with_whole_grades_gets_both_questions(office):
    """The first releases stored these, and no exports."""
    grades = []
    for code in (WEAK, GOOD):
        hand_in(office, "class/ann", code)
        grades.append(open_journal(read_course(""), Path("out")).grades["ann"])
    file = Path("out/journal.jsonl")
    header = next(event for event in journal(file.parent) if event["event"] == "opened")
    jsonlines.write(file, [header])
    for grade in grades:
        corrected = replace(grade, points=grade.total + 1, corrections=[Correction(1, "appeal")])
        jsonlines.append(file, {"event": "graded", "grade": corrected, "time": 1.0})
    answer(office, office.run("grade --out out")[1], "to remove it")
    grade_with_cell(office, 8, 3)
    grade_with_cell(office, 7)
    assert office.fresh_import() == ["10"]
