"""The harness is one wheel in a handout."""

import os
import shutil
import subprocess
import sys
import sysconfig

import pytest

from labs.course import harness_files, inherited_course, read_course
from labs.course.version_hash import version
from labs.handout import handout
from labs.support import wheels
from labs.support.files import all_files, copy_all, glob_files
from labs.support.paths import HANDOUT_WHEEL
from tests.commands import LIMIT, ROOT
from tests.update.repositories import append, commit, sh

STAFF_ONLY = {"benchmark", "dev_commands", "handout", "mistakes"}


def test_each_part_of_the_harness_is_for_students_or_for_staff():
    files = {str(file.relative_to(ROOT)) for file in all_files(ROOT / "labs")}
    left_out = files - harness_files.harness_files(inherited_course()).keys()
    assert {name.split("/")[1] for name in left_out - {"labs/runner/pytest_entry/__init__.py"}} == STAFF_ONLY


def test_what_staff_keep_in_the_harness_stays_with_them(tmp_path, monkeypatch):
    own = ["answers.py", "lock/server.py", "course/lock/manifest.toml", "course/lock/server.py", "runner/notes.md"]
    for name in [*own, "runner/options.py.orig", "runner/options.py"]:
        (tmp_path / "labs" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "labs" / name).touch()
    monkeypatch.setattr(harness_files, "HARNESS_FOLDER", tmp_path / "labs")
    found = harness_files.harness_files(inherited_course())
    assert [name for name, file in found.items() if file.exists()] == ["labs/runner/options.py"]


@pytest.fixture(scope="module")
def published(tmp_path_factory):
    folder = tmp_path_factory.mktemp("published")
    (folder / "course.toml").write_text('labs = ["lab1", "lab2", "lab3"]\n')
    handout(read_course(str(folder)), folder / "course", ["lab2"])
    return folder / "course"


@pytest.mark.slow
def test_a_handout_is_small_and_a_corrected_test_adds_no_binary_to_git(published, tmp_path):
    assert len(all_files(published)) <= 330
    course = shutil.copytree(published, tmp_path / "course")
    commit(course)
    corrected = shutil.copytree(ROOT / "tests/graded/lab1", tmp_path / "lab1")
    append(corrected / "test_viewservice.py", "# corrected\n")
    (tmp_path / "course.toml").write_text('labs = ["lab1", "lab2", "lab3"]\n')
    handout(read_course(str(tmp_path)), course, ["lab2"], workflow="name: Grade")
    changes = sh(course, "git add -A && git diff --cached --numstat")
    assert "tests/graded/lab1/test_viewservice.py" in changes
    assert "-\t-\t" not in changes  # git counts no lines in a binary file


def test_the_same_files_give_the_same_wheel(tmp_path):
    files, metadata = {"labs/b.py": b"b", "labs/a.py": b"a"}, {"METADATA": b"Name: x"}
    wheels.write(tmp_path / "first", "1+a", files, metadata)
    wheels.write(tmp_path / "second", "1+a", dict(reversed(files.items())), metadata)
    assert (tmp_path / "first").read_bytes() == (tmp_path / "second").read_bytes()
    assert wheels.read(tmp_path / "first") == ("1+a", files, metadata)


@pytest.mark.slow
def test_git_takes_the_wheel_whatever_the_student_ignores(published, tmp_path):
    student = shutil.copytree(published, tmp_path / "student")
    append(student / ".gitignore", "*.whl\n")
    commit(student)
    assert sh(student, "git ls-files '*.whl'") == f"{HANDOUT_WHEEL}\n"


@pytest.mark.slow
def test_lab_installs_the_wheel_for_itself_and_for_other_tools(published, tmp_path):
    """The libraries come from our own environment, but nothing of the checkout does."""
    student = shutil.copytree(published, tmp_path / "my course")
    (student / "requirements.txt").write_text("")
    (student / "labs/runner/__pycache__").mkdir(parents=True)  # git has left it behind
    copy_all(glob_files(ROOT, ["lab3_shardkv/**/*.py"]), student / "mine")
    environment = os.environ | {"PYTHONPATH": sysconfig.get_path("purelib"), "LAB_PYTHON": sys.executable}

    def run(command, status=0):
        options = {"cwd": tmp_path, "env": environment, "capture_output": True, "text": True, "timeout": LIMIT}
        done = subprocess.run(f"'{student}'/{command}", shell=True, **options)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    assert f"+{version(read_course(str(published.parent)))}\n" in run("lab --version")
    assert sorted(os.listdir(student / "labs")) == [
        ".gitignore",
        "handout.sha256",
        "harness.whl",
        "release.toml",
        "update",
    ]
    assert "2 passed" in run("lab test shardmaster::test_move --world both --seeds 1 -n 0")
    assert "1 passed" in run(".venv/bin/lab test shardmaster::test_move --sandbox -n 0")
    assert "1 passed" in run(f".venv/bin/python -m pytest '{student}'/tests/graded/lab3/test_shardmaster.py::test_move")
    places = (
        "import common.host, labs.testing, os; print(os.path.realpath(common.host.__file__), labs.testing.__file__)"
    )
    assert run(f".venv/bin/python -c '{places}'").startswith(f"{student}/common/host.py {student}/.venv/")
    assert "No module named 'mine'" in run(".venv/bin/python -c 'import mine.lab3_shardkv'", status=1)
    append(student / "setup.cfg", "# a release with a corrected test\n")
    assert "lab: " not in run("lab --version")
    _, files, metadata = wheels.read(student / HANDOUT_WHEEL)
    wheels.write(student / HANDOUT_WHEEL, "1", files, metadata)
    assert "not installed yet" in run(f".venv/bin/python -m pytest '{student}'/tests", status=4)
    assert "not installed yet" in run(".venv/bin/lab test lab3", status=2)
