"""The build step of `lab.toml`, with the rights of the user and in the sandbox. The "compiler" is mostly a shell."""

import os
import pickle
import secrets
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import psutil
import pytest
from msgspec.structs import replace

from labs.archives import unpacking
from labs.building import BuildFailed, NotBuilt, build_cache, build_submission, source_copy
from labs.course import read_course
from labs.course.submission import commands
from labs.course.tracebacks import filter_traceback
from labs.sandbox.confined_launcher import ConfinedLauncher
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from tests.building.projects import write

COURSE = read_course("")
MAKES = "cat source > server && chmod +x server"
ELF = "\x7fELF"


@pytest.fixture
def confined(tmp_path_factory):
    def confined(limits=Limits(), without=()):  # noqa: B008
        sandbox = Sandbox.prepare(COURSE, limits, tmp_path_factory.getbasetemp())
        sandbox = replace(sandbox, layers=[layer for layer in sandbox.layers if layer.name not in without])
        if without and not sandbox.has("landlock"):
            pytest.skip("this machine has no Landlock")
        return stack.enter_context(closing(ConfinedLauncher(COURSE, secrets.token_hex(8), sandbox))).build

    with ExitStack() as stack:
        confined.close = stack.close
        yield confined


@pytest.fixture(params=["plain", "sandbox"])
def build(request, confined):
    return build_submission if request.param == "plain" else confined()


def submission(script, files=(), shell="sh -c"):
    folder = write("mine", f"{shell} {shlex.quote(script)}", "./server", {"source": "#!/bin/sh\n", **dict(files)})
    return commands(COURSE, folder)["lab1_pbservice"]


def test_each_version_is_built_once_and_the_submission_stays_as_it_is():
    command, builds = submission(MAKES), []
    first = build_submission(command, announce=builds.append)
    assert build_submission(command, announce=builds.append) == first
    Path("mine/source").write_text("#!/bin/sh\n# newer\n")
    assert "newer" in (build_submission(command, announce=builds.append).folder / "server").read_text()
    assert len(builds) == 2
    assert {file.name for file in Path("mine").iterdir()} == {"source", "lab.toml"}


@pytest.mark.slow
def test_old_builds_are_deleted_unless_a_command_uses_them(tmp_path, monkeypatch):
    monkeypatch.setattr(build_cache, "MAX_CACHED_BUILDS", 2)
    builds, command = tmp_path / "builds", submission(MAKES)
    in_use = build_submission(command, builds).folder
    script = (
        "from labs.building import build_submission; import pickle, sys; "
        "print(build_submission(*pickle.load(sys.stdin.buffer)).folder)"
    )
    Path("mine/source").write_text("#!/bin/sh\n# for another command\n")
    ended = subprocess.check_output([sys.executable, "-c", script], input=pickle.dumps((command, builds)))
    assert Path(ended.decode().strip(), "server").exists()
    for number in range(3):
        with pytest.raises(BuildFailed):
            build_submission(submission(f"exit {number + 1}"), builds)
    assert (in_use / "server").exists()
    assert not Path(ended.decode().strip()).exists()
    assert len([*builds.glob("*/lock")]) == 3


def test_an_interrupted_build_leaves_no_process(tmp_path):
    old = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            build_submission(
                submission(f"sleep 600 & echo $! > {tmp_path}/pid; sleep 1; kill -USR1 {os.getpid()}; wait")
            )
    finally:
        signal.signal(signal.SIGUSR1, old)
    with suppress(psutil.NoSuchProcess):
        sleeper, deadline = psutil.Process(int((tmp_path / "pid").read_text())), time.monotonic() + 60
        while sleeper.status() != psutil.STATUS_ZOMBIE:
            assert time.monotonic() < deadline
            time.sleep(0.01)


@pytest.mark.slow
def test_servers_run_where_they_were_built(build):
    code = build(submission(f"{MAKES}; printenv PWD > place; echo done > /dev/stderr")).folder
    assert (code / "place").read_text() == f"{code}\n"


# --- the copy --------------------------------------------------------------------------------------------------------


