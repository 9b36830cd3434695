"""In a handout and a terminal of 80 by 24, each run says what to do next."""

import re
import shutil

import pytest

from labs.handout import handout
from tests.commands import lab, lab_of, planted
from tests.stages.solutions import HERE, course_of, write_solution
from tests.terminal import last_screen

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def published(tmp_path_factory):
    handout(course_of(), folder := tmp_path_factory.mktemp("published"))
    return folder


@pytest.fixture
def project(published, tmp_path):
    return shutil.copytree(published, tmp_path / "project")


def screen(project, *words):
    """Simulate tests in a terminal of 80 by 24, and return the rows that stay visible above the prompt."""
    return last_screen(project, "test", *words, "--world", "sim")


def test_the_first_test_needs_little_reading(published):
    readme = (published / "README.md").read_text().partition("## Every day")[0]
    assignment = (published / "mine/lab1_pbservice/README.md").read_text().partition("## Stage 2")[0]
    skeleton = (published / "mine/lab1_pbservice/viewservice/server.py").read_text()
    assert "read to the end of stage 1" in readme
    assert len(f"{readme} {assignment} {skeleton}".split()) <= 1200


def test_a_handout_has_no_staged_solution(published):
    secret = {file.read_bytes() for file in HERE.glob("*/lab*/**/*.py") if b"STAGE" in file.read_bytes()}
    assert secret
    assert secret.isdisjoint(file.read_bytes() for file in published.rglob("*.py"))


def test_the_skeleton_leads_to_a_file_and_a_finished_stage_to_the_next(project, snapshot):
    next_step = re.search(r"(?ms)^Write .*", screen(project, "lab1"))[0]
    assert "mine/lab1_pbservice/viewservice/server.py" in next_step
    assert next_step == snapshot
    write_solution(course_of(), "lab1", 1, project / "mine")
    assert "Stage 1 passes" not in screen(project, "viewservice::test_first_primary")
    (line,) = re.findall("Stage 1 passes.*", screen(project, "lab1::stage1"))
    assert line in (project / "mine/lab1_pbservice/README.md").read_text()
    assert "the latest run has shown no failure" in lab_of(project, "debug").stderr


def test_the_screen_the_report_and_the_debugger_have_the_same_failure(project):
    planted("lab1_pbservice", "Gets do not ask the backup", project / "wrong")
    visible = screen(project, "lab1", "--seeds=1", "--submission=wrong")
    message, title = re.search(r'(?s).*\n\n(.*?)\n.*?in the test "([^"\n]*).*lab debug', visible).groups()
    report = (project / "runs/latest/report.html").read_text()
    assert title in report.partition("Begin with this failure")[2].partition("</li>")[0]
    assert message in lab_of(project, "debug").stdout
    assert message in lab_of(project, "shrink").stdout
    assert lab_of(project, "replay", "runs/shrunk.json", "--submission=wrong").returncode == 1


def test_a_failure_in_real_processes_leads_to_the_simulation(project):
    lab_of(project, "test", "viewservice::test_first_primary")
    assert "./lab test viewservice -k test_first_primary --world sim" in lab_of(project, "debug").stderr


def test_the_page_of_a_grade_leads_with_the_earliest_stage(tmp_path):
    write_solution(course_of(), "lab1", 1, tmp_path / "class/ada")
    tests = ["--lab=pbservice::test_single_primary", "--lab=viewservice::test_first_backup"]
    lab("grade", "class", "--out=grades", "--no-sandbox", *tests, folder=tmp_path, status=0)
    assert "</a><br>\nin the test “First backup” (stage 2)" in (tmp_path / "grades/students/ada.html").read_text()


def test_an_unfinished_run_shows_no_points(project):
    write_solution(course_of(), "lab1", 1, project / "mine")
    visible = lab_of(project, "test", "viewservice", "--world=sim", "-x").stdout
    assert "not finished" in visible
    assert "points" not in visible


def test_a_seed_that_has_failed_runs_again_until_it_passes(project):
    header = 'from labs.testing import graded\nSUITE = "viewservice"\n@graded(part="A", points=1, within=9)\n'
    test = header + 'async def test_rare(cluster):\n "Rare."\n assert cluster.seed != '
    (project / "test_own.py").write_text(test + "137")
    screen(project, "test_own.py", "--seed=137")
    assert "--seed 137" in screen(project, "test_own.py")
    (project / "test_own.py").write_text(test + "0")
    assert "(1 fixed)" in screen(project, "test_own.py")


def test_the_story_of_stage_3_shows_a_restart_as_a_line_of_its_own(project):
    write_solution(course_of(), "lab1", 2, project / "mine")
    output = lab_of(project, "test", "viewservice::test_restarted_backup_is_announced", "--world=sim").stdout
    assert re.findall(r'Ping\((?:me=)?"pb-2", (?:viewnum=)?(\d)\)', output) == ["0", "2", "0", "2"]


@pytest.mark.parametrize("words", [["--world=sim"], ["--world=sim", "--out=elsewhere"], ["--world=process"]])
def test_lab_trace_prints_the_run_of_the_last_screen(project, words):
    planted("lab1_pbservice", "the restart of the backup is ignored", project / "wrong")
    test = "viewservice::test_restarted_backup_is_announced"
    assert "has shown no failure" in lab_of(project, "trace").stderr
    assert lab_of(project, "test", test, "--submission=wrong", "--seed=1", *words).returncode == 1
    printed = lab_of(project, "trace").stdout
    assert "verdict" in printed.splitlines()[-1]
    assert printed == lab_of(project, "trace", "elsewhere" if "--out=elsewhere" in words else "latest").stdout
    passing = "viewservice::test_first_primary", "--submission=wrong", "--world=sim", "--seed=1"
    assert lab_of(project, "test", *passing).returncode == 0
    assert "has shown no failure" in lab_of(project, "trace").stderr
