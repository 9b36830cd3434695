"""The build step of `lab.toml`, with the rights of the user and in the sandbox. The "compiler" is a shell."""

import json
import shutil
import zipfile
from pathlib import Path

import pytest

from labs import building
from labs.archives.pack import pack
from labs.building import BuildFailed, NotBuilt, built, execute_plainly
from labs.course import read_course
from labs.course.submission import commands
from labs.course.tracebacks import own_lines
from labs.sandbox.confined_launcher import ConfinedLauncher
from labs.sandbox.limits import Limits
from labs.sandbox.plan import Sandbox
from tests.commands import lab

COURSE = read_course("")
MAKES = "cat source > server && chmod +x server"


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(building, "runs_folder", lambda: tmp_path / "runs")


def confined(limits=Limits()):  # noqa: B008
    return ConfinedLauncher(COURSE, "test-builds", Sandbox.prepare(COURSE, limits, Path.cwd())).execute_build


@pytest.fixture(params=["plain", "sandbox"])
def execute(request):
    return execute_plainly if request.param == "plain" else confined()


def submission(script, compiler="sh", name="mine"):
    Path(name).mkdir(parents=True, exist_ok=True)
    Path(name, "source").write_text("#!/bin/sh\n")
    Path(name, "lab.toml").write_text(
        f'[counter]\nbuild = {json.dumps([compiler, "-c", script])}\ncommand = ["./server"]'
    )
    return commands(COURSE, Path(name))["counter"]


def test_each_version_is_built_once_and_the_submission_stays_as_it_is(execute):
    command, builds = submission(MAKES), []
    first = built(command, execute=execute, announce=builds.append)
    assert built(command, execute=execute, announce=builds.append) == first
    Path("mine/source").write_text("#!/bin/sh\n# newer\n")
    assert "newer" in (built(command, execute=execute, announce=builds.append).folder / "server").read_text()
    assert len(builds) == 2
    assert {file.name for file in Path("mine").iterdir()} == {"source", "lab.toml"}


def test_the_error_of_a_compiler_is_shown_and_a_run_does_not_repeat_it(execute):
    command, builds = submission("echo 'source:3: undefined: x' >&2; exit 2"), []
    for _ in range(2):
        with pytest.raises(BuildFailed, match=r"^the build failed:\nsource:3: undefined: x$"):
            built(command, execute=execute, run="one", announce=builds.append)
    assert len(builds) == 1


def test_a_program_that_the_build_cannot_find_is_no_verdict(execute):
    with pytest.raises(NotBuilt, match="no-such-compiler"):
        built(submission("no-such-compiler source"), execute=execute)


def test_an_old_binary_is_neither_run_nor_packed(capsys):
    command = submission("true")
    Path("mine/server").write_bytes(b"\x7fELF")
    Path("mine/server").chmod(0o755)
    with pytest.raises(BuildFailed, match=r"made no program \./server"):
        built(command)
    assert pack(COURSE, "counter", Path("mine"), None) == 1
    assert "would get no points" in capsys.readouterr().out
    with zipfile.ZipFile("counter.zip") as archive:
        assert sorted(archive.namelist()) == ["lab.toml", "source"]


def test_a_confined_build_has_a_home_of_its_own_and_cannot_read_other_files():
    Path("secret").write_text("of another student")
    for number in "12":
        script = f'test ! -e "$HOME/cache" && touch "$HOME/cache" && ! cat {Path("secret").absolute()} && {MAKES} #'
        built(submission(script + number), execute=confined())


def test_a_confined_build_is_stopped_at_its_limits():
    with pytest.raises(BuildFailed, match="The build was stopped: it had more than 3 processes"):
        built(submission("sleep 60 | sleep 60 | sleep 60"), execute=confined(Limits(processes=3)))


def test_a_missing_compiler_stops_the_grading():
    submission(MAKES, "no-such-compiler", "class/ann")
    done = lab("grade", "class", "--lab", "counter", "--out", "grades", folder=Path.cwd(), status=2)
    assert "ann needs the program 'no-such-compiler', which this machine lacks" in done.stderr
    assert not Path("grades/grades.csv").exists()


def test_a_go_panic_keeps_only_the_lines_of_the_submission():
    own = "panic: no map\n\ngoroutine 5 [running]:\nlabs/paxos.(*Paxos).Start(...)\n\tpaxos/paxos.go:35\n"
    kit = "main.init.2()\n\tkit/main/paxos.go:18 +0x27\nreflect.call({0x54})\n\t/go/src/reflect/value.go:584 +0x8c5"
    assert own_lines(own + kit) == own
    assert own_lines(kit) == kit


@pytest.mark.skipif(not shutil.which("go"), reason="Go is not installed")
def test_a_go_skeleton_is_built_and_run_in_the_sandbox():
    lab("new", "lab1", "mine", "--language", "go", folder=Path.cwd())
    test = "viewservice::test_first_primary"
    done = lab("test", test, "--submission", "mine", "--sandbox", "--no-trace", folder=Path.cwd(), status=1)
    assert "is still to be written: viewservice/server.go" in done.stdout


def test_source_in_folders_is_packed():
    submission(MAKES)
    Path("mine/src/deep").mkdir(parents=True)
    Path("mine/src/deep/main.c").touch()
    assert pack(COURSE, "counter", Path("mine"), None) == 0
    with zipfile.ZipFile("counter.zip") as archive:
        assert sorted(archive.namelist()) == ["lab.toml", "source", "src/deep/main.c"]
