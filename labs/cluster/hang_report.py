"""Report what every server was doing when a test ran out of time: who waits for whom, and which links were cut.

Each server provides a snapshot of its unanswered calls and its tasks (`common/snapshot.py`). The report begins with
the solution's lines at which clerks and servers wait (`waiting_tasks`), and with a cycle of waiting servers, if any.

The harness also asks every running server for its state. For this, a lab lists some requests as `QUESTIONS` among its
messages. Each server gets all of them, and refuses those that it does not know.

The first paragraph of the report is added to the failure message. The whole report is saved as `stuck.txt`, beside the
logs of the run.
"""

import asyncio
import math
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from textwrap import indent
from typing import Any, Final, NamedTuple

from common.host import CallFailed, CallRefused
from common.snapshot import CodeLine, Snapshot, stack_text
from common.wire import Request
from labs.cluster import Cluster, log_warnings, waiting_tasks
from labs.cluster.waiting_tasks import MAX_ENTRIES_READ, is_handler, solution_frames
from labs.support.text import shown, shown_part, truncate_middle

FILE: Final = "stuck.txt"
SLOW_CALL_SECONDS: Final = 0.1
"""Only calls that have waited for at least this many seconds are reported. Most are answered 100 times faster."""
STUCK_CALL_SECONDS: Final = 1.0
"""A call that has waited for this many seconds is not just slow."""
QUERY_TIMEOUT: Final = 0.5
"""Seconds to wait for a server's answer to a question of this module."""
MAX_REPORT_LENGTH: Final = 50_000
"""The maximum length of the report. Most of its text comes from the servers."""
MAX_CALLS_SHOWN: Final = 2
"""The first paragraph of the report shows at most this many calls besides a cycle."""
MAX_TASKS_SHOWN: Final = 8
"""For each server, at most this many different tasks are shown."""
MAX_FRAMES_SHOWN: Final = 4
"""For each task, at most this many lines of code are shown: the innermost ones."""


class WaitingCall(NamedTuple):
    """A call from one server to another that has no reply yet."""

    src: str
    dst: str
    request: str
    seconds: float

    @property
    def handler(self) -> str:
        """The name of the task that handles the request. In Go, "PBServer.Get" is handled by "Get"."""
        return self.request.rpartition(".")[2]

    def __str__(self) -> str:
        return f"{self.src} waits for {self.dst} ({self.request}, {self.seconds:.1f} s)"


async def describe(cluster: Cluster) -> str:
    """Inspect all servers of a cluster that is stuck, and return the report."""
    now = cluster.now()
    snapshots = await take_snapshots(cluster)
    answers = await query_servers(cluster, snapshots)
    return report(cluster, snapshots, answers, now)


async def take_snapshots(cluster: Cluster) -> dict[str, Snapshot]:
    """Return the snapshot of every server, in any language."""
    names = list(cluster.names)
    snapshots = await cluster.gather(*map(cluster._examine, names))
    return dict(zip(names, snapshots, strict=True))


async def query_servers(cluster: Cluster, snapshots: Mapping[str, Snapshot]) -> dict[str, list[str]]:
    """Ask the running servers for their state. `snapshots` contains the snapshot of every server."""
    running = [name for name in cluster.names if snapshots[name].state == "running"]
    answers = await cluster.gather(*(_ask(cluster, name) for name in running))
    return dict(zip(running, answers, strict=True))


async def _ask(cluster: Cluster, name: str) -> list[str]:
    """Ask one server for its state. Return a line for each request that the server does not refuse."""

    async def ask(question: Request[Any]) -> str:
        asked = f"{type(question).__name__}()"
        try:
            reply = await cluster.call(name, question, QUERY_TIMEOUT * cluster.patience)
            return f"{asked} returned {_in_short(reply)}"
        except CallRefused:
            return ""
        except CallFailed:
            return f"{asked} is not answered"
        except AssertionError:  # a server has exited unexpectedly, which is reported elsewhere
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
    lasting = {wait for wait in waits if _lasts(wait, handlers[wait.dst][wait.handler], is_for_ever)}
    # A paused server cannot read its replies, and a held request has not arrived. Neither is a deadlock.
    awake = [wait for wait in waits if snapshots[wait.src].state != "paused"]
    blocked = [wait for wait in awake if wait in lasting and not cluster.link(wait.src, wait.dst).held]
    cycle = find_cycle(blocked)
    others = [wait for wait in awake if wait not in cycle and (wait.seconds >= SLOW_CALL_SECONDS or is_for_ever)]
    paragraphs = ["\n".join(_summary(cluster, snapshots, cycle, others, now, is_for_ever))]
    if cluster.world == "sim" and (faults := _faults(cluster, snapshots)):
        paragraphs.append("\n".join(faults))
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
    text = "\n\n".join(truncate_middle(paragraph) for paragraph in paragraphs)
    return truncate_middle(text, MAX_REPORT_LENGTH) + "\n"


