"""The cluster of a graded test in the simulation."""

import asyncio
import importlib
import inspect
import sys
from annotationlib import Format
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import asynccontextmanager
from contextvars import Context, copy_context
from functools import lru_cache, partial
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final, Literal

import msgspec

from common.links import check_name
from common.mistakes import timers_paused
from common.snapshot import Snapshot, Task, UnansweredCall, places_of
from common.wire import Request
from labs.cluster import Cluster, ServerStopped
from labs.cluster.choices import Choices
from labs.cluster.disks import MemoryDisk
from labs.cluster.failure_subjects import attach
from labs.cluster.faults import Slowdown
from labs.cluster.outcome import BusySince
from labs.course.exception_hints import with_error_summary
from labs.simulation import determinism_guard, lock_holders, memory_report
from labs.simulation.digest import Digest
from labs.simulation.event_loop import SimHandle, SimLoop, all_tasks, wake
from labs.simulation.network import LogMark, Network, SimCall, SimHost, SimProcess
from labs.simulation.python_objects import referents_of
from labs.simulation.python_variables import read_variables
from labs.traces.events import Kind, Subject
from labs.traces.message_shapes import shapes_of_solution
from labs.traces.recorder import Recorder
from labs.traces.variables import Unreadable, Value

START_SECONDS: Final = 0.002
"""Seconds until a new process runs."""
DISK_ACCESS_SECONDS: Final = 0.0001
"""Seconds that an access to a disk takes. A sync takes longer."""
FINAL_QUERY_TIMEOUT: Final = 10.0
"""After a run, the harness may ask the servers for their state. This is the time limit in virtual seconds."""

_signature = lru_cache(partial(inspect.signature, annotation_format=Format.FORWARDREF))


