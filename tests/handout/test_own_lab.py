"""Staff write a lab in a folder of their own, hand it out, and grade it."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from labs.course import ENVIRONMENT_VARIABLE, CourseSettings, inherited_course
from labs.course.manifest import read_toml
from labs.course.version_hash import version
from labs.grade.running import dask_cluster
from labs.grade.running.job import GradingJob, GradingResult, read_results
from labs.handout import given_code, handout
from labs.handout.new_lab import new_lab
from labs.support.exit_status import BadUsage
from labs.support.files import all_files
from tests.commands import LIMIT, ROOT, lab_of

SOLUTION, START = "solution/lock_service/server.py", "start/lock_service/server.py"


@pytest.fixture(autouse=True)
def lock(tmp_path, monkeypatch):
    """A new lab is the course and the current folder."""
    new_lab(tmp_path / "lock")
    monkeypatch.chdir(tmp_path / "lock")
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(tmp_path / "lock"))


def edit(old, new, file=Path("manifest.toml")):
    file.write_text(file.read_text().replace(old, new))


@pytest.mark.parametrize(
    ("make_error", "complaint"),
    [
        (lambda: shutil.rmtree("start"), "lock has no skeleton"),
        (lambda: Path(START).write_text("# to do"), "lock has no skeleton"),
        (lambda: Path(START).write_text("def ("), r"could not import .*server.py, line 1"),
        (lambda: edit('"start"', '"solution"'), "lock has no skeleton"),
        (lambda: shutil.copy(SOLUTION, START), "same as in the solution"),
        (lambda: shutil.copy(SOLUTION, "start/lock_service/old.txt"), "same as in the solution"),
        (lambda: edit('"README.md"', '"**/*"'), "same as in the solution"),
        (lambda: edit('"README.md"', '"../*"'), "not a pattern for files inside"),
        (lambda: edit(', "roles.py"', ""), "would get no roles.py"),
        (lambda: Path("test_lock.py").unlink(), "test_lock.py"),
        (lambda: Path("test_lock_more.py").write_text("import helpers"), "No module named 'helpers'"),
        (lambda: edit("[[suites]]", '[[suites]]\nhistory = ""'), "must come before"),
        (lambda: Path("course.toml").write_text('labs = ["."]\npoints.lok = 5'), "Did you mean 'lock'"),
    ],
)
def test_a_small_error_stops_the_handout_before_anything_is_written(make_error, complaint):
    make_error()
    with pytest.raises(BadUsage, match=complaint):
        handout(inherited_course(), Path("out"))
    assert not Path("out").exists()


def test_the_given_code_of_the_solution_is_named():
    edit('"roles.py"', '"*.py"')
    assert given_code(inherited_course()) == ["Given from the solution of lock: roles.py, server.py"]


def test_a_forgotten_course_is_pointed_out(tmp_path, monkeypatch):
    monkeypatch.delenv(ENVIRONMENT_VARIABLE)
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ValueError, match="add --course lock"):
        inherited_course().find_suites("lock")


@pytest.mark.slow
def test_a_handout_has_only_the_labs_of_the_course_and_the_files_that_they_give():
    for name in (SOLUTION, f"{START}~", "start/lock_service/.server.py.swp", "notes.md", "test_hidden.py"):
        Path(name).write_text("for_staff_only = 1")
    Path("course.toml").write_text('labs = [".", "lab3"]\npoints."lock::A" = 5\ncheckpoints.first = ["lock"]')
    out = Path("out")
    handout(inherited_course(), out, ["lab2"])
    assert not [file for file in all_files(out) if b"for_staff_only" in file.read_bytes()]
    assert {file.name for file in out.glob("mine/*")} == {"lock_service", "lab3_shardkv"}
    assert {file.parent.name for file in out.glob("tests/graded/*/test_*")} == {"lock", "lab3"}
    assert "(mine/lock_service/README.md)" in (out / "README.md").read_text()
    assert read_toml(out / "course.toml", CourseSettings) == CourseSettings(
        labs=("lock", "lab3", "counter"), points={"lock::A": 5}, checkpoints={"first": ("lock",)}
    )


@pytest.mark.parametrize(("folder", "complaint"), [(".", "other files"), ("my-lab", "letters"), ("paxos", "already")])
def test_a_new_lab_needs_a_free_folder_and_name(folder, complaint):
    with pytest.raises(BadUsage, match=complaint):
        new_lab(Path(folder))


@pytest.mark.slow
def test_a_dask_worker_grades_with_its_own_copy_of_the_course(tmp_path, monkeypatch):
    identity = dask_cluster.identity(inherited_course())
    lab(ROOT, "test --course . -k numbered -n 0 --out run")
    job = GradingJob("ann", read_results(Path("run")), 1, None, LIMIT, None, False, "all", 1.0)
    archive = Path(shutil.make_archive("ann", "gztar", "solution")).read_bytes()
    (tmp_path / "lock").rename(tmp_path / "on-the-worker")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, "on-the-worker")
    monkeypatch.setattr(dask_cluster, "_is_wanted", lambda: lambda: True)
    assert dask_cluster.identity(inherited_course()) == identity
    result = dask_cluster.work_on(identity, msgspec.json.encode(job), archive)
    assert msgspec.json.decode(result, type=GradingResult).points == 40


def lab(project, line):
    """Run the `lab` command of a wheel or handout, and return its output."""
    done = lab_of(Path(project), *line.split(), folder=Path.cwd())
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow
def test_a_lab_is_handed_out_and_graded_with_only_a_wheel(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    subprocess.run([sys.executable, "-m", "pip", "-q", "wheel", "--no-deps", "--no-build-isolation", ROOT], check=True)
    shutil.unpack_archive(next(tmp_path.glob("*.whl")), "wheel", "zip")
    assert not list(Path("wheel").rglob("__pycache__"))
    assert "which had been overwritten" in lab("wheel", "demo --no-open")
    assert version(inherited_course()) in lab("wheel", "handout student --course lock")
    assert handout(inherited_course(), Path("student")).changed == [], "a checkout makes the same files"

    server = Path(shutil.copy(f"lock/{SOLUTION}", "student/mine/lock_service"))
    lab("student", "test --world sim --seeds 1 -n 0")
    edit("request.customer", "str(len(tickets))", server)
    lab("student", "pack lock")

    lab("wheel", "handout staff --gradescope --lab lock --course lock")
    shutil.unpack_archive("staff/autograder.zip", "staff")
    lab("staff/project", "grade lock.zip --out grades --lab lock --gradescope results.json")
    assert [test["score"] for test in json.loads(Path("results.json").read_text())["tests"]] == [40, 0]
