"""`lab pack` warns of a failure that only grading has, with the sandbox and without it."""

import shutil
from unittest.mock import Mock

import pytest

from labs.archives.pack import pack
from labs.course import inherited_course
from labs.presubmit import local_vs_grader
from labs.presubmit.local_vs_grader import grading_only_failures
from labs.presubmit.worker_protocol import RehearsedTest, WorkerReady
from tests.commands import ROOT, lab

NO_SANDBOX = {
    "LAB_LAYERS": '{"exposed": true, "layers": [{"name": "user", "works": true, "found": ""}]}',
}
BOTH_WAYS = pytest.mark.parametrize("machine", [{}, NO_SANDBOX], ids=["sandbox", "no sandbox"])


def rounds_with(*statuses):
    """Return a stand-in for a worker, whose rounds end with these statuses. The last one is repeated."""
    remaining = list(statuses)

    def run_round(round_):
        status = remaining.pop(0) if len(remaining) > 1 else remaining[0]
        return [RehearsedTest(test, status, "" if status in ("passed", "stopped") else "wrong") for test in round_]

    return run_round


@pytest.mark.parametrize(
    ("as_graded", "at_home", "counts"),
    [
        (["failed"], ["passed"], True),
        (["failed"], ["stopped"], True),
        (["failed"], ["failed"], False),
        (["failed"], ["inconclusive"], False),
        (["failed"], ["passed", "passed", "passed", "failed"], False),
        (["failed", "failed", "passed"], ["passed"], False),
    ],
)
def test_a_failure_counts_if_it_always_comes_in_grading_and_never_at_home(as_graded, at_home, counts):
    assert (
        bool(
            grading_only_failures(
                [RehearsedTest("a", "failed", "wrong")], rounds_with(*as_graded), rounds_with(*at_home)
            )
        )
        == counts
    )


@pytest.mark.parametrize(("at_home", "counts"), [("passed", True), ("stopped", False), ("hung", False)])
def test_a_hang_counts_only_if_the_test_passes_at_home(at_home, counts):
    assert (
        bool(grading_only_failures([RehearsedTest("a", "hung")], rounds_with("hung"), rounds_with(at_home))) == counts
    )


@pytest.mark.parametrize(("at_home", "failing"), [("passed", []), ("failed", ["a"])])
def test_a_test_is_called_failing_only_if_it_fails_at_home(at_home, failing):
    """The first round may have failed because the command was paused."""
    grader, home = Mock(run_round=rounds_with("failed", "passed")), Mock(run_round=rounds_with(at_home))
    result = local_vs_grader._compare(WorkerReady(["a"]), grader, home, 1.0, has_sandbox=True)
    assert (result.failing, result.differences) == (failing, [])


@pytest.fixture
def pack_with(tmp_path):
    """Return a function that adds code to the tutorial's solution, packs it, and returns the output."""

    def packed(code, status, **environment):
        package = shutil.copytree(ROOT / "examples/counter/solution/counter", tmp_path / "mine/counter")
        with (package / "roles.py").open("a") as roles:
            roles.write(f"import os, pathlib, tempfile\nHERE = pathlib.Path(__file__).parent\n{code}\n")
        done = lab("pack", "counter", "--submission", "mine", folder=tmp_path, status=status, **environment)
        assert (tmp_path / "counter.zip").is_file()
        return done.stdout

    return packed


@pytest.mark.parametrize(
    ("code", "words", "machine"),
    [
        ("__import__('yaml')", "No module named 'yaml'", {}),
        ("__import__('yaml')", "No module named 'yaml'", NO_SANDBOX),
        ("[open(path, 'w') for path in [HERE / 'a']]", "can write only in its current folder", NO_SANDBOX),
        ("__import__('os').fork() or os._exit(0)", "cannot start processes", NO_SANDBOX),
        ("open('mine/counter/roles.py')", "No such file", NO_SANDBOX),
        ("dict(os.environ)['MY_SETTING']", "KeyError: 'MY_SETTING'", {}),
        ("import mmap; mmap.mmap(-1, 3 * 2**30, mmap.MAP_PRIVATE)", "Cannot allocate memory", {}),
    ],
)
@pytest.mark.slow
def test_a_run_finds_what_the_source_does_not_show(pack_with, code, words, machine):
    output = pack_with(code, 1, MY_SETTING="1", **machine)
    assert output.count("Warning: counter/roles.py:") == 1
    assert words in output


@BOTH_WAYS
@pytest.mark.slow
def test_habits_that_work_in_grading_get_no_warning(pack_with, tmp_path, machine):
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine/settings.json").touch()
    code = "import rich.pretty, uuid; open('a.log', 'w'); tempfile.mkstemp(); open(HERE.parent / 'settings.json')"
    (tmp_path / "mine/runs").mkdir()
    (tmp_path / "mine/runs/helper.py").touch()
    code += "\nimport importlib.util, runs.helper; assert not importlib.util.find_spec('icecream')"
    output = pack_with(code, 0, **machine)
    assert ": clerk, server\n" in output
    assert ("Not checked, because the sandbox does not work here" in output) == bool(machine)


@pytest.mark.slow
def test_a_mistake_that_lab_test_shows_is_no_warning(pack_with):
    assert "Checked only up to a failure" in pack_with("async def wrong(host, **_): 1 / 0\nROLES['server'] = wrong", 0)


@pytest.mark.slow
def test_a_failed_import_is_a_warning_although_lab_test_shows_it(pack_with):
    output = pack_with("import server  # it is counter.server", 1)
    assert output.count("Warning: ") == output.count("Warning: counter/roles.py:") == 1
    assert "No module named 'server'" in output


@pytest.mark.slow
def test_a_run_finds_an_error_in_a_module_that_a_role_imports_by_its_name(pack_with, tmp_path):
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine/plugin.py").write_text("\nRATE = 1 / 0")
    code = "async def late(host, **_): __import__('plugin')\nROLES['server'] = late"
    assert "Warning: plugin.py:2: " in pack_with(code, 1)


@pytest.mark.parametrize(
    ("name", "roles"),
    [
        ("lab1", "clerk, pbserver, viewserver"),
        ("lab2", "clerk, kvpaxos, paxos, rsm"),
        ("lab3", "clerk, masterclerk, shardkv, shardmaster"),
    ],
)
@pytest.mark.slow
def test_each_role_of_the_reference_starts_and_gets_no_warning(name, roles, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(local_vs_grader, "PYTHON_TEST_TIMEOUT", 6)  # other tests keep this machine busy
    assert pack(inherited_course(), name, ROOT, tmp_path / "a.zip") == 0
    assert f": {roles}\n" in capsys.readouterr().out
