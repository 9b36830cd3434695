"""Generated scenarios for the shard masters. `lab test --for` plays them, and they give no points."""

from collections.abc import Iterator
from itertools import pairwise
from typing import Final, Literal

from lab3_parameters import calls_time_out, plain_changes
from lab3_recovery import check_master_recovery
from replica_player import ReplicaPlayer
from shardmaster_helpers import Change, Clerk, Masters, changes_nothing, check_fewest_moves, explain, said

from common.protocol import Config, Join, Leave, Move, Query
from labs.testing import Cluster, ProgramStep, Swarm, about, graded, step

SUITE = "shardmaster"
FIRST_GROUPS: Final = (1, 2, 3)


def check_has_effect(before: Config, after: Config) -> None:
    """Check that a configuration was not made by a change that must have no effect."""
    change = explain(before, after)
    if change is None or changes_nothing(before, change):
        difference = "only in its number" if change is None else f"by {said(change)}, which must change nothing"
        with about(rules="A7"):
            raise AssertionError(f"configuration {after.num} differs from {before.num} {difference}")


class MastersPlayer(ReplicaPlayer):
    """The masters and four clerks. No change is sent twice, so each configuration shows which request has made it."""

    final_check = "compare the configurations of all masters"
    masters: Masters
    reader: Clerk

    def may_restart(self) -> bool:
        """A restarted master need not answer, so its callers must have timeouts."""
        return self.cluster.has_rule("A11") and calls_time_out(self.cluster.parameters)

    def draw(self, swarm: Swarm) -> Iterator[ProgramStep]:
        self._only_moves = swarm.chance(0.3)
        self._contested = swarm.pick(3, 4)  # most changes are about one group, so that they undo each other
        return super().draw(swarm)

    def draw_request(self, swarm: Swarm, role: str) -> Iterator[ProgramStep]:
        where = role if swarm.chance(0.8) else "all", swarm.pick(0.3, 0.3, 0.02, 0)
        if swarm.chance(0.35):
            yield "query", swarm.pick(-1, -1, -1, -1, 0, 4, 5, 6, 99), *where
        elif plain_changes(self.cluster.parameters):
            yield *self._draw_plain_change(swarm), *where
        else:
            kind, gid = swarm.pick("join", "join", "leave", "move", "move"), self._contested
            if swarm.chance(0.4):
                gid = swarm.pick(1, 2, 3, 4, 5, 6)
            yield ("move", swarm.pick(0, 0, 1, 99), gid, *where) if kind == "move" else (kind, gid, *where)

    def _draw_plain_change(self, swarm: Swarm) -> ProgramStep:
        """Draw a change that no other change of the program undoes, so that a second execution does no harm."""
        if self._only_moves:
            shard = swarm.random.randrange(min(6, self.cluster.parameters["shards"]))
            return "move", shard, FIRST_GROUPS[shard % len(FIRST_GROUPS)]
        return ("join", swarm.random.randrange(4, 1000)) if swarm.chance(0.7) else ("leave", swarm.pick(2, 3))

    @step
    async def start(self, count: Literal[3, 5]) -> None:
        """Start the masters and the clerks, and let the first groups join."""
        self.say(f"Start {count} masters. The groups 1, 2 and 3 join.")
        self.masters = await Masters.start(self.cluster, count)
        self.servers = self.masters.names
        self.clerks = [f"mck-{number}" for number in range(1, 5)]
        for name in self.clerks:
            await self.masters.clerk(name)
        self.reader = await self.masters.clerk("reader")
        for gid in FIRST_GROUPS:
            await self.reader.join(gid)

    @step
    async def join(self, gid: int, role: str, within: float) -> None:
        """Begin a Join. If the rules allow it, each Join of a group has another server."""
        suffix = "" if plain_changes(self.cluster.parameters) else f"-{len(self.cluster.played)}"
        await self._send(Join(gid, [f"kv-{gid}{suffix}"]), role, within)

    @step
    async def leave(self, gid: int, role: str, within: float) -> None:
        """Begin a Leave."""
        await self._send(Leave(gid), role, within)

    @step
    async def move(self, shard: int, gid: int, role: str, within: float) -> None:
        """Begin a Move."""
        await self._send(Move(shard, gid), role, within)

    @step
    async def query(self, num: int, role: str, within: float) -> None:
        """Begin a Query."""
        await self._send(Query(num), role, within)

    async def _send(self, request: Change | Query, role: str, within: float) -> None:
        await self.cluster.sleep(0)  # the previous request gets into `asked`
        if not isinstance(request, Query) and any(one.request == request for one in self.masters.asked):
            return
        if name := await self.free_clerk(1, role):
            await self.ask(name, Clerk(self.masters, name).ask(request), said(request), within)

    async def check(self) -> None:
        configs = await check_master_recovery(self.masters, self.pending, self.reader)
        for before, after in pairwise(configs):
            with about(answers=[after, before], is_computation=True):
                if before.groups != after.groups:
                    check_fewest_moves(before, after)
                elif self.cluster.has_rule("A7"):
                    check_has_effect(before, after)


@graded(part="A+", points=0, within=600.0, rules="A1 A2 A3 A5 A6 A10", player=MastersPlayer)
async def test_generated(cluster: Cluster) -> None:
    """Generated scenarios for the shard masters.

    Faults of links last while clerks change the configuration and retry at other masters, and while masters die and
    restart. Looks for: mistakes that need several events in a certain order.
    """
    await MastersPlayer(cluster).play()
