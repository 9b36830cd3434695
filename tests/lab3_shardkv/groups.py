"""A few replica groups and the messages between them. Nothing happens unless the test calls a method.

Each group has a log, and some replicas that lag behind it. The results of all operations are compared with one model,
which is a dict with the values of all keys.
"""

from random import Random
from typing import Final, NamedTuple

from common.protocol import NOBODY, Config, Done, Value, shard_of
from lab3_shardkv.shardkv.core import Group, Handover
from lab3_shardkv.shardkv.messages import (
    Awaited,
    Begin,
    Entry,
    Forget,
    NextConfig,
    Op,
    Owner,
    Part,
    Settled,
    Withdrawn,
    WrongGroup,
)

SHARDS: Final = 3
KEYS: Final = ("a", "b", "c", "d", "e", "f")
"""Two keys in each shard."""


class Replicas:
    """A group: its log and its replicas. The first replica has applied the whole log, but the others may lag behind."""

    def __init__(self, gid: int, servers: list[str]) -> None:
        self.gid = gid
        self.servers = servers
        self.log: list[Entry] = []
        self.replicas = [Group(gid, servers) for _ in servers]
        self.applied = [0 for _ in servers]

    @property
    def front(self) -> Group:
        """The replica that has applied the whole log."""
        return self.replicas[0]

    def decide(self, entry: Entry) -> Value | object:
        """Add an entry to the log, and return its result."""
        self.log.append(entry)
        self.applied[0] = len(self.log)
        return _apply(self.front, entry)

    def catch_up(self, number: int, entries: int) -> None:
        """Let a replica apply the next entries of the log."""
        for entry in self.log[self.applied[number] : self.applied[number] + entries]:
            _apply(self.replicas[number], entry)
            self.applied[number] += 1

    def lose_memory(self, number: int) -> None:
        """Let a replica restart without its memory. Then give it a copy of the first replica's state."""
        self.replicas[number] = Group(self.gid, self.servers)
        self.replicas[number].restore(self.front.snapshot())
        self.applied[number] = len(self.log)


def _apply(group: Group, entry: Entry) -> object:
    if isinstance(entry, Op):
        return group.execute(entry)
    group.apply(entry)
    return None


class Message(NamedTuple):
    """A request from one group to another, and later the reply to it."""

    sender: Owner
    handover: Handover
    piece: Part | Withdrawn | None
    answer: object = None


