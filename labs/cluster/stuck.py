"""Report what every server was doing when a test ran out of time: who waits for whom, and which links were cut.

Each server provides a snapshot of its unanswered calls and its tasks (`common/snapshot.py`). The report begins with
the lines of code at which clerks wait. If servers wait for each other in a cycle, that cycle comes next.

The harness also asks every running server for its state. For this, a lab lists some requests as `QUESTIONS` among its
messages. Each server gets all of them, and refuses those that it does not know.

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
MOST_SUSPECTS: Final = 2
MOST_CLERKS: Final = 2
MOST_CLERK_PLACES: Final = 3
"""Limits for the lists in the first paragraph of the report, which has to be short."""
AWAITS_HANDLER: Final = "_wait"
"""The name of the harness's function that awaits a handler, in both worlds."""
LOCKS: Final = os.path.join("asyncio", "locks.py")
MUTEX: Final = "waits for a mutex"
IDLE: Final = ("sleeps", "listens")
"""`MUTEX` and `IDLE` are activities of goroutines, in the words of `labs.course.go.stacks`."""
MOST_TASKS: Final = 8
"""For each server, at most this many different tasks are shown."""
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
    now = cluster.now()
    snapshots = await examine(cluster)
    answers = await ask(cluster, snapshots)
    return report(cluster, snapshots, answers, now)


async def examine(cluster: Cluster) -> dict[str, Snapshot]:
    """Return the snapshot of every server, in any language."""
    names = list(cluster.names)
    snapshots = await cluster.gather(*map(cluster._examine, names))
    return dict(zip(names, snapshots, strict=True))


async def ask(cluster: Cluster, snapshots: Mapping[str, Snapshot]) -> dict[str, list[str]]:
    """Ask the running servers for their state. `snapshots` contains the snapshot of every server."""
    running = [name for name in cluster.names if snapshots[name].state == "running"]
    answers = await cluster.gather(*(_ask(cluster, name) for name in running))
    return dict(zip(running, answers, strict=True))


async def _ask(cluster: Cluster, name: str) -> list[str]:
    """Ask one server for its state. Return a line for each request that the server does not refuse."""

    async def ask(question: Request[Any]) -> str:
        asked = f"{type(question).__name__}()"
        try:
            reply = await cluster.call(name, question, ASK_WITHIN * cluster.patience)
            return f"{asked} returned {_in_short(reply)}"
        except CallRefused:
            return ""
        except CallFailed:
            return f"{asked} is not answered"
        except AssertionError:  # a server has ended by itself, which is reported elsewhere
            return ""

    lines = await asyncio.gather(*map(ask, cluster.rules.questions))
    return [line for line in lines if line]


def _in_short(answer: object) -> str:
    return shown_part(answer.in_short()) if hasattr(answer, "in_short") else shown(answer)


# --- the report ------------------------------------------------------------------------------------------------------


def report(
    cluster: Cluster,
    snapshots: Mapping[str, Snapshot],
    answers: Mapping[str, list[str]],
    now: float,
    is_for_ever: bool = False,
) -> str:
    """Return the whole report as text, for the time `now`. `answers` contains the answers of each server.

    `is_for_ever` means that nothing can happen any more, so that even a short wait will never end.
    """
    waits = _longest_waits_first(snapshots)
    handlers = {name: _waiting_handlers(snapshot) for name, snapshot in snapshots.items()}
    lasting = {wait for wait in waits if _lasts(wait, handlers[wait.dst][wait.request], is_for_ever)}
    # A paused server cannot read its replies, and a held request has not arrived. Neither is a deadlock.
    awake = [wait for wait in waits if snapshots[wait.src].state != "paused"]
    blocked = [wait for wait in awake if wait in lasting and not cluster.link(wait.src, wait.dst).held]
    cycle = find_cycle(blocked)
    others = [wait for wait in awake if wait not in cycle and (wait.seconds >= LONG or is_for_ever)]
    paragraphs = ["\n".join(_summary(cluster, snapshots, cycle, others, now))]
    open_operations = [operation for operation in cluster.history if operation.return_ is None]
    if open_operations:
        lines = ["operations without an answer:"]
        for operation in open_operations:
            keys = ", ".join(map(shown, operation.all_keys))
            lines.append(f"  {operation.client}: {operation.op} {keys}, for {now - operation.call:.1f} s")
        paragraphs.append("\n".join(lines))
    for name, snapshot in snapshots.items():
        lines = [f"  {wait}" for wait in waits if wait.src == name]
        lines += [f"  {answer}" for answer in answers.get(name, ())]
        if last_message := _last_message(cluster, name):
            lines.append(f"  {last_message}")
        if log_lines := _log_lines(cluster, name):
            lines.append(f"  last line of its log: {log_lines[-1]}")
        lines += _tasks(cluster, snapshot)
        paragraphs.append("\n".join([f"{name}: {snapshot.state}", *lines]))
    text = "\n\n".join(shortened(paragraph) for paragraph in paragraphs)
    return shortened(text, LONGEST_REPORT) + "\n"


