"""Rosters from Canvas, Moodle and Excel, and the files with points that they can import."""

import csv
import io
from pathlib import Path
from typing import Final

import pytest

from labs.course import inherited_course
from labs.grade.intake import find_submissions, gradebook_export, matching, roster
from labs.grade.ledger.grades import FORMAT_VERSION, ClassResult, Grade
from labs.support.exit_status import BadUsage

CANVAS: Final = """\
Student,ID,SIS User ID,SIS Login ID,Section,Lab 1 (4711),Lab 2 (4712),Current Score
,,,,,Manual Posting,,
    Points Possible,,,,,100.00,100.00,(read only)
"Lee, Ann",101,u0101,alee,CS 240,,80.00,80.00
"Müller, Bo",102,u0102,bmueller,CS 240,55.50,,
"O'Neil, Zoé",103,u0103,zoneil,CS 240,,,
"Student, Test",900,,,CS 240,,,
"""
GRADEBOOK: Final = """\
"First name","Last name","ID number","Email address","Assignment: Lab 1 (Real)","Last downloaded from this course"
Ann,Lee,u0101,ann.lee@example.org,-,1766480000
Bo,Müller,u0102,bo.mueller@example.org,55.50,1766480000
Zoé,O'Neil,u0103,zoe.oneil@example.org,-,1766480000
"""
WORKSHEET: Final = """\
Identifier,"Full name","Email address",Status,Grade,"Maximum Grade","Last modified (grade)","Feedback comments"
"Participant 101","Ann Lee",ann.lee@example.org,"Submitted for grading",,100.00,-,
"Participant 102","Bo Müller",bo.mueller@example.org,"Submitted for grading",,100.00,-,"see ""me"" soon"
"Participant 103","Zoé O'Neil",zoe.oneil@example.org,"No submission",,100.00,-,
"""
PLAIN: Final = "id,name\n101,Ann Lee\n102,Bo Müller\n103,Zoé O'Neil\n"


def written(file: Path, text: str, separator: str = ",", encoding: str = "utf-8", first: str = "") -> Path:
    """Save a table as a spreadsheet program would. The file begins with the text `first`."""
    table = io.StringIO()
    csv.writer(table, delimiter=separator).writerows(csv.reader(io.StringIO(text)))
    file.write_bytes((first + table.getvalue()).encode(encoding))
    return file


def result(**points: float) -> ClassResult:
    """Make the result of lab 1 with the points of each student."""
    grades = [
        Grade(id=name, name=name, points=each, folder="", source="", outcome="graded", max_points=100, tests=[])
        for name, each in points.items()
    ]
    return ClassResult(FORMAT_VERSION, "lab1", 0, 100, "all", [], grades)


def with_points(table, grades):
    return gradebook_export.plan(table, grades).content


def rows(content: bytes, separator: str = ",", encoding: str = "utf-8-sig") -> list[list[str]]:
    """Return the cells of a CSV file."""
    return list(csv.reader(io.StringIO(content.decode(encoding), newline=""), delimiter=separator))


@pytest.mark.parametrize(
    ("separator", "encoding", "first"),
    [
        (",", "utf-8", ""),
        (",", "utf-8-sig", ""),
        (";", "cp1252", ""),
        (";", "utf-8-sig", "sep=;\r\n"),
        ("\t", "utf-16", ""),  # "Unicode text" in Excel
        (",", "utf-8", "CS 240,,\r\n,,\r\n"),  # a title above the table
    ],
)
@pytest.mark.parametrize("text", [CANVAS, GRADEBOOK, WORKSHEET, PLAIN], ids=["canvas", "gradebook", "sheet", "plain"])
def test_class_lists_of_all_programs_can_be_read(
    tmp_path: Path, text: str, separator: str, encoding: str, first: str
) -> None:
    table = roster.read(written(tmp_path / "class.csv", text, separator, encoding, first))
    names = [table.name(row).replace("Lee, Ann", "Ann Lee") for row, _ in table.students([])]
    assert len(names) == 3
    assert names[0] == "Ann Lee"
    assert "Müller" in names[1]
    assert table.column("id", "id number", "identifier") is not None


@pytest.mark.parametrize(
    ("text", "submissions", "ids"),
    [
        (CANVAS, ("101", "103"), ["101", "102", "103"]),
        (CANVAS, ("101", "900"), ["101", "102", "103", "900"]),  # staff handed in something as the test student
        (CANVAS, ("alee", "zoneil"), ["alee", "bmueller", "zoneil"]),
        (CANVAS.replace("101", "101.0"), ("101",), ["101", "102", "103"]),
        (WORKSHEET, ("101", "103"), ["101", "102", "103"]),
        (GRADEBOOK, ("u0101", "u0103"), ["u0101", "u0102", "u0103"]),
        (GRADEBOOK, ("Ann Lee_101_assignsubmission_file_", "Zoé O'Neil_103_assignsubmission_file_"), None),
    ],
)
def test_submissions_may_be_named_by_any_column(
    tmp_path: Path, text: str, submissions: tuple[str, ...], ids: list[str] | None
) -> None:
    for name in submissions:
        (tmp_path / "class" / name).mkdir(parents=True)
    found = find_submissions.find(inherited_course(), [tmp_path / "class"], written(tmp_path / "class.csv", text))
    assert [entry.id for entry in found] == (ids or ["Ann Lee", "Bo Müller", "Zoé O'Neil"])
    assert sum(entry.source is not None for entry in found) == len(submissions)


