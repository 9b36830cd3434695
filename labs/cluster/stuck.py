"""Report what every server was doing when a test ran out of time: who waits for whom, and which links were cut.

Each server provides a snapshot of its unanswered calls and its tasks (`common/snapshot.py`). The report begins with
the lines at which clerks wait, and with the cycle if servers wait for each other in one. The harness also asks every
running server for its state, with the `QUESTIONS` among its lab's messages. A server refuses the requests that it does
not know.

The first paragraph of the report is added to the failure message. The whole report is saved as `stuck.txt`, beside the
logs of the run.
"""

import asyncio
import os
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

from common.host import CallFailed, CallRefused
from common.snapshot import CodeLine, Snapshot, Task
from common.wire import Request
from labs.cluster import Cluster, log_warnings
from labs.course.tracebacks import is_own_code
from labs.support.text import shortened, shown, shown_part
from labs.traces.shapes import is_of_layer_below

FILE: Final = "stuck.txt"
LONG: Final = 0.1
"""Only calls that have waited for at least this many seconds are reported. Most are answered 100 times faster."""
LASTING: Final = 1.0
"""A call that has waited for this many seconds is not just slow."""
ASK_WITHIN: Final = 0.5
"""Seconds to wait for a server's answer to a question of this module."""
MOST_READ: Final = 1000
"""At most this many calls and tasks of each server are read."""
LONGEST_REPORT: Final = 50_000
"""The maximum length of the report. Most of its text comes from the servers."""
MOST_WAITS: Final = 2
MOST_UNANSWERED: Final = 3
MOST_SERVERS: Final = 6
HANDLES: Final = "_wait"
"""The function that waits for a handler, in both worlds."""
LOCKS: Final = os.path.join("asyncio", "locks.py")
MUTEX: Final = "waits for a mutex"
IDLE: Final = ("sleeps", "listens")
"""Activities of goroutines, as `labs.course.go.stacks` words them."""
MOST_SUSPECTS: Final = 2
MOST_CLERKS: Final = 2
MOST_CLERK_PLACES: Final = 3
MOST_TASKS: Final = 8
MOST_PLACES: Final = 4
"""For each task, at most this many lines of code are shown: the innermost ones."""


class Wait(NamedTuple):
    """A call from one server to another that has no reply yet."""

    src: str
    dst: str
    request: str
    seconds: float

    def __str__(self) -> str:
        return f"{self.src} waits for {self.dst} ({self.request}, {self.seconds:.1f} s)"


async def describe(cluster: Cluster) -> str:
    """Inspect all servers of a cluster that is stuck, and return the report."""
    now, found = cluster.now(), await examine(cluster)
    return report(cluster, found, await ask(cluster, found), now)


async def examine(cluster: Cluster) -> dict[str, Snapshot]:
    """Return the snapshot of every server, in any language."""
    names = list(cluster.names)
    return dict(zip(names, await cluster.gather(*map(cluster._examine, names)), strict=True))


async def ask(cluster: Cluster, found: Mapping[str, Snapshot]) -> dict[str, list[str]]:
    """Ask the running servers for their state. `found` contains the snapshot of every server."""
    able = [name for name in cluster.names if found[name].state == "running"]
    told = await cluster.gather(*(_ask(cluster, name) for name in able))
    return dict(zip(able, told, strict=True))


async def _ask(cluster: Cluster, name: str) -> list[str]:
    """Ask one server for its state. Return a line for each request that the server does not refuse."""

    async def ask(question: Request[Any]) -> str:
        asked = f"{type(question).__name__}()"
        try:
            return f"{asked} returned {_in_short(await cluster.call(name, question, ASK_WITHIN * cluster.patience))}"
        except CallRefused:
            return ""
        except CallFailed:
            return f"{asked} is not answered"
        except AssertionError:  # a server has ended by itself, which is reported elsewhere
            return ""

    return [said for said in await asyncio.gather(*map(ask, cluster.rules.questions)) if said]


def _in_short(answer: object) -> str:
    return shown_part(answer.in_short()) if hasattr(answer, "in_short") else shown(answer)


# --- the report ------------------------------------------------------------------------------------------------------


