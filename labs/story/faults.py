"""The lines about faults: what the test did to servers, disks and links."""

import math
import re
from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import pairwise, product
from typing import Final, NamedTuple

from labs.story.exchanges import TOGETHER
from labs.story.groups import listed
from labs.story.lines import Line, LineKind
from labs.traces.events import Event

SHORT: Final = 0.1
"""A pause of fewer seconds than this is left out."""
FEW_LATE_LOCKS: Final = 3
"""A story shows delayed calls of `Lock` only if the run has at most this many.

The simulation delays such calls in servers that are written in Go, often hundreds of times in a run.
"""
MOST_CUTS: Final = 3
"""A story shows at most this many changes of the cut links, the last ones. The same holds for held links.

If a message ran into an earlier cut, its own line still says that there was no link.
"""
MOST_LISTED: Final = 2
"""A list of links is shortened if it has more parts than this. Semicolons separate the parts."""
NO_FAULTS: Final = "no faults"
"""The text of the event for a tap that causes no faults, or for a disk that works correctly again."""
_REPLIES: Final = re.compile(r"(?P<replies>the replies of (?P<server>\S+) to \S+) are (?P<state>held back|released)")
"""Matches the notes that `Cluster.hold_replies` writes into the trace."""

Link = tuple[str, str]


class Fault(NamedTuple):
    """A fault of servers. It has a line for its beginning, and may have a second one for its end."""

    lines: list[Line]
    is_in_force: bool
    """Whether the fault still lasts when the test fails."""


def server_faults(events: Sequence[Event], servers: Collection[str]) -> list[Fault]:
    """Return the deaths, pauses, disk faults and held replies of these servers, oldest first.

    Equal faults at the same time share their lines.
    """
    faults = [
        *_deaths(events, servers),
        *_pauses(events, servers),
        *_disks(events, servers),
        *_late_locks(events),
        *_held_replies(events, servers),
    ]
    merged: list[Fault] = []
    for fault in sorted(faults, key=lambda fault: fault.lines[0].event):
        for index, earlier in enumerate(merged):
            if _are_together(earlier, fault):
                lines = [_joined(one, other) for one, other in zip(earlier.lines, fault.lines, strict=True)]
                merged[index] = fault._replace(lines=lines)
                break
        else:
            merged.append(fault)
    return merged


def _line(events: Sequence[Event], index: int, label: str, kind: LineKind = "fault") -> Line:
    event = events[index]
    return Line(event.t, f"{event.src}: {label}", kind=kind, event=index, dst=(event.src,), label=label)


def _are_together(one: Fault, other: Fault) -> bool:
    """Whether two faults have the same labels at nearly the same times, so that they can share their lines."""
    if [line.label for line in one.lines] != [line.label for line in other.lines] or not one.lines[0].label:
        return False
    return all(abs(a.time - b.time) <= TOGETHER for a, b in zip(one.lines, other.lines, strict=True))


def _joined(one: Line, other: Line) -> Line:
    """Merge two lines with the same label into one that names the servers of both."""
    names = tuple(sorted({*one.dst, *other.dst}))
    return other._replace(text=f"{listed(names)}: {other.label}", dst=names)


def _deaths(events: Sequence[Event], servers: Collection[str]) -> Iterator[Fault]:
    dead: dict[str, int] = {}  # for each server that is dead now, the index of the event at which it died
    for index, event in enumerate(events[:-1]):  # a crash at the very end is the failure itself
        if event.kind in ("kill", "crash") and event.src in servers:
            dead.setdefault(event.src, index)
        elif event.kind == "start" and event.src in dead:
            death = dead.pop(event.src)
            if events[death].kind == "kill" and event.t <= events[death].t + TOGETHER:
                yield Fault([_line(events, death, "killed and restarted")], is_in_force=False)
            else:
                yield Fault([_death(events, death), _line(events, index, "restarted")], is_in_force=False)
    for death in dead.values():
        yield Fault([_death(events, death)], is_in_force=True)


def _death(events: Sequence[Event], index: int) -> Line:
    return _line(events, index, "killed" if events[index].kind == "kill" else "ends by itself", "death")


def _pauses(events: Sequence[Event], servers: Collection[str]) -> Iterator[Fault]:
    paused: dict[str, int] = {}
    for index, event in enumerate(events):
        if event.kind == "pause" and event.src in servers:
            paused[event.src] = index
        elif event.kind in ("resume", "kill") and event.src in paused:
            pause = paused.pop(event.src)
            if event.t >= events[pause].t + SHORT:
                yield Fault([_line(events, pause, f"paused until {event.t:.4f} s")], is_in_force=False)
    for pause in paused.values():
        yield Fault([_line(events, pause, "paused")], is_in_force=True)


