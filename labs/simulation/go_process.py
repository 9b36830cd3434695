"""A simulated server in Go. It is a real process with one thread, in lock step with the event loop.

In each step, the process gets one event and the time. It runs until all its goroutines are blocked, and reports the
messages that they have sent and the time of its next timer. The loop waits meanwhile, so real time plays no part. In
the process, this is done by the package `lockstep` in `labs/go/simulation/kit`.
"""

import asyncio
import json
import math
import os
import re
import signal
from functools import cache, partial
from pathlib import Path
from random import Random
from typing import Any, Final, NoReturn

import msgspec

from common import platforms
from common.snapshot import Task
from common.wire import LOST, Request, ResponseFrame, request_frame, response_frame
from labs.cluster import log_warnings
from labs.cluster.choices import LOCK_PREFIX
from labs.go import go_build, goroutine_stacks
from labs.go.simulated_program import START_TIME_NS, GoProgram, environment
from labs.machine import blame
from labs.simulation import determinism_guard
from labs.simulation.busy_loops import GO_LOOP_HINT, runaway
from labs.simulation.errors import NotSimulated, SimulationError
from labs.simulation.event_loop import SimHandle
from labs.simulation.go_child import ChildExited, ChildHung, FrameKind, GoChild, encode_frame
from labs.simulation.go_lines import LineTable
from labs.simulation.network import ENCODED_NONE, NORMAL_DELAY_RANGE, Network, SimCall, SimProcess
from labs.traces.events import EventData
from labs.traces.variables import Unreadable, Value

MIN_SLEEP_NS: Final = 1_000_000
"""An idle process sleeps for at least this many nanoseconds, as on Linux.

Otherwise, a loop with `time.Sleep(10)` would need a hundred million steps for each second.
"""
TIMER_SLACK_NS: Final = 10_000
"""A timer fires this many nanoseconds late. Code may assume that a sleep takes a little longer than it asked for."""
LOCK_DELAY_RANGE: Final = (0.001, 0.003)
LONG_LOCK_DELAY_RANGE: Final = (0.003, 0.020)
"""Some goroutines are delayed before a Lock, to provoke races. These are the ranges of the delay, in seconds."""
LONG_LOCK_DELAY_PROBABILITY: Final = 0.1
MAX_TAIL_LINES: Final = 10
"""If a server ends without a panic, the failure shows at most this many lines of the output of its last step."""

_NONDETERMINISM_HINTS: Final = {
    "file": ("used the file {}", "keep the data in memory, and print with the package log"),
    "socket": ("opened a real socket", "talk to other servers only with kit.Call or net/rpc"),
    "program": ("started the program {}", "use goroutines"),
}
"""For each thing that no seed can repeat: what the server did, and what it should do."""
_CRASH_PREFIXES: Final = (b"panic: ", b"fatal error: ")
"""The beginnings of Go's crash reports. Each arrives as a frame of its own, and starts a new line in the log."""
_ERROR: Final = re.compile(r"^(panic|fatal error): .*?(?=\n\n|\n\[signal |\Z)", re.MULTILINE | re.DOTALL)
_read_call = msgspec.msgpack.Decoder(tuple[Any, Any, msgspec.Raw]).decode
_read_response = msgspec.msgpack.Decoder(ResponseFrame).decode
_read_lock = msgspec.msgpack.Decoder(tuple[str, str]).decode
_read_variables = msgspec.msgpack.Decoder(Value).decode


@cache
def _request_type(method: str) -> type[Request[Any]]:
    """Return a class of requests with the name `method`, because the network identifies a method by its class."""
    return type(method, (Request,), {})


