"""Test `python -m common.main`, which runs one server: its error messages, and its end after an exception."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.common.real_server import ROOT, command

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ([], "usage: python -m common.main PACKAGE ROLE NAME NET [key=json …]"),
        (["lab1_pbservice", "viewserver", "vs"], "usage: python -m common.main"),
        (["no_such_lab", "viewserver", "vs", "NET"], "'no_such_lab' is not a lab: it has no roles.py"),
        (["common", "viewserver", "vs", "NET"], "'common' is not a lab: it has no roles.py"),
        (
            ["lab1_pbservice", "king", "vs", "NET"],
            "lab1_pbservice.roles has no 'king' in ROLES, only clerk, load, pbserver, viewserver",
        ),
        (["lab1_pbservice", "viewserver", "../vs", "NET"], "invalid name '../vs': use up to 100 letters"),
        (["lab1_pbservice", "pbserver", "pb-1", "NET"], "missing a required argument: 'viewserver'"),
        (["lab1_pbservice", "pbserver", "pb-1", "NET", "viewserver=vs"], "text needs quotes"),
        (["lab1_pbservice", "pbserver", "pb-1", "NET", "viewserver"], "Write key=json"),
        (["lab1_pbservice", "viewserver", "vs", "NET", "x=1"], "got an unexpected keyword argument 'x'"),
    ],
)
def test_bad_usage_is_one_clear_line(tmp_path: Path, words: list[str], said: str) -> None:
    words = [str(tmp_path) if word == "NET" else word for word in words]
    done = subprocess.run(command(*words), cwd=ROOT, capture_output=True, text=True, timeout=60)
    assert done.returncode == 1
    assert said in done.stderr
    assert len(done.stderr.splitlines()) == 1, done.stderr


@pytest.mark.usefixtures("loop_name")
def test_an_exception_in_a_callback_stops_the_server(tmp_path: Path) -> None:
    lab = tmp_path / "broken_lab"
    lab.mkdir()
    (lab / "roles.py").write_text(
        """import asyncio

async def server(host):
    asyncio.get_running_loop().call_soon(lambda: 1 / 0)

ROLES = {"server": server}
"""
    )
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    done = subprocess.run(
        command("broken_lab", "server", "s", str(tmp_path / "links")),
        cwd=ROOT, env=environment, capture_output=True, text=True, timeout=60,
    )  # fmt: skip
    assert done.returncode == 1
    assert "ZeroDivisionError" in done.stderr
