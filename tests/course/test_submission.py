"""Test submissions: Python packages, and programs in any language whose command is in `lab.toml`."""

import asyncio
import shutil
import sys
import threading
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from common.protocol import GetView, View
from labs.catalogue.selection import select_one
from labs.cluster import NotInTime, ServerStopped, hang_report
from labs.course import inherited_course
from labs.course.submission import SubmissionCommand, commands, packages
from labs.processes import cluster_logs
from labs.processes import process_cluster as process_cluster
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster
from labs.scoring.results import RunResult
from labs.support.exit_status import BadUsage
from tests.clocks import Hurried
from tests.commands import ROOT, lab, python


@pytest.fixture
def write(tmp_path: Path) -> Callable[[str, str], None]:
    """A function that writes a file below the test's own folder."""

    def write(name: str, text: str) -> None:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    return write


# --- lab.toml --------------------------------------------------------------------------------------------------------


def test_a_lab_is_a_package_or_a_command(write: Callable[[str, str], None], tmp_path: Path) -> None:
    write("lab2_kvpaxos/__init__.py", "")
    write("lab2_kvpaxos/roles.py", "ROLES = {}")
    write("lab1_pbservice/main.mjs", "a folder of that name may hold anything else")
    write("lab.toml", '[lab1_pbservice]\ncommand = ["sh", "-c", "true"]\n')
    assert packages(inherited_course(), tmp_path) == ["lab1_pbservice", "lab2_kvpaxos"]
    assert commands(inherited_course(), tmp_path) == {
        "lab1_pbservice": SubmissionCommand(("sh", "-c", "true"), tmp_path)
    }


def test_a_program_inside_the_submission_needs_to_be_executable(
    write: Callable[[str, str], None], tmp_path: Path
) -> None:
    write("bin/server", "#!/bin/sh\n")
    write("lab.toml", '[lab1_pbservice]\ncommand = ["bin/server"]\n')
    with pytest.raises(BadUsage, match=f"there is no program 'bin/server' in {tmp_path} that can be run"):
        packages(inherited_course(), tmp_path)
    (tmp_path / "bin" / "server").chmod(0o755)
    assert packages(inherited_course(), tmp_path) == ["lab1_pbservice"]


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", r"there is no lab in .* with a roles.py, .* go.mod, or a lab.toml that names a command"),
        ("[lab1_pbservice", r"cannot read .*lab\.toml: Expected"),
        ('[lab9]\ncommand = ["sh"]', r"\[lab9\]: this is not a lab package\. Choose one of lab1_pbservice, "),
        ('command = ["sh"]', r"\[command\]: this is not a lab package"),
        ("lab1_pbservice = 3", r"\[lab1_pbservice\]: Expected `object`, got `int`\. Write a list of words"),
        ("[lab1_pbservice]", r"\[lab1_pbservice\]: Object missing required field `command`\. Write a list of words"),
        ('[lab1_pbservice]\ncommand = "node main.mjs"', r"Expected `array`, got `str` - at `\$\.command`\. .*as in"),
        ("[lab1_pbservice]\ncommand = []", r"length >= 1"),
        ('[lab1_pbservice]\ncommand = [""]', r"length >= 1"),
        ('[lab1_pbservice]\ncommand = ["sh", 3]', r"Expected `str`, got `int`"),
        ('[lab1_pbservice]\ncomand = ["sh"]', r"\[lab1_pbservice\]: Object contains unknown field `comand`"),
        ('[lab2_kvpaxos]\ncommand = ["sh"]', r"there is a command, but also a lab2_kvpaxos/roles\.py"),
    ],
)
def test_an_invalid_lab_toml_is_reported_in_one_line(
    write: Callable[[str, str], None], tmp_path: Path, text: str, complaint: str
) -> None:
    if "lab2" in text:
        write("lab2_kvpaxos/__init__.py", "")
        write("lab2_kvpaxos/roles.py", "ROLES = {}")
    write("lab.toml", text)
    with pytest.raises(BadUsage, match=complaint) as error:
        packages(inherited_course(), tmp_path)
    assert "\n" not in str(error.value)


PARTS: Final = [
    *("[", "]", "{", "}", "=", ".", ",", "'", '"', "\\", "#", "\n", "\r", "\0", "\ufeff", "\x1b", "\u00e9"),
    *("lab1_pbservice", "command", '["sh"]', "/", "..", "1e999", "nan", "0x", "1979-05-27T07:32:00+99:99", "\\ud800"),
    *("9" * 5000, "[" * 500, "a." * 500),
]
"""Pieces from which random `lab.toml` files are made."""


