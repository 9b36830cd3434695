"""Each command that we document or print can be pasted into bash, and into zsh without settings, as macOS has it."""

import html
import re
import shutil
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from labs import cli
from labs.grade.ledger import decisions
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.support import shell_words
from tests.commands import ROOT, lab, planted
from tests.docs.shells import CODE, INTERACTIVE, PROGRAMS, paste, problems

PAGES = """*.md docs/**/*.md examples/**/*.md lab?_*/*.md labs/**/*.md tests/**/*.md labs/handout/*/*.in
tests/graded/*/passages.toml tests/graded/*/start/**/*.py tests/graded/*/go/start/**/*.go examples/*/start/**/*.py
labs/**/*.html tests/screen/__snapshots__/*.ambr"""
PRINTED = re.compile(r"(?m)(?:^ *\$ |(?<![^\s])(?=\./lab ))((?:.*\\\n)*.*)")
"""Matches a command in a transcript: after the prompt, or from `./lab` to the end of the line."""
ODD_NAMES = ("=mine", "it's  my [1st] *!", "~ann", "#1?", 'a"$HOME`b`\\', "{a,b};(c)<d>&", "Übung")


def commands_in(text):
    """Yield the commands of a page. A shell block is pasted as a whole."""
    for language, block, inline in CODE.findall(text):
        if language in ("sh", "bash", "zsh", "shell"):
            yield block.strip()
        elif re.match(r"--?[a-z]\S* ", inline):
            yield f"lab {inline}"
        elif (call := re.match(r"(?:\w+=\S+ )*(\S+)\s", inline)) and call[1] in PROGRAMS.split():
            yield inline
        else:
            yield from PRINTED.findall(block)


def commands_of(file):
    text = file.read_text()
    if file.suffix == ".toml":
        return [each for passage in tomllib.loads(text)["passages"] for each in commands_in(passage.get("new", ""))]
    if file.suffix == ".html":
        return list(commands_in(html.unescape(re.sub(r"{{.*?}}", "WORD", re.sub("</?code>", "`", text)))))
    return PRINTED.findall(text) if file.suffix == ".ambr" else list(commands_in(text))


@pytest.mark.parametrize("pattern", PAGES.split())
def test_the_commands_of_the_pages_can_be_pasted(pattern):
    pages = {file.relative_to(ROOT): commands_of(file) for file in sorted(ROOT.glob(pattern))}
    assert pages
    found = [f"{page}: {problem}" for page, commands in pages.items() if commands for problem in problems(commands)]
    assert not found, "\n".join(found)


def test_the_examples_in_the_help_can_be_pasted(monkeypatch):
    monkeypatch.chdir(ROOT)
    helps = "".join(CliRunner().invoke(cli.lab, [name, "--help"]).output for name in cli.lab.commands)
    examples = PRINTED.findall(helps)
    assert "./lab test lab1 --list" in examples
    assert not re.findall(r"(?m)^ {4}lab .*", helps)
    assert not list(problems(examples))


@pytest.mark.parametrize(
    "page",
    [
        "```sh\n./lab doctor # why\n```",
        "```sh\n# first\n./lab doctor\n```",
        "```sh\n./lab doctor # it's quick\n```",
        "```sh\noptions='-x -v'\n./lab test $options\n```",
        "```sh\nput a 1\n```",
        "```sh\nfind grades/feedback | while read -r page; do\n test -d x || continue\n cp [a] x\ndone\n```",
        "```console\n$ pip install .[grading]\n```",
        "```text\nmore    ./lab show   or   ./lab debug\n```",
        "`./lab test -k test_basic[1]`",
        "`./lab test --submission <FOLDER>`",
        "`./lab test\n--world sim`",
        '`git commit -m "done!now"`',
        "`lab new lab1 =mine`",
        "`lab new lab1 ~nobody-has-this-name`",
        "`-k why?`",
    ],
)
def test_a_command_that_cannot_be_pasted_is_noticed(page):
    assert list(problems(list(commands_in(page))))


@pytest.mark.parametrize("shell", INTERACTIVE)
def test_quoted_words_arrive_unchanged(shell):
    words = ["lab", *ODD_NAMES, "", "=", "a=b", "!!"]
    assert paste(shell, [shell_words.join(words)]) == [([words], "")]


@pytest.mark.parametrize("shell", INTERACTIVE)
def test_the_suggestions_of_grading_keep_odd_names(shell, monkeypatch):
    monkeypatch.chdir(ROOT)
    commands = [CommandBuilder(Path(name)).regrade(decisions.option("student", name)) for name in ODD_NAMES]
    assert paste(shell, commands) == [([["./lab", "regrade", name, "--student", name]], "") for name in ODD_NAMES]


@pytest.mark.slow
@pytest.mark.parametrize("name", ODD_NAMES[:2])
def test_the_commands_on_a_narrow_screen_keep_odd_names(name, tmp_path):
    def screen(*words):
        shown = lab(*words, folder=tmp_path, COLUMNS="40").stdout
        return re.sub(rf"\S*{re.escape(ROOT.name)}/lab ", "./lab ", shown)

    shown = screen("new", "lab1", name)
    shutil.rmtree(tmp_path / name)
    planted("lab1_pbservice", "Gets do not ask the backup", tmp_path / name)
    test = "pbservice::test_old_primary_serves_no_gets"
    shown += screen("test", test, "--world", "sim", "--seed", "1", "--submission", name, "--out", f"{name}/run")
    commands = PRINTED.findall(shown)
    assert not list(problems(commands))
    calls = [call for result in paste(INTERACTIVE[-1], commands) for call in result.calls]
    assert [call[call.index("--submission") + 1] for call in calls if call[1] == "test"] == [name, name]
    assert ["./lab", "show", f"{name}/run"] in calls
