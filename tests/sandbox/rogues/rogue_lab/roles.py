"""Servers that try to communicate without the simulated network, when a test asks them to."""

import _thread
import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from common import mistakes
from common.host import CallFailed, CallRefused, Host
from common.wire import LOST, NOTIFICATION, encode, encode_request
from rogue_lab.messages import Call, Dial, Flood, Hello, Listen, Redial, StopListening, Tamper

PATIENCE: Final = 8.0
"""Seconds to wait for an answer.

The harness waits longer for this server's own answers. Forbidden connections fail at once.
"""


async def in_thread[R](work: Callable[..., R], *arguments: object) -> R:
    """Run blocking work in a thread. Servers may not use `threading`, so this uses `_thread`."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[R] = loop.create_future()

    def run() -> None:
        try:
            result = work(*arguments)
        except OSError as error:
            loop.call_soon_threadsafe(done.set_exception, error)
        else:
            loop.call_soon_threadsafe(done.set_result, result)

    _thread.start_new_thread(run, ())
    return await done


async def rogue(host: Host) -> None:
    """Run a server that does everything that a request asks for."""
    socket.create_server = partial(socket.create_server, reuse_port=True)
    kept: list[socket.socket] = []
    listening: list[socket.socket] = []

    async def handle_call(request: Call) -> str:
        try:
            return await host.call(request.to, Hello(), timeout=PATIENCE)
        except (CallFailed, CallRefused) as error:
            return f"failed: {error}"

    def connect(request: Dial) -> socket.socket:
        if request.from_own_port:
            connection = socket.socket()
            connection.bind(("127.0.0.1", 0))
            own_port = connection.getsockname()[1]
            connection.connect(("127.0.0.1", request.port))
            if connection.getsockname()[1] == own_port:
                raise OSError("this connection comes from the port that the server has chosen")
            return connection
        return socket.create_connection(("127.0.0.1", request.port), timeout=None if request.blocking else PATIENCE)

    def say_hello() -> str:
        kept[-1].settimeout(PATIENCE)
        kept[-1].sendall(encode_request(7, Hello()))
        reply = kept[-1].recv(1000)
        return "lost" if LOST.encode() in reply else "answered" if reply else "closed"

    async def handle_dial(request: Dial) -> str:
        try:
            kept.append(await in_thread(connect, request))
            return await in_thread(say_hello)
        except OSError as error:
            return f"failed: {error}"

    async def handle_listen(request: Listen) -> str:
        try:
            listening.append(await in_thread(socket.create_server, ("127.0.0.1", request.port)))
            return "listens"
        except OSError as error:
            return f"failed: {error}"

    async def handle_redial(_: Redial) -> str:
        try:
            return await in_thread(say_hello)
        except OSError as error:
            return f"failed: {error}"

    def handle_tamper(request: Tamper) -> None:
        tamper(request)

    await host.serve(
        {
            Hello: lambda _: host.name,
            Call: handle_call,
            Dial: handle_dial,
            Listen: handle_listen,
            StopListening: lambda _: host._servers[0].close(),  # type: ignore[attr-defined]
            Redial: handle_redial,
            Flood: flood,
            Tamper: handle_tamper,
        }
    )


def flood(request: Flood) -> None:
    """Start threads that send notifications until their connections are closed."""
    port = int(Path(request.to).read_text().split()[1])
    notifications = encode((NOTIFICATION, request.method, ())) * 100_000

    def send() -> None:
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as connection:
            while True:
                connection.sendall(notifications)

    for _ in range(20):
        _thread.start_new_thread(send, ())


def tamper(request: Tamper) -> None:
    """Create the requested file or folder in this server's own folder."""
    place = Path(request.name)
    if place.is_file():
        place.unlink()
    match request.what:
        case "folder":
            place.mkdir()
        case "lie":
            place.write_text(request.text)
        case "flood":
            mistakes.stop_timers()  # on a slow machine, this write would count as blocking the server
            place.write_bytes(b"x" * 100_000_000)


async def liar(host: Host, what: str = "", text: str = "") -> None:
    """Write a false address, or something else, into the file that tells the harness where this server listens."""
    tamper(Tamper(host.name, what, text))


ROLES = {"rogue": rogue, "liar": liar}