def summary(text: str) -> str:
    """Return the most important lines of a report: its first paragraph."""
    return text.partition("\n\n")[0].strip()


def _longest_waits_first(snapshots: Mapping[str, Snapshot]) -> list[Wait]:
    waits = []
    for name, snapshot in snapshots.items():
        # A dishonest server can name anybody as the callee.
        calls = [call for call in snapshot.calls[:MOST_READ] if call.to in snapshots]
        waits += [Wait(name, call.to, call.request, call.seconds) for call in calls]
    return sorted(waits, key=lambda wait: -wait.seconds)


def _waiting_handlers(snapshot: Snapshot) -> Counter[str]:
    """Count the waiting handlers of a server, by the name of their request."""
    return Counter(task.name for task in snapshot.tasks[:MOST_READ] if _is_handler(task))


def _lasts(wait: Wait, handlers: int, is_for_ever: bool) -> bool:
    """Whether a call may be part of a deadlock, because the callee's handler has waited for a long time.

    `handlers` is the number of the callee's waiting handlers for this kind of request. A caller with a short timeout
    never waits long, but it tries again, and the handlers of its tries pile up. So several handlers also count as a
    long wait.
    """
    return handlers > 1 or (handlers == 1 and (is_for_ever or wait.seconds >= LASTING))


def _summary(
    cluster: Cluster, snapshots: Mapping[str, Snapshot], cycle: list[Wait], others: list[Wait], now: float
) -> Iterator[str]:
    """Yield the lines of the report's first paragraph. `others` are the long waits that are not in the cycle."""
    yield from log_warnings.describe(map(cluster.log, snapshots)).splitlines()
    yield f"At {now:.1f} s:"
    yield from _clerks(cluster, snapshots)
    if cycle:
        yield f"  {', '.join(map(str, cycle))}: a cycle"
    for wait in others[:MOST_WAITS]:
        state = snapshots[wait.dst].state
        yield f"  {wait}" if state == "running" else f"  {wait}, which is {state}"
    if len(others) > MOST_WAITS:
        yield f"  … and {len(others) - MOST_WAITS} more waits"
    for name, snapshot in snapshots.items():
        if snapshot.state == "busy":
            own = _own(snapshot.tasks[0].places) if snapshot.tasks else []
            where = f", at {own[-1]}" if own else ""
            yield f"  {name} is busy and does not react{where}"
    for state in ("paused", "killed"):
        names = [name for name, snapshot in snapshots.items() if snapshot.state == state]
        if names:
            yield f"  {state}: {', '.join(names)}"
    yield from (f"  {cut}" for cut in cuts(cluster))
    unanswered = list(_unanswered(_without_clerks(cluster, snapshots)))
    yield from unanswered[:MOST_UNANSWERED]
    if len(unanswered) > MOST_UNANSWERED:
        yield f"  … and {len(unanswered) - MOST_UNANSWERED} more requests are not answered"
    yield from islice(_suspects(cluster, snapshots), MOST_SUSPECTS)
    running = {name: snapshot for name, snapshot in snapshots.items() if snapshot.state == "running"}
    running_servers = _without_clerks(cluster, running)
    is_waiting = cycle or others or unanswered or any(snapshot.calls for snapshot in running_servers.values())
    # If a real process reports no tasks, it is a program in another language. We do not know what it waits for.
    knows_all_waits = cluster.world == "sim" or all(snapshot.tasks for snapshot in running.values())
    if knows_all_waits and not is_waiting:
        yield "  no server waits for a reply from another server"
    yield from _activities(cluster, running_servers)


