"""`feedback.zip` returns each page to its students, and to nobody else."""

import io
import re
import shutil
import tarfile
import zipfile
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from labs.grade.intake.platforms import moodle
from labs.grade.ledger import facts, grades
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import GradingSettings, HandedIn, JournalHeader, Work, WorkResults
from labs.grade.output import student_page
from labs.grade.output.team_grade import team_grade
from labs.scoring.results import Attempt, Failure
from tests.grade import laws
from tests.grade.office import DUE, GOOD, OUT, WEAK, column, write

ARCHIVE = Path("out/feedback.zip")
ON_TIME, LATE = "Monday, 2 March 2026, 8:00 PM", "Wednesday, 4 March 2026, 8:00 PM"
HIDDEN = Attempt("/hidden/test_more.py::test_one", "A hidden title", "A", "viewservice", "lab1", "process", 4)
GRADE = f"grade download --roster list.csv {OUT}"


def files():
    if not ARCHIVE.exists():
        return {}
    with zipfile.ZipFile(ARCHIVE) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def moodle_pages():
    """Return the page for each number, which is read from the names as Moodle does."""
    pages = {}
    for path, content in files().items():
        folder, name = path.split("/")
        _, number, *plugin = folder.split("_")
        assert (plugin, name) == (["assignsubmission", "file", ""], "feedback.html")
        pages[int(number)] = content.decode()
    return pages


def title(page):
    return re.search("<title>(.*?) points", page)[1]


def titles():
    return {number: title(page) for number, page in moodle_pages().items()}


def left_out(said, why):
    """Return the students who are not in the archive for a reason that contains `why`."""
    lines = re.findall(r"(?m)^Not in feedback\.zip \((.*?)\): (.*)", said)
    return [name for reason, names in lines if why in reason for name in names.split("; ")]


def moodle_download(*folders, code=GOOD):
    for folder in folders:
        write(Path("download", f"{folder}_assignsubmission_file"), code)


def worksheet(*rows, team_column="Group"):
    """Write a grading worksheet. A row has a number, a name, a team and the time of the attempt."""
    lines = [f"Identifier,Full name,Status,{team_column},Grade,Maximum grade,Last modified (submission)"]
    lines[0] += ",Last modified (grade)"
    for number, name, team, time in rows:
        status = "Submitted for grading" if time else "No submission"
        status += " - 1 day 20 hours late" if time == LATE else ""
        lines.append(f'Participant {number},{name},{status},{team},,10.00,"{time or "-"}",-')
    Path("list.csv").write_text("\n".join(lines))


def red_and_blue(time=ON_TIME):
    """A group assignment, in which the participants 1 and 2 are not in the groups 1 and 2."""
    moodle_download("Red_2")
    moodle_download("Blue Jays_1", code=WEAK)
    red = [(2001, "Ann Lee", "Red", time), (1, "Bob Ray", "Red", time)]
    return [*red, (2, "Cyd Fox", "Blue_Jays", ON_TIME)]


# --- Moodle ----------------------------------------------------------------------------------------------------------


def test_each_participant_gets_their_own_page(office):
    moodle_download("Sam Kim_10", "Zoë OBrien a b_12")
    moodle_download("Sam Kim_16", code=WEAK)
    namesakes = [(10, "Sam Kim", "", ON_TIME), (16, "Sam Kim", "", ON_TIME)]
    worksheet(*namesakes, (12, "Zoë O'Brien a_b/", "", ON_TIME), (13, "Dee Park", "", ""))
    said = office.confirmed(GRADE)
    assert titles() == {
        10: "Sam Kim (10): 10 of 10",
        12: "Zoë O&#39;Brien a_b/ (12): 10 of 10",
        13: "Dee Park (13): 0 of 10",
        16: "Sam Kim (16): 6 of 10",
    }
    assert re.search(r"(?m)^feedback +out/feedback\.zip .*Moodle.*Upload feedback files in a zip", said)
    assert "Not in" not in said
    assert moodle_pages()[16] == Path("out/students/16.html").read_text()
    assert all(link.startswith("#") for link in re.findall('(?:href|src)="(.*?)"', moodle_pages()[16]))