def test_the_copy_has_all_but_the_artifacts():
    kept = {
        "a.c": "",
        "B.java": "",
        "runs/data.txt": "",
        "given.o": ELF,
        "given.test.c": "",
        "liba.so": ELF,
        "src/target/x.rs": "",
        "x.d": "",
    }
    artifacts = {"server": ELF, "obj/a.o": ELF, "obj/a.d": "obj/a.o: /old/a.c", "B$1.class": ELF, "a.h.gch": "gpch"}
    artifacts |= {"target/CACHEDIR.TAG": "", "target/x": "", "out/CMakeCache.txt": "", "CMakeFiles/x": ""}
    copy = source_copy.read(submission("true", kept | artifacts | {"empty": None}))
    assert {*map(str, copy.files)} == {*kept, "source", "lab.toml"}
    assert {*map(str, copy.empty_folders)} == {"empty", "obj"}


@pytest.mark.parametrize("archive", ["", "zip", "gztar"])
def test_the_grader_keeps_folders_and_sees_which_generated_file_is_old(archive):
    command = submission("true", {"a.in": "", "z.out": "", "lib.a": "!<arch>\n", "empty": None})
    os.utime("mine/z.out", (1.5e9, 1.5e9))
    os.utime("mine/a.in", (4e9, 4e9))
    source = Path(shutil.make_archive("sent", archive, "mine") if archive else "mine").absolute()
    unpacking.unpack_submission(COURSE, source, Path("taken"))
    source_copy.read(command._replace(folder=Path("taken"))).write(Path("copy"))
    times = [os.path.getmtime(name) for name in ("copy/lib.a", "copy/z.out", "copy/a.in", "copy/empty")]
    assert times == sorted(set(times))


# --- failures --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.needs("cc")
def test_an_error_among_pages_of_warnings_is_shown_with_the_students_path(build):
    noise = [f"void f{number}(void) {{ int unused; }}\n" for number in range(400)]
    files = {"src/a.c": "".join([*noise[:200], "int x = misspelt;\n", *noise[200:]])}
    with pytest.raises(BuildFailed, match=r"\nmine/src/a.c:201:9: error: .*misspelt") as failure:
        build(submission("cd src; cc -Wall -fdiagnostics-color=always a.c", files))
    assert len(str(failure.value).splitlines()) < 20


@pytest.mark.parametrize(
    ("script", "files"),
    [
        ("absent source", {}),
        ("absent source; true", {}),
        ("make", {"Makefile": "server:\n\tabsent source\n"}),
        ("cc a.c", {"a.c": "#include <absent.h>\n"}),
    ],
)
@pytest.mark.needs("make", "cc")
def test_what_the_machine_lacks_is_no_verdict(script, files):
    with pytest.raises(NotBuilt, match=r"the build could not finish: .*absent"):
        build_submission(submission(script, files))


@pytest.mark.parametrize("place", ["GOROOT", "std"])
@pytest.mark.parametrize(
    ("package", "error"), [("mtah/rand", BuildFailed), ("slice", BuildFailed), ("slices", NotBuilt)]
)
def test_an_unknown_import_of_go_is_the_machines_fault_only_if_a_newer_go_has_it(place, package, error):
    with pytest.raises(error, match=package):
        build_submission(submission(f"echo 'a.go:3:8: package {package} is not in {place} (/go)'; false", {}))


@pytest.mark.parametrize("script", ["cd out", "mkdir out && cd out"])
def test_an_output_folder_is_empty_when_the_build_enters_it(script):
    code = build_submission(submission(f"{MAKES} && {script}", {"out/CMakeCache.txt": ""})).folder
    assert not any((code / "out").iterdir())


def test_an_artifact_that_the_build_misses_is_explained():
    with pytest.raises(BuildFailed, match=r"So it lacks a\.o"):
        build_submission(submission("cat a.o", {"a.o": ELF, "a.c": ""}))


@pytest.mark.parametrize("shell", ["", "sh"])
@pytest.mark.slow
def test_windows_line_endings_are_named(build, shell):
    with pytest.raises(BuildFailed, match=r"build\.sh has Windows line endings"):
        build(submission("./build.sh", {"build.sh": f"#!/bin/sh\r\n{MAKES}\r\n"}, shell))


