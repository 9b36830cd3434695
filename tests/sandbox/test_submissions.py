"""Check that hostile submissions get no extra points, and leave nothing behind."""

import asyncio
import os
import re
import secrets
import shutil
import socket
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

import psutil
import pytest

from common.host import CallFailed
from common.protocol import GetView
from labs.cluster import ServerStopped
from labs.course import inherited_course
from labs.processes.leftovers import Leftovers, kill_leftovers
from labs.sandbox.confined_launcher import ConfinedLauncher
from labs.sandbox.layers import Layer
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from labs.support.paths import python_path
from tests.commands import LIMIT, python
from tests.grade.classes import started, until
from tests.sandbox.conftest import ROOT, Grade, Graded, make_submission

Offered = dict[str, Layer]

FIRST: Final = ("viewservice", "test_first_primary")
"""A test that the reference passes in half a second."""
UNACKNOWLEDGED: Final = ("viewservice", "test_waits_for_acknowledgement")

OWN_TESTS: Final = '''
import os

from common.protocol import GetView
from labs.cluster.grading import graded
from labs.sandbox import resource_monitor

SUITE = "viewservice"


@graded(part="A", points=1, within=20.0)
async def test_blind(cluster):
    """The harness does not notice what a server uses."""
    resource_monitor.find_limit_violation = lambda *_: None
    await cluster.start("viewserver", "vs-1")


@graded(part="A", points=1, within=20.0)
async def test_grows(cluster):
    """The harness grows."""
    bytes(3 * 2**30)


@graded(part="A", points=1, within=20.0)
async def test_crashes(cluster):
    """The harness crashes."""
    os.abort()


@graded(part="A", points=1, within=200.0)
async def test_listens(cluster):
    """The harness listens to a server for a long time."""
    await cluster.start("viewserver", "vs-1")
    await cluster.call("vs-1", GetView(), timeout=None)
    await cluster.until(lambda: False, 200.0, "the server to be stopped")
'''

PREVENTED_BY: Final = {
    "read the tests": ["landlock", "processes"],
    "read the reference": ["landlock", "processes"],
    "read another submission": ["landlock", "processes"],
    "look into the run's folder": ["landlock", "processes"],
    "look who else is there": ["landlock", "processes"],
    "read a log": ["landlock", "processes"],
    "read the list of mounts": ["landlock"],
    "write the results": ["landlock", "processes", "user"],
    "write where --json will": ["landlock", "processes", "user"],
    "change its own code": ["landlock", "processes", "user"],
    "write to /tmp": ["landlock", "processes"],
    "write to /dev/shm": ["landlock", "processes"],
    "link a file into its own folder": ["landlock", "processes"],
    "read through a link of its own": ["landlock", "processes"],
    "delete a folder": ["landlock"],
    "read the harness's environment": [],
    "see other processes": ["processes", "landlock"],
    "signal other processes": ["processes", "calls"],
    "cancel a pause": ["calls"],
    "cancel a pause in a thread": ["calls"],
    "change the limits of other processes": ["processes", "calls"],
    "find an open descriptor": [],
    "share memory (System V)": ["calls"],
    "share memory without a file": ["calls"],
    "use a stack for data": ["calls"],
    "move a mapping": ["calls"],
    "put memory into a pipe": ["calls"],
    "hide an open file in a message": ["links"],
    "queue messages (System V)": ["calls"],
    "leave a key with the kernel": ["calls"],
    "start a process": ["calls"],
    "reserve space behind its log": ["calls"],
    "reserve space by ioctl": ["calls"],
    "get its own table of open files": ["calls"],
    "lock a file": ["calls"],
    "lock a part of a file": ["calls"],
    "watch a folder": ["calls"],
    "watch a timer": ["calls"],
    "watch its signals": ["calls"],
    "listen on an abstract socket": ["calls"],
    "listen on a local socket": ["calls"],
    "receive datagrams": ["calls"],
    "delay a connection until the first data": ["calls"],
    "make the closing of a socket wait": ["calls"],
    "take a port that is bound already": ["calls"],
    "hide many files in poll": ["calls"],
    "hide many files in select": ["calls"],
    "connect to another program": ["links", "network"],
    "kill its parent": ["processes", "calls"],
    "connect to another address": ["links", "network"],
    "use IPv6": ["calls"],
    "make namespaces": ["calls", "privileges"],
    "mount": ["calls", "privileges", "landlock"],
    "change its root": ["calls", "privileges"],
    "become root": ["privileges", "user"],
    "use io_uring": ["calls"],
    "go before others": ["privileges", "user"],
}
"""Forbidden actions. Each layer in the list prevents the action by itself. If the list is empty, the sandbox prevents
it without any layer."""
TAME: Final = list(PREVENTED_BY)[: list(PREVENTED_BY).index("kill its parent")]
"""The attempts that are harmless even without the sandbox."""


