"""The lines about faults: what the test did to servers, disks and links."""

import math
import re
from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from labs.story.exchanges import TOGETHER
from labs.story.groups import listed
from labs.story.lines import Line, LineKind
from labs.traces.events import Event

SHORT: Final = 0.1
"""A pause of fewer seconds than this is left out."""
FEW_LATE_LOCKS: Final = 3
"""A run of servers in Go has hundreds of late Locks. They are only told if shrinking has left at most this many."""
MOST_CUTS: Final = 3
"""Only this many of the last states of the links are told. Earlier messages still say that they found no link."""
NO_FAULTS: Final = "no faults"
"""The text of a tap that only watches, and of a disk that is sound again."""
_REPLIES: Final = re.compile(r"(the replies of (\S+) to \S+) are (held back|released)")
"""The note of `Cluster.hold_replies`."""

Link = tuple[str, str]


class Fault(NamedTuple):
    """A fault of servers, with the line at which it ends, if it does."""

    lines: list[Line]
    is_in_force: bool


def server_faults(events: Sequence[Event], servers: Collection[str]) -> list[Fault]:
    """Return the deaths, pauses, disk faults and held replies of these servers, oldest first.

    Simultaneous ones share their lines.
    """
    found = [*_deaths(events, servers), *_pauses(events, servers), *_disks(events, servers), *_late_locks(events)]
    found += _held_replies(events, servers)
    merged: list[Fault] = []
    for fault in sorted(found, key=lambda fault: fault.lines[0].event):
        together = next((at for at, other in enumerate(merged) if _are_together(other, fault)), None)
        if together is None:
            merged.append(fault)
        else:
            lines = [_joined(*pair) for pair in zip(merged[together].lines, fault.lines, strict=True)]
            merged[together] = fault._replace(lines=lines)
    return merged


def _line(events: Sequence[Event], index: int, label: str, kind: LineKind = "fault") -> Line:
    event = events[index]
    return Line(event.t, f"{event.src}: {label}", kind=kind, event=index, dst=(event.src,), label=label)


def _are_together(one: Fault, other: Fault) -> bool:
    if [line.label for line in one.lines] != [line.label for line in other.lines] or not one.lines[0].label:
        return False
    return all(abs(a.time - b.time) <= TOGETHER for a, b in zip(one.lines, other.lines, strict=True))


def _joined(one: Line, other: Line) -> Line:
    names = tuple(sorted({*one.dst, *other.dst}))
    return other._replace(text=f"{listed(names)}: {other.label}", dst=names)


def _deaths(events: Sequence[Event], servers: Collection[str]) -> Iterator[Fault]:
    dead: dict[str, int] = {}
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
    """The end of a disk's faults is told only together with the last of them."""
    found: list[Fault] = []
    latest: dict[str, Fault] = {}
    for index, event in enumerate(events):
        if event.kind != "disk fault" or event.src not in servers:
            continue
        line = _line(events, index, f"disk: {event.text}")
        if event.text != NO_FAULTS:
            latest[event.src] = Fault([line], is_in_force=False)
            found.append(latest[event.src])
        elif event.src in latest:
            latest.pop(event.src).lines.append(line)
    return found


def _held_replies(events: Sequence[Event], servers: Collection[str]) -> Iterator[Fault]:
    held: dict[str, Line] = {}
    for index, event in enumerate(events):
        note = _REPLIES.fullmatch(event.text) if event.kind == "note" else None
        if note and note[2] in servers:
            line = Line(event.t, event.text, kind="fault", event=index)
            if note[3] == "held back":
                held[note[1]] = line
            elif note[1] in held:
                yield Fault([held.pop(note[1]), line], is_in_force=False)
    for line in held.values():
        yield Fault([line], is_in_force=True)


def _late_locks(events: Sequence[Event]) -> Iterator[Fault]:
    notes = [(index, event) for index, event in enumerate(events) if event.kind == "note" and event.src]
    for index, event in notes if len(notes) <= FEW_LATE_LOCKS else ():
        yield Fault([Line(event.t, event.text, kind="fault", event=index, dst=(event.src,))], is_in_force=False)


class _FaultsInForce(NamedTuple):
    """The faults of links from one event on. A fault is "cut", "hold", or the text of a tap."""

    event: int
    faults: dict[Link, str]
    tried: set[Link]
    """The links on which a request was sent in this state."""


