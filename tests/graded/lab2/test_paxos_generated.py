"""Generated scenarios for Paxos. `lab test --for` plays them, and they give no points."""

from collections.abc import Iterator
from typing import Literal

from lab2_recovery import check_peers
from paxos_helpers import Peers
from replica_player import ReplicaPlayer

from labs.testing import Cluster, ProgramStep, Swarm, graded, shown, step

SUITE = "paxos"


class PeersPlayer(ReplicaPlayer):
    """Peers that compete in a few instances. `Peers` compares each reply with all earlier ones."""

    has_clerks = False
    duel_probability = 0.6
    final_check = "let the peers decide and forget all instances"
    peers: Peers

    def draw_rival(self, swarm: Swarm, role: str) -> Iterator[ProgramStep]:
        yield "propose", role, 1, "text", 0.01

    def draw_request(self, swarm: Swarm, role: str) -> Iterator[ProgramStep]:
        seq = swarm.pick(0, 0, 0, 0, 1, 1, 2, 7)
        # Without rule A13, Done may wait for another peer as long as a fault lasts. Then only the final check calls it.
        if swarm.pick("start", "start", "start", "done") == "done" and self.cluster.has_rule("A13"):
            yield "done", swarm.pick("all", role), seq
            seq += swarm.pick(0, 1, 1, 3)
        yield "propose", role, seq, swarm.pick(*["text"] * 5, "empty"), swarm.pick(0.1, 0.1, 0.02, 0)
        if swarm.chance(0.3):
            yield "look", swarm.pick(0, 1, 40)

    @step
    async def start(self, count: Literal[3, 5]) -> None:
        """Start the peers."""
        self.say(f"Start {count} peers.")
        self.peers = await Peers.start(self.cluster, count)
        self.servers = self.peers.names

    @step
    async def propose(self, role: str, seq: int, kind: Literal["text", "empty"], seconds: float) -> None:
        """Call Start at a peer, wait for some seconds, and ask each peer for the result."""
        for number in (await self._awake(role))[:1]:
            value = "" if kind == "empty" else f"({len(self.cluster.played)})"
            self.say(f"Start({seq}, {shown(value)}) at {self.servers[number]}.")
            await self.peers.propose(number, seq, value)
            await self.cluster.sleep(seconds)
            await self.peers.knowing(seq, list(filter(self.is_awake, self.servers)))

    @step
    async def done(self, role: str, seq: int) -> None:
        """Call Done at these peers."""
        if numbers := await self._awake(role):
            self.say(f"Done({seq}) at {', '.join(self.servers[number] for number in numbers)}.")
        for number in numbers:
            await self.peers.finish(number, seq)

    @step
    async def look(self, seq: int) -> None:
        """Call Status, Min and Max at each peer."""
        self.say(f"Status({seq}), Min() and Max() at each peer.")
        for number in await self._awake("all"):
            await self.peers.status(self.servers[number], seq)
            await self.peers.min(number)
            if self.cluster.has_rule("A11"):
                await self.peers.max(number)

    async def _awake(self, role: str) -> list[int]:
        self.peers.killed.update(self.killed)
        return [self.servers.index(name) for name in await self.names_of(role) if self.is_awake(name)]

    async def check(self) -> None:
        self.peers.killed.update(self.killed)
        await check_peers(self.peers)


@graded(part="A+", points=0, within=600.0, rules="A2 A3 A5 A6 A10 A12", player=PeersPlayer)
async def test_generated(cluster: Cluster) -> None:
    """Generated scenarios for Paxos peers.

    Faults of links last while peers propose, forget, die and restart. Looks for: mistakes that need several events in a
    certain order.
    """
    await PeersPlayer(cluster).play()
