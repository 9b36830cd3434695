"""A routine step prints what it has changed, and a new lab does not make earlier grades old."""

import re
import shutil
from pathlib import Path

import pytest

from labs.course import read_course
from labs.course.version_hash import suite_version, version
from tests.grade.office import DUE, GOOD, OUT, WEAK, write

OLD_NEWS = ("median", "Due ", "have no time", "Left unchanged", "Please decide", "index.html")


@pytest.fixture
def graded(office):
    """A class with an excused student, a grade that was imported and then corrected, and an open question."""
    for name in ("ann", "bob", "cy"):
        write(Path("in", name), GOOD)
    Path("in/dee.7z").write_bytes(b"7z")
    Path("class.csv").write_text("id,viewservice\nann,\nbob,\ncy,EX\ndee,\n")
    office.lab(f"grade in {OUT} {DUE} --roster class.csv", 3)
    Path("class.csv").write_text("id,viewservice\nann,10\nbob,10\ncy,EX\ndee,\n")
    office.lab("regrade out --student bob --add -1 --reason style", 3)
    said = office.lab("grade in --out out --roster class.csv", 3)
    assert all(text in said for text in (*OLD_NEWS, "Replaced for bob")), said
    return office


@pytest.mark.parametrize(
    "options",
    ["--student ann --add -2 --reason style", "--corrections fix.csv", "--student ann --handed-in 2026-03-04"],
)
def test_a_correction_prints_only_what_it_has_changed(graded, options):
    Path("fix.csv").write_text("id,add,reason\nann,-2,style\n")
    said = graded.lab(f"regrade out {options}", 3)
    assert [text for text in OLD_NEWS if text in said] == []
    for text in ("ann: from 10 to 8", "to undo:", "lab grade --out out --roster class.csv", "are open for dee."):
        assert text in said
    assert "Please decide: dee" in graded.lab(re.search("To see all: lab (.*)", said)[1], 3)


def test_a_correction_that_is_not_exported_says_why(graded):
    said = graded.lab("regrade out --student cy --add -2 --reason style", 3)
    assert "Left unchanged (excused): cy keeps EX" in said


def test_the_last_answer_leaves_no_reminder(graded):
    said = graded.lab("regrade out --accept zero")
    assert [text for text in (*OLD_NEWS, "To see all", "their results already") if text in said] == []
    assert "export the roster again" in said


def test_a_new_question_is_asked_in_full(graded):
    said = graded.lab("regrade out --student ann --handed-in 2026-03-04", 3)
    assert "Please decide" not in said
    graded.lab("regrade out --student ann --add 1 --reason ill", 3)
    said = graded.lab("regrade out --student ann --extension 3", 3)
    assert re.findall(r"Please decide: (\w+)", said) == ["ann"]


def test_the_command_after_a_killed_one_prints_everything(graded):
    journal = Path("out/journal.jsonl")
    graded.lab("regrade out --student ann --add -2 --reason style", 3)
    journal.write_text("".join(journal.read_text().splitlines(keepends=True)[:-1]))
    _, said = graded.run("regrade out --student ann --add -2 --reason style")
    assert all(text in said for text in (*OLD_NEWS, "ann: from 10 to 8")), said


def test_releasing_the_next_lab_makes_no_result_old(office):
    first, second = Path("first.toml"), Path("second.toml")
    first.write_text('labs = ["lab1"]\nhints = false\n')
    second.write_text('labs = ["lab1", "lab2"]\n')
    assert version(read_course(str(first))) != version(read_course(str(second)))
    write(Path("in/ann"), WEAK)
    office.lab(f"grade in {OUT} --course first.toml")
    write(Path("late/ann"), GOOD)
    write(Path("late/bob"), GOOD)
    assert "older version" not in office.lab("grade late --out out --course second.toml")
    office.wrong_tests = [1]  # so a second run would show
    assert "ann: from 10 to 6 of 10" in office.lab("regrade out --student ann --choose 1")


def test_only_its_own_tests_and_helpers_change_the_version_of_a_suite(tmp_path):
    shutil.copytree(read_course("").known["lab1"].folder, tmp_path / "lab1")
    (tmp_path / "course.toml").write_text('labs = ["./lab1"]\n')
    course = read_course(str(tmp_path / "course.toml"))
    first = suite_version.__wrapped__(course, "viewservice")
    for name, has_effect in (("test_pbservice.py", False), ("viewservice_helpers.py", True)):
        with (tmp_path / "lab1" / name).open("a") as file:
            file.write("# changed\n")
        assert (suite_version.__wrapped__(course, "viewservice") != first) == has_effect


def test_one_test_and_one_point_have_no_plural(office):
    office.points_today = [1, 0, 0, 0]
    only_first = office.catalogue()[:1]
    office.catalogue = lambda: only_first
    write(Path("in/ann"), GOOD)
    texts = [office.lab(f"grade in {OUT} {DUE} --late-penalty 1 --handed-in 2026-03-03")]
    texts += [office.lab(line) for line in ("regrade out --student ann --add 1 --reason ill", "regrade out")]
    texts += [Path("out", name).read_text() for name in ("index.html", "students/ann.html", "gradescope/ann.json")]
    assert re.findall(r".{0,30}\b1 (?:test|point|submission|grade|day)s\b", "\n".join(texts)) == []
