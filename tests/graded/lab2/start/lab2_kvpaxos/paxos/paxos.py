"""The Paxos library: one peer, with the interface from the course. See part A of README.md."""

from collections.abc import Callable, Sequence
from enum import Enum

from common.host import Handlers, Host


class Fate(Enum):
    """What a peer knows about an instance."""

    DECIDED = "decided"
    PENDING = "pending"
    FORGOTTEN = "forgotten"


class Paxos:
    """One Paxos peer. `peers` are the names of all peers, including this one. Pass its `handlers` to `host.serve`."""

    def __init__(self, host: Host, peers: Sequence[str], on_decided: Callable[[], None] = lambda: None) -> None:
        self.host = host
        self.peers = list(peers)
        self.handlers: Handlers = {}  # your message types, each with its handler
        self._on_decided = on_decided  # call this when an instance was decided, so that other code can wait for it

    async def open(self) -> None:
        """Prepare for the first request. A peer with a disk restores what it has saved."""

    def start(self, seq: int, value: bytes) -> None:
        """Propose `value` for the instance `seq`, unless the instance is decided or forgotten. Return at once."""
        raise NotImplementedError("Paxos.start is still to be written: lab2_kvpaxos/paxos/paxos.py")

    def status(self, seq: int) -> tuple[Fate, bytes | None]:
        """Return what this peer knows about the instance, and the value if it is decided. Do not ask other peers."""
        raise NotImplementedError("Paxos.status is still to be written: lab2_kvpaxos/paxos/paxos.py")

    def done(self, seq: int) -> None:
        """Declare that the application on this peer no longer needs the instances up to and including `seq`."""
        raise NotImplementedError("Paxos.done is still to be written: lab2_kvpaxos/paxos/paxos.py")

    def max(self) -> int:
        """Return the highest instance that this peer knows of, or -1 if it knows of none."""
        raise NotImplementedError("Paxos.max is still to be written: lab2_kvpaxos/paxos/paxos.py")

    def min(self) -> int:
        """Return the lowest instance that is not forgotten. Some peer is not done with this instance yet."""
        raise NotImplementedError("Paxos.min is still to be written: lab2_kvpaxos/paxos/paxos.py")
