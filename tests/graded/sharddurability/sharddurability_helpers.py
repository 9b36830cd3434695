"""The sharded key/value service with disks, for the graded tests of the suite `sharddurability`."""

from enum import IntEnum
from typing import Final

from durability_helpers import next_requests, restart_without_clerks, watch
from shardkv_helpers import KEYS, Service, about_config, expect_value, state_of
from shardmaster_helpers import expect_config

from common.protocol import DEFAULT_SHARDS, Config, Move, Query
from labs.testing import A_WHILE, Clerk, Cluster, about, token

MOST_STEPS: Final = 20
"""A test that waits for a stage of a move delivers at most this many rounds of messages."""


class Stage(IntEnum):
    """How far the move of a shard has got."""

    OFFERED = 0
    """The first request between the two groups is on its way."""
    PARTLY_THERE = 1
    """The new group has some keys. If it takes a shard only as a whole, it has all of them."""
    THERE = 2
    """The new group serves the shard."""
    DELETED = 3
    """The old group has deleted the shard."""


class DurableShards(Service):
    """Masters and groups with disks. They can be killed and restarted, and lose their disks."""

    disks = True
    names_rules = False

    def __init__(self, cluster: Cluster, groups: int) -> None:
        super().__init__(cluster, groups)
        self.values = dict.fromkeys(KEYS, "")
        """The expected value of one key in each shard."""

    @property
    def everybody(self) -> list[str]:
        """All masters, and the servers of all groups."""
        return [*self.masters, *self.servers()]

    async def check_only_disks_are_needed(self) -> None:
        """Kill all processes, restart the masters and the servers, and read all keys with a new clerk."""
        await restart_without_clerks(self, self.everybody, await self.clerk("ck-after-restart"))

    async def kill(self, *names: str, and_disk: bool = False) -> None:
        """Kill these servers at the same time. With `and_disk`, they also lose their disks."""
        await self.cluster.gather(*(self.cluster.kill(name) for name in names))
        for name in names if and_disk else []:
            self.cluster.lose_disk(name)

    async def restart(self, *names: str) -> None:
        """Start dead servers again, at the same time."""
        await self.cluster.gather(*(self.cluster.restart(name) for name in names))

    async def advance(self, shard: int, source: int, target: int, stage: Stage) -> None:
        """Deliver the requests between two groups step by step, until a move has reached this stage.

        The test must hold back `links_between` these groups. It is no failure if the move does not get so far.
        """
        cluster, links = self.cluster, self.links_between(source, target)
        await watch(cluster, lambda: any(cluster.held(*link) for link in links), A_WHILE)
        for _ in range(MOST_STEPS):
            if await self._stage(shard, source, target) >= stage:
                return
            await next_requests(cluster, *links)

    async def _stage(self, shard: int, source: int, target: int) -> Stage:
        said = await self.look()
        old, new = ([said[name] for name in self.groups[gid] if name in said] for gid in (source, target))
        if any(state_of(each, shard) == "serving" for each in new):
            return Stage.DELETED if any(state_of(each, shard) == "gone" for each in old) else Stage.THERE
        has_keys = any(has.shard == shard and has.keys for each in new for has in each.shards)
        return Stage.PARTLY_THERE if has_keys else Stage.OFFERED

    async def check_config(self, num: int, expected: Config, hint: str) -> None:
        """Check that Query(num) returns this configuration."""
        what = f"Query({num}) by {self.mck}"
        config = await self.answer(self.cluster.call(self.mck, Query(num), timeout=None), what)
        with about_config(self.mck), about(answers=[config, expected]):
            expect_config(what, config, expected, hint)

    async def append_all(self, ck: Clerk) -> None:
        """Append a random number to one key in each shard."""
        for key in KEYS:
            text = f"{self.cluster.random.randrange(1000)} "
            self.values[key] += text
            await self.append(ck, key, text)

    async def check_values(self, ck: Clerk, hint: str) -> None:
        """Check the key of each shard, and append to it."""
        await self.check_all(ck, self.values, hint)
        await self.append_all(ck)

    async def append_and_move(self, client: int, rounds: int) -> None:
        """Run a client. In each round, it appends to its own key, reads the key, and moves a random shard."""
        random = self.cluster.random
        ck, key, expected = await self.clerk(f"ck-{client}"), str(client), ""
        await self.master_clerk(f"mck-{client}")
        for number in range(rounds):
            await ck.append(key, token(client, number))
            expected += token(client, number)
            expect_value(ck, key, await ck.get(key), expected, "no other client writes that key")
            await self.change(Move(random.randrange(DEFAULT_SHARDS), random.choice([*self.groups])), f"mck-{client}")
            await self.cluster.sleep(random.uniform(0.0, 0.03))