class GoProcess(SimProcess):
    """A server or a clerk in Go, from one start until its death."""

    def __init__(self, program: GoProgram, name: str, incarnation: int, world: Network, log: list[str]) -> None:
        super().__init__(name, incarnation, world, log)
        self.knows_links = False
        """Whether the process knows which servers it can dial now."""
        self.busy_since: float | None = None
        """The time since which some goroutine has been in a busy loop. None if the process is idle."""
        self.find_loop_from = math.inf
        """From this time on, a busy loop ends the run."""
        self._program = program
        self._child: GoChild | None = None
        self._line_table: LineTable | None = None
        self._lateness = Random(f"{world.seed} {name} {incarnation} locks")
        self._late_until = 0.0
        self._due = 0
        """When the next timer of the process is due, in nanoseconds on the process's clock. 0 means no timer."""
        self._timer: SimHandle | None = None
        self._printed = bytearray()
        """The output that is not in the log yet."""
        self._last_lines = ""
        """The text that the process has printed in its latest step."""
        self._requests: dict[int, SimCall[Any]] = {}
        """The calls to this process that it has not answered yet, by their number."""
        self._last_request = 0
        self._calls: dict[int, SimCall[Any]] = {}
        """The calls of this process that have not ended yet, by their number."""
        self._is_in_step = False
        self._variables: Value | None = None
        """The variables, if they have been read since the latest step."""

    def start(self, role: str, arguments: dict[str, Any]) -> None:
        """Start the program, and run its first step."""
        settings = environment(self.host.random.getrandbits(64), self._now(), self.host.lives)
        try:
            shared = self._open_line_table()
            words = [*go_build.SERVER_COMMAND, role, self.name, self._table_argument(shared), json.dumps(arguments)]
            self._child = GoChild(words, self._program.folder, settings, shared)
        except OSError as error:
            self._halt(NotSimulated(f"this machine cannot start {self.name}: {error}"))
        self._exchange(self._find_loop() + self._links())

    def _open_line_table(self) -> list[int]:
        """Return the descriptors that the process needs: that of its table, if it shares its lines."""
        if not self._program.shares_lines:
            return []
        with determinism_guard.suspended():
            self._line_table = LineTable(self._program.numbered_files)
        return [self._line_table.descriptor]

    def _table_argument(self, shared: list[int]) -> str:
        """Tell the process where to note its lines. The text always has one length, which could affect its heap."""
        return f"{shared[0] if shared else -1:07}" if self._program.numbered_files else ""

    def end(self) -> None:
        self.stop_child()
        super().end()
        self._mark_links_as_changed()

    def stop_child(self) -> int:
        """End the real process, and return its exit status."""
        child, self._child = self._child, None
        status = child.stop() if child else 0
        if self._line_table is not None:
            self._line_table.close()
        return status

    # --- events ------------------------------------------------------------------------------------------------------

    def take_request(self, call: SimCall[Any]) -> None:
        self._last_request += 1
        self._requests[self._last_request] = call
        self._step(FrameKind.MESSAGE, request_frame(self._last_request, call.request.__name__, call.params))

    def take_reply(self, call: SimCall[Any], result: bytes, error: str | None) -> None:
        call.future.set_result((error, result))

    def _call_ended(self, number: int, future: asyncio.Future[tuple[str | None, bytes]]) -> None:
        error: str | None
        if future.exception():
            error, result = LOST, ENCODED_NONE
        else:
            error, result = future.result()
        if call := self._calls.pop(number, None):  # otherwise the caller has given up
            del self.waiting[call]
            self._step(FrameKind.MESSAGE, response_frame(number, error, result))

    def _wake(self, when: float) -> None:
        """Run the timers that are due."""
        loop = self.world.loop
        if when < loop.now:
            # The process was paused. Queue this call again, so that messages from the pause are delivered first.
            self._timer = loop.call_at(loop.now, self._wake, loop.now, context=self.context)
            return
        self._due = 0
        self._step(FrameKind.TIMER)

    def _step(self, kind: FrameKind, message: bytes = b"") -> None:
        """Give the process one event, and let it run until all its goroutines are blocked."""
        self._exchange(self._find_loop() + self._links() + encode_frame(kind, self._now(), message))

    def _find_loop(self) -> bytes:
        """Return the frame that asks for the place of a busy loop, or b"" if it is not time for that."""
        if self.world.loop.now < self.find_loop_from or self._child is None:
            return b""
        self._child.is_searching = True
        return encode_frame(FrameKind.FIND_LOOP)

    def _now(self) -> int:
        """Return the virtual time as the clock of the process shows it, in nanoseconds."""
        return START_TIME_NS + round(self.world.loop.now * 1e9)

    def _links(self) -> bytes:
        """Return a frame with the servers that the process can dial now. Return b"" if it knows them already."""
        if self.knows_links:
            return b""
        self.knows_links = True
        names = []
        for name, other in self.world.processes.items():
            link = self.world.links.get((self.name, name))
            if link is None or not link.up:
                continue
            is_serving = other.alive and other.handlers is not None
            if is_serving or link.tap is not None:  # as in real processes, a tap also listens for a dead server
                names.append(name)
        return encode_frame(FrameKind.LINKS, body=msgspec.msgpack.encode(names))

    def _mark_links_as_changed(self) -> None:
        for process in self.world.processes.values():
            assert isinstance(process, GoProcess)
            process.knows_links = False

    # --- questions between two steps ---------------------------------------------------------------------------------

    def goroutines(self) -> list[Task]:
        """Return where the goroutines wait. This has no effect on the run."""
        _, text = self._exchange(encode_frame(FrameKind.GOROUTINES))
        return self._goroutines_in(text.decode(errors="replace"))

    def heap(self) -> int:
        """Return the total size of all objects that are in use, in bytes."""
        size, _ = self._exchange(encode_frame(FrameKind.HEAP))
        return size

    def lines_run(self) -> list[tuple[str, int]]:
        """Return the user's file and the number of each line that has run since the last call, in order of first runs.

        This also works after a panic or an endless loop. The list is empty unless the program `shares_lines`.
        """
        return self._line_table.take() if self._line_table else []

    def variables(self) -> Value:
        """Return a copy of the server's fields. This has no effect on the run. Raises `Unreadable`."""
        if not platforms.LINUX:
            raise Unreadable("reading the variables of Go needs Linux")
        if not self._program.is_inspectable:
            raise Unreadable("an earlier release saved this run, and it repeats only in a build that cannot read them")
        if self._child is None:
            raise Unreadable("it is not running")
        if self._is_in_step:
            raise Unreadable("it is in the middle of a step")
        if self._variables is None:
            self._variables = self._ask_for_variables(self._child)
        if not (self._variables.text or self._variables.parts):
            raise Unreadable("it has not registered its server yet")
        return self._variables

    def _ask_for_variables(self, child: GoChild) -> Value:
        try:
            with determinism_guard.suspended():
                encoded = child.ask_copy(encode_frame(FrameKind.VARIABLES, START_TIME_NS))
        except ChildExited:  # the next step reports that
            raise Unreadable("it is not running") from None
        if not encoded:
            raise Unreadable("the copy of its process that reads them has failed")
        return _read_variables(encoded)

    def _goroutines_in(self, text: str) -> list[Task]:
        return goroutine_stacks.with_source_lines(goroutine_stacks.goroutines(text), Path(self._program.folder))

    # --- what the process does ---------------------------------------------------------------------------------------

    def _exchange(self, frames: bytes) -> tuple[int, bytes]:
        """Send frames to the process, and act on the frames that it sends until it waits again.

        Return the number and the body of its answer, or 0 and b"" if there is no answer.
        """
        self._last_lines = ""
        child = self._child
        if child is None:
            return 0, b""
        self._is_in_step, self._variables = True, None
        with determinism_guard.suspended():  # otherwise the guard would think that a server in Python blocks the loop
            try:
                child.send(frames)
                return self._follow(child)
            except ChildExited:
                self._report_crash()
            except ChildHung as hangs:
                self._report_hang(child.last_stacks(), hangs.is_asleep)
            finally:
                self._is_in_step = False
        return 0, b""

    def _follow(self, child: GoChild) -> tuple[int, bytes]:
        """Act on the frames of the process until it waits again. The result is that of `_exchange`."""
        while self.alive:
            kind, number, body = child.receive()
            if kind == FrameKind.PRINTED:
                if body in _CRASH_PREFIXES and self._printed and not self._printed.endswith(b"\n"):
                    self._printed += b"\n"
                self._printed += body
                continue
            if self._printed:
                self._log(self._take_printed())
            if kind == FrameKind.ANSWER:
                return number, body
            if kind == FrameKind.IDLE:
                child.note_idle()
                if self.world.loop.now >= self._late_until:  # a loop that comes late to a Lock is still busy
                    self.busy_since = None
            elif kind == FrameKind.BUSY and self.busy_since is None:
                self.busy_since = self.world.loop.now
            if kind in (FrameKind.IDLE, FrameKind.BUSY):
                self._set_timer(number)
                break
            self._act(kind, number, body)
        return 0, b""

    def _act(self, kind: str, number: int, body: bytes) -> None:
        """Carry out what a frame from the process asks for, such as a call or a reply."""
        match kind:
            case FrameKind.REPLIES:
                reply = _read_response(body)
                self.world.reply(self._requests.pop(reply.msgid), bytes(reply.result), reply.error)
            case FrameKind.CALLS:
                self._call(number, *_read_call(body))
            case FrameKind.GIVES_UP if call := self._calls.pop(number, None):
                began = self.waiting.pop(call)
                call.time_out(round(self.world.loop.now - began, 3))
            case FrameKind.CANNOT_DIAL:
                self._record_refused_dial(body.decode(errors="replace"))
            case FrameKind.LOCKS:
                self._choose_lateness(*_read_lock(body))
            case FrameKind.SERVES:
                self.serve({})
                self._mark_links_as_changed()
            case FrameKind.EXITS:
                self._report_exit(number, body.decode(errors="replace"))
            case FrameKind.LOOPS:
                self._report_runaway(goroutine_stacks.LOOPING, self._goroutines_in(body.decode(errors="replace")))
            case FrameKind.REFUSES:
                self._refuse(*body.decode(errors="replace").split("\0", maxsplit=2))

    def _call(self, number: int, server: str | bytes, method: str | bytes, params: msgspec.Raw) -> None:
        """Send a request of this process through the simulated network."""
        loop = self.world.loop
        if not isinstance(server, str) or server not in self.world.processes:  # such as "", for no backup
            lost = response_frame(number, LOST, ENCODED_NONE)
            loop.call_later(NORMAL_DELAY_RANGE[0], self._step, FrameKind.MESSAGE, lost, context=self.context)
            return
        call = self.world.call_encoded(self, server, _request_type(str(method)), bytes(params), None, control=False)
        self._calls[number] = call
        self.waiting[call] = loop.now
        call.future.add_done_callback(partial(self._call_ended, number), context=self.context)

    def _record_refused_dial(self, server: str) -> None:
        """Note a failed Dial in the trace. It sends no message, so it is no part of the digest."""
        if self.world.recorder is None or server not in self.world.processes:  # such as "", for no backup
            return
        link = self.world.links.get((self.name, server))
        is_cut = link is None or not link.up
        text = f"{self.name} cannot dial {server}: {'there is no link' if is_cut else 'nobody listens there'}"
        data = EventData(link=(self.name, server), reason="no link" if is_cut else "not listening")
        self.world.record("note", self.name, text, "refused dial", data)

    def _set_timer(self, due: int) -> None:
        """Wake the process at the time `due` of its own clock, instead of the time set before. 0 means never."""
        if due == self._due:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._due = due
        if due:
            wake_at_ns = max(due + TIMER_SLACK_NS, self._now() + MIN_SLEEP_NS)
            when = (wake_at_ns - START_TIME_NS) / 1e9
            self._timer = self.world.loop.call_at(when, self._wake, when, context=self.context)

    def _choose_lateness(self, site: str, place: str) -> None:
        """Tell the process how long to delay a goroutine before a Lock. The process asks only at some Locks."""
        assert self._child
        shortest, longest = (
            LONG_LOCK_DELAY_RANGE if self._lateness.random() < LONG_LOCK_DELAY_PROBABILITY else LOCK_DELAY_RANGE
        )
        drawn = self._lateness.uniform(shortest, longest)
        seconds = drawn
        if self.world.choices is not None:
            seconds = self.world.choices.choose(f"{LOCK_PREFIX}{self.name} in {site}", lambda: drawn, 0.0, place)
        if seconds and self.world.recorder is not None:
            text = f"{self.name} comes {1000 * seconds:.1f} ms late to the Lock at {place}"
            self.world.record("note", self.name, text, "late lock", EventData(seconds=seconds, place=place))
        self._late_until = max(self._late_until, self.world.loop.now + seconds)
        self._child.send(encode_frame(FrameKind.ANSWER, round(seconds * 1e9)))

    def _take_printed(self) -> str:
        printed, self._printed = self._printed, bytearray()
        return printed.decode(errors="replace")

    def _log(self, text: str) -> None:
        self._last_lines += text
        self.write(text)

    # --- wrong code --------------------------------------------------------------------------------------------------

    def _report_crash(self) -> None:
        """Report a process that has ended. After a panic, show only the solution's lines in the first stack."""
        status = self.stop_child()
        if status < 0 and blame.is_kill(status):
            # The seed has not decided this, so the run is worthless. End in the same way as with a server in Python,
            # which shares this process. The harness then decides whether the seed runs again.
            os.write(2, f"{self.name} got signal {-status}\n".encode())
            os.kill(os.getpid(), signal.SIGKILL)
        printed = self._take_printed()
        errors = list(_ERROR.finditer(printed))
        if not errors:
            self._log(printed)
            self._report_end(f"it got signal {-status}" if status < 0 else f"it exited with status {status}")
            return
        error = errors[-1]
        self.write(printed[: error.start()])
        self._last_lines = ""
        self._report_end(error[0], self._goroutines_in(printed[error.end() :]))

    def _report_exit(self, status: int, stack: str) -> None:
        how = "log.Fatal" if re.search(r"^log\..*Fatal", stack, re.MULTILINE) else f"os.Exit({status})"
        self._report_end(f"it called {how}", self._goroutines_in(stack))

    def _report_end(self, reason: str, goroutines: list[Task] | None = None) -> None:
        last_lines = log_warnings.without_warnings(self._last_lines).splitlines()[-MAX_TAIL_LINES:]
        report = f"{reason}{goroutine_stacks.format_top_frames(goroutines or [])}\n"
        self.write_report(report)
        self.exit_unexpectedly(reason.partition("\n")[0], "\n".join([*last_lines, report]))

    def _refuse(self, kind: str, name: str, stack: str) -> None:
        """End the run because the server has used a file, a socket or another program.

        `kind` is a key of `_NONDETERMINISM_HINTS`.
        """
        action, alternative = _NONDETERMINISM_HINTS[kind]
        self._forbid(action.format(name), alternative, self._goroutines_in(stack))

    def _forbid(self, action: str, alternative: str, goroutines: list[Task]) -> NoReturn:
        frames = goroutine_stacks.format_top_frames(goroutines)
        message = f"{self.name} {action}{frames}\nA simulation cannot repeat that: {alternative}."
        self._halt(NotSimulated(message, goroutines[0].places[-1] if goroutines else None))

    def _report_hang(self, text: str, is_asleep: bool) -> None:
        active = (goroutine_stacks.IN_SYSTEM_CALL, goroutine_stacks.RUNNING, goroutine_stacks.LOOPING)
        # A goroutine that only waits for its turn is "runnable", and Go prints the one that runs before it.
        goroutines = [each for each in self._goroutines_in(text) if each.activity in active]
        if is_asleep:
            self._forbid("is blocked in a system call", "wait with time.Sleep, a channel or a sync.Cond", goroutines)
        self._report_runaway("keeps computing", goroutines)

    def _report_runaway(self, problem: str, goroutines: list[Task]) -> NoReturn:
        """End the run because the first of these goroutines never waits."""
        first = goroutines[0] if goroutines else Task("", [])
        self._halt(runaway(self.name, problem, first.name if first.is_handler else "", first.places, GO_LOOP_HINT))

    def _halt(self, error: SimulationError) -> NoReturn:
        self.stop_child()
        self.world.loop.halt(error)
        raise error
