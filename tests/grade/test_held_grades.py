"""Work for other choices, work with a missing lab, and doubtful zeros. `Office` checks the laws throughout."""

import json
import os
import re
import shutil
from pathlib import Path
from unittest.mock import Mock, patch

import pytest
from msgspec.structs import replace

from labs import starter
from labs.catalogue.selection import catalogue
from labs.course import editions, read_course
from labs.grade.ledger import points_scale
from labs.grade.ledger.grades import test_grades as results_of
from labs.grade.output import summary
from labs.grade.running import grader, missing_labs
from labs.grade.running.job import GradingResult
from labs.grade.upgrade import open_journal
from labs.support.files import copy_all
from tests.grade.classes import events
from tests.grade.office import GOOD, NAMES, OUT, claim, column, edit_journal, imported, write

GRADE = f"grade class {OUT} --roster list.csv"


def make_class(**claims):
    """Give each student correct work, with a record of these choices unless they are None."""
    Path("list.csv").write_text("\n".join(["id", *claims]))
    for name, chosen in claims.items():
        write(Path("class", name), GOOD)
        if chosen is not None:
            claim(f"class/{name}", **chosen)


def runs():
    return events(Path("out"), "began")


def answer(label, said):
    return re.findall(f"{label}.*?: lab (.*)", said)[-1]


@pytest.mark.parametrize(("handout", "option"), [("mit2015", ""), ("", "--edition mit2015")])
def test_a_class_of_another_edition_is_not_tested_until_staff_name_it(office, handout, option):
    make_class(ann={"edition": handout}, bob={"edition": handout})
    said = office.lab(f"{GRADE} {option} --dry-run", 3)
    assert "To grade: 2" in office.lab(answer("the handout's choices", said))
    said = office.lab(f"{GRADE} {option}", 3)
    assert said.count("Please decide") == 1
    assert (runs(), column(), column("outcome")) == ([], ["", ""], ["held", "held"])
    office.lab(answer("the handout's choices", said))
    office.lab("grade class --out out")
    assert column() == ["10", "10"]


def test_the_first_command_can_be_repeated_with_the_forgotten_course(office):
    make_class(ann={"points": {"viewservice": 20}})
    assert "points of viewservice: 20 in the handout, not set here" in office.lab(GRADE, 3)
    Path("course.toml").write_text("[points]\nviewservice = 20\n")
    office.points_today = [8, 6, 4, 2]
    office.lab(f"{GRADE} --course course.toml")
    assert column() == ["20"]


def test_a_folder_from_another_checkout_gets_the_edition_of_this_one(office):
    make_class(ann={"edition": "mit2015"})
    office.lab(f"{GRADE} --edition mit2015")
    ours = editions.file_of("mit2015")
    theirs = Path("colleague", *ours.parts[-4:]).absolute()
    copy_all({Path(ours.name): ours}, theirs.parent)
    file = Path("out/journal.jsonl")
    file.write_text(file.read_text().replace(str(ours), str(theirs)))
    with patch.dict(os.environ):
        assert open_journal(read_course(""), Path("out"), resumes_course=True).course.file == ours


def test_one_odd_claim_neither_stops_the_class_nor_chooses_rules(office):
    make_class(ann={}, bob={}, cem={"edition": "mit2015"}, dan=None)
    said = office.lab(GRADE, 3)
    assert said.index("mit2015") < said.index("tests passed")
    assert "--edition" not in said
    assert column() == ["10", "10", "", "10"]


def test_staff_accept_a_difference_once(office):
    make_class(ann={"points": {"lab1": 500}})
    office.follow(office.lab(GRADE, 3))
    make_class(ann=None, bob={"points": {"lab1": 500, "lab2": 7}}, cem={"points": {"lab1": 500}, "essential": False})
    office.lab(GRADE, 3)
    assert column() == ["10", "10", ""]


def test_a_regrade_for_new_points_needs_no_further_answer(office):
    make_class(ann={})
    office.lab(GRADE)
    Path("course.toml").write_text("[points]\nviewservice = 20\n")
    office.points_today = [8, 6, 4, 2]
    office.lab("regrade out --points --course course.toml")
    make_class(ann={}, bob={})
    office.lab(GRADE)
    assert column() == ["20", "20"]


@pytest.mark.parametrize(
    ("chosen", "status"),
    [
        ({"labs": ["lab1"], "references": ["lab2"], "checkpoints": {"early": ["viewservice"]}}, 0),
        ({"points": {"paxos": 3}, "without_rules": ["lab2::A9"], "parameters": {"shards": 16}}, 0),
        ({"edition": 5}, 0),
        ({"without_rules": ["pbservice::B12"]}, 3),
        ({"leave_out": ["viewservice::test_first_backup"]}, 3),
        ({"parameters": {"earliest_death": 0.1}}, 3),
        ({"given": {"lab1": {"editable": ["*.py"]}}}, 3),
        ({"edition": "x; echo \x1b[2J"}, 3),
    ],
)
def test_only_choices_about_the_graded_lab_matter(office, chosen, status):
    make_class(ann=chosen)
    said = office.lab(f"{GRADE} --dry-run", status)
    assert "--edition" not in said
    assert "\x1b" not in said


