"""A course names its own skeleton, and only the editable files of a submission count."""

import json
import shutil
from pathlib import Path

import pytest

from labs import starter
from labs.archives import unpacking
from labs.course import read_course
from labs.course.submission import code_folder, commands, packages, unused_changes
from labs.handout.course_files import add_course
from labs.support.exit_status import BadUsage
from tests.commands import ROOT, lab

LAB2, LAB3 = "lab2_kvpaxos", "lab3_shardkv"
PAXOS = ["go.mod", "paxos/paxos.go", "paxos/paxos_impl.go"]


def write(folder, names, text):
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


@pytest.fixture
def course(tmp_path):
    write(tmp_path / "lab2", [*PAXOS, "kvpaxos/server_impl.go"], "given")
    write(tmp_path / "lab3", [*PAXOS, "shardmaster/server_impl.go", "shardkv/server_impl.go"], "given")
    tables = (f'[given.{name}]\nskeleton = "{name}"\neditable = ["*_impl.go"]\n' for name in ("lab2", "lab3"))
    return read_course(str(write(tmp_path, ["course.toml"], 'labs = ["lab2", "lab3"]\n' + "".join(tables))))


def taken(course, mine, package):
    code = commands(course, mine)[package].folder
    assert (code / "go.mod").read_text() == "given"
    return {str(file.relative_to(code)) for file in code.rglob("*.*") if file.read_text() == "own"}


@pytest.mark.parametrize("inside", ["", "home/project"])
def test_only_editable_files_are_taken(course, tmp_path, inside):
    mine, editable = tmp_path / "mine", {"paxos/paxos_impl.go", "shardkv/server_impl.go", "shardkv/new_impl.go"}
    write(mine / inside, [*PAXOS, *editable, "shardkv/extra.go", "notes.txt"], "own")
    assert packages(course, mine) == [LAB3]
    assert taken(course, mine, LAB3) == editable
    assert unused_changes(course, mine, LAB3).endswith("version of go.mod, paxos/paxos.go, shardkv/extra.go")


@pytest.mark.parametrize("name", ["paxos/paxos_impl.go", "paxos_impl.go"])
def test_one_file_is_enough(course, tmp_path, name):
    assert taken(course, write(tmp_path / "mine", [name], "own"), LAB2) == {"paxos/paxos_impl.go"}


@pytest.mark.parametrize("work", [".", "work"])
def test_an_untouched_copy_of_the_skeleton_is_not_graded(course, tmp_path, work):
    shutil.copytree(tmp_path / "lab2", tmp_path / "sent/starter")
    write(write(tmp_path / "sent" / work, ["kvpaxos/server_impl.go"], "given"), ["paxos/paxos_impl.go"], "own")
    unpacking.unpack_submission(course, tmp_path / "sent", tmp_path / "mine")
    assert taken(course, tmp_path / "mine", LAB2) == {"paxos/paxos_impl.go"}


@pytest.mark.parametrize("labs", [["lab2"], ["lab3"], ["lab2", "lab3"]])
@pytest.mark.sampled
def test_lab_3_in_python_gets_the_lab_2_that_counts(tmp_path, labs):
    for name in labs:
        starter.new(read_course(""), name, tmp_path / name)
    tables = (f'[given.{name}]\nskeleton = "{name}"\neditable = ["server.py"]\n' for name in labs)
    course = read_course(str(write(tmp_path, ["course.toml"], "".join(tables))))
    starter.new(course, "lab3", tmp_path / "mine")
    write(starter.new(course, "lab2", tmp_path / "mine"), ["paxos/server.py", "roles.py"], "own")
    lab2 = code_folder(course, tmp_path / "mine", LAB3) / LAB2
    assert (lab2 / "paxos/server.py").read_text() == "own"
    assert ((lab2 / "roles.py").read_text() == "own") == ("lab2" not in labs)


def test_two_copies_are_refused(course, tmp_path):
    with pytest.raises(BadUsage, match="both new and old"):
        packages(course, write(tmp_path / "mine", [f"{top}/kvpaxos/server_impl.go" for top in ("old", "new")], "own"))


def test_a_submission_that_keeps_the_rules_runs_in_place(course, tmp_path):
    mine = write(starter.new(course, "lab2", tmp_path / "mine"), ["paxos/paxos_impl.go"], "own")
    assert code_folder(course, mine, LAB2) == mine


def test_a_handout_has_each_skeleton_and_applies_the_same_rule(course, tmp_path):
    add_course(course, tmp_path / "handout", (), compiled=False, language="go")
    shutil.rmtree(tmp_path / "lab3")
    theirs, mine = read_course(str(tmp_path / "handout")), tmp_path / "handout/mine"
    write(mine / "lab3", PAXOS, "own")
    assert (taken(theirs, mine, LAB2), taken(theirs, mine, LAB3)) == (set(), {"paxos/paxos_impl.go"})


def test_without_the_skeleton_the_message_names_what_is_missing(tmp_path):
    with pytest.raises(BadUsage, match="given files of their skeleton are missing"):
        packages(read_course(""), write(tmp_path, ["paxos/paxos_impl.go"], "own"))


@pytest.mark.slow
def test_grading_in_python_ignores_a_changed_given_file(tmp_path):
    starter.new(read_course(""), "lab1", tmp_path / "start")
    write(tmp_path, ["course.toml"], '[given.lab1]\nskeleton = "start"\neditable = ["viewservice/"]')
    part = Path("lab1_pbservice/viewservice")
    shutil.copytree(ROOT / part, write(tmp_path / "ann", ["lab1_pbservice/roles.py"], "1 / 0") / part)
    lab("grade", "ann", "--course", ".", "--lab", "viewservice::test_first_primary", "--out", "out", folder=tmp_path)
    (grade,) = json.loads((tmp_path / "out/results.json").read_text())["submissions"]
    assert grade["points"] == 2
    assert "do not use your version of lab1_pbservice/roles.py" in grade["note"]
