"""A team is one unit: identical uploads are one attempt, and each question is asked once."""

import re
import shlex
import shutil
from datetime import datetime
from pathlib import Path

import pytest

from tests.grade import laws, platforms
from tests.grade.office import DUE, GOOD, OUT, WEAK, column, write

GRADE = f"{OUT} {DUE} --roster list.csv"
PUNCTUAL, LATE, LATER = (datetime(2026, 3, day, 12) for day in (1, 4, 5))
TIMED = [platforms.blackboard, platforms.canvas, platforms.moodle]


def download(platform, name, *uploads, listed=None, team="red"):
    """Write a download and its roster. An upload is a student, a time and code. Equal code means equal files."""

    def numbered(some):
        return [platforms.Upload(student, time.day, time, code, copy_of=1) for student, time, code in some]

    platforms.download(platform, name, numbered(uploads))
    platforms.class_list(platform, dict.fromkeys(("ann", "bo", "cy"), team), numbered(listed or uploads))
    text = Path("list.csv").read_text()
    Path("list.csv").write_text(text.replace(",Group,", ",team,"))


def runs():
    return Path("out/journal.jsonl").read_text().count('"event":"tested"')


def questions(said):
    """Return the students of each question, after checking that the class page has as many."""
    asked = re.findall(r"(?m)^Please decide: (.+?): ", said)
    page = Path("out/index.html").read_text()
    assert len(re.findall(r'<p><a [^\n]*\n<p class="answer">', page)) == len(asked)
    return asked


@pytest.mark.parametrize("platform", [*TIMED, platforms.folders, platforms.gradescope])
def test_identical_uploads_run_once_and_the_earliest_time_counts(office, platform):
    download(platform, "class", ("bo", PUNCTUAL, GOOD), ("ann", LATE, GOOD))
    said = office.lab(f"grade class {GRADE} --dry-run")
    assert ("To grade: 3" in said, "1 run:" in said) == (True, True)
    office.lab(f"grade class {GRADE}")
    assert (column(), runs()) == (["10"] * 3, 1)


def test_the_late_mark_of_a_later_copy_does_not_contradict_the_worksheet(office):
    download(platforms.moodle, "class", ("bo", PUNCTUAL, GOOD), ("ann", LATE, GOOD))
    worksheet = Path("list.csv")
    worksheet.write_text(worksheet.read_text().replace("ann,Submitted", "ann,Submitted - 1 day 12 hours late"))
    office.lab(f"grade class {GRADE}")
    assert column() == ["10"] * 3


def test_archives_of_different_kinds_have_the_same_files(office):
    write(Path("lab"), GOOD)
    Path("lab/lab1_pbservice/roles.py").chmod(0o755)
    shutil.make_archive("class/ann", "gztar", "lab")
    Path("lab/lab1_pbservice/roles.py").chmod(0o644)
    shutil.make_archive("class/bo", "zip", "lab")
    Path("list.csv").write_text("id,team\nann,red\nbo,red\ncy,red\n")
    office.lab(f"grade class {GRADE}")
    assert (column(), runs()) == (["10"] * 3, 1)


@pytest.mark.parametrize("platform", TIMED)
@pytest.mark.parametrize("order", ["first second", "first both second", "second both", "second first second"])
@pytest.mark.sampled
def test_identical_uploads_may_come_in_different_downloads(office, platform, order):
    first, second = ("bo", PUNCTUAL, GOOD), ("ann", LATE, GOOD)
    uploads = {"first": [first], "second": [second], "both": [first, second]}
    for number, name in enumerate(order.split()):
        download(platform, f"class-{number}", *uploads[name], listed=uploads["both"] if number else None)
        office.lab(f"grade class-{number} {GRADE}", 0 if number else None)
    assert (column(), runs()) == (["10"] * 3, 1)


@pytest.mark.parametrize(("uploaded", "mailed"), [(PUNCTUAL, LATE), (LATE, PUNCTUAL)])
@pytest.mark.parametrize("platform", TIMED)
def test_an_identical_upload_may_come_by_mail(office, platform, uploaded, mailed):
    download(platform, "class", ("ann", uploaded, GOOD))
    office.lab(f"grade class {GRADE}", None)
    write(Path("mailed/101"), GOOD, "upload 1")
    said = office.lab(f"grade mailed --out out --handed-in '{mailed}'")
    assert said.count("still counts") <= 1
    office.lab(f"grade class {GRADE}")
    assert (column(), runs()) == (["10"] * 3, 1)


def test_the_attempts_of_all_members_are_the_hand_ins_of_the_team(office):
    attempts = [("bo", datetime(2026, 2, 28), WEAK), ("ann", PUNCTUAL, GOOD), ("bo", LATE, GOOD), ("ann", LATER, GOOD)]
    download(platforms.blackboard, "class", *attempts)
    office.lab(f"grade class {GRADE}")
    assert column() == ["10"] * 3
    office.lab("regrade out --team red --choose 1")
    office.lab(f"grade class {GRADE}")
    assert column() == ["6"] * 3


@pytest.mark.parametrize("platform", TIMED)
def test_members_who_were_graded_alone_become_a_team_with_the_earliest_time(office, platform):
    uploads = ("bo", PUNCTUAL, GOOD), ("ann", LATE, GOOD)
    download(platform, "class", *uploads, team="")
    office.lab(f"grade class {GRADE}", None)
    download(platform, "class", *uploads)
    office.lab(f"grade class {GRADE}")
    assert column() == ["10"] * 3


