"""A whole `lab test` blames the solution for no mishap. `tests/processes/test_interruptions.py` has single tests."""

import math
import os
import shutil
import signal
import subprocess
import sys

import pytest

from labs.building import build_submission
from labs.course import inherited_course
from labs.course.submission import commands
from labs.runner import disk_check
from labs.runner.options import TestOptions as Options
from labs.runner.seed_search import SeedSearch
from labs.scoring.results import ATTEMPTS_FILE
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_PASSED, FilesRemoved
from tests.building import projects
from tests.commands import LAB, LIMIT, ROOT, lab, python
from tests.grade.classes import right, until
from tests.programs import need
from tests.project.imitation.mac import Mac

WAITING_TEST = '''
from pathlib import Path

from common.protocol import GetView
from labs.testing import Cluster, graded

SUITE = "viewservice"


@graded(part="A", points=1, within=300.0)
async def test_waits(cluster: Cluster) -> None:
    """The first run fails when the file `go on` appears, or at its time limit. Later runs pass."""
    await cluster.start("viewserver", "vs")
    here = Path(__file__).parent
    if not (here / "waiting").exists():
        (here / "waiting").touch()
        await cluster.until((here / "go on").exists, 300.0, "the file")
        raise AssertionError("no answer")
    await cluster.call("vs", GetView())
'''


@pytest.fixture
def start(tmp_path):
    """Start `lab test` in `tmp_path`, and return its process when the test waits."""
    started = []

    def start(*words, **environment):
        (tmp_path / "test_mine.py").write_text(WAITING_TEST)
        process = subprocess.Popen(
            [*LAB, "test", "test_mine.py", "--out", "run", *words],
            cwd=tmp_path,
            env=os.environ | {"PYTHONPATH": str(ROOT)} | environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            process_group=0,
        )
        started.append(process)
        until(lambda: (tmp_path / "waiting").exists() or process.poll() is not None, "the test to wait")
        return process

    yield start
    for process in started:
        process.kill()
        process.communicate()


@pytest.mark.slow
def test_a_test_runs_again_after_a_mac_has_slept(start, tmp_path):
    need("cc")
    mac = Mac(tmp_path / "mac")
    process = start(**mac.environment | {"PYTHONPATH": f"{mac.environment['PYTHONPATH']}:{ROOT}"})
    mac.sleep(600)
    (tmp_path / "go on").touch()  # without uvloop, the time limit does not expire
    shown, _ = process.communicate(timeout=LIMIT)
    assert process.returncode == EXIT_PASSED, shown
    assert "in 1 test, a run was repeated, because the machine went to sleep" in shown


@pytest.mark.slow
def test_a_test_runs_again_after_a_pause(start, tmp_path):
    process = start("-n", "1")
    os.killpg(process.pid, signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)
    os.killpg(process.pid, signal.SIGCONT)
    (tmp_path / "go on").touch()
    shown, _ = process.communicate(timeout=LIMIT)
    assert process.returncode == EXIT_PASSED, shown
    assert "because the command was paused" in shown


@pytest.mark.slow
@pytest.mark.parametrize(("removed", "workers"), [("run", "0"), ("run", "1"), ("mine", "1")])
def test_the_run_stops_with_one_line_if_its_files_are_removed(start, tmp_path, removed, workers):
    process = start("-n", workers, "--submission", right(tmp_path / "mine"))
    shutil.rmtree((tmp_path / removed).rename(tmp_path / "trash"), ignore_errors=True)
    (tmp_path / "go on").touch()
    shown, _ = process.communicate(timeout=LIMIT)
    assert process.returncode == EXIT_INCONCLUSIVE, shown
    (line,) = shown.splitlines()
    assert line.startswith(f"lab: {removed} was removed while the tests ran")