def report(
    cluster: Cluster,
    found: Mapping[str, Snapshot],
    told: Mapping[str, list[str]],
    now: float,
    is_for_ever: bool = False,
) -> str:
    """Return the whole report as text, for the time `now`. `told` contains the answers of each server.

    `is_for_ever` means that nothing can happen any more, so that even a short wait will never end.
    """
    waits = sorted(
        (
            Wait(name, call.to, call.request, call.seconds)
            for name in found
            for call in found[name].calls[:MOST_READ]
            if call.to in found  # a dishonest server can name anybody
        ),
        key=lambda wait: -wait.seconds,
    )
    handlers = {name: _waiting_handlers(snapshot) for name, snapshot in found.items()}
    lasting = {wait for wait in waits if _lasts(wait, handlers[wait.dst][wait.request], is_for_ever)}
    # A paused server cannot read its replies, and a held request has not arrived. Neither is a deadlock.
    awake = [wait for wait in waits if found[wait.src].state != "paused"]
    cycle = find_cycle([wait for wait in awake if wait in lasting and not cluster.link(wait.src, wait.dst).held])
    others = [wait for wait in awake if wait not in cycle and (wait.seconds >= LONG or is_for_ever)]
    paragraphs = ["\n".join(_summary(cluster, found, cycle, others, now))]
    open_operations = [operation for operation in cluster.history if operation.return_ is None]
    if open_operations:
        lines = [
            f"  {operation.client}: {operation.op} {', '.join(map(shown, operation.all_keys))},"
            f" for {now - operation.call:.1f} s"
            for operation in open_operations
        ]
        paragraphs.append("\n".join(["operations without an answer:", *lines]))
    for name, snapshot in found.items():
        lines = [f"  {wait}" for wait in waits if wait.src == name]
        lines += [f"  {said}" for said in told.get(name, ())]
        lines += [f"  {sent}"] if (sent := _last_message(cluster, name)) else []
        lines += [f"  last line of its log: {line}" for line in _log_lines(cluster, name)[-1:]]
        lines += _tasks(cluster, snapshot)
        paragraphs.append("\n".join([f"{name}: {snapshot.state}", *lines]))
    return shortened("\n\n".join(map(shortened, paragraphs)), LONGEST_REPORT) + "\n"


def summary(text: str) -> str:
    """Return the most important lines of a report: its first paragraph."""
    return text.partition("\n\n")[0].strip()


def _waiting_handlers(snapshot: Snapshot) -> Counter[str]:
    return Counter(task.name for task in snapshot.tasks[:MOST_READ] if _is_handler(task))


def _lasts(wait: Wait, handlers: int, is_for_ever: bool) -> bool:
    """Whether a call may be part of a deadlock: its handler waits, and has done so for long.

    A caller with a short timeout never waits long. But then the handlers of its earlier tries still wait, too.
    """
    return handlers > 1 or (handlers == 1 and (is_for_ever or wait.seconds >= LASTING))


def _summary(
    cluster: Cluster, found: Mapping[str, Snapshot], cycle: list[Wait], others: list[Wait], now: float
) -> Iterator[str]:
    yield from log_warnings.describe(map(cluster.log, found)).splitlines()
    yield f"At {now:.1f} s:"
    yield from _clerks(cluster, found)
    if cycle:
        yield f"  {', '.join(map(str, cycle))}: a cycle"
    for wait in others[:MOST_WAITS]:
        state = found[wait.dst].state if wait.dst in found else "running"
        yield f"  {wait}" + (f", which is {state}" if state != "running" else "")
    if len(others) > MOST_WAITS:
        yield f"  … and {len(others) - MOST_WAITS} more waits"
    for name, snapshot in found.items():
        if snapshot.state == "busy":
            own = _own(snapshot.tasks[0].places) if snapshot.tasks else []
            yield f"  {name} is busy and does not react" + (f", at {own[-1]}" if own else "")
    for state in ("paused", "killed"):
        names = [name for name, snapshot in found.items() if snapshot.state == state]
        if names:
            yield f"  {state}: {', '.join(names)}"
    yield from (f"  {cut}" for cut in cuts(cluster))
    unanswered = list(_unanswered({name: each for name, each in found.items() if name not in cluster._clerks}))
    yield from unanswered[:MOST_UNANSWERED]
    if len(unanswered) > MOST_UNANSWERED:
        yield f"  … and {len(unanswered) - MOST_UNANSWERED} more requests are not answered"
    yield from islice(_suspects(cluster, found), MOST_SUSPECTS)
    running = {name: snapshot for name, snapshot in found.items() if snapshot.state == "running"}
    # If a real process reports no tasks, it is a program in another language. We do not know what it waits for.
    is_waiting = cycle or others or unanswered or any(running[name].calls for name in running.keys() - cluster._clerks)
    if not is_waiting and (cluster.world == "sim" or all(each.tasks for each in running.values())):
        yield "  no server waits for a reply from another server"
    yield from _activities(cluster, {name: each for name, each in running.items() if name not in cluster._clerks})


