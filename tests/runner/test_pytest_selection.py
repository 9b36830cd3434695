"""Check that plain pytest and the editor select the same graded tests as `lab test`."""

import json
import re
import shutil

import pytest

from labs import cli
from labs.course import read_course
from labs.handout import handout
from labs.runner.pytest_options import PLUGIN_OPTIONS
from labs.support.paths import HANDOUT_WHEEL
from tests.commands import ROOT, environment_of, python, refused

ONE_SEED = ("--world=sim", "--seed=1")
SELECTED = """
from labs.course import inherited_course
from labs.catalogue.selection import select

course = inherited_course()
print(*(item.id for item in select(course, [lab.name for lab in course.labs])))
"""
MANIFEST = """
name = "again"
title = "A lab that reuses our tests"
package = "again"
builds_on = {builds_on}

[[suites]]
name = "again"
title = "Again"
"""
REUSING = """
from labs.testing import reuse

SUITE = "again"
globals().update(reuse("viewservice"))
"""
PARAMETER = '''
from labs.testing import graded

SUITE = "viewservice"

@graded(part="A", points=1, within=10)
async def test_parameter(cluster):
    """The test gets the parameters of the course."""
    assert cluster.parameters["earliest_death"] == 0.4
'''


def run_pytest(*words, folder=ROOT, status=0, **environment):
    if (folder / HANDOUT_WHEEL).is_file():
        environment |= environment_of(folder)
    done = python("-m", "pytest", "-q", "-p", "no:cacheprovider", *words, folder=folder, **environment)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def collected(*words, **where):
    return sorted(re.findall(r"(?m)^\S+::\w+$", run_pytest("--collect-only", *words, **where)))


def hand_out(tmp_path, settings, builds_on=()):
    """Make a handout. Its course can name the lab `again`, whose skeleton has a unit test."""
    files = {
        "course.toml": settings,
        "again/manifest.toml": MANIFEST.format(builds_on=list(builds_on)),
        "again/test_again.py": REUSING,
        "again/start/again/__init__.py": "",
        "again/start/again/roles.py": "ROLES = {}",
        "again/start/again/test_unit.py": "def test_unit(): pass",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    handout(read_course(str(tmp_path) if settings else ""), tmp_path / "student")
    return tmp_path / "student"


@pytest.mark.parametrize(
    ("settings", "builds_on"),
    [
        ("", []),
        ('edition = "eecs491"', []),
        ('edition = "mit2015"', []),
        ('edition = "eecs491"\nlabs = ["lab3"]\nleave_out = ["shardkv::test_dead_replicas"]', []),
        ('labs = ["lab1", "durability"]\nleave_out = ["viewservice::A+"]\nwithout_rules = ["lab1::B11"]', []),
        ('labs = ["again"]\nleave_out = ["again::test_first_backup"]', []),
        ('labs = ["again"]', ["lab1"]),
    ],
    ids=["plain", "eecs491", "mit2015", "one lab", "left out", "own lab", "own lab on ours"],
)
@pytest.mark.slow
def test_the_editor_lists_exactly_the_tests_of_the_course(tmp_path, settings, builds_on):
    student = hand_out(tmp_path, settings, builds_on)
    arguments = json.loads((student / ".vscode/settings.json").read_text())["python.testing.pytestArgs"]
    expected = python("-c", SELECTED, folder=student, **environment_of(student)).stdout.split()
    if "again" in settings:
        expected.append("mine/again/test_unit.py::test_unit")
    assert collected(*arguments, folder=student) == sorted(expected)


@pytest.mark.slow
def test_an_optional_lab_and_a_lab_that_is_not_begun_run_only_if_they_are_named(tmp_path):
    student = hand_out(tmp_path, 'labs = ["lab2", "durability"]')
    shown = run_pytest(*ONE_SEED, "-rs", "-k", "durability or counter", folder=student)
    assert "To run it: pytest tests/graded/durability" in shown
    assert "To begin: ./lab new counter mine" in shown
    assert "1 failed" in run_pytest(*ONE_SEED, "-x", "tests/graded/durability", folder=student, status=1)
    shutil.copytree(student / "examples/counter/solution/counter", student / "mine/counter")
    assert re.search(r"7 passed, \d+ skipped", run_pytest(*ONE_SEED, "-k", "durability or counter", folder=student))


@pytest.mark.parametrize("edition", ["", "mit2015"])
@pytest.mark.slow
def test_a_folder_means_the_same_tests_for_both(edition):
    selected = SELECTED.replace("[lab.name for lab in course.labs]", "['tests/graded']")
    expected = python("-c", selected, LAB_COURSE=edition and f"tests/graded/{edition}").stdout.split()
    assert collected("tests/graded", f"--edition={edition}") == sorted(expected)
    assert not [test for test in expected if "eecs491" in test]


@pytest.mark.slow
def test_a_replaced_test_is_refused_with_the_name_of_its_replacement():
    old = "tests/graded/lab2/test_paxos_sweeps.py::test_sweep_of_three_peers[sim]"
    shown = run_pytest(old, "--edition=mit2015", "--world=both", "-n1", status=4)
    assert "Run tests/graded/mit2015/test_paxos_mit2015.py::test_sweep_of_three_peers" in shown


@pytest.mark.slow
def test_a_test_that_is_left_out_is_collected_if_it_is_named():
    test = "tests/graded/lab2/test_paxos.py::test_max_after_done"
    assert "1 test collected" in run_pytest("--collect-only", f"{test}[sim]", "--world=both", "--edition=eecs491")


@pytest.mark.parametrize(
    "words",
    [
        ["tests/graded/mit2015"],
        ["tests/graded/mit2015/test_paxos_mit2015.py"],
        ["tests/graded/mit2015/test_paxos_mit2015.py::test_sweep_of_three_peers", "--edition=eecs491"],
    ],
)
@pytest.mark.slow
def test_the_tests_of_an_edition_are_refused_under_other_rules(words):
    assert "Run it with --edition mit2015" in run_pytest(*words, status=4)
    assert "Run it with --edition mit2015" in refused("test", *words)


@pytest.mark.parametrize("words", [["--edition", "mit2015", "-n1"], ["--course", "ours", "--sim-workers=2"]])
@pytest.mark.slow
def test_the_course_reaches_the_workers(tmp_path, words):
    (tmp_path / "ours").mkdir()
    (tmp_path / "ours/course.toml").write_text("[parameters]\nearliest_death = 0.4")
    (tmp_path / "test_ours.py").write_text(PARAMETER)
    assert "1 passed" in run_pytest(*words, "--world=sim", "--seeds=2", "--out=run", folder=tmp_path)


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (["--edition=mit2016"], "Did you mean 'mit2015'?"),
        (["--course=nowhere"], "there is no course at"),
        (["--edition=mit2015", "--course=examples/raft"], "choose either --course or --edition"),
        (["--course=examples/raft"], "tests viewservice, which is not in this course"),
    ],
)
@pytest.mark.slow
def test_a_wrong_course_is_explained(words, error):
    assert error in run_pytest("tests/graded/lab1/test_viewservice.py", *words, status=4)


