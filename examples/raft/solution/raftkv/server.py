"""A server of the key/value service. Every operation goes through the log, also a Get."""

import asyncio
from typing import Any, Final

import msgspec

from common.host import CallFailed, Host
from raftkv.raft import Raft
from raftkv.store import Execute, Op, Store

WAIT: Final = 1.0
"""Seconds for which a request waits for its entry. A new leader may have removed that."""
SNAPSHOT_EVERY: Final = 50
LOG_SIZE: Final = 2_000_000
"""Characters of applied commands that cause an earlier snapshot. Also the limit for those that wait for a majority."""


class Server:
    """The server `host.name`, which is one of `servers`. It is the state machine of its Raft peer."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.raft = Raft(host, servers, self)
        self.store = Store({}, {})
        self._applied_size = 0
        """Characters of the commands that were applied since the last snapshot."""
        self._waiting: list[tuple[Op, asyncio.Future[str]]] = []

    def handlers(self) -> dict[Any, Any]:
        """Return the handlers for the requests of clerks."""
        return {Execute: self.execute}

    async def execute(self, request: Execute) -> str | None:
        """Add an operation to the log, and wait for it. Do not wait for its index: another one may be put there."""
        if self._is_congested():
            return None
        index = self.raft.submit(msgspec.json.encode(request.op).decode())
        if index is None:
            return await self._pass_on(request)
        result: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        waiter = request.op, result
        self._waiting.append(waiter)
        await asyncio.wait([result], timeout=WAIT)
        self._waiting.remove(waiter)
        return result.result() if result.done() else None

    def _is_congested(self) -> bool:
        """Whether too much waits for a majority. Each retry adds an entry, which would fill a cut-off leader's disk."""
        core = self.raft.core
        # Entries of earlier terms do not count, because only a new entry can commit them.
        own = (entry.command or "" for entry in core.log.after(core.commit_index) if entry.term == core.term)
        return sum(map(len, own)) >= LOG_SIZE

    async def _pass_on(self, request: Execute) -> str | None:
        leader = self.raft.core.leader
        if leader is None or request.is_passed_on:
            return None
        try:
            return await self.host.call(leader, Execute(request.op, is_passed_on=True), timeout=WAIT)
        except CallFailed:
            return None

    def apply(self, index: int, command: str | None) -> None:
        """Execute the command at this index of the log."""
        if command is not None:
            op = msgspec.json.decode(command, type=Op)
            value = self.store.execute(op)
            for wanted, result in self._waiting:
                if wanted == op and not result.done():
                    result.set_result(value)
        self._applied_size += len(command or "")
        if index % SNAPSHOT_EVERY == 0 or self._applied_size >= LOG_SIZE:
            self._applied_size = 0
            self.raft.compact(index, msgspec.msgpack.encode(self.store))

    def restore(self, index: int, data: bytes) -> None:
        """Replace the state by a snapshot that includes the commands up to this index."""
        self.store = msgspec.msgpack.decode(data, type=Store)
        self._applied_size = 0