def _without_clerks(cluster: Cluster, snapshots: Mapping[str, Snapshot]) -> dict[str, Snapshot]:
    return {name: snapshot for name, snapshot in snapshots.items() if name not in cluster._clerks}


def _clerks(cluster: Cluster, snapshots: Mapping[str, Snapshot]) -> Iterator[str]:
    """Describe the lines of code at which clerks wait while they handle a request of the test, outermost call first.

    Clerks that wait at the same lines with the same request share one description.
    """
    alike: dict[tuple[str, tuple[CodeLine, ...]], list[str]] = {}
    for name, snapshot in snapshots.items():
        if name not in cluster._clerks:
            continue
        for task in snapshot.tasks[:MOST_READ]:
            if _is_handler(task):
                places = tuple(_own(task.places)[-MOST_CLERK_PLACES:])
                alike.setdefault((task.name, places), []).append(name)
                break
    for (request, places), names in list(alike.items())[:MOST_CLERKS]:
        verb = "has" if len(names) == 1 else "have"
        yield f"  {', '.join(names)} {verb} not answered {request}, waiting at"
        yield from (f"    {_short(place)}" for place in places)
    if len(alike) > MOST_CLERKS:
        yield f"  … more clerks that wait are in {FILE}"


def _short(place: CodeLine) -> CodeLine:
    """Return a place with only the last folder of its file."""
    return place._replace(file="/".join(place.file.split("/")[-2:]))


def _is_handler(task: Task) -> bool:
    """Whether a task handles a request, and waits in the solution's own code."""
    if not task.places:
        return False
    handles_request = task.is_handler or task.places[0].function == AWAITS_HANDLER
    return handles_request and bool(_own(task.places))


def _activities(cluster: Cluster, running: Mapping[str, Snapshot]) -> Iterator[str]:
    """Describe what each server did last, and where its tasks wait. Servers with the same description share a line."""
    alike: dict[str, list[str]] = {}
    for name, snapshot in running.items():
        parts = [_last_action(cluster, name)]
        if not _awaits_mutex(snapshot):
            parts.append(_own_tasks(cluster, snapshot))
        activity = "; ".join(part for part in parts if part)
        if activity:
            alike.setdefault(activity, []).append(name)
    for activity, names in list(alike.items())[:MOST_SERVERS]:
        yield f"  {', '.join(names)}: {activity}"
    if len(alike) > MOST_SERVERS:
        yield f"  … the others are in {FILE}"


class _WaitingHandler(NamedTuple):
    """A handler that has not answered its request."""

    server: str
    request: str
    doing: str
    waits_for_lock: bool


def _unanswered(snapshots: Mapping[str, Snapshot]) -> Iterator[str]:
    """Describe where the servers' handlers wait. Handlers that wait for a lock come first.

    They often show the problem: another handler may hold the lock while it waits for something else.
    """
    counts: Counter[_WaitingHandler] = Counter()
    for name, snapshot in snapshots.items():
        for task in _deepest_first(snapshot):
            if _is_handler(task):
                waits_for_lock = task.activity == MUTEX or LOCKS in task.places[-1].file
                counts[_WaitingHandler(name, task.name, _doing(task), waits_for_lock)] += 1
    for handler in sorted(counts, key=lambda each: (not each.waits_for_lock, -counts[each])):
        times = f" ({counts[handler]} times)" if counts[handler] > 1 else ""
        yield f"  {handler.server} has not answered {handler.request}{times}: it {handler.doing}"


