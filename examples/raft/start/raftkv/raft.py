"""A Raft peer: steps A to D of the assignment. Keep the names of these methods, and add what you need."""

from typing import Any, Protocol

from raft_messages import Appended, AppendEntries, Installed, InstallSnapshot, RequestVote, State, Vote

from common.host import Host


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
        """If you call `campaign` only while this is true, `lab up` can switch your timer off. No test does."""

    async def start(self) -> None:
        """Read the disk (step C), start the background tasks with `host.spawn`, and return. Then requests come."""
        raise NotImplementedError("Raft.start is still to be written: raftkv/raft.py")

    def handlers(self) -> dict[Any, Any]:
        """Return the handlers for the requests of other peers."""
        return {
            RequestVote: self.request_vote,
            AppendEntries: self.append_entries,
            InstallSnapshot: self.install_snapshot,
        }

    # --- step A ------------------------------------------------------------------------------------------------------

    def state(self) -> State:
        """Return what this peer knows now. In step A, `State(role, term)` is enough."""
        raise NotImplementedError("Raft.state is still to be written: raftkv/raft.py")

    def campaign(self) -> None:
        """Start an election. Call this when the election timer runs out."""
        raise NotImplementedError("Raft.campaign is still to be written: raftkv/raft.py")

    async def request_vote(self, request: RequestVote) -> Vote:
        """Answer a candidate."""
        raise NotImplementedError("Raft.request_vote is still to be written: raftkv/raft.py")

    async def append_entries(self, request: AppendEntries) -> Appended:
        """Answer a leader."""
        raise NotImplementedError("Raft.append_entries is still to be written: raftkv/raft.py")

    # --- step B ------------------------------------------------------------------------------------------------------

    def submit(self, command: str) -> int | None:
        """Add a command to the log, and return its index at once. Return None if this peer is not the leader."""
        raise NotImplementedError("Raft.submit is still to be written: raftkv/raft.py")

    # --- step D ------------------------------------------------------------------------------------------------------

    def compact(self, index: int, data: bytes) -> None:
        """Replace the log up to this index by a snapshot of the machine. The machine calls this from its `apply`."""
        raise NotImplementedError("Raft.compact is still to be written: raftkv/raft.py")

    async def install_snapshot(self, request: InstallSnapshot) -> Installed:
        """Answer a leader that no longer has the entries which this peer needs."""
        raise NotImplementedError("Raft.install_snapshot is still to be written: raftkv/raft.py")
