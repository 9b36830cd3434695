"""Find the moments at which a variable changes, for `next NAME` and `last NAME`."""

import re
from collections.abc import Collection, Iterator
from itertools import islice
from typing import Final

from labs.debugger.state_lines import change_text, unquoted
from labs.debugger.worker_protocol import ChangeText, FoundChanges, Search, VariableName
from labs.simulation.sim_cluster import SimCluster
from labs.traces.variables import Change, Unreadable, Value, changes, is_complete

MAX_CHANGES_PER_MOMENT: Final = 8
"""At most this many changes of the variable are reported for one server and moment."""

_PATH: Final = re.compile(r"[^\W\d]\w*(\.\w+|\[.+\])*")


def parse_name(text: str, servers: Collection[str]) -> VariableName | None:
    """Read a name such as `ballot`, `log[0].ballot` or `px-1.ballot`. Return None if the text cannot be one."""
    server = max((name for name in servers if text.startswith(f"{name}.")), key=len, default="")
    path = unquoted(text.removeprefix(f"{server}.") if server else text)
    return VariableName(server, path) if _PATH.fullmatch(path) else None


class NameMatcher:
    """Finds a name at any depth of a server's state: `ballot` is also in `paxos.log[3].ballot.round`."""

    def __init__(self, name: VariableName) -> None:
        self._pattern = re.compile(rf"(^|^len\(|\.){re.escape(name.path)}($|[.\[]|\)$)")

    def is_in(self, state: Value) -> bool:
        """Whether a state has a variable with this name."""
        return any(self._named_parts("", state))

    def is_partly_read(self, state: Value) -> bool:
        """Whether a reader has left out some of a variable with this name."""
        return not all(is_complete(part) for _, part in self._named_parts("", state))

    def changes(self, old: Value, new: Value) -> Iterator[Change]:
        """Yield the changes of the variables with this name, also if they come or go with the value around them."""
        for change in changes(old, new):
            if self._matches(change.path):
                yield change
                continue
            before = dict(self._named_parts(change.path, change.old))
            after = dict(self._named_parts(change.path, change.new))
            for path in before | after:
                if before.get(path) != after.get(path):
                    yield Change(path, before.get(path), after.get(path))

    def _matches(self, path: str) -> bool:
        return self._pattern.search(unquoted(path)) is not None

    def _named_parts(self, path: str, value: Value | None) -> Iterator[tuple[str, Value]]:
        if value is None:
            return
        for key, part in value.parts.items():
            part_path = value.path_of(path, key)
            if self._matches(part_path):
                yield part_path, part
            elif part.parts:
                yield from self._named_parts(part_path, part)


class RunningSearch:
    """Compares the variables of the servers from moment to moment, in the worker process."""

    def __init__(self, search: Search) -> None:
        self._search = search
        self._matcher = NameMatcher(search.name)
        self._states: dict[str, Value] = {}
        """The latest readable state of each server. So a restart counts as a change of the variables that it resets."""
        self.moments_seen = 0
        self.found = FoundChanges()

    @property
    def is_done(self) -> bool:
        """Whether no further moment is needed."""
        search = self._search
        return self.moments_seen == len(search.times) or (search.only_first and bool(self.found.moments))

    def look(self, cluster: SimCluster, have_run: Collection[str]) -> None:
        """Look at the next moment. Only the servers that `have_run` since the last one can have other variables."""
        found: list[ChangeText] = []
        for server in cluster.names:
            may_differ = self.moments_seen == 0 or server in have_run or server in cluster.disks
            if may_differ and self._search.name.server in ("", server):
                found += self._changes_of(cluster, server)
        if found:
            self.found.moments[self.moments_seen] = found
        self.moments_seen += 1
        if self.is_done:
            self.found.is_partly_read = any(map(self._matcher.is_partly_read, self._states.values()))

    def _changes_of(self, cluster: SimCluster, server: str) -> list[ChangeText]:
        try:
            new = cluster.variables(server)
        except Unreadable as error:
            if not self._states:
                self.found.unreadable = f"the variables of {server} cannot be read: {error}"
            return []
        old, self._states[server] = self._states.get(server), new
        self.found.unreadable = ""
        if old is None:
            self.found.exists = self.found.exists or self._matcher.is_in(new)
            return []
        named = list(islice(self._matcher.changes(old, new), MAX_CHANGES_PER_MOMENT))
        self.found.exists = self.found.exists or bool(named)
        return [change_text(server, change) for change in named]
