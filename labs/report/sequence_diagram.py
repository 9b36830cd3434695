"""Lay out a story as a sequence diagram: a lane for each of its servers, and a row for each of its lines.

Time runs down. All positions are pixels from the left edge of the first lane. `sequence_diagram.html` draws the result.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from labs.story.lines import DeliveryStatus, Line
from labs.story.server_groups import stem
from labs.support.text import printable_line
from labs.traces.events import HARNESS, Event

MAX_LANES: Final = 7
"""If a story has more servers and clerks, groups of them share a lane."""
MIN_LANE_WIDTH: Final = 46
MAX_LANE_WIDTH: Final = 76
"""The limits of a lane's width. A name that needs more room is wrapped."""
PREFERRED_WIDTH: Final = 300
"""If there are only a few lanes, they are made wider to fill this width."""
CHARACTER_WIDTH: Final = 6.7
"""The width of one character in a lane's name, in pixels."""
PADDING: Final = 12
LOST_MESSAGE_GAP: Final = 15
"""A message that does not arrive ends this far before its lane."""

_DELIVERY_EVENTS: Final = ("arrive", "reply", "lose request", "fail")
"""The events that show whether a request has arrived."""


class Lane(NamedTuple):
    """The vertical line of one server, or of a group."""

    name: str
    members: tuple[str, ...]
    x: int
    width: int
    is_client: bool


class ArrowTip(NamedTuple):
    """An end of an arrow."""

    x: int
    direction: int
    """1 if the arrow points to the right, and -1 if it points to the left."""
    fate: DeliveryStatus


class Arrow(NamedTuple):
    """A message from one lane to any number of lanes."""

    start: int
    tips: list[ArrowTip]
    loop: ArrowTip | None
    """The end of a loop, if a receiver is on the sender's lane: the sender itself, or another server of its group."""


class DiagramRow(NamedTuple):
    """A line of the story in the diagram."""

    line: Line
    text: str
    arrow: Arrow | None
    marked: list[int]
    """Without an arrow, the positions of the lanes that the line is about."""
    dead_before: set[int]
    """The positions of the lanes whose servers are all dead before this line."""
    dead_after: set[int]
    """The positions of the lanes whose servers are all dead after this line."""


class Diagram(NamedTuple):
    """The sequence diagram of a story."""

    lanes: list[Lane]
    rows: list[DiagramRow]

    @property
    def width(self) -> int:
        """The width of all lanes together."""
        return sum(lane.width for lane in self.lanes)


def diagram_of(lines: Sequence[Line], events: Sequence[Event]) -> Diagram:
    """Return the diagram of a story. `events` are those of its trace."""
    roles = {event.src: event.text for event in events if event.kind == "start"}
    lanes = _lanes(_groups(lines, roles), roles)
    lane_of = {name: lane for lane in lanes for name in lane.members}
    starts_and_deaths = [
        (index, event) for index, event in enumerate(events) if event.kind in ("start", "kill", "crash")
    ]
    calls = {call for line in lines for call in line.calls}
    journeys = [event for event in events if event.id in calls and event.kind in _DELIVERY_EVENTS]
    rows: list[DiagramRow] = []
    for line in lines:
        dead = _dead_servers(starts_and_deaths, line)
        dead_after = {lane.x for lane in lanes if dead.issuperset(lane.members)}
        dead_before = rows[-1].dead_after if rows else set()
        arrow = _arrow(line, lane_of, _fates(line, lines, journeys)) if line.src and line.dst else None
        marked = [] if arrow else sorted({lane_of[name].x for name in line.names})
        rows.append(DiagramRow(line, _text(line, lane_of), arrow, marked, dead_before, dead_after))
    return Diagram(lanes, rows)


def _is_client(name: str, roles: Mapping[str, str]) -> bool:
    return name == HARNESS or roles.get(name, "").endswith("clerk")


def _in_order(names: Iterable[str], roles: Mapping[str, str]) -> list[str]:
    """Sort the lanes: the test, the clerks, and then the servers, each in the order in which they were started."""
    started = {name: place for place, name in enumerate(roles)}

    def position(name: str) -> tuple[bool, bool, int, str]:
        return name != HARNESS, not _is_client(name, roles), started.get(name, len(started)), name

    return sorted(names, key=position)


def _groups(lines: Sequence[Line], roles: Mapping[str, str]) -> list[list[str]]:
    """Return the servers of each lane. Groups are merged one by one, until there are few enough lanes."""
    names = _in_order({name for line in lines for name in line.names}, roles)
    lanes = {name: [name] for name in names}
    for group in _mergeable(names, lines, roles):
        if len(lanes) <= MAX_LANES:
            break
        lanes[group[0]] = group
        for name in group[1:]:
            del lanes[name]
    return list(lanes.values())


