"""The panel: a page in the browser that shows a live cluster and sends it the same commands as the terminal.

The panel can only be reached from this machine, at an address with a secret token. Other pages in the browser cannot
use it: every request must name a loopback host, and every WebSocket must come from the panel's own page. Texts from
servers and clients are sent as JSON and never inserted as HTML, so they cannot run scripts in the page.
"""

import asyncio
import contextlib
import re
import secrets
import socket
from collections import deque
from collections.abc import Sequence
from importlib import resources
from typing import Any, Final

import msgspec
from aiohttp import WSMsgType, web

from labs.live import session_scripts
from labs.live.command_table import SESSION_TOPIC, CommandSession, LiveCommand, choices_of, complete
from labs.live.live_session import COMMAND_ERRORS, ExecutedCommand
from labs.live.network_commands import NETWORK_TOPIC
from labs.live.server_commands import SERVERS_TOPIC
from labs.report.columnar_trace import kinds_module
from labs.support.files import is_system_file
from labs.support.paths import HARNESS_FOLDER
from labs.traces.events import Event
from labs.traces.recorder import Recorder
from labs.traces.state_table_builder import RoleChange

UPDATE_INTERVAL: Final = 0.25
"""Seconds between two updates of the page."""
MAX_BACKLOG_EVENTS: Final = 30_000
"""When a page is opened, it gets this many of the newest events of the trace."""
MAX_TRANSCRIPT_LINES: Final = 500
"""When a page is opened, it gets this many of the newest lines of the transcript (commands and answers)."""
MAX_MESSAGE_BYTES: Final = 64 * 1024
"""The greatest size of a message from the page."""
HEARTBEAT_INTERVAL: Final = 20.0
"""Seconds between two pings on a WebSocket."""
CLOSE_TIMEOUT: Final = 0.5
"""Seconds to wait for each WebSocket to close."""
LOOPBACK_HOST: Final = re.compile(r"(localhost|127\.0\.0\.1|\[::1\])(:\d+)?")
"""The values that a request's Host header may have. Through a tunnel, the browser names the port of the near end."""
CONTENT_SECURITY_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
HEADERS: Final = {
    "Content-Security-Policy": CONTENT_SECURITY_POLICY,
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-store",
}
CONTENT_TYPES: Final = {"js": "text/javascript", "css": "text/css", "html": "text/html"}


class PanelRequest(msgspec.Struct, forbid_unknown_fields=True):
    """A request from the page."""

    id: int
    """The page chooses this number. The answer contains the same number."""
    line: str | None = None
    """A command to carry out."""
    complete: list[str] | None = None
    """The words that the user has typed so far. The answer contains the possible next words."""
    save: str | None = None
    """The format in which to return the session: a script ("lab") or a test ("py")."""