def _clerks(cluster: Cluster, found: Mapping[str, Snapshot]) -> Iterator[str]:
    """Describe where clerks wait with a request of the test, the outermost line first. Equal ones share the lines."""
    alike: dict[tuple[str, tuple[CodeLine, ...]], list[str]] = {}
    for name in (name for name in found if name in cluster._clerks):
        handlers = (task for task in found[name].tasks[:MOST_READ] if _is_handler(task))
        if task := next(handlers, None):
            alike.setdefault((task.name, tuple(_own(task.places)[-MOST_CLERK_PLACES:])), []).append(name)
    for (request, places), names in list(alike.items())[:MOST_CLERKS]:
        yield f"  {', '.join(names)} {'has' if len(names) == 1 else 'have'} not answered {request}, waiting at"
        yield from (f"    {_short(each)}" for each in places)
    if len(alike) > MOST_CLERKS:
        yield f"  … more clerks that wait are in {FILE}"


def _short(place: CodeLine) -> CodeLine:
    """Return a place with only the last folder of its file."""
    return place._replace(file="/".join(place.file.split("/")[-2:]))


def _is_handler(task: Task) -> bool:
    """Whether a task handles a request, and waits in the solution's own code."""
    return bool(task.places and (task.is_handler or task.places[0].function == HANDLES) and _own(task.places))


def _activities(cluster: Cluster, running: Mapping[str, Snapshot]) -> Iterator[str]:
    """Describe what each server did last, and where its tasks wait. Servers with the same description share a line."""
    alike: dict[str, list[str]] = {}
    for name, snapshot in running.items():
        last = cluster.last_messages.get(name)
        sent = "" if last and is_of_layer_below(last[2], cluster.package) else _last_message(cluster, name)
        parts = [sent or _last_output(cluster, name), "" if _awaits_mutex(snapshot) else _own_tasks(cluster, snapshot)]
        if any(parts):
            alike.setdefault("; ".join(filter(None, parts)), []).append(name)
    for activity, names in list(alike.items())[:MOST_SERVERS]:
        yield f"  {', '.join(names)}: {activity}"
    if len(alike) > MOST_SERVERS:
        yield f"  … the others are in {FILE}"


def _unanswered(found: Mapping[str, Snapshot]) -> Iterator[str]:
    """Describe where the servers' handlers wait. Handlers that wait for a lock come first.

    Another handler may hold this lock while it waits for something else.
    """
    waiting = Counter(
        (name, task.name, _doing(task), task.activity == MUTEX or LOCKS in task.places[-1].file)
        for name, snapshot in found.items()
        for task in _deepest_first(snapshot)
        if _is_handler(task)
    )
    for (name, request, doing, _), count in sorted(waiting.items(), key=lambda item: (not item[0][3], -item[1])):
        times = f" ({count} times)" if count > 1 else ""
        yield f"  {name} has not answered {request}{times}: it {doing}"


def _suspects(cluster: Cluster, found: Mapping[str, Snapshot]) -> Iterator[str]:
    """Describe the background tasks of servers in which a mutex is awaited. Go does not record who holds a mutex."""
    for name, snapshot in found.items():
        if _awaits_mutex(snapshot):
            tasks = (task for task in _deepest_first(snapshot) if not task.is_handler and _own(task.places))
            yield from dict.fromkeys(f"  {name}: a {_noun(cluster)} {_doing(task)}" for task in tasks)


def _awaits_mutex(snapshot: Snapshot) -> bool:
    return any(task.activity == MUTEX for task in snapshot.tasks[:MOST_READ])


def _deepest_first(snapshot: Snapshot) -> list[Task]:
    """Order goroutines so that the holder of a mutex tends to come first. Python's tasks keep their order.

    The holder has come further than those that queue behind it.
    """

    def rank(task: Task) -> tuple[bool, int]:
        return task.activity in IDLE, -len(task.places) if task.activity else 0

    return sorted(snapshot.tasks[:MOST_READ], key=rank)


def _doing(task: Task) -> str:
    """Say what a task does, and at which line. For a goroutine, add the callers: one of them may hold a mutex."""
    innermost, *callers = reversed(_telling(task.places))
    if not task.activity:
        return f"waits at {_short(innermost)}"
    return "\n    called from ".join([f"{task.activity} at {innermost}", *map(str, callers)])


def find_cycle(waits: list[Wait]) -> list[Wait]:
    """Return the shortest cycle of servers that wait for each other, as a list of calls. Empty if there is none."""
    shortest: list[Wait] = []
    # One call from each server to each other one is enough. The search would take too long with thousands of calls.
    links: dict[tuple[str, str], Wait] = {}
    for wait in waits:
        links.setdefault((wait.src, wait.dst), wait)
    for first in links.values():
        paths, seen = [[first]], {first.dst}
        while paths and paths[0][-1].dst != first.src:  # breadth first, so the first cycle found is a shortest one
            path = paths.pop(0)
            for wait in links.values():
                if wait.src == path[-1].dst and (wait.dst not in seen or wait.dst == first.src):
                    seen.add(wait.dst)
                    paths.append([*path, wait])
        if paths and (not shortest or len(paths[0]) < len(shortest)):
            shortest = paths[0]
    return shortest