@given(st.lists(st.sampled_from(PARTS), max_size=12).map("".join).map(str.encode) | st.binary())
@example(b'[lab1_pbservice]\ncommand = ["sh", "a\\u0000b"]')
@example(b'[lab1_pbservice]\ncommand = ["' + b"/x" * 3000 + b'"]')
def test_any_lab_toml_is_a_command_or_bad_usage(text: bytes) -> None:
    with TemporaryDirectory() as folder:
        Path(folder, "lab.toml").write_bytes(text)
        try:
            found = commands(inherited_course(), Path(folder))
        except BadUsage as error:
            assert str(error).encode()  # noqa: PT017
        else:
            assert not any("\0" in word for command in found.values() for word in command.words)


def test_a_lab_toml_that_is_a_device_is_not_read(tmp_path: Path) -> None:
    (tmp_path / "lab.toml").symlink_to("/dev/null")
    with pytest.raises(BadUsage, match="it is not a regular file"):
        commands(inherited_course(), tmp_path)


def test_a_lab_toml_written_on_windows_is_read(write: Callable[[str, str], None], tmp_path: Path) -> None:
    write("lab.toml", '\ufeff[lab1_pbservice]\r\ncommand = ["sh"]\r\n')
    assert packages(inherited_course(), tmp_path) == ["lab1_pbservice"]


def test_a_program_outside_of_the_submission_is_refused(write: Callable[[str, str], None], tmp_path: Path) -> None:
    """Such a program could belong to another student's submission."""
    write("other/run", "")
    for program in ("../other/run", "../other/../mine/run", "/proc/2/exe", str(tmp_path / "other" / "run")):
        write("mine/lab.toml", f'[lab1_pbservice]\ncommand = ["{program}"]')
        with pytest.raises(BadUsage, match="is outside of the submission: put it inside"):
            packages(inherited_course(), tmp_path / "mine")


# --- through the command ---------------------------------------------------------------------------------------------


FAILS: Final = """
[lab1_pbservice]
command = ["sh", "-c", "echo I am no server >&2; exit 3"]
"""


@pytest.mark.parametrize(
    "words",
    [
        ["test", "lab1", "--world", "sim"],
        ["test", "--world", "both"],
        ["shrink", "viewservice::test_first_primary", "--seed", "1", "--out", "small.json"],
    ],
    ids=" ".join,
)
@pytest.mark.slow
def test_the_simulation_refuses_commands(write: Callable[[str, str], None], tmp_path: Path, words: list[str]) -> None:
    write("mine/lab.toml", FAILS)
    done = lab(*words, "--submission", "mine", folder=tmp_path, status=2)
    (line,) = done.stderr.splitlines()
    assert line.startswith("lab: the simulation")
    assert "lab1_pbservice in mine is a command" in line
    assert line.endswith("use --world process")


@pytest.mark.slow
def test_the_simulation_also_refuses_commands_under_pytest(write: Callable[[str, str], None], tmp_path: Path) -> None:
    """If pytest did not refuse them, it would test the reference solution instead, which passes."""
    write("mine/lab.toml", FAILS)
    suite = ROOT / "tests/graded/lab1/test_viewservice.py"
    words = [suite, "-k", "first_primary", "--world=sim", "--submission", tmp_path / "mine", "--out", tmp_path / "run"]
    done = python("-m", "pytest", "-q", *words)
    assert done.returncode == 1, done.stdout + done.stderr
    assert "the simulation runs only Python and the Go kit" in done.stdout


@pytest.mark.slow
def test_the_output_of_a_command_that_ends_at_once_is_shown(write: Callable[[str, str], None], tmp_path: Path) -> None:
    write("mine/lab.toml", FAILS)
    words = ["-k", "first_primary", "-n0", "--out", "run"]
    done = lab("test", "viewservice", "--submission", "mine", *words, folder=tmp_path, status=1)
    assert "vs-1 (viewserver) exited unexpectedly: exit status 3" in done.stdout
    assert "I am no server" in done.stdout
    assert "left behind" not in done.stdout


