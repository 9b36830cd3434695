"""Find which events of a trace can have influenced which others: Lamport's happened-before, with vector clocks.

Each process and each client has a lane. The events on one lane are ordered by time. A request is sent before it
arrives, and a reply is sent before it is received. Two events are ordered only if this follows from these rules.

Each call that the harness makes has its own lane. Otherwise, if a test called one server and then another, the first
server would seem to influence the second.

Leslie Lamport, "Time, clocks, and the ordering of events in a distributed system", 1978; Colin Fidge, "Timestamps in
message-passing systems that preserve the partial ordering", 1988.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from labs.traces.events import HARNESS, Event, Kind

CALLEE_KINDS: Final[tuple[Kind, ...]] = ("arrive", "reply", "lose reply")
"""Those events of a call that happen at the called server. All other events of a call happen at the caller."""
_SENT_BY: Final[dict[Kind, Kind]] = {"arrive": "request", "return": "reply"}
"""For each kind of event that receives a message, the kind of event that has sent it."""

VectorClock = dict[str, int]
"""A vector clock: how many events of each lane happened before an event. The event itself counts, too."""


def lane(event: Event) -> str:
    """Return the lane of an event.

    Events that belong to no process, such as faults, notes and the verdict, are on the harness's lane.
    """
    if event.method and event.dst:
        return event.dst if event.kind in CALLEE_KINDS else event.src
    if event.src and not event.dst:
        return event.src
    return HARNESS


def predecessors(events: Sequence[Event], harness_in_order: bool = False) -> list[list[int]]:
    """For each event, return the indexes of the events that came directly before it.

    There are at most two: the previous event on the same lane and, if the event receives a message, the event that sent
    the message. If `harness_in_order` is true, the harness has a single lane, like a server.
    """
    all_before: list[list[int]] = []
    last_on_lane: dict[str, int] = {}
    sent: dict[tuple[Kind, int], int] = {}
    for place, event in enumerate(events):
        lane_name = lane(event)
        if lane_name == HARNESS and not harness_in_order:
            lane_name = f"{HARNESS} #{event.id}" if event.method else f"{HARNESS} at {place}"
        before = [last_on_lane[lane_name]] if lane_name in last_on_lane else []
        last_on_lane[lane_name] = place
        if event.method and event.dst:
            if event.kind in ("request", "reply"):
                sent.setdefault((event.kind, event.id), place)
            origin = sent.get((_SENT_BY[event.kind], event.id)) if event.kind in _SENT_BY else None
            if origin is not None and origin not in before:
                before.append(origin)
        all_before.append(before)
    return all_before


def causal_past(events: Sequence[Event], place: int) -> set[int]:
    """Return the indexes of this event and of all events that may have influenced it."""
    before = predecessors(events)
    return _reached(place, before)


def causal_future(events: Sequence[Event], place: int) -> set[int]:
    """Return the indexes of this event and of all events that it may have influenced."""
    after: list[list[int]] = [[] for _ in events]
    for index, earlier_indexes in enumerate(predecessors(events)):
        for earlier_index in earlier_indexes:
            after[earlier_index].append(index)
    return _reached(place, after)


def _reached(start: int, neighbours: Sequence[Iterable[int]]) -> set[int]:
    """Return all nodes of a graph that can be reached from `start`. `neighbours[n]` lists the nodes that n leads to."""
    seen, todo = {start}, [start]
    while todo:
        for each in neighbours[todo.pop()]:
            if each not in seen:
                seen.add(each)
                todo.append(each)
    return seen


def vector_clocks(events: Sequence[Event]) -> list[VectorClock]:
    """Return the vector clock of each event. Here all events of the harness are on one lane."""
    all_clocks: list[VectorClock] = []
    for event, before in zip(events, predecessors(events, harness_in_order=True), strict=True):
        clock: VectorClock = {}
        for place in before:
            for lane_name, count in all_clocks[place].items():
                if count > clock.get(lane_name, 0):
                    clock[lane_name] = count
        lane_name = lane(event)
        clock[lane_name] = clock.get(lane_name, 0) + 1
        all_clocks.append(clock)
    return all_clocks