def cuts(cluster: Cluster) -> list[str]:
    """Describe which running servers cannot call each other, and which links hold back requests."""
    names = [name for name in cluster.names if cluster.running(name)]
    pairs = [(src, dst) for src in names for dst in names if src != dst and cluster.may_call(src, dst)]
    is_up = {pair: cluster.link(*pair).up for pair in pairs}
    deaf = {dst for _, dst in pairs} - {dst for src, dst in pairs if is_up[src, dst]}
    groups: dict[tuple[str, ...], list[str]] = {}
    for src in names:
        unreachable = tuple(dst for dst in names if dst not in deaf and not is_up.get((src, dst), True))
        if unreachable:
            groups.setdefault(unreachable, []).append(src)
    return [
        *(f"nobody can call {name}: its links are cut" for name in names if name in deaf),
        *(f"{', '.join(group)} cannot call {', '.join(others)}: the links are cut" for others, group in groups.items()),
        *(
            f"requests from {src} to {dst} are held back"
            for src in names
            for dst in names
            if cluster.link(src, dst).held
        ),
    ]


# --- one server ------------------------------------------------------------------------------------------------------


_STACKS: Final = re.compile(r"^(?:Current thread|Thread) 0x.*\n(?:  .*\n?)*", re.MULTILINE)
"""A traceback in the log of a busy server. The harness asked for it, so it is not the server's last message."""


_MARK: Final = re.compile(r"[\d. ]*--- ")
"""The beginning of a line that the harness has added to a log."""


def _log_lines(cluster: Cluster, name: str) -> list[str]:
    return [line.strip() for line in _STACKS.sub("", cluster.log(name)).rstrip().splitlines()]


def _last_output(cluster: Cluster, name: str) -> str:
    own = (line for line in reversed(_log_lines(cluster, name)) if line and not _MARK.match(line))
    own = (line for line in own if not log_warnings.WARNING.match(line))
    return next((f"last wrote {shown(line)}" for line in own), "")


def _last_message(cluster: Cluster, name: str) -> str:
    """Describe the last message of a server. Return "" for a real process, whose messages the harness may not see."""
    if name not in cluster.last_messages:
        return "sent no message to the others" if cluster.world == "sim" else ""
    time, is_reply, request, other = cluster.last_messages[name]
    what = f"answered {request.__name__} from" if is_reply else f"sent {request.__name__} to"
    return f"last {what} {other} at {time:.2f} s"


def _own_tasks(cluster: Cluster, snapshot: Snapshot) -> str:
    """Name the line of the server's own code at which most tasks wait, or say that it has no tasks.

    Lines of this lab come before those of a lab that it builds on.
    """
    tasks = [own for task in _deepest_first(snapshot) if (own := _own(task.places))]
    of_lab = [lab for own in tasks if (lab := [each for each in own if cluster.package in each.file.split("/")])]
    places = Counter(own[-1] for own in of_lab or tasks)
    if not places:
        return f"no {_noun(cluster)} is running" if cluster.world == "sim" and not snapshot.tasks else ""
    ((place, _),) = places.most_common(1)
    file = os.path.basename(place.file) if os.path.isabs(place.file) else place.file  # Go's paths are short already
    activity = next((task.activity for task in snapshot.tasks[:MOST_READ] if task.places[-1:] == [place]), "")
    return f"a {_noun(cluster)} {activity or 'waits'} at {file}:{place.line} in {place.function}"


def _noun(cluster: Cluster) -> str:
    return "goroutine" if cluster.language == "go" else "task"


def _tasks(cluster: Cluster, snapshot: Snapshot) -> list[str]:
    """Describe where the tasks wait. Tasks that wait in the server's own code come first.

    Tasks that wait at the same line are counted together.
    """
    alike = Counter(
        (f"{task.name} {task.activity}".rstrip(), _telling(task.places))
        for task in snapshot.tasks[:MOST_READ]
        if task.places
    )
    lines = []
    ordered = sorted(alike.items(), key=lambda item: (not _own(item[0][1]), -len(item[0][1])))
    for (name, places), count in ordered[:MOST_TASKS]:
        lines.append(f"  {_noun(cluster)} {name}" + (f" ({count} of them)" if count > 1 else ""))
        lines += [f"    {each}" for each in places]
    return lines + ([f"  … and {len(alike) - MOST_TASKS} more"] if len(alike) > MOST_TASKS else [])


def _telling(places: list[CodeLine]) -> tuple[CodeLine, ...]:
    """Return the innermost lines of the server's own code.

    If there are none, return the innermost lines of all code.
    """
    return tuple((_own(places) or places)[-MOST_PLACES:])


def _own(places: Sequence[CodeLine]) -> list[CodeLine]:
    """Return the lines that belong to the server, and not to Python or the harness."""
    return [each for each in places if is_own_code(each.file)]
