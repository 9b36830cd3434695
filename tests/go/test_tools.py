"""The commands of the simulation with submissions in Go, and the complete solution in both worlds."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from common import platforms
from tests import commands
from tests.commands import LAB, LIMIT, ROOT, lab, refused

pytestmark = [pytest.mark.slow, pytest.mark.needs("go")]

RESTLESS, SOLUTION = (Path(__file__).parent / name for name in ("restless", "solution"))
COUNTER = f"{RESTLESS}/races.py::test_counter"
LATE = r"comes \d+\.\d ms late to the Lock at src/viewservice/tricks.go:\d+"


def flat(text):
    """Return the text without the frames and line breaks of a panel."""
    return " ".join(text.split())


@pytest.mark.parametrize("name", ["lab1", "lab2", "lab3"])
def test_the_solution_gets_full_points_in_both_worlds(name, tmp_path, monkeypatch):
    monkeypatch.setattr(commands, "LIMIT", 1200.0)
    for world in ("sim", "process"):
        done = lab("test", name, "--world", world, "--seed", 1, "--submission", SOLUTION, "--out", tmp_path / world)
        failures = "\n".join(line for line in done.stdout.splitlines() if not line.startswith("passed "))
        assert done.returncode == 0, failures + done.stderr
        assert re.search(rf"{name} total +100/100", done.stdout)


def test_the_solution_passes_generated_programs():
    done = lab("test", "-k", "generated", "--world", "sim", "--seeds", 5, "--submission", SOLUTION, status=0)
    assert "6 passed" in done.stdout


def test_a_clerk_of_2015_may_give_up_if_it_cannot_reach_the_view_server(tmp_path):
    """Such a call never fails in that course. So its tests must not let it fail, in either world."""
    mine = shutil.copytree(SOLUTION, tmp_path / "mine")
    client = mine / "pbservice/client.go"
    gives_up = 'if _, err := rpc.Dial("unix", "vs"); err != nil { return "" }; time.Sleep('
    client.write_text(client.read_text().replace("time.Sleep(", gives_up).replace('"time"', '"time"; "net/rpc"'))
    test = "pbservice::test_old_primary_serves_no_gets"
    lab("test", test, "--world", "both", "--seed", 1, "--submission", mine, "--out", tmp_path / "run", status=0)


@pytest.mark.skipif(not platforms.LINUX, reason="only Linux can read the variables")
def test_the_debugger_finds_the_change_of_a_variable():
    typed = 'goto end\nlast pb-2.Primary\nlast values["a"]\nstate pb-1 values\n'
    test = "pbservice::test_old_primary_serves_no_gets"
    done = lab("debug", test, "--submission", SOLUTION, typed=typed, status=0)
    *_, primary, value, state = done.stdout.split(" s> ")
    assert 'pb-2.view.Primary: "pb-1" → "pb-2"' in primary
    assert 'pb-1.store.values["a"]: "1" (new)' in value
    assert 'store.values = {"a": "1"}' in state


def test_a_race_is_found_shrunk_replayed_and_debugged(tmp_path):
    def run(*words, status, typed=""):
        return flat(lab(*words, "--submission", RESTLESS, folder=tmp_path, status=status, typed=typed).stdout)

    found = run("test", COUNTER, "--world", "sim", "--for", "2m", "--out", "run", status=1)
    assert re.search(rf"What happened.* vs {LATE}", found)
    (simplest,) = tmp_path.glob("run/**/simplest/*/trace.jsonl")
    faults = json.loads(simplest.read_text().splitlines()[-1])["body"]["faults"]
    assert any(re.fullmatch(f"vs {LATE}", fault["text"]) and fault.get("is_needed") for fault in faults)
    (trace, *_) = (tmp_path / "run").rglob("trace.jsonl")
    assert json.loads(trace.read_text().partition("\n")[0])["go"].startswith("go1.")

    seed = re.search(r"replay .* --seed (\d+)", found)[1]
    shrunk = run("shrink", COUNTER, "--seed", seed, "--out", "small.json", status=0)
    assert re.search(rf"(after|size) 1 late lock;.*What happened.* vs {LATE}", shrunk)
    assert "This is exactly the run that was saved." in run("replay", "small.json", status=1)

    typed = "next late\nwhere vs\nstate vs\nstate vs counter\nstate vs nothing\ntimers\nstep 3\nback 2\ndiverge\n"
    session = run("debug", "--schedule", "small.json", status=1, typed=typed)
    assert re.search(r"goroutine Ping comes late to a Lock .*server.go:\d+ in Ping: vs.trick\(args.Me\)", session)
    assert session.count("counter = ") == (2 if platforms.LINUX else 0)
    assert session.count("! ") == (1 if platforms.LINUX else 2)
    assert "vs: comes on time to the Lock at" in session

    mine = shutil.copytree(RESTLESS, tmp_path / "mine")
    tricks = mine / "src/viewservice/tricks.go"
    tricks.write_text(tricks.read_text().replace("vs.mu.Unlock()\n\t\tvs.mu.Lock() // count\n", ""))
    corrected = lab("replay", "small.json", "--submission", mine, folder=tmp_path, status=0).stdout
    assert re.search(r"It passes(?s:.*)\nsearch .* --world sim --for 2m --submission mine\n", corrected)

    saved = json.loads((tmp_path / "small.json").read_text())
    (tmp_path / "small.json").write_text(json.dumps(saved | {"go": "go1.7 plan9/386"}))
    for words, status in ((["replay"], 1), (["debug", "--schedule"], 0)):
        assert "saved with go1.7 plan9/386, but you have go1." in run(*words, "small.json", status=status)


def test_a_failure_that_does_not_repeat_gives_the_command_that_finds_a_seed(tmp_path):
    text = (RESTLESS / "races.py").read_text()
    once = f"""    if cluster.world == "process":
        from pathlib import Path
        is_first = not Path({str(tmp_path / "ran")!r}).exists()
        Path({str(tmp_path / "ran")!r}).touch()
        await cluster.start("viewserver", "crashes" if is_first else "vs")
        return await cluster.call(cluster.names[0], Ping("panic" if is_first else "", 0))
