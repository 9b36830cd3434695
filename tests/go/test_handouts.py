"""What staff and students get for a course in Go. No compiler is needed."""

import zipfile

import pytest
import yaml

from labs import starter
from labs.course import read_course
from labs.course.submission import commands
from labs.handout import autograders

COURSE = read_course("")


@pytest.mark.parametrize("language", ["python", "go"])
def test_githubs_autograder_installs_go_only_for_go(language):
    workflow = yaml.safe_load(autograders.github(COURSE, ["lab1"], None, language=language))
    actions = [step.get("uses", "") for job in workflow["jobs"].values() for step in job["steps"]]
    assert any(action.startswith("actions/setup-go@") for action in actions) == (language == "go")


def test_gradescopes_autograder_installs_go(tmp_path):
    with zipfile.ZipFile(autograders.gradescope(COURSE, tmp_path, ["lab1"], None, language="go")) as archive:
        assert "\nlanguage=go\n" in archive.read("setup.sh").decode()


def test_the_language_of_a_course_or_of_existing_code_is_kept(tmp_path):
    (tmp_path / "course.toml").write_text('language = "go"')
    assert starter.usual_language(read_course(str(tmp_path)), tmp_path / "mine") == "go"
    assert starter.usual_language(COURSE, tmp_path / "mine") == "python"
    starter.new(COURSE, "lab1", tmp_path / "mine", "go")
    assert starter.usual_language(COURSE, tmp_path / "mine") == "go"


@pytest.mark.parametrize(
    ("version", "wanted", "missing"),
    [
        ("1.18.5", "1.13", "Go 1.19 or newer"),
        ("1.19", "1.19", ""),
        ("1.26rc1", "1.23", ""),
        ("1.22.2", "1.22.9", ""),
        ("1.21.5", "1.22.9", "Go 1.22.9 or newer (see its go.mod)"),
    ],
)
def test_an_old_go_counts_as_missing(tmp_path, monkeypatch, version, wanted, missing):
    (tmp_path / "go").write_text(f"#!/bin/sh\necho go version go{version} linux/amd64")
    (tmp_path / "go").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    starter.new(COURSE, "lab1", tmp_path / "mine", "go")
    (tmp_path / "mine/go.mod").write_text(f"\ufeffmodule m\r\n// go 1.99\r\n go {wanted}\r\n")
    assert commands(COURSE, tmp_path / "mine")["lab1_pbservice"].missing_program() == missing
