"""A student's page says what was graded and with what, and its commands repeat the run."""

import html
import platform
import re
import shlex
import shutil
from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from labs import cli
from labs.archives import unpacking
from labs.course import inherited_course
from labs.grade.ledger.grades import RunSetup
from labs.grade.output import github_actions, gradescope, provenance, result_files, student_page
from labs.grade.running import job as jobs
from labs.grade.running import replay_commands
from labs.report import saved_diagrams
from labs.report.sequence_diagram import diagram_of
from labs.runner import options
from labs.sandbox.limits import Limits
from labs.scoring.results import ATTEMPTS_FILE, Failure
from labs.story.lines import Line
from labs.support import jsonlines
from tests.commands import lab
from tests.grade.classes import right
from tests.grade.office import DUE, GOOD, OUT, WEAK, write
from tests.grade.test_gradebook_export import grade, ran
from tests.grade.test_job import FIRST, attempt, job

SETUP = RunSetup("a" * 12, "a" * 12, "Python 3.12.1, Go 1.22.9", sandbox=True)


def failed(files, run, tests, cause=""):
    """Return the grades of tests that have failed in an earlier run, so that no process has to start."""
    run.mkdir(parents=True)
    (run / "report.html").touch()
    line = Line(0.5, f"<i>lost</i> in {files}/core.py", kind="message", src="a", dst=("b",))
    saved = saved_diagrams.SavedDiagram("What happened", diagram_of([line], []))
    saved_diagrams.write(run, {str(run / test.title): saved for test in tests})
    for test in tests:
        failure = Failure("wrong", 1, "a command of this machine", str(run / test.title), cause=cause)
        jsonlines.append(run / ATTEMPTS_FILE, replace(test, status="failed", runs=1, failed_seeds=[1], failure=failure))
    return jobs.RunningJob(inherited_course(), job(*tests), files, run.with_name("2"), [run]).wait().tests


@pytest.mark.slow
def test_the_command_repeats_a_failure_that_needs_the_sandbox(tmp_path):
    with (right(tmp_path / "mine") / "lab1_pbservice/roles.py").open("a") as roles:
        roles.write("open(__file__ + '.notes', 'w').close()\n")
    lab("grade", "mine", "--out", "out", "--lab", "viewservice::test_first_backup", folder=tmp_path, status=0)
    page = html.unescape((tmp_path / "out/students/mine.html").read_text())
    assert re.search("<title>.*lab1 .Primary/backup", page)
    assert f"Python {platform.python_version()}" in page
    assert 'href="runs/mine/1/report.html"' in (tmp_path / "out/index.html").read_text()
    (command,) = re.findall(r"<code>\./lab (.*?)</code>", page)
    assert "roles.py.notes" in lab(*shlex.split(command), "--out", "run", folder=tmp_path, status=1).stdout


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({"sandbox": True, "limits": str(Limits()), "reference": ""}, {"limits": None, "reference": None}),
        ({"sandbox": True, "limits": str(Limits(files=50)), "reference": "lab2"}, {"limits": "files=50"}),
        ({"reference": "", "patience": 2.5}, {"sandbox": False}),
        ({"repeat": 5, "policy": "weighted"}, {}),
        ({"until_confident": True}, {}),
    ],
)
def test_the_command_has_the_options_of_the_grading(given, expected):
    test = replace(attempt("test_move", "shardkv", "lab3"), failure=Failure("", 4, "", ""))
    command = replay_commands.replay_command(options.TestOptions(course=inherited_course(), **given), test)
    parsed = cli.lab.commands["test"].make_context("test", shlex.split(command)[2:]).params
    expected = {**given, **expected, "targets": ("shardkv::test_move",), "seed": 1, "world": "process"}
    assert {name: parsed[name] for name in expected} == expected


@pytest.mark.slow
def test_only_work_that_can_be_simulated_gets_the_second_command(tmp_path):
    python, other = right(tmp_path / "python"), tmp_path / "other"
    other.mkdir()
    (other / "lab.toml").write_text('[lab1_pbservice]\ncommand = ["sh"]')
    assert "--world sim --for 2m" in failed(python, tmp_path / "a/1", [FIRST])[0].search
    assert not failed(python, tmp_path / "b/1", [FIRST], "not loaded")[0].search
    assert not failed(other, tmp_path / "c/1", [FIRST])[0].search


@pytest.mark.slow
def test_the_first_diagrams_are_drawn_without_the_files_of_the_run(tmp_path):
    many = [attempt(f"test_{number}") for number in range(jobs.MAX_DIAGRAMS + 1)]
    tests = failed(right(tmp_path / "ann"), tmp_path / "run/1", many)
    shutil.rmtree(tmp_path / "run")
    page = student_page.page(grade("ann", tests=tests))
    assert page.count('<div class="story by-focus"') == jobs.MAX_DIAGRAMS
    assert "&lt;i&gt;lost&lt;/i&gt; in core.py" in page
    tests[0].diagram = saved_diagrams.compress('["another release"]')
    assert student_page.page(grade("ann", tests=tests)).count('<div class="story by-focus"') == jobs.MAX_DIAGRAMS - 1