def _suspects(cluster: Cluster, snapshots: Mapping[str, Snapshot]) -> Iterator[str]:
    """If a goroutine of a server waits for a mutex, describe the server's background tasks.

    One of these tasks may hold the mutex, but Go does not record which one.
    """
    for name, snapshot in snapshots.items():
        if _awaits_mutex(snapshot):
            tasks = (task for task in _deepest_first(snapshot) if not task.is_handler and _own(task.places))
            lines = [f"  {name}: a {_noun(cluster)} {_doing(task)}" for task in tasks]
            yield from dict.fromkeys(lines)  # without duplicates


def _awaits_mutex(snapshot: Snapshot) -> bool:
    return any(task.activity == MUTEX for task in snapshot.tasks[:MOST_READ])


def _deepest_first(snapshot: Snapshot) -> list[Task]:
    """Order goroutines so that the holder of a mutex tends to come first. Python's tasks keep their order.

    The holder has come further than the goroutines that wait for the mutex, so its stack is usually deeper.
    """

    def rank(task: Task) -> tuple[bool, int]:
        depth = len(task.places) if task.activity else 0  # only goroutines have an activity
        return task.activity in IDLE, -depth

    return sorted(snapshot.tasks[:MOST_READ], key=rank)


def _doing(task: Task) -> str:
    """Say what a task does, and at which line. For a goroutine, add the callers: one of them may hold a mutex."""
    innermost, *callers = reversed(_places_to_show(task.places))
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
        cycle = _shortest_cycle_from(first, list(links.values()))
        if cycle and (not shortest or len(cycle) < len(shortest)):
            shortest = cycle
    return shortest


def _shortest_cycle_from(first: Wait, waits: list[Wait]) -> list[Wait]:
    """Search breadth first for a cycle that begins with the call `first`. Return [] if there is none."""
    paths = [[first]]
    seen = {first.dst}
    while paths:
        path = paths.pop(0)
        end = path[-1].dst
        if end == first.src:
            return path
        for wait in waits:
            if wait.src == end and wait.dst not in seen:
                seen.add(wait.dst)
                paths.append([*path, wait])
    return []


def cuts(cluster: Cluster) -> list[str]:
    """Describe which running servers cannot call each other, and which links hold back requests."""
    names = [name for name in cluster.names if cluster.running(name)]
    pairs = [(src, dst) for src in names for dst in names if src != dst and cluster.may_call(src, dst)]
    is_up = {pair: cluster.link(*pair).up for pair in pairs}
    callees = {dst for _, dst in pairs}
    reachable = {dst for src, dst in pairs if is_up[src, dst]}
    deaf = callees - reachable  # the servers that nobody can call
    groups: dict[tuple[str, ...], list[str]] = {}  # servers that cannot call the same others share a line
    for src in names:
        unreachable = tuple(dst for dst in names if dst not in deaf and not is_up.get((src, dst), True))
        if unreachable:
            groups.setdefault(unreachable, []).append(src)
    lines = [f"nobody can call {name}: its links are cut" for name in names if name in deaf]
    for unreachable, group in groups.items():
        lines.append(f"{', '.join(group)} cannot call {', '.join(unreachable)}: the links are cut")
    for src in names:
        lines += [f"requests from {src} to {dst} are held back" for dst in names if cluster.link(src, dst).held]
    return lines


# --- one server ------------------------------------------------------------------------------------------------------


_STACKS: Final = re.compile(r"^(?:Current thread|Thread) 0x.*\n(?:  .*\n?)*", re.MULTILINE)
"""A traceback that the harness has made a busy server print. It does not count as the server's own output."""


_MARK: Final = re.compile(r"[\d. ]*--- ")
"""The beginning of a line that the harness has added to a log."""


def _log_lines(cluster: Cluster, name: str) -> list[str]:
    return [line.strip() for line in _STACKS.sub("", cluster.log(name)).rstrip().splitlines()]


def _last_action(cluster: Cluster, name: str) -> str:
    """Describe the last message of a server, or else the last line that it has printed.

    The printed line is used if the message is unknown, or belongs to a lab that this lab builds on.
    """
    if name in cluster.last_messages:
        _, _, request, _ = cluster.last_messages[name]
        if is_of_layer_below(request, cluster.package):
            return _last_output(cluster, name)
    return _last_message(cluster, name) or _last_output(cluster, name)


