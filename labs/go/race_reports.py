"""Say which two lines of a solution race, from the report of Go's race detector. The text is untrusted.

A report has a stack for each of the two accesses, and one for the start of each of their goroutines:

    WARNING: DATA RACE
    Read at 0x00c000012345 by goroutine 15:
      labs/viewservice.(*ViewServer).Get()
          viewservice/server.go:80 +0x64

    Previous write at 0x00c000012345 by main goroutine:
      ...

    Goroutine 15 (running) created at:
      ...

Even without the detector, Go notices some races on maps. It then ends the program, and knows only the second access.
"""

import re
from itertools import zip_longest
from pathlib import Path
from typing import Final, NamedTuple

from common.snapshot import CodeLine
from labs.go import goroutine_stacks

REPORT_START: Final = "WARNING: DATA RACE"
SUMMARY_MARK: Final = " has a data race between these accesses:\n"
"""A summary begins with the name of the server and this text."""

_STACK: Final = re.compile(
    r"^(?:(?:Previous )?(?:atomic )?(?P<kind>read|write) at \w+ by (?:main )?goroutine ?(?P<by>\d*):"
    r"|Goroutine (?P<created>\d+) \(\w+\) created at:)$",
    re.MULTILINE | re.IGNORECASE,
)
"""Matches the heading of a stack."""
_MAP_ERROR: Final = re.compile(r"^fatal error: concurrent map (\w+)", re.MULTILINE)


class _KitWork(NamedTuple):
    """Something that the kit does with the solution's data."""

    functions: tuple[str, ...]
    """A stack that has all of these does this work."""
    activity: str
    advice: str


_SHARED_REPLY: Final = "Each call needs its own reply variable, which no other code uses until the call has ended."
_KIT_WORK: Final = (
    _KitWork(
        ("node.flattenReply(",),
        "encodes a reply, after the handler has returned and unlocked",
        "A reply must not share a map, slice or pointer with your state. Reply with a copy.",
    ),
    _KitWork(
        ("kit/main/", "node.dispatch("),
        "reads a result of your code for the test",
        "A result must not share a map, slice or pointer with your state. Return a copy.",
    ),
    _KitWork(
        ("wire.Rules.Flatten",),
        "encodes the arguments of a call",
        "Arguments must not share a map, slice or pointer with your state. Send a copy.",
    ),
    _KitWork(
        ("wire.Rules.Fill", "node.handlerOf"),
        "decodes the arguments of a request",
        "A handler may pass its arguments to another goroutine only under a mutex, or over a channel.",
    ),
    _KitWork(("wire.Rules.Fill",), "stores the reply of a call", _SHARED_REPLY),
    _KitWork(("kit.CallWithin(",), "clears the reply of a call", _SHARED_REPLY),
)
"""The first that fits a stack applies."""


class _Access(NamedTuple):
    """One of the two racing accesses."""

    kind: str
    """Either "read" or "write"."""
    places: list[CodeLine]
    """The solution's lines in its stack, the innermost first."""
    started_at: list[CodeLine]
    """The same for the start of its goroutine."""
    kit_work: _KitWork | None

    def describe(self, source: Path | None) -> str:
        if self.kit_work:
            # The innermost line is often in a helper that makes all calls, so its caller is needed, too.
            lines = ", called from ".join(map(str, (self.places or self.started_at)[:2]))
            where = f" at {lines}," if lines else ""
            return f"{self.kind}{where} while the kit {self.kit_work.activity}"
        if self.places:
            place = goroutine_stacks.with_source_line(self.places[0], source) if source else self.places[0]
            return f"{self.kind} at {place}"
        if self.started_at:
            return f"{self.kind} by a goroutine that was started at {self.started_at[0]}"
        return f"{self.kind} at a line that Go does not show"


def summary(server: str, log: str, source: Path | None) -> str:
    """Describe the first race in a server's log. Return "" if there is none.

    The text of the lines is read from the folder `source`. Pass None for an untrusted server: it could name any file.
    """
    accesses = _reported_accesses(log.partition(REPORT_START)[2])
    if len(accesses) == 2:
        # Which access came first is chance. With a fixed order, the same race always gives the same message.
        accesses.sort(key=lambda access: (access.kit_work is not None, access.kind == "read", access.places))
        lines = [access.describe(source) for access in accesses]
    elif access := _map_access(log):
        accesses = [access]
        lines = [access.describe(source), "write to the same map, at a line that only --race can show"]
    else:
        return ""
    advice = dict.fromkeys(access.kit_work.advice for access in accesses if access.kit_work)
    return server + SUMMARY_MARK + "\n".join([*lines, *advice])


def _reported_accesses(report: str) -> list[_Access]:
    """Return the first two accesses in a report of the race detector."""
    headings = list(_STACK.finditer(report))
    stacks = {}
    for heading, following in zip_longest(headings, headings[1:]):
        lines = report[heading.end() : following.start() if following else None].split("\n")
        stacks[heading] = [line for line in lines if line.startswith("  ")]  # other goroutines may print in between
    starts = {heading["created"]: stack for heading, stack in stacks.items() if heading["created"]}
    accesses = [heading for heading in headings if heading["kind"]][:2]
    return [_access(each["kind"].lower(), stacks[each], starts.get(each["by"], [])) for each in accesses]


def _map_access(log: str) -> _Access | None:
    """Return the access at which Go itself has noticed a race on a map, if any."""
    error = _MAP_ERROR.search(log)
    header = goroutine_stacks.GOROUTINE_HEADER.search(log, error.end()) if error else None
    if not error or not header:
        return None
    stack, _, creator = log[header.start() :].partition("\n\n")[0].partition("\ncreated by ")
    kind = "write" if error[1] == "writes" else "read"
    return _access(kind, stack.split("\n"), goroutine_stacks.creator_lines(creator))


def _access(kind: str, stack: list[str], start: list[str]) -> _Access:
    """`stack` has the lines of the access's stack, and `start` those of the start of its goroutine."""
    places, _ = goroutine_stacks.own_places(stack)
    started_at, _ = goroutine_stacks.own_places(start)
    callees = "\n".join(stack)
    if places:
        callees, _, _ = callees.partition(f"{places[0].file}:{places[0].line}")
    work = next((each for each in _KIT_WORK if all(name in callees for name in each.functions)), None)
    return _Access(kind, places, started_at, work)
