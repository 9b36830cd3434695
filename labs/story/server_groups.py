"""Find the groups and the clusters of a run's servers."""

import re
from collections.abc import Iterable, Sequence
from functools import cache
from itertools import pairwise, product

from labs.traces.event_text import is_lower_layer
from labs.traces.events import HARNESS, Event

Link = tuple[str, str]


class ServerGroups:
    """The servers of a run. A group has servers with the same role, whose names differ only in the last number."""

    def __init__(self, events: Sequence[Event]) -> None:
        self._roles = {event.src: event.text for event in events if event.kind == "start"}
        self.servers = frozenset(name for name, role in self._roles.items() if not role.endswith("clerk"))
        groups: dict[tuple[str, str], set[str]] = {}
        for name in self.servers:
            groups.setdefault((self._roles[name], stem(name)), set()).add(name)
        self._groups = {name: frozenset(groups[self._roles[name], stem(name)]) for name in self.servers}
        requests = [event for event in events if event.kind == "request" and event.src != HARNESS]
        self._links = {(event.src, event.dst) for event in requests}
        self._replicas = self.with_their_groups({event.src for event in requests if is_lower_layer(event)})
        """The servers that send requests of the layer below the lab, such as those of Paxos, and their groups."""

    def role(self, name: str) -> str:
        """Return the role with which a server was started, such as "viewserver". Empty if it was never started."""
        return self._roles.get(name, "")

    def group(self, name: str) -> frozenset[str]:
        """Return the group of a server. The group of a clerk contains only that clerk."""
        return self._groups.get(name) or frozenset([name])

    def with_their_groups(self, names: Iterable[str]) -> frozenset[str]:
        """Return these servers and all other members of their groups."""
        members: set[str] = set()
        for name in names:
            members |= self.group(name)
        return frozenset(members)

    def group_or_server(self, name: str) -> str:
        """Return the name of a server's group if its members are replicas that act as one. Otherwise return `name`."""
        return stem(name) if name in self._replicas else name

    def cluster(self, names: Iterable[str]) -> frozenset[str]:
        """Return all clerks, and the servers that are connected with these names by messages or groups.

        If no server is connected, return all servers and clerks, because the trace may lack the messages.
        """
        connected: frozenset[str] = frozenset()
        reached = self.with_their_groups(names)
        while reached - connected:
            connected = reached
            reached = self.with_their_groups(connected | self._neighbours(connected))
        if connected & self.servers:
            clerks = self._roles.keys() - self.servers
            return connected | clerks
        return frozenset(self._roles).union(*self._links)

    def _neighbours(self, names: frozenset[str]) -> set[str]:
        """Return both ends of each link from or to one of these names."""
        neighbours: set[str] = set()
        for src, dst in self._links:
            if src in names or dst in names:
                neighbours.update((src, dst))
        return neighbours


@cache
def stem(name: str) -> str:
    """Return a name without the number at its end."""
    return re.sub(r"(?<=\D)\d+$", "", name)


def format_names(names: Sequence[str]) -> str:
    """Join names as in `kv-100-0,1,2, sm-0 and vs`."""
    if not names:
        return ""
    groups = [names[0]]
    for before, name in pairwise(names):
        if stem(name) == stem(before) and stem(name) not in (name, before):
            groups[-1] += f",{name.removeprefix(stem(name))}"
        else:
            groups.append(name)
    *others, last = groups
    return f"{', '.join(others)} and {last}" if others else last


def format_links(links: Sequence[Link]) -> str:
    """List links in a short form, such as `a and b → c; d ↔ e`. A link in both directions is listed once, with ↔."""
    two_way = {(src, dst) for src, dst in links if (dst, src) in links and src != dst}
    one_way = set(links) - two_way
    parts = []
    while two_way:
        sources, targets = _largest_block(two_way)
        two_way -= set(product(sources, targets))
        two_way -= set(product(targets, sources))
        parts.append(f"{format_names(sources)} ↔ {format_names(targets)}")
    while one_way:
        sources, targets = _largest_block(one_way)
        one_way -= set(product(sources, targets))
        parts.append(f"{format_names(sources)} → {format_names(targets)}")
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
