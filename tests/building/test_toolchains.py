"""`lab test`, `pack` and `grade` with real compilers."""

import csv
import json
import os
import re
import subprocess
import zipfile
from pathlib import Path

import pytest

from labs.archives.pack import pack
from labs.course import read_course
from labs.presubmit import checks
from tests.building.projects import PROJECTS, TEST, C, project, write
from tests.commands import lab

COURSE = read_course("")
COMPILES = "-pthread -o server view.c first.c"


def grade(*words, status=0, **environment):
    done = lab("grade", *words, "--lab", TEST, "--out", "out", folder=Path(), status=status, **environment)
    rows = csv.DictReader(Path("out/grades.csv").read_text().splitlines())
    return {row["id"]: row["points"] for row in rows}, done.stdout


def packed(status=0):
    assert pack(COURSE, "lab1", Path("mine"), None) == status
    with zipfile.ZipFile("lab1.zip") as archive:
        return set(archive.namelist()) - {"lab.toml"}


@pytest.fixture
def no_trial(monkeypatch):
    monkeypatch.setattr(checks, "check", lambda *_: [])


@pytest.mark.parametrize("tool", ["make", "cargo", "cmake", "javac"])
@pytest.mark.slow
def test_what_was_built_at_home_is_packed_without_artifacts_and_gets_its_points(tool, no_trial):
    build, _, files = PROJECTS[tool]
    subprocess.run(build, shell=True, cwd=project("mine", tool), check=True, env=os.environ | {"LC_ALL": "C.UTF-8"})
    assert {name.rstrip("/") for name in packed()} - {"Cargo.lock", "classes"} == set(files)
    assert grade("lab1.zip", LC_ALL="C")[0] == {"lab1": "2"}


def test_ignored_files_are_packed_unless_the_build_makes_them(no_trial):
    files = {".gitignore": "gen/\r\n*.txt\r\n", "data.txt": "#!/bin/sh", "gen/server": "#!old", "gen/settings": ""}
    write("mine", "sh -c 'mkdir -p gen; cp data.txt gen/server'", "gen/server", files)
    assert packed() == {".gitignore", "data.txt", "gen/settings"}


def test_code_that_does_not_build_is_packed_with_a_warning(capsys):
    write("mine", "false", "./server", {"src/deep/main.c": ""})
    assert packed(status=1) == {"src/deep/main.c"}
    assert "would get no points" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.needs("cc")
def test_the_student_learns_at_home_that_a_sanitizer_cannot_be_graded():
    write("mine", f"cc -fsanitize=address {COMPILES}", "./run", C | {"run": '#!/bin/sh\nexec ./server "$@"'})
    assert (
        "server is built with a sanitizer"
        in lab("test", TEST, "--submission", "mine", "--out", "run", folder=Path()).stdout
    )


@pytest.mark.slow
@pytest.mark.needs("cc")
def test_pack_finds_what_only_the_sandbox_refuses(capsys):
    write("mine", f"cc {COMPILES}", "./run", C | {"run": '#!/bin/sh\n"$(pwd)/server" "$@"\n'})
    packed(status=1)
    assert "would fail in grading" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.needs("cc")
def test_a_missing_compiler_leaves_one_student_without_a_grade_until_it_is_installed():
    for name, build in {"named": f"newcc {COMPILES}", "inside": f"sh -c 'newcc {COMPILES}'", "wrong": "false"}.items():
        write(f"class/{name}", build, "./server", C)
    points, said = grade("class", status=3)
    assert points == {"named": "", "inside": "", "wrong": "0"}
    assert "No grade yet: named: it needs the program 'newcc'" in said
    for name in ("named", "inside"):
        page = Path(f"out/students/{name}.html").read_text()
        assert "newcc" in page
        assert "busy" not in page
    (write("sdk", "", "", {"bin/newcc": '#!/bin/sh\nexec cc "$@"'}) / "bin/newcc").chmod(0o755)
    path = f"{Path('sdk/bin').absolute()}:{os.environ['PATH']}"
    assert grade("class", PATH=path)[0] == {"named": "2", "inside": "2", "wrong": "0"}


@pytest.mark.slow
@pytest.mark.needs("go")
def test_a_compiler_error_is_one_message():
    lab("new", "lab1", "mine", "--language", "go", folder=Path())
    Path("mine/viewservice/more.go").write_text("package viewservice\n\nvar x = y\n")
    done = lab("test", "viewservice", "--submission", "mine", "--out", "run", "-n", 4, folder=Path(), status=1)
    _, heading, error = done.stdout.splitlines()
    assert re.search("lab1 .* the build failed", heading)
    assert error == "mine/viewservice/more.go:3:9: undefined: y"
    assert {test["status"] for test in json.loads(Path("run/result.json").read_text())["tests"]} == {"failed"}


@pytest.mark.slow
@pytest.mark.needs("go")
def test_go_with_embedded_data_is_built_in_the_sandbox_for_all_workers():
    lab("new", "lab1", "mine", "--language", "go", folder=Path())
    Path("mine/viewservice/data.txt").touch()
    Path("mine/viewservice/more.go").write_text('package viewservice\nimport _ "embed"\n//go:embed *.txt\nvar x string')
    done = lab("test", TEST, "--submission", "mine", "--sandbox", "--no-trace", "-n", 1, folder=Path(), status=1)
    assert re.search(r"Write ViewServer.\w+ in .*viewservice/server.go", done.stdout)
