"""The sources of a lab are the student's files that can change its results."""

from pathlib import Path

import pytest

from labs import starter
from labs.course import inherited_course, lab_files, read_course
from tests.course.test_given_files import write

LAB1 = "lab1_pbservice"
PACKAGE = {f"{LAB1}/__init__.py", f"{LAB1}/roles.py"}
SHARED = {"helper.py", "plugins/fast.py", "data/my times.json"}


def sources(folder, package=LAB1, course=None):
    files = lab_files.sources(course or inherited_course(), folder, package)
    return {str(file.relative_to(folder)) for file in files.values()}


@pytest.mark.parametrize(
    ("code", "used"),
    [
        ('"""See `README.md` and `lab2_kvpaxos/roles.py`."""\nrole = "data"', set()),
        ("import helper", {"helper.py"}),
        ("import helper\ndef unfinished(", {"helper.py"}),
        ("importlib.import_module('plugins.fast')", {"plugins/fast.py"}),
        ("open('data/my times.json')", {"data/my times.json"}),
        ("Path(__file__).with_name('README.md')", {f"{LAB1}/README.md"}),
        ("open(f'{name}.log', 'w')", set()),
        ("importlib.import_module(name)", SHARED),
        ("Path(__file__).parents[1] / FOLDER", SHARED),
        ("os.listdir(top)", SHARED),
    ],
)
def test_python_uses_the_files_that_it_names_or_may_name(tmp_path, code, used):
    unused = [f"{LAB1}/README.md", f"{LAB1}/pb-1.log", "lab2_kvpaxos/paxos.py", "my_lab2/roles.py"]
    write(tmp_path, [*PACKAGE, *SHARED, *unused], "")
    write(tmp_path, [f"{LAB1}/roles.py"], code)
    assert sources(tmp_path) == PACKAGE | used


def test_go_uses_neither_the_kit_nor_later_labs(tmp_path):
    for lab in ("lab1", "lab2"):
        starter.new(inherited_course(), lab, tmp_path, "go")
    assert {Path(name).parts[0] for name in sources(tmp_path)} == {"go.mod", "viewservice", "pbservice"}


def test_a_program_uses_the_folder_of_another_lab_only_if_it_names_it(tmp_path):
    write(tmp_path, ["lab.toml"], f'[{LAB1}]\ncommand = ["node", "main.mjs"]')
    write(tmp_path, ["main.mjs", "lab2_kvpaxos/net.mjs", f"{LAB1}/README.md"], "// See README.md")
    assert sources(tmp_path) == {"lab.toml", "main.mjs"}
    write(tmp_path, ["main.mjs"], "import './lab2_kvpaxos/net.mjs'")
    assert "lab2_kvpaxos/net.mjs" in sources(tmp_path)


@pytest.mark.parametrize("text", ["given", "changed"])
def test_of_a_given_skeleton_only_the_labs_editable_files_count(tmp_path, text):
    names = ["go.mod", "paxos/paxos.go", "paxos/paxos_impl.go", "shardkv/server_impl.go"]
    write(tmp_path / "start", names, "given")
    settings = 'labs = ["lab2"]\n[given.lab2]\nskeleton = "start"\neditable = ["*_impl.go"]'
    course = read_course(str(write(tmp_path, ["course.toml"], settings)))
    assert sources(write(tmp_path / "mine", names, text), "lab2_kvpaxos", course) == {"paxos/paxos_impl.go"}
