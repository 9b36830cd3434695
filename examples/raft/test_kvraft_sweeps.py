"""Sweeps of step E: each kind of message that your service sends is stopped in turn.

A sweep first watches one operation without faults. Then it plays episodes, each with new servers: it holds, loses or
repeats one message, or stalls a server from that message on. Other things happen meanwhile, and then the messages go
on. At the end it reads at each server. All answers must be linearizable.
"""

from collections.abc import Sequence
from types import MappingProxyType
from typing import Final, Self

from kvpaxos_helpers import Service
from raft_helpers import leader_among
from raft_stage import FORGETFUL

from labs.testing import Clerk, Cluster, Episode, Routine, StoreStage, fixture, graded

SUITE = "kvraft"
ELECTION: Final = 2.0
"""Seconds to wait for an answer from a majority that may first have to elect a leader."""
SOON: Final = 0.3
"""Seconds to wait for an answer from a majority that has a leader."""
MOMENT: Final = 0.03
"""Seconds that a request gets to reach a server that probably cannot answer it."""


class Store(StoreStage):
    """Three servers with disks, a clerk at each, and ck-1, whose steps are swept. `leader` is the first leader."""

    episode_rules = MappingProxyType(
        {
            "the_leader_is_replaced": "E1 E2 E3",
            "all_servers_crash": "C1 E3",
            "the_leader_misses_a_snapshot": "D2 E2 E4",
        }
    )

    def __init__(self, cluster: Cluster, at: dict[str, Clerk], leader: str) -> None:
        super().__init__(cluster)
        self.at, self.leader, self.ck = at, leader, Clerk(cluster, "ck-1")
        self.followers = [name for name in at if name != leader]

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, asks_leader: bool) -> Self:
        """Start the service. ck-1 writes once, and reaches only the leader, or only a follower."""
        service = await Service.start(cluster, 3, disks=True)
        at = dict(zip(service.servers, await service.clerk_each(), strict=True))
        await service.clerk("ck-1")
        stage = cls(cluster, at, await leader_among(cluster, service.servers))
        stage.confine("ck-1", stage.leader if asks_leader else stage.followers[0])
        await stage.write(stage.ck, "k")
        await stage.finish_all()
        return stage

    def role(self, name: str) -> str:
        return {"ck-1": "ck-1", self.leader: "the leader", **dict.fromkeys(self.followers, "a follower")}.get(name, "")

    def group(self, name: str) -> Sequence[str]:
        return [*self.at] if name in self.at else ()

    def weight(self, episode: Episode, is_routine: bool) -> float:
        """Entries travel in the same kind of message as heartbeats, so routine steps count fully."""
        return 0.1 if episode.trap == "held" and episode.step.caller == "ck-1" else 1.0

    @property
    def meanwhiles(self) -> list[Routine]:
        """All that can happen while a step is stopped."""
        return [self.the_leader_is_replaced, self.all_servers_crash, self.the_leader_misses_a_snapshot]

    async def the_leader_is_replaced(self) -> None:
        """Cut the leader off, and write on both sides. Then ck-1 turns to another server.

        Catches: a waiting request that is reported as done although another one has its index; a retry that is executed
        again.
        """
        await self._replace_leader()
        await self._clerk_goes_on()

    async def all_servers_crash(self) -> None:
        """Crash all servers, and let the followers go on without the old leader.

        Catches: an answer before the entry is committed and synced; a retry that is executed again after a restart.
        """
        await self.write(self.at[self.leader], "k", MOMENT)
        for name in self.at:
            self.cluster.disturb_disk(name, FORGETFUL)
        await self.cluster.gather(*map(self.cluster.kill, self.at))
        self.cluster.partition([self.leader], self.followers)
        await self.cluster.gather(*map(self.cluster.restart, self.at))
        await self.release()
        await self.read(self.at[self.followers[1]], "k", ELECTION)
        await self._clerk_goes_on()

    async def the_leader_misses_a_snapshot(self) -> None:
        """Cut the leader off, and write so much that the others take a snapshot.

        Catches: a waiting request that is reported as done, or is never answered, after a snapshot has replaced its
        entry.
        """
        await self._replace_leader()
        end = self.cluster.now() + ELECTION
        for _ in range(50):  # rule E4 asks for a snapshot after 100 entries
            if self.cluster.now() < end:
                await self.cluster.gather(*(self.write(self.at[name], name, SOON, put=True) for name in self.followers))

    async def _replace_leader(self) -> None:
        self.cluster.partition([self.leader], self.followers)
        await self.write(self.at[self.leader], "k")
        await self.write(self.at[self.followers[1]], "k", ELECTION)
        await self.read(self.at[self.followers[1]], "k", MOMENT)

    async def _clerk_goes_on(self) -> None:
        self.confine("ck-1", self.followers[1])
        if await self.is_answered("ck-1", SOON):
            await self.write(self.ck, "k", SOON)

    async def check(self) -> None:
        """End all faults, wait for all operations, and read at each server."""
        await self.heal()
        await self.finish_all()
        self.repeat()
        for ck in self.at.values():
            await self.read(ck, "k")
            await self.finish_all()


@graded(part="E", points=1, within=90.0, rules="E2 E3 E4", episodes=4)
async def test_sweep_of_an_append(cluster: Cluster) -> None:
    """Each step of an Append at the leader may be stopped while the leader changes or all servers crash.

    Catches: an answer before the entry is committed and synced; a waiting request that is reported as done after a
    change of the leader, or after a snapshot; a retry that is executed again.
    """
    stage = await Store.start(cluster, asks_leader=True)
    await stage.sweep(stage.write(stage.ck, "k"), *stage.meanwhiles)
    await stage.check()


@graded(part="E", points=0.5, within=90.0, rules="E1 E3", episodes=2)
async def test_sweep_of_a_put_at_a_follower(cluster: Cluster) -> None:
    """Each step of a Put at a follower may be stopped while the leader changes or all servers crash.

    Catches: a follower that reports success without the leader's answer; a late Put that replaces a newer value.
    """
    stage = await Store.start(cluster, asks_leader=False)
    await stage.sweep(stage.write(stage.ck, "k", put=True), *stage.meanwhiles)
    await stage.check()


@graded(part="E", points=0.5, within=90.0, rules="E1 E2", episodes=2)
async def test_sweep_of_a_get(cluster: Cluster) -> None:
    """Each step of a Get at the leader may be stopped while the leader changes or all servers crash.

    Catches: a Get that gets the result of another operation, or none when it is repeated; a Get that is answered from
    a state that is older than the Get.
    """
    stage = await Store.start(cluster, asks_leader=True)
    await stage.sweep(stage.read(stage.ck, "k"), *stage.meanwhiles)
    await stage.check()