def test_an_old_program_does_not_hide_that_the_build_makes_none():
    with pytest.raises(BuildFailed, match=r"made no program \./server"):
        build_submission(submission("true", {"server": ELF}))


def test_a_go_panic_keeps_only_the_lines_of_the_submission():
    own = "panic: no map\n\ngoroutine 5 [running]:\nlabs/paxos.(*Paxos).Start(...)\n\tpaxos/paxos.go:35\n"
    kit = "main.init.2()\n\tkit/main/paxos.go:18 +0x27\nreflect.call({0x54})\n\t/go/src/reflect/value.go:584 +0x8c5"
    assert filter_traceback(own + kit) == own
    assert filter_traceback(kit) == kit


# --- what a confined build can reach ---------------------------------------------------------------------------------

LAYERS = pytest.mark.parametrize("without", [(), ("processes", "network"), ("processes", "network", "user")])


@LAYERS
@pytest.mark.slow
def test_of_a_home_folder_a_build_reads_only_its_toolchain(confined, monkeypatch, without):
    home = Path("home").absolute()
    private = dict.fromkeys(
        [".sdk/v1/credentials", ".sdk/settings", ".local/share/keys", ".local/bin/upload"], "secret"
    )
    compiler = '#!/bin/sh\ncat "$(dirname "$(readlink -f "$0")")/../lib/runtime"'
    write(home, "", "", private | {".sdk/v1/bin/newc": compiler, ".sdk/v1/lib/runtime": "made"})
    for program in home.rglob("bin/*"):
        program.chmod(0o755)
    (home / ".local/bin/newc").symlink_to(home / ".sdk/v1/bin/newc")
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("PATH", f"{home}/.local/bin", os.pathsep)
    script = f"newc > seen; cat {' '.join(str(home / name) for name in private)} >> seen; {MAKES}"
    code = confined(without=without)(submission("./build.sh", {"build.sh": f"#!/bin/sh\n{script}"}, "")).folder
    assert (code / "seen").read_text() == "made"


@pytest.mark.slow
def test_a_compiler_that_cannot_start_gives_no_verdict_until_staff_name_its_files(confined, monkeypatch):
    home = write("home", "", "", {"parts/main": f'test "$1" = --version || {{ {MAKES}; }}'}).absolute()
    (home / "oddc").write_text(f"#!/bin/sh\n. {home}/parts/main")
    (home / "oddc").chmod(0o755)
    monkeypatch.setenv("PATH", str(home), os.pathsep)
    with pytest.raises(NotBuilt, match="oddc does not work in the sandbox"):
        confined()(submission("source", shell="oddc"))
    monkeypatch.setenv("LAB_TOOLCHAINS", str(home / "parts"))
    assert (confined()(submission("source", shell="oddc")).folder / "server").exists()


@LAYERS
@pytest.mark.slow
def test_a_build_reaches_no_other_program(confined, without):
    with socket.create_server(("127.0.0.1", 0)) as server, subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        script = f"kill {other.pid}; echo > /dev/tcp/127.0.0.1/{server.getsockname()[1]} || {{ {MAKES}; }}"
        confined(without=without)(submission(script, shell="bash -c"))
    assert other.returncode == 0


@pytest.mark.slow
def test_a_build_has_a_new_home_and_leaves_its_servers_nothing_to_write_to(confined):
    script = f'test ! -e "$HOME/cache" && touch "$HOME/cache" && mkfifo pipe && {MAKES} && chmod 777 .'
    folders = [confined()(submission(script)).folder for _ in range(2)]
    assert not (folders[0] / "pipe").exists()
    assert folders[0].stat().st_mode & 0o777 == 0o755
    confined.close()
    assert not any(map(Path.exists, folders))


@pytest.mark.slow
def test_a_build_is_stopped_at_its_limits(confined):
    with pytest.raises(BuildFailed, match="The build was stopped: it had more than 5 processes"):
        confined(Limits(processes=5))(submission("sleep 60 | sleep 60 | sleep 60 | sleep 60"))
