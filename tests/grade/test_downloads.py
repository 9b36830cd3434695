"""The downloads of each platform, teams and attempts: whose files are graded for whom."""

import io
import os
import zipfile

import pytest

from labs.archives import unpacking
from labs.archives.limited_process import run_with_limits
from labs.course import inherited_course
from labs.grade.intake import find_submissions
from labs.support.exit_status import BadUsage

ROLES = "lab1_pbservice/roles.py"
UNMATCHED = "unmatched"


def zipped(files):
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return data.getvalue()


def lab(text):
    return zipped({ROLES: text})


class Course:
    def __init__(self, folder, packed):
        self.folder, self.packed, self.entries = folder, packed, {}

    def graded(self, files, class_list):
        """Return the text of the roles.py that is graded for each name, or None if there is no work."""
        source = self.folder / ("class.zip" if self.packed else "class")
        if self.packed:
            source.write_bytes(zipped(files))
        else:
            zipfile.ZipFile(io.BytesIO(zipped(files))).extractall(source)
        (self.folder / "class.csv").write_text(class_list)
        found = find_submissions.find(inherited_course(), [source], self.folder / "class.csv")
        self.entries = {entry.name: entry for entry in found}
        for entry in found:
            assert not entry.team or len({(each.source, each.only) for each in found if each.team == entry.team}) == 1
        return {entry.name: self.text(entry) for entry in found}

    def text(self, entry):
        if entry.unmatched or entry.source is None:
            return UNMATCHED if entry.unmatched else None
        target = self.folder / "out" / entry.folder
        run_with_limits(
            unpacking.unpack_submission, inherited_course(), entry.source, target, entry.only, entry.trusted
        )
        return (target / ROLES).read_text()


@pytest.fixture(params=["packed", "unpacked"])
def course(request, tmp_path):
    return Course(tmp_path, request.param == "packed")


@pytest.fixture
def folder(tmp_path):
    return Course(tmp_path, packed=False)


def test_the_newest_attempt_in_blackboard_counts(course):
    files = {
        "Lab_1_a_lee_attempt_2026-03-02-09-00-00_z.zip": lab("old"),
        "Lab_1_a_lee_attempt_2026-03-02-21-00-00_a.zip": lab("new"),
        "Lab_1_a_lee_attempt_2026-03-02-21-00-00.txt": "receipt",
        "Lab_1_123456_attempt_2026-03-01-08-00-00_lab.zip": lab("bo"),
        "Lab_1_123456_attempt_2026-03-03-08-00-00_report.pdf": "",
    }
    found = course.graded(files, "Username,Name\na_lee,Ann\n123456,Bo\nlee,Cy\n")
    assert found == {"Ann": "new", "Bo": "bo", "Cy": None}
    assert course.entries["Ann"].remark.startswith("of 2 attempts, the newest counts")


def test_a_single_username_in_blackboard_is_not_cut(course):
    files = {"Lab 1_a_lee_attempt_2026-03-02-09-00-00_lab.zip": lab("ann")}
    assert course.graded(files, "Username,Name\nlee,Cy\na_lee,Ann\n") == {"Ann": "ann", "Cy": None}


def test_brightspace_is_matched_by_name_and_not_by_its_numbers(course):
    files = {
        "2-90 - Ann Lee - Mar 2, 2026 1230 PM/lab.zip": lab("old"),
        "2-90 - Ann Lee - Mar 2, 2026 120 PM/lab.zip": lab("new"),
        "1-90 - bray Bo Ray-Li - 2 March, 2026 914 AM - my - lab.zip": lab("bo"),
        "index.html": "",
    }
    class_list = "OrgDefinedId,Username,Last Name,First Name\n#1,#alee,Lee,Ann\n#2,#bray,Ray-Li,Bo\n"
    assert course.graded(files, class_list) == {"Ann Lee": "new", "Bo Ray-Li": "bo"}


