"""The shell commands of the guides for staff, as they stand there."""

import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import psutil
import pytest

from tests.commands import ROOT, lab
from tests.grade.classes import QUICK, results, right, until, wrong
from tests.grade.office import GOOD, OUT, write
from tests.update.repositories import sh


def shell_blocks(text):
    return re.findall(r"(?s)```sh\n(.*?)```", text)


@pytest.mark.slow
def test_the_loop_pushes_the_page_of_the_team_and_not_that_of_a_member(office):
    (loop,) = shell_blocks((ROOT / "docs/staff/grading.md").read_text())
    sh(".", "git init -q --bare -b main team.git && git clone -q team.git class/104")
    write(Path("class/104"), GOOD)
    sh("class/104", "git add -A && git commit -qm Work && git push -qu origin HEAD:main")
    Path("list.csv").write_text("id,team\n104,red\n105,red\n106,\n")
    office.confirmed(f"grade class {OUT} --roster list.csv")
    office.lab("regrade out --student 104 --add 2 --reason hospital")
    sh(".", loop.replace("grades/", "out/").replace("../class", "class"))
    page = sh("team.git", "git show main:feedback.html")
    assert ("<b>10</b>" in page, "hospital" in page) == (True, False)


def start(stack, command, home, log):
    """Start a command of the guide, but only on loopback, and on a free port."""
    words = [*shlex.split(command.replace("--port 8786", "--port 0"))[1:], "--host", "127.0.0.1"]
    with log.open("w") as file:
        process = subprocess.Popen(
            [Path(sys.executable).with_name("dask"), *words],
            env=os.environ | {"HOME": str(home)},
            stdout=file,
            stderr=file,
            cwd=home,
            start_new_session=True,
        )
    stack.callback(process.wait)
    stack.callback(os.killpg, process.pid, signal.SIGKILL)
    return psutil.Process(process.pid)


@pytest.mark.needs("openssl")
@pytest.mark.slow
def test_a_dask_cluster_grades_only_for_those_who_have_its_key(tmp_path):
    guide = (ROOT / "docs/staff/autograders.md").read_text().partition("## Several machines")[2]
    scheduler, worker = re.findall(r"`(\.venv/bin/dask .*?)`", guide)
    home, stranger, log = tmp_path / "home", tmp_path / "stranger", tmp_path / "scheduler.txt"
    for folder in (home, stranger):
        folder.mkdir()
        sh(folder, "\n".join([f"set -e; HOME={folder}", *shell_blocks(guide)]))
    assert not (home / ".config/dask/lab.pem").stat().st_mode & 0o077
    right(tmp_path / "class/alice")
    wrong(tmp_path / "class/bob")
    with ExitStack() as stack:
        processes = [start(stack, scheduler, home, log)]
        until(lambda: "Scheduler at" in log.read_text(), "the scheduler to listen")
        address = re.search(r"Scheduler at: +(\S+)", log.read_text())[1]
        processes.append(start(stack, worker.replace("tls://main:8786", address), home, tmp_path / "worker.txt"))
        until(lambda: "Register worker" in log.read_text(), "the worker to be registered")

        words = ("grade", tmp_path / "class", *QUICK, "--out", tmp_path / "out", "--cluster", address)
        assert "no Dask scheduler answers" in lab(*words, HOME=str(stranger), status=2).stderr
        assert "settings for TLS" in lab(*words, HOME=str(tmp_path), status=2).stderr
        lab(*words, HOME=str(home), status=0)
        assert [each["points"] for each in results(tmp_path / "out").values()] == [6, 4]

        # Each port needs the key, or is a status page that the guide keeps on loopback.
        logs = log.read_text() + (tmp_path / "worker.txt").read_text()
        family = [each for process in processes for each in (process, *process.children(recursive=True))]
        ports = {c.laddr.port for each in family for c in each.net_connections() if c.status == psutil.CONN_LISTEN}
        named = re.findall(r"(?:tls://|dashboard at: +(?:https?://)?)127\.0\.0\.1:(\d+)", logs)
        assert ports
        assert ports <= set(map(int, named))
        assert all("--dashboard-address 127.0.0.1:" in command for command in (scheduler, worker))