def _disks(events: Sequence[Event], servers: Collection[str]) -> list[Fault]:
    """Return the faults of disks. If a disk becomes sound again, its last fault gets a second line that says so."""
    faults: list[Fault] = []
    latest: dict[str, Fault] = {}
    for index, event in enumerate(events):
        if event.kind != "disk fault" or event.src not in servers:
            continue
        line = _line(events, index, f"disk: {event.text}")
        if event.text != NO_FAULTS:
            latest[event.src] = Fault([line], is_in_force=False)
            faults.append(latest[event.src])
        elif event.src in latest:
            latest.pop(event.src).lines.append(line)
    return faults


def _held_replies(events: Sequence[Event], servers: Collection[str]) -> Iterator[Fault]:
    held: dict[str, Line] = {}
    for index, event in enumerate(events):
        note = _REPLIES.fullmatch(event.text) if event.kind == "note" else None
        if note and note["server"] in servers:
            line = Line(event.t, event.text, kind="fault", event=index)
            if note["state"] == "held back":
                held[note["replies"]] = line
            elif note["replies"] in held:
                yield Fault([held.pop(note["replies"]), line], is_in_force=False)
    for line in held.values():
        yield Fault([line], is_in_force=True)


def _late_locks(events: Sequence[Event]) -> Iterator[Fault]:
    """Yield a fault for each call of `Lock` that the simulation has delayed in a Go server, unless there are many."""
    notes = [(index, event) for index, event in enumerate(events) if event.kind == "note" and event.src]
    if len(notes) > FEW_LATE_LOCKS:
        return
    for index, event in notes:
        yield Fault([Line(event.t, event.text, kind="fault", event=index, dst=(event.src,))], is_in_force=False)


class _FaultsInForce(NamedTuple):
    """A state of the links: their faults from one event on. A fault is "cut", "hold", or the text of a tap."""

    event: int
    faults: dict[Link, str]
    tried: set[Link]
    """The links on which a request was sent in this state."""


class LinkFaults:
    """The history of the faults on the links of a cluster, and the lines that describe it.

    Each line names all links that have a fault from then on, so it can be understood without the earlier lines.
    """

    def __init__(self, events: Sequence[Event], servers: frozenset[str], client: str, asked: int | None) -> None:
        """Collect the faults of the links to `servers`.

        `client` has the failing operation, which begins at the event with index `asked`. Cuts of the client's links are
        left out in the states that end before that event.
        """
        used = {(event.src, event.dst) for event in events if event.kind == "request" and event.dst in servers}
        self._events = events
        possible = {(src, dst) for src in (*servers, client) for dst in servers}
        self._cuts = _states(events, possible, ("cut", "join"))
        self._holds = _states(events, used, ("hold", "release"))
        self._taps = _states(events, used, ("tap",))
        for state, following in pairwise(self._cuts):
            if asked is not None and following.event < asked:
                of_client = [(src, dst) for src, dst in state.faults if src not in servers]
                for link in of_client:
                    del state.faults[link]

    def lines(self, moments: Sequence[int], cast: frozenset[str]) -> Iterator[Line]:
        """Yield lines for the faults that are in force at the events with the indexes `moments`.

        `cast` has the servers and clerks of the story. Only the links from or to them count.
        """
        yield from self._cut_lines(_seen_by(cast, self._cuts), moments)
        yield from self._hold_lines(_seen_by(cast, self._holds), moments)
        yield from self._tap_lines(_seen_by(cast, self._taps), moments)

    def _cut_lines(self, states: Sequence[_FaultsInForce], moments: Sequence[int]) -> Iterator[Line]:
        first, *later = _in_force(states, moments)
        for before, now in pairwise([first, *later[-MOST_CUTS:]]):
            if states[now].faults or states[before].faults:
                text = _cuts(states[now]) or "these cuts are healed"
                if before > 0 and now > before + 1:
                    text += ", after other changes"
                yield self._line(states[now], text)

    def _hold_lines(self, states: Sequence[_FaultsInForce], moments: Sequence[int]) -> Iterator[Line]:
        later = _in_force(states, moments)[1:]
        for before, now in pairwise([0, *later[-MOST_CUTS:]]):
            if states[now].faults:
                yield self._line(states[now], f"requests are held back now: {_pairs(list(states[now].faults))}")
            elif states[before].faults:
                yield self._line(states[now], "requests are no longer held back")

    def _tap_lines(self, states: Sequence[_FaultsInForce], moments: Sequence[int]) -> Iterator[Line]:
        for before, now in pairwise(_in_force(states, moments)):
            # Compare only the kinds of faults, so that the same faults on the links of a new clerk get no line.
            if set(states[now].faults.values()) != set(states[before].faults.values()):
                yield self._line(states[now], _random_faults(states[now].faults) or "the links are reliable again")

    def _line(self, state: _FaultsInForce, text: str) -> Line:
        return Line(self._events[state.event].t, text, kind="fault", event=state.event)


