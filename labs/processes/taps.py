"""A tap sits on one link: it relays the messages, applies the link's faults to them, and records them.

It runs in the harness, where no server can change it. The caller does not notice it: the socket file `net/src/dst`
contains the tap's port instead of dst's. The tap sends all requests to dst on one connection, with new message ids. So
if a request was duplicated, the tap can tell its two replies apart.
"""

import asyncio
import itertools
import socket
import sys
from collections.abc import Callable
from functools import cached_property, partial
from pathlib import Path
from random import Random
from typing import Final, Literal, cast

import msgspec

from common import links
from common.wire import (
    LOST,
    MAX_FRAME,
    NOTIFICATION,
    REQUEST,
    RESPONSE,
    Malformed,
    RequestFrame,
    ResponseFrame,
    encode,
    encode_error,
)
from labs.cluster.faults import NONE, Faults, MessageFate, Slowdown
from labs.cluster.traps import Interceptor, Message, is_caught
from labs.processes.paced_channel import PacedChannel
from labs.traces.events import NO_DATA, Event, EventData, Kind
from labs.traces.kinds import FailReason
from labs.traces.message_bodies import MAX_BODY_LENGTH, body_of, truncate_text
from labs.traces.recorder import Recorder

FOLDER: Final = ".taps"
"""The taps' own socket files are in this subfolder of `net`. No server can have this name."""
MAX_PENDING_BYTES: Final = 256 * 1024 * 1024
"""How many bytes of memory a tap uses for requests that are not answered yet.

Further requests are lost, so that they cannot fill our memory.
"""
REQUEST_OVERHEAD: Final = 400
"""The memory that a waiting request needs besides its method and its params, in bytes."""
MAX_CALLER_CONNECTIONS: Final = 100
"""How many connections a tap accepts. An honest server needs one."""
BACKLOG: Final = 1024
"""How many new connections can wait until the tap accepts them."""
MSGID_MASK: Final = 0xFFFFFFFF
"""Message ids have 32 bits. After the highest, they begin at 0 again."""
NORMAL_DELIVERY: Final = NONE.simplest
"""The fate of a request on a link without faults."""


