"""Read the stacks of goroutines, as Go prints them. The text is untrusted.

A stack has two lines for each function, the innermost first:

    goroutine 7 [chan receive]:
    labs/paxos.(*Paxos).propose(0xc000012345)
            paxos/paxos.go:52 +0x1d

The build gives the files of the solution and of the kit relative paths. Those of Go itself are absolute.

In the simulation, the stack of a goroutine that waits for a mutex goes on with the line "mutex taken by", and with the
stack that the holder had at that moment.
"""

import linecache
import re
from itertools import pairwise
from pathlib import Path
from typing import Final

from common.snapshot import CodeLine, Task, stack_text

GOROUTINE_HEADER: Final = re.compile(r"^goroutine \d+ [^\[\n]{0,200}\[", re.MULTILINE)
"""Matches the first line of a stack."""
RUNNING: Final = "is running"
IN_SYSTEM_CALL: Final = "is in a system call"
LOOPING: Final = "is in a busy loop"
LOCKING: Final = "waits for a mutex"
JOINING: Final = "waits for a WaitGroup"
CALLING: Final = "waits for a reply"
LISTENING: Final = "listens"
SENDING: Final = "waits to send on a channel"
RECEIVING: Final = "waits to receive from a channel"
SLEEPING: Final = "sleeps"

_MAX_LINE_LENGTH: Final = 1000
_LOCATION: Final = re.compile(r"\s+(\S.*\.go):(\d{1,9})\b")
_CONSTRUCTOR: Final = re.compile(r"[\w/]+\.(?:Make|StartServer|New)\w*\s")
"""Matches the name of a function that creates a server or a part of it, by the conventions of the course and of Go."""
_LOCK_HELPER: Final = re.compile(r"(?:\w+\.)?(?:r?lock|\w*Lock|[aA]cquire\w*)")
"""Matches the name of a function that only locks for its callers. Its own line would be the same for all of them."""
_SIMULATION_ACTIVITIES: Final = {"lockstep.nap(": LOOPING, "lockstep.beLate(": "comes late to a Lock"}
"""Maps a function of the simulation to the activity of each goroutine that has this function in its stack."""
# Each key is a text to look for in a goroutine's first line, which shows its state, and in the function that the
# solution has called. The first key that is found gives the goroutine's activity. The state alone is not enough:
# Go 1.19 shows the same state for a mutex and a WaitGroup.
_ACTIVITIES: Final = {
    "[runn": RUNNING,
    "[syscall": IN_SYSTEM_CALL,
    "Mutex).": LOCKING,
    "sync.(*WaitGroup).": JOINING,
    "sync.(*Cond).": "waits for a Cond",
    ".Call": CALLING,
    ".Accept(": LISTENING,
    "[chan send": SENDING,
    "[chan receive": RECEIVING,
    "[select": "waits in a select",
    "[sleep": SLEEPING,
}


def goroutines(text: str) -> list[Task]:
    """Return the goroutines that are running the solution's own code, or that were started by this code."""
    tasks = [_goroutine(stack) for stack in re.split(r"\n\n+", text) if GOROUTINE_HEADER.match(stack)]
    return [task for task in tasks if task.places]


def with_source_lines(tasks: list[Task], source: Path) -> list[Task]:
    """Add the text of each line from the folder `source`. The tasks must be trusted: they could name any file."""
    for task in tasks:
        task.places = [with_source_line(each, source) for each in task.places]
        if task.locked_at:
            task.locked_at = with_source_line(task.locked_at, source)
    return tasks


def with_source_line(place: CodeLine, source: Path) -> CodeLine:
    """Add the text of a trusted line from the folder `source`."""
    return place._replace(text=linecache.getline(str(source / place.file), place.line).strip())


def format_top_frames(tasks: list[Task]) -> str:
    """Describe the innermost lines of the first of these goroutines. Each line begins with a line break."""
    return stack_text(tasks[0].places) if tasks else ""


def _goroutine(stack: str) -> Task:
    stack, _, creator = stack.partition("\ncreated by ")
    stack, _, holder = stack.partition("\nmutex taken by\n")
    state, *lines = stack.split("\n")
    places, callee = own_places(lines)
    if not places:  # the stack has no line of the solution, as after `go wg.Done()`, so use the line that started it
        places, _ = own_places(creator_lines(creator))
    activities = [activity for mark, activity in _SIMULATION_ACTIVITIES.items() if mark in stack]
    if holder:  # the solution may have called something else, such as the Wait of a Cond, which locks again at its end
        activities.append(LOCKING)
    activities += [activity for mark, activity in _ACTIVITIES.items() if mark in state + callee]
    name = places[-1].function if places else ""
    is_handler = "node.Dispatcher.run(" in stack
    activity = activities[0] if activities else "waits"
    is_main = state.startswith("goroutine 1 ")
    is_from_start = bool(_CONSTRUCTOR.match(creator))
    return Task(name, places[::-1], is_handler, activity, is_main, is_from_start, _locked_at(holder))


def _locked_at(holder: str) -> CodeLine | None:
    """Return the solution's line that has taken a mutex. `holder` is the stack of that moment."""
    places, _ = own_places(holder.split("\n"))
    while len(places) > 1 and _LOCK_HELPER.fullmatch(places[0].function):
        del places[0]
    return places[0] if places else None


def creator_lines(creator: str) -> list[str]:
    """Turn the text after "created by " into the lines of a stack."""
    function, _, place = creator.partition("\n")
    return [function.partition(" in goroutine ")[0] + "()", place]


def own_places(lines: list[str]) -> tuple[list[CodeLine], str]:
    """Return the solution's lines in a stack, the innermost first, and the function that the innermost calls."""
    places: list[CodeLine] = []
    callee = ""
    for function, line in pairwise(lines):
        place = _LOCATION.match(line[:_MAX_LINE_LENGTH])
        if place and not place[1].startswith(("/", "kit/")):
            places.append(CodeLine(place[1], int(place[2]), _name(function)))
        elif place and not places:
            callee = function
    return places, callee


def _name(function: str) -> str:
    """Turn "labs/paxos.(*Paxos).propose(0xc000012345)" into "propose"."""
    without_arguments = function.rpartition("(")[0] or function
    without_package = without_arguments.rpartition("/")[2].partition(".")[2]
    return without_package.partition(").")[2] or without_package
