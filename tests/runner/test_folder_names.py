"""Test that `lab test` works with folders whose names mean something to a shell, to pytest or to a parser."""

import json
import shlex
import shutil

import pytest

from tests.commands import ROOT, lab, lab_of, planted

pytestmark = pytest.mark.slow

OWN_TEST = '''
from labs.testing import graded

SUITE = "viewservice"

@graded(part="A", points=1, within=10)
async def test_own(cluster):
    """A test of the student."""
    assert cluster.names == ["nobody"]
'''


def test_a_handout_works_below_a_folder_with_brackets(tmp_path):
    handout = tmp_path / "cs[491]/repo"
    lab("handout", handout, status=0)
    shutil.copytree(ROOT / "lab1_pbservice", handout / "mine/lab1_pbservice", dirs_exist_ok=True)
    done = lab_of(handout, "test", "viewservice::test_first_primary", "--world", "both", "--seed", "1")
    assert (done.returncode, done.stderr) == (0, ""), done.stdout


@pytest.mark.parametrize("name", ["cs[491]", "-mine", "@mine", "$HOME", "it's *"])
def test_a_folder_may_hold_the_submission_a_test_and_the_results(tmp_path, name):
    folder = planted("lab1_pbservice", "views need no acknowledgement", tmp_path / name)
    (folder / "test_own.py").write_text(OWN_TEST)
    tests = f"./{name}/test_own.py", "viewservice::test_waits_for_acknowledgement"
    places = "--submission", f"./{name}", "--junit", f"./{name}/junit.xml", "--out", f"./{name}/run"
    done = lab("test", *tests, "--world", "sim", "--seed", 1, *places, folder=tmp_path, status=1)
    assert "2 failed" in done.stdout
    assert (folder / "junit.xml").read_text().count("<failure") == 2
    _, *replay = shlex.split(json.loads((folder / "run/result.json").read_text())["tests"][0]["replay"])
    assert "1 failed" in lab(*replay, "--out", "again", folder=tmp_path, status=1).stdout