def _states(events: Sequence[Event], links: Collection[Link], kinds: Collection[str]) -> list[_FaultsInForce]:
    """Return the successive states of these links. Only events of these `kinds` change the state.

    With real processes, the harness changes links one after the other. So changes in quick succession count as one,
    unless a changed link is used between them.
    """
    states = [_FaultsInForce(-1, {}, set())]
    may_merge = False
    changed_at = -math.inf
    for index, event in enumerate(events):
        link = event.src, event.dst
        if event.kind == "request":
            states[-1].tried.add(link)
            if may_merge and states[-1].faults.get(link) != states[-2].faults.get(link):
                may_merge = False
        if event.kind not in kinds or link not in links:
            continue
        fault = event.kind if event.kind in ("cut", "hold") else event.text.removeprefix(NO_FAULTS)
        # An empty `fault` means that the link works again.
        if fault == states[-1].faults.get(link, ""):
            continue
        if not may_merge or event.t > changed_at + TOGETHER:
            states.append(_FaultsInForce(index, dict(states[-1].faults), set()))
        may_merge = True
        changed_at = event.t
        if fault:
            states[-1].faults[link] = fault
        else:
            del states[-1].faults[link]
        states[-1] = states[-1]._replace(event=index)
    return states


def _seen_by(cast: frozenset[str], states: Sequence[_FaultsInForce]) -> list[_FaultsInForce]:
    """Reduce each state to the links from or to the names in `cast`, and merge successive states that are then equal.

    If `cast` is empty, keep all links.
    """
    merged: list[_FaultsInForce] = []
    for state in states:
        faults = {link: fault for link, fault in state.faults.items() if not cast or not cast.isdisjoint(link)}
        if merged and merged[-1].faults == faults:
            merged[-1].tried.update(state.tried)
        else:
            merged.append(_FaultsInForce(state.event, faults, set(state.tried)))
    return merged


def _in_force(states: Sequence[_FaultsInForce], moments: Iterable[int]) -> list[int]:
    """Return indexes into `states`: 0, and the index of the state that is in force at each event in `moments`."""
    beginnings = [state.event for state in states]
    return sorted({0, *(bisect_right(beginnings, moment) - 1 for moment in moments)})


def _cuts(state: _FaultsInForce) -> str:
    """List the cut links. If that would be a long list, name only those on which a request was sent."""
    text = _pairs(list(state.faults))
    tried = [link for link in state.faults if link in state.tried]
    if text.count(";") >= MOST_LISTED and 0 < len(tried) < len(state.faults):
        text = f"{_pairs(tried)}; and other links, on which nothing was sent"
    return f"cut now: {text}" if text else ""


def _random_faults(faults: dict[Link, str]) -> str:
    """Describe the faults of taps. Links with the same fault are listed together."""
    links_by_fault: dict[str, list[Link]] = {}
    for link, fault in sorted(faults.items()):
        links_by_fault.setdefault(fault, []).append(link)
    return "; ".join(f"faults now on {_ends(affected)}: {fault}" for fault, affected in links_by_fault.items())


def _ends(links: Sequence[Link]) -> str:
    """List links with random faults. If that would be a long list, name only their receivers."""
    text = _pairs(links)
    if text.count(";") < MOST_LISTED:
        return text
    receivers = sorted({dst for _, dst in links})
    return f"some links to {listed(receivers)}"


def _pairs(links: Sequence[Link]) -> str:
    """List links in a short form, such as `a and b → c; d ↔ e`. A link in both directions is listed once, with ↔."""
    two_way = {(src, dst) for src, dst in links if (dst, src) in links and src != dst}
    one_way = set(links) - two_way
    parts = []
    while two_way:
        sources, targets = _largest_block(two_way)
        two_way -= set(product(sources, targets))
        two_way -= set(product(targets, sources))
        parts.append(f"{listed(sources)} ↔ {listed(targets)}")
    while one_way:
        sources, targets = _largest_block(one_way)
        one_way -= set(product(sources, targets))
        parts.append(f"{listed(sources)} → {listed(targets)}")
    return "; ".join(parts)


def _largest_block(links: set[Link]) -> tuple[list[str], list[str]]:
    """Return sources and targets such that each source has a link to each target, with as many links as possible."""
    targets: dict[str, set[str]] = {}
    for src, dst in sorted(links):
        targets.setdefault(src, set()).add(dst)
    blocks = []
    for block_targets in targets.values():
        sources = [src for src in targets if targets[src].issuperset(block_targets)]
        blocks.append((sources, sorted(block_targets)))
    return max(blocks, key=lambda block: len(block[0]) * len(block[1]))