@pytest.mark.parametrize("platform", [*TIMED, platforms.folders])
@pytest.mark.sampled
def test_staff_choose_once_among_different_uploads(office, platform):
    uploads = [("ann", PUNCTUAL, WEAK), ("bo", datetime(2026, 3, 2), GOOD)]
    download(platform, "class", *uploads)
    said = office.lab(f"grade class {GRADE}", 3)
    assert (column(), questions(said)) == (["", "", ""], ["100, 101, 102"])
    office.follow(said)
    download(platform, "again", *uploads)
    for name in ("class", "again"):
        office.lab(f"grade {name} {GRADE}")
        assert (column(), runs()) == (["10"] * 3, 2)
    assert "alone" not in Path("out/grades.csv").read_text()
    download(platform, "again", *uploads, ("ann", datetime(2026, 3, 2, 20), WEAK._replace(fails=[1])))
    assert questions(office.lab(f"grade again {GRADE}", 3))[0] == "100, 101, 102"


@pytest.mark.parametrize("team", ["red", 'Ann\'s "A" team', "-x", "--help", "a\nb"])
@pytest.mark.sampled
def test_each_question_about_a_team_is_asked_once(office, team):
    cell = '"{}"'.format(team.replace('"', '""'))
    rows = "".join(f"{name},{cell},3,7\n" for name in ("1", "2", "3"))
    Path("list.csv").write_text(f"id,team,extension,viewservice\n{rows}")
    write(Path("class/ann_LATE_1_50001_lab"), GOOD)
    assert office.lab(f"grade class {GRADE} --dry-run", 3).count("Please decide") == 2
    said = office.lab(f"grade class {GRADE}", 3)
    assert questions(said) == ["1, 2, 3"] * 2  # the time and the extension
    laws.fill_in_times("2026-03-02 20:00")
    said = office.follow(re.search("fill in .*", said)[0], 3)
    assert questions(said) == ["1, 2, 3"]  # the number in the gradebook
    assert (f"--team {shlex.quote(team)} --gradebook keep" in said) == team.isprintable()
    office.follow(re.search("to export the grade here: .*", said)[0])


def test_refused_work_and_a_correction_of_a_team_are_one_question_each(office):
    Path("list.csv").write_text("id,path\nann,class/a\nbo,class/a\ncy,class/b.zip\ndi,class/b.zip\n")
    write(Path("class/a"), WEAK)
    Path("class/b.zip").write_text("no archive")
    office.lab(f"grade {OUT} --roster list.csv", 3)
    office.lab("regrade out --team class/a --add 4 --reason 'wrong test'", 3)
    write(Path("class/a"), GOOD)
    said = office.lab(f"grade {OUT} --roster list.csv", 3)
    assert questions(said) == ["ann, bo", "cy, di"]
    assert ("--student" in said.partition("grades have changed")[0], said.count("the files have changed")) == (False, 1)


def test_a_question_about_one_member_stays_personal(office):
    Path("list.csv").write_text("id,team\nann,red\nbo,red\n")
    write(Path("class/ann"), GOOD)
    office.lab(f"grade class {GRADE}")

    write(Path("class/ann"), WEAK)
    office.lab(f"grade class {GRADE} --handed-in 2026-03-04")
    said = office.lab("regrade out --student bo --extension 2025-03-06", 3)
    assert (questions(said), "--team red" in said) == (["bo"], False)


def test_a_former_partner_gets_the_own_time_back(office):
    download(platforms.blackboard, "class", ("bo", PUNCTUAL, GOOD), ("ann", LATE, GOOD))
    office.lab(f"grade class {GRADE}")
    download(platforms.blackboard, "class", ("bo", PUNCTUAL, GOOD), ("ann", LATE, GOOD), team="")
    office.confirmed(f"grade class {GRADE}")
    assert column() == ["8", "10", "0"]


@pytest.mark.parametrize("platform", [platforms.blackboard, platforms.moodle])
def test_chosen_work_has_the_time_of_its_earliest_copy(office, platform):
    uploads = [
        ("ann", PUNCTUAL, GOOD),
        ("bo", LATER, GOOD),
        ("ann" if platform is platforms.blackboard else "cy", LATE, WEAK),
    ]
    download(platform, "class", *uploads)
    office.lab(f"grade class {GRADE}", 3)
    office.lab("regrade out --team red --student bo --choose 1")
    assert column() == ["10"] * 3
    office.lab(f"grade class {GRADE}")
    assert column() == ["10"] * 3


def test_a_report_from_one_member_is_no_rival_of_the_code(office):
    write(Path("class/ann"), WEAK)
    Path("class/bo").mkdir()
    Path("class/bo/report.pdf").write_text("%PDF")
    Path("list.csv").write_text("id,team\nann,red\nbo,red\ncy,red\n")
    office.lab(f"grade class {GRADE}")
    assert column() == ["6"] * 3


def test_two_damaged_archives_are_one_question(office):
    write(Path("class/cy"), GOOD)
    for name in ("ann", "bo"):
        Path(f"class/{name}.zip").write_text(name)
    Path("list.csv").write_text("id,team\nann,red\nbo,red\ncy,\n")
    said = office.lab(f"grade class {GRADE}", 3)
    assert (questions(said), "same files" in said) == (["ann, bo"], False)


def test_a_choice_changes_no_team_and_an_open_question_names_all_members(office):
    download(platforms.canvas, "class", ("ann", PUNCTUAL, WEAK), ("bo", LATE, WEAK))
    office.lab(f"grade class {GRADE}")
    download(platforms.canvas, "class", ("ann", LATER, GOOD), ("bo", LATE, WEAK))
    office.lab(f"grade class {GRADE}", 3)
    said = office.lab("regrade out --team red --student ann --choose 2", 3)
    assert questions(said) == ["100, 101, 102"]
    assert ("Earlier questions" in said, "If a team is wrong" in said) == (False, False)
