"""The `Host` of a real process: calls over TCP on this machine, with MessagePack-RPC.

Connections stay open and are shared: many calls can be in flight on one connection, and replies come in any order.
If several frames for the same peer are ready in one iteration of the event loop, they are sent together.

Each call first checks the link. If the socket file is gone, the call fails. If it has been replaced, a new connection
is made. In each iteration of the event loop, a socket file is checked only once.
"""

import asyncio
import math
import os
import socket
import sys
from collections.abc import Callable, Coroutine
from datetime import datetime
from functools import partial
from pathlib import Path
from random import Random
from time import monotonic
from types import CoroutineType
from typing import Any, Final, TypeVar, cast

from common import links, platforms
from common.disk import Disk
from common.exception_text import traceback_text
from common.host import CALL_TIMEOUT, BadRequest, CallFailed, CallRefused, Handlers
from common.snapshot import Snapshot, UnansweredCall
from common.storage import find_disk
from common.wire import (
    LOST,
    MAX_FRAME,
    FrameReader,
    Malformed,
    Methods,
    Request,
    RequestFrame,
    ResponseFrame,
    UnreadableReply,
    decode_frame,
    decode_result,
    decode_single,
    encode_error,
    encode_request,
    error_text,
)

R = TypeVar("R")

MAX_CONNECTIONS: Final = 4096
"""The maximum number of open connections of a server. Any further connection is closed at once."""
MAX_RUNNING: Final = 10_000
"""At most this many requests of one connection run at the same time. Later ones wait in the socket."""
MAX_UNSENT: Final = 2 * MAX_FRAME
"""The maximum number of unsent bytes on a connection. If there are more, new calls fail, and a new reply closes the
connection."""
MAX_TOGETHER: Final = 40
"""At most this many frames are sent together. If we waited for more, the peer would be idle in the meantime."""
WRITE_AT_ONCE: Final = 512
"""uvloop writes up to this many bytes at once. If there are more, it waits for the next iteration of the event loop."""
UNPACED: Final = b"reno"
"""The congestion control algorithm of our connections. Every Linux has it. Others, such as BBR, delay our messages."""
TIMEOUT_GRAIN: Final = 0.02
"""At least this many seconds lie between two checks for calls that have timed out."""


class Channel(asyncio.Protocol):
    """One end of a connection. It splits incoming bytes into frames, and sends frames together."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.transport: asyncio.Transport | None = None
        self._reader = FrameReader()
        self._unsent: list[bytes] = []
        self.writing_paused = False
        """Whether writing must pause until the peer has read more."""
        self._pauses: set[str] = set()
        """The reasons why nothing is read at the moment."""
        self._one_by_one = False
        """Whether the latest bytes were exactly one frame. Then the next bytes are probably one frame, too."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)  # uvloop's class is not declared as a subclass
        self._one_by_one = True  # most connections begin like this
        self.transport.set_write_buffer_limits(high=WRITE_AT_ONCE)
        platforms.set_congestion_control(transport.get_extra_info("socket"), UNPACED)
        if self._unsent:
            self._flush()

    def send(self, frame: bytes, alone: bool = False) -> None:
        """Send a frame at the end of this iteration of the event loop, or as soon as there is a connection.

        `alone` means that no other request is in progress. Then the frame is sent at once, because there are probably
        no more frames to send together with it.
        """
        assert len(frame) <= MAX_FRAME, f"a message has {len(frame)} bytes, but {MAX_FRAME} is the limit: split it"
        if alone and self._one_by_one and not self._unsent:
            self._write(frame)
            return
        self._unsent.append(frame)
        if self.transport is None:
            return
        if len(self._unsent) == 1:
            self.loop.call_soon(self._flush)
        elif len(self._unsent) == MAX_TOGETHER:
            self._flush()

    def _flush(self) -> None:
        frames, self._unsent = self._unsent, []
        if frames:
            self._write(b"".join(frames))

    def _write(self, data: bytes) -> None:
        if self.transport is not None and not self.transport.is_closing():
            self.transport.write(data)

    def backlog(self) -> int:
        """Return the number of written bytes that the peer has not read yet."""
        return self.transport.get_write_buffer_size() if self.transport is not None else 0

    def buffered(self) -> int:
        """Return the number of bytes in memory for messages that the peer has not read, or not finished."""
        return self.backlog() + self._reader.unfinished + self._reader.longest

    def pause_writing(self) -> None:
        self.writing_paused = True

    def resume_writing(self) -> None:
        self.writing_paused = False

    def pause_reading(self, paused: bool, reason: str = "the receiver is slow") -> None:
        """Stop reading for this reason. If `paused` is false, continue, unless there is another reason."""
        if paused == (reason in self._pauses) or self.transport is None or self.transport.is_closing():
            return
        self._pauses ^= {reason}
        if self._pauses:
            self.transport.pause_reading()
        else:
            self.transport.resume_reading()

    def data_received(self, data: bytes) -> None:
        try:
            if self._one_by_one and (single := decode_single(data)) is not None:
                self.frame_received(single)
                return
            frames = self._reader.feed(data)
            self._one_by_one = len(frames) == 1 and self._reader.is_between_frames
            for frame in frames:
                self.frame_received(decode_frame(frame))
        except Malformed as error:
            self.malformed(str(error))
            self.abort()

    def frame_received(self, frame: RequestFrame | ResponseFrame) -> None:
        """Handle one message. Raises `Malformed` if a client gets a request, or a server gets a response."""
        raise NotImplementedError

    def malformed(self, reason: str) -> None:
        """Report that the peer sent something other than MessagePack-RPC. The connection is closed after this."""

    def abort(self) -> None:
        """Close the connection now."""
        if self.transport is not None:
            self.transport.abort()


