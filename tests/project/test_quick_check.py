"""Which tests `lab check` runs, with and without `--full`."""

import re

import pytest

from labs import checking, cli
from tests import commands
from tests.commands import ROOT, planted, refused
from tests.quick import uses_a_starter


def test_each_command_has_one_quick_test():
    """`lab check` has none, because it is the command that runs them. `lab manual` takes too long."""
    sources = "".join(file.read_text() for file in ROOT.glob("tests/*/test_*.py"))
    marks = re.findall(r"(?m)^@pytest\.mark\.command\((.*)\)", sources)
    assert sorted(re.findall(r'"(.+?)"', " ".join(marks))) == sorted(set(cli.lab.commands) - {"check", "manual"})


@pytest.mark.parametrize(("flags", "quick"), [([], True), (["--full"], False)])
def test_only_the_quick_check_leaves_tests_out(flags, quick, monkeypatch):
    monkeypatch.setattr(checking, "run", checking.steps)
    steps = cli.lab.main(["check", *flags], standalone_mode=False)
    assert ("--quick" in steps["tests"]) == quick


class Student:
    def ask_for_help(self):
        return commands.lab("--help")


@pytest.mark.parametrize(
    ("function", "starts_programs"),
    [
        pytest.param(lambda: refused("tset"), True, id="through helpers"),
        pytest.param(lambda: [commands.lab(each) for each in "ab"], True, id="through a module"),
        pytest.param(lambda: Student(), True, id="through a class"),
        pytest.param(lambda: planted("counter", "a mistake", ROOT), False, id="a helper that copies files"),
        pytest.param(lambda: cli.lab.commands, False, id="another thing that is named lab"),
    ],
)
def test_code_that_starts_programs_is_recognized(function, starts_programs):
    assert uses_a_starter(function) == starts_programs
