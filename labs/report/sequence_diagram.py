"""Lay out a story as a sequence diagram: a lane for each of its servers, and a row for each of its lines.

Time runs down. All positions are pixels from the left edge of the first lane. `sequence.html` draws the result.

Diagrams are saved with their fields by position. So add a new field at the end of its class, with a default.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from labs.report.whole_messages import WholeMessage, WholeMessages
from labs.story.call_lists import first_of, group_by
from labs.story.lines import DeliveryStatus, Line, MessagePath
from labs.story.server_groups import format_names
from labs.support.text import printable_line
from labs.traces.events import HARNESS, Event

MAX_LANES: Final = 10
"""If a story has more servers and clerks, its clerks share a lane. A server always has its own."""
MIN_LANE_WIDTH: Final = 28
MAX_LANE_WIDTH: Final = 56
PREFERRED_WIDTH: Final = 204
"""The lanes share this width, within the limits for one lane."""
CHARACTER_WIDTH: Final = 6.1
"""The width of one character in a lane's name, in pixels."""
PADDING: Final = 6
LOST_MESSAGE_GAP: Final = 12
"""A message that does not arrive ends this far before its lane."""
MAX_TEXT_LENGTH: Final = 90
"""A row without a label has the first version of its line's text with at most this many characters."""


class Lane(NamedTuple):
    """The vertical line of one server or clerk, or of all clerks."""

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
    """The end of a loop, if a receiver is on the sender's lane: the sender itself, or another clerk."""


class DiagramRow(NamedTuple):
    """A line of the story in the diagram."""

    line: Line
    text: str
    """The short text beside the lanes."""
    arrow: Arrow | None
    marked: list[int]
    """Without an arrow, the positions of the lanes that the line is about."""
    dead_before: set[int]
    """The positions of the lanes whose servers are all dead before this line."""
    dead_after: set[int]
    """The positions of the lanes whose servers are all dead after this line."""
    more_arrows: tuple[Arrow, ...] = ()
    """The arrows of further senders, each below the one before."""
    messages: tuple[WholeMessage, ...] = ()
    """The messages of the line, if its text does not have them in full."""

    @property
    def arrows(self) -> list[Arrow]:
        """All arrows of the row."""
        return [self.arrow, *self.more_arrows] if self.arrow else []

    @property
    def full_text(self) -> str:
        """The text of the line, as the story has it."""
        return printable_line(self.line.text)


class Diagram(NamedTuple):
    """The sequence diagram of a story."""

    lanes: list[Lane]
    rows: list[DiagramRow]

    @property
    def width(self) -> int:
        """The width of all lanes together."""
        return sum(lane.width for lane in self.lanes)

    @property
    def is_staggered(self) -> bool:
        """Whether the names of the lanes need more room than these have, and so stand at two heights in turn."""
        return any(len(lane.name) * CHARACTER_WIDTH + PADDING > lane.width for lane in self.lanes)


def diagram_of(lines: Sequence[Line], events: Sequence[Event]) -> Diagram:
    """Return the diagram of a story. `events` are those of its trace."""
    roles = {event.src: event.text for event in events if event.kind == "start"}
    lanes = _lanes(_members_of_lanes(lines, roles), roles)
    lane_of = {name: lane for lane in lanes for name in lane.members}
    starts_and_deaths = [
        (index, event) for index, event in enumerate(events) if event.kind in ("start", "kill", "crash")
    ]
    messages = WholeMessages(lines, events)
    rows: list[DiagramRow] = []
    for line in lines:
        dead = _dead_servers(starts_and_deaths, line)
        dead_after = {lane.x for lane in lanes if dead.issuperset(lane.members)}
        dead_before = rows[-1].dead_after if rows else set()
        rows.append(_row(line, lane_of, dead_before, dead_after)._replace(messages=messages.of(line)))
    return Diagram(lanes, rows)


