"""Test which exceptions of tasks are logged."""

import asyncio

from common.host import CallFailed
from common.task_bugs import TaskBugs


class Rejected(ValueError):
    pass


async def fail(error):
    raise error


def test_only_likely_bugs_are_logged_and_each_type_once():
    lines = []
    bugs = TaskBugs(lines.append)
    errors = [CallFailed(), TimeoutError(), Rejected(), asyncio.CancelledError(), KeyError(1), KeyError(2)]

    async def main():
        tasks = [bugs.create_task(asyncio.get_running_loop(), fail(error)) for error in errors]
        await asyncio.gather(*tasks, return_exceptions=True)

    asyncio.run(main())
    (line,) = lines
    assert "KeyError: 1" in line
    assert line.endswith("in fail: raise error")