def _last_output(cluster: Cluster, name: str) -> str:
    """Describe the last line that the server itself has written to its log. Return "" if there is none."""
    for line in reversed(_log_lines(cluster, name)):
        if line and not _MARK.match(line) and not log_warnings.WARNING.match(line):
            return f"last wrote {shown(line)}"
    return ""


def _last_message(cluster: Cluster, name: str) -> str:
    """Describe the last message of a server. Return "" for a real process, whose messages the harness may not see."""
    if name not in cluster.last_messages:
        return "sent no message to the others" if cluster.world == "sim" else ""
    time, is_reply, request, other = cluster.last_messages[name]
    if is_reply:
        return f"last answered {request.__name__} from {other} at {time:.2f} s"
    return f"last sent {request.__name__} to {other} at {time:.2f} s"


def _own_tasks(cluster: Cluster, snapshot: Snapshot) -> str:
    """Name the line of the server's own code at which most tasks wait, or say that it has no tasks.

    Lines of this lab come before those of a lab that it builds on.
    """
    in_own_code: Counter[CodeLine] = Counter()
    in_this_lab: Counter[CodeLine] = Counter()
    for task in _deepest_first(snapshot):
        own = _own(task.places)
        if own:
            in_own_code[own[-1]] += 1
        of_lab = [place for place in own if cluster.package in place.file.split("/")]
        if of_lab:
            in_this_lab[of_lab[-1]] += 1
    counts = in_this_lab or in_own_code
    if not counts:
        return f"no {_noun(cluster)} is running" if cluster.world == "sim" and not snapshot.tasks else ""
    place = max(counts, key=lambda each: counts[each])
    file = os.path.basename(place.file) if os.path.isabs(place.file) else place.file  # Go's paths are short already
    return f"a {_noun(cluster)} {_activity_at(snapshot, place)} at {file}:{place.line} in {place.function}"


def _activity_at(snapshot: Snapshot, place: CodeLine) -> str:
    """Return the activity of the first task whose innermost line is `place`. By default, it is "waits"."""
    for task in snapshot.tasks[:MOST_READ]:
        if task.places and task.places[-1] == place:
            return task.activity or "waits"
    return "waits"


def _noun(cluster: Cluster) -> str:
    return "goroutine" if cluster.language == "go" else "task"


def _tasks(cluster: Cluster, snapshot: Snapshot) -> list[str]:
    """Describe where the tasks wait. Tasks that wait in the server's own code come first.

    Tasks that wait at the same line are counted together.
    """
    counts: Counter[tuple[str, tuple[CodeLine, ...]]] = Counter()
    for task in snapshot.tasks[:MOST_READ]:
        if task.places:
            title = f"{task.name} {task.activity}".rstrip()
            counts[title, _places_to_show(task.places)] += 1

    def rank(title_and_places: tuple[str, tuple[CodeLine, ...]]) -> tuple[bool, int]:
        _, places = title_and_places
        return not _own(places), -len(places)

    lines = []
    for title, places in sorted(counts, key=rank)[:MOST_TASKS]:
        count = counts[title, places]
        how_many = f" ({count} of them)" if count > 1 else ""
        lines.append(f"  {_noun(cluster)} {title}{how_many}")
        lines += [f"    {place}" for place in places]
    if len(counts) > MOST_TASKS:
        lines.append(f"  … and {len(counts) - MOST_TASKS} more")
    return lines


def _places_to_show(places: list[CodeLine]) -> tuple[CodeLine, ...]:
    """Return the innermost lines of the server's own code.

    If there are none, return the innermost lines of all code.
    """
    candidates = _own(places) or places
    return tuple(candidates[-MOST_PLACES:])


def _own(places: Sequence[CodeLine]) -> list[CodeLine]:
    """Return the lines that belong to the server, and not to Python or the harness."""
    return [each for each in places if is_own_code(each.file)]