def _row(line: Line, lane_of: Mapping[str, Lane], dead_before: set[int], dead_after: set[int]) -> DiagramRow:
    paths = line.paths or [MessagePath(line.src, name, line.fate) for name in line.dst if line.src]
    by_start = group_by(paths, lambda path: lane_of[path.src].x)
    arrows = [_arrow(start, same, lane_of) for start, same in by_start.items()]
    marked = [] if arrows else sorted({lane_of[name].x for name in line.names})
    text = printable_line(_text(line, lane_of, has_arrow=bool(arrows)))
    drawn = line._replace(label="", shorter=(), paths=())  # these would only make a saved diagram larger
    return DiagramRow(drawn, text, first_of(arrows), marked, dead_before, dead_after, tuple(arrows[1:]))


def _is_client(name: str, roles: Mapping[str, str]) -> bool:
    return name == HARNESS or roles.get(name, "").endswith("clerk")


def _in_order(names: Iterable[str], roles: Mapping[str, str]) -> list[str]:
    """Sort the lanes: the test, the clerks, and then the servers, each in the order in which they were started."""
    started = {name: place for place, name in enumerate(roles)}

    def position(name: str) -> tuple[bool, bool, int, str]:
        return name != HARNESS, not _is_client(name, roles), started.get(name, len(started)), name

    return sorted(names, key=position)


def _members_of_lanes(lines: Sequence[Line], roles: Mapping[str, str]) -> list[list[str]]:
    names = _in_order({name for line in lines for name in line.names}, roles)
    if len(names) <= MAX_LANES:
        return [[name] for name in names]
    clerks = {name for name in names if name != HARNESS and _is_client(name, roles)}
    return list(group_by(names, lambda name: None if name in clerks else name).values())


def _lanes(members: Sequence[list[str]], roles: Mapping[str, str]) -> list[Lane]:
    width = min(MAX_LANE_WIDTH, max(MIN_LANE_WIDTH, PREFERRED_WIDTH // max(1, len(members))))
    return [
        Lane(_title(names), tuple(names), place * width + width // 2, width, _is_client(names[0], roles))
        for place, names in enumerate(members)
    ]


def _title(names: Sequence[str]) -> str:
    if len(names) > 1:
        return "clerks"
    return "the test" if names[0] == HARNESS else printable_line(names[0])


def _dead_servers(starts_and_deaths: Iterable[tuple[int, Event]], line: Line) -> set[str]:
    """Return the servers that are dead after a line. Each start or death comes with its index in the trace."""
    latest = {}
    for index, event in starts_and_deaths:
        # In the simulation, many events have the same time. Only their indexes show which came first.
        if event.t < line.time or (event.t == line.time and (line.kind == "death" or index <= line.event)):
            latest[event.src] = event.kind
    return {name for name, kind in latest.items() if kind != "start"}


def _arrow(start: int, paths: Iterable[MessagePath], lane_of: Mapping[str, Lane]) -> Arrow:
    fate_at: dict[int, DeliveryStatus] = {}
    for path in paths:
        x = lane_of[path.dst].x
        if x not in fate_at or fate_at[x] == "lost":  # a message has reached a shared lane if it has reached one clerk
            fate_at[x] = path.fate
    tips = [_tip(start, x, fate) for x, fate in sorted(fate_at.items()) if x != start]
    loop = _tip(start, start, fate_at[start]) if start in fate_at else None
    return Arrow(start, tips, loop)


def _tip(start: int, end: int, fate: DeliveryStatus) -> ArrowTip:
    direction = 1 if end > start else -1
    gap = LOST_MESSAGE_GAP if fate in ("lost", "held") else 0
    return ArrowTip(end - direction * gap, direction, fate)


def _text(line: Line, lane_of: Mapping[str, Lane], has_arrow: bool) -> str:
    """Return the short text of a row. It names the servers and clerks, unless an arrow shows them."""
    if line.label and (has_arrow or not line.names):
        sharing = [name for name in line.names if len(lane_of[name].members) > 1]
        return f"{format_names(sharing)}: {line.label}" if sharing else line.label
    versions = (line.text, *line.shorter)
    return first_of(text for text in versions if len(text) <= MAX_TEXT_LENGTH) or versions[-1]
