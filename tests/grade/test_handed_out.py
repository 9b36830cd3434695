"""Test the autograder for Gradescope and the workflow for GitHub Actions, in folders like those on their machines."""

import json
import os
import subprocess
import sys
import zipfile
from pathlib import Path
from typing import Final

import pytest

from labs.course import inherited_course
from labs.handout import autograders
from labs.support.exit_status import BadUsage
from tests.commands import LIMIT, ROOT, environment_of, lab
from tests.grade.classes import check_gradescope, right, wrong

TWO_TESTS = ("viewservice::test_first_primary", "viewservice::Viewserver waits for primary to ack view")
SUITE: Final = ("viewservice",)


@pytest.fixture(scope="module")
def autograder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder like Gradescope's /autograder, with the unpacked autograder."""
    folder = tmp_path_factory.mktemp("autograder")
    bundle = autograders.gradescope(inherited_course(), folder / "staff", TWO_TESTS, seconds=250.0)
    unpack(bundle, folder / "source")
    (folder / "run_autograder").write_bytes((folder / "source" / "run_autograder").read_bytes())
    (folder / "run_autograder").chmod(0o755)
    (folder / "results").mkdir()
    add_venv(folder / "source" / "project")
    return folder


def unpack(bundle: Path, folder: Path) -> None:
    """Unpack a zip file with the permissions of its files, as `unzip` does."""
    with zipfile.ZipFile(bundle) as archive:
        for info in archive.infolist():
            archive.extract(info, folder)
            (folder / info.filename).chmod(info.external_attr >> 16 & 0o777)


def add_venv(project: Path) -> None:
    """Add an imitation of a `.venv`, which the `lab` script accepts. A real one would take minutes."""
    command = project / ".venv" / "bin" / "lab"
    command.parent.mkdir(parents=True)
    variables = " ".join(f"{name}={value}" for name, value in environment_of(project).items())
    command.write_text(f'#!/bin/sh\n{variables} exec {sys.executable} -m labs "$@"\n')
    command.chmod(0o755)
    sums = "cat requirements*.txt labs/harness.whl | cksum"
    made_of = subprocess.run(["sh", "-c", sums], cwd=project, capture_output=True, text=True, check=True).stdout.strip()
    (project / ".venv" / "stamp").write_text(f"{project.resolve()} {made_of} wheel")


def graded(autograder: Path) -> tuple[int, dict[str, object]]:
    """Run `run_autograder`, and return its exit status and the results."""
    done = subprocess.run(
        [autograder / "run_autograder"],
        cwd=autograder,  # Gradescope does this, too. In the checkout, `-m labs` would use the checkout's code
        env={**os.environ, "AUTOGRADER_ROOT": str(autograder)},
        capture_output=True,
        text=True,
        timeout=LIMIT,
        check=False,
    )
    file = autograder / "results" / "results.json"
    assert file.exists(), done.stdout + done.stderr
    return done.returncode, json.loads(file.read_text())


@pytest.mark.slow
def test_gradescope_runs_the_bundle(autograder: Path) -> None:
    wrong(autograder / "submission" / "my-repository")  # the archive of a repository has such a folder
    status, found = graded(autograder)
    assert status == 0
    check_gradescope(found)
    tests = {test["name"]: test for test in found["tests"]}  # type: ignore[attr-defined]
    assert len(tests) == 2
    assert tests["viewservice: First primary"]["status"] == "passed"
    failed = tests["viewservice: Viewserver waits for primary to ack view"]
    assert (failed["status"], failed["score"]) == ("failed", 0)
    assert "expected View(viewnum=2" in failed["output"]


@pytest.mark.slow
def test_the_autograder_contains_no_solution(autograder: Path) -> None:
    there = {str(file.relative_to(autograder / "source" / "project")) for file in autograder.rglob("source/**/core.py")}
    assert there == set()
    for script in ("setup.sh", "run_autograder", "project/lab"):
        assert os.access(autograder / "source" / script, os.X_OK)
        subprocess.run(["sh", "-n", autograder / "source" / script], check=True)


@pytest.mark.slow
def test_the_autograder_can_contain_the_reference_of_an_earlier_lab(tmp_path: Path) -> None:
    bundle = autograders.gradescope(inherited_course(), tmp_path, ["lab3"], None, references=["lab2"])
    with zipfile.ZipFile(bundle) as archive:
        names = set(archive.namelist())
        assert archive.read("project/lab2_kvpaxos/paxos/core.py") == (ROOT / "lab2_kvpaxos/paxos/core.py").read_bytes()
        assert b"set -- --lab lab3 --reference lab2 " in archive.read("run_autograder")
    assert "project/lab3_shardkv/shardkv/core.py" not in names


