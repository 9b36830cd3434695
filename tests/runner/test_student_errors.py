"""Check that typical errors of students are reported with their file and line, in both worlds.

Each entry of `ERRORS` is a view service with one error. The test must stop at once and report the line that ends with
`# here`.
"""

import re
import time
from pathlib import Path
from textwrap import dedent, indent
from typing import Final, NamedTuple

import pytest

from labs.catalogue.graded_item import World
from labs.catalogue.selection import select_one
from labs.course import inherited_course
from labs.runner.one_test import Runner
from labs.runner.options import TestOptions as Options
from labs.runner.parametrization import Case

SERVER: Final = """
import asyncio
import queue
import threading
import time
from dataclasses import dataclass

from common.host import Host, every
from common.protocol import GetView, Ping, View
from common.wire import Record, Reply, Request


class ViewServer:
    def __init__(self, host: Host) -> None:
        self.host = host
        self.lock = threading.Lock()
        self.async_lock = asyncio.Lock()
        self.view = View(0, "", "")

    async def run(self) -> None:
        await self.host.serve({Ping: self.ping, GetView: self.get_view})

    def get_view(self, request: GetView) -> View:
        return self.view

    async def remember(self, request: Ping) -> str:
        return request.me

"""


class Error(NamedTuple):
    """A typical error of a student."""

    name: str
    code: str
    """The handler of Ping, and possibly other methods of the view service."""
    message: str
    """The failure must contain this text, and also name the line."""


ERRORS: Final = [
    Error(
        "await of host.sleep forgotten",
        """
        async def ping(self, request: Ping) -> View:
            self.host.sleep(0.1)  # here
            return self.view
        """,
        "is an await missing?",
    ),
    Error(
        "await of host.call forgotten",
        """
        async def ping(self, request: Ping) -> View:
            reply = self.host.call("pb-1", GetView())  # here
            return self.view
        """,
        "is an await missing?",
    ),
    Error(
        "await of an own coroutine forgotten",
        """
        def ping(self, request: Ping) -> View:
            self.remember(request)  # here
            return self.view
        """,
        "is an await missing?",
    ),
    Error(
        "a coroutine in a message",
        """
        async def ping(self, request: Ping) -> View:  # here in process
            return View(1, self.remember(request), "")  # here in sim
        """,
        "is an await missing?",
    ),
    Error(
        "a coroutine in a request",
        """
        async def ping(self, request: Ping) -> View:
            return await self.host.call("vs-1", Ping(self.remember(request), 0))  # here
        """,
        "is an await missing?",
    ),
    Error(
        "no return",
        """
        async def ping(self, request: Ping) -> View:  # here
            self.view = View(1, request.me, "")
        """,
        "ViewServer.ping returned None, expected View: every path through it has to return a value",
    ),
    Error(
        "a class as a reply",
        """
        def ping(self, request: Ping) -> View:  # here
            return View
        """,
        "ViewServer.ping returned the class View itself, expected View: write View(…)",
    ),
    Error(
        "a reply of another type",
        """
        def ping(self, request: Ping) -> View:  # here
            return self.view.viewnum
        """,
        "ViewServer.ping returned 0, expected View",
    ),
    Error(
        "time.sleep",
        """
        async def ping(self, request: Ping) -> View:
            time.sleep(0.01)  # here
            return self.view
        """,
        "use await host.sleep(seconds)",
    ),
    Error(
        "a thread",
        """
        async def ping(self, request: Ping) -> View:
            threading.Thread(target=print).start()  # here
            return self.view
        """,
        "use host.spawn(coroutine)",
    ),
    Error(
        "a queue that blocks",
        """
        async def ping(self, request: Ping) -> View:
            return queue.Queue().get()  # here
        """,
        "blocks the whole server",
    ),
    Error(
        "a threading.Lock held across an await",
        """
        async def ping(self, request: Ping) -> View:
            self.host.spawn(self.again())
            with self.lock:
                await self.host.sleep(0.1)
            return self.view

        async def again(self) -> None:
            with self.lock:  # here
                pass
        """,
        "blocks the whole server",
    ),
    Error(
        "a long computation",
        """
        async def ping(self, request: Ping) -> View:
            while True: pass  # here
        """,
        "blocks the whole server",
    ),
    Error(
        "a long call that Python cannot interrupt",
        """
        def ping(self, request: Ping) -> View:
            sum(range(10**12))  # here
        """,
        "blocks the whole server",
    ),
    Error(
        "a blocking call whose errors are caught",
        """
        def ping(self, request: Ping) -> View:
            while True:
                try:
                    self.lock.acquire()  # here
                except BaseException:
                    pass
        """,
        "blocks the whole server",
    ),
    Error(
        "a deadlock",
        """
        async def ping(self, request: Ping) -> View:
            async with self.async_lock:
                return await self.again(request)

        async def again(self, request: Ping) -> View:
            async with self.async_lock:  # here
                return self.view
        """,
        "vs-1 has not answered Ping",
    ),
    Error(
        "an exception in a task",
        """
        async def ping(self, request: Ping) -> View:
            asyncio.create_task(self.fail())
            return self.view

        async def fail(self) -> None:
            raise ValueError("oh no")  # here
        """,
        "ValueError: oh no",
    ),
    Error(
        "a handler without a parameter",
        """
        async def run(self) -> None:
            await self.host.serve({Ping: self.ping, GetView: self.get_view})  # here

        def ping(self) -> View:
            return self.view
        """,
        "ViewServer.ping handles Ping, so it needs one parameter, the request",
    ),
    Error(
        "a handler that was called",
        """
        async def run(self) -> None:
            await self.host.serve({Ping: self.get_view(Ping("", 0)), GetView: self.get_view})  # here
        """,
        "expected a function: write it without ()",
    ),
    Error(
        "a field that could be one of two messages",
        """
        async def run(self) -> None:
            class DoGet(Request[View]):
                key: str

            class DoWrite(Request[View]):
                key: str

            class Forward(Request[View]):
                write: DoWrite | DoGet

            await self.host.serve({Forward: self.get_view})  # here
        """,
        "Forward.write is a DoWrite | DoGet, which cannot be sent: DoWrite and DoGet look the same when they arrive",
    ),
    Error(
        "a wrong reply after a right one",
        """
        def ping(self, request: Ping) -> View:  # here
            self.pings = getattr(self, "pings", 0) + 1
            return self.view if self.pings == 1 else View(1, request.me, None)
        """,
        "the test's Ping with an error: ViewServer.ping returned a wrong View: backup is None, expected str",
    ),
]

