"""Which tests `lab check` runs, with and without `--full`."""

import re
from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from labs import cli, dev_commands
from tests import commands
from tests.commands import ROOT, python

PRINT_COMMAND_MARKS = """
def pytest_report_collectionfinish(items):
    return [f"command: {name}" for item in items for mark in item.iter_markers("command") for name in mark.args]
"""


@pytest.mark.slow
def test_each_command_has_one_quick_test(tmp_path):
    """`lab check` has none, because it is the command that runs them. `lab manual` takes too long."""
    (tmp_path / "command_marks.py").write_text(PRINT_COMMAND_MARKS)
    done = python("-m", "pytest", "--collect-only", "-qq", "--quick", "-p", "command_marks", PYTHONPATH=str(tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr
    marked = re.findall(r"(?m)^command: (.*)", done.stdout)
    assert sorted(marked) == sorted(set(cli.lab.commands) - {"check", "manual"})


@pytest.mark.parametrize(("flags", "quick"), [([], True), (["--full"], False)])
def test_only_the_quick_check_leaves_tests_out(flags, quick, monkeypatch):
    monkeypatch.setattr(dev_commands, "run", dev_commands.steps)
    steps = cli.lab.main(["check", *flags], standalone_mode=False)
    assert ("--quick" in steps["tests"]) == quick


def test_a_test_without_a_mark_cannot_run_a_command():
    for run in (commands.lab, python):
        with pytest.raises(AssertionError, match=r"@pytest\.mark\.slow"):
            run("--version")


@pytest.mark.slow
@pytest.mark.parametrize("options", [["--quick"], ["-m", "not slow"]])
def test_marks_select_the_simulation_and_the_first_sampled_case(options):
    graded = "tests/graded/lab1/test_viewservice.py::test_first_primary"
    sampled = "tests/runner/test_command.py::test_a_run_that_passes"
    slow = f"{__file__}::test_marks_select_the_simulation_and_the_first_sampled_case"
    done = python("-m", "pytest", "--collect-only", "-q", "--world", "both", *options, graded, sampled, slow)
    assert re.findall(r"\S+::\S+", done.stdout) == [f"{graded}[sim]", f"{sampled}[both-2]"]


@pytest.mark.parametrize("dropped", ["", "tests/grade", "tests/graded/lab2", "examples/raft"])
def test_the_check_fails_if_a_folder_has_no_selected_test(dropped, tmp_path, monkeypatch, capsys):
    files = [file.relative_to(ROOT) for top in ("tests", "examples") for file in ROOT.glob(f"{top}/**/test_*.py")]
    modules = [".".join(file.with_suffix("").parts) for file in files if str(file.parent) != dropped]
    cases = "".join(f'<testcase classname="{module}" name="test_it"/>' for module in modules)
    (tmp_path / "tests.xml").write_text(f"<testsuites><testsuite>{cases}</testsuite></testsuites>")
    monkeypatch.setattr(dev_commands, "JUNIT_FILE", str(tmp_path / "tests.xml"))
    monkeypatch.setenv("COLUMNS", "120")
    monkeypatch.setattr(dev_commands, "_install", lambda *_: None)
    monkeypatch.setattr(dev_commands, "_start", lambda *_: nullcontext(Mock(wait=lambda: 0)))
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)  # the check removes it, and this puts it back
    assert dev_commands.run(workers=1, seeds=1, quick=True) == (1 if dropped else 0)
    assert re.findall(r"no test in (\S+)\.", capsys.readouterr().out) == dropped.split()