def summary(text: str) -> str:
    """Return the most important lines of a report: its first paragraph, which may be empty."""
    return text.partition("\n\n")[0].strip()


def _longest_waits_first(snapshots: Mapping[str, Snapshot]) -> list[WaitingCall]:
    waits = []
    for name, snapshot in snapshots.items():
        # A dishonest server can name anybody as the callee.
        calls = [call for call in snapshot.calls[:MAX_ENTRIES_READ] if call.to in snapshots]
        waits += [WaitingCall(name, call.to, call.request, call.seconds) for call in calls]
    return sorted(waits, key=lambda wait: -wait.seconds)


def _waiting_handlers(snapshot: Snapshot) -> Counter[str]:
    """Count the waiting handlers of a server, by the name of their request."""
    return Counter(task.name for task in snapshot.tasks[:MAX_ENTRIES_READ] if is_handler(task))


def _lasts(wait: WaitingCall, handlers: int, is_for_ever: bool) -> bool:
    """Whether a call may be part of a deadlock, because the callee's handler has waited for a long time.

    `handlers` is the number of the callee's waiting handlers for this kind of request. A caller with a short timeout
    never waits long, but it tries again, and the handlers of its tries pile up. So several handlers also count as a
    long wait.
    """
    return handlers > 1 or (handlers == 1 and (is_for_ever or wait.seconds >= STUCK_CALL_SECONDS))


def _summary(
    cluster: Cluster,
    snapshots: Mapping[str, Snapshot],
    cycle: list[WaitingCall],
    others: list[WaitingCall],
    now: float,
    is_for_ever: bool,
) -> Iterator[str]:
    """Yield the lines of the report's first paragraph. `others` are the long waits that are not in the cycle."""
    yield from log_warnings.describe(map(cluster.log, snapshots)).splitlines()
    running = {name: each for name, each in snapshots.items() if each.state == "running" and not each.is_starting}
    clerks = {name: each for name, each in running.items() if name in cluster._clerks}
    servers = {name: each for name, each in running.items() if name not in clerks}
    lines = [
        *_unresponsive(cluster, snapshots, math.inf if is_for_ever else now),
        *waiting_tasks.describe_clerks(clerks, servers),
    ]
    if cycle:
        lines.append(f"  {', '.join(map(str, cycle))}: a cycle")
    involved = {name for wait in (*cycle, *others) for name in (wait.src, wait.dst)}
    lines += waiting_tasks.describe_servers(servers, involved, _noun(cluster))
    if cluster.world != "sim":  # in the simulation, the story has all calls and faults
        lines += _long_waits(others, snapshots)
        lines += [f"  {fault}" for fault in _faults(cluster, snapshots)]
    lines = lines or _nothing_runs(cluster, running)
    if lines:
        yield f"At {now:.1f} s:"
        yield from lines


def _nothing_runs(cluster: Cluster, running: Mapping[str, Snapshot]) -> list[str]:
    """Return the line for a solution that has no work left.

    It is left out if a server has not shown its tasks, and in a test of memory, which waits for no task.
    """
    has_seen_tasks = cluster.language == "python" or all(snapshot.tasks for snapshot in running.values())
    if not has_seen_tasks or cluster._measures_memory:
        return []
    return [f"  None of your {_noun(cluster)}s is still running. Idle loops do not count."]


def _unresponsive(cluster: Cluster, snapshots: Mapping[str, Snapshot], until: float) -> Iterator[str]:
    """Describe the servers that take no requests, because they are blocked, or their start lasts up to `until`."""
    has_shown_start = False
    for name, snapshot in snapshots.items():
        if snapshot.state == "busy":
            places = solution_frames(snapshot.tasks[0].places) if snapshot.tasks else []
            yield f"  {name} is busy and does not react" + indent(stack_text(places), "  ")
        elif (
            snapshot.is_starting
            and until - cluster.starting.get(name, 0.0) >= STUCK_CALL_SECONDS
            and not has_shown_start
        ):
            has_shown_start = True
            yield from waiting_tasks.describe_startup(name, snapshot, cluster.language)


