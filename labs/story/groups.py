"""Find the groups and the clusters of a run's servers."""

import re
from collections.abc import Iterable, Sequence
from itertools import pairwise

from labs.traces.events import HARNESS, Event
from labs.traces.wording import is_below


class Groups:
    """The servers of a run. Those with one role whose names differ only in the last number are a group."""

    def __init__(self, events: Sequence[Event]) -> None:
        self._roles = {event.src: event.text for event in events if event.kind == "start"}
        self.servers = frozenset(name for name, role in self._roles.items() if not role.endswith("clerk"))
        requests = [event for event in events if event.kind == "request" and event.src != HARNESS]
        self._links = {(event.src, event.dst) for event in requests}
        self._replicas = self.with_their_groups({event.src for event in requests if is_below(event)})
        self.talk = any(src in self.servers for src, _ in self._links)
        """Whether any server has called another one."""

    def group(self, name: str) -> frozenset[str]:
        """Return the group of a server. A clerk is alone."""
        if name not in self.servers:
            return frozenset([name])
        same = self._roles[name], stem(name)
        return frozenset(other for other in self.servers if (self._roles[other], stem(other)) == same)

    def with_their_groups(self, names: Iterable[str]) -> frozenset[str]:
        """Return these servers and all other members of their groups."""
        return frozenset(member for name in names for member in self.group(name))

    def party(self, name: str) -> str:
        """Return one name for all members of a group that agrees in the layer below, and so acts as one server."""
        return stem(name) if name in self._replicas else name

    def cluster(self, names: Iterable[str]) -> frozenset[str]:
        """Return everybody who is connected with these servers or clerks, by messages or groups.

        Return all if that connects no server, because the trace may lack their messages.
        """
        found, more = frozenset[str](), self.with_their_groups(names)
        while more - found:
            found = more
            more = self.with_their_groups({*found, *(end for link in self._links if found & {*link} for end in link)})
        if found & self.servers:
            return found | (self._roles.keys() - self.servers)
        return frozenset({*self._roles, *(end for link in self._links for end in link)})


def stem(name: str) -> str:
    """Return a name without the number at its end."""
    return re.sub(r"(?<=\D)\d+$", "", name)


def listed(names: Sequence[str]) -> str:
    """Join names as in `kv-100-0,1,2, sm-0 and vs`."""
    groups = list(names[:1])
    for before, name in pairwise(names):
        if stem(name) == stem(before) and stem(name) not in (name, before):
            groups[-1] += f",{name.removeprefix(stem(name))}"
        else:
            groups.append(name)
    return " and ".join(filter(None, [", ".join(groups[:-1]), *groups[-1:]]))
