"""Test the tutorial: its solution passes, and its text is up to date."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec
import pytest

from labs import starter
from labs.catalogue.discovery import graded_items
from labs.course import inherited_course
from labs.scoring.results import RunResult
from tests import commands
from tests.commands import ROOT

TEXT: Final = (ROOT / "examples/counter/README.md").read_text()

Lab = Callable[..., RunResult]


@pytest.fixture
def lab(tmp_path: Path) -> Lab:
    """A function that runs `lab test` with these arguments and returns the results."""

    def run(*words: object) -> RunResult:
        file = tmp_path / "result.json"
        commands.lab("test", *words, "--json", file, folder=tmp_path)
        return msgspec.json.decode(file.read_bytes(), type=RunResult)

    return run


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    """The submission that `lab new counter mine` creates."""
    starter.new(inherited_course(), "counter", tmp_path / "mine")
    return tmp_path / "mine"


def solve(mine: Path) -> None:
    """Copy the solution into the submission."""
    for file in (ROOT / "examples/counter/solution/counter").glob("*.py"):
        (mine / "counter" / file.name).write_bytes(file.read_bytes())


@pytest.mark.parametrize("world", ["process", "sim"])
@pytest.mark.slow
def test_the_solution_gets_all_points(lab: Lab, world: str) -> None:
    found = lab("counter", "--world", world, *(["--seeds", "10", "-n0"] if world == "sim" else ["-n2"]))
    assert (found.points, found.max_points) == (100, 100), found
    assert found.lab == "counter"


@pytest.mark.slow
def test_a_submission_with_the_tutorial_is_tested_without_naming_it(lab: Lab, mine: Path) -> None:
    solve(mine)
    found = lab("--submission", mine, "--world", "sim", "--seeds", "2", "-n0")
    assert found.points == 100, found


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.slow
def test_at_the_start_every_test_says_what_is_still_to_be_written(lab: Lab, mine: Path, world: str) -> None:
    found = lab("counter", "--submission", mine, "--world", world, "-n0")
    assert [test.status for test in found.tests] == ["failed"] * 7
    assert all("the server is still to be written: counter/server.py" in test.message for test in found.tests)


def test_the_text_contains_the_titles_of_all_tests() -> None:
    named = set(re.findall(r"\*\*([A-Z].+?)\*\*", TEXT.replace("\n", " ")))
    titles = {
        item.grade.title
        for item in graded_items(inherited_course(), *inherited_course().find_suites("counter")).values()
    }
    assert titles == named


@pytest.mark.slow
def test_the_steps_of_the_text_lead_to_a_correct_solution(lab: Lab, mine: Path) -> None:
    """Use the code from the text, and add the parts that the reader has to write."""
    blocks = re.findall(r"```python\n(.*?)```", TEXT, re.DOTALL)
    server, get_count, _add, again, add = blocks
    package = mine / "counter"
    imports = "from common.protocol import Count, GetCount\nfrom common.wire import Request\n"
    (package / "messages.py").write_text(f"{imports}\n\n{add}")
    get_count = re.sub(r"reply = await .*\n +return reply.value", "return await self._ask(GetCount())", get_count)
    (package / "clerk.py").write_text(
        f"from common.host import CallFailed, Host\n{imports}from counter.messages import Add\n\n\nclass Clerk:\n"
        "    def __init__(self, host: Host, server: str) -> None:\n        self.host, self.server = host, server\n"
        f"        self.client, self.number = host.random.getrandbits(62), 0\n\n{get_count}\n"
        "    async def increment(self) -> int:\n        self.number += 1\n"
        "        return await self._ask(Add(self.client, self.number))\n\n"
        f"    async def _ask(self, request: Request[Count]) -> int:\n{again}"
    )
    server = server.replace("{GetCount: self.get_count}", "{GetCount: self.get_count, Add: self.add}")
    (package / "server.py").write_text(
        f"from counter.messages import Add\n{server}\n"
        "    def add(self, request: Add) -> Count:\n"
        "        self.answers = getattr(self, 'answers', {})\n"
        "        if request.number > self.answers.get(request.client, (0, 0))[0]:\n"
        "            self.value += 1\n            self.answers[request.client] = request.number, self.value\n"
        "        return Count(self.answers[request.client][1])\n"
    )
    found = lab("counter", "--submission", mine, "--world", "sim", "--seeds", "5", "-n0")
    assert found.points == 100, found