class SimCluster(Cluster):
    """Servers and clerks as coroutines on one event loop with virtual time."""

    world: Literal["process", "sim"] = "sim"

    def __init__(
        self,
        package: str,
        seed: int,
        loop: SimLoop,
        digest: Digest | None,
        folder: Path | None = None,
        patience: float = 1.0,
        recorder: Recorder | None = None,
    ) -> None:
        super().__init__(package, seed, folder, patience, recorder)
        self._loop = loop
        self.network = Network(loop, seed, digest)
        self.network.on_crash = self._on_crash
        self.network.on_reply = self._check_reply
        self.network.seen = self.seen
        self.network.catchers = self._catchers
        self.network.recorder = recorder
        self._load_roles()
        self._started: dict[str, tuple[str, bytes, int]] = {}
        """For each name: role, encoded arguments (so that no objects are shared), and number of starts."""
        self._logs: defaultdict[str, list[str]] = defaultdict(list)
        self._paused: set[str] = set()
        self._harness = SimProcess("the harness", 0, self.network, [], copy_context())
        self.choices: Choices | None = None
        """Records or replays the random choices. None if they are neither recorded nor replayed."""
        self._waiting: dict[asyncio.Future[Any], None] = {}
        """The futures that the test waits for, in the order in which it began to wait."""
        self._crash_message: str | None = None
        """A message about the first server that exited unexpectedly, or None."""
        self._crashed_server = ""
        """The name of that server."""
        self.is_judged = False
        """Whether the test has got as far as the judging of its history."""

    def _load_roles(self) -> None:
        roles = importlib.import_module(f"{self.package}.roles")
        self._roles = roles.ROLES
        if self.recorder is not None:
            self.shapes = shapes_of_solution(roles)

    def close(self) -> None:
        """Free the run's resources outside of this process. Only servers in Go have such resources."""

    def first_busy(self, now: float, stopped: str) -> BusySince | None:
        """Return the server whose busy loop is to be reported for a hang. Only in Go does time pass in such a loop.

        The test has ended at the time `now`. If a `Runaway` has ended it, `stopped` is the name of that server.
        """
        return None

    def stop_recording(self) -> None:
        super().stop_recording()
        self.network.recorder = None

    @asynccontextmanager
    async def judging(self) -> AsyncIterator[None]:
        self.is_judged = True
        with determinism_guard.suspended(), timers_paused():  # a long search is no endless loop of a server
            yield

    def afterwards[R](self, coroutine: Coroutine[Any, Any, R]) -> R:
        """Run a coroutine after the end of the run, to ask the servers for their state. The test does not continue.

        The coroutine may take `FINAL_QUERY_TIMEOUT` seconds. This method raises the coroutine's exception, or a
        `SimulationError`.
        """
        self._loop.stop_owner(None)  # the owner None is the test
        self._loop.limit = self._loop.now + FINAL_QUERY_TIMEOUT
        self._harness = SimProcess("the harness", 0, self.network, [])  # the old process was stopped with the test
        return self._harness.context.copy().run(self._loop.run_until_complete, coroutine)

    def choose[R](self, of: str, draw: Callable[[], R], simplest: R) -> R:
        return draw() if self.choices is None else self.choices.choose(of, draw, simplest)

    # --- time --------------------------------------------------------------------------------------------------------

    def now(self) -> float:
        return self._loop.now

    async def sleep(self, seconds: float) -> None:
        self.check()
        wake_up: asyncio.Future[None] = self._loop.create_future()
        timer = self._loop.call_later(seconds, wake, wake_up)
        await self._unless_stopped(wake_up, timer)

    async def _unless_stopped[R](self, future: asyncio.Future[R], timer: SimHandle | None) -> R:
        """Wait for `future`. If a server exits unexpectedly in the meantime, raise `ServerStopped` at once."""
        self._waiting[future] = None
        try:
            return await future
        finally:
            del self._waiting[future]
            if timer is not None:
                timer.cancel()

    # --- servers -----------------------------------------------------------------------------------------------------

    async def _start(self, role: str, name: str, arguments: dict[str, Any]) -> None:
        self._check_role(role, check_name(name), arguments)
        self._started[name] = (role, msgspec.msgpack.encode(arguments), 0)
        await self._launch(name)

    def _check_role(self, role: str, name: str, arguments: dict[str, Any]) -> None:
        """Raise `ServerStopped` if the solution cannot start this server."""
        if role not in self._roles:
            raise ServerStopped(f"{name}: {self.package}.roles has no {role!r} in ROLES, only {', '.join(self._roles)}")
        try:
            _signature(self._roles[role]).bind(None, **arguments)
        except TypeError as error:
            raise ServerStopped(f"{name}: ROLES[{role!r}] in {self.package}.roles: {error}") from None

    async def _restart(self, name: str) -> None:
        self.check()
        if self.running(name):
            raise ValueError(f"{name} is still running. Kill it before you restart it.")
        await self._launch(name)

    async def _launch(self, name: str) -> None:
        role, arguments, incarnation = self._started[name]
        self._started[name] = (role, arguments, incarnation + 1)
        process = self._new_process(name, incarnation)
        self.network.processes[name] = process
        if name in self.disks:
            process.host.disk = self.disks[name].attach(process.host.sleep, DISK_ACCESS_SECONDS)
        self._mark(name, "start", role)
        await asyncio.sleep(START_SECONDS)
        self.network.set_link(name, name, self.link(name, name))  # a server can call itself
        self._link_from(name)
        await self._run_role(process, role, msgspec.msgpack.decode(arguments))
        self.check()
        if process.handlers is None and process.alive:
            process.end()
            raise ServerStopped(f"{name} ({role}) returned without serving anything: it has to call host.serve(...)")
        if process.handlers is None:
            raise ServerStopped(f"{name} was killed while it started")

    def _new_process(self, name: str, incarnation: int) -> SimProcess:
        return SimProcess(name, incarnation, self.network, self._logs[name])

    async def _run_role(self, process: SimProcess, role: str, arguments: dict[str, Any]) -> None:
        """Start the code of a server. Wait until it serves or has ended."""
        try:
            main = process.run(process.context.run(self._roles[role], process.host, **arguments))
        except Exception as error:  # the role is a plain function
            process.crash(error)
            return
        await asyncio.wait([main, process.serving], return_when=asyncio.FIRST_COMPLETED)

    async def kill(self, name: str) -> None:
        process = self.network.processes[name]
        self._paused.discard(name)
        if process.alive:
            self._mark(name, "kill")
            process.end()
            self._disk_after_death(name)

    def pause(self, name: str) -> None:
        self._must_run(name)
        if name not in self._paused:
            self._paused.add(name)
            self._mark(name, "pause")
            self._loop.stop_owner(self.network.processes[name])

    def resume(self, name: str) -> None:
        self._must_run(name)
        if name in self._paused:
            self._paused.discard(name)
            self._mark(name, "resume")
            self._loop.resume_owner(self.network.processes[name])

    def _must_run(self, name: str) -> None:
        if not self.running(name):
            self.check()
            raise ValueError(f"{name} is not running")

    def _mark(self, name: str, event: Kind, role: str = "") -> None:
        """Record in the trace and in the server's log that the server was started, killed, paused or resumed."""
        self.network.add_to_digest(event, name, text=role)
        self.record(event, name, text=role)
        self.network.processes[name].mark(f"{event} {role}".rstrip())

    def running(self, name: str) -> bool:
        process = self.network.processes.get(name)
        return process is not None and process.alive

    def _check_servers(self) -> None:
        if self._crash_message is not None:
            raise self._stopped()

    def _stopped(self) -> ServerStopped:
        return attach(ServerStopped(self._crash_message), Subject(servers=(self._crashed_server,)))

    def _on_crash(self, process: SimProcess, traceback: str) -> None:
        self._track_process("crash", process.name)  # the network writes this event to the trace
        test_made_disk_fail = self._disk_after_death(process.name)
        if test_made_disk_fail:
            return  # a server has to stop when its disk has failed
        if self._crash_message is None:
            role, _, _ = self._started[process.name]
            self._crashed_server = process.name
            self._crash_message = f"{process.name} ({role}) exited unexpectedly\n{with_error_summary(traceback)}"
        for future in self._waiting:
            if not future.done():
                future.set_exception(self._stopped())

    def memory(self, name: str) -> int:
        process = self.network.processes[name]
        if not process.alive:
            return 0
        coroutines = [task.get_coro() for task in self._tasks_of(process)]
        return deep_size([process.handlers, *coroutines])

    def describe_memory(self, name: str) -> str:
        with determinism_guard.suspended(), timers_paused():  # reading a large state is no endless loop
            tasks = memory_report.many_tasks(name, self.snapshot_now(name).tasks, self.language)
            return "\n".join([*self._largest_collections(name), *tasks])

    def _largest_collections(self, name: str) -> list[str]:
        try:
            variables = self.variables(name)
        except Unreadable as reason:
            return [f"The variables of {name} cannot be shown, because {reason}."]
        if name in self.disks:  # the last part has the files, which need no memory
            variables = Value(variables.text, "record", dict(list(variables.parts.items())[:-1]))
        return memory_report.largest_collections(name, variables)

    def variables(self, name: str) -> Value:
        """Return a copy of a server's variables and files. Of a server that has ended, return the last ones.

        This calls none of the server's code. Raises `Unreadable`.
        """
        process = self.network.processes.get(name)
        if process is None:
            raise Unreadable("it has not started yet")
        if process.handlers is None and name not in self.disks:  # the files show why a recovery hangs or crashes
            raise Unreadable("it has not called host.serve yet" if process.alive else "it never called host.serve")
        role = self._roles[self._started[name][0]]
        names_in_role = role.__code__.co_names if type(role) is FunctionType else ()
        files = None
        if name in self.disks:
            stored = self.disks[name].files
            files = {file: stored.read(file) for file in stored.names()}
        return read_variables((process.handlers or {}).values(), names_in_role, files)

    def log(self, name: str) -> str:
        return "".join(self._logs[name])

    def output(self) -> list[tuple[float, str, str]]:
        """Return the time, server and text of each line that a server has written."""
        output = []
        for name, log in self._logs.items():
            for line in log:
                time, _, text = line.strip().partition(" ")
                if not isinstance(line, LogMark):
                    output.append((float(time), name, text))
        return output

    async def snapshot(self, name: str) -> Snapshot:
        return self.snapshot_now(name)

    def snapshot_now(self, name: str) -> Snapshot:
        """Like `snapshot`, but also works if the run cannot continue."""
        process = self.network.processes.get(name)
        if process is None or not process.alive:
            return Snapshot("killed")
        calls = [
            UnansweredCall(call.dst_name, call.request.__name__, self.now() - since)
            for call, since in process.waiting.items()
        ]
        state = "paused" if name in self._paused else "running"
        return Snapshot(state, calls, self._places_of(process), is_starting=process.handlers is None)

    def _places_of(self, process: SimProcess) -> list[Task]:
        tasks = self._tasks_of(process)
        described = places_of(tasks)
        for task, description in zip(tasks, described, strict=True):
            description.is_from_start = hash(task) in process.first_tasks
            description.locked_at = lock_holders.taken_at(task)
        return described

    def _tasks_of(self, process: SimProcess) -> list[asyncio.Task[Any]]:
        return [task for task in all_tasks(self._loop) if getattr(task, "owner", None) is process]

    async def peek[R](self, address: str, request: Request[R], timeout: float | None) -> R:
        if not self.running(address):
            self.check()
        call = self.network.call(self._harness, address, request, timeout, control=True)
        return await self._unless_stopped(call.future, call.timer)

    # --- network -----------------------------------------------------------------------------------------------------

    def calls(self, dst: str, src: str = "") -> int:
        return _sum_over_links(self.network.counted, src, dst)

    def bytes_to(self, dst: str, src: str = "") -> int:
        return _sum_over_links(self.network.counted_bytes, src, dst)

    def _slow_down(self, src: str, dst: str, slowdown: Slowdown | None) -> None:
        if slowdown is None:
            del self.network.slowdowns[src, dst]
        else:
            self.network.slowdowns[src, dst] = slowdown

    def _relink(self, src: str, dst: str) -> None:
        self.network.set_link(src, dst, self.link(src, dst))