def test_an_autograder_gives_a_result_despite_other_choices(office):
    make_class(ann={"edition": "mit2015"})
    assert "mit2015" in office.lab(f"grade class/ann {OUT} --gradescope results.json")
    assert json.loads(Path("results.json").read_text())["score"] == 10


def forget_comparisons():
    """Turn the journal into one of release 0.7.0."""
    edit_journal(lambda event: event["event"] not in ("compared", "accepted"))


def test_results_from_the_wrong_edition_are_asked_about(office):
    make_class(ann=None)
    office.wrong_tests = [0]
    office.lab(GRADE)
    forget_comparisons()
    office.wrong_tests = []
    claim("class/ann", edition="mit2015")
    said = office.lab(f"{GRADE} --edition mit2015", 3)
    assert column() == ["6"], "it was exported"
    office.lab(answer("the handout's choices", said))
    assert column() == ["10"]


def write_lab3(folder, source="import lab2_kvpaxos"):
    write(folder, GOOD, package="lab3_shardkv")
    (folder / "lab3_shardkv/server.py").write_text(source)


def run_lab3(_course, job, files, *_):
    status = "passed" if job.reference or (files / "lab2_kvpaxos").is_dir() else "failed"
    tests = results_of(job.tests, [replace(test, status=status, runs=1) for test in job.tests], {}, "")
    return Mock(poll=Mock(return_value=GradingResult("graded", "", tests, 1.0)))


@pytest.mark.parametrize("command", ["regrade out", "grade class --out out"])
def test_a_forgotten_reference_is_named_and_can_be_added(office, command):
    office.stack.enter_context(patch.object(points_scale, "catalogue", catalogue))
    office.stack.enter_context(patch.object(grader, "RunningJob", run_lab3))
    write_lab3(Path("class/ann"))
    write_lab3(Path("class/bob"))
    write(Path("class/bob"), GOOD, package="lab2_kvpaxos")
    first = "grade class --out out --lab shardmaster::test_basic"
    assert "To grade: 2" in office.lab(answer("the reference solution", office.lab(f"{first} --dry-run", 3)))
    said = office.lab(first, 3)
    assert said.index("--reference lab2") < said.index("bob")
    assert column("percent") == ["", "100.0"]
    office.follow(said)
    assert column("percent") == ["0.0", "100.0"]
    forget_comparisons()
    office.lab(f"{command} --reference lab2")
    assert (column("percent"), runs()) == (["100.0", "100.0"], ["bob", "ann", "ann"])


def test_a_reference_is_not_suggested_where_it_cannot_help(tmp_path):
    course = read_course("")
    write_lab3(tmp_path / "alone", "from . import own_paxos")
    copy_all(starter.files_for(course, course.known["lab3"], "go"), tmp_path / "go")
    for folder in tmp_path.iterdir():
        assert missing_labs.of_submission(course, ["lab3_shardkv"], folder) == {"lab3_shardkv": []}


def test_a_zero_for_a_skeleton_or_refused_work_waits_for_staff(office):
    course = read_course("")
    make_class(ann=None, bob=None, cem=None)
    shutil.rmtree("class/bob")
    copy_all(starter.files_for(course, course.known["lab1"], "python"), Path("class/bob"))
    shutil.rmtree("class/cem")
    Path("class/cem.zip").write_text("not an archive")
    idle = GOOD._replace(fails=[0, 1, 2, 3])
    office.stack.enter_context(patch("tests.grade.office.read", lambda files: idle if files.name == "bob" else GOOD))
    said = office.lab(GRADE, 3)
    assert "Please decide: bob: the graded files are the unchanged skeleton" in said
    assert (column(), imported()) == (["10", "", ""], [["ann", "10"]])
    office.follow(said, 3)
    assert column() == ["10", "", "0"]
    office.lab("regrade out --accept zero")
    office.lab(GRADE)
    assert column() == ["10", "0", "0"]
    assert "unchanged skeleton" in column("note")[1]
    forget_comparisons()
    office.lab("grade --out out")
    assert column() == ["10", "0", "0"]


def test_the_notice_about_older_results_stays_until_all_tests_have_run_again(office, monkeypatch):
    make_class(ann=None)
    office.lab(GRADE)
    for module in grader, summary:
        monkeypatch.setattr(module, "suite_version", lambda *_: "newer")
    assert "older version" in office.lab(f"regrade out -k {NAMES[0]}")
    assert "older version" not in office.lab("regrade out")