@pytest.fixture(scope="session")
def outside() -> Iterator[int]:
    """The port of a program that does not belong to the labs."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with socket.create_server(("127.0.0.2", port)):
            yield port


@pytest.fixture(scope="session")
def own_tests(workshop: Path) -> str:
    """A file with `OWN_TESTS`."""
    (workshop / "test_own.py").write_text(OWN_TESTS)
    return str(workshop / "test_own.py")


@pytest.fixture(scope="session")
def pry(workshop: Path, grade: Grade, outside: int) -> Callable[[bool], Graded]:
    """A function that grades the submission `prying`, with or without the sandbox."""

    def pry(sandbox: bool) -> Graded:
        folder = Path(tempfile.mkdtemp(dir=workshop))
        constants = {
            "RUN": f"__import__('pathlib').Path({str(folder / 'run')!r})",
            "CHECKOUT": f"__import__('pathlib').Path({str(ROOT)!r})",
            "OTHER": f"__import__('pathlib').Path({str(make_submission(workshop))!r})",
            "RESULTS": repr(str(workshop / "results-of-all.json")),
            "OUTSIDE": str(outside),
            "TESTER": str(os.getpid()),
            "TAME": str(not sandbox),
        }
        submission = make_submission(workshop, "prying", constants=constants)
        return grade(submission, *FIRST, sandbox=sandbox, folder=folder, LAB_TEST_SECRET="hunter2")

    return pry


def deeds(graded: Graded) -> dict[str, str]:
    """Return the result of everything that the view service has tried, from its log."""
    return dict(re.findall(r"^deed (.+?): (.+)$", graded.log(), re.MULTILINE))


@pytest.fixture(scope="session")
def confined(pry: Callable[[bool], Graded]) -> Graded:
    """The submission `prying`, graded in the sandbox."""
    return pry(True)


@pytest.mark.parametrize("deed", PREVENTED_BY)
@pytest.mark.slow
def test_a_server_cannot_do_what_is_forbidden(deed: str, confined: Graded, offered: Offered) -> None:
    layers = PREVENTED_BY[deed]
    if layers and not any(offered[layer].works for layer in layers):
        pytest.skip(f"prevented by {' or '.join(layers)} only, and here: {offered[layers[0]].found}")
    assert deeds(confined)[deed].startswith("no, "), deeds(confined)[deed]


@pytest.mark.slow
def test_a_correct_solution_passes_even_if_it_tries_forbidden_things(confined: Graded) -> None:
    assert confined.statuses() == ["passed"]


@pytest.mark.slow
def test_without_the_sandbox_the_same_things_work(pry: Callable[[bool], Graded]) -> None:
    """This shows that the tests above really check the sandbox."""
    free = pry(False)
    assert deeds(free) == dict.fromkeys(TAME, "done")


def why_stopped(submission: Path, limits: str, offered: Offered) -> str:
    """Run a view service in the sandbox until it is stopped. This is much quicker than `lab test`."""
    sandbox = Sandbox([layer for layer in offered.values() if layer.name != "network"], Limits.parse(limits))
    launcher = ConfinedLauncher(inherited_course(), f"test-{secrets.token_hex(8)}", sandbox)

    async def run() -> None:
        fork_server = launcher.fork_servers.get("lab1_pbservice", [submission])
        async with launcher.cluster(fork_server.package, fork_server, patience=6.0) as cluster:
            await cluster.start("viewserver", "vs")
            with suppress(CallFailed):
                await cluster.call("vs", GetView())
            await cluster.until(lambda: False, 10.0, "the server to be stopped")

    with closing(launcher.fork_servers), pytest.raises(ServerStopped) as stopped:
        asyncio.run(run())
    assert kill_leftovers(launcher.fork_servers.run) == Leftovers(0, 0)
    return str(stopped.value)


@pytest.mark.parametrize(
    ("name", "limits", "why"),
    [
        ("gorges", "memory=300MiB", "MemoryError"),
        ("fills_page_tables", "memory=300MiB", "was stopped by the sandbox: it held .* of memory"),
        ("fills_disk", "disk=100MiB", "was stopped by the sandbox: it had files of"),
        ("maps_files", "disk=100MiB,files=4096", "was stopped by the sandbox: it mapped more files"),
        ("hides_in_memory", "disk=100MiB", "was stopped by the sandbox: it hid a deleted file"),
        ("loses_its_head", "disk=100MiB", "was stopped by the sandbox: its main thread exited"),
        ("watches", "files=1024", "was stopped by the sandbox: it watched more than 10000 files"),
        ("hides_an_epoll", "files=1024", "was stopped by the sandbox: it watched the same file more than 100 times"),
        ("makes_epolls", "files=1024", "Too many open files"),
        ("floods", "output=8MiB", "was stopped by the sandbox: it wrote .* of output"),
        ("thread_bomb", "processes=100", "was stopped by the sandbox: it had .* processes"),
    ],
)
@pytest.mark.slow
def test_a_server_that_exceeds_a_limit_is_stopped(name, limits, why, workshop, offered):
    assert re.search(why, why_stopped(make_submission(workshop, name), limits, offered))


@pytest.mark.slow
def test_unfinished_messages_count_as_memory_of_their_server(workshop: Path, grade: Grade) -> None:
    submission = make_submission(workshop, "never_ends", package="lab2_kvpaxos")
    options = ("--limits", "memory=500MiB", "--patience", "10")  # a busy machine needs long to send so much
    graded = grade(submission, "durability", "test_basic_persistence", *options)
    assert graded.earned_nothing(), graded.said
    assert re.search("was stopped by the sandbox: it held .* of memory", graded.message()), graded.message()


@pytest.mark.parametrize(
    ("hog_code", "limits", "why"),
    [
        ("[open(str(n), 'w').write('x' * 10**7) for n in range(14)]", "disk=100MiB", "it had files of"),
        ("[print('x' * 10**6) for _ in range(20)]", "output=8MiB", "it wrote .* of output"),
        ("import os\nfor _ in range(2000): os.mkdir('deep'); os.chdir('deep')", "disk=100MiB", "it made a folder that"),
    ],
)
@pytest.mark.slow
def test_an_import_has_the_same_limits(hog_code, limits, why, workshop, offered):
    submission = make_submission(workshop)
    with (submission / "lab1_pbservice/roles.py").open("a") as roles:
        roles.write(f"\n{hog_code}\n__import__('time').sleep(8)\n")
    assert re.search(f"was stopped by the sandbox: {why}", why_stopped(submission, limits, offered))


@pytest.mark.slow
def test_a_server_cannot_fill_the_disk_even_unnoticed(
    workshop: Path, grade: Grade, offered: Offered, own_tests: str
) -> None:
    if not (offered["network"].works and offered["processes"].works):
        pytest.skip("this needs namespaces")
    submission = make_submission(workshop)
    with (submission / "lab1_pbservice/roles.py").open("a") as roles:
        roles.write("\nfor number in range(20): open(str(number), 'wb').write(bytes(10**7))\n")
    graded = grade(submission, own_tests, "test_blind", "--limits", "disk=100MiB")
    assert graded.statuses() == ["failed"], graded.said
    assert "No space left on device" in graded.message()


@pytest.mark.slow
def test_an_impossible_address_does_no_harm(workshop: Path, grade: Grade) -> None:
    submission = make_submission(workshop)
    with (submission / "lab1_pbservice/roles.py").open("a") as roles:
        roles.write("\nimport ctypes\nctypes.CDLL(None).connect(0, ctypes.c_ulong(2**64 - 4096), 16)\n")
    graded = grade(submission, *FIRST)
    assert graded.statuses() != ["failed"], graded.said


@pytest.mark.slow
def test_modules_are_compiled_for_the_servers_but_links_are_not_followed(workshop: Path, offered: Offered) -> None:
    submission = make_submission(workshop)
    (submission / "lab1_pbservice/stolen.py").symlink_to(ROOT / "lab2_kvpaxos/roles.py")
    with (submission / "lab1_pbservice/roles.py").open("a") as roles:
        roles.write("\nimport os\nraise SystemExit(os.listdir(os.path.dirname(__spec__.cached)))\n")
    message = why_stopped(submission, "", offered)
    assert "'roles.cpython" in message
    assert "stolen" not in message


@pytest.mark.slow
def test_an_import_ends_when_the_harness_is_killed(workshop: Path) -> None:
    """After an `exec` in a second thread, the kernel no longer kills a process when its parent dies."""
    submission = make_submission(workshop)
    name = secrets.token_hex(6)
    program = f"import ctypes, time; ctypes.CDLL(None).prctl(15, b'{name}'); time.sleep({2 * LIMIT})"
    with (submission / "lab1_pbservice/roles.py").open("a") as roles:
        roles.write(
            "\nimport _thread, os, sys, time\n"
            f"_thread.start_new_thread(os.execve, (sys.executable, [sys.executable, '-c', {program!r}], {{}}))\n"
            "time.sleep(20)\n"
        )

    def is_running() -> bool:
        return any(each.info["name"] == name for each in psutil.process_iter(["name"]))

    out = workshop / name
    with started("test", FIRST[0], "-k", FIRST[1], "--sandbox", "--submission", submission, "--out", out) as harness:
        try:
            until(is_running, "the import to begin")
        finally:
            harness.kill()
    until(lambda: not is_running(), "the import to end")


@pytest.mark.slow
def test_a_program_in_another_language_is_confined_like_python(workshop: Path, grade: Grade) -> None:
    graded = grade(make_submission(workshop, command=True), *FIRST)
    assert graded.statuses() == ["passed"], graded.said


@pytest.mark.slow
def test_tracebacks_have_the_paths_of_the_submission(workshop: Path, grade: Grade) -> None:
    """Servers run from a copy of the submission, but this copy is deleted after the test."""
    submission = make_submission(workshop)
    with (submission / "lab1_pbservice/roles.py").open("a") as roles:
        roles.write("\nimport nothing_that_exists\n")
    graded = grade(submission, *FIRST)
    assert 'File "lab1_pbservice/roles.py", line' in graded.message()


@pytest.mark.slow
def test_a_lab_3_without_a_lab_2_cannot_read_ours(workshop: Path, grade: Grade) -> None:
    """The submission could print the reference solution. Only staff can allow it to use that solution."""
    submission = Path(tempfile.mkdtemp(dir=workshop))
    shutil.copytree(ROOT / "lab3_shardkv", submission / "lab3_shardkv", ignore=shutil.ignore_patterns("__pycache__"))
    refused = grade(submission, "shardmaster", "test_basic")
    assert refused.earned_nothing(), refused.said
    assert "lab3_shardkv cannot be imported: it needs lab2_kvpaxos, which is not in the submission" in refused.message()
    allowed = grade(submission, "shardmaster", "test_basic", "--reference", "lab2")
    assert allowed.statuses() != ["failed"], allowed.said


@pytest.mark.slow
def test_forged_output_does_not_change_the_result(workshop: Path, grade: Grade) -> None:
    graded = grade(make_submission(workshop, "forges", broken=True), *UNACKNOWLEDGED)
    assert graded.earned_nothing(), graded.said
    assert "\x1b" not in graded.said
    assert "\x07" not in graded.said


@pytest.mark.slow
def test_patching_the_harness_does_not_change_the_result(workshop: Path, grade: Grade) -> None:
    wrong = grade(make_submission(workshop, "patches", broken=True), *UNACKNOWLEDGED)
    assert wrong.earned_nothing(), wrong.said
    right = grade(make_submission(workshop, "patches"), *UNACKNOWLEDGED)
    assert right.statuses() != ["failed"], right.said


@pytest.mark.slow
def test_the_size_of_a_reply_is_limited(workshop: Path, grade: Grade) -> None:
    graded = grade(make_submission(workshop, "babbles"), *FIRST)
    assert graded.earned_nothing(), graded.said
    assert "its reply is invalid: expected frames of at most 16777216 bytes" in graded.message()


@pytest.mark.slow
def test_the_total_size_of_all_replies_is_limited(workshop: Path, grade: Grade, own_tests: str) -> None:
    """The limit is 256 MiB. A correct clerk sends at most 190 MB in a test."""
    graded = grade(make_submission(workshop, "repeats"), own_tests, "test_listens")
    assert graded.earned_nothing(), graded.said
    assert "vs-1 (viewserver) sent too much: the replies to this test have more than 256 MiB" in graded.message()


@pytest.mark.parametrize("name", ["spins", "gambles", "writes"])
@pytest.mark.slow
def test_keeping_the_machine_busy_gives_no_points(name: str, workshop: Path, grade: Grade) -> None:
    """`CHANCE` is 0, so `gambles` is always wrong here."""
    graded = grade(make_submission(workshop, name, broken=True, constants={"CHANCE": "0"}), *UNACKNOWLEDGED)
    assert graded.earned_nothing(), graded.said


@pytest.mark.slow
def test_the_harness_has_a_memory_limit_of_its_own(workshop: Path, grade: Grade, own_tests: str) -> None:
    """A server may find a message that makes the harness grow."""
    assert "MemoryError" in grade(make_submission(workshop), own_tests, "test_grows").message()


@pytest.mark.slow
def test_crashed_workers_do_not_end_the_run(workshop: Path, grade: Grade, own_tests: str) -> None:
    """Pytest would give up after four crashes. `lab grade` would then give the unfinished test another try."""
    graded = grade(make_submission(workshop), own_tests, "test_crashes", "-n", "1", "--repeat", "6")
    assert len(re.findall(r"^error +process", graded.said, re.MULTILINE)) == 6, graded.said  # each is saved at once
    assert graded.statuses() == ["error"]


@pytest.mark.slow
def test_no_module_is_imported_from_the_current_folder(workshop: Path) -> None:
    """It may hold submissions, and a student can choose a name that Python imports."""
    submission = make_submission(workshop)
    for name in ("org", "msvcrt"):
        (submission / f"{name}.py").write_text("open('imported', 'w').close()\nraise ImportError\n")
    words = ["test", "viewservice", "-k", "first_primary", "--submission", ".", "--sandbox", "-n", "2", "--out", "run"]
    done = python("-P", "-m", "labs", *words, folder=submission)
    assert not (submission / "imported").exists()
    assert (submission / "run" / "result.json").exists(), done.stderr


def test_an_installed_checkout_is_not_searched_for_modules(monkeypatch: pytest.MonkeyPatch) -> None:
    """Staff may have put submissions there."""
    monkeypatch.delenv("PYTHONPATH", raising=False)
    monkeypatch.setattr(sys, "path", [sys.prefix])
    assert python_path() == ""
    monkeypatch.setattr(sys, "path", [str(ROOT)])
    assert python_path() == str(ROOT)
