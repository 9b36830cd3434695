"""Check which exceptions of a server's tasks a failure shows."""

import asyncio

import pytest
from plays import play

from common.host import CallFailed


async def fail(error):
    raise error


async def keep(error):
    """Start a task that fails, and never look at it."""
    task = asyncio.create_task(fail(error))
    await asyncio.sleep(99)
    await task


async def gather(error):
    await asyncio.gather(fail(error), asyncio.sleep(99), return_exceptions=True)


async def wait(error):
    await asyncio.wait([asyncio.create_task(fail(error)), asyncio.create_task(asyncio.sleep(99))])


def notes_after(work, is_killed=False):
    """Return the notes of a test that fails after the server `a` has begun this work."""

    async def scenario(cluster):
        await cluster.start("echo", "a")
        cluster.network.processes["a"].spawn(work(), "work")
        await cluster.sleep(0.1)
        if is_killed:
            await cluster.kill("a")
        raise AssertionError("a wrong answer")

    outcome = play(scenario)
    assert outcome.message == "a wrong answer"
    return outcome.stuck


@pytest.mark.parametrize("is_killed", [False, True])
@pytest.mark.parametrize("group", [gather, wait])
@pytest.mark.parametrize("error", [CallFailed, TimeoutError])
def test_a_task_that_the_server_awaits_with_others_is_not_shown(group, error, is_killed):
    assert notes_after(lambda: group(error()), is_killed) == ""


def test_a_failed_call_in_a_forgotten_task_is_shown_only_while_its_server_lives():
    assert "A task of a ended with this exception" in notes_after(lambda: keep(CallFailed("no reply")))
    assert notes_after(lambda: keep(CallFailed("no reply")), is_killed=True) == ""


def test_another_exception_of_a_killed_server_is_shown():
    error = OSError("after a CallFailed")
    error.__cause__ = CallFailed("no reply")
    assert "OSError: after a CallFailed" in notes_after(lambda: keep(error), is_killed=True)
