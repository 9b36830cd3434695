"""A fresh export lacks the columns that staff have added. That withdraws nothing, and changes nobody's identity."""

from pathlib import Path

import pytest

from labs.support.exit_status import BadUsage
from tests.grade.office import DUE, GOOD, OUT, WEAK, column, imported, write

GRADE = f"grade class {OUT} --roster list.csv"


def class_list(*lines, name="list.csv"):
    Path(name).write_text("\n".join(lines))


def points():
    return dict(zip(column("id"), column(), strict=True))


def test_teams_outlast_fresh_lists_in_which_students_come_and_go(office):
    write(Path("class/1"), GOOD)
    class_list("id,name,Team", "1,Ann,red", "2,Bo,red", "3,Cy,red")
    office.lab(GRADE)
    class_list("id,name", "4,Di", "2,Bo", "1,Ann")
    assert "because list.csv has no such column: 'Team'" in office.lab(f"{GRADE} --dry-run", 3)
    office.confirmed(GRADE)
    office.fresh_import()
    assert imported() == [["4", "Di", "0"], ["2", "Bo", "10"], ["1", "Ann", "10"]]
    class_list("id,name", "3,Cy", "1,Ann", "2,Bo", "4,Di")
    office.lab(GRADE)
    write(Path("mailed/3"), WEAK)
    office.lab("grade mailed --out out")
    office.lab("regrade out --team red --add 1 --reason report")
    assert points() == {"1": "7", "2": "7", "3": "7", "4": "0"}


@pytest.mark.parametrize("heading", ["team", "Team name"])
def test_an_empty_column_dissolves_the_teams_for_good(office, heading):
    write(Path("class/1"), GOOD)
    class_list("id,team", "1,red", "2,red")
    office.lab(GRADE)
    for lines in ([f"id,{heading}", "1,", "2,"], ["id", "1", "2"]):
        class_list(*lines)
        assert "Kept" not in office.lab(GRADE, 3)
        assert points() == {"1": "10", "2": ""}


def test_a_new_student_does_not_get_the_team_of_a_namesake_who_has_left(office):
    write(Path("class/1"), GOOD)
    class_list("id,name,team", "1,Ann,red", "2,Bo,red")
    office.lab(GRADE)
    class_list("id,name", "1,Ann", "3,Bo")
    office.confirmed(GRADE, 3)
    assert points()["3"] == "0"


@pytest.mark.parametrize("heading", ["GitHub", "gh", "GitHub ID", "GitHub username", "login"])
@pytest.mark.parametrize("prefix", ["", "lab-1-"])
@pytest.mark.sampled
def test_students_keep_their_work_without_the_column_of_their_logins(office, heading, prefix):
    write(Path(f"class/{prefix}ann-l"), GOOD)
    write(Path(f"class/{prefix}bor"), WEAK)
    class_list(f"id,name,{heading}", "1,Ann,ann-l", "2,Bo,bor", "3,Cy,cyf")
    office.confirmed(GRADE)
    ids = column("id")
    class_list("id,name", "4,Di", "3,Cy", "2,Bo", "1,Ann")
    office.confirmed(GRADE)
    office.lab(GRADE)
    write(Path(f"late/{prefix}cyf"), GOOD)
    office.lab("grade late --out out")
    assert sorted(column("id")) == sorted([*ids, "4"])
    assert office.fresh_import() == ["0", "10", "6", "10"]


def test_logins_may_be_written_as_students_give_them(office):
    for login in ("annl", "BoR"):
        write(Path(f"class/lab-1-{login}"), GOOD)
    class_list("id,GitHub", "1,@annl", "2,https://github.com/bor/", "3,none", "4,none", "5,")
    office.confirmed(GRADE)
    class_list("id", *"12345")
    office.lab(GRADE)
    assert column() == ["10", "10", "0", "0", "0"]


def test_a_name_with_a_dash_is_not_taken_for_a_clone(office):
    write(Path("class/ann-lee"), GOOD)
    class_list("id,name,gh", "1,Ann,annl", "2,Bo,lee")
    with pytest.raises(BadUsage, match="ids, logins or teams"):
        office.lab(GRADE)


def test_names_roles_extensions_and_times_stay(office):
    write(Path("class/1"), GOOD)
    class_list("id,name,role,extension,handed in", "1,Ann,,3,2026-03-04 10:00", "9,Prof,teacher,,")
    questions = office.lab(f"{GRADE} {DUE}", 3).count("Please decide")
    class_list("id", "1", "9")
    said = office.lab(GRADE, 3)
    assert (said.count("Please decide"), questions) == (2, 2)
    office.lab("regrade out --student 1 --accept grade")
    office.fresh_import()
    assert (column("name"), imported()) == (["Ann"], [["1", "10"]])


