"""A handout works with the usual Python tools, and the examples of docs/students/writing-tests.md run in it."""

import json
import re
import shutil

import pytest

from labs import starter
from labs.course import inherited_course
from labs.handout import handout
from labs.handout.guides import for_handout
from labs.update.backups import UNDO_FOLDER
from labs.update.release import write_checksums
from tests.commands import ROOT, environment_of, python
from tests.lab2_kvpaxos.skeleton import skeleton_example

pytestmark = pytest.mark.slow


GUIDE = for_handout((ROOT / "docs/students/writing-tests.md").read_text())
EXAMPLES = dict(re.findall(r"as `(mine/tests/\w+\.py)`.*?```python\n(.*?)```", GUIDE, re.DOTALL))


@pytest.fixture(scope="module")
def published(tmp_path_factory):
    handout(inherited_course(), folder := tmp_path_factory.mktemp("published"))
    return folder


@pytest.fixture
def repository(published, tmp_path):
    shutil.copytree(published, tmp_path, dirs_exist_ok=True)
    (tmp_path / "mine/tests").mkdir()
    for name, code in EXAMPLES.items():
        (tmp_path / name).write_text(code)
    starter.new(inherited_course(), "counter", tmp_path / "mine")
    return tmp_path


def run(repository, *words, status=0):
    done = python("-m", *words, folder=repository, **environment_of(repository))
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout


def test_pytest_finds_each_test_once_with_the_editors_arguments(repository):
    shutil.copytree(repository / "tests", repository / UNDO_FOLDER / "tests")
    (repository / "mine/lab2_kvpaxos/only_mine.py").touch()
    (repository / "tests/test_own.py").write_text("import lab2_kvpaxos.only_mine")
    arguments = json.loads((repository / ".vscode/settings.json").read_text())["python.testing.pytestArgs"]
    shown = run(repository, "pytest", ".", "--collect-only", "-q", "-Werror", *arguments)
    assert set(re.findall(r"(?m)^(\w+)/.*::", shown)) == {"examples", "mine", "tests"}


def test_the_editors_launch_configuration_runs_the_students_code(repository):
    (launch,) = json.loads((repository / ".vscode/launch.json").read_text())["configurations"]
    answers = {"${input:test}": "kvpaxos::test_basic", "${input:seed}": "7"}
    words = [answers.get(word, word) for word in launch["args"]]
    assert "not implemented" in run(repository, launch["module"], *words, status=1)


def test_the_examples_of_the_guide_pass_only_with_a_solution(repository):
    assert "3 failed in" in run(repository, "pytest", "mine", "--world", "sim", status=1)
    for package in (ROOT / "lab2_kvpaxos", ROOT / "examples/counter/solution/counter"):
        shutil.copytree(package, repository / "mine" / package.name, dirs_exist_ok=True)
    assert "3 passed in" in run(repository, "pytest", "mine", "--world", "sim")
    assert "2 passed in" in run(repository, "labs", "test", "mine/tests", "-n", "0")
    assert "Hand in this file" in run(repository, "labs", "pack", "lab2")


def test_mypy_accepts_the_skeletons_and_knows_their_types(repository):
    (repository / "mine/tests/test_add.py").unlink()  # it needs the finished tutorial
    (repository / "mine/wrong.py").write_text("from lab2_kvpaxos.paxos.paxos import Paxos\nPaxos(1, [])\n")
    imports = "from common.host import Host\nfrom common.wire import Record\n"
    imports += "from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM\n"
    (repository / "mine/account.py").write_text(imports + skeleton_example())
    error, _summary = run(repository, "mypy", "--strict", ".", status=1).splitlines()
    assert re.match(r'mine/wrong.py:2: .*expected "Host"', error)


def test_an_update_adds_editor_settings_but_keeps_the_students_own(published, tmp_path):
    shutil.copytree(published, tmp_path, dirs_exist_ok=True)
    for file in (tmp_path / ".vscode").iterdir():
        file.unlink()
    write_checksums(tmp_path)
    own = [tmp_path / name for name in (".vscode/settings.json", "tests/test_own.py", "mine/tests/test_own.py")]
    for file in own:
        file.parent.mkdir(exist_ok=True)
        file.write_text("my own")
    for _ in range(2):
        handout(inherited_course(), tmp_path)
    assert {file.read_text() for file in own} == {"my own"}
    assert (tmp_path / ".vscode/launch.json").is_file()