def _sum_over_links(counts: Mapping[tuple[str, str], int], src: str, dst: str) -> int:
    """Add up the counts of the links from `src` to `dst`. An empty `src` stands for every server and clerk."""
    return sum(count for (caller, callee), count in counts.items() if callee == dst and src in ("", caller))


_UNCOUNTED_TYPES: Final = (
    ModuleType,
    CodeType,
    type,
    Context,
    SimHost,
    SimProcess,
    MemoryDisk,
    Network,
    SimCall,
    SimLoop,
)
"""The types of the objects that `deep_size` leaves out."""


def deep_size(roots: list[Any]) -> int:
    """Return the total size of all objects that can be reached from `roots`, as the memory of a simulated process.

    Code, types, modules and the simulation's own objects are not counted. Neither are objects to which only callbacks
    refer.
    """
    seen: set[int] = set()
    size = 0
    pending: list[Any] = list(roots)
    while pending:
        thing = pending.pop()
        if id(thing) in seen or isinstance(thing, _UNCOUNTED_TYPES):
            continue
        seen.add(id(thing))
        if isinstance(thing, asyncio.Future):  # only its result, because the rest leads into the event loop
            has_result = thing.done() and not thing.cancelled() and thing._exception is None
            pending.extend([thing.result()] if has_result else [])
            continue
        size += sys.getsizeof(thing)
        if isinstance(thing, FunctionType):
            pending.extend(thing.__closure__ or ())
        elif isinstance(thing, msgspec.Struct):  # the garbage collector, used below, does not track most structs
            pending.extend(getattr(thing, field) for field in thing.__struct_fields__)
        else:
            pending.extend(referents_of(thing))
            if isinstance(thing, dict):  # the garbage collector leaves out keys that are strings
                pending.extend(thing)
    return size