@pytest.mark.parametrize(
    ("words", "complaint"),
    [
        (("--gradescope",), "choose at least one lab or suite"),
        (("--gradescope", "--lab", "lab9"), "there is no lab or suite named 'lab9'"),
        (("--gradescope", "--github", "--lab", "lab1"), "choose either"),
        (("--lab", "lab1"), "need --gradescope or --github"),
        (("--compiled",), "is for a --reference"),
        (("--gradescope", "--lab", "sharddurability", "--reference", "lab2"), "Add --reference durability"),
        (("--gradescope", "--lab", "lab1", "--reference", "lab9"), "no other lab builds on 'lab9'"),
    ],
)
@pytest.mark.slow
def test_options_that_do_not_fit_together_are_refused(tmp_path: Path, words: tuple[str, ...], complaint: str) -> None:
    done = lab("handout", tmp_path / "out", *words, status=2)
    assert complaint in done.stderr
    assert not (tmp_path / "out").exists()


def test_an_existing_autograder_is_not_overwritten(tmp_path: Path) -> None:
    (tmp_path / "autograder.zip").touch()
    with pytest.raises(BadUsage, match="there is already an autograder"):
        autograders.gradescope(inherited_course(), tmp_path, ["lab1"], None)


@pytest.mark.command("handout")
def test_the_workflow_is_in_the_students_repository(tmp_path: Path) -> None:
    lab("handout", tmp_path / "course", "--github", "--lab", "lab1", "--lab", "paxos", status=0)
    text = (tmp_path / "course" / ".github" / "workflows" / "classroom.yml").read_text()
    (command,) = [line.strip() for line in text.splitlines() if "./lab grade" in line]
    assert command == './lab grade mine --out "$RUNNER_TEMP/graded" --lab lab1 --lab paxos --seconds 3000 --github'
    assert text.index("::stop-commands::") < text.index("./lab grade")
    assert "@" not in text.replace("@v", "")
    yaml = pytest.importorskip("yaml")
    steps = yaml.safe_load(text)["jobs"]["grade"]["steps"]
    assert all(step["uses"].startswith("actions/") for step in steps if "uses" in step)
    for points, status in (("2", 1), ("4", 0)):
        given = {"POINTS": points, "MAX_POINTS": "4"}
        assert steps[-1]["env"] == {name: "${{ steps.lab.outputs." + name.lower() + " }}" for name in given}
        shown = subprocess.run(["sh", "-ec", steps[-1]["run"]], env=given, capture_output=True, text=True, check=False)
        assert (shown.returncode, shown.stdout) == (status, f"::notice title=Points::{points} of 4 points\n")
    assert [step["id"] for step in steps if "id" in step] == ["lab"]


@pytest.mark.slow
def test_a_step_of_the_workflow_reports_the_points(tmp_path: Path) -> None:
    wrong(tmp_path / "repository")
    (tmp_path / "repository" / "docs").mkdir()
    words = ["grade", tmp_path / "repository", "--out", tmp_path / "out", "--lab", "viewservice", "--github"]
    words += ["-k", "first_primary or waits_for_ack", "--workers", "1"]
    refused = lab(*words, status=2)
    assert "GITHUB_OUTPUT" in refused.stderr
    output, summary = tmp_path / "output", tmp_path / "summary"
    lab(*words, GITHUB_OUTPUT=str(output), GITHUB_STEP_SUMMARY=str(summary), status=0)
    outputs = dict(line.split("=", 1) for line in output.read_text().splitlines())
    assert (outputs["points"], outputs["max_points"]) == ("2", "4")
    assert "## 2 of 4 points" in summary.read_text()
    assert "| ✗ | viewservice: Viewserver waits for primary to ack view | 0/2 |" in summary.read_text()


@pytest.mark.slow
def test_a_correct_submission_passes(tmp_path: Path) -> None:
    right(tmp_path / "repository")
    output = tmp_path / "output"
    words = ["grade", tmp_path / "repository", "--out", tmp_path / "out", "--github", "-k", "first_primary"]
    assert lab(*words, GITHUB_OUTPUT=str(output)).returncode == 0
    assert output.read_text() == "points=2\nmax_points=2\n"