def test_anonymous_grading_has_numbers_and_no_names(office):
    moodle_download("Participant_4")
    rows = "Participant 4,Submitted for grading,,10.00\nParticipant 5,No submission,,10.00\n"
    Path("list.csv").write_text(f"Identifier,Status,Grade,Maximum grade\n{rows}")
    office.confirmed(GRADE)
    assert list(files()) == [f"Participant_{number}_assignsubmission_file_/feedback.html" for number in (4, 5)]


def test_without_the_worksheet_only_the_download_has_numbers(office):
    """The ids of the gradebook's export are not those of participants. Mailed work goes back like the upload."""
    moodle_download("Ann Lee_11")
    Path("list.csv").write_text("First name,Last name,ID number\nAnn,Lee,12\nDee,Park,11\n")
    said = office.confirmed(GRADE)
    assert titles() == {11: "Ann Lee (12): 10 of 10"}
    assert left_out(said, "worksheet") == ["Dee Park (11)"]
    write(Path("mail/12"), WEAK)
    office.lab(f"grade mail {OUT}")
    assert titles() == {11: "Ann Lee (12): 6 of 10"}


def test_without_a_class_list_each_folder_is_answered(office):
    moodle_download("Red_1", "Default group")
    said = office.lab(f"grade download {OUT}")
    assert list(moodle_pages()) == [1]
    assert left_out(said, "number") == ["Default group"]


def test_a_group_assignment_never_has_the_number_of_a_participant(office):
    worksheet(*red_and_blue(), (4, "Dee Park", "Green", ""), (5, "Eve Ng", "Default group", ""))
    write(Path("mail/4"), GOOD)
    office.confirmed(GRADE)
    said = office.lab(f"grade mail {OUT}")
    assert titles() == {1: "Blue_Jays: 6 of 10", 2: "Red: 10 of 10"}
    assert left_out(said, "number of their group") == ["Dee Park (4)", "Eve Ng (5)"]


def test_a_student_who_has_changed_groups_does_not_take_the_old_number_along(office):
    ann, _, *others = red_and_blue()
    worksheet(ann, (1, "Bob Ray", "Red", ON_TIME), *others)
    office.lab(GRADE)
    worksheet(ann, (1, "Bob Ray", "Blue_Jays", ON_TIME), *others)
    office.lab(GRADE)
    assert titles() == {1: "Blue_Jays: 6 of 10", 2: "Red: 10 of 10"}


def test_a_group_with_signs_in_its_name_is_reached(office):
    """Moodle keeps a part of "&amp;", and turns "?" into "_", which must not get into the archive."""
    moodle_download("Ramp;D ab__7")
    worksheet((1, "Ann Lee", "R&D a/b?", ON_TIME))
    office.lab(GRADE)
    assert titles() == {7: "R&amp;D a/b?: 10 of 10"}


def test_a_group_may_have_the_name_of_its_only_member(office):
    moodle_download("Ann Lee_2")
    worksheet((1, "Ann Lee", "Ann Lee", ON_TIME), (2, "Bob Ray", "Blue", ""))
    office.confirmed(GRADE)
    assert titles() == {2: "Your team: 10 of 10"}


@pytest.mark.parametrize("folders", [["Ann Lee_11"], ["Red-Ann Lee_11", "Red-Bob Ray_12"]])
def test_members_get_their_own_pages_if_moodle_takes_participants(office, folders):
    """Either staff have declared the team, or an older Moodle has made a copy for each member."""
    for folder in folders:
        write(Path("download", f"{folder}_assignsubmission_file"), GOOD, "the team")
    worksheet((11, "Ann Lee", "Red", ON_TIME), (12, "Bob Ray", "Red", ""), team_column="team")
    office.lab(GRADE)
    office.lab("regrade out --student 12 --add -1 --reason absent")
    assert titles() == {11: "Ann Lee (11): 10 of 10", 12: "Bob Ray (12): 9 of 10"}


def test_members_who_have_uploaded_the_same_files_keep_their_own_numbers(office):
    for folder in ("Ann Lee_11", "Bob Ray_12"):
        write(Path("download", f"{folder}_assignsubmission_file"), GOOD, "the team")
    Path("list.csv").write_text("id,name,team\nS1,Ann Lee,Red\nS2,Bob Ray,Red\nS3,Cyd Fox,Red\n")
    said = office.lab(GRADE)
    assert {number: page.partition(":")[0][:7] for number, page in titles().items()} == {11: "Ann Lee", 12: "Bob Ray"}
    assert len(left_out(said, "worksheet")) == 1


