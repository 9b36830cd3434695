"""Find the moments at which each process takes part in a row of a story."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from labs.simulation.network import CONTROL_DELAY
from labs.story.call_lists import first_and_last, group_by
from labs.story.failure_focus import focus_of
from labs.story.lines import Line
from labs.story.trace_index import TraceIndex
from labs.traces.events import HARNESS, TIME_RESOLUTION, Event, Header
from labs.traces.inside_record import key_of_row
from labs.traces.kinds import MESSAGES

MAX_INSTANTS: Final = 8
"""In one row, a process is looked at this often: at its first and its last instants."""
SAME_TIME: Final = 2 * TIME_RESOLUTION
"""Times that differ by less than this are the same instant. A trace has rounded times."""

EventKey = tuple[str, int]
"""The kind of an event, and the id of its call."""


class Moment(NamedTuple):
    """An instant at which a process takes part in a row."""

    time: float
    label: str = ""
    """What the process does then, such as `gets Put from ck-1`. Empty if the row only asks for its state."""
    event: EventKey = ("", 0)
    """Tells apart the turns of one instant."""


class Part(NamedTuple):
    """The part that one process has in a row."""

    name: str
    moments: list[Moment]
    died_at: float | None
    """When the process has last been killed or has crashed, up to the last of these moments."""


class Row(NamedTuple):
    """What to look at for one line of a story."""

    key: str
    parts: list[Part]
    first: str
    """The process to show first: the first server that the row's message reaches, or else its first process."""


def rows_of(header: Header, events: Sequence[Event], lines: Sequence[Line]) -> list[Row]:
    """Return what to look at for each line of a story. `events` are those of its trace, with field names."""
    run = _Run(header, events, lines[-1].time)
    return [run.row(line) for line in lines]


class _Run:
    """A trace up to its failure."""

    def __init__(self, header: Header, events: Sequence[Event], end: float) -> None:
        self._index = TraceIndex(header, events, focus_of(events))
        self._events = events
        self._by_call: defaultdict[int, list[Event]] = defaultdict(list)
        self._lives: defaultdict[str, list[Event]] = defaultdict(list)
        """The starts and deaths of each process."""
        for event in events:
            if event.t > end:
                break
            if event.kind in MESSAGES:
                self._by_call[event.id].append(event)
            elif event.kind in ("start", "kill", "crash"):
                self._lives[event.src].append(event)
        self._servers = [name for name in self._lives if name in self._index.groups.servers]

    def row(self, line: Line) -> Row:
        moments: dict[str, list[Moment]] = {name: [] for name in line.names}
        receivers = list(line.dst) if line.kind == "reply" else []
        for call in self._first_and_last([*line.calls, *self._tries(line)]):
            for event in self._by_call[call]:
                for name, moment in _moments_of(event):
                    moments.setdefault(name, []).append(moment)
                if event.kind == "arrive" and event.dst in self._servers:
                    receivers.append(event.dst)
        if line.kind == "failure":
            moments = {name: [] for name in self._servers} | moments
        names = [name for name in self._lives if name in moments]
        parts = [self._part(name, moments[name] or [self._moment_of(line, name)]) for name in names]
        known = [name for name in (*receivers, *line.names, *moments) if name in self._lives]
        return Row(key_of_row(line.event, line.calls, line.names), parts, known[0] if known else "")

    def _tries(self, line: Line) -> list[int]:
        """If a line is about the test's request to a clerk, return the calls that the clerk has made for it."""
        index = self._index
        if line.kind == "failure":
            tries = [index.wrong_call] if index.wrong_call else index.failing_tries
        elif self._events[line.event].kind == "call":
            tries = index.tries(line.event)
        elif line.src == HARNESS and line.calls and line.calls[0] in index.by_id:
            tries = index.tries(index.by_id[line.calls[0]].sent_at)
        else:
            tries = []
        return [call.request.id for call in tries]

    def _first_and_last(self, calls: Iterable[int]) -> list[int]:
        """Of the calls that repeat one method on one link, the first and the last stand for all."""
        requests = [events[0] for call in sorted(set(calls)) if (events := self._by_call.get(call))]
        series = group_by(requests, lambda request: (request.src, request.dst, request.method))
        return sorted({request.id for same in series.values() for request in first_and_last(same)})

    def _moment_of(self, line: Line, name: str) -> Moment:
        event = self._events[line.event]
        label = "crashes" if (event.kind, event.src) == ("crash", name) else ""
        return Moment(line.time, label, (event.kind, event.id))

    def _part(self, name: str, moments: list[Moment]) -> Part:
        times = sorted({moment.time for moment in moments})
        kept = {*times[: MAX_INSTANTS // 2], *times[-MAX_INSTANTS // 2 :]}
        deaths = [event.t for event in self._lives[name] if event.kind != "start" and event.t <= times[-1]]
        return Part(name, [moment for moment in moments if moment.time in kept], max(deaths, default=None))


def _moments_of(event: Event) -> Iterator[tuple[str, Moment]]:
    """Yield the process that runs at this event of a call, if any, with the moment."""
    caller, server, method, key = event.src, event.dst, event.method, (event.kind, event.id)
    if caller == HARNESS:  # the test records these events itself, when it sends the request and when it gets the reply
        if event.kind == "arrive":
            yield server, Moment(event.t + CONTROL_DELAY, f"gets {method} from the test", key)
        elif event.kind == "reply":
            yield server, Moment(event.t - CONTROL_DELAY, "replies to the test", key)
    elif event.kind == "request":
        yield caller, Moment(event.t, f"sends {method} to {server}", key)
    elif event.kind == "arrive":
        yield server, Moment(event.t, f"gets {method} from {caller}", key)
    elif event.kind == "reply":
        yield server, Moment(event.t, f"replies to {caller}", key)
    elif event.kind == "return":
        yield caller, Moment(event.t, f"gets {server}'s reply to {method}", key)
    elif event.kind == "fail":
        yield caller, Moment(event.t, f"learns that {method} to {server} has failed", key)