@pytest.mark.slow
def test_common_is_always_the_official_one(write: Callable[[str, str], None], tmp_path: Path) -> None:
    shutil.copytree(ROOT / "lab1_pbservice", tmp_path / "mine" / "lab1_pbservice")
    for name in ("__init__", "protocol", "clerk", "load", "wire"):
        write(f"mine/common/{name}.py", "raise ZeroDivisionError('not the official common')")
    words = ["-k", "single_primary", "-n0", "--world", "both", "--seeds", "2", "--out", "run"]
    lab("test", "pbservice", "--submission", "mine", *words, folder=tmp_path, status=0)


# --- servers that are commands ---------------------------------------------------------------------------------------


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., None]]:
    """A function that starts a server with a command, and then calls another function with its cluster."""
    fork_servers = []

    def start(*words: str, then: Callable[[ProcessCluster], object] = lambda _: None) -> None:
        fork_server = ForkServerClient(
            "some_lab", f"test-{uuid.uuid4().hex}", command=SubmissionCommand(words, tmp_path)
        )
        fork_servers.append(fork_server)

        async def main() -> None:
            async with ProcessCluster("some_lab", fork_server, folder=tmp_path / "run") as cluster:
                await cluster.start("viewserver", "vs")
                outcome = then(cluster)
                if asyncio.iscoroutine(outcome):
                    await outcome

        asyncio.run(main())

    yield start
    for fork_server in fork_servers:
        fork_server.close()


@pytest.mark.slow
def test_a_program_without_permission_to_run_is_reported(start: Callable[..., None], tmp_path: Path) -> None:
    (tmp_path / "server").write_text("it has no right to be run")
    with pytest.raises(ServerStopped, match=r"(?s)exit status 1\n.*cannot run './server' in .*: Permission denied"):
        start("./server")


@pytest.mark.slow
def test_a_program_starts_although_somebody_opens_it_for_writing(start: Callable[..., None], tmp_path: Path) -> None:
    program = tmp_path / "server"
    program.write_text("#!/bin/sh\nexit 7\n")
    program.chmod(0o755)
    threading.Timer(2.0, program.open("a").close).start()
    with pytest.raises(ServerStopped, match="exit status 7"):
        start("./server")


@pytest.fixture
def hurry(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[str, int], None]:
    """A function that lets the cluster's time limits run out as soon as a file of the run has `size` bytes."""

    def hurry(name: str, size: int) -> None:
        file = tmp_path / "run" / name
        clock = Hurried(lambda: file.exists() and file.stat().st_size >= size, process_cluster.LISTEN_TIMEOUT / 5)
        monkeypatch.setattr(process_cluster, "time", clock)

    return hurry


@pytest.mark.slow
def test_there_is_a_time_limit_for_a_program_that_never_listens(
    start: Callable[..., None], hurry: Callable[[str, int], None]
) -> None:
    hurry("logs/vs.log", len("--- 0.000 s: start as viewserver\nI think\n"))
    with pytest.raises(NotInTime, match=r"(?s)waited 10 s for vs to listen.*net/vs/vs: there is none.*I think"):
        start("sh", "-c", "echo I think; exec sleep 60")


@pytest.mark.slow
def test_an_invalid_socket_file_is_shown(start: Callable[..., None], hurry: Callable[[str, int], None]) -> None:
    hurry("net/vs/vs", len("localhost:80\n"))
    with pytest.raises(NotInTime, match=r"to hold 'host port', got 'localhost:80"):
        start("sh", "-c", 'mkdir -p "$2/$1"; echo localhost:80 > "$2/$1/$1"; exec sleep 60')


@pytest.mark.slow
def test_only_the_end_of_an_endless_output_is_shown(
    start: Callable[..., None], hurry: Callable[[str, int], None]
) -> None:
    hurry("logs/vs.log", 2 * cluster_logs.MAX_LINE_LENGTH)
    with pytest.raises(NotInTime, match=r"(?s)waited 10 s for vs to listen.*water") as failure:
        start("sh", "-c", "while :; do printf 'water water water water'; done")
    told = str(failure.value).splitlines()
    assert max(map(len, told)) == len("    ") + cluster_logs.MAX_LINE_LENGTH
    # The message shows the end of one endless line. If the log was shortened meanwhile, the message shows two such
    # lines, with a note between them.
    assert len(told) <= 6, told


