"""Check that plain pytest runs graded tests wherever they are, and is unchanged in other projects."""

import subprocess
import sys

import pytest

from tests.commands import LIMIT

pytestmark = pytest.mark.slow


GRADED = '''
from labs.cluster.grading import graded

SUITE = "viewservice"

@graded(part="A", points=1, within=10)
async def test_ours(cluster):
    """A test of the staff."""
    assert type(cluster).__module__.startswith("labs.simulation")
'''
UNRELATED = """
import common, labs

def test_theirs(request):
    assert common.THEIRS and labs.THEIRS
    assert request.config.getoption("seed") == "x"
"""
IN_A_THREAD = "import pytest, threading; thread = threading.Thread(target=pytest.main); thread.start(); thread.join()"


def check_one_passes(folder, files, *words):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    done = subprocess.run([sys.executable, *words], cwd=folder, capture_output=True, text=True, timeout=LIMIT)
    assert "1 passed" in done.stdout, done.stdout + done.stderr


def test_another_project_keeps_its_modules_and_options(tmp_path):
    files = {
        "common.py": "THEIRS = True",
        "labs.py": "THEIRS = True",
        "conftest.py": "def pytest_addoption(parser): parser.addoption('--seed')",
        "test_theirs.py": UNRELATED,
        "env/pyvenv.cfg": "",
        "env/bin/activate": "",
        **{f"{folder}/test_ours.py": GRADED for folder in ("env", ".hidden", "course")},
    }
    check_one_passes(tmp_path, files, "-c", IN_A_THREAD, "--seed", "x", "--ignore=course")


@pytest.mark.parametrize(
    ("file", "words"),
    [("hidden/test_ours.py", []), ("hidden/test_ours.py", ["hidden", "-n1"]), ("saved.py", ["saved.py::test_ours"])],
)
def test_graded_tests_run_outside_of_the_checkout(tmp_path, file, words):
    check_one_passes(tmp_path, {file: GRADED}, "-m", "pytest", "--world", "sim", "--seed", "1", "--out", "out", *words)


def test_graded_tests_run_in_a_thread(tmp_path):
    check_one_passes(tmp_path, {"test_ours.py": GRADED}, "-c", IN_A_THREAD, "--world=sim", "--seed=1", "--out=out")