def test_numbers_of_both_kinds_give_no_archive(office):
    worksheet(*red_and_blue(), (5, "Eve Ng", "", ON_TIME))
    office.lab(GRADE, status=3)
    assert ARCHIVE.exists()
    write(Path("other/Eve Ng_5_assignsubmission_file"), GOOD)
    said = office.lab(f"grade other {OUT}", status=None)
    assert len(left_out(said, "some after students")) == 4
    assert not ARCHIVE.exists()
    assert not Path("out/teams").exists()


def test_a_number_that_two_students_have_gets_no_page(office):
    """Without the worksheet, a group with the name of its member looks like a participant."""
    moodle_download("Ann Lee_1", "Cyd Fox_3")
    write(Path("other/Bob Ray_1_assignsubmission_file"), GOOD)
    Path("list.csv").write_text("name,login\nAnn Lee,alee\nBob Ray,bray\nCyd Fox,cfox\n")
    office.lab(GRADE, 3)
    said = office.lab(f"grade other {OUT}")
    assert list(moodle_pages()) == [3]
    assert len(left_out(said, "cannot tell them apart")) == 2


def test_the_worksheet_of_another_assignment_gives_no_archive(office, monkeypatch):
    """Earlier releases accepted such a worksheet, so a folder may have one."""
    monkeypatch.delattr(moodle.PLATFORM.matcher, "check_list")
    moodle_download("Ann Lee_1")
    worksheet((21, "Ann Lee", "", ON_TIME))
    assert left_out(office.lab(GRADE), "numbers of this grading worksheet") == ["Ann Lee"]
    assert not ARCHIVE.exists()


def test_the_work_of_several_students_without_a_group_can_be_given_to_one(office):
    rows = [*red_and_blue(), (5, "Eve Ng", "Default group", ON_TIME), (6, "Fay Orr", "Default group", ON_TIME)]
    worksheet(*rows)
    moodle_download("Default group")
    said = office.lab(GRADE, 3)
    assert "Please decide: 5, 6: it is not clear whose work Default group" in said
    shutil.copytree("download", "unpacked")
    Path("unpacked/Default group_assignsubmission_file").rename("unpacked/5")
    worksheet(*rows[:-1], (6, "Fay Orr", "Default group", ""))
    assert "Default group matched no student and is no longer there" in office.confirmed(
        GRADE.replace("download", "unpacked")
    )
    assert dict(zip(column("id"), column(), strict=True)) == {
        "1": "10",
        "2": "6",
        "2001": "10",
        "5": "10",
        "6": "0",
    }
    assert sorted(moodle_pages()) == [1, 2]


def test_a_download_of_a_few_students_withdraws_no_unmatched_work(office):
    worksheet(*red_and_blue())
    moodle_download("Stray_9")
    office.lab(GRADE, 3)
    write(Path("late/Red_2_assignsubmission_file"), GOOD)
    assert "9: list.csv has no row for this submission" in office.lab(GRADE.replace("download", "late"), 3)


def test_staff_learn_whose_points_the_page_of_the_team_does_not_explain(office):
    worksheet(*red_and_blue())
    office.lab(GRADE)
    said = office.lab("regrade out --team Red --add -1 --reason style")
    assert ("Other points" in said, said.count("to undo")) == (False, 1)
    assert "own page in students says why): Bob Ray (1)\n" in office.lab(
        "regrade out --student 1 --add -1 --reason away"
    )


# --- who gets no page ------------------------------------------------------------------------------------------------


def test_only_a_final_and_exported_grade_gets_a_page(office):
    moodle_download("Ann Lee_1", "Bob Ray_2", "Cyd Fox_3", "Stray_99")
    rows = "Ann Lee,alee,\nBob Ray,bray,EX\nCyd Fox,cfox,7\n"
    Path("list.csv").write_text(f"name,login,viewservice\n{rows}")
    said = office.lab(f"{GRADE} --column viewservice", status=3)
    assert list(moodle_pages()) == [1]
    assert [each.partition(" (")[0] for each in left_out(said, "not exported")] == ["Bob Ray"]


