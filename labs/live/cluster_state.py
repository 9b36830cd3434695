"""Describe the state of a live cluster, using the answers of its servers. These functions never wait.

The terminal and the panel both show a `ClusterPicture`. Some facts are not in any answer, such as which server is
the leader. `leader_detection.py` finds it from the requests between the servers.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from common.wire import Request
from labs.cluster import Held, Link
from labs.cluster.faults import NONE, Faults
from labs.support.moved_names import add_old_names
from labs.traces.history import Operation
from labs.traces.state_table_builder import Grid

State = str
"""A key of `labs.traces.kinds.STATE_SIGNS`, such as "running" or "dead"."""

MAX_RECENT_OPERATIONS: Final = 200
"""A picture contains this many of the newest operations."""


class SeenServer(msgspec.Struct):
    """The state of a server or a clerk."""

    name: str
    role: str
    state: State
    duty: str = ""
    """Its role in the cluster, such as primary, backup, idle, leader, or owner of 0-4. Empty if it has none."""
    detail: str = ""
    """What the server reports about its state, in words. For a clerk, the operation that is not answered yet."""
    group: int | None = None
    deaf: bool = False
    """Whether nobody can call it, because its own socket file is deleted."""
    is_clerk: bool = False
    above: bool = False
    """Whether the panel draws it above the other servers, because it manages them."""
    disk: str = ""
    """The faults of its disk, or "no faults". Empty if it has no disk."""
    has_disk_faults: bool = False
    """Whether it has a disk with faults."""


class SeenLink(msgspec.Struct):
    """The state of the link in one direction between two servers."""

    src: str
    dst: str
    up: bool
    odds: str = ""
    """A description of the faults that the tap on this link causes."""
    holds: bool = False
    """Whether the link holds back requests or replies."""
    held: list[Held] = []
    """The messages that are held back at the moment."""
    requests: int = 0
    """The number of requests since the session began."""


class ClusterPicture(msgspec.Struct):
    """The state of a live cluster at one moment."""

    now: float
    headline: str
    """The most important fact, in one line."""
    servers: list[SeenServer]
    links: list[SeenLink]
    operations: list[Operation]
    """The newest operations."""
    config: int | None = None
    """If the data is sharded, the number of the newest known configuration."""
    shards: list[list[Any]] = []
    """If the data is sharded, a row for each shard: its number, its owner, and its state at each server."""
    table: Grid | None = None
    """The lab's state table. The harness fills it in."""


@dataclass(slots=True)
class Observed:
    """The known state of a server: whether its process is running, and its last answers."""

    state: State
    answers: dict[str, Any] = field(default_factory=dict)
    """The last answer to each request, by the request's name. Old answers are kept if the server stops answering."""
    silent: bool = False
    """Whether the server is running but did not answer the last requests."""
    disk: str = ""
    """The faults of its disk, or "no faults". Empty if it has no disk."""
    has_disk_faults: bool = False
    """Whether it has a disk with faults."""


class Observer:
    """Shows the state of a lab's servers in `status` and in the panel. A lab overrides the methods that it needs."""

    def questions(self, role: str) -> Sequence[Request[Any]]:
        """Return the requests to send regularly to a server. They must change no data. Servers may refuse them.

        Without this method, an observer gets the answers to the questions of the lab's `StateTable`.
        """
        return ()

    def update(self, now: float, observed: Mapping[str, Observed]) -> None:
        """Called with the newest answers of the servers, by name."""

    def describe(self, picture: ClusterPicture, observed: Mapping[str, Observed]) -> None:
        """Fill in the headline of the picture, and the duty and detail of its servers."""
        for server in picture.servers:
            server.detail = "; ".join(map(repr, observed[server.name].answers.values()))

    def choices(self, servers: list[str]) -> dict[str, list[str]]:
        """Return the words that Tab offers for the arguments of the lab's commands."""
        return {}

    def until(self) -> list[str]:
        """Return a command, as a list of words, that waits until the cluster reaches the state that it has now.

        A saved script uses this command instead of waiting for a fixed time.
        """
        return []

    def close(self) -> None:
        """Stop the background tasks of the lab's commands."""


