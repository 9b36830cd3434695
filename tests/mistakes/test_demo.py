"""`lab demo`. Each test has its own copy of the checkout, because the demo writes into `runs`."""

import json
import shutil

import pytest

from tests.commands import ROOT, lab_of
from tests.handout.leaks import leaks


@pytest.fixture
def checkout(tmp_path):
    for name in ("common", "labs", "lab1_pbservice", "lab2_kvpaxos", "lab3_shardkv", "tests/graded"):
        shutil.copytree(ROOT / name, tmp_path / name)
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    return tmp_path


def statuses(checkout):
    """Return the statuses of the tests in each run, the run with most tests first."""
    runs = [json.loads(file.read_text())["tests"] for file in checkout.glob("runs/2*/result.json")]
    return sorted(([test["status"] for test in tests] for tests in runs), key=len, reverse=True)


@pytest.mark.command("demo")
def test_the_tests_of_2015_pass_the_mistake_and_ours_finds_it(checkout):
    done = lab_of(checkout, "demo", "--no-open")
    assert done.returncode == 0, done.stdout + done.stderr
    assert statuses(checkout) == [["passed"] * 15, ["failed"]]
    assert 'Get("a") by ck-old gave "1", which had been overwritten' in done.stdout
    report = (checkout / "runs/latest/report.html").read_text()
    assert "had been overwritten" in report
    assert "This page contains source code" in report.partition("</header>")[0]
    assert {secret.split("/")[1] for secret in leaks(checkout / "runs/latest")} == {"pbservice"}


@pytest.mark.slow
def test_the_demo_ignores_the_course_and_keeps_a_solution_that_was_changed(checkout):
    (checkout / "course.toml").write_text('edition = "eecs491"\nlabs = ["lab2"]')
    edited = checkout / "runs/demo/lab1_pbservice/roles.py"
    edited.parent.mkdir(parents=True)
    edited.write_text("# my own work")
    for _ in range(2):
        done = lab_of(checkout, "demo", "--no-open")
        assert done.returncode == 0, done.stdout + done.stderr
        assert "The code is in runs/demo-2." in done.stdout
    assert edited.read_text() == "# my own work"


@pytest.mark.slow
def test_the_demo_claims_nothing_if_the_tests_do_not_show_it(checkout):
    with (checkout / "lab1_pbservice/roles.py").open("a") as roles:
        roles.write("del ROLES['clerk']\n")
    done = lab_of(checkout, "demo", "--no-open")
    assert done.returncode == 2
    assert "these tests should have passed" in done.stderr
    assert "Ours has found" not in done.stdout