def test_awaited_and_dropped_students_get_no_page(office, monkeypatch):
    monkeypatch.setattr("time.time", lambda: datetime(2026, 3, 5, tzinfo=UTC).timestamp())
    moodle_download("Ann Lee_1", "Bob Ray_2")
    ann, bob, cyd = (1, "Ann Lee", "", ON_TIME), (2, "Bob Ray", "", ON_TIME), (3, "Cyd Fox", "", "")
    worksheet(ann, bob, cyd)
    office.lab(f"{GRADE} {DUE}", status=None)
    office.lab("regrade out --student 3 --extension 2026-03-09", status=None)
    worksheet(ann, cyd)
    said = office.lab(GRADE, 3)
    assert list(moodle_pages()) == [1]
    assert "No grade yet: 3: no work was found, but it is not due until 2026-03-09 23:59" in said


# --- without a platform ----------------------------------------------------------------------------------------------


def sent():
    """Return the pages in the folder `feedback`, by name."""
    return {page.stem: page.read_text() for page in Path("out/feedback").glob("*")}


def test_a_team_gets_one_page_for_its_repository_and_a_pending_grade_gets_none(office):
    write(Path("class/lab-1-kim"), GOOD)
    write(Path("class/lab-1-orr"), WEAK)
    rows = "1,Di Poe,poe,red\n2,Ed Kim,kim,red\n3,Fay Orr,orr,\n4,Gus Wu,wu,\n"
    Path("list.csv").write_text(f"id,name,github_username,team\n{rows}")
    office.lab(f"grade class {OUT} --roster list.csv", 3)
    office.lab("regrade out --student 2 --add -1 --reason 'was ill'", 3)
    assert {name: title(page) for name, page in sent().items()} == {
        "lab-1-kim": "red: 10 of 10",
        "lab-1-orr": "Fay Orr (3): 6 of 10",
    }
    assert "was ill" not in sent()["lab-1-kim"]
    assert [row["page"] for row in laws.table("feedback.csv")] == ["lab-1-kim.html", "lab-1-kim.html", "lab-1-orr.html"]
    assert not ARCHIVE.exists()
    office.lab("regrade out --student 2 --extension 2025-03-01 --due '2026-03-02 UTC' --handed-in 2026-03-04", 3)
    assert list(sent()) == ["lab-1-orr"], "the partner's grade is pending now"


def test_a_page_has_the_name_of_its_clone_whatever_signs_that_has(office):
    for name in ("ann@example.edu", "Fox, Cy (103)"):
        write(Path("class", name), GOOD)
    office.lab(f"grade class {OUT}")
    assert {page.stem for page in Path("out/feedback").iterdir()} == {"ann@example.edu", "Fox, Cy (103)"}


def test_no_page_gets_a_name_that_could_mean_another_student(office):
    for path in ("repos/a/mine", "repos/b/mine", "repos/ann"):
        write(Path(path), GOOD, path)
    Path("list.csv").write_text("id,path\nann,repos/a/mine\nbo,repos/b/mine\ncy,repos/ann\n")
    office.lab(f"grade {OUT} --roster list.csv")
    assert {name: title(page).partition(":")[0] for name, page in sent().items()} == {
        "ann": "ann",
        "bo": "bo",
        "cy": "cy",
    }


# --- the page of a team ----------------------------------------------------------------------------------------------


def test_what_is_personal_does_not_change_the_page_of_a_team(office):
    worksheet(*red_and_blue(LATE))
    office.lab(f"{GRADE} {DUE}")
    before = ARCHIVE.read_bytes()
    assert "feedback.zip" not in office.lab("regrade out --student 1 --extension 2")
    assert ARCHIVE.read_bytes() == before
    said = office.lab("regrade out --team Red --add 0.5 --reason 'a good report'")
    assert re.findall(r".*feedback\.zip.*", said) == ["To upload: out/feedback.zip"]
    before = ARCHIVE.read_bytes()
    page = moodle_pages()[2]
    (sentence,) = re.findall("Your team has (.*)</p>", page)
    assert sentence == "8.5 of 10 points, which is 85%: 10 from the tests, +0.5 (a good report), -2 (2 days late)."
    assert "Your own grade is in the gradebook" in page
    assert not re.search(r"\b(Ann|Lee|Bob|Ray|2001|Before the last)\b", page)
    for student in (1, 2001):
        office.lab(f"regrade out --student {student} --add -1 --reason absent")
        assert ARCHIVE.read_bytes() == before


