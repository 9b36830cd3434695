"""A client for a running store (`lab up --data DIR`). A store always runs the reference solution."""

import asyncio
import importlib
import os
import traceback
from collections.abc import Coroutine
from pathlib import Path
from threading import Thread
from types import TracebackType
from typing import Any, Final, Self

from common.host import Handlers
from common.protocol import Append, Get, Put
from common.tcp import TcpHost
from labs.live.data_folder import CLIENTS, NET, read_description
from labs.support import shell_words

TIMEOUT: Final = 30.0
"""Seconds to wait for an answer, unless the program chooses another time."""


class NoAnswer(Exception):
    """The store has not answered in time. The client keeps trying: see `Store`."""


class Store:
    """A client of the store whose data is in `folder`. It does one operation at a time.

    If an operation gets no answer within `timeout` seconds, it raises `NoAnswer`. It is not cancelled: the client keeps
    trying in the background, and begins its next operation only after this one. So do not repeat it.
    """

    def __init__(self, folder: str | os.PathLike[str], timeout: float = TIMEOUT) -> None:
        """Connect to the store. Raises `FileNotFoundError` if it is not running."""
        self.timeout = timeout
        path = Path(folder)
        description = read_description(path)
        if description is None or not (path / NET).exists():
            raise FileNotFoundError(
                f"no store is running in {path}. Start it with `lab up LAB --data {shell_words.quote(str(path))}`"
            )
        clerk = importlib.import_module(f"{description.package}.roles").ROLES["clerk"]
        self._loop = asyncio.new_event_loop()
        self._thread = Thread(target=self._loop.run_forever, name="store", daemon=True)
        self._thread.start()
        # The path is resolved now, because the program may change its working folder later.
        self._host = self._wait(_start(clerk, description.clerk, path.resolve()))

    def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        value: str = self._ask(Get(key)).value
        return value

    def put(self, key: str, value: str) -> None:
        """Set the value of `key`. Raises `BadRequest` if it is too long."""
        self._ask(Put(key, value))

    def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`. Raises `BadRequest` if the result would be too long."""
        self._ask(Append(key, value))

    def close(self) -> None:
        """Disconnect. If an operation has no answer yet, it is unknown whether it takes effect."""
        self._wait(_stop(self._host))
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _ask(self, request: Get | Put | Append) -> Any:
        handler = self._host.handlers[type(request)]
        return self._wait(handler(request))

    def _wait[R](self, work: Coroutine[Any, Any, R]) -> R:
        """Run a coroutine in the client's thread, and return its result."""
        try:
            return asyncio.run_coroutine_threadsafe(work, self._loop).result(self.timeout)
        except TimeoutError:
            raise NoAnswer(f"the store has not answered within {self.timeout:g} s. The client keeps trying") from None


class ClerkHost(TcpHost):
    """The host of a clerk that runs inside of this process. The program calls its handlers directly."""

    handlers: Handlers

    async def serve(self, handlers: Handlers) -> None:
        """Keep the handlers for `Store`, instead of listening for requests."""
        self.handlers = handlers


async def _start(clerk: Any, arguments: dict[str, Any], folder: Path) -> ClerkHost:
    host = ClerkHost(CLIENTS, folder, on_crash=traceback.print_exception)
    await clerk(host, **arguments)
    return host


async def _stop(host: ClerkHost) -> None:
    await host.close()
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
