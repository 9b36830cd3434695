"""A few Paxos cores and the messages between them. Nothing happens unless the test calls a method.

Each method returns lines of text that describe what happened. These lines are the output of a situation
(test_situations.py), and the trace of a random walk (test_walk.py).
"""

from lab2_kvpaxos.paxos.core import Peer
from lab2_kvpaxos.paxos.messages import Learn
from tests.lab2_kvpaxos import carrier
from tests.lab2_kvpaxos.carrier import Message, show_decided, show_value

Lines = list[str]


class World:
    """Peers 0 to `size - 1`, and the network. As in the labs, a cut link loses requests, but no replies."""

    def __init__(self, size: int) -> None:
        self.peers = [Peer(me, size, 0) for me in range(size)]
        self.under_way: list[Message] = []
        self.cuts: set[tuple[int, int]] = set()
        self.decided: dict[int, bytes] = {}
        """All values that any peer has ever decided, by instance."""
        self.wanted: dict[int, set[bytes]] = {}

    # --- what peers do -----------------------------------------------------------------------------------------------

    def start(self, me: int, seq: int, value: bytes) -> Lines:
        """Let the application of a peer propose a value."""
        self.wanted.setdefault(seq, set()).add(value)
        return self._after(me, carrier.start(self.peers[me], seq, value))

    def campaign(self, me: int) -> Lines:
        """Let a peer begin phase 1."""
        return self._after(me, carrier.campaign(self.peers[me]))

    def resend(self, me: int) -> Lines:
        """Let a peer send its active proposals again, with news of decisions."""
        peer = self.peers[me]
        return self._after(me, carrier.proposals(peer, carrier.standing(peer)))

    def widen(self, me: int) -> Lines:
        """Let a peer send its proposals to all peers that it has not asked yet."""
        return self._after(me, carrier.to_the_others(self.peers[me]))

    def tell(self, me: int) -> Lines:
        """Let a peer send the others the decisions and values that they need."""
        return self._after(me, carrier.tell(self.peers[me]))

    def ask(self, me: int, other: int, first: int) -> Lines:
        """Let a peer ask another for its decisions from instance `first` on."""
        peer = self.peers[me]
        return self._after(me, [Message(me, other, Learn(first, peer.done), None, peer.lives)])

    def done(self, me: int, seq: int) -> Lines:
        """Let the application of a peer declare that it is done with the instances up to `seq`."""
        self.peers[me].done_up_to(seq)
        return self._after(me, [])

    def restart(self, me: int) -> Lines:
        """Restart a peer. It loses its memory."""
        self.peers[me] = Peer(me, len(self.peers), self.peers[me].lives + 1)
        return [f"p{me} begins its life number {self.peers[me].lives + 1}"]

    # --- what the network does ---------------------------------------------------------------------------------------

    def deliver(self, message: Message) -> Lines:
        """Deliver a message, or another copy of it."""
        peer = self.peers[message.dst]
        if message.asked is not None and message.life != peer.lives:
            return [f"{message}  (to nobody: p{message.dst} has died since)"]
        before = peer.minimum
        sent = carrier.deliver(peer, message)
        forgets = [f"p{peer.me} forgets all before {peer.minimum}"] if peer.minimum > before else []
        return [str(message), *(f"    {line}" for line in (*forgets, *self._after(message.dst, sent)))]

    def lose(self, message: Message) -> Lines:
        """Lose a message. The peer that sent the request notices that there is no reply."""
        asker = self.peers[message.src if message.asked is None else message.dst]
        if message.asked is not None and message.life == asker.lives:
            carrier.failed(asker, Message(message.dst, message.src, message.asked))
        elif message.asked is None and message.life == asker.lives:
            carrier.failed(asker, message)
        return [f"{message}  (lost)"]

    def _after(self, me: int, sent: list[Message]) -> Lines:
        """Check a peer's new decisions, and put the messages that it sends on the network."""
        peer = self.peers[me]
        lines = []
        for seq in peer.fresh:
            value = peer.decided.get(seq, self.decided.get(seq, b""))  # the peer may have forgotten it already
            assert value in self.wanted.get(seq, ()), f"p{me} decided {seq} = {value!r}, which nobody proposed"
            known = self.decided.setdefault(seq, value)
            assert value == known, f"p{me} decided {seq} = {value!r}, and somebody else {known!r}"
            lines.append(f"p{me} decides {seq} = {show_value(value)}")
        peer.fresh.clear()
        for message in sent:
            if message.asked is None and (message.src, message.dst) in self.cuts:
                lines += self.lose(message)
            else:
                self.under_way.append(message)
        return lines

    # --- in words ----------------------------------------------------------------------------------------------------

    def status(self, seq: int) -> Lines:
        """Describe what each peer knows about an instance."""
        return [f"p{peer.me}: {self._fate(peer, seq)}" for peer in self.peers]

    def _fate(self, peer: Peer, seq: int) -> str:
        if seq < peer.minimum:
            return "forgotten"
        return f"decided {show_value(peer.decided[seq])}" if seq in peer.decided else "pending"

    def show(self, me: int) -> Lines:
        """Describe the state of a peer."""
        peer = self.peers[me]
        accepted = carrier.show_accepted((seq, *peer.accepted[seq]) for seq in sorted(peer.accepted))
        return [
            f"promised {carrier.show_ballot(peer.promised)}{', leads' if peer.leads else ''}"
            f"{', abstains' if peer.lives else ''}",
            f"accepted {accepted or 'nothing'}",
            f"decided {show_decided(sorted(peer.decided.items())) or 'nothing'}",
            f"min {peer.minimum}, max {peer.highest}",
        ]
