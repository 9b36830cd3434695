"""A Raft peer: the timers, messages and disk around the decisions of `core.py`.

Each step changes the core without an `await`, and makes its message. Then it saves the state, and only then sends.
"""

import asyncio
from typing import Any, Final, Protocol, TypeVar

from raft_messages import Appended, AppendEntries, Installed, InstallSnapshot, RequestVote, State, Vote

from common.host import CallFailed, Host, every
from raftkv.core import Peer, PeerRequest, Stable
from raftkv.storage import Storage

R = TypeVar("R")

HEARTBEAT: Final = 0.1
ELECTION_TIMEOUT: Final = (0.4, 0.8)


class Machine(Protocol):
    """The state machine of a service."""

    def apply(self, index: int, command: str | None) -> None:
        """Execute the command at this index of the log."""

    def restore(self, index: int, data: bytes) -> None:
        """Replace the state by a snapshot that includes the commands up to this index."""


class Raft:
    """The peer `host.name`, which is one of `peers`."""

    def __init__(self, host: Host, peers: list[str], machine: Machine) -> None:
        self.host = host
        self.peers = peers
        self.machine = machine
        self.has_timer = True
        self.core = Peer(host.name, peers, Stable())
        self._storage = Storage(host.disk)
        self._applied = 0
        self._deadline = 0.0
        self._has_news = asyncio.Event()

    async def start(self) -> None:
        """Read the disk, and start the background tasks."""
        self.core = Peer(self.host.name, self.peers, await self._storage.load())
        self._apply()
        self._restart_timer()
        self.host.spawn(self._watch_timer())
        self.host.spawn(self._send_news())
        self.host.spawn(every(self.host, HEARTBEAT, self._has_news.set))

    def handlers(self) -> dict[Any, Any]:
        """Return the handlers for the requests of other peers."""
        return {
            RequestVote: self.request_vote,
            AppendEntries: self.append_entries,
            InstallSnapshot: self.install_snapshot,
        }

    # --- for the service ---------------------------------------------------------------------------------------------

    def state(self) -> State:
        """Return what this peer knows now."""
        core = self.core
        return State(core.role, core.term, core.commit_index, core.log.snapshot_index, [*core.log.entries])

    def submit(self, command: str) -> int | None:
        """Add a command to the log, and return its index at once. Return None if this peer is not the leader."""
        index = self.core.submit(command)
        if index is not None:
            self._has_news.set()
        return index

    def compact(self, index: int, data: bytes) -> None:
        """Replace the log up to this index by a snapshot of the machine."""
        self.core.compact(index, data)

    def campaign(self) -> None:
        """Start an election."""
        self.core.campaign()
        self._restart_timer()
        self._has_news.set()

    # --- requests of other peers -------------------------------------------------------------------------------------

    async def request_vote(self, request: RequestVote) -> Vote:
        """Answer a candidate."""
        reply = self.core.on_request_vote(request)
        return await self._answer(reply, restarts_timer=reply.granted)

    async def append_entries(self, request: AppendEntries) -> Appended:
        """Answer a leader."""
        reply = self.core.on_append_entries(request)
        return await self._answer(reply, restarts_timer=request.term == reply.term)

    async def install_snapshot(self, request: InstallSnapshot) -> Installed:
        """Answer a leader that no longer has the entries which this peer needs."""
        reply = self.core.on_install_snapshot(request)
        return await self._answer(reply, restarts_timer=request.term == reply.term)

    async def _answer(self, reply: R, restarts_timer: bool) -> R:
        if restarts_timer:
            self._restart_timer()
        self._apply()
        await self._save()
        return reply

    # --- in the background -------------------------------------------------------------------------------------------

    def _restart_timer(self) -> None:
        self._deadline = self.host.now() + self.host.random.uniform(*ELECTION_TIMEOUT)

    async def _watch_timer(self) -> None:
        while True:
            # The deadline may move while this task sleeps, so it sleeps only briefly.
            await self.host.sleep(min(max(self._deadline - self.host.now(), 0.001), HEARTBEAT))
            if self.core.role == "leader" or not self.has_timer:
                self._restart_timer()
            elif self.host.now() >= self._deadline:
                self.campaign()

    async def _send_news(self) -> None:
        """Send a round of requests after each change, and for each heartbeat. Nobody waits for a slow peer."""
        while True:
            await self._has_news.wait()
            self._has_news.clear()
            requests = {peer: self.core.request_for(peer) for peer in self.core.others}
            await self._save()
            for peer, request in requests.items():
                if request is not None:
                    self.host.spawn(self._call(peer, request))

    async def _call(self, peer: str, request: PeerRequest) -> None:
        try:
            reply: Any = await self.host.call(peer, request)
        except CallFailed:
            return  # the next round tries again
        was_leader = self.core.role == "leader"
        self.core.on_reply(peer, request, reply)
        self._apply()
        if self.core.role == "leader" and not was_leader:
            self._has_news.set()

    async def _save(self) -> None:
        saved = self.core.log
        await self._storage.save(lambda: self.core.stable)
        if not self.core.others:  # no reply will come that could commit these entries
            self.core.commit_alone(saved)
            self._apply()

    def _apply(self) -> None:
        """Give the machine all that is committed. There is no `await` here, so each entry comes once, and in order."""
        log = self.core.log
        if self._applied < log.snapshot_index:
            self._applied = log.snapshot_index
            self.machine.restore(log.snapshot_index, log.snapshot)
        while self._applied < self.core.commit_index:
            self._applied += 1
            self.machine.apply(self._applied, log.entry(self._applied).command)
