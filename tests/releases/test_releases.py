"""Programs written for a release keep working, and its stored data keeps opening.

`record.py` describes the files. The grading folders are tested in `tests/grade/test_regrade.py`.
"""

import subprocess
import sys

import pytest

from tests.commands import lab
from tests.releases.names import accepts, problem
from tests.releases.record import CHECK, HERE, RELEASES, run_on_data, unpack

CONTRADICTED = {
    "common.wire:Methods(requests)": "common.wire:Methods(handlers)",
    "labs.faults:Faults(request_lost=, reply_lost=, duplicate=, reorder=, delay=, silent=)": (
        "labs.faults:Faults(request_lost=, reply_lost=, duplicate=, reorder=, delay=, *, silent=)"
    ),
}
"""Two signatures of d1997bd79 that were released differently in 36feb87c8, and what holds instead."""


@pytest.fixture(params=RELEASES)
def files(request, tmp_path):
    return unpack(request.param, tmp_path)


def output(*words):
    done = lab(*words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("release", RELEASES)
def test_names_and_flags_keep_working(release):
    lines = (HERE / release / "names.txt").read_text().splitlines()
    problems = [found for line in lines if (found := problem(CONTRADICTED.get(line, line)))]
    assert lines
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize(
    "line", ["lab gone", "lab test --gone", "labs.gone:x", "labs.faults:x", "labs.grading:token(x)"]
)
def test_a_broken_promise_is_noticed(line):
    assert problem(line)


@pytest.mark.parametrize(
    ("old", "now", "fits"),
    [
        ("a b", "a b= c=", True),
        ("a * b= c=", "a c= b=", True),
        ("*names", "*servers c=", True),
        ("a b=", "a c= b=", False),
        ("a b=", "a b", False),
        ("a b", "a * b", False),
        ("a", "a * b", False),
        ("a *more", "a", False),
        ("a **more", "a", False),
    ],
)
def test_new_parameters_must_fit_old_calls(old, now, fits):
    assert accepts(now.split(), old.split()) == fits


def test_the_given_files_load(files):
    packages = [file.parent.name for file in files.glob("given/*/roles.py")]
    assert len(packages) >= 4
    program = f"""
import os, sys, common.main
for package in {packages}:
    assert common.main.prepare(package)
    assert sys.modules[package].__file__.startswith(os.getcwd())
"""
    subprocess.run([sys.executable, "-c", program], cwd=files / "given", check=True)


def test_a_test_with_old_names_runs_on_an_old_solution(tmp_path):
    solution = unpack("d1997bd79", tmp_path) / "grading/submissions/solved"
    (tmp_path / "test_viewservice_staff.py").write_text('''
from labs.faults import NONE
from labs.grading import graded
from labs.live.acting import Player, until_view

SUITE = "viewservice"

@graded(part="A", points=1, within=30)
async def test_staff(cluster):
    """The first server becomes the primary."""
    await cluster.start("viewserver", "vs")
    cluster.tap("vs", NONE)
    player = Player(cluster, "pb-1")
    await until_view(cluster, "pb-1", "")
    player.abandon()
''')
    options = ("--world", "sim", "--seed", 1, "--submission", solution, "--out", tmp_path / "out")
    assert "The first server becomes the primary" in output("test", tmp_path / "test_viewservice_staff.py", *options)


def test_a_run_opens(files):
    (trace,) = files.glob("run/*/*/trace.jsonl")
    assert "Ping" in output("trace", trace)
    assert "linearizable" in output("recheck", files / "run")
    output("show", files / "run", "--no-open")
    (page,) = files.glob("run/*.html")
    assert "Single primary" in page.read_text()


def test_a_shrunk_run_replays(files):
    """The reference solution passes every schedule, even if the test has changed since."""
    assert "It passes. When it was saved, it failed" in output("replay", files / "shrunk.json")


@pytest.mark.parametrize("name", ["lab2", "lab3"])
@pytest.mark.parametrize("release", [each for each in RELEASES if each != "d1997bd79"])  # it had no --data
def test_a_data_folder_keeps_its_values(release, name, tmp_path):
    run_on_data(sys.executable, unpack(release, tmp_path) / "data" / name, CHECK)
