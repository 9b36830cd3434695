"""Points that staff give by hand for refused work."""

from pathlib import Path

import pytest

from tests.grade.office import GOOD, OUT, column, write

BY_HAND = "regrade out --student bob --reason 'graded by hand' --add"
GRADE = f"grade in {OUT} --roster class.csv"


@pytest.fixture
def refused(office):
    write(Path("in/ann"), GOOD)
    Path("in/bob.7z").write_bytes(b"7z")
    Path("class.csv").write_text("id,viewservice\nann,\nbob,\n")
    office.lab(GRADE, 3)
    return office


def test_points_by_hand_are_exported_until_they_are_removed(refused):
    refused.lab(f"{BY_HAND} 75%")
    assert column() == ["10", "7.5"]
    assert refused.fresh_import(roster="class.csv") == ["10", "7.5"]
    refused.lab(f"{BY_HAND} 8")
    assert column() == ["10", "8"]
    said = refused.lab(f"{BY_HAND} 0", 3)
    assert "Please decide: bob: the work was refused" in said
    assert column() == ["10", ""]
    refused.lab("regrade out --accept zero")
    assert column() == ["10", "0"]


def test_a_typed_number_stays_until_staff_decide(refused):
    Path("class.csv").write_text("id,viewservice\nann,\nbob,4\n")
    refused.lab(GRADE, 3)
    assert "the gradebook has 4" in refused.lab(f"{BY_HAND} 8", 3)
    assert column() == ["10", ""]
    refused.lab("regrade out --gradebook replace")
    assert column() == ["10", "8"]


@pytest.mark.parametrize(
    ("rows", "cell"),
    [("ann,1,bonus\nbob,1,bonus", ""), ("bob,-1,style", ""), ("ann,-1,style\nbob,6,by hand", "6"), ("bob,6,read", "6")],
)
def test_a_bonus_for_the_class_or_a_deduction_is_no_answer(refused, rows, cell):
    Path("fix.csv").write_text(f"id,add,reason\n{rows}\n")
    said = refused.lab("regrade out --corrections fix.csv", 0 if cell else 3)
    assert column()[1] == cell
    assert "handed out by the course" not in said


def test_points_for_missing_work_do_not_answer_for_an_archive_that_comes_later(office):
    write(Path("in/ann"), GOOD)
    Path("class.csv").write_text("id,viewservice\nann,\nbob,\n")
    office.confirmed(GRADE)
    office.lab(f"{BY_HAND} 1")
    Path("in/bob.7z").write_bytes(b"7z")
    assert "to give 1 point: " in office.lab(GRADE, 3)