COMMON_ERRORS: Final = [
    Error(
        "a method that is not called",
        """
        def ping(self, request: Ping) -> View:
            self.age = self.host.now - 1.0  # here
        """,
        "Call the method with ()",
    ),
    Error(
        "a typo that gather hides",
        """
        async def ping(self, request: Ping) -> View:
            await asyncio.gather(self.ask(), return_exceptions=True)
            return self.view

        async def ask(self) -> View:
            return self.veiw  # here
        """,
        "A task of vs-1 raised AttributeError",
    ),
    Error(
        "a message with @dataclass",
        """
        @dataclass  # here
        class Answer(Reply):
            ok: bool
        """,
        "Remove @dataclass",
    ),
    Error(
        "an empty address",
        """
        async def ping(self, request: Ping) -> View:
            return await self.host.call(self.view.primary, GetView())  # here
        """,
        "the empty address ''",
    ),
    Error(
        "None as an address",
        """
        async def ping(self, request: Ping) -> View:
            return await self.host.call(None, GetView())  # here
        """,
        "the empty address None",
    ),
    Error(
        "a class as a request",
        """
        async def ping(self, request: Ping) -> View:
            return await self.host.call("vs-1", GetView)  # here
        """,
        "write GetView(…)",
    ),
    Error(
        "an action that was called",
        """
        async def ping(self, request: Ping) -> View:
            await every(self.host, 0.1, self.remember(request))  # here
        """,
        "write it without ()",
    ),
    Error(
        "spawn of a function",
        """
        async def ping(self, request: Ping) -> View:
            self.host.spawn(self.run)  # here
        """,
        "Call the function",
    ),
    Error(
        "a request without a handler",
        """
        class Forward(Request[View]):
            pass

        async def ping(self, request: Ping) -> View:
            return await self.host.call("vs-1", self.Forward())  # here
        """,
        "Add a handler",
    ),
    Error(
        "a lock without async",
        """
        async def ping(self, request: Ping) -> View:
            with self.async_lock:  # here
                return self.view
        """,
        "'async with'",
    ),
    Error(
        "await of a plain function",
        """
        async def ping(self, request: Ping) -> View:
            return await self.get_view(GetView())  # here
        """,
        "Remove this `await`",
    ),
]
"""For these errors, the text and the line must be at the top of the message."""


def failure(submission: Path, world: World, code: str, folder: Path) -> str:
    """Test a view service with this code, and return the text of the failure."""
    package = submission / "lab1_pbservice"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "server.py").write_text(SERVER + indent(dedent(code), "    "))
    (package / "roles.py").write_text(
        "from lab1_pbservice.server import ViewServer\n\n"
        "async def viewserver(host):\n    await ViewServer(host).run()\n\nROLES = {'viewserver': viewserver}\n"
    )
    runner = Runner(f"test-{time.time_ns()}", Options(course=inherited_course(), submission=submission, record=False))
    try:
        report = runner.run(Case(select_one(inherited_course(), "lab1::test_first_primary"), world, [1], folder))
    finally:
        runner.close()
    assert report.failure is not None, "the error was not noticed"
    print(report.status, report.failure.text())
    return report.failure.text()


@pytest.mark.sampled
@pytest.mark.parametrize("world", [pytest.param("process", marks=pytest.mark.slow), "sim"])
@pytest.mark.parametrize("error", ERRORS, ids=[error.name for error in ERRORS])
def test_the_error_is_named_with_its_line(tmp_path: Path, world: World, error: Error) -> None:
    text = failure(tmp_path / "mine", world, error.code, tmp_path / "run")
    lines = (tmp_path / "mine" / "lab1_pbservice" / "server.py").read_text().splitlines()
    (number,) = [number for number, line in enumerate(lines, 1) if line.endswith(("# here", f"# here in {world}"))]
    assert error.message in text
    assert re.search(rf'lab1_pbservice/server.py(", line |:){number} ?,? in ', text)


@pytest.mark.sampled
@pytest.mark.parametrize("world", [pytest.param("process", marks=pytest.mark.slow), "sim"])
@pytest.mark.parametrize("error", COMMON_ERRORS, ids=[error.name for error in COMMON_ERRORS])
def test_a_small_error_is_explained_in_the_first_lines(tmp_path: Path, world: World, error: Error) -> None:
    top = "\n".join(failure(tmp_path / "mine", world, error.code, tmp_path / "run").splitlines()[:4])
    assert error.message in top
    assert re.search(r"lab1_pbservice/server.py:\d+ in .*# here", top)


def test_a_wrong_reply_does_not_blame_the_line_of_the_def(tmp_path: Path) -> None:
    code = "def ping(self, request: Ping) -> View:\n    return 7\n"
    text = failure(tmp_path / "mine", "sim", code, tmp_path / "run")
    assert "in ping: (the function begins at this line)" in text
    assert "def ping" not in text
