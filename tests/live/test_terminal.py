"""Test `lab up` with real processes, with commands from a pipe and from a terminal."""

import json
import os
import pty
import re
import select
import signal
import subprocess
import termios
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final, Self

import pytest

from labs.course import inherited_course
from labs.live.layouts import load_layout
from tests.live.sessions import NOTHING_LEFT, PATIENT, SOON, UP, Told, answers, script, up
from tests.marked import MARK, marked


@pytest.mark.command("up")
def test_a_killed_primary_is_replaced(tmp_path: Path) -> None:
    done = up(
        tmp_path,
        "lab1",
        "stream log by ck-2",
        "wait 0.3",
        "kill pb-1",
        "until view pb-2 pb-3",
        "stop ck-2",
        "check",
        "status",
        "views",
        "log pb-1 1",
    )
    said = answers(done)
    assert done.returncode == 0
    assert said["kill pb-1"] == "pb-1 is dead"
    assert said["stop ck-2"].startswith("ck-2 appended ")
    assert said["check"].startswith("linearizable")
    assert "  pb-1  dead, pbserver" in said["status"].splitlines()
    assert "  pb-2  primary" in said["status"].splitlines()
    assert said["views"].splitlines()[-1].endswith("primary pb-2, backup pb-3")
    assert said["log pb-1 1"].endswith("s: killed")
    history = (tmp_path / "run/pbservice/history.jsonl").read_text().splitlines()
    assert {json.loads(line)["op"] for line in history} == {"append"}


@pytest.mark.slow
def test_replies_can_be_held(tmp_path: Path) -> None:
    lines = "hold-replies pb-1 pb-2", "append a x", "held", "status", "deliver pb-1 pb-2 1", "release pb-1 pb-2"
    said = answers(up(tmp_path, "lab1", *lines, "until answered", "expect a x"))
    assert "no answer yet" in said["append a x"]
    assert said["append a x"].endswith("by ck-2"), "this clerk is idle"
    assert said["held"].startswith("pb-1 → pb-2  1: the reply to Forward: ")
    assert "pb-1 → pb-2: holds" in said["status"]
    assert said["deliver pb-1 pb-2 1"] == "reply 1 is sent"
    assert said["expect a x"].startswith("as expected")


@pytest.mark.slow
def test_held_requests_can_be_delivered_one_by_one(tmp_path: Path) -> None:
    done = up(
        tmp_path,
        "lab1",
        "hold pb-1 pb-2",
        "append a x",
        "wait 0",
        "append a z",
        "held",
        "deliver pb-1 pb-2 1",
        "release pb-1 pb-2",
        "join pb-1 ck-1",
        "until answered",
        "expect a x",
        "tap pb-1 loss=50% delay=0.5 silent",
        "status",
        options=("--script", str(script(tmp_path, "put b 1"))),
    )
    assert done.returncode == 1  # because ck-1 was busy
    said = answers(done)
    assert "no answer yet" in said["append a x"]
    assert said["append a z"].startswith("! ck-1 still waits for Append")
    assert said["deliver pb-1 pb-2 1"] == "request 1 is sent"
    assert said["join pb-1 ck-1"].startswith("! there is no link from pb-1 to ck-1")
    assert said["expect a x"].startswith("as expected")
    kept = (tmp_path / "run/pbservice/session.lab").read_text()
    began = {line: float(at) for at, line in re.findall(r"^# ([\d.]+) s\n(.+)$", kept, re.MULTILINE)}
    assert began["wait 0"] - began["append a x"] > 2.9, "it must wait for the time given by --patience"


@pytest.mark.slow
def test_a_minority_gets_no_answer_and_status_shows_the_cut_links(tmp_path: Path) -> None:
    done = up(
        tmp_path,
        "lab2",
        "put a 1 by ck-2",
        "partition kv-0 ck-1 | kv-1 kv-2 ck-2",
        "put a 2",
        "get a by ck-2",
        "cut ck-2 kv-1",
        "status",
        "heal",
        "until answered",
        "expect a 2 by ck-2",
        "instances",
        "memory",
    )
    said = answers(done)
    assert done.returncode == 0, done.stdout
    assert "no answer yet" in said["put a 2"]
    assert said["get a by ck-2"].startswith('"1"')
    assert "  kv-1 → kv-0: cut" in said["status"].splitlines()
    assert said["instances"].startswith("kv-0: instances to ")
    assert "MiB" in said["memory"]


