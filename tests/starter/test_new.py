"""Test `lab new`: it replaces an unchanged skeleton, and never the student's code."""

import pytest

from labs.course import read_course
from labs.course.submission import check_runnable
from labs.starter import new, restore_given
from labs.support.exit_status import BadUsage
from labs.support.files import all_files

COURSE = read_course("")


def contents(folder):
    return {file: file.read_bytes() for file in all_files(folder)}


def languages(folder):
    return {file.suffix for file in all_files(folder)} & {".py", ".go"}


@pytest.mark.parametrize("lab", ["lab2", "lab3"])
def test_labs_that_build_on_each_other_change_their_language_together(tmp_path, lab):
    new(COURSE, "lab2", tmp_path)
    (new(COURSE, "lab3", tmp_path) / "README.md").write_text("my notes")
    before = contents(tmp_path)
    new(COURSE, lab, tmp_path, "go")
    assert languages(tmp_path) == {".go"}
    assert (tmp_path / "shardkv/server.go").is_file()
    new(COURSE, lab, tmp_path, "python")
    assert contents(tmp_path) == before


@pytest.mark.parametrize(
    ("old", "changed", "wanted", "complaint"),
    [
        ("python", "lab2_kvpaxos/roles.py", "python", "there is already a lab2_kvpaxos"),
        ("python", "lab2_kvpaxos/paxos/more.py", "go", "there is already a lab2_kvpaxos"),
        ("python", "lab3_shardkv/roles.py", "go", "your lab3 .* needs lab2 in Python"),
        ("go", "paxos/paxos.go", "python", "there is already a lab2_kvpaxos"),
    ],
)
def test_the_students_code_is_never_replaced(tmp_path, old, changed, wanted, complaint):
    for lab in ("lab2", "lab3"):
        new(COURSE, lab, tmp_path, old)
    (tmp_path / changed).write_text("mine")
    before = contents(tmp_path)
    with pytest.raises(BadUsage, match=complaint):
        new(COURSE, "lab2_kvpaxos", tmp_path, wanted)
    assert contents(tmp_path) == before


@pytest.mark.parametrize(("old", "changed"), [("go", "paxos/paxos.go"), ("python", "lab2_kvpaxos/roles.py")])
def test_lab_3_in_go_keeps_the_students_lab_2(tmp_path, old, changed):
    new(COURSE, "lab2", tmp_path, old)
    (tmp_path / changed).write_text("mine")
    before = contents(tmp_path)
    new(COURSE, "lab3", tmp_path, "go")
    assert contents(tmp_path).items() >= before.items()
    assert (tmp_path / "shardkv/server.go").is_file()


def test_a_lab_in_a_third_language_gets_no_skeleton(tmp_path):
    (tmp_path / "lab.toml").write_text('lab1_pbservice.command = ["node", "main.mjs"]')
    with pytest.raises(BadUsage, match="there is already a lab1_pbservice"):
        new(COURSE, "lab1", tmp_path)


@pytest.mark.parametrize(("lab", "complaint"), [("lab4", "there is no lab 'lab4'"), ("counter", "no skeleton in Go")])
def test_a_skeleton_that_does_not_exist_is_refused(tmp_path, lab, complaint):
    with pytest.raises(BadUsage, match=complaint):
        new(COURSE, lab, tmp_path, "go")


def test_the_tutorial_is_in_python_also_beside_go(tmp_path):
    new(COURSE, "lab1", tmp_path, "go")
    assert languages(new(COURSE, "counter", tmp_path)) == {".py"}


def test_a_skeleton_stays_in_the_language_of_the_students_code_on_which_it_builds(tmp_path):
    new(COURSE, "lab3", tmp_path, "go")
    (tmp_path / "paxos/paxos.go").write_text("package paxos // mine")
    new(COURSE, "transactions", tmp_path)
    assert (tmp_path / "shardkv/server.go").is_file()


@pytest.mark.parametrize(
    ("language", "own", "lost"),
    [
        ("python", "lab3_shardkv/shardkv/moves.py", "lab3_shardkv/roles.py"),
        ("python", "lab3_shardkv/shardkv/moves.py", "lab3_shardkv/__init__.py"),
        ("go", "shardkv/server.go", "go.mod"),
    ],
)
def test_a_lost_given_file_is_named_and_restored(tmp_path, language, own, lost):
    new(COURSE, "lab1", tmp_path)
    new(COURSE, "lab3", tmp_path, language)
    (tmp_path / own).write_text("mine")
    before = contents(tmp_path)
    (tmp_path / lost).unlink()
    with pytest.raises(BadUsage, match=f"{lost} is missing.* new lab3"):
        check_runnable(COURSE, tmp_path, "lab3_shardkv", "sim")
    assert restore_given(COURSE, "lab3", tmp_path) == [tmp_path / lost]
    assert contents(tmp_path) == before