class Panel:
    """The web server of the panel. It sends the page and keeps it up to date."""

    def __init__(self, session: CommandSession, recorder: Recorder) -> None:
        self.token = secrets.token_urlsafe(24)
        self._session = session
        self._header = recorder.header
        self._pages: set[web.WebSocketResponse] = set()
        """The WebSocket of each open page."""
        self._events: deque[tuple[Event, list[RoleChange]]] = deque(maxlen=MAX_BACKLOG_EVENTS)
        """The newest events of the trace. Each comes with the servers' labels, such as "primary", that it changed."""
        self._unsent: list[tuple[Event, list[RoleChange]]] = []
        """Events that were not sent to the pages yet."""
        self._transcript: deque[dict[str, Any]] = deque(maxlen=MAX_TRANSCRIPT_LINES)
        self._files = _files()
        self._runner: web.AppRunner | None = None
        self._updating: asyncio.Task[None] | None = None
        self._encode = msgspec.json.Encoder().encode
        recorder.subscribe(self._on_event)
        session.hearers.append(lambda text: self._note({"notice": text}))
        session.followers.append(self._on_command)

    # --- start and end -----------------------------------------------------------------------------------------------

    async def start(self, listener: socket.socket) -> str:
        """Start the server on a listening socket, and return the address of the page."""
        app = web.Application(middlewares=[self._guard])
        app.add_routes(
            [
                web.get("/", self._index),
                web.get("/ws", self._connect),
                web.get("/{folder:static|diagram}/{name}", self._static),
            ]
        )
        app.on_response_prepare.append(_add_headers)
        self._runner = web.AppRunner(app, access_log=None)
        await self._runner.setup()
        await web.SockSite(self._runner, listener).start()
        host, port = self._runner.addresses[0]
        self._updating = asyncio.create_task(self._update_pages())
        return f"http://{host}:{port}/?token={self.token}"

    async def close(self) -> None:
        """Close all connections and stop the server."""
        if self._updating is not None:
            self._updating.cancel()
        for websocket in list(self._pages):
            with contextlib.suppress(Exception):
                await asyncio.wait_for(websocket.close(), CLOSE_TIMEOUT)
        if self._runner is not None:
            await self._runner.cleanup()

    # --- access control ----------------------------------------------------------------------------------------------

    @web.middleware
    async def _guard(self, request: web.Request, handler: Any) -> web.StreamResponse:
        """Refuse a request that names another host, or comes from another page."""
        if not LOOPBACK_HOST.fullmatch(request.host):
            raise web.HTTPForbidden(text="The panel answers only at localhost or 127.0.0.1. From afar, use ssh -L.\n")
        origin = request.headers.get("Origin")
        if origin is not None and origin.removeprefix("http://") != request.host:
            raise web.HTTPForbidden(text="expected a request from the panel's own page, not from another origin\n")
        response: web.StreamResponse = await handler(request)
        return response

    def _check_token(self, request: web.Request) -> None:
        given = request.query.get("token", "")
        if not secrets.compare_digest(given.encode(), self.token.encode()):
            raise web.HTTPForbidden(text="expected the address with the token that `lab up --web` has printed\n")

    # --- responses ---------------------------------------------------------------------------------------------------

    async def _index(self, request: web.Request) -> web.Response:
        self._check_token(request)
        return web.Response(text=self._files["static/panel.html"], content_type=CONTENT_TYPES["html"])

    async def _static(self, request: web.Request) -> web.Response:
        name = f"{request.match_info['folder']}/{request.match_info['name']}"
        if name not in self._files:
            raise web.HTTPNotFound
        return web.Response(text=self._files[name], content_type=CONTENT_TYPES[_extension(name)])

    async def _connect(self, request: web.Request) -> web.WebSocketResponse:
        self._check_token(request)
        if "Origin" not in request.headers:
            raise web.HTTPForbidden(text="expected a WebSocket of the panel's own page\n")
        websocket = web.WebSocketResponse(heartbeat=HEARTBEAT_INTERVAL, max_msg_size=MAX_MESSAGE_BYTES, compress=False)
        await websocket.prepare(request)
        await self._send(websocket, self._hello())
        self._pages.add(websocket)
        tasks: set[asyncio.Task[None]] = set()
        try:
            async for message in websocket:
                if message.type is not WSMsgType.TEXT:
                    break
                task = asyncio.create_task(self._answer(websocket, message.data))
                tasks.add(task)
                task.add_done_callback(tasks.discard)
        finally:
            self._pages.discard(websocket)
            for task in tasks:
                task.cancel()
        return websocket

    def _hello(self) -> dict[str, Any]:
        """Return the first message to a page."""
        suite = self._session.shape.suite
        general_topics = (SERVERS_TOPIC, NETWORK_TOPIC, SESSION_TOPIC)
        specific = [each for each in self._session.commands if each.topic not in general_topics]
        general = [each for each in self._session.commands if each.topic in general_topics]
        return {
            "hello": {
                "suite": suite.name,
                "title": suite.title,
                "commands": [_command_fields(each) for each in specific + general],
                "experiments": [msgspec.to_builtins(each) for each in self._session.shape.experiments],
                "transcript": list(self._transcript),
                "header": self._header,
                **_with_roles(self._events),
            },
            **self._state(),
        }

    def _state(self) -> dict[str, Any]:
        return {"picture": self._session.picture(), "choices": choices_of(self._session)}

    async def _answer(self, websocket: web.WebSocketResponse, text: str) -> None:
        """Answer a message from a page. `text` should be an `PanelRequest` in JSON."""
        try:
            ask = msgspec.json.decode(text, type=PanelRequest)
        except msgspec.DecodeError as error:
            await self._send(websocket, {"refused": str(error)})
            return
        answer: dict[str, Any] = {"answer": ask.id}
        if ask.line is not None:
            answer |= await self._execute(ask.line)
        if ask.complete is not None:
            answer["completions"] = complete(self._session, ask.complete)
        if ask.save is not None:
            answer["text"] = (
                session_scripts.as_test(self._session) if ask.save == "py" else session_scripts.as_script(self._session)
            )
        await self._send(websocket, answer)

    async def _execute(self, line: str) -> dict[str, Any]:
        """Carry out a command from a page, and return the fields for the answer."""
        first_new = len(self._session.entries)
        try:
            answer = await session_scripts.execute_or_quit(self._session, line)
            failed = False
        except session_scripts.Quit:
            self._session.ended_by_panel.set()
            answer = "the session ends"
            failed = False
        except COMMAND_ERRORS as error:
            answer = str(error)
            failed = True
        # If the session has recorded the command, the page gets its answer as a line of the transcript. Otherwise, the
        # page must show the answer that is returned here.
        recorded = any(entry.line == line.strip() for entry in self._session.entries[first_new:])
        return {"said": answer, "failed": failed, "recorded": recorded}

    # --- updates -----------------------------------------------------------------------------------------------------

    def _on_event(self, event: Event) -> None:
        event_with_roles = (event, self._session.table.take_roles(event=0))  # `_with_roles` sets the real index
        self._events.append(event_with_roles)
        self._unsent.append(event_with_roles)

    def _on_command(self, entry: ExecutedCommand) -> None:
        self._note({"at": entry.began, "line": entry.line, "said": entry.said, "failed": entry.failed})

    def _note(self, line: dict[str, Any]) -> None:
        """Add a line to the transcript, and send it to all pages."""
        self._transcript.append(line)
        self._broadcast({"transcript": line})

    async def _update_pages(self) -> None:
        """Regularly send the time and the new events to all pages, and also the cluster's state if it has changed."""
        last_fingerprint = b""
        while True:
            await asyncio.sleep(UPDATE_INTERVAL)
            if not self._pages:
                self._unsent.clear()
                last_fingerprint = b""
                continue
            state = self._state()
            update = {"now": state["picture"].now, **_with_roles(self._unsent)}
            self._unsent = []
            fingerprint = self._fingerprint(state)
            if fingerprint != last_fingerprint:
                update |= state
            self._broadcast(update)
            last_fingerprint = fingerprint

    def _fingerprint(self, state: dict[str, Any]) -> bytes:
        """Encode the cluster's state without its time, which always changes."""
        timeless = msgspec.structs.replace(state["picture"], now=0.0)
        return self._encode(state | {"picture": timeless})

    def _broadcast(self, message: dict[str, Any]) -> None:
        text = self._encode(message).decode()
        for websocket in list(self._pages):
            asyncio.get_running_loop().create_task(_send_text(websocket, text))

    async def _send(self, websocket: web.WebSocketResponse, message: dict[str, Any]) -> None:
        await _send_text(websocket, self._encode(message).decode())