@pytest.mark.parametrize(
    "class_list",
    [
        "OrgDefinedId,Last Name,First Name\n#N1,Li,Wei\n#N2,Li,Wei\n#N3,Lee,Ann Marie\n",
        "OrgDefinedId,End-of-Line Indicator\n#N1,#\n#N2,#\n#N3,#\n",
    ],
)
def test_brightspace_may_put_the_id_before_the_name(course, class_list):
    names = ("7-90 - N2 - Wei Li", "8-90 - N3 - Ann Lee")
    course.graded({f"{name}- 9 March 2026 1205 - lab.zip": lab(name) for name in names}, class_list)
    found = {entry.id: entry.only[0][:4] for entry in course.entries.values() if entry.only and not entry.unmatched}
    assert found == {"#N2": "7-90", "#N3": "8-90"}


def test_brightspace_needs_a_list_with_names(course):
    with pytest.raises(BadUsage, match="with Last Name and First Name"):
        course.graded({"7-90 - Ann Lee - Mar 2, 2026 120 PM/lab.zip": lab("")}, "OrgDefinedId\n#1\n")


def test_work_that_fits_two_students_goes_to_neither(course):
    files = {f"{len(name)}-90 - {name} - Mar 2, 2026 120 PM/lab.zip": lab(name) for name in ("Wei Li", "Ann Lee")}
    found = course.graded(files, 'id,name\n1,"Li, Wei"\n2,WEI LI\n3,Ann Lee\n')
    assert found == {"Li, Wei": UNMATCHED, "WEI LI": UNMATCHED, "Wei Li": UNMATCHED, "Ann Lee": "Ann Lee"}


METADATA = """\
submission_7:
  :submitters:
  - {":name": Ann, ":sid": 0012, ":email": private@example.org}
  - :name: Bo
    :sid:
    :email: Bo@example.org
  :created_at: !ruby/object:ActiveSupport::TimeWithZone
    utc: 2026-03-02 10:00:00 Z
submission_8:
  :submitters:
"""


def test_gradescope_names_the_members_of_a_team(course):
    files = {f"submission_7/{ROLES}": "both", f"submission_8/{ROLES}": "", "submission_metadata.yml": METADATA}
    files = {f"assignment_5_export/{name}": content for name, content in files.items()}
    found = course.graded(files, "id,name,email\n12,Ann,ann@example.org\n13,Bo,bo@example.org\n10,Cy,cy@example.org\n")
    assert found == {"Ann": "both", "Bo": "both", "Cy": None, "submission_8": UNMATCHED}
    assert course.entries["Ann"].team == course.entries["Bo"].team != ""


@pytest.mark.parametrize("text", ["", "[", "submission_7: 3"])
def test_damaged_metadata_is_an_error(course, text):
    with pytest.raises(BadUsage, match="from Gradescope again"):
        course.graded({f"submission_7/{ROLES}": "", "submission_metadata.yml": text}, "id\n1\n")


WORKSHEET = """\
Identifier,Full name,Status,Group,Grade
Participant 1,Ann,Submitted for grading,Team_2,
Participant 2,Bo,Submitted for grading,Team_2,
Participant 3,Cy,Submitted for grading - 1 day late,Team 1,
Participant 4,Di,Submitted for grading,Default group,
"""


def from_moodle(*names):
    return {f"{name}_assignsubmission_file/lab.zip": lab(name) for name in names}


def test_the_id_of_a_group_in_moodle_is_not_that_of_a_participant(course):
    found = course.graded(from_moodle("Team 2_3", "Team 1_1", "Default group", "Gone_9"), WORKSHEET)
    assert found.pop("Gone") == UNMATCHED
    assert found == {"Ann": "Team 2_3", "Bo": "Team 2_3", "Cy": "Team 1_1", "Di": "Default group"}
    assert [name for name, entry in course.entries.items() if entry.late] == ["Cy"]


def test_an_unknown_group_takes_no_id_from_a_participant(course):
    assert course.graded(from_moodle("Team 2_3", "Gone_4"), WORKSHEET)["Di"] is None
    assert [entry.name for entry in course.entries.values() if entry.id == "4"] == ["Di"]
    assert sum(entry.unmatched for entry in course.entries.values()) == 1


def test_groups_in_moodle_need_a_list_with_teams(course):
    with pytest.raises(BadUsage, match="add a column 'team'"):
        course.graded(from_moodle("Team 1_1"), "Identifier,Full name\nParticipant 1,Ann\n")