class Tap:
    """The tap on the link from `src` to `dst`. It listens from its creation until it is closed."""

    def __init__(
        self,
        net: Path,
        src: str,
        dst: str,
        server: Callable[[], links.Endpoint | None],
        random: Random,
        is_right: Callable[[], bool] = lambda: True,
    ) -> None:
        """`server` returns the address of `dst`, or None while it does not run.

        `is_right` says whether `dst` listens at this address, and not another process.
        """
        self.faults: Faults = NONE
        """The probability of each fault. A change, at any time, applies to all requests that arrive afterwards."""
        self.counts = True
        """Whether requests are counted. They are not counted if the tap only records or checks messages."""
        self.seen = 0
        """The number of counted requests, including notifications and lost requests."""
        self.seen_bytes = 0
        """The total size of the params of the counted requests."""
        self.is_cut = False
        """Whether new requests are refused. Requests that came before, even held ones, go on and get their replies."""
        self.records = True
        """Whether new requests and their replies go to the recorder."""
        self.recorder: Recorder | None = None
        self.now: Callable[[], float] = lambda: 0.0
        """Returns the time for a recorded event, in seconds."""
        self.on_reply: Callable[[str | None, msgspec.Raw], None] = lambda error, result: None
        """Called with the error and the result of each reply."""
        self._folder = net / FOLDER
        self.random = random
        self.callers: set[CallerConnection] = set()
        self.waiting = 0
        """The memory for the requests that the tap is keeping, in bytes."""
        self._src = src
        self._dst = dst
        self._server = server
        self.is_right = is_right
        self.slowdown: Slowdown | None = None
        self._upstream: Upstream | None = None
        self.catchers: list[Interceptor] = []
        """The test's catchers, such as traps. They are offered each counted request and its reply, and may take it."""
        listener = socket.create_server(("127.0.0.1", 0), backlog=BACKLOG)
        self.endpoint = links.Endpoint(*listener.getsockname())
        self._loop = asyncio.get_running_loop()
        self._listening = self._loop.create_task(
            self._loop.create_server(lambda: CallerConnection(self), sock=listener)
        )

    @cached_property
    def file(self) -> Path:
        """This tap's own socket file, which contains its address. It is written when a link first needs it."""
        links.publish(self._folder, self._src, self._dst, self.endpoint)
        return self._folder.joinpath(self._src, self._dst)

    def arrived(self, caller: CallerConnection, frame: RequestFrame) -> None:
        """Handle a request or notification from src."""
        if self.counts and not self.is_cut:
            self.seen += 1
            self.seen_bytes += len(frame.params)
        call = TappedCall(self, caller, frame)
        call.record("request", frame.params)
        if self.is_cut:
            call.fail("no link")
        elif self.waiting > MAX_PENDING_BYTES:
            call.lost("lose request")
        elif not call.is_caught():
            self._apply(call)

    def _apply(self, call: TappedCall) -> None:
        """Choose random faults for a request. Then lose it, or send it on: maybe late, and maybe more than once."""
        call.fate = NORMAL_DELIVERY if self.faults == NONE else self.faults.draw(self.random)
        call.silent = self.faults.silent
        if not call.fate.copies:
            call.lost("lose request")
        for delay in call.fate.copies:
            forward = partial(self._forward, call, self._server())
            self.pass_on(delay + call.slow_request, forward, partial(call.lost, "lose request"))

    def pass_on(self, delay: float, deliver: Callable[[], None], lose: Callable[[], None]) -> None:
        """Call `deliver` after `delay` seconds.

        A slowdown of the link adds its own delay. If the slowdown ends before the message is due, call `lose` instead.
        """
        slowdown = self.slowdown
        if slowdown is not None:
            self._loop.call_later(delay + slowdown.delay, lambda: lose() if slowdown.is_over else deliver())
        elif delay > 0:
            self._loop.call_later(delay, deliver)
        else:
            deliver()

    def _forward(self, call: TappedCall, endpoint: links.Endpoint | None) -> None:
        """Send a request to dst.

        `endpoint` is the address that dst had when the request's delay began. If dst was dead then, or has died since,
        the call fails.
        """
        if endpoint is None or endpoint is not self._server():
            call.fail("not listening" if endpoint is None else "died")
            return
        if self._upstream is None or self._upstream.closed:
            self._upstream = Upstream(self, endpoint)
        call.record("arrive")
        self._upstream.relay(call)

    def record(self, call: TappedCall, kind: Kind, encoded: msgspec.Raw | None, text: str, data: EventData) -> None:
        """Record one event of a call."""
        if self.recorder is not None:
            call.id = call.id or self.recorder.number()
            body = None if encoded is None else body_of(encoded)
            self.recorder.add(Event(self.now(), kind, self._src, self._dst, call.id, call.method, body, text, "", data))

    def pause_reading(self, paused: bool) -> None:
        """Stop reading from src while dst does not read. If `paused` is false, continue.

        So src has to wait for dst, as it would without a tap.
        """
        for caller in self.callers:
            caller.pause_reading(paused)

    def adapt_to_callers(self) -> None:
        """Stop reading replies from dst while src is slow to read them on any of its connections."""
        if self._upstream is not None:
            self._upstream.pause_reading(any(caller.writing_paused for caller in self.callers))

    def buffered(self) -> int:
        """Return how many bytes of messages are in our memory."""
        return self.waiting + sum(channel.buffered() for channel in self._channels())

    def _channels(self) -> list[PacedChannel]:
        """Return the connections on both sides of the tap."""
        channels: list[PacedChannel] = list(self.callers)
        if self._upstream is not None:
            channels.append(self._upstream)
        return channels

    async def close(self) -> None:
        """Close the tap and its connections."""
        (await self._listening).close()
        await asyncio.sleep(0)  # a connection that was just accepted joins `callers` in the next iteration
        for channel in self._channels():
            channel.abort()


