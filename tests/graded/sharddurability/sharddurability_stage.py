"""The sharded service with disks as the stage of a sweep."""

from durability_stage import SLOWER_THAN_A_MESSAGE
from sharddurability_helpers import DurableShards
from shardkv_helpers import A, B
from shardkv_stage import POLL, Groups

from labs.testing import Cluster, Episode, Routine


class DurableGroups(Groups):
    """Three masters and two groups of three servers, all with disks. The slow server is in the group `replicated`."""

    def __init__(self, cluster: Cluster, replicated: int) -> None:
        super().__init__(cluster, replicated)
        self.service = DurableShards(cluster, 2)

    def weight(self, episode: Episode, is_routine: bool) -> float:
        """Prefer the steps between the groups. The sweeps of lab 2 with disks stop those inside a group."""
        return super().weight(episode, is_routine) * (0.5 if episode.step.caller == episode.step.callee else 1.0)

    @property
    def crashes(self) -> list[Routine]:
        """What can happen while a step of a move is stopped."""
        return [
            self.the_group_of_the_sender_crashes,
            self.the_group_of_the_receiver_crashes,
            self.all_servers_crash_twice,
            self.all_servers_crash_twice_and_the_shard_moves_back,
        ]

    async def move(self) -> None:
        for name in self.service.servers():
            self.cluster.disturb_disk(name, SLOWER_THAN_A_MESSAGE)
        await super().move()

    # --- meanwhile ---------------------------------------------------------------------------------------------------

    async def the_group_of_the_sender_crashes(self) -> None:
        await self._crash_group_of(self.ends_with_disks()[0])
        await self.release()
        await self.others_write_and_read()

    async def the_group_of_the_receiver_crashes(self) -> None:
        await self._crash_group_of(self.ends_with_disks()[1])
        await self.others_write_and_read()

    async def all_servers_crash_twice(self) -> None:
        await self._crash_all_twice()
        self.service.part()
        await self.others_write_and_read()

    async def all_servers_crash_twice_and_the_shard_moves_back(self) -> None:
        await self._write(self.key)
        await self._crash_all_twice()
        await self._move()
        await self.cluster.sleep(POLL)
        await self._read_at_slow_server()

    async def _crash_group_of(self, name: str) -> None:
        await self.crash(*(self.group(name) or self.service.masters))

    async def _crash_all_twice(self) -> None:
        """Cut the groups off from each other, so that a snapshot has the unfinished move. The masters crash once."""
        self.service.part_groups(A, B)
        await self.crash(*self.cluster.disks)
        await self.cluster.sleep(POLL)
        await self.crash(*self.service.servers())

    # --- afterwards --------------------------------------------------------------------------------------------------

    async def check(self) -> None:
        """End all faults, and read all keys."""
        for name in self.cluster.disks:
            self.cluster.disturb_disk(name)
        await super().check()
