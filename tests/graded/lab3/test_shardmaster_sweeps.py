"""Sweeps of the shard master: each kind of message that your solution sends is stopped in turn.

A sweep first watches one request without faults. Then it plays episodes, each with new masters: it holds, loses or
repeats one message, or stalls a master from that message on. Other things happen meanwhile, and then the messages go
on. At the end, all masters must have the same configurations, and these must explain every answer.
"""

from collections.abc import Sequence
from itertools import count
from typing import Self

from replica_stage import CLERK, Operation, Replicas
from shardmaster_helpers import NEWEST, Change, Clerk, Masters, check_order, said

from common.protocol import Join, Leave, Move, Query
from labs.testing import Cluster, fixture, graded

SUITE = "shardmaster"


class Configurations(Replicas):
    """Three masters. A change is the Join of a new group, except for one that undoes the swept request."""

    def __init__(self, masters: Masters) -> None:
        super().__init__(masters.cluster, masters.names)
        self.masters = masters
        self.newest = Query(1000)
        """The request with which clerks read. A number that is too high means the newest configuration, as -1 does."""
        self._gids = count(1)
        self._undo: list[Change] = []

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, last: int = 0) -> Self:
        """Start the masters and their clerks, and let the groups 1 and 2 join. The master `last` has answered last."""
        stage = cls(await Masters.start(cluster))
        await stage.start_clerks(last)
        return stage

    async def start_clerk(self, name: str, servers: Sequence[str]) -> None:
        await self.masters.clerk(name, *map(self.names.index, servers))

    def change(self, clerk: str) -> Operation:
        gid = next(self._gids)
        change = self._undo.pop() if self._undo and clerk != CLERK else Join(gid, [f"kv-{gid}"])
        return Clerk(self.masters, clerk).ask(change)

    def look(self, clerk: str) -> Operation:
        return Clerk(self.masters, clerk).ask(self.newest)

    async def ask(self, request: Change | Query, *undo: Change) -> None:
        """Let `CLERK` send a request. The next change of another clerk is `undo`, so a second execution would show."""
        self._undo = [*undo]
        await self.attempt(CLERK, Clerk(self.masters, CLERK).ask(request), said(request))

    async def check(self) -> None:
        """Check that each request was executed once, between its start and its answer."""
        await super().check()
        asked = list(self.masters.asked)
        clerks = [Clerk(self.masters, self.at[name]) for name in self.voters]
        check_order(await self.masters.agreed_by(clerks, may_grow=True), asked)


@graded(part="A+", points=1, within=60.0, rules="A9", episodes=22)
async def test_sweep_of_a_move(cluster: Cluster) -> None:
    """Each step of a Move may be stopped while the other masters go on.

    ck-1 moves a shard, and another clerk may move it back. Catches: a Move that is executed again, or that is answered
    although another operation has taken its place in the log.
    """
    stage = await Configurations.start(cluster, last=1)
    owner = (await Clerk(stage.masters, stage.at["sm-1"]).query()).shards[0]
    await stage.sweep(stage.ask(Move(0, 1 if owner == 2 else 2), Move(0, owner)), *stage.meanwhiles)
    await stage.check()


@graded(part="A+", points=1, within=60.0, rules="A7 A9", episodes=22)
async def test_sweep_of_a_leave(cluster: Cluster) -> None:
    """Each step of a Leave that changes nothing may be stopped while the other masters go on.

    ck-1 lets group 99 leave, which does not exist. Another clerk may let it join. Catches: a request that is executed
    again because it had no effect the first time.
    """
    stage = await Configurations.start(cluster)
    await stage.sweep(stage.ask(Leave(99), Join(99, ["kv-99"])), *stage.meanwhiles)
    await stage.check()


@graded(part="A+", points=1, within=60.0, rules="A5 A11", episodes=20)
async def test_sweep_of_a_query(cluster: Cluster) -> None:
    """Each step of a Query may be stopped while the other masters go on.

    ck-1 asks sm-0 for the newest configuration. Meanwhile, a master may also restart. Catches: a Query that is answered
    from a state that is older than the Query; a master that votes although it has lost its memory.
    """
    stage = await Configurations.start(cluster)
    stage.newest = NEWEST
    await stage.sweep(stage.ask(NEWEST), *stage.meanwhiles, *stage.restarts)
    await stage.check()