class TappedCall:
    """One request that passes through a tap."""

    def __init__(self, tap: Tap, caller: CallerConnection, frame: RequestFrame) -> None:
        self.frame = frame
        self.method = truncate_text(frame.method, MAX_BODY_LENGTH)
        self.fate: MessageFate
        """The faults that were drawn for this request. Not set while the request is held."""
        self.slow_request = self.slow_reply = 0.0
        """The seconds that `Message.delay` has added to the request, and to the reply."""
        self.silent = False
        """If this is true, the caller is not told when the request or reply is lost."""
        self.id = 0
        """The number of this call in the trace, or 0 if nothing is recorded."""
        self._tap = tap
        self._caller = caller
        self._is_recorded = tap.records
        self._is_counted = tap.counts
        self._has_reply = False
        self._is_over = frame.msgid is None
        """Whether the caller needs no further answer. A notification never gets one."""
        # The method's name counts twice: `params` is a view of the received bytes, so these stay in memory, and they
        # contain the name, too.
        self._size = REQUEST_OVERHEAD + 2 * sys.getsizeof(frame.method) + len(memoryview(frame.params))
        tap.waiting += self._size

    def __del__(self) -> None:
        """Python calls this when nothing refers to the request any more."""
        self._tap.waiting -= self._size

    def is_caught(self, reply: ResponseFrame | None = None) -> bool:
        """Offer the request, or its reply, to the catchers. Return whether one of them has taken it."""
        tap = self._tap
        if not tap.catchers or not self._is_counted:
            return False
        return is_caught(TappedMessage(tap, self, reply), tap.catchers)

    def copy(self) -> TappedCall:
        """Return a duplicate of this request. The reply to the duplicate is not sent to the caller."""
        copy = TappedCall(self._tap, self._caller, self.frame)
        copy.id = self.id
        copy._is_recorded = self._is_recorded
        copy._is_over = True
        return copy

    def record(self, kind: Kind, encoded: msgspec.Raw | None = None, text: str = "", data: EventData = NO_DATA) -> None:
        """Record one event of this call."""
        if self._is_recorded:
            self._tap.record(self, kind, encoded, text, data)

    def lost(self, kind: Literal["lose request", "lose reply"]) -> None:
        """Lose the request or its reply. Unless the faults are silent, tell the caller that no reply will come."""
        self.record(kind)
        if self.silent:
            self._is_over = True
        else:
            self.fail("lost")

    def fail(self, reason: FailReason) -> None:
        """Tell the caller that no reply will come, as if the connection had closed."""
        if not self._is_over:
            assert self.frame.msgid is not None
            self._is_over = True
            self.record("fail", text=LOST, data=EventData(reason=reason))
            self._caller.send(encode_error(self.frame.msgid, LOST))

    def replied(self, frame: ResponseFrame) -> None:
        """Handle a reply from dst. Only the first reply to a request is forwarded."""
        if self._is_over or self._has_reply:
            return
        self._has_reply = True
        self.record("reply", frame.result, truncate_text(frame.error or "", MAX_BODY_LENGTH))
        self._tap.on_reply(frame.error, frame.result)
        size = len(memoryview(frame.result)) + sys.getsizeof(frame.error)
        self._size += size  # a trap may keep the reply
        self._tap.waiting += size
        if self.fate.reply_lost:
            self.lost("lose reply")
        elif not self.is_caught(frame):
            self.forward(frame)

    def forward(self, frame: ResponseFrame) -> None:
        """Send a reply on to the caller, unless it has been told that none will come."""
        if self._is_over:
            return
        answer = encode((RESPONSE, self.frame.msgid, frame.error, frame.result))
        if len(answer) > MAX_FRAME:  # the reply can grow, because the caller's message id may need more bytes than ours
            self.lost("lose reply")
            return
        self._is_over = True
        self._tap.pass_on(self.fate.reply_delay + self.slow_reply, partial(self._answer, answer), self._lose_answer)

    def _answer(self, frame: bytes) -> None:
        self.record("return")
        self._caller.send(frame)

    def _lose_answer(self) -> None:
        self._is_over = False
        self.lost("lose reply")