def test_a_damaged_workbook_is_refused_with_the_way_out(tmp_path: Path) -> None:
    (tmp_path / "class.xlsx").write_bytes(b"PK\x03\x04")
    with pytest.raises(BadUsage, match="save it as CSV"):
        roster.read(tmp_path / "class.xlsx")


# --- back again ------------------------------------------------------------------------------------------------------


def test_an_old_submission_with_a_similar_id_does_not_replace_a_grade(tmp_path: Path) -> None:
    table = roster.read(written(tmp_path / "class.csv", CANVAS))
    found = rows(with_points(table, result(**{"101": 90, "copy 101": 0})))
    assert ["Lee, Ann", "101", "u0101", "alee", "CS 240", "90"] in found


def test_canvas_gets_only_the_rows_and_the_column_of_our_grades(tmp_path: Path) -> None:
    """Staff have typed the grade of 102. An empty cell would erase a grade, and an old one would come back."""
    table = roster.read(written(tmp_path / "class.csv", CANVAS))
    assert rows(with_points(table, result(**{"101": 90, "102": 87.5, "103": 0}))) == [
        ["Student", "ID", "SIS User ID", "SIS Login ID", "Section", "Lab 1 (4711)"],
        ["    Points Possible", "", "", "", "", "100.00"],
        ["Lee, Ann", "101", "u0101", "alee", "CS 240", "90"],
        ["O'Neil, Zoé", "103", "u0103", "zoneil", "CS 240", "0"],
    ]


def test_canvas_gets_a_new_column_if_it_is_not_clear_which_one_is_meant(tmp_path: Path) -> None:
    text = CANVAS.replace("Lab 2 (4712)", "Lab 1 report (4712)")
    found = rows(with_points(roster.read(written(tmp_path / "class.csv", text)), result(alee=90)))
    assert [row[5] for row in found] == ["lab1", "100", "90"]


def test_lab_1_is_not_lab_10(tmp_path: Path) -> None:
    text = CANVAS.replace("Lab 2 (4712)", "Lab 10 (4712)")
    found = rows(with_points(roster.read(written(tmp_path / "class.csv", text)), result(alee=90)))
    assert found[0][5] == "Lab 1 (4711)"


def test_moodle_gets_its_worksheet_with_the_grades_and_without_the_comments(tmp_path: Path) -> None:
    found = rows(with_points(roster.read(written(tmp_path / "class.csv", WORKSHEET)), result(**{"102": 87.5})))
    before = list(csv.reader(io.StringIO(WORKSHEET)))
    before[2][4] = "87.5"
    assert found == [before[0][:-1], before[2][:-1]]


def test_a_spreadsheet_gets_back_its_separator_encoding_and_decimal_comma(tmp_path: Path) -> None:
    table = roster.read(written(tmp_path / "class.csv", PLAIN, ";", "cp1252"))
    found = rows(with_points(table, result(**{"102": 87.5})), ";")
    assert found == [["id", "name", "lab1"], ["102", "Bo Müller", "87,5"]]
    table = roster.read(written(tmp_path / "class.txt", PLAIN, "\t", "utf-16"))
    assert rows(with_points(table, result(**{"102": 80})), "\t", "utf-16")[1] == ["102", "Bo Müller", "80"]


@pytest.mark.parametrize("name", ["Bo Müller_999_assignsubmission_ X", "Eve_\uff11\uff10\uff11_assignsubmission_ X"])
def test_a_name_in_moodle_does_not_change_the_entries_of_others(tmp_path: Path, name: str) -> None:
    for folder in ("Ann Lee_101_assignsubmission_file_", f"{name}_103_assignsubmission_file_"):
        (tmp_path / "class" / folder).mkdir(parents=True)
    ann, bo, *_ = find_submissions.find(
        inherited_course(), [tmp_path / "class"], written(tmp_path / "class.csv", WORKSHEET)
    )
    assert (ann.id, ann.only, ann.refused) == ("101", ("Ann Lee_101_assignsubmission_file_/",), "")
    assert (bo.id, bo.source) == ("102", None)


def test_files_without_a_name_do_not_match_an_empty_column(tmp_path: Path) -> None:
    (tmp_path / "class.csv").write_text("id,grade\nann,\n")
    found = roster.read(tmp_path / "class.csv").students([["ann"], [""], [""]])
    assert [name for _, name in found] == ["ann"]


def test_a_long_cell_is_not_normalized() -> None:
    """With a million of these accents, that would take hours."""
    cell = "a" + "\u0301" * 1000 + "\u0323" * 1000
    assert roster.canonical_id(cell) == cell