def test_an_extension_that_all_members_have_counts_on_the_page_of_the_team(office):
    worksheet(*red_and_blue(LATE))
    office.lab(f"{GRADE} {DUE}")
    office.lab("regrade out --student 1 --student 2001 --extension 1")
    assert titles()[2] == "Red: 9 of 10"


def test_the_page_of_a_team_has_no_earlier_points(office):
    worksheet(*red_and_blue())
    office.lab(GRADE)
    office.wrong_tests = [1]
    office.lab("regrade out", status=None)
    assert "3 points before" in Path("out/students/1.html").read_text()
    assert titles()[2] == "Red: 7 of 10"
    assert not re.search("points before|you had", moodle_pages()[2])


def test_a_team_does_not_see_the_message_of_a_hidden_test():
    ledger = Ledger(JournalHeader(GradingSettings((), None, False, "all", 1), [HIDDEN], 0))
    failed = replace(HIDDEN, status="failed", runs=1, failure=Failure("the secret", 1, "", ""))
    results = WorkResults("graded", "", grades.test_grades([HIDDEN], [failed], {}, ""))
    ledger.note(HandedIn([Work(name, name, name, "class", "digest", team="Red") for name in ("ann", "bob")], 0))
    ledger.note(facts.Tested(["ann", "bob"], results, 0))
    assert results.tests[0].message == "the secret"
    page = student_page.page(team_grade(ledger, ["ann", "bob"], []), is_for_team=True)
    assert "A hidden title" in page
    assert "the secret" not in page


def test_only_changed_pages_are_drawn_again(office):
    worksheet(*red_and_blue())
    office.lab(GRADE)
    before = ARCHIVE.read_bytes()
    ARCHIVE.unlink()
    with patch.object(student_page, "page", side_effect=AssertionError), patch("time.time", return_value=2e9):
        office.lab(GRADE)
    assert ARCHIVE.read_bytes() == before


# --- Canvas ----------------------------------------------------------------------------------------------------------


def canvas_upload(name, kind="zip", code=GOOD):
    write(Path("work"), code, name.split("_")[-2])
    Path("download").mkdir(exist_ok=True)
    Path(shutil.make_archive("packed", kind, "work")).rename(Path("download", name))


def canvas_list(*rows):
    Path("list.csv").write_text("\n".join(["id,name,team", *rows]))


def unpacked(content, mode="zip"):
    if mode == "zip":
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            return archive.read("feedback.html").decode()
    with tarfile.open(fileobj=io.BytesIO(content), mode=mode) as archive:
        assert archive.getmember("feedback.html").mtime < 1e9
        return archive.extractfile("feedback.html").read().decode()


def test_canvas_gets_an_archive_of_the_kind_and_name_of_each_upload(office):
    kinds = {
        "a_1_50001_lab1.ZIP": ("zip", "zip"),
        "b_LATE_2_50002_lab1-1.tar.gz": ("gztar", "r:gz"),
        "c_3_50003_lab1.tar-1.gz": ("gztar", "r:gz"),
        "d_4_50004_lab1.tar": ("tar", "r:"),
        "e_5_50005_lab1.tar.bz2": ("bztar", "r:bz2"),
        "f_6_50006_lab1.tar.xz": ("xztar", "r:xz"),
    }
    for name, (kind, _) in kinds.items():
        canvas_upload(name, kind)
    Path("download/a_1_50007_a report with a longer name.pdf").write_text("report")
    write(Path("download/g_7_50008_lab1"), GOOD)
    canvas_list(*(f"{number},{name}," for number, name in enumerate("abcdefgh", 1)))
    said = office.confirmed(GRADE)
    assert list(files()) == list(kinds)
    for number, (name, (_, mode)) in enumerate(kinds.items(), 1):
        assert title(unpacked(files()[name], mode)) == f"{name[0]} ({number}): 10 of 10"
    assert left_out(said, "no zip or tar") == ["g (7)"]
    assert left_out(said, "only for an upload") == ["h (8)"]
    assert "Re-Upload Submissions" in said


