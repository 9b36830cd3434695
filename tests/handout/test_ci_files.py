"""The project's own CI stays out of handouts and autograders. GitHub would run it in each student's repository."""

import zipfile
from pathlib import Path

import pytest

from labs.course import inherited_course
from labs.handout import autograders, handout


def ci_files(files):
    return [file.name for file in files if {".ci", ".github"} & set(file.parts)]


@pytest.mark.parametrize(("workflow", "expected"), [("", []), ("name: Grade", ["classroom.yml"])])
@pytest.mark.slow
def test_a_handout_has_no_workflow_except_the_one_that_grades(tmp_path, workflow, expected):
    handout(inherited_course(), tmp_path, workflow=workflow)
    assert ci_files(file.relative_to(tmp_path) for file in tmp_path.rglob("*") if file.is_file()) == expected


@pytest.mark.slow
def test_an_autograder_for_gradescope_has_no_workflow(tmp_path):
    with zipfile.ZipFile(autograders.gradescope(inherited_course(), tmp_path, ["lab1"], None)) as archive:
        assert ci_files(map(Path, archive.namelist())) == []