@pytest.mark.slow
def test_shards_move_to_a_new_group(tmp_path: Path) -> None:
    done = up(tmp_path, "lab3", "put a 1", "join 101", "until settled", "shards", "move 0 101", "configurations")
    said = answers(done)
    assert done.returncode == 0, done.stdout
    assert said["join 101"] == "configuration 2: group 100 has 0-4; group 101 has 5-9"
    assert said["shards"].splitlines()[8].split() == ["7", "101", "gone/0", "serving/1"]
    assert said["configurations"].splitlines()[-1].startswith("configuration 3: group 101 has 0, 5-9")


@pytest.mark.slow
def test_the_end_of_a_server_is_reported_and_it_can_be_restarted(tmp_path: Path) -> None:
    package = tmp_path / "mine/lab1_pbservice"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "roles.py").write_text(
        "from common.protocol import GetView, Ping, View\n"
        "async def viewserver(host):\n"
        "    def ping(request):\n"
        "        raise RuntimeError('a mistake \\x1b[31m in red')\n"
        "    await host.serve({GetView: lambda _: View(0, '', ''), Ping: ping})\n"
        "ROLES = {'viewserver': viewserver}\n"
    )
    lines = ("alive a", Told("vs (viewserver) exited unexpectedly"), "status", "silence a", "restart vs", "ping a")
    done = up(tmp_path, "viewservice", *lines, options=("--submission", "mine"))
    said = answers(done)
    assert "vs (viewserver) exited unexpectedly" in done.stdout
    assert "a mistake \\x1b[31m in red" in done.stdout
    assert "  vs  dead" in said["status"]
    assert said["restart vs"] == "vs is running again, without its data"
    # The failed Ping and the task that watches the servers both notice this, but only the faster one reports it.
    assert said["ping a"].count("vs (viewserver) exited unexpectedly") == 1
    assert said["ping a"].startswith("! ") or "\n! no reply to Ping" in said["ping a"]
    assert done.returncode == 1