class TappedMessage(Message):
    """A request, or its reply, while it passes a tap."""

    def __init__(self, tap: Tap, call: TappedCall, reply: ResponseFrame | None) -> None:
        super().__init__(tap._src, tap._dst, call.method, reply is not None, call.id)
        self._tap = tap
        self._call = call
        self._reply = reply

    def hang_up(self) -> None:
        self._call.fail("closed")

    def delay(self, seconds: float) -> None:
        if self.is_reply:
            self._call.slow_reply += seconds
        else:
            self._call.slow_request += seconds

    def _encoded(self) -> msgspec.Raw:
        return self._call.frame.params if self._reply is None else self._reply.result

    def _pass_on(self) -> None:
        if self._reply is None:
            self._tap._apply(self._call)
        else:
            self._call.forward(self._reply)

    def _lose(self) -> None:
        self._call.record("lose reply" if self.is_reply else "lose request")
        self._call.fail("dropped")

    def _copy(self) -> None:
        self._tap._forward(self._call.copy(), self._tap._server())


class TapConnection(PacedChannel):
    """The base class of the connections on both sides of a tap."""

    def __init__(self, tap: Tap) -> None:
        super().__init__()
        self.tap = tap


class CallerConnection(TapConnection):
    """A connection from src to the tap."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.tap.callers.add(self)
        if len(self.tap.callers) > MAX_CALLER_CONNECTIONS:
            self.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self.tap.callers.discard(self)
        self.tap.adapt_to_callers()

    def frame_received(self, frame: RequestFrame | ResponseFrame) -> None:
        if isinstance(frame, ResponseFrame):
            raise Malformed("expected a request, got a response")
        self.tap.arrived(self, frame)

    def pause_writing(self) -> None:
        super().pause_writing()
        self.tap.adapt_to_callers()

    def resume_writing(self) -> None:
        super().resume_writing()
        self.tap.adapt_to_callers()


class Upstream(TapConnection):
    """The connection from the tap to dst. When it closes, every call on it fails."""

    def __init__(self, tap: Tap, endpoint: links.Endpoint) -> None:
        super().__init__(tap)
        self.closed = False
        self._calls: dict[int, TappedCall] = {}
        self._early_notifications: list[TappedCall] = []
        """Notifications that wait for the connection. As long as they are kept here, they count in `Tap.waiting`."""
        self._msgids = itertools.count()
        self._connecting = self.loop.create_task(self._connect(endpoint))

    async def _connect(self, endpoint: links.Endpoint) -> None:
        try:
            await self.loop.create_connection(lambda: self, endpoint.host, endpoint.port)
        except OSError as error:
            self.connection_lost(error)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if self.tap.is_right():
            super().connection_made(transport)
            self._early_notifications.clear()
        else:
            cast(asyncio.Transport, transport).abort()

    def relay(self, call: TappedCall) -> None:
        """Send a request to dst with a new message id, by which its reply is recognized."""
        frame = call.frame
        if frame.msgid is None:
            if self.transport is None:
                self._early_notifications.append(call)
            self.send(encode((NOTIFICATION, frame.method, frame.params)))
            return
        msgid = next(self._msgids) & MSGID_MASK
        request = encode((REQUEST, msgid, frame.method, frame.params))
        if len(request) > MAX_FRAME:  # the request can grow: our message id may need more bytes than the caller's
            call.lost("lose request")
            return
        self._calls[msgid] = call
        self.send(request)

    def frame_received(self, frame: RequestFrame | ResponseFrame) -> None:
        if isinstance(frame, RequestFrame):
            raise Malformed(f"expected a response, got the request {frame.method[:100]!r}")
        call = self._calls.pop(frame.msgid, None)
        if call is not None:
            call.replied(frame)

    def pause_writing(self) -> None:
        self.tap.pause_reading(True)

    def resume_writing(self) -> None:
        self.tap.pause_reading(False)

    def connection_lost(self, exc: Exception | None) -> None:
        self.closed = True
        self._early_notifications.clear()
        self._unsent.clear()
        self.tap.pause_reading(False)
        calls, self._calls = self._calls, {}
        for call in calls.values():
            call.fail("closed")
