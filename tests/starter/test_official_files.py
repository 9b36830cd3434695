"""A student learns in time that the grader has its own copy of a changed file."""

import shutil

import pytest

from labs.course import inherited_course
from labs.handout import handout
from labs.starter.official_files import changed_files
from labs.update.install import tidy
from tests.commands import lab_of


def append(file, text):
    with file.open("a") as stream:
        stream.write(text)


@pytest.fixture
def repository(tmp_path):
    handout(inherited_course(), tmp_path / "course", references=["lab2"])
    tidy(tmp_path / "course")  # as the first `./lab` does
    return tmp_path / "course"


@pytest.mark.slow
def test_only_changes_that_the_grader_ignores_are_named(repository):
    host = repository / "common/host.py"
    host.write_bytes(host.read_bytes().replace(b"\n", b"\r\n"))
    for name in ("README.md", "mine/lab1_pbservice/roles.py", "tests/test_mine.py", "common/._host.py"):
        append(repository / name, "# mine\n")
    assert changed_files(repository) == []
    official = ["common/new.py", "lab2_kvpaxos/roles.py", "requirements.txt", "tests/graded/lab1/test_pbservice.py"]
    for name in official:
        append(repository / name, "# mine\n")
    assert changed_files(repository) == official


@pytest.mark.slow
def test_lab_test_warns_in_one_line_and_lab_pack_starts_servers_with_the_official_files(repository):
    shutil.copytree(repository / "examples/counter/solution/counter", repository / "mine/counter")
    append(repository / "common/protocol.py", "RETRIES = 3\n")
    append(repository / "requirements.txt", "PyYAML\n")
    append(repository / "mine/counter/server.py", "from common.protocol import RETRIES\nimport yaml\n")
    tested = lab_of(repository, "test", "counter::test_an_increment_counts", "--world", "sim", "--seed", 1)
    assert tested.returncode == 0
    (warning,) = tested.stderr.splitlines()
    assert "common/protocol.py" in warning
    packed = lab_of(repository, "pack", "counter")
    assert packed.returncode == 1
    assert warning in packed.stdout
    assert "has no module yaml" in packed.stdout
    assert "cannot import name 'RETRIES'" in packed.stdout