@pytest.mark.parametrize(
    ("lab", "name"),
    [("lab1", "failover"), ("lab1", "late-message"), ("lab2", "minority"), ("lab3", "stopped-handover")],
)
@pytest.mark.slow
def test_the_experiments_of_the_guide_succeed(tmp_path: Path, lab: str, name: str) -> None:
    (experiment,) = (each for each in load_layout(inherited_course(), lab).experiments if each.name == name)
    done = up(tmp_path, lab, *(step.line for step in experiment.steps), "check")
    assert done.returncode == 0, done.stdout
    assert answers(done)["check"].startswith("linearizable")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["lab9"], "there is no lab or suite named 'lab9'. Choose one of lab1, lab2, lab3, durability, "),
        (["durability"], "`lab up` cannot start 'durability'. Choose one of lab1, lab2, lab3"),
        (["lab1", "--groups", "2"], "--groups does not work with pbservice"),
        (["viewservice", "--servers", "2"], "--servers does not work with viewservice"),
    ],
)
@pytest.mark.slow
def test_bad_usage_is_one_line(words: list[str], said: str) -> None:
    done = subprocess.run([*UP, *words], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith(f"lab: {said}")
    assert done.stderr.count("\n") == 1


# --- at a terminal ---------------------------------------------------------------------------------------------------


_ESCAPES: Final = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")


class Terminal:
    """`lab up pbservice` in a pseudo terminal."""

    def __init__(self, folder: Path) -> None:
        self.run = folder / "run"
        self.mark = f"mark-{os.getpid()}-{time.monotonic_ns()}"
        self._bytes = b""
        self.master, theirs = pty.openpty()
        termios.tcsetwinsize(theirs, (30, 120))
        self.process = subprocess.Popen(
            [*UP, "pbservice", "--out", str(self.run), *PATIENT],
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
            env=os.environ | {MARK: self.mark, "TERM": "xterm", "PROMPT_TOOLKIT_NO_CPR": "1"},
            preexec_fn=lambda: os.login_tty(theirs),
        )
        os.close(theirs)

    def __enter__(self) -> Self:
        try:
            self.until(">")
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Kill the session."""
        self.process.kill()
        self.process.wait()
        if self.master >= 0:
            os.close(self.master)

    def type(self, text: str) -> None:
        """Type this text."""
        os.write(self.master, text.encode())

    @property
    def seen(self) -> str:
        """Everything that was written to the screen so far."""
        return _ESCAPES.sub("", self._bytes.decode(errors="replace"))

    def until(self, text: str) -> None:
        """Wait until this text is on the screen."""
        self.wait_for(lambda: text in self.seen, text)

    def until_typed(self, text: str) -> None:
        """Wait until this text is in the line that is being typed.

        The program only writes the characters that have changed, possibly in several parts. So press Ctrl-L again and
        again, to redraw the whole screen.
        """

        def is_there() -> bool:
            self.type("\x0c")  # Ctrl-L
            return text in self.seen

        self.wait_for(is_there, text)

    def until_command_runs(self) -> None:
        """Wait until a command is running. Before that, the prompt itself handles the keys, not the terminal."""
        self.wait_for(lambda: bool(termios.tcgetattr(self.master)[3] & termios.ICANON), "a command to be run")

    def wait_for(self, condition: Callable[[], bool], what: str) -> None:
        """Read the output until the condition is true."""
        deadline = time.monotonic() + SOON
        while not condition():
            assert time.monotonic() < deadline, f"expected {what!r}, got {self.seen[-500:]!r}"
            if self.master >= 0 and select.select([self.master], [], [], 0.05)[0]:
                try:
                    self._bytes += os.read(self.master, 65536)
                except OSError:  # the other side is closed
                    time.sleep(0.05)

    def ends(self) -> None:
        """Wait until the session and all its processes have ended."""
        self.wait_for(lambda: self.process.poll() is not None and not marked(self.mark), "all to be gone")
        assert not list(self.run.rglob("net/*/*"))


@pytest.mark.slow
def test_the_prompt_completes_commands_and_keys(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.until("primary pb-1")
        terminal.type("put key 1\r")
        terminal.until("done  (")
        terminal.type("kill pb-\t1\r")
        terminal.until("pb-1 is dead")
        terminal.type("get k\t")
        terminal.until_typed("get key")
        terminal.type("\r")
        terminal.until('"1"')
        terminal.type("\x04")  # Ctrl-D
        terminal.until(NOTHING_LEFT)
        terminal.ends()
        assert terminal.process.returncode == 0


@pytest.mark.slow
def test_quit_in_a_script_ends_the_session_at_a_terminal(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.type("nonsense\r")
        terminal.until("There is no command")
        terminal.type(f"run {script(tmp_path, 'quit')}\r")
        terminal.until(NOTHING_LEFT)
        terminal.ends()
        assert terminal.process.returncode == 0, "at a terminal, a failed command does not change the status"


@pytest.mark.slow
def test_keys_typed_while_a_command_runs_are_kept_for_the_next_prompt(tmp_path: Path) -> None:
    with Terminal(tmp_path) as terminal:
        terminal.type("wait 1\r")
        terminal.until_command_runs()
        terminal.type("put key 1\r")
        terminal.type("\x04")
        terminal.until("done  (")
        terminal.until(NOTHING_LEFT)
        terminal.ends()
        assert terminal.process.returncode == 0


@pytest.mark.parametrize("how", ["ctrl-c", "ctrl-c at work", "sigterm", "closed"])
@pytest.mark.slow
def test_nothing_is_left_however_the_session_ends(tmp_path: Path, how: str) -> None:
    with Terminal(tmp_path) as terminal:
        if how == "ctrl-c at work":
            terminal.type("wait 500\r")
            terminal.until_command_runs()
        if how.startswith("ctrl-c"):
            terminal.type("\x03")
        elif how == "sigterm":
            terminal.process.send_signal(signal.SIGTERM)
        else:
            os.close(terminal.master)
            terminal.master = -1
        if how != "closed":
            terminal.until(NOTHING_LEFT)
        terminal.ends()
        assert (tmp_path / "run/pbservice/session.lab").exists()
