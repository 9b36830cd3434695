"""Tables of extensions and corrections, as people save them. Di is two days late, and so has 8 of 10 points."""

import shutil
from datetime import date, datetime
from pathlib import Path

import openpyxl
import pytest

from labs.support.exit_status import BadUsage
from tests.grade.office import DUE, GOOD, OUT, column, hand_in, totals, write


@pytest.fixture(autouse=True)
def _graded(office):
    Path("list.csv").write_text('id,name,email,team\n0101,"Müller, Di",di@example.edu,07\n0102,Bo Ray,,\n')
    write(Path("class/0102"), GOOD)
    hand_in(office, "class/0101", GOOD, f"{DUE} --roster list.csv --handed-in '2026-03-04 10:00'")


def workbook(*rows, number_format=None):
    book = openpyxl.Workbook()
    for row in rows:
        book.active.append(row)
    if number_format:
        book.active.cell(len(rows), 2).number_format = number_format
    book.save("table.xlsx")
    return "table.xlsx"


@pytest.mark.parametrize(
    "text",
    [
        "student;extension\r\n101;04.03.2026 12:00\r\n",
        "Extensions\n\nStudent ID\tExtension (days)\n101.0\t2\nTotal\t2\n",
        "Last name,First name,New due date\nMuller,Di,4 March 2026\nRay,Bo,-\n",
        "Name,E-Mail,Extended until\nDi Mu\N{COMBINING DIAERESIS}ller,di@elsewhere.org,2026-03-04\n",
        'Student:,Handed-in\n"Müller,\N{NO-BREAK SPACE}Di",2 Mar 2026 11pm\n',
        "group,extension,handed in\n7,48 hours\n",
    ],
)
@pytest.mark.sampled
def test_each_form_of_a_table_gives_the_same_extension(office, text):
    Path("table.csv").write_text(text, encoding="utf-16")
    office.lab("regrade out --extensions table.csv")
    assert column() == ["10", "8"]


@pytest.mark.parametrize(
    ("cell", "points"),
    [(date(2026, 3, 4), "10"), (datetime(2026, 3, 4), "9"), (datetime(2026, 3, 4, 10), "10"), (1, "9")],
)
@pytest.mark.sampled
def test_a_day_in_a_workbook_means_its_end_unless_it_shows_a_time(office, cell, points):
    said = office.lab(f"regrade out --extensions {workbook(['student', 'extension'], [101, cell])}", None)
    assert (totals()[0], "ends at 00:00" in said) == (points, cell == datetime(2026, 3, 4))


@pytest.mark.parametrize(
    ("heading", "cell", "number_format", "points"),
    [
        ("add", -0.1, "0%", "7"),
        ("add", -0.1, "0.0", "7.9"),
        ("add (%)", -10, "0", "7"),
        ("Add", "\N{EN DASH}2 pts", "@", "6"),
    ],
)
@pytest.mark.sampled
def test_a_percentage_in_a_workbook_stays_a_percentage(office, heading, cell, number_format, points):
    file = workbook(["student", heading, "reason"], [101, cell, "style"], number_format=number_format)
    office.lab(f"regrade out --corrections {file}")
    assert column()[0] == points


def test_a_second_sheet_with_such_a_table_needs_attention(office):
    book = openpyxl.load_workbook(workbook(["student", "extension"], [101, 1]))
    book.copy_worksheet(book.active).title = "Lab 2"
    book.save("table.xlsx")
    assert "The sheet 'Lab 2' is not read" in office.lab("regrade out --extensions table.xlsx", 3)


def test_a_row_of_a_team_may_have_its_name_and_a_contact(office):
    Path("list.csv").write_text("id,email,team\n0101,di@example.edu,red\n0102,,red\n")
    shutil.rmtree("out")
    shutil.rmtree("class/0102")
    office.lab(f"grade class {OUT} --roster list.csv")
    Path("table.csv").write_text("team,name,email,add,reason\nred,red,di@example.edu,-1,style")
    office.lab("regrade out --corrections table.csv")
    assert column() == ["9", "9"]


def test_formulas_without_results_are_refused(office):
    with pytest.raises(BadUsage, match="formulas in 'extension' have no results"):
        office.lab(f"regrade out --extensions {workbook(['student', 'extension'], [101, '=1+1'])}")


@pytest.mark.parametrize(
    ("heading", "status"),
    [
        ("notes", 0),
        ("add", 0),
        ("turned in at", 3),
        ("extention", 3),
        ("Extension 2", 3),
        ("days", 3),
        ("Submission Date", 3),
        ("Grace", 3),
        ("Lab", 3),
    ],
)
@pytest.mark.sampled
def test_a_column_that_is_not_read_is_named(office, heading, status):
    Path("table.csv").write_text(f"student,extension,{heading},empty\n101,1,5,\n")
    said = office.lab("regrade out --extensions table.csv", status)
    assert f"The column {heading!r} is not read" in said
    assert ("'empty'" not in said, column()[0]) == (True, "9")


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        (
            "student,extension\n102,1\n101,3/4/2026",
            "line 3: cannot read the time '3/4/2026': the order of day and month",
        ),
        ("id,name,extension\n101,Bo Ray,1", "'101' and 'Bo Ray' are different students"),
        ("id,name,extension\n77,Ray Bo,1", "has no grade of '77'"),
        ("student,extension,Extension\n101,1,2", "has the columns 'extension' and 'Extension'"),
        ("student,Lab 1\n101,1", "and a column 'extension' or 'handed in', but has 'student', 'Lab 1'"),
        ("student,handed in\n101,2026-03-03\nDi Müller,2026-03-04", "has two times"),
        ("student,handed in\n101,2025-03-03", "Correct the year"),
    ],
)
@pytest.mark.sampled
def test_an_unclear_table_changes_nothing(office, text, complaint):
    Path("table.csv").write_text(text)
    with pytest.raises(BadUsage, match=complaint):
        office.lab("regrade out --extensions table.csv")


@pytest.mark.parametrize("name", ["Di Müller", "müller,\N{NO-BREAK SPACE}di", "101", "DI@example.edu"])
@pytest.mark.sampled
def test_an_option_takes_the_same_names(office, name):
    office.lab(f"regrade out --student '{name}' --extension 1")
    assert column() == ["9", "8"]