def _mergeable(names: Iterable[str], lines: Sequence[Line], roles: Mapping[str, str]) -> list[list[str]]:
    """Return the groups that may share a lane, in the order in which to merge them.

    Servers are merged before clerks. Among each, groups with few arrows between their own members come first. A group
    with more than half of the story's arrows inside it is never merged, or the diagram would show mostly loops.
    """
    groups: dict[tuple[str, str], list[str]] = {}
    for name in names:
        groups.setdefault((roles.get(name, ""), stem(name)), []).append(name)
    arrows = [line for line in lines if line.src]

    def arrows_inside(group: list[str]) -> int:
        return sum(line.src in group and not set(line.dst).isdisjoint(group) for line in arrows)

    allowed = [group for group in groups.values() if 2 * arrows_inside(group) <= len(arrows)]
    return sorted(allowed, key=lambda group: (_is_client(group[0], roles), arrows_inside(group)))


def _lanes(groups: Sequence[list[str]], roles: Mapping[str, str]) -> list[Lane]:
    lanes = []
    left = 0
    for group in groups:
        name = _title(group)
        name_width = round(len(name) * CHARACTER_WIDTH) + PADDING
        width = min(MAX_LANE_WIDTH, max(MIN_LANE_WIDTH, PREFERRED_WIDTH // len(groups), name_width))
        lanes.append(Lane(name, tuple(group), left + width // 2, width, _is_client(group[0], roles)))
        left += width
    return lanes


def _title(group: Sequence[str]) -> str:
    if len(group) > 1:
        return f"{printable_line(stem(group[0]))}*"
    return "the test" if group[0] == HARNESS else printable_line(group[0])


def _dead_servers(starts_and_deaths: Iterable[tuple[int, Event]], line: Line) -> set[str]:
    """Return the servers that are dead after a line. Each start or death comes with its index in the trace."""
    latest = {}
    for index, event in starts_and_deaths:
        # In the simulation, many events have the same time. Only their indexes show which came first.
        if event.t < line.time or (event.t == line.time and (line.kind == "death" or index <= line.event)):
            latest[event.src] = event.kind
    return {name for name, kind in latest.items() if kind != "start"}


def _fates(line: Line, lines: Iterable[Line], journeys: Sequence[Event]) -> dict[str, DeliveryStatus]:
    """Return what became of a line's message at each of its receivers.

    `line.fate` is set only if it is the same for all receivers. Otherwise look at `journeys`, the events that show
    whether each request has arrived.
    """
    fates = dict.fromkeys(line.dst, line.fate)
    if line.fate or line.kind != "message":
        return fates
    late_lines = [other for other in lines if other.fate == "late" and other.src == line.src]
    late_calls = {call for other in late_lines for call in other.calls}
    own = [event for event in journeys if event.id in line.calls]
    first_request = {(event.src, event.method) for event in own if event.id == line.calls[0]}
    if first_request:  # the line of a value goes on with other requests, which have no arrow
        own = [event for event in own if (event.src, event.method) in first_request]
    for name in line.dst:
        journey = [event for event in own if event.dst == name]
        arrivals = [event.id for event in journey if event.kind == "arrive"]
        if journey and all(event.kind in ("lose request", "fail") for event in journey):
            fates[name] = "lost"
        elif len(arrivals) == 1 and arrivals[0] in late_calls:
            fates[name] = "held"
    return fates


def _arrow(line: Line, lane_of: Mapping[str, Lane], fates: Mapping[str, DeliveryStatus]) -> Arrow:
    start = lane_of[line.src].x
    fate_at: dict[int, DeliveryStatus] = {}
    for name, fate in fates.items():
        x = lane_of[name].x
        if x not in fate_at or fate_at[x] == "lost":  # a message has reached a group if it has reached one member
            fate_at[x] = fate
    tips = [_tip(start, x, fate) for x, fate in sorted(fate_at.items()) if x != start]
    loop = _tip(start, start, fate_at[start]) if start in fate_at else None
    return Arrow(start, tips, loop)


def _tip(start: int, end: int, fate: DeliveryStatus) -> ArrowTip:
    direction = 1 if end > start else -1
    gap = LOST_MESSAGE_GAP if fate in ("lost", "held") else 0
    return ArrowTip(end - direction * gap, direction, fate)


def _text(line: Line, lane_of: Mapping[str, Lane]) -> str:
    """Return the text of a row. It names the servers, unless the row has an arrow between lanes of single servers."""
    is_exact = line.src and line.dst and all(len(lane_of[name].members) == 1 for name in line.names)
    is_note = not (line.src or line.dst)
    return printable_line(line.label if line.label and (is_exact or is_note) else line.text)