@pytest.mark.parametrize("cell", ["x;id;;;;;;;;;;", "x" * 200_000, "Points Possible"], ids=["head", "long", "points"])
def test_a_cell_that_a_student_has_written_changes_nothing(tmp_path: Path, cell: str) -> None:
    (tmp_path / "class.csv").write_text(f"name,id\nAnn,101\n{cell},102\n")
    table = roster.read(tmp_path / "class.csv")
    assert rows(with_points(table, result(**{"101": 90, "102": 0})))[1:] == [
        ["Ann", "101", "90"],
        [cell, "102", "0"],
    ]


@pytest.mark.parametrize(
    "text",
    [
        "Identifier,Full name\nParticipant 101,Ann Lee\nParticipant 103,Eve 101\n",
        "Identifier,Full name\nParticipant 101,Ann Lee\nParticipant 103,101\n",
        "First name,Last name,Email address\nAnn,Lee,ann@example.org\nEve,101,eve@example.org\n",
        "First name,Last name,Email address\nAnn,Lee,ann@example.org\n101,\u00a0,eve@example.org\n",
    ],
)
def test_a_student_cannot_get_a_submission_by_putting_its_number_into_her_name(tmp_path: Path, text: str) -> None:
    (tmp_path / "class/Ann Lee_101_assignsubmission_file_").mkdir(parents=True)
    found = find_submissions.find(inherited_course(), [tmp_path / "class"], written(tmp_path / "class.csv", text))
    assert [entry.name for entry in found if entry.source] == ["Ann Lee"]


def test_a_column_of_names_may_contain_numbers_instead(tmp_path: Path) -> None:
    (tmp_path / "class/Ann Lee_101_assignsubmission_file_").mkdir(parents=True)
    found = find_submissions.find(
        inherited_course(), [tmp_path / "class"], written(tmp_path / "class.csv", "Email,Student\na@x,101\nb@x,102\n")
    )
    assert [entry.id for entry in found if entry.source and not entry.refused] == ["101"]


@pytest.mark.parametrize(
    "text",
    [
        "id, last_name, first_name\n7, Lee, Ann\n",
        "Nachname;Vorname;Matrikelnummer\nLee;Ann;7\n",
        "Email,staff@example.org\n\nname,id\nAnn Lee,7\n",
        "id,name,quiz\n7,Ann Lee,3\nTotal,,3\n,Average,3\nTotal: 1 student\n",
        "id,name\n7,Ann Lee,,\nid,name\n",
    ],
)
def test_only_students_are_read_from_a_list_made_by_hand(tmp_path, text):
    (tmp_path / "class.csv").write_text(text)
    table = roster.read(tmp_path / "class.csv")
    assert [(name, table.name(row)) for row, name in table.students([])] == [("7", "Ann Lee")]


@pytest.mark.parametrize(
    ("text", "team", "late"),
    [
        ("id,Team\n7,Red", "Red", False),
        ("id,Team\n7,-", "", False),
        ("id,Group,Team (70)\n7,Monday,5", "", False),
        ("Identifier,Status,Group,Grade\n7,Submitted for grading - 3 hours late,Red,", "Red", True),
        ("Identifier,Status,Group,Grade\n7,Submitted for grading,Default group,", "", False),
        ("ID,Status,Gruppe,Bewertung,Bestwertung\n7,Abgegeben - 2 Tage später,Rot,,10", "Rot", True),
        ("SID,Lateness (H:M:S)\n7,00:00:00", "", False),
        ("SID,Lateness (H:M:S)\n7,00:10:00", "", True),
    ],
)
def test_teams_and_late_marks_are_read(tmp_path, text, team, late):
    table = roster.read(written(tmp_path / "class.csv", text))
    assert [(table.team(row), table.late(row)) for row in table.rows] == [(team, late)]


@pytest.mark.parametrize(
    ("assignments", "lab", "column", "late"),
    [
        (["Lab 01"], "", None, True),
        (["Lab 01", "Lab 02"], "lab1", None, True),
        (["Lab 01", "Lab 02"], "lab2", None, False),
        (["Replication", "Lab 01"], "lab1", "replication", True),
    ],
)
def test_only_lateness_in_the_lab_counts_in_gradescopes_list_of_a_course(tmp_path, assignments, lab, column, late):
    head = "".join(f",{name},{name} - Lateness (H:M:S)" for name in assignments)
    cells = ",,13:00:00" + ",,00:00:00" * (len(assignments) - 1)
    file = written(tmp_path / "class.csv", f"SID{head},Total Lateness (H:M:S)\n7{cells},13:00:00")
    assert [entry.late for entry in matching.match_roster(file, [], [], lab, column)] == [late]


def test_another_spelling_of_an_id_matches_only_if_it_is_unambiguous():
    index = roster.IdIndex([("#ALee", 1), ("0042", 2), ("07", 3), ("007", 4), ("", 5)])
    assert list(map(index.find, ("alee", "42", "07", "7", ""))) == [1, 2, 3, None, None]


def test_students_keep_their_ids_after_a_spreadsheet_dropped_the_zeros(tmp_path):
    table = roster.read(written(tmp_path / "class.csv", "id\n42\n43"))
    assert table.ids_like(["0042"]) == {2: "0042", 3: "43"}
