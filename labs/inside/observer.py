"""Watch the repetition of a run, and cut the work of each process into segments.

Invariant: the segments of a process cover all its turns up to its last moment, in order. A turn at one of its moments
is a segment of its own. No segment goes on after a death.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

import msgspec

from labs.inside.executed_lines import ExecutedLines, Place
from labs.inside.moments import SAME_TIME, EventKey, Row
from labs.simulation.event_loop import SimLoop
from labs.simulation.network import SimProcess
from labs.simulation.one_run import RunContext
from labs.simulation.sim_cluster import SimCluster
from labs.traces.events import Event, Header
from labs.traces.recorder import Recorder
from labs.traces.variables import Unreadable, Value

MAX_STATE_BYTES: Final = 40 * 10**6
"""All copies of variables in one run have at most this size, before their equal parts are shared."""
LAST_MOMENTS: Final = 40
"""Half of `MAX_STATE_BYTES` is kept for this many moments at the end, so a large run loses its middle."""
MAX_PRINTS: Final = 100
"""A segment keeps its last printed lines, up to this number."""
RECORD_IS_FULL: Final = f"this run's variables are too large for the record's {MAX_STATE_BYTES // 10**6} MB"


@dataclass(slots=True)
class Segment:
    """One or more turns of a process."""

    began: float
    ended: float
    """The times of the first and the last turn."""
    is_start: bool
    """Whether the process starts or restarts in this segment."""
    events: set[EventKey] = field(default_factory=set)
    """The events of its first turn."""
    lines: list[Place] = field(default_factory=list)
    prints: deque[str] = field(default_factory=lambda: deque(maxlen=MAX_PRINTS))
    printed: int = 0
    """The number of printed lines, including those that were not kept."""
    state: Value | str = ""
    """The variables after the last turn, or a clause that says why they are missing."""


class Observer(RunContext):
    """Records the segments of the processes that have a part in some row."""

    def __init__(
        self, loop: SimLoop, header: Header, rows: Iterable[Row], lines: ExecutedLines, on_moment: Callable[[], object]
    ) -> None:
        """`on_moment` is called whenever a moment has passed."""
        self._events = Recorder(header)
        self._events.subscribe(self._on_event)
        super().__init__(loop, self._events)
        loop.before_callback = self._before_callback
        moments = {(moment.time, part.name) for row in rows for part in row.parts for moment in part.moments}
        self._moments = deque(sorted(moments))
        """The time and the process of each moment that has not passed yet."""
        self._last_times = {name: time for time, name in self._moments}
        self._lines = lines
        self._on_moment = on_moment
        self._cluster: SimCluster
        self._open: dict[str, Segment] = {}
        """The unfinished segment of each process that has run since its last cut."""
        self._running: Segment | None = None
        self._processes: set[SimProcess] = set()
        """The processes that have run. After a restart, the same name has another one."""
        self._last_states: dict[str, Value] = {}
        self._state_bytes = 0
        self.segments: defaultdict[str, list[Segment]] = defaultdict(list)

    def enter(self, cluster: SimCluster) -> None:
        self._cluster = cluster

    def leave(self) -> None:
        self._after_callback()
        for name in list(self._open):
            self._cut(name)
        self._last_times = {}

    def _after_callback(self) -> None:
        self._lines.follow(None)
        self._events.end_line()
        self._running = None

    def _before_callback(self, owner: SimProcess | None, is_timer: bool) -> None:
        self._after_callback()
        if is_timer:  # the loop takes a timer only when no other callback is ready, so all turns have ended
            self._cut_at_moments()
        now = self.loop.now
        if owner is not None and now <= self._last_times.get(owner.name, -1) + SAME_TIME:
            if owner.name not in self._open:
                self._open[owner.name] = Segment(now, now, is_start=owner not in self._processes)
                self._processes.add(owner)
            self._running = self._open[owner.name]
            self._running.ended = now
            self._lines.follow(owner)

    def _cut_at_moments(self) -> None:
        """End the segment of each process that has a moment now, or has had one since the last turn."""
        now = self.loop.now
        for time, name in self._moments:
            if time > now + SAME_TIME:
                break
            if name in self._open:
                self._cut(name)
        while self._moments and self._moments[0][0] < now - SAME_TIME:
            self._moments.popleft()
            self._on_moment()

    def _cut(self, name: str) -> None:
        segment = self._open.pop(name)
        segment.lines = self._lines.take(self._cluster.network.processes[name])
        segment.state = self._state_of(name)
        self.segments[name].append(segment)

    def _state_of(self, name: str) -> Value | str:
        limit = MAX_STATE_BYTES if len(self._moments) <= LAST_MOMENTS else MAX_STATE_BYTES / 2
        if self._state_bytes >= limit:
            return RECORD_IS_FULL
        try:
            state = self._cluster.variables(name)
        except Unreadable as reason:
            return str(reason)
        self._state_bytes += len(msgspec.msgpack.encode(state))
        self._last_states[name] = _sharing(self._last_states.get(name), state)
        return self._last_states[name]

    def _on_event(self, event: Event) -> None:
        if segment := self._running:
            if segment.began == segment.ended:
                segment.events.add((event.kind, event.id))
            if event.kind == "log":
                segment.prints.append(event.text)
                segment.printed += 1
        if event.kind in ("kill", "crash") and event.src in self._open:  # a server in Go is still there for a kill
            self._cut(event.src)


def _sharing(old: Value | None, new: Value) -> Value:
    """Return a value that equals `new`, and uses the unchanged parts of `old`. So each is kept and stored only once."""
    if old is None or not (old.parts and new.parts):
        return new
    if old == new:
        return old
    parts = {key: _sharing(old.parts.get(key), part) for key, part in new.parts.items()}
    return msgspec.structs.replace(new, parts=parts)
