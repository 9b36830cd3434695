"""An endless loop or a hang names the solution's line and the test's line, and leaves a trace."""

import json
import re
from pathlib import Path
from textwrap import dedent, indent

import pytest

from labs.catalogue.selection import select_one
from labs.course import inherited_course
from labs.runner.one_test import Runner
from labs.runner.options import TestOptions as Options
from labs.runner.parametrization import Case
from labs.scoring.failure_headlines import headline
from labs.scoring.results import Failure

ROLES = """
import asyncio
from common.host import every
from common.protocol import GetView, Ping, View

async def viewserver(host):
{}
    await host.serve({{Ping: ping, GetView: lambda request: View(0, "", "")}})
    await every(host, 0.1, lambda: None)

ROLES = {{"viewserver": viewserver}}
"""


def failure_with(code: str, folder: Path) -> Failure:
    package = folder / "mine" / "lab1_pbservice"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "roles.py").write_text(ROLES.format(indent(dedent(code), "    ")))
    runner = Runner("test-endless-loops", Options(course=inherited_course(), submission=package.parent))
    try:
        report = runner.run(
            Case(select_one(inherited_course(), "lab1::test_first_primary"), "sim", [1], folder / "run")
        )
    finally:
        runner.close()
    assert report.failure
    assert report.failure.where.startswith("at test_viewservice.py:")
    assert report.failure.finding.symptom == "hang"
    return report.failure


@pytest.mark.slow
def test_an_endless_loop_is_named_by_its_first_line_and_keeps_its_trace(tmp_path: Path) -> None:
    code = """
    def helper():
        for _ in range(100):
            print()

    def ping(request):
        for _ in range(3):
            while request.me:
                for _ in range(5):
                    helper()
    """
    failure = failure_with(code, tmp_path)
    first, place, advice = failure.message.splitlines()
    assert first.endswith("vs-1 makes no progress while it handles Ping")
    assert place.endswith(" in ping: while request.me:")
    assert "why its condition stays true" in advice
    assert "Event" not in advice
    assert re.search(r"Ping, at lab1_pbservice/roles.py:\d+$", headline(failure.message))
    *_, last_output, verdict = Path(failure.folder, "trace.jsonl").read_text().splitlines()
    assert "further output is left out" in last_output
    assert json.loads(verdict)["body"]["subject"]["servers"] == ["vs-1"]


@pytest.mark.slow
def test_a_loop_whose_await_returns_at_once_is_not_told_to_await(tmp_path: Path) -> None:
    code = """
    async def ping(request):
        ready = asyncio.Event()
        ready.set()
        while True:
            await ready.wait()
    """
    message = failure_with(code, tmp_path).message
    assert "call its clear()" in message
    assert "wait with `await`" not in message


def test_a_loop_before_serve_is_named(tmp_path: Path) -> None:
    failure = failure_with("await every(host, 1.0, lambda: None)", tmp_path)
    assert "vs-1 has not begun to serve" in failure.hang_report
    assert "await every(host, 1.0" in failure.hang_report


def test_a_lock_that_is_never_released_is_shown_where_it_was_taken(tmp_path: Path) -> None:
    code = """
    lock = asyncio.Lock()
    await lock.acquire()

    async def ping(request):
        async with lock:
            pass
    """
    _, handler, place, holder, _advice = failure_with(code, tmp_path).hang_report.splitlines()
    assert handler == "  vs-1 has not answered Ping: it waits for a lock"
    assert place.endswith("async with lock:")
    assert holder.endswith("await lock.acquire()")
