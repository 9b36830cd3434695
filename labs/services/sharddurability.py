"""The sharded key/value service with disks, for the graded tests of the suite `sharddurability`."""

from common.protocol import DEFAULT_SHARDS, Move
from labs.cluster import Clerk, Cluster
from labs.cluster.grading import expect_equal, token
from labs.services.durability import restart_without_clerks
from labs.services.shardkv import KEYS, Service


class DurableShards(Service):
    """Masters and groups with disks. They can be killed and restarted, and lose their disks."""

    disks = True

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
            expect_equal(f'Get("{key}") by {ck.name}', await ck.get(key), expected, "no other client writes that key")
            await self.change(Move(random.randrange(DEFAULT_SHARDS), random.choice([*self.groups])), f"mck-{client}")
            await self.cluster.sleep(random.uniform(0.0, 0.03))
