"""Test that print, logging, debuggers and coverage work in a student's servers."""

import os
import pty
import re
import select
import shutil
import socket
import subprocess
import sys
import time
from queue import Queue

import pytest

from common.mistakes import LOOK_EVERY, LOOKS
from tests import commands

pytestmark = pytest.mark.slow


TEST = ("test", "counter::test_an_increment_counts", "--seed=1", "--submission=.", "--out=run")
WORLDS = pytest.mark.parametrize("world", ["--world=sim", "--world=process"])
ADDS = "            self.value += 1\n"


def solution(folder, line, end=""):
    """Copy the tutorial's solution, with `line` before each increment. Return the number of this line."""
    shutil.copytree(commands.ROOT / "examples/counter/solution/counter", folder / "counter")
    file = folder / "counter/server.py"
    before, after = file.read_text().split(ADDS)
    file.write_text(f"{before}            {line}\n{ADDS}{after}{end}\n")
    return before.count("\n") + 1


@WORLDS
def test_print_and_logging_are_shown_with_time_and_server(tmp_path, world):
    line = "print('is', self.value); logging.info('adds'); self.host.log('now')"
    solution(tmp_path, line, "import logging; logging.basicConfig(level='INFO')")
    done = commands.lab(*TEST, world, "-s", folder=tmp_path, status=0)
    shown = re.findall(r"^ +\d+\.\d{4}  counter  (.*)$", done.stdout, re.MULTILINE)
    assert shown == [text for value in range(5) for text in (f"is {value}", "INFO:root:adds", "now")]


@WORLDS
@pytest.mark.parametrize("then", ["self.value += 1", "return asyncio.sleep(99)"], ids=["wrong answer", "timeout"])
def test_the_exception_of_a_kept_task_is_shown(tmp_path, world, then):
    end = "import asyncio\ndef start(server): server.task = asyncio.create_task(fail())\nasync def fail(): 1 / 0"
    solution(tmp_path, f"hasattr(self, 'task') or start(self); {then}", end)
    patience = "--patience=0.3" if "sleep" in then else "--patience=1"
    no_trace = ["--no-trace"] if "process" in world else []
    done = commands.lab(*TEST, world, patience, *no_trace, folder=tmp_path)
    assert re.search(r"A task of counter ended.*1 / 0.*ZeroDivisionError", done.stdout, re.DOTALL), done.stdout


@WORLDS
def test_an_exception_that_gather_returns_fails_no_test(tmp_path, world):
    end = "import asyncio\nasync def fail(): raise KeyError('on purpose')"
    solution(tmp_path, "asyncio.gather(fail(), return_exceptions=True)", end)
    assert "KeyError" not in commands.lab(*TEST, world, folder=tmp_path, status=0).stdout


@WORLDS
def test_a_breakpoint_without_a_prompt_names_the_command_with_one(tmp_path, world):
    solution(tmp_path, "breakpoint()")
    done = commands.lab(*TEST, world, folder=tmp_path)
    assert "breakpoint() has no prompt" in done.stdout
    assert re.search(r"replay .* --world sim --seed 1", done.stdout)


def test_a_breakpoint_is_not_taken_for_a_run_that_does_not_repeat(tmp_path):
    solution(tmp_path, "breakpoint()")
    done = commands.lab(*TEST, "--world=sim", "--seeds=20", folder=tmp_path)
    assert "breakpoint() has no prompt" in done.stdout
    assert "different run" not in done.stdout


def test_coverage_names_the_lines_that_were_not_reached(tmp_path):
    tmp_path /= "CS [2026]"
    line = solution(tmp_path, "if self.value < 0:\n                self.value = 0")
    done = commands.lab(*TEST, "--world=sim", "--seeds=4", "-n2", "--coverage", folder=tmp_path)
    assert re.search(rf"counter/server.py .*% +{line + 1}\n", done.stdout), done.stdout + done.stderr
    assert (tmp_path / "run/coverage/index.html").exists()


@pytest.mark.parametrize(
    ("last", "end"), [("c", "1 passed"), ("q", "you ended the test"), ("\x03", "you ended the test")]
)
def test_a_breakpoint_has_a_prompt_in_a_terminal(tmp_path, last, end):
    solution(tmp_path, "if self.value == 2: breakpoint()")
    ours, theirs = pty.openpty()
    terminal = {"stdin": theirs, "stdout": theirs, "env": os.environ | {"TERM": "xterm", "PROMPT_TOOLKIT_NO_CPR": "1"}}
    run = subprocess.Popen([*commands.LAB, *TEST, "--world=sim"], cwd=tmp_path, **terminal)
    os.close(theirs)

    def answer(typed, until=r"\x1b\[\?2004h.*\(Pdb\)"):  # the editor turns on bracketed paste for each new line
        os.write(ours, typed.encode())
        seen = b""
        while not re.search(until.encode(), seen, re.DOTALL):
            assert select.select([ours], [], [], 60)[0], seen
            seen += os.read(ours, 65536)
        return seen.decode(errors="replace")

    try:
        assert "counter at 0." in answer("")
        assert "42\r\n" in answer("p self.value + 0\x1b[D4\n")  # with the left arrow key
        (before,) = re.findall(r"0\.\d+\r\n", answer("p self.host.now()\n"))
        time.sleep((LOOKS + 3) * LOOK_EVERY)  # a blocked server would be stopped by now
        assert "server.py" in answer("n\n")
        assert before in answer("p self.host.now()\n")
        assert end in answer(f"{last}\n", "counter (sub)?total" if last == "c" else "replay  ")
    finally:
        run.kill()
        run.wait()
        os.close(ours)


def test_an_editor_stops_in_a_server(tmp_path):
    """Play the editor's part of the Debug Adapter Protocol, on 127.0.0.1."""

    from debugpy.common.messaging import JsonIOStream, JsonMessageChannel

    line = solution(tmp_path, "pass") + 1
    events = {name: Queue() for name in ("initialized", "debugpyAttach", "stopped", "exited")}

    class Editor:
        def event(self, event):
            events.get(event.event, Queue()).put(event.body)

    def session(stream, request, settings):
        channel = JsonMessageChannel(stream, Editor())
        channel.start()
        channel.request("initialize", {"adapterID": "test", "pathFormat": "path"})
        channel.send_request(request, settings)
        events["initialized"].get(timeout=60)
        stop = {"line": line, "condition": "self.value == 2"}
        source = {"path": str(tmp_path / "counter/server.py")}
        channel.request("setBreakpoints", {"source": source, "breakpoints": [stop]})
        channel.request("configurationDone")
        return channel

    words = [sys.executable, "-m", "debugpy.adapter", "--host", "127.0.0.1"]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as adapter:
        try:
            launch = {"module": "labs", "args": [*TEST, "--world=sim"], "cwd": str(tmp_path)}
            session(JsonIOStream.from_process(adapter), "launch", launch)
            child = dict(events["debugpyAttach"].get(timeout=60))
            with socket.create_connection(("127.0.0.1", child["connect"]["port"])) as connection:
                worker = session(JsonIOStream.from_socket(connection), "attach", child)
                thread = {"threadId": events["stopped"].get(timeout=60)["threadId"]}
                frame = worker.request("stackTrace", thread)["stackFrames"][0]["id"]
                time.sleep((LOOKS + 3) * LOOK_EVERY)  # a blocked server would be stopped by now
                assert worker.request("evaluate", {"expression": "self.value", "frameId": frame})["result"] == "2"
                worker.request("continue", thread)
                assert events["exited"].get(timeout=60)["exitCode"] == 0
        finally:
            adapter.kill()
