"""Which variants of the roles fit a submission, and what follows from them. These tests need no Go."""

from dataclasses import replace
from pathlib import Path

import pytest

from labs.course import CourseSettings
from labs.course.submission import commands
from labs.go import go_submission
from tests.go.test_sources import COURSE, submission

MICHIGAN = Path(__file__).parent / "michigan"


def fitting(folder):
    return {Path(each.name).stem for lab in COURSE.labs for each in go_submission.variants_of(lab, folder)}


def test_no_variant_fits_our_skeleton(tmp_path):
    assert not fitting(
        submission(tmp_path, {name: file.read_text() for name, file in go_submission.skeleton(COURSE.labs).items()})
    )


@pytest.mark.parametrize(
    ("package", "code", "expected"),
    [
        ("pbservice", "func MakeClerk(vshost string, me string) *Clerk { ping(me) }", set()),
        ("pbservice", 'func MakeClerk(vshost string, me string) *Clerk {\r\nif me == "" {', {"named_clerks"}),
        ("viewservice", "func StartServer(me string, term <-chan any) {}", {"eecs491"}),
        ("shardmaster", "const NShards = 10 // NShards = 16\nShards [NShards]int64", set()),
        ("shardmaster", 'var s = "/*"\nShards [16]int64', {"sixteen_shards"}),
        ("shardkv", "func StartServer(gid int64, masters []string,\n\tservers []string, me int) {}", set()),
        ("shardkv", "func StartServer(gid int64, servers []string, me int) {}", {"shardkv", "masters_push"}),
    ],
)
def test_the_code_chooses_the_variants(tmp_path, package, code, expected):
    assert fitting(submission(tmp_path, {"go.mod": "", f"{package}/a.go": f"package p\n{code}"})) == expected


def test_a_sharding_project_is_lab_3_only(tmp_path):
    files = {"go.mod": "", "paxosrsm/a.go": "func MakeRSM(", "shardmaster/a.go": "package shardmaster"}
    assert list(commands(COURSE, submission(tmp_path, files))) == ["lab3_shardkv"]
    assert "lab2_kvpaxos" in commands(COURSE, submission(tmp_path, {"kvpaxos/a.go": "package kvpaxos"}))


def test_a_submission_sets_only_parameters_that_the_course_leaves_open():
    own = commands(COURSE, MICHIGAN)["lab3_shardkv"].parameters()
    assert COURSE.rules("lab3_shardkv", own).parameters.items() >= {"shards": 16, "masters_push": True}.items()
    strict = replace(COURSE, settings=CourseSettings(parameters={"masters_push": False}))
    assert strict.rules("lab3_shardkv", own).parameters.items() >= {"shards": 16, "masters_push": False}.items()


def test_the_edition_is_suggested_until_one_is_chosen():
    for command in commands(COURSE, MICHIGAN).values():
        assert "--edition eecs491" in command.edition_hint(COURSE)
        assert not command.edition_hint(replace(COURSE, settings=CourseSettings(edition="eecs491")))
