"""The place of the Raft lab among the others."""

import shutil
from pathlib import Path

import pytest

from labs import starter
from labs.catalogue.discovery import graded_items
from labs.course import read_course
from labs.course.version_hash import version
from labs.handout import autograders, handout
from labs.support.exit_status import BadUsage
from tests.commands import lab

COURSE = read_course("")


def course_with(folder, text):
    (folder / "course.toml").write_text(text)
    return read_course(str(folder))


def test_the_steps_have_the_points_of_the_assignment():
    points = {}
    for suite in COURSE.find_suites("raft"):
        for item in graded_items(COURSE, suite).values():
            points[item.grade.part] = points.get(item.grade.part, 0) + item.grade.points
    rows = (COURSE.known["raft"].folder / "README.md").read_text().splitlines()
    stated = {row[2]: float(row.split("|")[-2]) for row in rows if row[:4] in [f"| {step} " for step in "ABCDE"]}
    assert points == stated
    assert sum(points.values()) == 100


def test_it_is_only_for_students_if_the_course_names_it(tmp_path):
    assert "raft" not in [each.name for each in COURSE.for_students().labs]
    assert version(COURSE) == version(COURSE.for_students())
    assert "raft" not in [each.name for each in course_with(tmp_path, "checkpoints.kvraft = ['lab1']").labs]
    with pytest.raises(BadUsage, match=r"only handed out if a course\.toml names it"):
        autograders.github(COURSE, ["raft"], None)


def test_a_handout_has_its_tests_and_no_solution(tmp_path):
    out = tmp_path / "students"
    handout(course_with(tmp_path, "labs = ['raft']"), out)
    assert {file.stem for file in out.glob("mine/raftkv/*.py")} == {
        *("__init__", "roles", "probes", "raft", "server", "clerk")
    }
    assert not [*out.rglob("mistakes")]


@pytest.mark.slow
def test_an_own_lab_of_the_same_name_takes_its_place(tmp_path):
    lab("new-lab", "raft", folder=tmp_path)
    (own, _tutorial) = course_with(tmp_path, "labs = ['raft']").labs
    assert own.folder == tmp_path / "raft"
    done = lab("test", "raft", "--course", ".", "--world", "both", "--seeds", "1", "-n", "0", folder=tmp_path)
    assert "4 passed" in done.stdout


@pytest.mark.slow
def test_figure_8_can_be_played(tmp_path):
    (experiment,) = COURSE.known["raft"].load("raft_layout.py").raft().experiments
    typed = "".join(f"{step.line}\n" for step in experiment.steps)
    done = lab("up", "raft", "--out", "run", folder=tmp_path, typed=typed)
    before, after = (
        [row for row in part.splitlines() if "commit " in row] for part in done.stdout.split("> status")[1:]
    )
    assert all("commit 0" in row for row in before)
    assert len({row.rpartition("log ")[2] for row in before[:3]}) == 1
    assert all("commit 2" in row for row in after[1:])


@pytest.mark.slow
def test_a_solution_of_another_design_gets_all_points(tmp_path):
    """A model wrote it from the assignment alone: no-op entries, one open call to each peer, and a journal."""
    shutil.copytree(
        Path(__file__).with_name("raft_with_no_ops"), starter.new(COURSE, "raft", tmp_path), dirs_exist_ok=True
    )
    done = lab(
        "test", "raft", "--submission", ".", "--world", "sim", "--seeds", "1", "-n", "0", folder=tmp_path, status=0
    )
    assert "100/100" in done.stdout
