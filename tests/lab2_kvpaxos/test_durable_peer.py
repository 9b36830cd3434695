"""Paxos peers with disks, without a network: random walks, one dangerous order of messages, and planted mistakes."""

from random import Random
from typing import Final

import pytest

from lab2_kvpaxos.durable.messages import Memory
from lab2_kvpaxos.durable.peer import DurablePeer
from lab2_kvpaxos.paxos import core
from labs.course.mistakes import Edit
from tests.lab2_kvpaxos.durable_world import World

ODDS: Final = {"deliver": 50, "write": 12, "double": 1, "propose": 4, "recall": 3, "die": 3, "lose disk": 0.7}
STEPS: Final = 250
PEER: Final = "durable/peer.py"
MISTAKES: Final = {
    "votes without its disk": Edit("paxos/core.py", "self.lost_memory = lives > 0", "self.lost_memory = False"),
    "counts its unsynced vote": Edit(PEER, "if peer != self.me:", "if True:"),
    "half of the memories": Edit(PEER, "return len(valid) >= self.quorum", "return len(valid) >= self.quorum - 1"),
}


def walk(seed: int) -> World:
    """Do random things to a group of peers. Raises `AssertionError` if two of them disagree."""
    random = Random(seed)
    world = World(random.choice([3, 3, 5]))
    for verb in random.choices(list(ODDS), list(ODDS.values()), k=STEPS):
        me = random.randrange(world.size)
        peer = world.servers[me].peer
        match verb:
            case "deliver" | "double" if world.under_way:
                message = random.choice(world.under_way)
                if verb == "deliver":
                    world.under_way.remove(message)
                world.deliver(message)
            case "write":
                world.write(me)
            case "propose":
                world.propose(me, 0, f"{me}.{random.randrange(1000)}".encode())
            case "recall" if peer.lost_memory:
                world.recall(me)
            case "die" | "lose disk":
                world.restart(me, loses_disk=verb == "lose disk")
    return world


WALKS = 3500
"""The correct code gets all the walks that the planted mistakes get."""


@pytest.mark.slow
def test_peers_agree_whatever_they_lose() -> None:
    worlds = [walk(seed) for seed in range(WALKS)]
    assert sum(len(world.decided) for world in worlds) > 200
    assert sum(world.recovered for world in worlds) > 100


@pytest.mark.parametrize("mistake", MISTAKES)
@pytest.mark.sampled
def test_walks_find_a_planted_mistake(mistake, edit):
    edit(MISTAKES[mistake])
    with pytest.raises(AssertionError, match="two values"):
        all(map(walk, range(WALKS)))


def vote_late(world: World) -> None:
    """Play the example in the docstring of `lab2_kvpaxos.durable`. It needs five peers."""
    world.propose(0, 0, b"a")
    world.write(0)
    world.exchange(0, 1)
    world.exchange(0, 2)  # p0 leads now, and has sent its proposal to all peers.
    world.exchange(0, 1)
    assert world.servers[0].peer.votes[0] == {0, 1}
    world.restart(1, loses_disk=True)
    world.recall(1)
    for other in (2, 3, 4):
        world.exchange(1, other)
    assert not world.servers[1].peer.lost_memory
    world.exchange(0, 2)
    world.propose(3, 0, b"b")
    world.write(3)
    for _ in ("phase 1", "phase 2"):
        world.exchange(3, 1)
        world.exchange(3, 4)


def test_a_vote_does_not_count_if_its_disk_was_lost_before_the_last_vote(edit):
    world = World(5)
    vote_late(world)
    assert world.decided == {0: b"b"}
    edit(Edit(PEER, "self.change_ballot(NO_BALLOT)", "pass"))
    with pytest.raises(AssertionError, match="two values"):
        vote_late(World(5))


def test_a_memory_does_not_count_if_its_disk_was_lost_before_the_last_one() -> None:
    """The disk of p2 was lost after p2 had replied to p1. So p1 must ask p2 again."""
    world = World(5)
    world.restart(1, loses_disk=True)
    world.recall(1)
    world.exchange(1, 2)
    world.restart(2, loses_disk=True)
    world.recall(2)
    for other in (0, 3, 4):
        world.exchange(2, other)
    assert not world.servers[2].peer.lost_memory
    world.exchange(1, 3)
    world.exchange(1, 4)
    assert world.servers[1].peer.lost_memory
    world.recall(1)
    world.exchange(1, 2)
    assert not world.servers[1].peer.lost_memory


def test_a_long_memory_arrives_in_several_messages(monkeypatch: pytest.MonkeyPatch) -> None:
    """Nobody has started instance 0, so the first unknown instance is always the same one."""
    monkeypatch.setattr(core, "MAX_REPORT", 1)
    known, lost = DurablePeer(0, 3), DurablePeer(1, 3, lives=1)
    for seq in (1, 2, 3):
        known.learn(seq, b"value")
    lost.remember(2, Memory(0, [], 0, [0, 1, 0], [-1] * 3))
    for first in (True, True, False):
        memory = known.recall(lost.what_to_recall())
        assert isinstance(memory, Memory)
        assert lost.remember(0, memory) != first
    assert lost.decided == known.decided


def test_forgotten_values_do_not_fill_the_answer_to_a_recall(monkeypatch):
    monkeypatch.setattr(core, "MAX_REPORT", 1)
    known, lost = DurablePeer(0, 3), DurablePeer(1, 3, lives=1)
    known.learn_values([(0, b"forgotten"), (1, b"needed")])
    lost.remember(2, Memory(0, [], 0, [0, 1, 0], [0] * 3))
    assert lost.remember(0, known.recall(lost.what_to_recall()))
    assert lost.decided == {1: b"needed"}


def test_a_recall_replaces_a_value_by_one_with_a_higher_ballot():
    known, lost = DurablePeer(0, 3), DurablePeer(1, 3, lives=1)
    known.accept(2, 0, b"new")
    lost.remember(2, Memory(1, [(0, 1, b"old")], 0, [0, 1, 0], [-1] * 3))
    assert lost.remember(0, known.recall(lost.what_to_recall()))
    assert lost.accepted == {0: (2, b"new")}
