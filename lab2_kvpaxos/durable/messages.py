"""The messages between peers with disks, and the records in their journals."""

from common.wire import Record, Reply, Request
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, Done, Prepare, Promise, Rejected

Disks = list[int]
"""For each peer, the value of `Host.lives` when it last started with an empty disk, or 0 if it never lost its disk."""
Votes = list[tuple[int, int, bytes]]
"""What was accepted: instance, ballot and value."""


class Vouched(Reply):
    """The answer of an acceptor. If it is a promise or a vote, it is already on the acceptor's disk."""

    reply: Promise | Accepted | Rejected | Abstained
    disks: Disks


class DurablePrepare(Request[Vouched]):
    """A `Prepare` between peers with disks."""

    prepare: Prepare


class DurableAccept(Request[Vouched]):
    """An `Accept` between peers with disks."""

    accept: Accept


class Memory(Reply):
    """The memory of a peer. Each field has the same meaning as the peer's attribute with this name."""

    promised: int
    accepted: Votes
    """This list also contains decided values. See `Promise`."""
    highest: int
    disks: Disks
    done: Done


class Recall(Request[Memory | Abstained]):
    """Ask a peer what it remembers. The sender has lost its disk."""

    known: list[int]
    """The decided instances whose values the sender has."""
    disks: Disks
    accepted: list[tuple[int, int]]
    """The undecided instances in which the sender has taken over a value, each with the ballot of this value."""
    first: int
    """The sender knows that all instances before this one are forgotten."""


class Entry(Record):
    """What has changed since the previous entry. The first three fields are always complete."""

    promised: int
    done: Done
    disks: Disks
    accepted: Votes
    chosen: list[int]
    """The decided instances whose value this peer had accepted before it learned the decision."""
    learned: list[tuple[int, bytes]]
    """Other decided instances, and their values."""


class Image(Record):
    """Everything that a peer and its application know. It is the first record of a journal."""

    entry: Entry
    lost_up_to: int
    """See `DurablePeer.lost_up_to`."""
    applied: int
    """The application has applied the instances before this one."""
    state: bytes
    """The state of the application."""
