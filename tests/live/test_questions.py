"""Type the commands of the questions at the end of each assignment into `lab up`."""

import re
from pathlib import Path

import pytest

from tests.commands import ROOT
from tests.live.sessions import up

pytestmark = pytest.mark.slow

ASSIGNMENTS = {"lab1": "lab1_pbservice", "lab2": "lab2_kvpaxos", "lab3": "lab3_shardkv"}
SECTION = re.compile(r"(?ms)^## Questions\n(.*?)(?=^## |\Z)")
EXPECTED_ERRORS = {("lab1", 4): ["! not linearizable"]}
"""The beginnings of the errors that a question provokes on purpose, by lab and number."""


def commands_in(text: str) -> list[str]:
    return [" ".join(code.split()) for code in re.findall(r"`([^`]+)`", text)]


def sessions_in(section: str) -> list[list[str]]:
    """Return the commands of each question, after those of the introduction. Each code span is a command."""
    without_blocks = re.sub(r"(?s)```.*?```", "", section)
    introduction, *questions = re.split(r"(?m)^\d+\. ", without_blocks)
    return [commands_in(introduction + question) for question in questions]


def shortened(line: str) -> str:
    """Shorten a `wait`. Its length matters for what students observe, but not for which commands are accepted."""
    return "wait 0.2" if re.fullmatch(r"wait \d+", line) else line


@pytest.mark.parametrize("lab", ASSIGNMENTS)
def test_lab_up_accepts_the_commands_of_the_questions(tmp_path: Path, lab: str) -> None:
    """Catches a question that names a command or a server that no longer exists, or a clerk that is busy."""
    section = SECTION.search((ROOT / ASSIGNMENTS[lab] / "README.md").read_text())
    assert section
    assert f"./lab up {lab} --submission mine\n" in section[1]
    sessions = sessions_in(section[1])
    assert len(sessions) in (3, 4)
    for number, lines in enumerate(sessions, start=1):
        assert lines, f"question {number} has no commands"
        folder = tmp_path / str(number)
        folder.mkdir()
        done = up(folder, lab, *map(shortened, lines))
        errors = re.findall(r"(?m)^! [^(\n]*[^( \n]", done.stdout)
        assert errors == EXPECTED_ERRORS.get((lab, number), []), f"question {number}:\n{done.stdout}"
        assert "0 requests are sent" not in done.stdout