class Client(Channel):
    """The client's end of a connection. Requests that are made before it is connected are sent as soon as it is."""

    def __init__(self, endpoint: links.Endpoint, identity: links.Identity | None = None) -> None:
        super().__init__()
        self.endpoint = endpoint
        self.identity = identity
        self.closed = False
        self._retired = False
        self._calls: dict[int, tuple[asyncio.Future[Any], type[Request[Any]], float, float]] = {}
        """The calls in progress, by message id: future reply, type of request, start time and deadline."""
        self.asked = 0
        """The number of requests so far. The next message id is derived from this."""
        self._timer: asyncio.TimerHandle | None = None
        self._sweep_at = math.inf
        """When the timer looks for calls that have timed out. Infinity if no timer is set."""
        self._connecting = self.loop.create_task(self._connect())

    async def _connect(self) -> None:
        try:
            await self.loop.create_connection(lambda: self, self.endpoint.host, self.endpoint.port)
        except OSError as error:
            self.connection_lost(error)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        if self.closed:
            self.abort()

    def ask(self, request: Request[R], timeout: float = CALL_TIMEOUT) -> asyncio.Future[R]:
        """Send a request and return a future of its reply.

        Raises the same exceptions as `Host.call`, either at once or through the future.
        """
        if self.closed:
            raise CallFailed(f"the connection to {self.endpoint.host}:{self.endpoint.port} is closed")
        if self.writing_paused and self.backlog() > MAX_UNSENT:
            raise CallFailed(
                f"{self.endpoint.host}:{self.endpoint.port} does not read: {self.backlog()} bytes to it are waiting"
            )
        msgid = self.asked & 0xFFFFFFFF
        self.asked += 1
        future: asyncio.Future[R] = self.loop.create_future()
        now = self.loop.time()
        alone = not self._calls
        self._calls[msgid] = (future, type(request), now, now + timeout)
        self.send(encode_request(msgid, request), alone)
        if now + timeout + TIMEOUT_GRAIN < self._sweep_at:
            self._set_timer(now + timeout)
        return future

    def _set_timer(self, deadline: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._sweep_at = max(deadline, self.loop.time() + TIMEOUT_GRAIN)
        self._timer = None if deadline == math.inf else self.loop.call_at(self._sweep_at, self._sweep)

    def _sweep(self) -> None:
        now = self.loop.time()
        for msgid in [msgid for msgid, (_, _, _, deadline) in self._calls.items() if deadline <= now]:
            future, request, _, _ = self._calls.pop(msgid)
            if not future.done():
                future.set_exception(CallFailed(f"no reply to {request.__name__} in time"))
        self._set_timer(min((deadline for _, _, _, deadline in self._calls.values()), default=math.inf))
        if self._retired and not self._calls:
            self.close()

    def frame_received(self, frame: RequestFrame | ResponseFrame) -> None:
        if isinstance(frame, RequestFrame):
            raise Malformed(f"expected a response, got the request {frame.method[:100]!r}")
        call = self._calls.pop(frame.msgid, None)
        if call is None:
            return  # the call had timed out
        future, request, _, _ = call
        if not future.done():
            if frame.error is None:
                try:
                    future.set_result(decode_result(request, frame.result))
                except ValueError as error:
                    future.set_exception(CallRefused(f"cannot read the reply to {request.__name__}: {error}"))
            elif frame.error == LOST:
                future.set_exception(CallFailed(LOST))
            else:
                future.set_exception(CallRefused(f"{request.__name__} was refused: {frame.error}"))
        if self._retired and not self._calls:
            self.close()

    def malformed(self, reason: str) -> None:
        print(f"{self.endpoint.host}:{self.endpoint.port} sent an invalid message: {reason}", file=sys.stderr)

    def under_way(self) -> list[tuple[str, float]]:
        """Return all calls without a reply: the name of the request, and how many seconds ago it was sent."""
        now = self.loop.time()
        return [
            (request.__name__, now - asked)
            for future, request, asked, _ in self._calls.values()
            if not future.done()  # the caller may have stopped waiting
        ]

    def retire(self) -> None:
        """Close the connection as soon as the calls in progress are done. Do not make new calls after this."""
        self._retired = True
        if not self._calls:
            self.close()

    def close(self) -> None:
        """Close the connection now. Calls in progress fail."""
        self.abort()
        self.connection_lost(None)

    def connection_lost(self, exc: Exception | None) -> None:
        self.closed = True
        self._set_timer(math.inf)
        calls, self._calls = self._calls, {}
        for future, request, _, _ in calls.values():
            if not future.done():
                reason = f": {str(exc) or type(exc).__name__}" if exc is not None else ""
                future.set_exception(CallFailed(f"no reply to {request.__name__}, the connection ended{reason}"))


class Served(Channel):
    """The server's end of a connection."""

    def __init__(self, host: TcpHost, handlers: Handlers, methods: Methods) -> None:
        super().__init__()
        self._host = host
        self._handlers = handlers
        self._methods = methods
        self._running = 0
        self._has_input_ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._host.connections.add(self)
        if len(self._host.connections) > MAX_CONNECTIONS:
            self._host.log(f"closed a new connection: {MAX_CONNECTIONS} are open, which is the limit")
            self.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._host.connections.discard(self)

    def eof_received(self) -> bool:
        """Keep the connection open for the missing replies: the peer may have closed only its sending side.

        A peer that has died looks the same, and a handler may never return. So the wait is limited.
        """
        self._has_input_ended = True
        if self._running:
            self.loop.call_later(CALL_TIMEOUT, self._close)
        else:
            self._close()
        return True

    def _close(self) -> None:
        self._flush()
        if self.transport is not None:
            self.transport.close()

    def malformed(self, reason: str) -> None:
        self._host.log(f"closed a connection: {reason}")

    def frame_received(self, frame: RequestFrame | ResponseFrame) -> None:
        if isinstance(frame, ResponseFrame):
            raise Malformed("expected a request, got a response")
        self._host.received += 1
        try:
            request = self._methods.decode(frame.method, frame.params)
        except ValueError as error:
            self._refuse(frame.msgid, error)
            return
        try:
            outcome = self._handlers[type(request)](request)
            if isinstance(outcome, asyncio.Future):
                self._running += 1
                outcome.add_done_callback(partial(self._finish, frame.msgid, type(request)))
                self._throttle()
            elif isinstance(outcome, CoroutineType):
                self._running += 1
                # An exception in this task stops the server, so it can skip the task factory of `TaskBugs`.
                task = asyncio.Task(self._wait(frame.msgid, type(request), outcome), loop=self.loop, name=frame.method)
                self._host.tasks.add(task)
                task.add_done_callback(self._host.tasks.discard)
                self._throttle()
            else:
                self._answer(frame.msgid, type(request), outcome)
        except BadRequest as error:
            self._refuse(frame.msgid, error)
        except SystemExit:
            raise  # the process ends with this status
        except BaseException as error:  # any other exception in a handler is a bug, and stops the server
            self._host.crash(error)

    async def _wait(self, msgid: int | None, method: type[Request[Any]], outcome: Coroutine[Any, Any, Any]) -> None:
        try:
            reply = await outcome
            self._one_less()
            self._answer(msgid, method, reply)
        except BadRequest as error:
            self._one_less()
            self._refuse(msgid, error)
        except asyncio.CancelledError, GeneratorExit, SystemExit:
            raise
        except BaseException as error:
            self._host.crash(error)

    def _finish(self, msgid: int | None, method: type[Request[Any]], outcome: asyncio.Future[Any]) -> None:
        if outcome.cancelled():
            return  # this process is ending
        self._one_less()
        try:
            self._answer(msgid, method, outcome.result())
        except BadRequest as error:
            self._refuse(msgid, error)
        except Exception as error:
            self._host.crash(error)

    def _one_less(self) -> None:
        self._running -= 1
        if self._has_input_ended and not self._running:
            self.loop.call_soon(self._close)  # the last reply is sent first
        if self._pauses:
            self._throttle()

    def _answer(self, msgid: int | None, method: type[Request[Any]], reply: Any) -> None:
        if msgid is None:
            return
        try:
            self.send(self._methods.encode_reply(method, reply, msgid), alone=not self._running)
        except UnreadableReply as error:
            self._refuse(msgid, error)
        if self.writing_paused and self.backlog() > MAX_UNSENT:
            self.malformed(f"the peer does not read: {self.backlog()} bytes of answers are waiting")
            self.abort()

    def _refuse(self, msgid: int | None, error: Exception) -> None:
        if msgid is not None:
            self.send(encode_error(msgid, error_text(error)))

    # If a peer sends requests too fast, or does not read its answers, we stop reading from it until it has caught up.

    def pause_writing(self) -> None:
        super().pause_writing()
        self._throttle()

    def resume_writing(self) -> None:
        super().resume_writing()
        self._throttle()

    def _throttle(self) -> None:
        self.pause_reading(self.writing_paused or self._running > MAX_RUNNING)


def stop_process(error: BaseException) -> None:
    """Handle a bug in a server that runs as a process: write a traceback to its log, and end the process."""
    try:
        vars(sys.stderr).pop("write", None)  # the harness reads the traceback, so it gets no times (`main._stamp`)
        sys.stderr.write(traceback_text(error))
        sys.stdout.flush()
        sys.stderr.flush()
    finally:  # the server may have closed or replaced these streams
        os._exit(1)


class TcpHost:
    """The `Host` of one process. `net` is the folder of socket files."""

    connection_type = Served

    def __init__(self, name: str, net: Path, on_crash: Callable[[BaseException], None] = stop_process) -> None:
        self.name = links.check_name(name)
        self.lives = links.live(net, name)
        self.random = Random()
        self.disk: Disk | None = find_disk(self, net / name / links.DISK)
        self.connections: set[Served] = set()
        self.crash = on_crash
        self._net = net
        self._loop = asyncio.get_running_loop()
        self.tasks: set[asyncio.Task[None]] = set()
        """All tasks that are still running. Without a reference to them, Python could garbage-collect them."""
        self._clients: dict[str, Client] = {}
        self._asked_before = 0
        """The number of requests on earlier connections, which were replaced by newer ones."""
        self.received = 0
        """Requests received so far."""
        self._paths: dict[str, str] = {}
        self._looked: dict[str, Client] = {}
        """For each address, the connection whose link was already checked in this iteration of the event loop."""
        self._servers: list[asyncio.Server] = []

    def now(self) -> float:
        """Return the seconds on a clock that never goes backward. uvloop's own clock counts only whole milliseconds."""
        return monotonic()

    async def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`."""
        await asyncio.sleep(seconds)

    def spawn(self, coroutine: Coroutine[Any, Any, None], name: str = "") -> asyncio.Task[None]:
        """Run a coroutine in the background. If it raises an exception, the process stops, with a traceback."""
        task = asyncio.Task(coroutine, loop=self._loop, name=name or getattr(coroutine, "__qualname__", ""))
        self.tasks.add(task)
        task.add_done_callback(self._ended)
        return task

    def _ended(self, task: asyncio.Task[None]) -> None:
        self.tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self.crash(error)  # a bug in the server

    async def serve(self, handlers: Handlers) -> None:
        """Listen on a free port of this machine, and write the socket file."""
        methods = Methods(handlers)
        address = os.environ.get(links.ADDRESS, "127.0.0.1")
        listener = socket.create_server((address, 0), backlog=1024)  # uvloop would take 3 ms to resolve the address
        server = await self._loop.create_server(
            lambda: self.connection_type(self, handlers, methods), sock=listener, backlog=1024
        )
        self._servers.append(server)
        host, port = listener.getsockname()
        links.publish(self._net, self.name, self.name, links.Endpoint(host, port))

    async def call(self, address: str, request: Request[R], timeout: float = CALL_TIMEOUT) -> R:
        """Send a request to `address`, if there is a link to it. Raises `CallFailed` and `CallRefused`."""
        client = self._looked.get(address)
        try:
            if client is None or client.closed:
                client = self._look(address)
            reply = client.ask(request, timeout)
        except CallFailed:
            # Let the other tasks run, as in the simulation. A retry without a pause would block the whole server.
            await asyncio.sleep(0)
            raise
        try:
            return await reply
        except CallRefused as error:
            raise CallRefused(f"{self.name} called {address}: {error}") from None

    def _look(self, address: str) -> Client:
        """Return a connection to the server that the link leads to now. Raises `CallFailed` if the link is cut."""
        path = self._paths.get(address)
        if path is None:
            path = self._paths[address] = str(self._net / self.name / links.check_address(address))
        identity = links.look(path)
        if identity is None:
            raise CallFailed(f"{self.name} has no link to {address}")
        client = self._clients.get(address)
        if client is None or client.closed or client.identity != identity:
            client = self._connect(address, path, identity)
        if not self._looked:
            self._loop.call_soon(self._looked.clear)
        self._looked[address] = client
        return client

    def _connect(self, address: str, path: str, identity: links.Identity) -> Client:
        old = self._clients.pop(address, None)
        if old is not None:
            self._asked_before += old.asked
            old.retire()
        try:
            endpoint = links.read(path)
        except ValueError as error:
            raise CallFailed(str(error)) from None
        if endpoint is None:
            raise CallFailed(f"{self.name} has no link to {address}")
        client = self._clients[address] = Client(endpoint, identity)
        return client

    def snapshot(self) -> Snapshot:
        """Return the calls of this server that have no reply yet, and the number of requests that it has sent."""
        waiting = [
            UnansweredCall(address, request, seconds)
            for address, client in self._clients.items()
            for request, seconds in client.under_way()
        ]
        asked = self._asked_before + sum(client.asked for client in self._clients.values())
        return Snapshot("running", waiting, requests=asked)

    def log(self, text: str) -> None:
        """Print one line with the time of day. The harness saves the standard output as this server's log."""
        print(f"{datetime.now():%H:%M:%S.%f} {self.name} {text}", flush=True)

    async def close(self) -> None:
        """Close all connections and cancel all tasks of this host. The process itself continues."""
        for server in self._servers:
            server.close()
        await asyncio.sleep(0)  # a connection that was just accepted joins `connections` in the next iteration
        for channel in [*self.connections, *self._clients.values()]:
            channel.abort()
        for task in list(self.tasks):
            task.cancel()
        await asyncio.gather(*self.tasks, return_exceptions=True)


async def ask_once(endpoint: links.Endpoint, request: Request[R], timeout: float = CALL_TIMEOUT) -> R:
    """Make one call on a new connection. The harness and the tools use this, because they have no links."""
    client = Client(endpoint)
    try:
        return await client.ask(request, timeout)
    finally:
        client.close()
        await asyncio.sleep(0)  # let the event loop close the socket now, because the program may end after this call