def test_the_copies_that_older_moodles_make_for_each_member_run_once(course):
    found = course.graded(from_moodle("Team 2-Ann_1", "Team 2-Bo_2"), WORKSHEET)
    assert found == {"Ann": "Team 2-Ann_1", "Bo": "Team 2-Ann_1", "Cy": None, "Di": None}


def test_anonymous_participants_in_moodle_are_matched_by_number(course):
    found = course.graded(from_moodle("Teilnehmer_1", "Teilnehmer_2"), "id,name\n1,Ann\n2,Bo\n")
    assert found == {"Ann": "Teilnehmer_1", "Bo": "Teilnehmer_2"}


def test_one_different_name_in_moodle_is_no_group(folder):
    assert folder.graded(from_moodle("Ann_1", "Bo_2", "Cy_3"), "id,name\n1,Ann\n2,Robert\n3,Cy\n")["Robert"] == "Bo_2"


TEAMS = "id,name,team\n1,Ann,Red\n2,Bo,red\n3,Cy,Red\n4,Di,\n"


@pytest.mark.parametrize(
    "name", ["group7_2_50001_lab.zip", "2.zip", "RED.zip", "L_Red_attempt_2026-03-02-09-00-00_a.zip"]
)
def test_all_members_get_the_work_of_a_team(folder, name):
    assert folder.graded({name: lab("red")}, TEAMS) == {"Ann": "red", "Bo": "red", "Cy": "red", "Di": None}
    assert [entry.team for entry in folder.entries.values()] == ["Red", "Red", "Red", ""]


@pytest.mark.parametrize(
    ("name", "owner"),
    [
        ("Lee, Ann(alee2s)", "Ann"),
        ("Ray_Bo_BO.RAY_2345678", "Bo"),
        ("final version 1", "Cy"),
        ("c.fox@example.org - lab", "Cy"),
        ("zed_lab_1", None),
        ("xalee2s", None),
        ("alee2s and bo.ray", None),
    ],
)
def test_a_name_with_exactly_one_id_belongs_to_that_student(folder, name, owner):
    class_list = "login,name,email\nalee2s,Ann,\nbo.ray,Bo,\n1,Cy,c.fox@example.org\ndi,Di,\n"
    found = folder.graded({f"{name}.zip": lab("work"), "di.zip": lab("di")}, class_list)
    assert [student for student, work in found.items() if work == "work"] == ([owner] if owner else [])


def test_classrooms_list_of_grades_has_the_repositories_of_teams(folder):
    class_list = """\
assignment_name,github_username,roster_identifier,student_repository_name,points_awarded,group_name,name
Lab,annl,a@x,lab-owls,0,Owls,Ann
Lab,bor,b@x,lab-first-name,0,Red,Bo
Lab,cyf,c@x,lab-first-name,0,Red,Cy
"""
    found = folder.graded({f"lab-owls/{ROLES}": "owls", f"lab-first-name/{ROLES}": "red"}, class_list)
    assert found == {"Ann": "owls", "Bo": "red", "Cy": "red"}
    assert [entry.id for entry in folder.entries.values()] == ["annl", "bor", "cyf"]


@pytest.mark.parametrize(
    "error", ["#N/A", "#REF!", "#NAME?", "#DIV/0!", "#NV", "#BEZUG!", "#¿NOMBRE?", "#\u041d/\u0414", "Err:502"]
)
def test_the_error_value_of_a_formula_is_neither_a_team_nor_an_id(folder, error):
    class_list = f"id,login,name,team\n1,annl,Ann,{error}\n{error},bor,Bo,{error}\n"
    assert folder.graded({"1.zip": lab("ann")}, class_list) == {"Ann": "ann", "Bo": None}
    assert folder.entries["Bo"].id == "bor"


def test_the_number_of_a_student_is_not_that_of_a_team(folder):
    assert folder.graded({"1.zip": lab("ann")}, "id,name,team\n1,Ann,2\n2,Bo,1\n") == {"Ann": "ann", "Bo": None}


