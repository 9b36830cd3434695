"""Test the Paxos core with long random walks: three to five peers, many instances at once, and every kind of fault.

The exploration in `explore.py` tries every order of a few messages. A walk tries only one order, but with very many
messages. After the walk, the network is repaired. Then every proposed instance must be decided, and every peer must
know the decision.
"""

from random import Random
from typing import Any, Final

import pytest

from tests.lab2_kvpaxos.planted import MISTAKES
from tests.lab2_kvpaxos.world import Lines, World

WALKS: Final = 110
"""The correct code gets all the walks that the planted mistakes get."""
STEPS: Final = 1500
AHEAD: Final = 2
"""A peer proposes at most this many instances beyond the highest one that it knows."""
KEPT: Final = 40
"""A failure shows this many of the last lines of the trace."""

ODDS: Final = {
    "deliver": 40,
    "duplicate": 6,
    "lose": 6,
    "start": 10,
    "campaign": 10,
    "tell": 1,
    "resend": 2,
    "widen": 2,
    "ask": 2,
    "done": 3,
    "cut": 0.3,
    "heal": 0.6,
    "restart": 0.3,
}

EASY_TO_FIND: Final = (
    *("adopts nothing", "accepts below the promise", "promises nothing", "hides what it accepted"),
    *("half is enough", "shares ballots", "votes without memory"),
)
"""Mistakes that random walks find. The others need a rare order of messages, and only `explore.py` finds them."""


class Walk:
    """One walk. The seed determines every step."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.size = 3 + seed % 3
        self.world = World(self.size)
        self.restarts_left = (self.size - 1) // 2
        """How many more peers may lose their memory. A majority must keep it."""
        self.trace: Lines = []

    def steps(self, count: int) -> None:
        """Do this many random steps."""
        for verb in self.random.choices(list(ODDS), list(ODDS.values()), k=count):
            self.trace += self._do(verb)
            check_forgotten(self.world)

    def _do(self, verb: str) -> Lines:
        world, random = self.world, self.random
        me = random.randrange(self.size)
        peer = world.peers[me]
        match verb:
            case "deliver" | "duplicate" | "lose":
                if not world.under_way:
                    return []
                message = random.choice(world.under_way)
                if verb != "duplicate":
                    world.under_way.remove(message)
                return world.lose(message) if verb == "lose" else world.deliver(message)
            case "start":
                seq = random.randint(peer.minimum, max(peer.minimum, peer.highest) + AHEAD)
                value = f"{me}.{random.randrange(1000)}"
                return [f"p{me} wants {seq} = {value!r}", *world.start(me, seq, value.encode())]
            case "campaign":
                return [f"p{me} campaigns", *world.campaign(me)] if peer.needs_campaign else []
            case "tell" | "resend" | "widen":
                lines: Lines = getattr(world, verb)(me)
                return lines
            case "ask":
                return world.ask(
                    me, random.choice([other for other in range(self.size) if other != me]), peer.undecided()
                )
            case "done":
                seq = random.randint(-1, peer.undecided() - 1)
                return [f"p{me} is done up to {seq}", *world.done(me, seq)]
            case "cut":
                world.cuts.add((me, random.randrange(self.size)))
            case "heal":
                world.cuts.clear()
            case "restart" if self.restarts_left:
                self.restarts_left -= peer.lives == 0
                return world.restart(me)
        return []

    def recover(self) -> None:
        """Repair the network. Then let each peer fill holes, campaign, ask the others for decisions, and send news."""
        world = self.world
        world.cuts.clear()
        for message in world.under_way:
            self.trace += world.lose(message)
        world.under_way.clear()
        for _ in range(2):
            for me, peer in enumerate(world.peers):
                for seq in range(peer.undecided(), peer.highest):
                    self.trace += world.start(me, seq, b"nothing")
                if peer.needs_campaign:
                    self.trace += [f"p{me} campaigns", *world.campaign(me)]
                self.trace += world.widen(me)
                self._deliver_all()
                for other in range(self.size):
                    if other != me:
                        self.trace += world.ask(me, other, peer.undecided())
                for _ in range(2):  # first the decisions, and then the values that are missing
                    self.trace += world.tell(me)
                    self._deliver_all()

    def _deliver_all(self) -> None:
        while self.world.under_way:
            self.trace += self.world.deliver(self.world.under_way.pop(0))


def check_forgotten(world: World) -> None:
    """Check that each peer has deleted everything about instances below its Min."""
    for peer in world.peers:
        tables: tuple[dict[int, Any], ...] = (
            peer.accepted,
            peer.decided,
            peer.wanted,
            peer.found,
            peer.values,
            peer.votes,
            peer.spared,
            *peer.news,
            *peer.owed,
        )
        kept = {seq for table in tables for seq in table if seq < peer.minimum}
        assert not kept, f"p{peer.me} has not forgotten {sorted(kept)}, before its Min {peer.minimum}"


def walk(seed: int, steps: int = STEPS) -> Walk:
    """Do a walk, and repair the network after it. Raises `AssertionError` with the end of the trace."""
    walk = Walk(seed)
    try:
        walk.steps(steps)
        walk.recover()
    except AssertionError as error:
        trace = "\n".join(walk.trace[-KEPT:])
        raise AssertionError(f"walk {seed}: {error}\n{trace}") from error
    return walk


@pytest.mark.parametrize("seed", [pytest.param(n, marks=pytest.mark.slow if n % 4 else ()) for n in range(WALKS)])
def test_peers_agree_and_everything_is_decided_after_the_faults(seed: int) -> None:
    world = walk(seed).world
    for peer in world.peers:
        assert not peer.wanted, f"walk {seed}: p{peer.me} still wants {sorted(peer.wanted)}"
        assert peer.minimum == world.peers[0].minimum
        assert peer.decided == {seq: value for seq, value in world.decided.items() if seq >= peer.minimum}
    assert len(world.decided) > 3, "almost nothing was decided, so this walk tests nothing"


@pytest.mark.parametrize("mistake", EASY_TO_FIND)
@pytest.mark.sampled
def test_walks_find_a_planted_mistake(mistake, edit):
    edit(MISTAKES[mistake])
    with pytest.raises(AssertionError, match="walk"):
        all(map(walk, range(WALKS)))
