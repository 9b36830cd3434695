"""Test the commands of `lab debug` without a terminal."""

import asyncio
import io
import signal
from collections.abc import Iterator

import pytest
from rich.console import Console

from labs.debugger.session import DebugSession
from labs.debugger.shell import Shell
from tests.debugger.test_worker_client import backend_of


@pytest.fixture(scope="module")
def shell() -> Iterator[Shell]:
    with backend_of("test_two_letters") as backend:
        yield Shell(DebugSession(backend), Console(file=io.StringIO()), str)


def test_an_empty_line_repeats_the_last_command(shell: Shell) -> None:
    shell.session.go(0)
    for line in ("step 2", "", "  "):
        assert asyncio.run(shell.do(line))
    assert shell.session.place == 6


def test_completion_offers_servers_and_messages_in_flight(shell: Shell) -> None:
    assert asyncio.run(shell.do("next Echo"))
    assert {"op", "fault", "a", "b"} <= set(shell.complete(["next"]))
    assert "op" not in shell.complete(["state"])
    (message, *_) = shell.complete(["drop"])
    assert shell.session.flight(message).choice is not None


def test_ctrl_c_ends_only_the_command(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shell.session, "step", lambda count: signal.raise_signal(signal.SIGINT))
    loop = asyncio.new_event_loop()
    assert not loop.run_until_complete(shell.do("step"))
    loop.close()
