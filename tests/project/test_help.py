"""The layout of `lab --help`, and of the help of the commands with many options."""

import re

import click
import pytest
from click.testing import CliRunner

from labs import cli


def help_of(*words):
    return CliRunner().invoke(cli.lab, [*words, "--help"]).output


@pytest.mark.parametrize("name", ["test", "grade", "regrade"])
def test_each_option_is_below_one_heading(name):
    command = cli.lab.commands[name]
    visible = [each.opts[0] for each in command.params if isinstance(each, click.Option) and not each.hidden]
    assert sorted(" ".join(command.headings.values()).split()) == sorted(visible)
    shown = help_of(name)
    assert all(f"\n{heading}:\n" in shown for heading in command.headings)
    assert all(flag in shown for flag in visible)


def test_daily_use_comes_first():
    assert help_of().partition(":\n")[2].split()[0] == "test"
    assert re.search(r":\n  (--\S+)", help_of("test"))[1] == "--submission"


def test_the_options_for_a_course_are_shown_once_and_work_after_a_command():
    assert "--edition NAME" in help_of()
    assert not [
        name for name in cli.lab.commands if name not in ("bench", "mutants") and "--edition NAME" in help_of(name)
    ]
    assert {"course", "edition"} <= {each.name for each in cli.lab.commands["test"].params}
