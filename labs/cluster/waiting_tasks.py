"""Choose the tasks that explain a hang, and say at which line of the solution each of them waits.

A healthy server has tasks that wait, too: a listener, a ticker, a worker without work. These are left out. What remains
are the handlers that have not answered, and the tasks that are in the middle of something, such as a proposer.
"""

import os
import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from common.host import every
from common.snapshot import AWAITS_HANDLER, CodeLine, Snapshot, Task, stack_text
from labs.course.tracebacks import is_user_code
from labs.go import goroutine_stacks

MAX_ENTRIES_READ: Final = 1000
"""At most this many calls and tasks of each server are read."""
MAX_CLERKS_SHOWN: Final = 2
MAX_HANDLERS_SHOWN: Final = 3
MAX_OTHER_TASKS_SHOWN: Final = 3
"""At most this many different waits of each kind are shown."""
FRAMES_PER_WAIT: Final = 2
"""The lines shown for each wait. The innermost alone is often in a helper that all code calls."""
FRAMES_PER_LOCK_WAIT: Final = 4
"""A wait for a lock has more lines, because one of the callers may hold the lock."""

_LOCK: Final = "waits for a lock"
_PYTHON_ACTIVITIES: Final = {"acquire": _LOCK, "sleep": goroutine_stacks.SLEEPING, "call": goroutine_stacks.CALLING}
"""What a task does if the solution's innermost line has led to a function with this name."""
_LOCKING: Final = (_LOCK, goroutine_stacks.LOCKING)
_NEVER_IDLE: Final = (
    *_LOCKING,
    goroutine_stacks.LOOPING,
    goroutine_stacks.RUNNING,
    goroutine_stacks.SENDING,
    goroutine_stacks.JOINING,
)
_TIMER: Final = re.compile(r"(?:<-|range )\s*(?:[\w.]+\.C\b|time\.)")
"""Matches Go code that receives from a timer or a ticker."""


class _TaskPosition(NamedTuple):
    """What a task does, and where. Tasks with equal positions share a description."""

    request: str
    """The request that it handles, or ""."""
    activity: str
    places: tuple[CodeLine, ...]
    locked_at: CodeLine | None

    def __str__(self) -> str:
        text = self.activity + stack_text(self.places)
        if self.locked_at:
            text += f"\n  the lock was taken at {self.locked_at.short()}"
        return text.replace("\n", "\n  ")


def solution_frames(places: Sequence[CodeLine]) -> list[CodeLine]:
    """Return the lines that belong to the server, and not to Python or the harness."""
    return [each for each in places if is_user_code(each.file)]


def is_handler(task: Task) -> bool:
    """Whether a task handles a request, and waits in the solution's own code."""
    return bool(solution_frames(task.places)) and (task.is_handler or task.places[0].function == AWAITS_HANDLER)


def describe_startup(name: str, snapshot: Snapshot, language: str) -> Iterator[str]:
    """Describe where a server waits that has not begun to serve."""
    for task in _tasks(snapshot):
        if task.is_main:
            yield f"  {name} has not begun to serve: it {_position(task)}"
            if language == "go":
                yield "  The function that starts a server has to return. Start its loops with `go`."
            else:
                yield "  A server has to call host.serve(...) before it begins a loop such as `every`."
            return


def describe_clerks(clerks: Mapping[str, Snapshot], servers: Mapping[str, Snapshot]) -> Iterator[str]:
    """Describe the lines at which clerks wait, unless they only wait for a server's handler, which says more."""
    handling = {name for name, each in servers.items() if any(map(is_handler, _tasks(each)))}
    shown = {name: each for name, each in clerks.items() if not any(call.to in handling for call in each.calls)}
    for position, counts in list(_handlers(shown).items())[:MAX_CLERKS_SHOWN]:
        yield _unanswered(position, counts, shown)


def describe_servers(snapshots: Mapping[str, Snapshot], involved: Collection[str], noun: str) -> Iterator[str]:
    """Describe the servers' handlers, and their other tasks that are not idle. `noun` is the word for a task.

    `involved` are the servers at both ends of the calls that have waited for long.
    """
    handlers, others = _handlers(snapshots), _others(snapshots, involved)
    handler_lines = [
        _unanswered(position, handlers[position], snapshots)
        for position in _most_informative(handlers, MAX_HANDLERS_SHOWN)
    ]
    first_lines, last_lines = [], []
    for position in _most_informative(others, MAX_OTHER_TASKS_SHOWN):
        line = f"  {', '.join(others[position])}: a {noun} {position}"
        if any(_is_shut_out(position, snapshots[name]) for name in others[position]):
            first_lines.append(line)
        else:
            last_lines.append(line)
    yield from (*first_lines, *handler_lines, *last_lines)
    if len(handlers) > MAX_HANDLERS_SHOWN or len(others) > MAX_OTHER_TASKS_SHOWN:
        yield f"  … the report has the other {noun}s"
    if locked_up := [name for name, snapshot in snapshots.items() if _only_waits_for_locks(snapshot)]:
        yield f"  Every {noun} of {', '.join(locked_up)} that is not idle waits for a lock."