class World:
    """The groups, the messages between them, and the clients."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.groups: list[Replicas] = []
        self.configs = [Config(0, [NOBODY] * SHARDS, {})]
        self.under_way: list[Message] = []
        self.model: dict[str, str] = {}
        self.executed: set[tuple[int, int]] = set()
        self.asked: list[Op] = []
        """All writes that clients have requested. Copies of them may arrive later."""
        self.seqs: dict[int, int] = {}
        self.waiting: dict[int, Op] = {}
        """For each client, the write that has no reply yet."""
        self.trace: list[str] = []
        self.moves = 0
        """How many shards have arrived in a new group."""

    def add(self, gid: int, servers: list[str]) -> Replicas:
        """Start a group."""
        group = Replicas(gid, servers)
        self.groups.append(group)
        return group

    def configure(self, shards: list[int], groups: dict[int, list[str]]) -> None:
        """Add the next configuration."""
        self.configs.append(Config(len(self.configs), shards, groups))
        self.trace.append(f"masters: config {len(self.configs) - 1} is {shards}")

    def find(self, to: Owner) -> Replicas | None:
        """Return the group with this number and these servers, or None if it does not run."""
        return next((each for each in self.groups if (each.gid, each.servers) == (to.gid, to.servers)), None)

    # --- what groups do ----------------------------------------------------------------------------------------------

    def follow(self, group: Replicas) -> None:
        """Let a random replica add its next configuration to the group's log, even if the log already contains it."""
        replica = self.random.choice(group.replicas)
        if replica.config.num + 1 < len(self.configs):
            self.decide(group, NextConfig(self.configs[replica.config.num + 1]))

    def send(self, group: Replicas) -> None:
        """Let a random replica of a group send a request for one of its handovers."""
        replica = self.random.choice(group.replicas)
        handovers = replica.handovers()
        if not handovers:
            return
        handover = self.random.choice(handovers)
        piece: Part | None = None
        if handover.begun and self.random.random() < 0.9:
            piece = self.random.choice(list(replica.parts(handover)))
        self.under_way.append(Message(Owner(group.gid, group.servers), handover, piece))

    def seek(self, group: Replicas) -> None:
        """Let a random replica of a group ask any other replica for the state of its shards."""
        replica = self.random.choice(group.replicas)
        other = self.random.choice(self.random.choice(self.groups).replicas)
        self._compare(group, replica, other)

    def _compare(self, group: Replicas, replica: Group, other: Group) -> None:
        me = Owner(group.gid, group.servers)
        for shard in other.shards():
            if replica.waits_in_vain(shard):
                handover = Handover(replica.config.num, shard.shard, me, False)
                self.under_way.append(Message(me, handover, Withdrawn(replica.config.num, shard.shard, shard.since)))

    def deliver(self, message: Message) -> None:
        """Deliver a request or a reply, or another copy of it."""
        num, shard, begun = message.handover.num, message.handover.shard, message.handover.begun
        if message.answer is not None:
            sender = self.find(message.sender)
            if sender is None:
                return
            if isinstance(message.answer, Awaited) and not begun:
                self.decide(sender, Begin(num, shard))
            elif isinstance(message.answer, Settled) and begun:
                self.decide(sender, Forget(num, shard))
            return
        receiver = self.find(message.handover.to)
        if receiver is None:
            return
        replica = self.random.choice(receiver.replicas)
        answer = replica.answer(receiver.gid, num, shard)
        if isinstance(answer, Awaited) and message.piece is not None:
            self.decide(receiver, message.piece)
            answer = receiver.front.answer(receiver.gid, num, shard)
        self.under_way.append(message._replace(answer=answer))

    # --- what clerks do ----------------------------------------------------------------------------------------------

    def ask(self, client: int) -> None:
        """Let a client send its write to a random group. If its last write was answered, it begins a new write."""
        if client not in self.waiting:
            self.seqs[client] = seq = self.seqs.get(client, 0) + 1
            op = Op("append", client, seq, self.random.choice(KEYS), f"{client}.{seq} ")
            self.waiting[client] = op
            self.asked.append(op)
        self.decide(self.random.choice(self.groups), self.waiting[client])

    def ask_again(self) -> None:
        """Deliver a copy of an old write, or read a key."""
        if self.random.random() < 0.5 and self.asked:
            op = self.random.choice(self.asked)
        else:
            op = Op("get", 99, 1, self.random.choice(KEYS), "")
        self.decide(self.random.choice(self.groups), op)

    def decide(self, group: Replicas, entry: Entry) -> None:
        """Add an entry to a group's log, and check its result."""
        group.front.news.clear()
        result = group.decide(entry)
        self.trace += [f"{group.gid} {group.servers[0]}: {line}" for line in group.front.news]
        self.moves += isinstance(entry, Part) and bool(group.front.news)
        if isinstance(entry, Op):
            self._check_result(group, entry, result)
        self._check_rights()

    # --- checks ------------------------------------------------------------------------------------------------------

    def _check_result(self, group: Replicas, op: Op, result: object) -> None:
        if isinstance(result, WrongGroup):
            return
        if op.kind == "get":
            expected = self.model.get(op.key, "")
            assert result == Value(expected), f"group {group.gid} read {op.key} as {result}, expected {expected!r}"
            return
        assert result == Done()
        if self.waiting.get(op.client) == op:
            del self.waiting[op.client]
        if (op.client, op.seq) not in self.executed:
            self.executed.add((op.client, op.seq))
            self.model[op.key] = self.model.get(op.key, "") + op.value
        holding = group.front.holdings[shard_of(op.key, SHARDS)]
        value = holding.values.get(op.key, "")
        assert (holding.state, value) == ("serving", self.model[op.key]), (
            f"group {group.gid} executed {op}: its shard is {holding.state}, and holds {value!r} instead of"
            f" {self.model[op.key]!r}"
        )

    def _check_rights(self) -> None:
        """Check that at most one group may serve each shard. No other group may have data of this shard."""
        for shard in range(SHARDS):
            holdings = [
                (group, group.front.holdings[shard])
                for group in self.groups
                if group.front.config.num > 0 and group.front.holdings[shard].state != "gone"
            ]
            having = [
                group.gid
                for group, holding in holdings
                if holding.state == "serving" or (holding.state == "leaving" and not holding.begun)
            ]
            assert len(having) <= 1, f"groups {having} all have the right to serve shard {shard}"
            if having:
                also = [
                    group.gid
                    for group, holding in holdings
                    if holding.values and group.gid not in having and not (holding.begun and holding.state == "leaving")
                ]
                assert not also, f"groups {having} have shard {shard}, but groups {also} have data of it, too"

    def recover(self) -> None:
        """Let the groups work, without losing any messages, until nothing changes any more."""
        for _ in range(200 * len(self.configs)):
            before = [len(group.log) for group in self.groups]
            for group in self.groups:
                for number in range(len(group.replicas)):
                    group.catch_up(number, len(group.log))
                if group.front.config.num + 1 < len(self.configs):
                    config = self.configs[group.front.config.num + 1]
                    if group.front.can_follow(config):
                        self.decide(group, NextConfig(config))
                sender = Owner(group.gid, group.servers)
                for handover in group.front.handovers():
                    pieces = list(group.front.parts(handover)) if handover.begun else [None]
                    self.under_way += [Message(sender, handover, piece) for piece in pieces]
                for other in self.groups:
                    self._compare(group, group.front, other.front)
            while self.under_way:
                self.deliver(self.under_way.pop(0))
            if before == [len(group.log) for group in self.groups]:
                return
        raise AssertionError("the groups never finish their work")

    def check_end(self) -> None:
        """Check that all groups have the newest configuration, and only the owner of each shard has its data."""
        newest = self.configs[-1]
        for group in self.groups:
            state = group.front
            assert state.config == newest, f"group {group.gid} {group.servers} got stuck in {state.config.num}"
            untold = [each for each in state.handovers() if self.find(each.to) is not None]
            assert not untold, f"group {group.gid} still has to do {untold}"
        for shard, gid in enumerate(newest.shards):
            having = [group for group in self.groups if group.front.holdings[shard].state != "gone"]
            if gid != NOBODY:
                there = self.find(Owner(gid, newest.groups[gid]))
                assert [there] == having, f"shard {shard}: {[each.front.holdings[shard] for each in having]}"
                assert having[0].front.holdings[shard].state == "serving"
            values = {key: value for each in having for key, value in each.front.holdings[shard].values.items()}
            expected = {key: value for key, value in self.model.items() if shard_of(key, SHARDS) == shard}
            assert values == expected, f"shard {shard}: expected {expected}, got {values}"
        for group in self.groups:
            for replica in group.replicas:
                assert replica.snapshot() == group.front.snapshot(), "the replicas of a group have different states"
