"""The messages and constants that all solutions of the labs share.

The graded tests know only these messages. Each lab chooses its own messages between servers, and between a clerk and
its servers. They are in that lab's `messages.py`.
"""

from collections import Counter
from typing import Final, Literal

from common.wire import Record, Reply, Request

# --- every clerk -----------------------------------------------------------------------------------------------------
# A clerk is a process too. A test sends the clerk one request at a time. The clerk then asks the servers, and retries
# until one of them answers.


class Value(Reply):
    """The value of a key. A key that was never written has the empty string."""

    value: str


class Done(Reply):
    """The request was executed, exactly once."""


class Get(Request[Value]):
    """Read the value of a key."""

    key: str


class Put(Request[Done]):
    """Set the value of a key."""

    key: str
    value: str


class Append(Request[Done]):
    """Add `value` to the end of the key's value."""

    key: str
    value: str


# --- the tutorial: a counter -----------------------------------------------------------------------------------------


class Count(Reply):
    """The current value of the counter."""

    value: int


class GetCount(Request[Count]):
    """Read the counter. Both the server and the clerk answer this."""


class Increment(Request[Count]):
    """Add one to the counter, exactly once. The reply is the new value. The clerk answers this by asking its server."""


# --- lab 1: the view service -----------------------------------------------------------------------------------------

PING_INTERVAL: Final = 0.1
"""Seconds between two Pings of a server."""
DEAD_PINGS: Final = 5
"""A server is dead after this many intervals without a Ping."""


class View(Record):
    """The current primary and backup. An empty name means that there is none.

    Before the first Ping, the view is number 0, and has no primary and no backup.
    """

    viewnum: int
    primary: str
    backup: str


class Ping(Request[View]):
    """Report that this server is alive, and the number of the newest view that it knows (0 after a start or restart).

    From the primary of view n, Ping(n) also acknowledges view n. The reply is the current view.
    """

    me: str
    viewnum: int


class GetView(Request[View]):
    """Read the current view. Unlike a Ping, this does not report the sender as alive. Clerks use it."""


# --- lab 2: a Paxos peer, as the harness drives it -------------------------------------------------------------------
# A server of the key/value service may answer Max and Min, too. Then `lab up` can show its instances.


class Decided(Reply):
    """The instance is decided, and its value will never change."""

    value: str


class Pending(Reply):
    """This peer does not know of a decision in this instance. Other peers may know of one."""


class Forgotten(Reply):
    """Every peer is done with the instance, so its value is gone."""


class Number(Reply):
    """The number of an instance, or -1 for none."""

    seq: int


class Start(Request[Done]):
    """Propose `value` for the instance `seq`. The reply comes at once, before the peers have agreed.

    Nothing happens if the instance is decided or forgotten.
    """

    seq: int
    value: str


class Status(Request[Decided | Pending | Forgotten]):
    """Read what this peer knows about the instance. The peer does not ask the others."""

    seq: int


class DoneUpTo(Request[Done]):
    """The application on this peer no longer needs the instances up to and including `seq`.

    Requests can arrive in any order, so a later one can have a smaller `seq`.
    """

    seq: int


class Max(Request[Number]):
    """Read the highest instance that this peer knows of, or -1 if it knows of none."""


class Min(Request[Number]):
    """Read the lowest instance that is not forgotten. An instance is forgotten when every peer is done with it."""


# --- lab 2: a replicated state machine, as the harness drives it -----------------------------------------------------
# In the tests, the state machine is a list of strings. An operation adds one string to the end. Its result is the
# index of that string.


class Place(Reply):
    """The index of the operation in the list, from 0."""

    index: int


class Applied(Reply):
    """The operations that this replica has applied so far, in order."""

    operations: list[str]

    def in_short(self) -> str:
        """Return a summary for reports."""
        return f"{len(self.operations)} operations" + (f', "{self.operations[-1]}" last' if self.operations else "")


class Submit(Request[Place]):
    """Add `operation` to the list, exactly once. The reply comes when this replica has applied it."""

    operation: str


class GetApplied(Request[Applied]):
    """Read this replica's own copy of the list. The replica does not ask the others."""


# --- lab 3: the shard master -----------------------------------------------------------------------------------------
# A clerk of the shard master is a process too (role `masterclerk`), and gets one request at a time. A master itself
# answers `Min`, so that the tests can check that it forgets old instances.


DEFAULT_SHARDS: Final = 10
"""The number of shards, unless the shard masters are started with another number."""
NOBODY: Final = 0
"""The group number that means "no group". Groups are numbered from 1."""


class Config(Record):
    """A configuration: the group of each shard, and the servers of each group.

    `shards[s]` is the group of shard s. Configuration 0 has no groups, and all its shards belong to `NOBODY`. Each
    change makes a new configuration, with the next number. A request that changes nothing makes no configuration.
    """

    num: int
    shards: list[int]
    groups: dict[int, list[str]]

    def in_short(self) -> str:
        """Return a summary for reports."""
        return f"configuration {self.num}"


class Join(Request[Done]):
    """Add a group with these servers, and give it its share of the shards. If the group exists, nothing changes.

    As long as there are groups, every shard belongs to one. The shards are balanced: two groups differ by at most one
    shard. As few shards as possible move.
    """

    gid: int
    servers: list[str]


class Leave(Request[Done]):
    """Remove a group, and divide its shards among the others. If there is no such group, nothing changes."""

    gid: int


class Move(Request[Done]):
    """Give a shard to a group. No other shard moves. If there is no such shard or group, nothing changes."""

    shard: int
    gid: int


class Query(Request[Config]):
    """Read the configuration with this number, or the newest if `num` is -1 or too high.

    The newest configuration includes every change that was answered before this request was sent.
    """

    num: int


# --- lab 3: the sharded key/value service ----------------------------------------------------------------------------
# No message of the tests moves a shard between groups. Your assignment says which of your servers starts a move.


def shard_of(key: str, shards: int) -> int:
    """Return the shard of a key, which depends on its first byte. `shards` is the number of shards."""
    return key.encode()[0] % shards if key else 0


class Shard(Record):
    """The state of one shard in a group.

    * serving: The group executes operations on the shard.
    * arriving: The shard belongs to the group, but its data has not arrived yet.
    * leaving: The shard belongs to another group. This group executes no operations on it any more, but keeps its data
      until the other group certainly has it.
    * gone: The group has no data of the shard.
    """

    shard: int
    state: Literal["serving", "arriving", "leaving", "gone"]
    since: int
    """The number of the configuration that led to this state."""
    keys: int
    """The number of keys that the group holds in this shard."""


class Shards(Reply):
    """The state of every shard, in order, as of the configuration `num`."""

    num: int
    shards: list[Shard]

    def in_short(self) -> str:
        """Return a summary for reports."""
        states = Counter(shard.state for shard in self.shards)
        return f"configuration {self.num}: " + ", ".join(f"{count} {state}" for state, count in states.items())


class GetShards(Request[Shards]):
    """Read the state of every shard on this server, as far as it has applied its log. It does not ask other servers."""


QUESTIONS: Final = (GetView(), Max(), Min(), GetApplied(), GetShards(), Query(-1))
"""When a test runs out of time, the harness sends these requests to every server, and reports the replies."""
