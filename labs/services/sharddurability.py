"""The sharded key/value service with disks, for the graded tests of the suite `sharddurability`."""

from common.protocol import Config
from labs.cluster import Clerk, Cluster
from labs.services.durability import check_synced, restart_without_clerks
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

    async def check_each_alone(self, config: Config) -> None:
        """Also check that a random group syncs what it answers."""
        await super().check_each_alone(config)
        gid = self.cluster.random.choice([*config.groups])
        ck = await self.clerk("ck-synced")
        await check_synced(self, ck, f"{KEYS[config.shards.index(gid)]} alone", self.groups[gid])
        await self.cluster.kill(ck.name)

    async def check_only_disks_are_needed(self) -> None:
        """End a test: kill all processes, restart the masters and the servers, and read all keys with a new clerk."""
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
