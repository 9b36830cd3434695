"""The key/value service with disks as the stage of a sweep."""

from types import MappingProxyType
from typing import Final, Self

from durability_helpers import A_MOMENT, RECOVERY, DurableService
from replica_stage import CLERK, MOMENT, SOON
from test_kvpaxos_sweeps import Store

from labs.testing import Cluster, DiskFaults, Episode, fixture

SLOWER_THAN_A_MESSAGE: Final = DiskFaults(delay=0.005)
"""With this disk, a message that does not wait for its sync is stopped before the sync ends."""
SLOWER_THAN_AN_AGREEMENT: Final = DiskFaults(delay=0.07)


class DurableStore(Store):
    """Three servers with disks."""

    episode_rules = MappingProxyType(
        {
            "the_sender_crashes": "D1 D10",
            "the_receiver_crashes": "D1 D3 D10",
            "all_servers_crash": "D1 D2 D3",
            "the_peers_crash_and_go_on_alone": "D1 D14",
            "a_rival_answers_and_its_voter_crashes_twice": "D1 D16",
            "a_rival_with_a_slow_disk_answers_and_crashes": "D1",
            "a_rival_answers_and_its_voter_loses_its_disk": "D6 D7 D15",
        }
    )

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, last: int = 0) -> Self:
        """Start the servers and their clerks. The server with the number `last` has answered last."""
        stage = cls(cluster, (await DurableService.start_with_disks(cluster, 3)).servers)
        await stage.start_clerks(last)
        for name in stage.names:
            cluster.disturb_disk(name, SLOWER_THAN_A_MESSAGE)
        return stage

    def weight(self, episode: Episode, is_routine: bool) -> float:
        is_confirmation = episode.trap == "held" and episode.step.is_reply  # its sender must have synced by now
        factor = 6.0 if is_confirmation and episode.step.caller != CLERK else 1.0
        return factor * super().weight(episode, is_routine)

    async def until_recovered(self) -> None:
        """Give the first server the time to recover, and to answer a read."""
        await self.cluster.sleep(A_MOMENT)
        await self.read(self.at[self.names[0]], SOON)

    # --- meanwhile ---------------------------------------------------------------------------------------------------

    async def a_rival_with_a_slow_disk_answers_and_crashes(self) -> None:
        """Let a rival with a slow disk make a change, and crash. Its voter is cut off, so only its own disk counts.

        Catches: a proposer that counts its own promise or vote before it is synced.
        """
        slow, rival, witness = self._cast
        self.cluster.partition([slow], [rival, witness])
        self.cluster.disturb_disk(rival, SLOWER_THAN_AN_AGREEMENT)
        await self.write(self.at[rival], 2 * SOON)
        self.cluster.partition([slow, rival], [witness])
        self.cluster.disturb_disk(rival)
        await self.crash(rival)
        await self.release()
        await self.read(self.at[slow], SOON)

    async def a_rival_answers_and_its_voter_loses_its_disk(self) -> None:
        """Let the two other servers make a change. Cut its proposer off, and restart the voter with an empty disk.

        Catches: a server that votes again after it has lost its disk, or that recovers from a single other server.
        """
        slow, _, witness = self._cast
        await self._change_unannounced()
        await self.cluster.kill(witness)
        self.cluster.lose_disk(witness)
        await self.cluster.restart(witness)
        await self.release()
        await self.read(self.at[slow], RECOVERY / 2)  # the voter must not recover from the slow server alone
        await self.read(self.at[witness], MOMENT)

    # --- afterwards --------------------------------------------------------------------------------------------------

    async def check(self) -> None:
        """End all faults, and read at each server. Then crash all servers twice, and read again."""
        for name in self.names:
            self.cluster.disturb_disk(name)
        await super().check()
        await self.crash_twice(*self.names)
        await super().check()
