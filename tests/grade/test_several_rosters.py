"""Rosters that are joined, and rosters that may be out of date."""

from pathlib import Path

import pytest

from labs.support.exit_status import BadUsage
from tests.grade.office import GOOD, OUT, WEAK, column, export_again, imported, write

GRADE = f"grade class {OUT} --roster list.csv"
GROUPS = """\
name,canvas_user_id,user_id,login_id,sections,group_name,canvas_group_id,group_id
"Lee, Ann",11,s11,annl,A,Owls,501,
"Roy, Bo",12,s12,bor,A,Owls,501,
"Fox, Cy",13,s13,cyf,A,,,
"""
"""As Canvas exports a set of groups."""


def gradebook(*cells):
    rows = zip(('"Lee, Ann",11,s11,annl', '"Roy, Bo",12,s12,bor', '"Fox, Cy",13,s13,cyf'), cells, strict=True)
    head = "Student,ID,SIS User ID,SIS Login ID,Section,viewservice (7)\n    Points Possible,,,,,10\n"
    Path("list.csv").write_text(head + "".join(f"{student},A,{cell}\n" for student, cell in rows))


def changes():
    """Return the cells that an import changes, by id."""
    return {row[1]: row[-1] for row in imported() if row[1]}


@pytest.fixture
def canvas(office):
    """Ann has handed in for her team with Bo."""
    write(Path("class/leeann_11_50001_lab"), GOOD)
    write(Path("class/foxcy_13_50002_lab"), WEAK)
    gradebook("", "", "")
    Path("groups.csv").write_text(GROUPS)
    return office


@pytest.mark.parametrize("order", [("list.csv", "groups.csv"), ("groups.csv", "list.csv")])
def test_the_groups_of_canvas_are_joined_to_its_gradebook(canvas, order):
    canvas.lab(f"grade class {OUT} --roster {order[0]} --roster {order[1]}")
    assert changes() == {"11": "10", "12": "10", "13": "6"}
    assert "team" not in Path("out/import.csv").read_text()


@pytest.mark.parametrize(
    "table",
    ["login;Team\nANNL;red\nbor;red\n", "id,name,team\na,Ann Lee,x\nb,Bo Roy,x\n", "id,team\ns11,1\ns12,1\nx,2\n"],
)
def test_a_table_of_teams_may_name_students_in_its_own_way(canvas, table):
    Path("teams.csv").write_text(table)
    canvas.lab(f"{GRADE} --roster teams.csv")
    assert column() == ["10", "10", "6"]


def test_staff_learn_that_a_column_of_tutorial_groups_makes_no_teams(canvas):
    Path("teams.csv").write_text("login,group\nannl,A\nbor,A\n")
    assert "but has no column 'team'" in canvas.lab(f"{GRADE} --roster teams.csv", 3)


def test_of_two_tables_of_ones_own_the_longer_one_is_the_class(office):
    write(Path("class/ann"), GOOD)
    Path("teams.csv").write_text("id,team\nann,red\nbo,red\n")
    Path("list.csv").write_text("id\nann\nbo\ncy\n")
    office.lab(f"grade class {OUT} --roster teams.csv --roster list.csv", 3)
    assert column() == ["10", "10", ""]


@pytest.mark.parametrize(
    ("name", "rows"),
    [("team-3-final", "1,A,Team 3\n3,B,Team 1\n"), ("Ann Lee Park", "lee,Bo Lee,\napark,Ann Lee Park,\n")],
)
def test_an_id_inside_a_name_does_not_count_if_that_is_the_name_or_team_of_others(office, name, rows):
    for folder in (name, "9"):
        write(Path("class", folder), GOOD)
    Path("list.csv").write_text(f"id,name,team\n{rows}9,C,\n")
    office.lab(GRADE, 3)
    assert imported() == [["9", "C", "", "10"]]


def test_forgotten_teams_give_the_partner_no_zero(canvas):
    assert "Please decide: 12: no work was found" in canvas.lab(GRADE, 3)
    assert changes() == {"11": "10", "13": "6"}
    gradebook(10, "", 6)
    canvas.lab(f"{GRADE} --roster groups.csv")
    assert changes() == {"12": "10"}


def test_the_teams_stay_for_later_commands(canvas):
    canvas.lab(f"{GRADE} --roster groups.csv")
    write(Path("late/12"), WEAK)
    canvas.lab("grade late --out out")
    gradebook(10, 10, 6)
    canvas.lab("grade --out out --roster list.csv")
    assert changes() == {"11": "6", "12": "6"}


@pytest.mark.parametrize(
    ("table", "message"),
    [
        ("login,team\ncyf,\nbor,Cats\n", r"groups.csv, line 3 has 'Owls', and teams.csv, line 3 has 'Cats'"),
        (
            "SIS User ID,SIS Login ID,team\ns11,bor,Owls\n",
            "line 2 fits different students, in lines 3 and 4",
        ),
        ("id,team\n97,red\n98,red\n", "too few students in common"),
    ],
)
def test_tables_that_do_not_fit_together_are_refused(canvas, table, message):
    Path("teams.csv").write_text(table)
    with pytest.raises(BadUsage, match=message):
        canvas.lab(f"{GRADE} --roster groups.csv --roster teams.csv")


@pytest.mark.parametrize("roster", ["", "--roster list.csv", "--roster out/roster.csv"])
def test_late_work_does_not_send_the_grades_of_an_old_roster_again(canvas, roster):
    canvas.lab(GRADE, 3)
    write(Path("late/12"), WEAK)
    assert "export the roster again" in canvas.lab(f"grade late --out out {roster}")
    assert not Path("out/import.csv").exists()
    gradebook(10, "", 8)  # staff have typed the 8 since the first import
    assert "13: the gradebook has 8" in canvas.lab("grade --out out --roster list.csv", 3)
    assert changes() == {"12": "6"}


def test_a_skipped_import_loses_no_grade(canvas):
    canvas.lab(GRADE, 3)
    write(Path("late/12"), WEAK)
    export_again()
    assert "An earlier import.csv had 2 of these grades" in canvas.lab("grade late --out out --roster list.csv")
    assert changes() == {"11": "10", "12": "6", "13": "6"}


def test_nothing_is_left_to_import_once_the_gradebook_has_all_grades(canvas):
    canvas.lab(f"{GRADE} --roster groups.csv")
    gradebook(10, 10, 6)
    assert "0 grades go into" in canvas.lab(GRADE)
    assert not Path("out/import.csv").exists()
    assert "export the roster again" not in canvas.lab("grade --out out")