class LinkFaults:
    """The faults of some links through the time of a run.

    Each line names the links that have a fault from then on, and not the change. So it needs no earlier line.
    """

    def __init__(self, events: Sequence[Event], servers: frozenset[str], client: str, asked: int | None) -> None:
        """Cuts between `servers` count, and those of the `client` from the event `asked` on."""
        used = {(event.src, event.dst) for event in events if event.kind == "request" and event.dst in servers}
        self._events = events
        self._cuts = _states(events, {(src, dst) for src in (*servers, client) for dst in servers}, ("cut", "join"))
        self._holds = _states(events, used, ("hold", "release"))
        self._taps = _states(events, used, ("tap",))
        for state, following in pairwise(self._cuts):
            if asked is not None and following.event < asked:
                for link in [link for link in state.faults if link[0] not in servers]:
                    del state.faults[link]

    def lines(self, moments: Sequence[int], cast: frozenset[str]) -> Iterator[Line]:
        """Yield the faults that are in force at these events. Only the links from or to the `cast` count."""
        cuts, holds, taps = (_seen_by(cast, states) for states in (self._cuts, self._holds, self._taps))
        first, *later = _in_force(cuts, moments)
        for before, at in pairwise([first, *later[-MOST_CUTS:]]):
            if cuts[at].faults or cuts[before].faults:
                skipped = ", after other changes" if before and at > before + 1 else ""
                yield self._line(cuts[at], (_cuts(cuts[at]) or "these cuts are healed") + skipped)
        for before, at in pairwise([0, *_in_force(holds, moments)[1:][-MOST_CUTS:]]):
            if holds[at].faults:
                yield self._line(holds[at], f"requests are held back now: {_pairs([*holds[at].faults])}")
            elif holds[before].faults:
                yield self._line(holds[at], "requests are no longer held back")
        for before, at in pairwise(_in_force(taps, moments)):
            if {*taps[at].faults.values()} != {*taps[before].faults.values()}:  # and not only for a new clerk
                yield self._line(taps[at], _random_faults(taps[at].faults) or "the links are reliable again")

    def _line(self, state: _FaultsInForce, text: str) -> Line:
        return Line(self._events[state.event].t, text, kind="fault", event=state.event)


def _states(events: Sequence[Event], links: Collection[Link], kinds: Collection[str]) -> list[_FaultsInForce]:
    """Return the states of the links. Real links change one after the other, so such changes count as one.

    They do not if a link is used between them.
    """
    states = [_FaultsInForce(-1, {}, set())]
    is_open, latest = False, -math.inf
    for index, event in enumerate(events):
        link = event.src, event.dst
        if event.kind == "request":
            states[-1].tried.add(link)
            is_open = is_open and states[-1].faults.get(link) == states[-2].faults.get(link)
        if event.kind not in kinds or link not in links:
            continue
        fault = event.kind if event.kind in ("cut", "hold") else event.text.removeprefix(NO_FAULTS)
        if fault == states[-1].faults.get(link, ""):
            continue
        if not is_open or event.t > latest + TOGETHER:
            states.append(_FaultsInForce(index, dict(states[-1].faults), set()))
        is_open, latest = True, event.t
        if fault:
            states[-1].faults[link] = fault
        else:
            del states[-1].faults[link]
        states[-1] = states[-1]._replace(event=index)
    return states


def _seen_by(cast: frozenset[str], states: Sequence[_FaultsInForce]) -> list[_FaultsInForce]:
    """Keep only the links from or to the `cast`, if there is one. A state then lasts until one of these changes."""
    found: list[_FaultsInForce] = []
    for state in states:
        faults = {link: fault for link, fault in state.faults.items() if not cast or not cast.isdisjoint(link)}
        if found and found[-1].faults == faults:
            found[-1].tried.update(state.tried)
        else:
            found.append(_FaultsInForce(state.event, faults, set(state.tried)))
    return found


def _in_force(states: Sequence[_FaultsInForce], moments: Iterable[int]) -> list[int]:
    """Return the positions of the first state, and of those at these events."""
    beginnings = [state.event for state in states]
    return sorted({0, *(bisect_right(beginnings, moment) - 1 for moment in moments)})


def _cuts(state: _FaultsInForce) -> str:
    """List the cut links. If that takes many words, list only those that somebody has tried."""
    text = _pairs([*state.faults])
    tried = [link for link in state.faults if link in state.tried]
    if text.count(";") > 1 and 0 < len(tried) < len(state.faults):
        text = f"{_pairs(tried)}; and unused links"
    return text and f"cut now: {text}"


def _random_faults(faults: dict[Link, str]) -> str:
    links: dict[str, list[Link]] = {}
    for link, fault in sorted(faults.items()):
        links.setdefault(fault, []).append(link)
    return "; ".join(f"faults now on {_ends(these)}: {fault}" for fault, these in links.items())


def _ends(links: Sequence[Link]) -> str:
    """List links with random faults. If that would be a long list, name only their receivers."""
    text = _pairs(links)
    return text if text.count(";") < 2 else f"some links to {listed(sorted({dst for _, dst in links}))}"


def _pairs(links: Sequence[Link]) -> str:
    """List links, and those with the same ends together. A link in both directions is listed once."""
    both = {link for link in links if link[::-1] in links and link[0] != link[1]}
    parts = []
    while both:
        one, other = _largest_block(both)
        both -= {pair for src in one for dst in other for pair in ((src, dst), (dst, src))}
        parts.append(f"{listed(one)} ↔ {listed(other)}")
    one_way = {link for link in links if link[::-1] not in links or link[0] == link[1]}
    while one_way:
        one, other = _largest_block(one_way)
        one_way -= {(src, dst) for src in one for dst in other}
        parts.append(f"{listed(one)} → {listed(other)}")
    return "; ".join(parts)


def _largest_block(links: set[Link]) -> tuple[list[str], list[str]]:
    """Return sources and targets such that each source has a link to each target, with as many links as possible."""
    targets: dict[str, set[str]] = {}
    for src, dst in sorted(links):
        targets.setdefault(src, set()).add(dst)
    blocks = [([src for src in targets if targets[src] >= wanted], sorted(wanted)) for wanted in targets.values()]
    return max(blocks, key=lambda block: len(block[0]) * len(block[1]))
