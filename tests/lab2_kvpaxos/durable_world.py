"""A few Paxos peers with disks, without a network: a test moves each message and writes to each disk by hand.

There is no application, and the peers never forget an instance. After each step, no instance may have two values.
"""

from dataclasses import dataclass, field
from typing import Any

from lab2_kvpaxos.durable.messages import Disks, Entry, Image, Memory, Recall
from lab2_kvpaxos.durable.peer import DurablePeer
from lab2_kvpaxos.paxos.messages import Accept, Accepted, Prepare, Promise, Rejected


@dataclass(frozen=True)
class Message:
    """A request or a reply. A reply contains its request in `asked`. In a request, `asked` is None."""

    src: int
    dst: int
    life: int
    """How often the requesting peer had been restarted when it sent the request."""
    body: Any
    disks: Disks = field(default_factory=list)
    asked: Any = None


class Server:
    """A peer, its disk, and the messages that it may send only after the next write."""

    def __init__(self, peer: DurablePeer) -> None:
        self.peer = peer
        self.disk: list[Entry] = []
        self.waiting: list[Message] = []


class World:
    """One group of peers."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.under_way: list[Message] = []
        self.decided: dict[int, bytes] = {}
        self.recovered = 0
        """How many times a peer has recovered from the loss of its disk."""
        self.servers = [Server(DurablePeer(me, size, 0)) for me in range(size)]
        for server in self.servers:
            self._begin(server)

    def propose(self, me: int, seq: int, value: bytes) -> None:
        """Let a peer propose a value, with a new ballot if it needs one."""
        server = self.servers[me]
        server.peer.start(seq, value)
        if server.peer.needs_campaign:
            self._ask_all(server, server.peer.campaign(), server.waiting)
            if server.peer.lost_memory:  # It has promised nothing, so there is nothing to write.
                self.under_way += server.waiting
                server.waiting = []

    def exchange(self, src: int, dst: int) -> None:
        """Deliver all requests from `src` to `dst`, and then the replies."""
        for source, target in ((src, dst), (dst, src)):
            for message in [each for each in self.under_way if (each.src, each.dst) == (source, target)]:
                self.under_way.remove(message)
                self.deliver(message)
            self.write(target)

    def _ask_all(self, server: Server, body: Any, messages: list[Message]) -> None:
        me = server.peer.me
        messages += [Message(me, other, server.peer.lives, body) for other in range(self.size) if other != me]

    def _check(self, peer: DurablePeer) -> None:
        for seq, value in peer.decided.items():
            assert self.decided.setdefault(seq, value) == value, f"instance {seq} has two values"

    # --- disks -------------------------------------------------------------------------------------------------------

    def write(self, me: int) -> None:
        """Write a peer's changes to its disk. Then its promises and votes can be sent."""
        server = self.servers[me]
        if not server.peer.lost_memory:
            server.disk.append(server.peer.take_changes())
            self.under_way += server.waiting
            server.waiting = []
            server.peer.written(server.disk[-1])
            self._check(server.peer)

    def restart(self, me: int, loses_disk: bool = False) -> None:
        """Kill a peer and start it again."""
        server = self.servers[me]
        server.peer = DurablePeer(me, self.size, server.peer.lives + 1)
        server.waiting = []
        if loses_disk:
            server.disk = []
        if server.disk:
            server.peer.restore(Image(server.disk[0], -1, 0, b""), server.disk[1:])
            self._begin(server)

    def recall(self, me: int) -> None:
        """Let a peer that has lost its disk ask the others for their promises and votes."""
        server = self.servers[me]
        self._ask_all(server, server.peer.what_to_recall(), self.under_way)

    def _begin(self, server: Server) -> None:
        server.disk = [server.peer.take_all()]
        server.peer.lost_memory = False
        server.peer.written(server.disk[0])

    # --- messages ----------------------------------------------------------------------------------------------------

    def deliver(self, message: Message) -> None:
        """Deliver a message."""
        server = self.servers[message.dst]
        if message.asked is None:
            self._answer(server, message)
        elif message.life == server.peer.lives:
            self._use(server, message)
        self._check(server.peer)

    def _answer(self, server: Server, message: Message) -> None:
        peer, asked = server.peer, message.body
        match asked:
            case Prepare():
                reply: Any = peer.prepare(asked.ballot, asked.first, asked.wanted)
            case Accept():
                reply = peer.accept(asked.ballot, asked.seq, asked.value)
            case Recall():
                reply = peer.recall(asked)
        must_wait = isinstance(reply, Promise | Accepted | Memory)
        answer = Message(message.dst, message.src, message.life, reply, peer.disks, asked)
        (server.waiting if must_wait else self.under_way).append(answer)

    def _use(self, server: Server, message: Message) -> None:
        peer, reply, asked = server.peer, message.body, message.asked
        if isinstance(reply, Memory):
            if peer.lost_memory and peer.remember(message.src, reply):
                self._begin(server)
                self.recovered += 1
            return
        peer.hear_of_disks(message.disks)
        if isinstance(reply, Promise):
            peer.promise_from(message.src, asked.ballot, reply)
            for accept in peer.due():
                self._ask_all(server, accept, self.under_way)
        elif isinstance(reply, Accepted):
            peer.vote_from(message.src, asked.ballot, asked.seq)
        elif isinstance(reply, Rejected):
            peer.saw(reply.promised)
