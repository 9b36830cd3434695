"""Check that git changes no file for users with core.autocrlf=true, which is usual on Windows."""

import shutil
import subprocess

import pytest

from labs.course import inherited_course
from labs.handout import handout
from labs.support.files import all_files
from labs.update.update_command import update
from tests.commands import ROOT

pytestmark = pytest.mark.slow


@pytest.fixture
def course(tmp_path, monkeypatch):
    (tmp_path / "config").write_text("[core]\nautocrlf = true\n[user]\nname = test\nemail = test@example.org\n")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(tmp_path / "config"))
    handout(inherited_course(), tmp_path / "course", ["lab2"], compiled=True)
    return tmp_path / "course"


def commit(folder):
    for words in (["init"], ["add", "."], ["commit", "-m", "Hand out"]):
        subprocess.run(["git", *words], cwd=folder, capture_output=True, check=True)


@pytest.mark.parametrize("is_checkout", [False, True])
def test_a_clone_has_the_same_bytes(course, tmp_path, is_checkout):
    if is_checkout:
        shutil.copy(ROOT / ".gitattributes", course)
        (course / "tests/releases").mkdir()
        (course / "tests/releases/grades.csv").write_bytes(b"id,points\r\n")
    names = [file.relative_to(course) for file in all_files(course)]
    commit(course)
    subprocess.run(["git", "clone", "-q", course, tmp_path / "clone"], check=True)
    assert [name for name in names if (tmp_path / "clone" / name).read_bytes() != (course / name).read_bytes()] == []


def test_an_update_from_a_handout_without_gitattributes_keeps_the_line_ends(course):
    (course / ".gitattributes").unlink()
    commit(course)
    update(course.as_uri(), course)
    assert b"\r" not in (course / "lab").read_bytes()