"""
    title = '    """No increment is lost."""\n'
    (tmp_path / "test_mine.py").write_text(text.replace(title, title + once))
    done = lab("test", "test_mine.py::test_counter", "--submission", RESTLESS, folder=tmp_path, status=1)
    _, *words = shlex.split(re.search(r"to find a seed that fails: +(.*)", done.stdout)[1])
    assert re.search(r"the counter gave \d, expected 6", lab(*words, folder=tmp_path, status=1).stdout)


@pytest.mark.parametrize(("option", "said"), [("--coverage", "only for Python"), ("--race", "needs real processes")])
def test_what_cannot_work_is_refused_in_one_sentence(option, said):
    assert said in refused("test", "viewservice", "--world", "sim", option, "--submission", RESTLESS)


def test_a_compiler_error_is_shown_once_by_each_command(tmp_path):
    mine = shutil.copytree(RESTLESS, tmp_path / "mine")
    (mine / "src/viewservice/more.go").write_text("package viewservice\n\nfunc more() {\n")
    test = "viewservice::test_first_primary"
    for status, *words in (
        (1, "test", "viewservice", "--world", "sim"),
        (1, "test", "viewservice", "--world", "both"),
        (2, "test", "viewservice", "--world", "sim", "--for", "5s"),
        (2, "shrink", test, "--seed", 1, "--out", "small.json"),
        (2, "debug", test),
    ):
        done = lab(*words, "--submission", "mine", folder=tmp_path, status=status)
        assert (done.stdout + done.stderr).count("mine/src/viewservice/more.go:") == 1, words


@pytest.mark.parametrize("trick", ["compute", "block"])
@pytest.mark.parametrize("end", ["Ctrl-C", "kill the worker", "kill lab"])
def test_no_server_stays_behind(tmp_path, trick, end):
    (tmp_path / "test_mine.py").write_text((RESTLESS / "races.py").read_text().replace('"work"', f'"{trick}"'))
    words = ["test", "test_mine.py::test_work", "--world", "sim", "--seed", "1", "--submission", RESTLESS]
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    with psutil.Popen([*LAB, *words], cwd=tmp_path, env=environment, stdout=subprocess.DEVNULL, process_group=0) as run:
        server = until(lambda: next((each for each in run.children(True) if each.name() == "lab-server"), None))
        if end == "Ctrl-C":
            os.killpg(run.pid, signal.SIGINT)
        else:
            (run if end == "kill lab" else server.parent()).kill()
    until(lambda: not server.is_running() or server.status() == psutil.STATUS_ZOMBIE)


def test_a_seed_runs_again_if_its_server_is_killed_from_outside(tmp_path):
    (tmp_path / "test_mine.py").write_text((RESTLESS / "races.py").read_text().replace('"work"', '"block"'))
    words = ["test", "test_mine.py::test_work", "--world", "sim", "--seed", "1", "--submission", RESTLESS]
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    with psutil.Popen([*LAB, *words], cwd=tmp_path, env=environment, stdout=subprocess.PIPE, text=True) as run:
        until(lambda: next((each for each in run.children(True) if each.name() == "lab-server"), None)).kill()
        shown, _ = run.communicate(timeout=LIMIT)
    assert "system call" in shown
    assert "signal 9" not in shown


def until(condition):
    deadline = time.monotonic() + LIMIT
    while time.monotonic() < deadline:
        with suppress(psutil.NoSuchProcess):
            if found := condition():
                return found
        time.sleep(0.02)
    pytest.fail("it did not happen in time")