def test_rows_with_the_same_path_are_a_team(folder):
    folder.graded({"red.zip": lab("red")}, "id,name,path\n1,Ann,class/red.zip\n2,Bo,class/red.zip\n")
    assert folder.entries["Ann"].team == folder.entries["Bo"].team != ""


def test_a_later_upload_in_canvas_replaces_only_the_same_file(course):
    files = {
        "ann_1_99999_lab.zip": lab("old"),
        "ann_1_100000_lab-1.zip": lab("new"),
        "ann_1_100001_logs.zip": zipped({"log": ""}),
        "bo_2_50001_00123_lab.zip": lab("old"),
        "bo_2_50002_00123_lab-1.zip": lab("bo"),
        "bo_2_50003_report.pdf": "",
    }
    assert course.graded(files, "id,name\n1,Ann\n2,Bo\n3,Cy\n") == {"Ann": "new", "Bo": "bo", "Cy": None}


def test_a_folder_does_not_replace_an_archive_from_canvas(folder, capsys):
    files = {"ann_1_50001_lab.zip": lab("handed in"), f"ann_1_50002_lab/{ROLES}": "other"}
    assert folder.graded(files, "id,name\n1,Ann\n") == {"Ann": "handed in"}
    assert "not the folder ann_1_50002_lab" in capsys.readouterr().out


def test_clones_are_matched_by_the_login_after_the_assignment(folder):
    files = {f"lab-1-{login}/{ROLES}": login for login in ("ann-lee", "Lee", "ta-lee", "red")}
    class_list = "identifier,github_username,name,team\na,ann-lee,Ann,\nb,lee,Bo,\nc,,Cy,\nd,,Di,Red\n"
    found = folder.graded(files, class_list)
    assert found == {"Ann": "ann-lee", "Bo": "Lee", "Cy": None, "Di": "red", "lab-1-ta-lee": UNMATCHED}


def test_classroom_50_lists_staff_and_students_without_a_username(folder):
    class_list = """\
username,first_name,last_name,email,section,github_id,role
alee,Ann,,ann@example.org,,1,student
,Bo,,bo@example.org,,,
prof,Cy,,cy@example.org,,3,teacher
tutor,Di,,di@example.org,,4,ta
"""
    files = {f"ds-lab-1-{login}/{ROLES}": login for login in ("alee", "tutor")}
    assert folder.graded(files, class_list) == {"Ann": "alee", "Bo": None, "Di": "tutor"}
    assert folder.entries["Bo"].id == "bo@example.org"


def test_ids_match_in_other_spellings_if_only_one_row_fits(folder):
    files = {f"{name}.zip": lab(name) for name in ("alee", "0042", "007")}
    found = folder.graded(files, "id,name\nALee,Ann\n#42,Bo\n7,Cy\n07,Di\n")
    assert found == {"Ann": "alee", "Bo": "0042", "Cy": UNMATCHED, "Di": UNMATCHED, "007": UNMATCHED}


@pytest.mark.parametrize(
    ("others", "remark"),
    [
        ([f"mine/new/{ROLES}"], "a second copy of a lab was not graded: mine/new/lab1_pbservice"),
        (["labs/handout.sha256", f"labs/starter/skeleton/{ROLES}", ROLES, "mine/lab2_kvpaxos/roles.py"], ""),
    ],
)
def test_a_second_copy_of_a_lab_is_mentioned(tmp_path, others, remark):
    (tmp_path / "ann.zip").write_bytes(zipped(dict.fromkeys([f"mine/{ROLES}", *others], "")))
    assert unpacking.unpack_submission(inherited_course(), tmp_path / "ann.zip", tmp_path / "out") == remark


def test_a_download_is_not_listed_again_for_each_student(course, monkeypatch):
    course.graded({"ann_1_50001_lab.zip": lab("ann"), "bo_2_50002_lab.zip": lab("bo")}, "id,name\n1,Ann\n2,Bo\n")
    entry = course.entries["Bo"]
    with monkeypatch.context() as patch:
        patch.delattr(zipfile, "ZipFile")
        patch.delattr(os, "listdir")
        assert [item.name for item in unpacking.file_entries(entry.source, entry.only)] == ["bo_2_50002_lab.zip"]