@pytest.mark.parametrize("name", ["lee_1_50001_my_linked.zip", "2026_1_50001_lab1.zip"])
def test_a_name_that_canvas_would_misread_is_replaced(office, name):
    canvas_upload(name)
    office.lab(f"grade download {OUT}")
    assert list(files()) == ["student_1_50001_feedback.zip"]


def test_canvas_gets_the_newest_upload_although_an_earlier_one_counts(office):
    canvas_upload("leeann_1_50001_lab1.zip")
    canvas_upload("leeann_1_50002_lab1-1.zip", code=WEAK)
    office.lab(f"grade download {OUT}")
    office.lab("regrade out --student 1 --choose 1")
    assert {name: title(unpacked(content)) for name, content in files().items()} == {
        "leeann_1_50002_lab1-1.zip": "leeann (1): 10 of 10"
    }


@pytest.mark.parametrize(("owner", "unreached"), [("red", []), ("leeann", ["Bob Ray (102)"])])
def test_a_team_in_canvas_gets_one_page_without_the_names_in_its_files(office, owner, unreached):
    canvas_upload(f"{owner}_101_50001_ann.lee.zip")
    canvas_upload(f"{owner}_101_50002_ann.lee-1.zip")
    canvas_list("101,Ann Lee,Red", "102,Bob Ray,Red")
    said = office.lab(GRADE)
    (page,) = map(unpacked, files().values())
    assert "of 2 attempts, the newest counts: …" in page
    assert not re.search(r"(?i)\b(ann|lee|leeann|bob|101)\b", page.rpartition("</style>")[2])
    assert left_out(said, "a partner has uploaded") == unreached


@pytest.mark.parametrize("names", [["red_101"], ["leeann_101", "raybob_102"]])
def test_a_group_that_the_class_list_does_not_show_sees_nothing_personal(office, names):
    """Its file has the name of the group, or each member has a copy of the same attachment."""
    for name in names:
        canvas_upload(f"{name}_50001_lab1.zip")
    canvas_list("101,Ann Lee,", "102,Bob Ray,")
    office.lab(GRADE, status=None)
    office.lab("regrade out --student 101 --add -1 --reason absent", status=None)
    assert [title(unpacked(content)) for content in files().values()] == ["Your team: 10 of 10"]


def test_each_member_who_has_uploaded_the_same_files_gets_the_page_of_the_team(office):
    canvas_upload("leeann_101_50001_lab1.zip")
    shutil.copy("download/leeann_101_50001_lab1.zip", "download/raybob_102_50002_ours.zip")
    canvas_list("101,Ann Lee,Red", "102,Bob Ray,Red", "103,Cyd Fox,Red")
    said = office.lab(GRADE)
    assert list(files()) == ["leeann_101_50001_lab1.zip", "raybob_102_50002_ours.zip"]
    assert {title(unpacked(content)) for content in files().values()} == {"Red: 10 of 10"}
    assert left_out(said, "a partner has uploaded") == ["Cyd Fox (103)"]


def test_a_member_whose_upload_was_not_chosen_gets_the_page_of_the_team(office):
    canvas_upload("leeann_101_50001_lab1.zip")
    canvas_upload("raybob_102_50002_ours.zip", code=WEAK)
    canvas_list("101,Ann Lee,Red", "102,Bob Ray,Red")
    said = office.lab(GRADE, status=3)
    assert not files()
    office.lab(re.findall(r"lab (regrade .*)", said)[0])
    for _ in range(2):
        assert [title(unpacked(content)) for content in files().values()] == ["Red: 10 of 10"] * 2
        office.lab(GRADE)


def test_a_group_whose_name_contains_that_of_a_student_gets_no_personal_page(office):
    write(Path("lab"), GOOD)
    shutil.make_archive("download/replicas_101_50001_lab1", "zip", "lab")
    Path("list.csv").write_text('Student,ID\n"Wu, Li",101\n"Ray, Bo",102\n')
    assert "a table of the teams" in office.lab(GRADE, 3)
    office.lab("regrade out --student 101 --add -1 --reason misconduct", 3)
    (page,) = [zipfile.ZipFile(io.BytesIO(each)).read("feedback.html") for each in files().values()]
    assert (b"misconduct" in page, b"Wu, Li" in page) == (False, False)
