"""The simulated processes, and the network between them.

A message is sent as the bytes that a real connection would carry. So processes share no objects, and a message with a
wrong type is refused as in the real world. Each message has its own delay, so messages can overtake each other. Each
link has its own random numbers, whose seed consists of the run's seed and the names of the link's two ends.
"""

import asyncio
import math
import traceback
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from contextvars import Context, copy_context
from functools import partial
from random import Random
from types import CoroutineType, FrameType
from typing import Any, Final

import msgspec

from common.checks import wrong_request
from common.disk import Disk
from common.host import CALL_TIMEOUT, BadRequest, CallFailed, CallRefused, Handlers
from common.links import check_address
from common.snapshot import MAIN_TASK
from common.task_bugs import TaskBugs
from common.wire import (
    MAX_FRAME,
    Methods,
    Request,
    UnreadableReply,
    decode_result,
    encodable,
    encode,
    error_text,
    request_frame,
    response_frame,
)
from labs.cluster import Link, MessageCounts
from labs.cluster.choices import Choices, Leg
from labs.cluster.faults import NONE, OBSERVE_ONLY, Faults, MessageFate, Slowdown, as_json
from labs.cluster.traps import Interceptor, Message, is_caught
from labs.course.tracebacks import user_traceback
from labs.simulation.digest import Digest
from labs.simulation.errors import SimulationError
from labs.simulation.event_loop import OWNER, SimFuture, SimHandle, SimLoop, wake
from labs.traces.events import NO_DATA, Event, EventData, Kind
from labs.traces.kinds import FailReason, Subkind
from labs.traces.message_bodies import body_of
from labs.traces.recorder import Recorder

NORMAL_DELAY_RANGE: Final = (0.0002, 0.002)
"""The shortest and longest delay of a usual message, in seconds."""
LONG_DELAY_RANGE: Final = (0.002, 0.020)
"""The shortest and longest delay of a slow message, in seconds."""
LONG_DELAY_PROBABILITY: Final = 0.02
CONTROL_DELAY: Final = 0.0001
"""The delay of a message between the harness and a server, in seconds."""

LARGE_PAYLOAD_BYTES: Final = MAX_FRAME // 2
"""Only parameters or results with more bytes than this are checked against `MAX_FRAME`, the limit for a message."""
ENCODED_NONE: Final = encode(None)
"""The encoded result of a response that reports an error."""
MAX_LOG_WRITES_PER_STEP: Final = 20_000
"""A log takes this many writes in one step. So an endless loop leaves the same log, whenever it is stopped."""


class LogMark(str):
    """A line that the harness has added to a server's log."""


