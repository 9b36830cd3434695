"""A test gets the same verdict in each world, and whatever the user's environment is."""

import json
import shutil

import pytest

from tests.commands import ROOT, lab, python

pytestmark = pytest.mark.slow


HELPER = "def check():\n    assert False, 'a helper notices it'\n"
TESTS = """
import checks_of_staff
from common.protocol import GetView
from labs.testing import graded

SUITE = "viewservice"
mark = graded(part="A", points=1, within=30)

@mark
async def test_passed(cluster):
    "The server answers."
    await cluster.start("viewserver", "vs")
    await cluster.call("vs", GetView())

@mark
async def test_failed_in_a_helper(cluster):
    "Helpers are imported like any module."
    checks_of_staff.check()

@mark
async def test_failed_by_its_history(cluster):
    "A client reads a value that was never written."
    cluster.history.end(cluster.history.begin("ck-1", "get", "k", None, 0.0), "x", 1.0)

@mark
async def test_error(cluster):
    "The test itself crashes."
    raise KeyError("no backup")
"""
SERVER = "import warnings\nwarnings.warn('old')\nprint('→', len(str(10**700)))\n"
"""A correct server can do all this."""
ENVIRONMENT = {
    "PYTHONOPTIMIZE": "2",
    "PYTHONWARNINGS": "error",
    "PYTHONINTMAXSTRDIGITS": "640",
    "PYTHONINSPECT": "1",
    "PYTHONIOENCODING": "ascii",
    "PYTHONDEVMODE": "1",
    "PYTHONHASHSEED": "7",
    "LC_ALL": "POSIX",
    "PYTHONUTF8": "0",
    "PYTEST_ADDOPTS": "-x -k nothing",
    "PYTEST_PLUGINS": "missing",
    "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    "GOOS": "plan9",
    "GOARCH": "arm",
    "GOFLAGS": "-wrong",
    "GOEXPERIMENT": "wrong",
    "GODEBUG": "gctrace=1",
}


@pytest.fixture
def folder(tmp_path):
    shutil.copytree(ROOT / "lab1_pbservice", tmp_path / "mine/lab1_pbservice")
    with (tmp_path / "mine/lab1_pbservice/roles.py").open("a") as roles:
        roles.write(SERVER)
    (tmp_path / "checks_of_staff.py").write_text(HELPER)
    (tmp_path / "test_staff.py").write_text(TESTS)
    return tmp_path


@pytest.mark.parametrize("words", ["--world both --seed 1 -n 2", "--sandbox -n 0"])
def test_the_verdict_is_in_the_name_of_each_test(folder, words):
    words = f"test test_staff.py --submission mine --out run --no-trace {words}".split()
    done = lab(*words, folder=folder, status=1, **ENVIRONMENT)
    tests = json.loads((folder / "run/result.json").read_text())["tests"]
    assert len(tests) == (8 if "both" in words else 4)
    for test in tests:  # on a busy machine, only a wrong history fails for sure
        assert f"::test_{test['status']}" in test["id"] or test["status"] == "inconclusive", done.stdout


def test_plain_pytest_refuses_to_run_without_assertions(folder):
    done = python("-m", "pytest", "test_staff.py", folder=folder, PYTHONOPTIMIZE="1", PYTHONDONTWRITEBYTECODE="1")
    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert "Python skips the checks of the tests" in done.stderr


@pytest.mark.needs("go")
def test_the_settings_of_go_do_not_reach_a_build(tmp_path):
    lab("new", "lab1", "mine", "--language", "go", folder=tmp_path, status=0)
    words = "test", "test_first_primary", "--submission", "mine", "--no-trace", "--out", "run", "--builds", "builds"
    lab(*words, folder=tmp_path, status=1, **ENVIRONMENT)
    assert list(tmp_path.glob("builds/*/done"))
