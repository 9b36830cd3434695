"""The parts of `.ci/run`, and the workflow that runs them."""

import subprocess
from pathlib import Path

import pytest
import yaml

from labs.dev_commands import selection
from labs.grade.output import github_actions
from tests import conftest, parts, programs
from tests.commands import ROOT, python


def test_every_folder_of_tests_is_in_exactly_one_part():
    """`lab check` may add folders to those that it is given, so this asks what each part really runs."""
    assert "./lab check --full --no-guards " in (ROOT / ".ci/run").read_text()
    runs = {part: selection.tests_for(ROOT / each for each in folders) for part, folders in parts.parts().items()}
    folders = {file.parent.relative_to(ROOT) for file in ROOT.glob("tests/**/test_*.py")}
    folders -= {Path("tests/graded/eecs491"), Path("tests/graded/mit2015")}  # only `tests/editions` runs these
    for folder in folders.union(selection.folders_of_tests()):
        owners = [part for part, tests in runs.items() if selection.is_inside(folder, tests)]
        assert len(owners) == 1, folder


def test_the_workflow_runs_each_part_that_the_script_offers():
    refused = subprocess.run([ROOT / ".ci/run", "go", "hrness"], capture_output=True, text=True)
    assert refused.returncode == 2
    offered = refused.stderr.partition("no part named 'hrness'. Choose from:")[2].split()
    job = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())["jobs"]["full"]
    assert job["strategy"]["matrix"]["part"] == offered == ["scripts", "newest", "macos", *parts.parts()]


def test_the_table_adds_up_the_times_of_each_part_and_folder(tmp_path):
    seconds = {"tests.go.test_a": 10, "tests.go.test_b": 20, "tests.building.test_c": 50, "tests.story.test_d": 20}
    cases = "".join(f'<testcase classname="{module}" time="{time}"/>' for module, time in seconds.items())
    (tmp_path / "tests.xml").write_text(f"<testsuites><testsuite>{cases}</testsuite></testsuites>")
    _, *rows = parts.times(tmp_path / "tests.xml")
    assert [row.split() for row in rows] == [
        ["harness", "1", "20", "20.0%"],
        ["tests/story", "1", "20", "20.0%"],
        ["go", "3", "80", "80.0%"],
        ["tests/building", "1", "50", "50.0%"],
        ["tests/go", "2", "30", "30.0%"],
    ]


@pytest.mark.parametrize(("in_ci", "outcome"), [("true", pytest.fail.Exception), ("", pytest.skip.Exception)])
def test_a_missing_program_skips_a_test_except_in_ci(in_ci, outcome, monkeypatch):
    monkeypatch.setenv("CI", in_ci)
    with pytest.raises((pytest.fail.Exception, pytest.skip.Exception)) as ended:
        programs.need("sh", "no-such-compiler")
    assert ended.type is outcome


@pytest.mark.slow
def test_the_tests_ignore_the_variables_of_a_workflow(tmp_path):
    test = "tests/grade/test_handed_out.py", "-k", "test_a_step_of_the_workflow"
    files = {name: str(tmp_path / name) for name in ("GITHUB_OUTPUT", "GITHUB_STEP_SUMMARY")}
    done = python("-m", "pytest", "-p", "no:cacheprovider", *test, **files)
    assert done.returncode == 0, done.stdout
    assert not [*tmp_path.iterdir()]


def test_the_tests_ignore_the_variables_of_classroom_50():
    assert set(github_actions.IDENTITY_VARIABLES.values()) <= conftest.INHERITED_VARIABLES