def test_the_guide_names_each_option_that_pytest_lacks():
    guide = (ROOT / "docs/reference/testing.md").read_text().partition("## pytest")[2]
    shared = {"--course", "--edition", "-k", "-x", "-n", *(f"--{name.replace('_', '-')}" for name in PLUGIN_OPTIONS)}
    for option in cli.lab.commands["test"].params:
        if option.name != "targets" and not option.hidden and shared.isdisjoint(option.opts):
            assert all(f"`{word}" in guide for word in (*option.opts, *option.secondary_opts)), option.opts


@pytest.mark.parametrize("name", ["labs.graded.lab1", "labs.graded.lab1.test_viewservice::test_first_backup"])
@pytest.mark.slow
def test_a_lab_of_the_checkout_is_found_by_its_package(name):
    assert "tests/graded/lab1/test_viewservice.py::test_first_backup" in collected("--pyargs", name)


@pytest.mark.slow
def test_an_installed_lab_is_found_by_its_package(tmp_path):
    pip = ("-m", "pip", "-q", "--disable-pip-version-check")
    assert python(*pip, "wheel", "--no-deps", "--no-build-isolation", ROOT, folder=tmp_path).returncode == 0
    shutil.unpack_archive(next(tmp_path.glob("*.whl")), tmp_path / "installed", "zip")
    (tmp_path / "work").mkdir()
    where = {"folder": tmp_path / "work", "PYTHONPATH": str(tmp_path / "installed")}
    words = ("--pyargs", "labs.graded.lab1", "-k", "test_first_backup")
    assert "1 passed" in run_pytest(*words, *ONE_SEED, **where)
    assert "--edition eecs491" in run_pytest("--pyargs", "labs.graded.eecs491", status=4, **where)