class SimProcess:
    """One simulated process, with everything that SIGKILL would end."""

    def __init__(
        self, name: str, incarnation: int, world: Network, log: list[str], context: Context | None = None
    ) -> None:
        self.name = name
        self.world = world
        self.alive = True
        self.handlers: Mapping[type[Request[Any]], Any] | None = None
        """The handler for each type of request. None until the process calls `serve`."""
        self.methods: Methods | None = None
        self.serving: asyncio.Future[None] = world.loop.create_future()
        self.incoming: dict[int, SimCall[Any]] = {}
        """Calls to this process that have no reply yet. They fail when the process ends."""
        self.waiting: dict[SimCall[Any], float] = {}
        """Calls of this process that have no reply yet, with the time when each began."""
        self.first_tasks: set[int] = set()
        """The numbers of the tasks that were spawned up to the moment at which the process began to serve."""
        self._serves_since = math.inf
        self.log = log
        self._step_of_writes = 0
        self._writes = 0
        """The number of writes to the log in that step of the event loop."""
        self.host = SimHost(self, Random(f"{world.seed} {name} {incarnation}"), incarnation)
        self.task_bugs = TaskBugs(self.host.log)
        if context is None:
            context = copy_context()
            context.run(OWNER.set, self)
        self.context = context

    def run(self, main: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start the process's main coroutine."""
        return self.spawn(main, MAIN_TASK)

    def spawn(self, coroutine: Coroutine[Any, Any, None], name: str) -> asyncio.Task[None]:
        """Run a coroutine of this process. An exception that it does not catch ends the process."""
        task = self.world.loop.create_task(coroutine, name=name, context=self.context.copy())
        task.add_done_callback(self._task_ended, context=self.context)
        if self.world.loop.now <= self._serves_since:
            self.first_tasks.add(hash(task))
        return task

    def _task_ended(self, task: asyncio.Future[None]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self.crash(error)

    def serve(self, handlers: Handlers) -> None:
        """Answer these requests from now on."""
        self.methods = Methods(handlers)
        self.handlers = dict(handlers)
        self._serves_since = self.world.loop.now
        self.world.add_to_digest("serve", self.name)
        self.world.record("serve", self.name)
        if not self.serving.done():
            self.serving.set_result(None)

    def crash(self, error: BaseException) -> None:
        """End the process because of an exception in its own code."""
        if not self.alive or isinstance(error, SimulationError):  # a `SimulationError` ends the whole run
            return
        text = user_traceback(error)
        self.write_report(text)
        self.exit_unexpectedly(encodable("".join(traceback.format_exception_only(error)).strip()), text)

    def exit_unexpectedly(self, reason: str, details: str) -> None:
        """End the process although the test has not killed it.

        `reason` is a short text for the trace. `details` is the text for the test's failure, such as a traceback.
        """
        self.world.add_to_digest("crash", self.name)
        self.world.record("crash", self.name, reason)
        self.end()
        self.world.on_crash(self, details)

    def end(self) -> None:
        """End the process: none of its code runs again. Calls to it fail, as if their connections had closed."""
        self.alive = False
        self.world.loop.stop_owner(self)
        for call in self.incoming.values():
            self.world.fail(call, "died", f"{self.name} died")
        if not self.serving.done():
            self.serving.set_result(None)

    def write(self, text: str) -> None:
        """Add text that the process has printed. In the log, each line begins with the time."""
        if self._step_of_writes != self.world.loop.steps:
            self._step_of_writes, self._writes = self.world.loop.steps, 0
        self._writes += 1
        if self._writes > MAX_LOG_WRITES_PER_STEP:
            return
        if self._writes == MAX_LOG_WRITES_PER_STEP:
            text = "… further output is left out, until this server waits\n"
        for piece in text.splitlines(keepends=True):
            self._write(piece)
            if self.world.recorder is not None:
                self.world.recorder.add_output(self.world.loop.now, self.name, piece)

    def write_report(self, text: str) -> None:
        """Add the report of a crash. It begins in a new line, even after a print without a newline."""
        is_in_line = self.log and not self.log[-1].endswith("\n")
        self.write(f"\n{text}" if is_in_line else text)

    def mark(self, text: str) -> None:
        """Add a line of the harness to the log."""
        if self.log and not self.log[-1].endswith("\n"):
            self.log[-1] += "\n"
        self._write(f"--- {text}\n")
        self.log[-1] = LogMark(self.log[-1])

    def _write(self, piece: str) -> None:
        if self.log and not self.log[-1].endswith("\n"):
            self.log[-1] += piece
        else:
            self.log.append(f"{self.world.loop.now:10.6f} {piece}")

    # --- messages that have arrived ----------------------------------------------------------------------------------

    def take_reply(self, call: SimCall[Any], result: bytes, error: str | None) -> None:
        """End a call of this process with its reply."""
        method = call.request.__name__
        if error is not None:
            call.refuse(f"{method} was refused: {error}")
            return
        try:
            call.future.set_result(decode_result(call.request, result))
        except ValueError as mismatch:
            call.refuse(f"cannot read the reply to {method}: {mismatch}")

    def take_request(self, call: SimCall[Any]) -> None:
        """Run the handler of a request."""
        assert self.methods is not None
        assert self.handlers is not None
        loop = self.world.loop
        try:
            request = self.methods.decode(call.request.__name__, call.params)
        except ValueError as error:
            self.world.reply(call, ENCODED_NONE, error_text(error))
            return
        try:
            outcome = self.handlers[type(request)](request)
            if isinstance(outcome, CoroutineType):
                loop.create_task(self._wait(call, outcome), name=call.request.__name__, context=self.context.copy())
            elif isinstance(outcome, asyncio.Future):
                loop.skip_number()
                if loop.is_idle():  # then `call_soon` would run this next anyway
                    self._reply_when_done(call, outcome)
                else:
                    loop.call_soon(self._reply_when_done, call, outcome, context=self.context)
            else:
                self.world.reply(call, self._encoded(call, outcome))
        except Exception as error:
            self._fail_to_reply(call, error)

    async def _wait(self, call: SimCall[Any], outcome: Awaitable[Any]) -> None:
        """Await a handler, and send its reply. This method's name is `common.snapshot.AWAITS_HANDLER`."""
        try:
            result = self._encoded(call, await outcome)
        except Exception as error:
            self._fail_to_reply(call, error)
        else:
            self.world.reply(call, result)

    def _reply_when_done(self, call: SimCall[Any], outcome: asyncio.Future[Any]) -> None:
        if outcome.done():
            self._finish(call, outcome)
        else:
            outcome.add_done_callback(partial(self._finish, call), context=self.context)

    def _finish(self, call: SimCall[Any], outcome: asyncio.Future[Any]) -> None:
        """Send the reply of a handler that has returned a future. The future is done now."""
        if outcome.cancelled():
            return
        try:
            result = self._encoded(call, outcome.result())
        except Exception as error:
            self._fail_to_reply(call, error)
        else:
            self.world.reply(call, result)

    def _fail_to_reply(self, call: SimCall[Any], error: Exception) -> None:
        """Handle an exception of a handler. Two kinds refuse the request, and all others end the process."""
        if isinstance(error, BadRequest | UnreadableReply):
            self.world.reply(call, ENCODED_NONE, error_text(error))
        else:
            self.crash(error)

    def _encoded(self, call: SimCall[Any], outcome: Any) -> bytes:
        """Encode the result of a handler, and check that it fits into one message."""
        assert self.methods is not None
        result = self.methods.encode_reply(call.request, outcome)
        if len(result) > LARGE_PAYLOAD_BYTES:
            _check_length(response_frame(call.number, None, result))
        return result


class SimCall[R](msgspec.Struct, eq=False):
    """One call that is in progress."""

    number: int
    src: SimProcess
    dst_name: str
    request: type[Request[R]]
    params: bytes
    """The encoded request."""
    future: asyncio.Future[R]
    control: bool = False
    """Whether the call comes from the harness, so that no fault affects it."""
    dst: SimProcess | None = None
    arrived: bool = False
    reply_lost: bool = False
    reply_delay: float = 0.0
    slow_request: float = 0.0
    slow_reply: float = 0.0
    """The seconds that `Message.delay` has added to the request, and to the reply."""
    silent: bool = False
    """Whether the caller has to wait for its timeout if the request or the reply is lost."""
    timer: SimHandle | None = None
    id: int = 0
    """The number of this call in the trace, or 0 if nothing is recorded."""
    tapped: bool = False
    """Whether the request has passed a tap, so that its reply can be caught."""
    hung_up: bool = False
    """Whether the test has told the caller that no reply will come."""

    def fail(self, reason: FailReason, text: str) -> None:
        """Tell the caller that no reply will come."""
        if not self.future.done():
            self.src.world.record_call(self, "fail", text=text, data=EventData(reason=reason))
            self.future.set_exception(
                CallFailed(f"{self.src.name} called {self.dst_name}.{self.request.__name__}: {text}")
            )

    def time_out(self, seconds: float) -> None:
        """End the call because no reply came in time."""
        self.fail("timeout", f"no reply within {seconds:g} s")

    def refuse(self, reason: str) -> None:
        """End the call: the server refused the request, or the caller cannot decode the reply."""
        self.future.set_exception(CallRefused(f"{self.src.name} called {self.dst_name}: {reason}"))


def _test_request_of(process: SimProcess) -> int | None:
    """If this process is executing a request from the test, return the request's number. Otherwise return None."""
    for call in process.incoming.values():
        if call.control:
            return call.number
    return None


def request_in(frames: Iterable[FrameType]) -> str:
    """Return the name of the request whose handler runs in this stack, or "" if there is none."""
    for frame in frames:
        if frame.f_code in (SimProcess.take_request.__code__, SimProcess._wait.__code__):
            return str(frame.f_locals["call"].request.__name__)
    return ""


def _check_length(frame: bytes) -> None:
    assert len(frame) <= MAX_FRAME, f"a message has {len(frame)} bytes, but {MAX_FRAME} is the limit: split it"


class Network:
    """All processes of a run, and the links between them."""

    def __init__(self, loop: SimLoop, seed: int, digest: Digest | None) -> None:
        self.loop = loop
        self.seed = seed
        self.digest = digest
        self.processes: dict[str, SimProcess] = {}
        self.links: dict[tuple[str, str], Link] = {}
        """The state of each link. There are no links to a process that has not started."""
        self.counted: Counter[tuple[str, str]] = Counter()
        """The number of requests that passed the tap on each link."""
        self.counted_bytes: Counter[tuple[str, str]] = Counter()
        """The total size of these requests' parameters, in bytes."""
        self.messages = 0
        self.size = 0
        """The total size of all requests and replies, in bytes."""
        self.seen = MessageCounts()
        self.choices: Choices | None = None
        self.recorder: Recorder | None = None
        self.on_crash: Callable[[SimProcess, str], None] = lambda process, traceback: None
        """Called when a process ends because of an exception in its own code, with its traceback."""
        self.on_reply: Callable[[str, str, str | None, bytes], None] = lambda src, dst, error, result: None
        """Called for each reply that does not go to the harness."""
        self._randoms: dict[tuple[str, str], Random] = {}
        self.slowdowns: dict[tuple[str, str], Slowdown] = {}
        self.catchers: list[Interceptor] = []
        self._lost_replies: dict[SimProcess, tuple[int, type[Request[Any]]]] = {}
        """The processes, such as clerks, that may repeat a request because its reply was lost.

        For example, the test asks a clerk for a Put, the clerk calls a server, and the server's reply is lost. The
        value then has the number of the test's request, and the type of the clerk's request.
        """
        self._calls = 0

    def add_to_digest(self, kind: str, src: str = "", dst: str = "", text: str = "") -> None:
        """Add an event to the digest."""
        if self.digest is not None:
            self.digest.add(self.loop.now, f"{kind} {src} {dst} {text}")

    def _digest_request(self, kind: str, call: SimCall[Any]) -> None:
        """Add an event of a request to the digest."""
        if self.digest is not None:
            self.digest.add(
                self.loop.now, f"{kind} {call.src.name} {call.dst_name} {call.request.__name__}", call.params
            )

    def _digest_reply(self, kind: str, call: SimCall[Any], result: bytes, error: str | None) -> None:
        """Add an event of a reply to the digest."""
        if self.digest is not None:
            self.digest.add(self.loop.now, f"{kind} {call.dst_name} {call.src.name} {error}", result)

    def record(self, kind: Kind, name: str, text: str = "", subkind: Subkind = "", data: EventData = NO_DATA) -> None:
        """Record an event of a process in the trace."""
        if self.recorder is not None:
            self.recorder.add(Event(self.loop.now, kind, name, text=text, subkind=subkind, data=data))

    def record_call(
        self, call: SimCall[Any], kind: Kind, encoded: bytes = b"", text: str = "", data: EventData = NO_DATA
    ) -> None:
        """Record an event of a call in the trace. The cluster itself records the calls of the harness."""
        if self.recorder is None or call.control:
            return
        if not call.id:
            call.id = self.recorder.number()
        body = body_of(encoded) if encoded else None
        self.recorder.add(
            Event(
                self.loop.now, kind, call.src.name, call.dst_name, call.id, call.request.__name__, body, text, "", data
            )
        )

    def random(self, src: str, dst: str) -> Random:
        """Return the random numbers of one link."""
        random = self._randoms.get((src, dst))
        if random is None:
            random = self._randoms[src, dst] = Random(f"{self.seed} {src} {dst}")
        return random

    def delay(
        self, src: str, dst: str, method: str = "", leg: Leg = "request", call_id: int = 0, extra: float = 0.0
    ) -> float:
        """Choose the delay of the next message from src to dst, in seconds.

        The `extra` seconds are part of the choice, so shrinking can remove them.
        """
        random = self._randoms.get((src, dst)) or self.random(src, dst)  # this usually saves a function call
        draw = random.random()  # one number decides both whether the delay is long, and how long it is
        if draw < LONG_DELAY_PROBABILITY:
            delay = LONG_DELAY_RANGE[0] + (LONG_DELAY_RANGE[1] - LONG_DELAY_RANGE[0]) * (draw / LONG_DELAY_PROBABILITY)
        else:
            delay = NORMAL_DELAY_RANGE[0] + (NORMAL_DELAY_RANGE[1] - NORMAL_DELAY_RANGE[0]) * draw
        if self.choices is None:
            return delay + extra
        return self.choices.choose_for_message(
            f"delay of {src} > {dst}", delay + extra, NORMAL_DELAY_RANGE[0], method, leg, call_id
        )

    def _delay_of(self, call: SimCall[Any], leg: Leg) -> float:
        """Choose the delay of a part of this call, in seconds."""
        if leg == "request":
            return self.delay(call.src.name, call.dst_name, call.request.__name__, leg, call.id, call.slow_request)
        return self.delay(call.dst_name, call.src.name, call.request.__name__, leg, call.id, call.slow_reply)

    # --- a call, from start to end -----------------------------------------------------------------------------------

    def call[R](
        self, src: SimProcess, dst: str, request: Request[R], timeout: float | None, control: bool = False
    ) -> SimCall[R]:
        """Send a request. If `control` is true, the request comes from the harness, and faults do not affect it."""
        if dst not in self.processes and not control:
            check_address(dst)  # before the call is recorded, because a trace can only hold names
        try:
            params = encode(request)
        except TypeError:
            raise wrong_request(request) from None
        return self.call_encoded(src, dst, type(request), params, timeout, control)

    def call_encoded[R](
        self, src: SimProcess, dst: str, method: type[Request[R]], params: bytes, timeout: float | None, control: bool
    ) -> SimCall[R]:
        """Like `call`, for a request that is already encoded."""
        loop = self.loop
        self._calls += 1
        self.size += len(params)
        number = self._calls
        if len(params) > LARGE_PAYLOAD_BYTES:
            _check_length(request_frame(number, method.__name__, params))
        call: SimCall[R] = SimCall(number, src, dst, method, params, asyncio.Future(loop=loop), control)
        if timeout is not None and timeout != math.inf:
            call.timer = loop.time_out(timeout, call.time_out, timeout, context=src.context)
        if control:
            self._send(call, CONTROL_DELAY)
            return call
        self.seen.last[src.name] = loop.now, False, method, dst  # False: not a reply
        if self.recorder is not None:
            self.record_call(call, "request", params)
        if self._lost_replies:
            self._look_for_repetition(call)
        link = self.links.get((src.name, dst))
        if link is None or not link.up:
            self.fail(call, "no link", "there is no link")
            return call
        if link.tap is not None:
            self.counted[src.name, dst] += 1
            self.counted_bytes[src.name, dst] += len(params)
            call.tapped = True
            caught = self.catchers and is_caught(SimMessage(self, call), self.catchers)
            if not caught:
                self._send_through_tap(call, link.tap)
            return call
        self._send(call, self._delay_of(call, "request"))
        return call

    def _send(self, call: SimCall[Any], delay: float) -> None:
        target = self.processes.get(call.dst_name)
        if target is None or not target.alive or target.handlers is None:
            self.fail(call, "not listening", "nobody listens there")
            return
        call.dst = target
        target.incoming[call.number] = call
        self.messages += 1
        if self.digest is not None:
            self._digest_request("request", call)
        slowdown = self._slowdown(call) if self.slowdowns else None
        if slowdown is None:
            self.loop.call_at(self.loop.now + delay, self._arrive, call, context=target.context)
        else:
            late = self.loop.now + delay + slowdown.delay
            self.loop.call_at(late, self._arrive_slowly, call, slowdown, context=target.context)

    def _slowdown(self, call: SimCall[Any]) -> Slowdown | None:
        return None if call.control else self.slowdowns.get((call.src.name, call.dst_name))

    def _arrive_slowly(self, call: SimCall[Any], slowdown: Slowdown) -> None:
        """Deliver a request that a `Slowdown` has delayed. If the slowdown is over by now, lose the request."""
        if slowdown.is_over:
            assert call.dst is not None
            call.dst.incoming.pop(call.number, None)
            self.record_call(call, "lose request")
            self._lose(call)
        else:
            self._arrive(call)

    def _send_through_tap(self, call: SimCall[Any], faults: Faults) -> None:
        """Send a request over a link with faults, which may lose, delay or duplicate it."""
        if faults is OBSERVE_ONLY:
            self._send(call, self._delay_of(call, "request"))
            return
        fate = self._fate(call, faults)
        call.silent = faults.silent
        if not fate.copies:
            self._digest_request("lose request", call)
            self.record_call(call, "lose request")
            self._lose(call)
            return
        call.reply_lost, call.reply_delay = fate.reply_lost, fate.reply_delay
        for extra_delay in fate.copies:
            self._send(call, extra_delay + self._delay_of(call, "request"))

    def _fate(self, call: SimCall[Any], faults: Faults) -> MessageFate:
        src, dst = call.src.name, call.dst_name
        random = self.random(src, dst)
        if self.choices is None:
            return faults.draw(random)
        drawn, simplest = as_json(faults.draw(random)), as_json(faults.simplest)
        method = call.request.__name__
        value = self.choices.choose_for_message(f"fate of {src} > {dst}", drawn, simplest, method, "request", call.id)
        return msgspec.convert(value, MessageFate)

    def _lose(self, call: SimCall[Any]) -> None:
        if not call.silent:
            self.fail(call, "lost", "the request or its reply was lost")

    def fail(self, call: SimCall[Any], reason: FailReason, text: str) -> None:
        """Tell the caller, after a short delay, that no reply will come."""
        delay = CONTROL_DELAY if call.control else self._delay_of(call, "failure")
        self.loop.call_at(self.loop.now + delay, call.fail, reason, text, context=call.src.context)

    def _arrive(self, call: SimCall[Any]) -> None:
        """Handle a request that has arrived. Runs in the context of the called process."""
        process = call.dst
        assert process is not None
        if self.recorder is not None:
            self.record_call(call, "arrive")
        if call.arrived:
            self.seen.duplicates += 1
        call.arrived = True
        process.take_request(call)

    def reply(self, call: SimCall[Any], result: bytes, error: str | None = None) -> None:
        """Send the encoded result of a call back to its caller, or the reason why it was refused."""
        process = call.dst
        assert process is not None
        if process.incoming.pop(call.number, None) is None or call.hung_up:
            return  # nobody waits for this reply, for example because it answers a duplicate
        self.messages += 1
        self.size += len(result)
        if self.recorder is not None:
            self.record_call(call, "reply", result, error or "")
        if not call.control:
            self.seen.last[process.name] = self.loop.now, True, call.request, call.src.name  # True: a reply
            self.on_reply(call.src.name, process.name, error, result)
        if call.reply_lost:
            self._digest_reply("lose reply", call, result, error)
            self.record_call(call, "lose reply")
            test_request = _test_request_of(call.src)
            if test_request is not None:
                self._lost_replies[call.src] = test_request, call.request
            self._lose(call)
            return
        caught = self.catchers and call.tapped and is_caught(SimMessage(self, call, (result, error)), self.catchers)
        if not caught:
            self._send_reply(call, result, error)

    def _send_reply(self, call: SimCall[Any], result: bytes, error: str | None) -> None:
        delay = CONTROL_DELAY if call.control else call.reply_delay + self._delay_of(call, "reply")
        if self.digest is not None:
            self._digest_reply("reply", call, result, error)
        slowdown = self._slowdown(call) if self.slowdowns else None
        if slowdown is None:
            self.loop.call_at(self.loop.now + delay, self._return, call, result, error, context=call.src.context)
        else:
            late = self.loop.now + delay + slowdown.delay
            self.loop.call_at(late, self._return_slowly, call, result, error, slowdown, context=call.src.context)

    def _return_slowly(self, call: SimCall[Any], result: bytes, error: str | None, slowdown: Slowdown) -> None:
        """Deliver a reply that a `Slowdown` has delayed. If the slowdown is over by now, lose the reply."""
        if slowdown.is_over:
            self.record_call(call, "lose reply")
            self._lose(call)
        else:
            self._return(call, result, error)

    def _return(self, call: SimCall[Any], result: bytes, error: str | None) -> None:
        """Handle a reply that has arrived. Runs in the context of the caller."""
        if call.future.done():
            return
        if self.recorder is not None:
            self.record_call(call, "return")
        call.src.take_reply(call, result, error)

    def _look_for_repetition(self, call: SimCall[Any]) -> None:
        """Count this request if it repeats one whose reply was lost.

        It only counts if the process is still working on the same request from the test.
        """
        test_request, request = self._lost_replies.get(call.src, (None, None))
        if request is call.request:
            del self._lost_replies[call.src]
            if test_request == _test_request_of(call.src):
                self.seen.repeated += 1

    def set_link(self, src: str, dst: str, link: Link) -> None:
        """Set the state of a link."""
        if self.links.get((src, dst)) != link:
            self.links[src, dst] = link
            if self.digest is not None:
                self.add_to_digest("link", src, dst, str(link))


class SimMessage(Message):
    """A request or a reply while it passes a tap. For a reply, `reply` has the encoded result and the error."""

    def __init__(self, network: Network, call: SimCall[Any], reply: tuple[bytes, str | None] | None = None) -> None:
        super().__init__(call.src.name, call.dst_name, call.request.__name__, reply is not None, call.id)
        self.call = call
        self._network = network
        self._reply = reply

    def hold(self) -> None:
        super().hold()
        self._network._digest_request("hold", self.call)

    def hang_up(self) -> None:
        if not self.call.hung_up:
            self.call.hung_up = True
            self._network.fail(self.call, "closed", "the connection was closed")

    def delay(self, seconds: float) -> None:
        if self.is_reply:
            self.call.slow_reply += seconds
        else:
            self.call.slow_request += seconds

    def _encoded(self) -> bytes:
        if self._reply is None:
            return self.call.params
        result, _ = self._reply
        return result

    def _pass_on(self) -> None:
        network, call = self._network, self.call
        if self._reply is None:
            network._send_through_tap(call, network.links[self.src, self.dst].tap or NONE)
        elif not call.hung_up:
            network._send_reply(call, *self._reply)

    def _lose(self) -> None:
        kind: Kind = "lose reply" if self.is_reply else "lose request"
        self._network._digest_request(kind, self.call)
        self._network.record_call(self.call, kind)
        self._network.fail(
            self.call, "dropped", "the reply was dropped" if self.is_reply else "the request was dropped"
        )

    def _copy(self) -> None:
        network, target = self._network, self._network.processes[self.dst]
        if target.alive and target.handlers is not None:
            copy = msgspec.structs.replace(self.call, number=0, dst=target)  # no caller waits under this number
            when = network.loop.now + network._delay_of(self.call, "request")
            network.loop.call_at(when, network._arrive, copy, context=target.context)


class SimHost:
    """`common.host.Host` for one simulated process."""

    def __init__(self, process: SimProcess, random: Random, lives: int) -> None:
        self.name = process.name
        self.lives = lives
        self.random = random
        self.disk: Disk | None = None
        self._process = process

    def now(self) -> float:
        return self._process.world.loop.now

    async def sleep(self, seconds: float) -> None:
        if seconds <= 0:
            await asyncio.sleep(0)
            return
        loop = self._process.world.loop
        wake_up: SimFuture[None] = SimFuture(loop=loop)
        timer = loop.call_at(loop.now + seconds, wake, wake_up)
        try:
            await wake_up
        finally:
            timer.cancel()

    def spawn(self, coroutine: Coroutine[Any, Any, None], name: str = "") -> asyncio.Task[None]:
        return self._process.spawn(coroutine, name or getattr(coroutine, "__qualname__", "task"))

    async def serve(self, handlers: Handlers) -> None:
        self._process.serve(handlers)

    async def call[R](self, address: str, request: Request[R], timeout: float = CALL_TIMEOUT) -> R:
        process = self._process
        call = process.world.call(process, address, request, timeout)
        process.waiting[call] = process.world.loop.now
        try:
            return await call.future
        finally:
            del process.waiting[call]
            if call.timer is not None:
                call.timer.cancel()
            # A failed call refers to its exception, and that to this frame. No garbage is collected during a run, so
            # this cycle would keep each retry in memory, with its request.
            del call

    def log(self, text: str) -> None:
        self._process.write(encodable(f"{text}\n"))