@pytest.mark.slow
def test_a_search_stops_if_the_code_is_removed(tmp_path):
    mine = right(tmp_path / "mine")
    options = Options(course=inherited_course(), targets=(projects.TEST,), world="sim", submission=mine)
    search = SeedSearch(options)
    mine.rename(tmp_path / "trash")
    with pytest.raises(FilesRemoved, match="mine was removed"):
        search.run(math.inf, on_pass=pytest.fail)


def test_the_run_needs_its_python(tmp_path, monkeypatch):
    """`git clean -fdx` removes .venv before it gets to `runs`."""
    (tmp_path / ATTEMPTS_FILE).touch()
    disk_check.check_files(tmp_path)
    monkeypatch.setattr(sys, "executable", str(tmp_path / ".venv/bin/python"))
    with pytest.raises(FilesRemoved, match="python was removed"):
        disk_check.check_files(tmp_path)


@pytest.mark.slow
def test_a_command_whose_packages_are_removed_says_so_in_one_line(tmp_path):
    gone = tmp_path / ".venv/bin/python"
    remove = f"import sys; sys.executable = {str(gone)!r}; sys.modules['click'] = None"
    done = python("-c", f"{remove}; from labs.__main__ import main; main()")
    assert done.returncode == EXIT_INCONCLUSIVE
    assert done.stderr == f"lab: {gone} was removed while the command ran. Try again\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ending", "times", "builds"),
    [("kill -9 $$", 1, 2), ("echo compile: signal: killed; exit 1", 1, 2), ("kill $$", 9, 3), ("exit 1", 9, 1)],
)
def test_a_build_that_is_killed_starts_again(tmp_path, ending, times, builds):
    log = tmp_path / "builds"
    script = f"echo >> {log}; [ $(wc -l < {log}) -gt {times} ] || {{ {ending}; }}; echo mine is wrong; exit 1"
    mine = projects.write(tmp_path / "mine", "sh build.sh", "./server", {"build.sh": script})
    shown = lab("test", projects.TEST, "--submission", mine, "--out", "run", folder=tmp_path, status=1).stdout
    assert len(log.read_text()) == builds
    assert ("mine is wrong" in shown) == (times == 1)


@pytest.mark.slow
def test_a_build_whose_folder_is_removed_has_not_failed(tmp_path):
    mine = projects.write(
        tmp_path / "mine", "sh build.sh", "./server", {"build.sh": f"rm -r {tmp_path}/builds; exit 1"}
    )
    command = commands(inherited_course(), mine)["lab1_pbservice"]
    with pytest.raises(FilesRemoved, match="builds was removed during a build"):
        build_submission(command, tmp_path / "builds")


@pytest.mark.slow
def test_plain_pytest_stops_if_the_code_is_removed(tmp_path):
    mine = right(tmp_path / "mine")
    (mine / "lab1_pbservice/__init__.py").write_text(f"import shutil\nshutil.rmtree({str(mine)!r})\n1 / 0")
    test = "tests/graded/lab1/test_viewservice.py::test_first_primary"
    done = python("-m", "pytest", test, "--submission", mine, "--out", tmp_path / "run")
    assert done.returncode == EXIT_INCONCLUSIVE, done.stdout
    assert "mine was removed while the tests ran" in done.stdout
    assert "FAILED" not in done.stdout


@pytest.mark.slow
@pytest.mark.parametrize(("times", "status"), [(1, 0), (9, 1)])
def test_an_import_that_is_killed_starts_again(tmp_path, times, status):
    log, mine = tmp_path / "imports", right(tmp_path / "mine")
    (mine / "lab1_pbservice/__init__.py").write_text(
        f"import os\nwith open({str(log)!r}, 'a') as log:\n    log.write('x')\n"
        f"if os.path.getsize(log.name) <= {times}:\n    os.kill(os.getpid(), 9)\n"
    )
    lab("test", projects.TEST, "--submission", mine, "--out", "run", folder=tmp_path, status=status)
    assert len(log.read_text()) == min(times + 1, 3)
