"""Inspect a simulated run that is stopped: the state of the servers, the messages in flight, and the next timers."""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping
from math import inf
from types import MethodType
from typing import Any, Final

from common.snapshot import await_chain
from labs.cluster.choices import Choice
from labs.cluster.hang_report import describe_cuts
from labs.course.tracebacks import is_user_code
from labs.debugger.worker_protocol import MessageInFlight, RunSnapshot, ServerSnapshot, TaskSnapshot, Timer
from labs.linearizability.operation_text import describe
from labs.simulation.event_loop import OWNER, SimHandle, all_tasks
from labs.simulation.go_process import GoProcess
from labs.simulation.network import Network, SimCall, SimMessage, SimProcess
from labs.simulation.sim_cluster import SimCluster
from labs.support.text import printable_line
from labs.traces.variables import Unreadable

LOG_TAIL_LINES: Final = 30
"""Only this many lines from the end of each server's log are shown."""

InFlightDelays = Mapping[int, tuple[SimHandle, float, Choice]]
"""For each message in flight: its timer, when the timer was set, and the choice that decides how long the message
takes. The key is `id(timer)`."""


def snapshot_run(cluster: SimCluster, chosen: InFlightDelays) -> RunSnapshot:
    """Collect the state of the whole run at this moment."""
    loop = cluster.network.loop
    handles = list(_scheduled(cluster))
    return RunSnapshot(
        loop.now,
        [_server(cluster, name) for name in cluster.names],
        sorted([*_flights(handles, chosen), *_held(cluster)], key=lambda flight: flight.arrives or inf),
        sorted(_timers(cluster, handles)),
        describe_cuts(cluster),
        _tasks(cluster, None),
        [describe(operation) for operation in cluster.history.in_flight()],
    )


# --- servers ---------------------------------------------------------------------------------------------------------


def _server(cluster: SimCluster, name: str) -> ServerSnapshot:
    process = cluster.network.processes.get(name)
    snapshot = cluster.snapshot_now(name)
    lines = cluster.log(name).splitlines()[-LOG_TAIL_LINES:]
    role = cluster._started[name][0]
    state = ", ".join(cluster.faults_of(name)) or snapshot.state
    result = ServerSnapshot(name, role, state, log=[printable_line(line) for line in lines])
    try:
        result.variables = cluster.variables(name)
    except Unreadable as error:
        result.unreadable = str(error)
    if process is not None and process.alive:
        result.tasks = _tasks(cluster, process)
        if cluster.language == "go":
            result.tasks = [
                TaskSnapshot(f"{each.name} {each.activity}", each.places, "goroutine") for each in snapshot.tasks
            ]
        result.calls = [f"{call.to}: {call.request}, for {1000 * call.seconds:.1f} ms" for call in snapshot.calls]
    return result


def _tasks(cluster: SimCluster, owner: SimProcess | None) -> list[TaskSnapshot]:
    """Return the tasks of a process, or of the test if `owner` is None. Leave out those that run only library code."""
    tasks = [_task(task) for task in all_tasks(cluster.network.loop) if getattr(task, "owner", None) is owner]
    return [task for task in tasks if task.places]


def _task(task: asyncio.Task[Any]) -> TaskSnapshot:
    own = [place for place in await_chain(task.get_coro()) if is_user_code(place.file)]
    return TaskSnapshot(task.get_name(), own)


# --- what will happen ------------------------------------------------------------------------------------------------


def _scheduled(cluster: SimCluster) -> Iterator[tuple[float, SimHandle, bool]]:
    """Yield the timers of all running and paused processes: the time, the timer, and whether its process is paused."""
    loop = cluster.network.loop
    for when, _, handle in loop.timers():
        yield when, handle, False
    for owner, stopped in loop._stopped.items():
        if owner.alive:
            for when, _, handle in stopped.timers:
                yield when, handle, True


def _call_of(handle: SimHandle, *methods: Callable[..., Any]) -> SimCall[Any] | None:
    """If the timer's callback is one of these methods, return the `SimCall` that it is about. Otherwise return None."""
    callback = handle.callback
    if not isinstance(callback, MethodType) or callback.__func__ not in methods:
        return None
    call: SimCall[Any] = callback.__self__ if isinstance(callback.__self__, SimCall) else handle.args[0]
    return call


def _message(handle: SimHandle) -> SimCall[Any] | None:
    """If a timer delivers a message, return the call to which the message belongs. Otherwise, return None."""
    return _call_of(handle, Network._arrive, Network._return, SimCall.fail)


def _flights(handles: Iterable[tuple[float, SimHandle, bool]], chosen: InFlightDelays) -> Iterator[MessageInFlight]:
    """Yield a message for each timer that will deliver one."""
    for when, handle, paused in handles:
        call = _message(handle)
        if call is None:
            continue
        assert isinstance(handle.callback, MethodType)
        method = handle.callback.__func__
        if method is Network._arrive:
            kind = "request"
        elif method is Network._return:
            kind = "reply"
        else:
            kind = "notice"
        src, dst = call.src.name, call.dst_name
        if kind != "request":
            src, dst = dst, src
        flight = MessageInFlight(call.id, kind, src, dst, call.request.__name__, arrives=when)
        if id(handle) in chosen:
            _, flight.sent, flight.choice = chosen[id(handle)]
            flight.why = f"{dst} is paused" if paused else ""
        else:
            flight.why = "sent by the harness"
        yield flight


def _held(cluster: SimCluster) -> Iterator[MessageInFlight]:
    """Yield the messages that the test holds back."""
    for held in cluster.all_held():
        assert isinstance(held, SimMessage)
        kind = "reply" if held.is_reply else "request"
        src, dst = (held.dst, held.src) if held.is_reply else (held.src, held.dst)
        yield MessageInFlight(held.call.id, kind, src, dst, held.method, arrives=inf, why="held back by the test")


def _timers(cluster: SimCluster, handles: Iterable[tuple[float, SimHandle, bool]]) -> Iterator[Timer]:
    """Yield the timers that deliver no message, each with a description of what it will do."""
    # Each task, by the id of the future that it waits for. The timer of a `sleep` has that future as an argument.
    sleepers = {id(task._fut_waiter): task for task in all_tasks(cluster.network.loop)}  # type: ignore[attr-defined]
    for when, handle, _paused in handles:
        if handle.callback is None or _message(handle) is not None:
            continue
        owner = handle.context.get(OWNER)
        name = "the test" if owner is None else owner.name
        call = _call_of(handle, SimCall.time_out)
        if call is not None:
            yield Timer(when, name, f"gives up waiting for {call.dst_name} ({call.request.__name__} #{call.id})")
            continue
        if isinstance(owner, GoProcess):
            yield Timer(when, name, "its next timer, such as a Sleep or the time limit of a call")
            continue
        woken = [sleepers[id(argument)] for argument in handle.args if id(argument) in sleepers]
        result = _task(woken[0]) if woken else None
        if result is not None and result.places:
            place = result.places[-1]
            yield Timer(when, name, f"{result.name} wakes in {place.function}: {place.text}")
        else:
            yield Timer(when, name, getattr(handle.callback, "__qualname__", "something"))
