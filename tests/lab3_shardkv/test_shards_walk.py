"""Test replica groups with long random walks, in which groups join, leave and return, and shards move between them.

Messages are lost, repeated or delayed. Replicas lag behind and lose their memory. Some groups do not answer for several
configurations, and others never start. At the end of a walk, all faults stop. Then the owner of each shard must have
all data of the shard, and no other group may have any of it.
"""

from typing import Final

import pytest

from common.protocol import NOBODY
from lab3_shardkv.shardkv import core
from lab3_shardkv.shardkv.messages import Owner
from tests.lab3_shardkv.groups import SHARDS, World
from tests.lab3_shardkv.planted_shards import MISTAKES

WALKS: Final = 200
FIRST_WALKS: Final = 40
"""A planted mistake must be found in these walks, which the correct code gets even with `--quick`."""
STEPS: Final = 1500
CONFIGS: Final = 25
KEPT: Final = 60
"""A failure shows this many of the last lines of the trace."""
PHANTOM: Final = 9
"""The number of a group that never starts."""

ODDS: Final = {
    "follow": 10,
    "send": 25,
    "seek": 10,
    "deliver": 35,
    "duplicate": 8,
    "lose": 5,
    "ask": 15,
    "ask again": 8,
    "catch up": 10,
    "lose memory": 1,
    "configure": 2,
    "sleep": 1,
    "wake": 2,
    "retire": 1,
}


class Walk:
    """One walk. The seed determines every step."""

    def __init__(self, seed: int) -> None:
        self.world = World(seed)
        self.random = self.world.random
        self.living: dict[int, list[str]] = {}
        """For each group number, the servers that were started last."""
        self.incarnations = 0
        self.asleep: set[int] = set()
        """The groups that do not answer, by their index in `world.groups`."""
        for gid in (1, 2, 3):
            self.incarnate(gid)

    def incarnate(self, gid: int) -> None:
        """Start a group with new servers."""
        self.incarnations += 1
        self.living[gid] = [f"{gid}-{self.incarnations}-{letter}" for letter in "xyz"]
        self.world.add(gid, self.living[gid])

    def configure(self, last: bool = False) -> None:
        """Add a random configuration: groups join or leave, and shards move.

        If `last` is true, this is the last configuration, and all of its groups run.
        """
        world, random = self.world, self.random
        old = world.configs[-1]
        groups = dict(old.groups)
        shards = list(old.shards)
        for gid in (1, 2, 3):
            if gid not in groups and (random.random() < 0.5 or last or old.num == 0):
                if random.random() < 0.2 or world.find(Owner(gid, self.living[gid])) is None:
                    self.incarnate(gid)
                groups[gid] = self.living[gid]
        first = old.num == 0  # the first owner of a shard must run, because later owners wait for its data
        if not last and not first and random.random() < 0.3:
            groups[PHANTOM] = ["nobody-x", "nobody-y", "nobody-z"]
        if not last and not first and groups and random.random() < 0.25:
            del groups[random.choice(list(groups))]
        if last:
            groups.pop(PHANTOM, None)
        owners = [*groups, NOBODY] if random.random() < 0.1 and not last and not first else list(groups)
        for shard in range(SHARDS):
            if shards[shard] not in groups or random.random() < 0.5:
                shards[shard] = random.choice(owners or [NOBODY])
        world.configure(shards, groups)

    def step(self, verb: str) -> None:
        """Do one step."""
        world, random = self.world, self.random
        awake = [group for place, group in enumerate(world.groups) if place not in self.asleep]
        group = random.choice(awake or world.groups)
        lagging = random.randrange(1, len(group.replicas))
        match verb:
            case "follow":
                world.follow(group)
            case "send":
                world.send(group)
            case "seek":
                world.seek(group)
            case "deliver" | "duplicate" if world.under_way:
                place = random.randrange(len(world.under_way))
                message = world.under_way[place]
                if verb == "deliver":
                    del world.under_way[place]
                receiver = world.find(message.handover.to if message.answer is None else message.sender)
                if receiver in awake:
                    world.deliver(message)
            case "lose" if world.under_way:
                del world.under_way[random.randrange(len(world.under_way))]
            case "ask":
                world.ask(random.randrange(4))
            case "ask again":
                world.ask_again()
            case "catch up":
                group.catch_up(lagging, random.randrange(8))
            case "lose memory":
                group.lose_memory(lagging)
            case "configure" if len(world.configs) < CONFIGS:
                self.configure()
            case "sleep" if len(self.asleep) < 2:
                self.asleep.add(random.randrange(len(world.groups)))
            case "retire" if world.configs[-1].groups.get(group.gid) != group.servers and group.front.config.num > 0:
                if all(holding.state == "gone" for holding in group.front.holdings):
                    world.trace.append(f"{group.gid} {group.servers[0]} is shut down")
                    world.groups.remove(group)
                    self.asleep.clear()
            case "wake":
                self.asleep.clear()


def walk(seed: int, steps: int = STEPS) -> Walk:
    """Do a walk, and let the groups recover after it. Raises `AssertionError` with the end of the trace."""
    walk = Walk(seed)
    try:
        for verb in walk.random.choices(list(ODDS), list(ODDS.values()), k=steps):
            walk.step(verb)
        walk.configure(last=True)
        walk.world.recover()
        walk.world.check_end()
    except AssertionError as error:
        trace = "\n".join(walk.world.trace[-KEPT:])
        raise AssertionError(f"walk {seed}: {error}\n{trace}") from error
    return walk


@pytest.fixture(autouse=True)
def _small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(core, "MAX_PART", 12)


@pytest.mark.parametrize(
    "seeds", [range(first, first + FIRST_WALKS) for first in range(0, WALKS, FIRST_WALKS)], ids=str
)
@pytest.mark.sampled
@pytest.mark.slow
def test_at_most_one_group_serves_a_shard_and_its_owner_gets_it(seeds: range) -> None:
    moves = sum(walk(seed).world.moves for seed in seeds)
    assert moves > 20 * len(seeds) / 10, "hardly any shards have moved, so these walks test nothing"


@pytest.mark.parametrize("mistake", MISTAKES)
@pytest.mark.sampled
def test_walks_find_a_planted_mistake(mistake, edit):
    edit(*MISTAKES[mistake])
    with pytest.raises(AssertionError, match="walk"):
        all(map(walk, range(FIRST_WALKS)))