def _with_roles(events: Sequence[tuple[Event, list[RoleChange]]]) -> dict[str, Any]:
    """Return the fields `events` and `roles` of a message to a page.

    A role is a new label for a server's line in the sequence diagram. It gets the index of its event in `events`.
    """
    roles = []
    for index, (_, new_roles) in enumerate(events):
        roles += [role._replace(event=index) for role in new_roles]
    return {"events": [event for event, _ in events], "roles": roles}


def _command_fields(command: LiveCommand) -> dict[str, Any]:
    """Return the facts about a command that the page needs."""
    return {name: getattr(command, name) for name in ("usage", "summary", "example", "topic", "recorded")}


async def _send_text(websocket: web.WebSocketResponse, text: str) -> None:
    with contextlib.suppress(ConnectionError, RuntimeError):  # the page has been closed
        await websocket.send_str(text)


async def _add_headers(request: web.Request, response: web.StreamResponse) -> None:
    response.headers.update(HEADERS)


def _files() -> dict[str, str]:
    """Return the files that the page consists of, by path."""
    files = {
        "static/page.css": (HARNESS_FOLDER / "support" / "page.css").read_text(),
        "diagram/kinds.js": kinds_module(),
    }
    for folder, package in (("static", "labs.live"), ("diagram", "labs.report")):
        for file in resources.files(package).joinpath("static").iterdir():
            if _extension(file.name) in CONTENT_TYPES and not is_system_file(file.name):
                files[f"{folder}/{file.name}"] = file.read_text(encoding="utf-8")
    return files


def _extension(name: str) -> str:
    return name.rpartition(".")[2]
