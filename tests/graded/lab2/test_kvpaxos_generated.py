"""Generated scenarios for the key/value service on Paxos. `lab test --for` plays them, and they give no points."""

from collections.abc import Iterator
from typing import Literal

from kvpaxos_helpers import Service
from lab2_recovery import check_servers
from replica_player import ReplicaPlayer

from labs.testing import Cluster, ProgramStep, StorePlayer, Swarm, graded, step

SUITE = "kvpaxos"


class ServersPlayer(ReplicaPlayer, StorePlayer):
    """The servers and four clerks. Each operation goes to one server, until a step lets its clerk retry elsewhere."""

    final_check = "read and write at each server"
    service: Service

    def draw_request(self, swarm: Swarm, role: str) -> Iterator[ProgramStep]:
        yield self.draw_operation(swarm, role if swarm.chance(0.8) else "all")

    def draw_fault(self, swarm: Swarm) -> Iterator[ProgramStep]:
        return self.draw_copied_requests(swarm, "clerk", "all") if swarm.chance(0.08) else super().draw_fault(swarm)

    @step
    async def start(self, count: Literal[3, 5]) -> None:
        """Start the servers and the clerks."""
        self.say(f"Start {count} servers.")
        self.service = await Service.start(self.cluster, count)
        self.servers = self.service.servers
        self.clerks = [f"ck-{number}" for number in range(1, 5)]
        for name in self.clerks:
            await self.service.clerk(name, *range(count))

    async def check(self) -> None:
        await check_servers(self.service, self.pending, self.keys)


@graded(part="B+", points=0, within=600.0, rules="B7 B8 B10 B11", player=ServersPlayer)
async def test_generated(cluster: Cluster) -> None:
    """Generated scenarios for the key/value servers.

    Faults of links last while clerks retry at other servers, and while servers die and restart. Looks for: mistakes
    that need several events in a certain order.
    """
    await ServersPlayer(cluster).play()
