"""The layout of `lab --help`, and of the help of the commands with many options, and the words that students read."""

import ast
import re

import click
import pytest
from click.testing import CliRunner

from labs import cli
from labs.cli.root_command import HELP_SECTIONS
from labs.support.paths import HARNESS_FOLDER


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


PRIVATE_WORD = re.compile(r"(?<![\w./-])([Ss]weep|[Ee]pisode|[Ss]torm|[Rr]ole|[Ss]implest)s?(?![\w/]|\.\w)")
"""Matches a term of this project, unless it is part of something to type, such as `--episode` or `roles.py`."""
STUDENT_COMMANDS = [*HELP_SECTIONS["Every day"], *HELP_SECTIONS["To find a mistake"]]
STUDENT_PACKAGES = """archives building catalogue cluster course debugger go grade linearizability live machine
presubmit processes report runner scoring screen simulation starter story update watch"""
FOR_AUTHORS = ("has a player, so it needs points=0",)
"""Parts of the messages that only the author of a test can get."""


@pytest.mark.parametrize("name", STUDENT_COMMANDS)
def test_the_help_for_students_has_no_private_word(name):
    assert not PRIVATE_WORD.search(help_of(name))


def sentences(node):
    """Yield the texts of three or more words in some code, without its docstrings."""
    match node:
        case ast.Expr(value=ast.Constant()):
            return
        case ast.Constant(value=str(text)):
            if len(text.split()) >= 3:
                yield text
        case ast.JoinedStr(values=parts):
            text = "".join(part.value if isinstance(part, ast.Constant) else "…" for part in parts)
            yield from sentences(ast.Constant(text))
        case _:
            for child in ast.iter_child_nodes(node):
                yield from sentences(child)


def test_the_messages_for_students_have_no_private_word():
    folders = [HARNESS_FOLDER.parent / "common", *(HARNESS_FOLDER / name for name in STUDENT_PACKAGES.split())]
    files = [file for folder in folders for file in folder.rglob("*.py")]
    texts = [text for file in files for text in sentences(ast.parse(file.read_text()))]
    assert any("exited unexpectedly" in text for text in texts)
    for_students = [text for text in texts if not any(part in text for part in FOR_AUTHORS)]
    assert [text for text in for_students if PRIVATE_WORD.search(text)] == []
