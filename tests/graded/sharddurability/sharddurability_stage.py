"""The sharded service with disks as the stage of a sweep."""

from types import MappingProxyType

from durability_stage import SLOWER_THAN_A_MESSAGE
from sharddurability_helpers import DurableShards
from shardkv_helpers import A, B
from shardkv_stage import POLL, Groups

from labs.testing import Cluster, Episode, Routine


class DurableGroups(Groups):
    """Three masters and two groups of three servers, all with disks. The slow server is in the group `replicated`."""

    episode_rules = MappingProxyType(
        {
            "the_group_of_the_sender_crashes": "D2 D3 D6",
            "the_group_of_the_receiver_crashes": "D2 D4 D6",
            "all_servers_crash_twice": "D3 D4 D8",
            "all_servers_crash_twice_and_the_shard_moves_back": "D2 D8",
        }
    )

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
        """Crash the group that has sent the stopped message. Then others write and read.

        Catches: a message that is sent before the sync that it relies on; a move that does not continue after a
        restart.
        """
        await self._crash_group_of(self.ends_with_disks()[0])
        await self.release()
        await self.others_write_and_read()

    async def the_group_of_the_receiver_crashes(self) -> None:
        """Crash the group for which the stopped message is meant. Then others write and read.

        Catches: a restarted group that has forgotten a shard, a part of one, or an executed request.
        """
        await self._crash_group_of(self.ends_with_disks()[1])
        await self.others_write_and_read()

    async def all_servers_crash_twice(self) -> None:
        """Crash both groups twice while they are apart. Then connect them, and let others write and read.

        Catches: a snapshot without an unfinished move, or without the executed requests of a shard that is moving.
        """
        await self._crash_all_twice()
        self.service.part()
        await self.others_write_and_read()

    async def all_servers_crash_twice_and_the_shard_moves_back(self) -> None:
        """Write at the new group, crash both groups twice while they are apart, and move the shard back.

        Catches: a group that forgets that it has sent a shard, and serves its old copy again; a snapshot without an
        unfinished move.
        """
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