def _tasks(snapshot: Snapshot) -> list[Task]:
    return [task for task in snapshot.tasks[:MAX_ENTRIES_READ] if _places(task)]


def _places(task: Task) -> list[CodeLine]:
    """Return a task's own lines, but not that of a role which only passes on to the server's code."""
    places = solution_frames(task.places)
    begins_in_role = task.is_main and len(places) > 1 and os.path.basename(places[0].file) == "roles.py"
    return places[1:] if begins_in_role else places


def _callees(task: Task) -> list[str]:
    """Return the functions of Python and the harness that the solution's innermost line waits for."""
    innermost = max(index for index, place in enumerate(task.places) if is_user_code(place.file))
    return [place.function for place in task.places[innermost + 1 :]]


def _activity(task: Task) -> str:
    if task.activity == goroutine_stacks.RECEIVING and _TIMER.search(task.places[-1].text[:MAX_ENTRIES_READ]):
        return goroutine_stacks.SLEEPING
    known = (_PYTHON_ACTIVITIES[name] for name in _callees(task) if name in _PYTHON_ACTIVITIES)
    return task.activity or next(known, "waits")


def _position(task: Task) -> _TaskPosition:
    activity = _activity(task)
    limit = FRAMES_PER_LOCK_WAIT if activity in _LOCKING else FRAMES_PER_WAIT
    return _TaskPosition(task.name if is_handler(task) else "", activity, tuple(_places(task)[-limit:]), task.locked_at)


def _is_idle(task: Task, is_stalled: bool) -> bool:
    """Whether a task waits as it would in a healthy server. `is_stalled` means that requests wait at its server."""
    activity = _activity(task)
    if activity == goroutine_stacks.LISTENING or every.__name__ in _callees(task):
        return True
    if activity in _NEVER_IDLE or not (task.is_main or task.is_from_start):
        return False
    is_between_turns = len(_places(task)) == 1
    if is_stalled:  # a worker may have missed its signal, or a ticker may hold a lock during a call
        return is_between_turns and activity == goroutine_stacks.SLEEPING
    return is_between_turns or activity == goroutine_stacks.CALLING


def _only_waits_for_locks(snapshot: Snapshot) -> bool:
    """Whether some tasks wait for a lock, and no other task is at work that could release it."""
    at_work = [task for task in _tasks(snapshot) if not _is_idle(task, is_stalled=True)]
    return bool(at_work) and all(_activity(task) in _LOCKING for task in at_work)


def _is_shut_out(position: _TaskPosition, snapshot: Snapshot) -> bool:
    """Whether a background task, such as the loop that pings, waits for a lock while another task is at work.

    Then the server has stopped doing something that nobody waits for, so no other line shows it. If all tasks wait for
    locks, it is only one more victim of their deadlock.
    """
    return position.activity in _LOCKING and not _only_waits_for_locks(snapshot)


def _handlers(snapshots: Mapping[str, Snapshot]) -> dict[_TaskPosition, Counter[str]]:
    """Count the handlers of each server at each position."""
    found: dict[_TaskPosition, Counter[str]] = defaultdict(Counter)
    for name, snapshot in snapshots.items():
        for task in filter(is_handler, _tasks(snapshot)):
            found[_position(task)][name] += 1
    return found


def _others(snapshots: Mapping[str, Snapshot], involved: Collection[str]) -> dict[_TaskPosition, Counter[str]]:
    """Count the other tasks that are not idle. Servers at which requests wait come first."""
    stalled = {name for name, each in snapshots.items() if name in involved or any(map(is_handler, _tasks(each)))}
    found: dict[_TaskPosition, Counter[str]] = defaultdict(Counter)
    for name in sorted(snapshots, key=lambda name: name not in stalled):
        for task in _tasks(snapshots[name]):
            if not is_handler(task) and not _is_idle(task, name in stalled):
                found[_position(task)][name] += 1
    return found


def _most_informative(positions: Collection[_TaskPosition], limit: int) -> list[_TaskPosition]:
    """Choose some positions. Many tasks may queue for a lock, but they must leave room for the one that holds it.

    Of these tasks, the one with the deepest stack comes first: it may have taken the lock itself.
    """
    locking = sorted((each for each in positions if each.activity in _LOCKING), key=lambda each: -len(each.places))
    others = [each for each in positions if each.activity not in _LOCKING]
    others.sort(key=lambda each: each.activity not in _NEVER_IDLE)
    return [*locking[:1], *others, *locking[1:]][:limit]


def _unanswered(position: _TaskPosition, counts: Counter[str], snapshots: Mapping[str, Snapshot]) -> str:
    verb, pronoun = ("has", "it") if len(counts) == 1 else ("have", "each")
    times = ""
    if counts.total() > len(counts):
        is_cut = any(len(snapshots[name].tasks) > MAX_ENTRIES_READ for name in counts)
        times = f" ({'at least ' if is_cut else ''}{counts.total()} requests)"
    return f"  {', '.join(counts)} {verb} not answered {position.request}{times}: {pronoun} {position}"