@dataclass(slots=True)
class ClusterObservations:
    """All facts from which a `ClusterPicture` is made."""

    observer: Observer
    now: float
    roles: Mapping[str, str]
    """The role of each server and clerk, in the order in which they were started."""
    observed: Mapping[str, Observed]
    links: Mapping[tuple[str, str], Link]
    """Each link, by the names of its source and its destination. The next two fields have the same keys."""
    held: Mapping[tuple[str, str], list[Held]] = field(default_factory=dict)
    """The messages that each link holds back."""
    requests: Mapping[tuple[str, str], int] = field(default_factory=dict)
    """The number of requests on each link since the session began."""
    leaders: Sequence[str] = ()
    operations: Sequence[Operation] = ()
    holding_replies: Collection[tuple[str, str]] = ()
    """The links that hold back replies."""
    table: Grid | None = None


def build_picture(view: ClusterObservations) -> ClusterPicture:
    """Make a `ClusterPicture` from the observed facts."""
    servers = [_server(view, name, role) for name, role in view.roles.items()]
    links = [_link(view, src, dst) for src, dst in view.links if src != dst]
    operations = list(view.operations[-MAX_RECENT_OPERATIONS:])
    result = ClusterPicture(view.now, _headline(view, servers), servers, links, operations, table=view.table)
    view.observer.describe(result, view.observed)
    for server in servers:
        if server.name in view.leaders and server.state != "dead":
            server.duty = f"leader, {server.duty}" if server.duty else "leader"
        details = [server.detail]
        if server.is_clerk:
            details.append(_unanswered_operation(server.name, view.operations))
        else:
            details += _troubles(view.observed[server.name])
        server.detail = "; ".join(detail for detail in details if detail)
    return result


def _server(view: ClusterObservations, name: str, role: str) -> SeenServer:
    seen = view.observed[name]
    link_to_itself = view.links.get((name, name))  # this link is the server's own socket file
    deaf = link_to_itself is not None and not link_to_itself.up
    return SeenServer(
        name,
        role,
        seen.state,
        deaf=deaf,
        is_clerk=role.endswith("clerk"),
        disk=seen.disk,
        has_disk_faults=seen.has_disk_faults,
    )


def _troubles(seen: Observed) -> list[str]:
    troubles = []
    if seen.silent and seen.state == "running":
        troubles.append("does not answer")
    if seen.has_disk_faults:
        troubles.append(f"disk: {seen.disk}")
    return troubles


def _unanswered_operation(clerk: str, operations: Sequence[Operation]) -> str:
    """Describe the newest operation of a clerk that has no answer. Empty if there is none."""
    for operation in reversed(operations):
        if operation.client == clerk and operation.return_ is None:
            return f"waits: {operation.op} {operation.key}"
    return ""


def _headline(view: ClusterObservations, servers: list[SeenServer]) -> str:
    if view.leaders:
        return f"{', '.join(view.leaders)} leads (it skips phase 1)"
    running = sum(server.state == "running" and not server.is_clerk for server in servers)
    return "1 server runs" if running == 1 else f"{running} servers run"


def _link(view: ClusterObservations, src: str, dst: str) -> SeenLink:
    link = view.links[src, dst]
    odds = describe_faults(link.tap) if link.tap else ""
    held = view.held.get((src, dst), [])
    holds = link.held or (src, dst) in view.holding_replies
    return SeenLink(src, dst, link.up, odds, holds, held, view.requests.get((src, dst), 0))


def describe_faults(faults: Faults) -> str:
    """Describe the faults that a tap causes. Empty if it causes none."""
    return "" if faults == NONE else faults.in_words()


add_old_names(globals())