def _long_waits(waits: list[WaitingCall], snapshots: Mapping[str, Snapshot]) -> Iterator[str]:
    for wait in waits[:MAX_CALLS_SHOWN]:
        state = snapshots[wait.dst].state
        yield f"  {wait}" if state == "running" else f"  {wait}, which is {state}"
    if len(waits) > MAX_CALLS_SHOWN:
        yield "  … the report has the other calls"


def _faults(cluster: Cluster, snapshots: Mapping[str, Snapshot]) -> list[str]:
    """Describe the servers that are killed or have another fault, and the links that do not work."""
    servers_by_fault = defaultdict(list)
    for name, snapshot in snapshots.items():
        for fault in ["killed"] if snapshot.state == "killed" else cluster.faults_of(name):
            servers_by_fault[fault].append(name)
    lines = [f"{fault}: {', '.join(names)}" for fault, names in servers_by_fault.items()]
    return lines + describe_cuts(cluster)


def find_cycle(waits: list[WaitingCall]) -> list[WaitingCall]:
    """Return the shortest cycle of servers that wait for each other, as a list of calls. Empty if there is none."""
    shortest: list[WaitingCall] = []
    # One call from each server to each other one is enough. The search would take too long with thousands of calls.
    links: dict[tuple[str, str], WaitingCall] = {}
    for wait in waits:
        links.setdefault((wait.src, wait.dst), wait)
    for first in links.values():
        cycle = _shortest_cycle_from(first, list(links.values()))
        if cycle and (not shortest or len(cycle) < len(shortest)):
            shortest = cycle
    return shortest


def _shortest_cycle_from(first: WaitingCall, waits: list[WaitingCall]) -> list[WaitingCall]:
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


def describe_cuts(cluster: Cluster) -> list[str]:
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


def _log_lines(cluster: Cluster, name: str) -> list[str]:
    return [line.strip() for line in _STACKS.sub("", cluster.log(name)).rstrip().splitlines()]


def _last_message(cluster: Cluster, name: str) -> str:
    """Describe the last message of a server. Return "" for a real process, whose messages the harness may not see."""
    if name not in cluster.last_messages:
        return "sent no message to the others" if cluster.world == "sim" else ""
    time, is_reply, request, other = cluster.last_messages[name]
    if is_reply:
        return f"last answered {request.__name__} from {other} at {time:.2f} s"
    return f"last sent {request.__name__} to {other} at {time:.2f} s"


def _noun(cluster: Cluster) -> str:
    return "goroutine" if cluster.language == "go" else "task"


def _tasks(cluster: Cluster, snapshot: Snapshot) -> list[str]:
    """Describe where the tasks wait. Tasks that wait in the server's own code come first.

    Tasks that wait at the same line are counted together.
    """
    counts: Counter[tuple[str, tuple[CodeLine, ...]]] = Counter()
    for task in snapshot.tasks[:MAX_ENTRIES_READ]:
        if task.places:
            title = f"{task.name} {task.activity}".rstrip()
            counts[title, _places_to_show(task.places)] += 1

    def rank(title_and_places: tuple[str, tuple[CodeLine, ...]]) -> tuple[bool, int]:
        _, places = title_and_places
        return not solution_frames(places), -len(places)

    lines = []
    if len(snapshot.tasks) > MAX_ENTRIES_READ:
        lines.append(f"  only its first {MAX_ENTRIES_READ} {_noun(cluster)}s are counted")
    for title, places in sorted(counts, key=rank)[:MAX_TASKS_SHOWN]:
        count = counts[title, places]
        how_many = f" ({count} of them)" if count > 1 else ""
        lines.append(f"  {_noun(cluster)} {title}{how_many}")
        lines += [f"    {place}" for place in places]
    if len(counts) > MAX_TASKS_SHOWN:
        lines.append(f"  … and others, at {len(counts) - MAX_TASKS_SHOWN} more places")
    return lines


def _places_to_show(places: list[CodeLine]) -> tuple[CodeLine, ...]:
    """Return the innermost lines of the server's own code.

    If there are none, return the innermost lines of all code.
    """
    candidates = solution_frames(places) or places
    return tuple(candidates[-MAX_FRAMES_SHOWN:])
