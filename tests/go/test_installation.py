"""Which Go builds a submission. Most of these tests use a script in place of `go`."""

import json
import os
from pathlib import Path

import pytest

from labs import starter
from labs.building import Build, NotBuilt, build_submission
from labs.building.go_simulation_build import toolchain
from labs.course import read_course
from labs.course.submission import check_runnable, commands
from labs.go import installation
from tests.commands import lab

COURSE = read_course("")
PACKAGE = "lab1_pbservice"


@pytest.fixture
def mine(tmp_path):
    starter.new(COURSE, "lab1", tmp_path / "mine", "go")
    return tmp_path / "mine"


@pytest.fixture
def shim(tmp_path, monkeypatch):
    def install(script):
        (tmp_path / "shims").mkdir()
        (tmp_path / "shims/go").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "shims/go").chmod(0o755)
        monkeypatch.setenv("PATH", str(tmp_path / "shims"), prepend=os.pathsep)

    return install


def answers(version):
    values = dict.fromkeys(["GOHOSTOS", "GOHOSTARCH", "GOROOT", "GOCACHE", "GOTMPDIR"], "")
    return f"echo '{json.dumps(values | {'GOVERSION': f'go{version}'})}'"


@pytest.mark.parametrize(
    ("script", "wanted", "missing"),
    [
        (answers("1.18.5"), "1.13", "Go 1.19 or newer (`go` is go1.18.5)"),
        (answers("1.19"), "1.19", ""),
        (answers("1.26rc1 X:nodwarf5"), "1.23", ""),
        (f'[ "$GOTOOLCHAIN" = local ] && {answers("1.22.2")}', "1.22.9", ""),
        (answers("1.21.5"), "1.22.9", "Go 1.22.9 or newer (see its go.mod; `go` is go1.21.5)"),
        ("echo No version is set >&2; exit 1", "1.19", "Go 1.19 or newer (`go env` fails: No version is set)"),
    ],
)
def test_an_old_or_broken_go_counts_as_missing(mine, shim, script, wanted, missing):
    shim(script)
    (mine / "go.mod").write_text(f"\ufeffmodule m\r\n// go 1.99\r\n go {wanted}\r\n")
    assert commands(COURSE, mine)[PACKAGE].missing_program(is_trusted=True) == missing


def test_go_switches_its_toolchain_at_home_but_not_for_the_sandbox(mine, shim, monkeypatch):
    shim(f'[ -f go.mod -a "$GOTOOLCHAIN" = path ] && {answers("1.25.1")} || {answers("1.22.0")}')
    monkeypatch.setenv("GOTOOLCHAIN", "path")
    (mine / "go.mod").write_text("module labs\ngo 1.25.1\n")
    command = commands(COURSE, mine)[PACKAGE]
    assert Build.of(command, is_trusted=True).installed_go.name == "go1.25.1"
    with pytest.raises(NotBuilt, match=r"needs Go 1\.25\.1 .* switch no toolchains, and use go1\.22\.0"):
        Build.of(command)


def test_the_sandbox_never_asks_in_the_submission(mine, shim, monkeypatch):
    shim(f"[ -f go.mod ] && touch asked; {answers('1.22.0')}")
    monkeypatch.chdir(mine)
    check_runnable(COURSE, mine, PACKAGE, "process", sandbox=True)
    Build.of(commands(COURSE, mine)[PACKAGE])
    assert not (mine / "asked").exists()


@pytest.mark.slow
@pytest.mark.needs("go")
def test_grading_without_the_sandbox_never_asks_in_the_submission(mine, shim, tmp_path):
    shim(f'[ -f go.mod ] && touch {tmp_path}/asked; exec {installation.find().root}/bin/go "$@"')
    (mine / "viewservice/more.go").write_text("package viewservice\n\nvar x = y\n")
    words = "grade", "mine", "--lab", "viewservice::test_first_primary", "--no-sandbox", "--out", "out"
    lab(*words, folder=tmp_path, PATH=os.environ["PATH"])
    assert "undefined: y" in (tmp_path / "out/gradescope/mine.json").read_text()
    assert not (tmp_path / "asked").exists()


@pytest.mark.slow
@pytest.mark.needs("go")
def test_a_build_has_the_go_of_the_folder_and_the_cache_of_go_env(mine, shim, tmp_path, monkeypatch):
    real = installation.find()
    shim(f'[ -f .go-version ] && exec {real.root}/bin/go "$@"')
    (mine / ".go-version").touch()
    (tmp_path / "settings").write_text(f"GOCACHE={real.cache}\nGOFLAGS=-wrong\n")
    monkeypatch.setenv("GOENV", str(tmp_path / "settings"))
    monkeypatch.setenv("XDG_CACHE_HOME", os.devnull)
    monkeypatch.delenv("GOCACHE", raising=False)
    assert Path(build_submission(commands(COURSE, mine)[PACKAGE], tmp_path / "builds").folder, "lab-server").is_file()


@pytest.mark.needs("go")
def test_a_broken_cache_is_blamed_neither_on_the_code_nor_on_the_version(mine, tmp_path, monkeypatch):
    monkeypatch.setenv("GOCACHE", str(mine / "go.mod/cache"))
    with pytest.raises(NotBuilt, match="build cache"):
        build_submission(commands(COURSE, mine)[PACKAGE], tmp_path / "builds")
    with pytest.raises(NotBuilt, match="build cache") as failed:
        toolchain(tmp_path / "builds")
    assert "older Go" not in str(failed.value)