def test_paths_stay_and_do_not_stand_in_the_way_of_mailed_work(office):
    write(Path("term/uploads/a"), GOOD)
    write(Path("term/uploads/b"), WEAK)
    class_list("id,path", "1,uploads/a", "2,uploads/a", "3,uploads/b", name="term/first.csv")
    office.lab(f"grade {OUT} --roster term/first.csv")
    class_list("id", "3", "2", "1")
    for source in ("", "term/uploads"):
        office.lab(f"grade {source} {OUT} --roster list.csv")
        assert column() == ["10", "10", "6"]
    write(Path("mailed/2"), WEAK)
    office.lab(f"grade mailed {OUT} --roster list.csv")
    assert column() == ["6", "6", "6"]


WORKSHEET = "Identifier,Full name,Email address,Status,Group,Grade,Maximum Grade"


def test_the_groups_of_a_worksheet_stay_with_a_gradebook_but_its_status_does_not(office):
    write(Path("class/Ann Lee_11_assignsubmission_file"), GOOD)
    rows = ["Participant 11,Ann Lee,a@x,Submitted - 1 day late,Red,,10", "Participant 12,Bo Ray,b@x,Submitted,{},,10"]
    class_list(WORKSHEET, rows[0], rows[1].format("Red"))
    office.lab(GRADE, None)
    class_list("First name,Last name,Email address", "Bo,Ray,b@x", "Ann,Lee,a@x")
    assert "column: 'Identifier', 'team'\n" in office.lab(GRADE, None)
    assert points() == {"11": "10", "12": "10"}
    class_list(WORKSHEET, rows[0], rows[1].format("Blue"))
    office.lab(GRADE, None)
    assert points() == {"11": "10", "12": ""}


GRADEBOOK = ("First name,Last name,ID number", "Ann,Lee,S1", "Bo,Ray,S2", "Cy,Fox,S3", "Sam,Kim,S4")


def from_moodle(*names):
    for name in names:
        write(Path(f"class/{name}_assignsubmission_file"), GOOD)


def test_namesakes_stop_nobody_else(office):
    from_moodle("Ann Lee_11", "Bo Ray_12", "Sam Kim_14", "Sam Kim_15")
    class_list(*GRADEBOOK, "Sam,Kim,S5")
    assert "grading worksheet" in office.lab(GRADE, 3)
    assert [row[-2:] for row in imported()] == [["S1", "10"], ["S2", "10"]]
    Path("class/Sam Kim_15_assignsubmission_file").rename("left")
    class_list(*GRADEBOOK)
    office.confirmed(GRADE)
    assert (points()["S4"], points()["Ann Lee"], "Sam Kim" in points()) == ("10", "10", False)


def test_a_namesake_who_joins_changes_no_id_and_no_grade(office):
    from_moodle("Ann Lee_11", "Bo Ray_12", "Cy Fox_13", "Sam Kim_14")
    class_list(*GRADEBOOK)
    office.lab(GRADE)
    before = points()
    class_list(GRADEBOOK[0], "Sam,Kim,S5", *GRADEBOOK[1:])
    office.confirmed(GRADE)
    assert points() == before | {"S5": "0"}
    write(Path("late/Sam Kim_15_assignsubmission_file"), WEAK)
    office.lab("grade late --out out", 3)
    assert points() == before | {"S5": "", "15": ""}


@pytest.mark.parametrize("heading", ["github_username", "GitHub"])
def test_the_logins_of_reviewers_are_not_taken_for_those_of_the_authors(office, heading):
    """The authors' column has a typo, so the other one matches more."""
    for login, code in (("annl", GOOD), ("bor", WEAK), ("cyf", WEAK)):
        write(Path(f"class/lab-1-{login}"), code)
    class_list(f"id,reviews,{heading}", "1,bor,annl", "2,cyf,bor", "3,annl,cy-f")
    office.lab(f"grade class {OUT} --roster list.csv", 3)
    assert column()[:3] == ["10", "6", ""]


def test_no_column_of_logins_is_guessed(office):
    for login in ("annl", "bor"):
        write(Path(f"class/lab-1-{login}"), GOOD)
    class_list("id,reviews,handle", "1,bor,annl", "2,annl,bor")
    with pytest.raises(BadUsage, match="no row for these submissions"):
        office.lab(f"grade class {OUT} --roster list.csv")
