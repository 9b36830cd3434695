"""`lab handout` names each solution that students would get, and is ready only if staff have asked for each."""

import re
import shutil

import pytest

from labs import cli
from labs.course import read_course
from labs.handout import given_solutions
from labs.handout.stray_solutions import StraySolutions
from labs.support.exit_status import BadUsage
from labs.support.files import copy
from labs.update.release import write_checksums
from tests.commands import ROOT, lab, lab_of
from tests.update.repositories import append, commit, sh

COURSE = read_course("")
SKELETON = ROOT / "tests/graded/lab2/start/lab2_kvpaxos"


def solutions(done):
    return re.search(r"Solutions in this handout: counter \(a tutorial\)(.*)", done.stdout)[1].removeprefix(", ")


def test_the_part_with_disks_is_a_skeleton_unless_it_is_named():
    def durable(*references):
        files = given_solutions.files_of(COURSE, COURSE.known["lab2"], references)
        return {name.name: file.is_relative_to(SKELETON) for name, file in files.items() if name.parts[0] == "durable"}

    assert durable("lab2") == {"__init__.py": True, "paxos.py": True, "rsm.py": True, "replica.py": False}
    assert "journal.py" in durable("lab2", "durability")
    assert not any(durable("lab2", "durability").values())


@pytest.mark.parametrize(
    ("references", "advice"),
    [
        (["durability"], "Add --reference lab2"),
        (["lab2", "lab3"], "add --reference sharddurability"),
        (["lab1"], "choose from lab2, lab3"),
    ],
)
def test_a_solution_that_would_give_away_another_is_refused(references, advice):
    with pytest.raises(BadUsage, match=advice):
        given_solutions.check(COURSE, references)


def test_grading_takes_the_options_of_the_handout():
    words = ["--out", "out", "--reference", "lab2", "--reference", "durability"]
    assert cli.lab.commands["grade"].make_context("grade", words).params["reference"] == "lab2"


@pytest.mark.slow
def test_a_solution_that_was_taken_out_is_still_in_the_history(tmp_path):
    course = tmp_path / "course"
    both = ("--reference", "lab2", "--reference", "durability")
    assert solutions(lab("handout", course, *both, status=0)) == "lab2, durability"
    commit(course)
    without_disks = lab("handout", course, "--reference", "lab2", status=3)
    assert solutions(without_disks) == "lab2, durability (in git's history)"
    assert "add --reference durability" in without_disks.stdout
    assert lab_of(course, "new", "durability", tmp_path / "work").returncode == 0
    commit(course)
    done = lab("handout", course, "--reference", "none", status=3)
    assert solutions(done) == "durability (in git's history), lab2 (in git's history)"
    assert "ready" not in done.stdout
    shutil.move(course / ".git", tmp_path / "old.git")
    sh(tmp_path, re.search(r"run (git init .*), and push", done.stdout)[1])
    assert solutions(lab("handout", course, status=0)) == ""


@pytest.mark.slow
def test_a_shallow_clone_cannot_show_that_its_history_is_clean(tmp_path):
    lab("handout", tmp_path / "course", status=0)
    for _ in range(2):
        commit(tmp_path / "course")
    sh(tmp_path, f"git clone -q --depth 1 file://{tmp_path}/course clone")
    sh(tmp_path, lab("handout", tmp_path / "clone", status=3).stdout.rpartition("lab handout: ")[2])
    lab("handout", tmp_path / "clone", status=0)


@pytest.fixture
def course(tmp_path):
    """A tiny handout under git."""
    copy(SKELETON / "paxos/paxos.py", tmp_path / "mine/lab2_kvpaxos/paxos/paxos.py")
    (tmp_path / "labs").mkdir()
    write_checksums(tmp_path)
    commit(tmp_path)
    return tmp_path


@pytest.mark.parametrize(
    ("name", "source", "references", "compiled", "expected"),
    [
        ("notes/answer.py", "lab1_pbservice/pbservice/core.py", [], False, ["lab1"]),
        ("notes/answer.py", "lab2_kvpaxos/paxos/core.py", ["lab2"], False, []),
        ("notes/answer.py", "lab2_kvpaxos/paxos/core.py", ["lab2"], True, ["the source code of lab2"]),
        (
            "model/acceptor.py",
            "examples/lab2-textbook/lab2_kvpaxos/paxos/acceptor.py",
            ["lab2"],
            False,
            ["examples/lab2-textbook"],
        ),
        ("docs/exam.md", "docs/staff/questions.md", [], False, ["docs/staff/questions.md"]),
        ("old/runs/lab1_pbservice/server.py", "setup.py", [], False, ["lab1"]),
        ("notes/tool.py", "setup.py", [], False, []),
        ("lab2_kvpaxos/paxos/core.py", "setup.py", [], False, ["lab2"]),  # another version of the solution
        ("lab2_kvpaxos/paxos/core.pyc", "setup.py", ["lab2"], True, []),
        ("lab2_kvpaxos/durable/rsm.pyc", "setup.py", ["lab2"], True, ["durability"]),
        ("mine/paxos/paxos.go", "setup.py", [], False, ["work in mine/paxos"]),
    ],
)
def test_a_solution_is_found_in_any_branch(course, name, source, references, compiled, expected):
    copy(ROOT / source, course / name)
    if not name.startswith("mine/"):  # `publishing.work_in` reports those
        assert list(StraySolutions(COURSE, course, references, compiled).in_folder()) == expected
    sh(course, "git checkout -qb trial && git add -Af && git commit -qm trial && git checkout -q main")
    assert list(StraySolutions(COURSE, course, references, compiled).in_history()) == expected


def test_a_solution_in_the_staffs_own_skeleton_is_named_but_is_no_stray(course):
    copy(ROOT / "lab1_pbservice/viewservice/core.py", course / "mine/viewservice.py")
    shutil.rmtree(course / ".git")
    write_checksums(course)
    commit(course)
    strays = StraySolutions(COURSE, course, [], False)
    assert (strays.in_release(), strays.in_history()) == (["lab1"], {})


def test_only_the_history_of_the_handouts_own_folder_counts(course):
    copy(ROOT / "lab1_pbservice/pbservice/core.py", course / "solution.py")
    (course / "term").mkdir()
    commit(course)
    assert StraySolutions(COURSE, course / "term", [], False).in_history() == {}


@pytest.mark.slow
def test_edits_by_staff_are_saved_and_named(tmp_path):
    lab("handout", tmp_path, status=0)
    commit(tmp_path)
    test, guide, added = "tests/graded/lab2/test_paxos.py", "docs/students/setup.md", "tests/graded/lab2/test_more.py"
    for name in (test, guide, added):
        append(tmp_path / name, "# by staff\n")
    shown = lab("handout", tmp_path, status=0).stdout
    assert (ROOT / re.search("saved as: (.*)", shown)[1]).read_text().endswith("# by staff\n")
    assert f"you have changed it: {guide}\n" in shown
    assert f"not from lab handout: {added}\n" in shown
    assert sh(tmp_path, "git status --porcelain").split() == ["M", guide, "??", added]