@pytest.mark.slow
def test_a_message_does_not_name_the_folder_of_an_interrupted_run(tmp_path):
    """That folder has the id of one member, and the whole team sees the message."""
    run = tmp_path / "runs/ann/1"
    run.mkdir(parents=True)
    failure = Failure(f"cannot open {run}/state", 1, "", str(run / FIRST.title))
    jsonlines.append(run / ATTEMPTS_FILE, replace(FIRST, status="failed", runs=1, failed_seeds=[1], failure=failure))
    running = jobs.RunningJob(inherited_course(), job(FIRST), right(tmp_path / "work"), run.with_name("2"), [run])
    assert running.wait().tests[0].message == "cannot open state"


def test_a_page_is_drawn_again_only_after_a_change(tmp_path):
    with patch.object(student_page, "page", return_value="") as page:
        for points in (1, 1, 2):
            result_files.write_student(tmp_path, grade("ann", points))
        assert page.call_count == 2
        with patch.object(student_page, "code_digest", return_value=b"another release"):
            result_files.write_student(tmp_path, grade("ann", 2))
        assert page.call_count == 3


@pytest.mark.slow
def test_only_staff_get_the_report_of_a_hidden_test(tmp_path):
    public, hidden = failed(right(tmp_path / "ann"), tmp_path / "runs/ann/1", [FIRST, replace(FIRST, test="/t.py::t")])
    assert hidden.report == "runs/ann/1/report.html"
    for test in (hidden.for_student(), public.without_details()):
        assert not any((test.report, test.diagram, test.replay, test.search))


def test_the_autograders_show_the_same_facts():
    test = replace(ran("failed"), setup=SETUP, message="wrong", replay="./lab test one", search="./lab test two")
    ann = grade("ann", tests=[test], digest="a" * 64, version="0badcafe")
    facts = ("lab7", "files aaaaaaaaaaaa", "0badcafe", SETUP.versions, test.replay, test.search, "Mac")
    for text in (
        student_page.page(ann, "lab7"),
        str(gradescope.results(ann, "lab7")),
        github_actions.summary(ann, "lab7"),
    ):
        assert [fact for fact in facts if fact not in text] == []
        assert "Edited" not in text


def test_a_regrade_of_edited_files_on_another_machine_is_named():
    other = RunSetup("b" * 12, "b" * 12, "Python 3.13.0", sandbox=True)
    tests = [replace(ran("passed"), setup=setup) for setup in (SETUP, other, SETUP)]
    facts = provenance.facts(grade("ann", tests=tests, digest="a" * 64), "")
    assert ("Edited", "Staff have edited the files that you handed in. 1 test ran on files bbbbbbbbbbbb.") in facts
    assert ("Graded with", "Python 3.13.0, in the sandbox (1 test)") in facts


def test_results_of_an_earlier_release_claim_no_versions():
    test = replace(ran("failed"), message="wrong", replay="./lab test one")
    page = student_page.page(grade("ann", tests=[test], digest="a" * 64, tested_digest="b" * 64))
    assert "Graded with" not in page
    assert "changed after you handed them in" in page
    assert "Add --sandbox" in page


@pytest.mark.parametrize(
    "place", ["ann.zip", "ann_100_50001_lab1-2.zip", "Ann_100_assignsubmission_file/lab1.zip", "unpacked"]
)
def test_each_way_of_handing_in_shows_the_same_digest(office, place):
    write(Path("mine"), GOOD)
    Path("mine/lab1_pbservice/roles.py").chmod(0o755)
    archive = shutil.make_archive("lab1", "zip", "mine")
    target = Path("class", place)
    target.parent.mkdir(parents=True)
    if place == "unpacked":
        shutil.unpack_archive(archive, target)  # this loses the executable bit
    else:
        shutil.copy(archive, target)
    source = shutil.make_archive("download", "zip", "class") if "100" in place else "class"
    office.lab(f"grade {source} {OUT}")
    (page,) = Path("out/students").iterdir()
    assert f"files {unpacking.fingerprint(Path('mine'))}" in page.read_text()


@pytest.mark.parametrize(("day", "is_capped"), [(4, False), (9, True)])
def test_a_late_penalty_comes_with_its_rule(office, day, is_capped):
    write(Path("class/ann"), WEAK)
    office.lab(f"grade class {OUT} {DUE} --handed-in '2026-03-0{day} 12:00'")
    page = Path("out/students/ann.html").read_text()
    assert "Each day late costs 10%" in page
    assert ("capped at the points earned" in page) == is_capped


def test_the_page_of_a_pending_grade_names_no_other_student(office):
    write(Path("class/ann"), GOOD)
    write(Path("class/bo"), WEAK)
    Path("list.csv").write_text("id,name,team\nann,Ann,blue\nbo,Bo Roy,blue\n")
    assert "class/bo" in office.lab(f"grade class {OUT} --roster list.csv", 3)
    page = Path("out/students/ann.html").read_text()
    assert "no grade yet" in page.lower()
    assert not re.search("class/bo|Bo Roy", page)
