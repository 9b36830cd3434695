"""Generated scenarios for the replicated state machine. `lab test --for` plays them, and they give no points."""

import asyncio
from collections.abc import Iterator
from typing import Final, Literal

from lab2_recovery import check_replicas
from paxosrsm_helpers import Replicas
from replica_player import ReplicaPlayer

from labs.testing import CallFailed, Cluster, ProgramStep, Swarm, graded, shown, step

SUITE = "paxosrsm"
MANY: Final = 12


class ListPlayer(ReplicaPlayer):
    """Replicas of a list. `Replicas` compares each reply with all earlier ones."""

    has_clerks = False
    final_check = "compare the lists of all replicas"
    replicas: Replicas

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self._submits: list[tuple[str, asyncio.Task[None]]] = []

    def draw_request(self, swarm: Swarm, role: str) -> Iterator[ProgramStep]:
        yield "submit", role, swarm.pick(*["text"] * 4, "same", "empty", "many"), swarm.pick(0.3, 0.3, 0.02, 0)
        if swarm.chance(0.2):
            yield ("look",)

    @step
    async def start(self, count: Literal[3, 5]) -> None:
        """Start the replicas."""
        self.say(f"Start {count} replicas.")
        self.replicas = await Replicas.start(self.cluster, count)
        self.servers = self.replicas.names

    @step
    async def submit(self, role: str, kind: Literal["text", "same", "empty", "many"], within: float) -> None:
        """Submit operations to a replica, and wait up to `within` seconds for the answer to the last one."""
        name = next(filter(self.is_awake, await self.names_of(role)), "")
        if not name:
            return
        text = {"same": "same", "empty": ""}.get(kind, f"({len(self.cluster.played)})")
        operations = [f"{text}{number}" for number in range(MANY)] if kind == "many" else [text]
        self.say(f"{MANY} Submits at once at {name}." if kind == "many" else f"Submit({shown(text)}) at {name}.")
        for operation in operations:
            task = self.cluster.spawn(self._submit(name, operation))
            self._submits.append((name, task))
        await self.cluster.finishes(task, within)

    async def _submit(self, name: str, operation: str) -> None:
        try:
            await self.replicas.submit(self.servers.index(name), operation)
        except CallFailed:
            if name not in self.killed:
                raise

    @step
    async def look(self) -> None:
        """Compare the lists of all replicas."""
        self.say("GetApplied() at each replica.")
        self.replicas.killed.update(self.killed)
        for name in filter(self.is_awake, self.servers):
            await self.replicas.applied(name)

    async def check(self) -> None:
        self.replicas.killed.update(self.killed)
        await check_replicas(self.replicas, self._submits)


@graded(part="B+", points=0, within=600.0, rules="B1 B2 B3 B10", player=ListPlayer)
async def test_generated(cluster: Cluster) -> None:
    """Generated scenarios for the replicated state machine.

    Faults of links last while replicas get operations, die and restart. Looks for: mistakes that need several events in
    a certain order.
    """
    await ListPlayer(cluster).play()