@pytest.mark.slow
def test_a_program_is_not_sent_signals_that_ask_for_a_snapshot(start: Callable[..., None]) -> None:
    """SIGUSR1 starts the debugger of Node.js, and most programs die from SIGUSR1 and SIGUSR2."""

    async def look(cluster: ProcessCluster) -> None:
        assert (await cluster.snapshot("vs")).state == "running"
        assert "vs: running" in await hang_report.describe(cluster)
        await cluster.sleep(0.2)
        cluster.check()

    # Like Node.js, this program resets the signal handlers that it inherits.
    script = (
        "import signal, sys, time; from pathlib import Path; _, name, net, _ = sys.argv[1:];"
        "signal.signal(signal.SIGUSR1, signal.SIG_DFL); signal.signal(signal.SIGUSR2, signal.SIG_DFL);"
        "own = Path(net) / name; own.mkdir(parents=True, exist_ok=True); (own / name).write_text('127.0.0.1 9\\n');"
        "time.sleep(60)"
    )
    start(sys.executable, "-c", script, then=look)


@pytest.mark.slow
def test_a_program_in_python_finds_the_official_common(start: Callable[..., None]) -> None:
    async def ask(cluster: ProcessCluster) -> None:
        assert await cluster.call("vs", GetView()) == View(0, "", "")

    start("sh", "-c", f'exec {sys.executable} -m common.main lab1_pbservice "$0" "$1" "$2"', then=ask)


@pytest.mark.slow
def test_a_package_without_init_file_is_refused(write: Callable[[str, str], None], tmp_path: Path) -> None:
    """Without `__init__.py`, Python would import the reference solution, and the submission would get all points."""
    write("mine/lab1_pbservice/roles.py", "raise ZeroDivisionError")
    with pytest.raises(BadUsage, match=r"mine/lab1_pbservice/__init__\.py is missing\. To get this"):
        packages(inherited_course(), tmp_path / "mine")
    lab("test", "viewservice", "--submission", "mine", folder=tmp_path, status=2)
    write("mine/lab1_pbservice/__init__.py", "")
    assert packages(inherited_course(), tmp_path / "mine") == ["lab1_pbservice"]
    write("mine/lab3_shardkv/__init__.py", "")
    write("mine/lab3_shardkv/roles.py", "ROLES = {}")
    write("mine/lab2_kvpaxos/helpers.py", "lab 3 uses this package, which Python would not import")
    with pytest.raises(BadUsage, match=r"mine/lab2_kvpaxos/__init__\.py is missing"):
        packages(inherited_course(), tmp_path / "mine")


# --- a lab that uses another -----------------------------------------------------------------------------------------


def points(folder: Path, *words: object) -> tuple[float, str]:
    """Run `lab test` on the submission `mine`. Return the points and all messages."""
    file = folder / "result.json"
    lab("test", *words, "--submission", "mine", "-n0", "--json", file, folder=folder)
    found = msgspec.json.decode(file.read_bytes(), type=RunResult)
    return found.points, "\n".join(test.message for test in found.tests)


@pytest.mark.parametrize("world", ["process", "sim"])
@pytest.mark.slow
def test_lab_3_uses_the_paxos_of_the_submission_if_there_is_one(tmp_path: Path, world: str) -> None:
    seeds = ["--seeds", "1"] if world == "sim" else []
    words = ["shardmaster", "-k", "test_historical_queries", "--world", world, *seeds]
    full = select_one(inherited_course(), "lab3::test_historical_queries").grade.points
    shutil.copytree(ROOT / "lab3_shardkv", tmp_path / "mine" / "lab3_shardkv")
    assert points(tmp_path, *words) == (full, ""), "it should use the Paxos of the reference solution"

    shutil.copytree(ROOT / "lab2_kvpaxos", tmp_path / "mine" / "lab2_kvpaxos")
    rsm = tmp_path / "mine" / "lab2_kvpaxos" / "paxosrsm" / "rsm.py"
    rsm.write_text(rsm.read_text() + "\n\nraise ZeroDivisionError('this is my own')\n")
    worth, said = points(tmp_path, *words)
    assert worth == 0
    assert "mine/lab2_kvpaxos/paxosrsm/rsm.py" in said
    assert "ZeroDivisionError: this is my own" in said

    shutil.copytree(ROOT / "lab2_kvpaxos", tmp_path / "mine" / "lab2_kvpaxos", dirs_exist_ok=True)
    assert points(tmp_path, *words) == (full, ""), "it should pass with its own correct Paxos"
