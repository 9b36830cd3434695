"""Editions are data beneath the user's own settings."""

from collections import Counter

import pytest

from labs import starter
from labs.catalogue.selection import catalogue, select
from labs.course import editions, read_course
from labs.handout import handout
from labs.support.exit_status import BadUsage
from tests.commands import ROOT, lab, lab_of, python

LABS = ["lab1", "lab2", "lab3"]


def edition(name):
    return read_course(str(editions.file_of(name)))


def points(course, *names, original=False):
    return {test.test: test.points for test in catalogue(course, names, original=original)}


@pytest.mark.parametrize("name", ["eecs491", "mit2015"])
def test_each_lab_has_100_points(name):
    assert [round(sum(points(edition(name), each).values()), 2) for each in LABS] == [100] * 3


@pytest.mark.parametrize(
    ("name", "released"), [("eecs491", [32, 68, 44, 19, 37, 36, 64]), ("mit2015", [28, 72, 55, 45, 40, 60])]
)
def test_each_suite_keeps_its_whole_points(name, released):
    totals = Counter()
    for test in catalogue(edition(name), LABS):
        totals[test.suite] += test.points
    assert [round(total, 2) for total in totals.values()] == released


def test_the_tests_of_2015_keep_their_points():
    assert points(edition("mit2015"), *LABS, original=True) == points(read_course(""), *LABS, original=True)


def test_the_settings_of_a_course_apply_on_top(tmp_path):
    (tmp_path / "course.toml").write_text(
        'edition = "eecs491"\nlabs = ["lab3"]\npoints.lab3 = 50\nparameters.shards = 8'
    )
    course = read_course(str(tmp_path))
    halves = {test: each / 2 for test, each in points(edition("eecs491"), "lab3").items()}
    assert points(course, "lab3") == pytest.approx(halves, rel=0.03, abs=0.011)  # its suites get whole numbers
    assert course.rules("lab3_shardkv").parameters.items() >= {"shards": 8, "masters_push": True}.items()


def test_our_go_skeleton_is_not_offered_for_another_design(tmp_path):
    with pytest.raises(BadUsage, match="own skeleton"):
        starter.new(edition("eecs491"), "lab3", tmp_path, "go")


@pytest.mark.slow
def test_a_handout_has_the_rules_and_tests_of_its_edition_but_no_solution(tmp_path):
    handout(edition("eecs491"), tmp_path)
    assert "There are always 16 shards." in (tmp_path / "mine/lab3_shardkv/README.md").read_text()
    assert not [*tmp_path.glob("**/shardmaster/core.py"), *tmp_path.glob("**/shardkv/server.go")]
    said = lab_of(tmp_path, "test", "shardkv::test_change_is_complete_when_it_returns", "--world", "sim").stdout
    assert "Write the shard master in mine/lab3_shardkv/shardmaster/server.py" in said


@pytest.mark.parametrize("name", ["eecs491", "mit2015"])
@pytest.mark.slow
def test_the_reference_passes_the_own_tests_of_an_edition(name, tmp_path):
    """The next two tests run all of lab 3 of EECS 491, so this one leaves it out."""
    files = set(ROOT.glob(f"tests/graded/{name}/test_*.py"))
    if name == "eecs491":
        files -= {item.file for item in select(edition(name), ["lab3"])}
    options = "--edition", name, "--out", tmp_path / "run", "--world", "both", "--seed", 1
    lab("test", *sorted(files), *options, status=0)


@pytest.mark.slow
def test_the_masters_that_push_get_full_points(tmp_path):
    options = "--edition", "eecs491", "--out", tmp_path / "run", "--world", "sim", "--seeds", 3
    assert "100/100" in lab("test", "lab3", *options, status=0).stdout


@pytest.mark.slow
def test_the_masters_that_push_pass_in_real_processes(tmp_path):
    lab("test", "lab3", "--edition", "eecs491", "--out", tmp_path / "run", status=0)


@pytest.mark.slow
def test_a_group_of_eecs491_reports_its_shards():
    """This solution has the same package name as ours, so it needs a Python of its own."""
    code = """
from lab3_shardkv.shardkv.core import Install, Release, ShardData, Store
store = Store()
for op in Install(1, 0, ShardData({"a": "1"}, {})), Install(2, 2, ShardData({"b": "2", "c": "3"}, {})), Release(3, 0):
    store.apply(op)
print(store.report().num, *(f"{has.shard}/{has.state}/{has.since}/{has.keys}" for has in store.report().shards))
"""
    done = python("-c", code, folder=ROOT / "tests/graded/eecs491/solution")
    assert done.stdout == "3 0/leaving/3/1 1/gone/0/0 2/serving/2/2\n", done.stderr
