"""The shard masters as the stage of a sweep."""

from collections.abc import Sequence
from itertools import count
from types import MappingProxyType
from typing import Self

from replica_stage import CLERK, SOON, Operation, Replicas
from shardmaster_helpers import Change, Clerk, Masters, check_order, said

from common.protocol import Join, Query
from labs.testing import A_WHILE, Cluster, fixture


class Configurations(Replicas):
    """Three masters. A change is the Join of a new group, except for one that undoes the swept request."""

    episode_rules = MappingProxyType(
        {
            "others_write_and_read": "A5 A6",
            "the_clerk_reads_elsewhere": "A5 A9",
            "the_clerk_writes_elsewhere_and_returns": "A5 A9",
            "the_clerk_restarts": "A9",
            "the_slow_server_restarts": "A10 A11",
            "many_requests_pile_up": "A5 A6 A9",
            "a_rival_answers_and_is_cut_off": "A5 A10",
            "a_rival_answers_with_the_slow_servers_vote": "A5 A10",
            "a_rival_answers_and_its_voter_restarts": "A11",
            "ten_seconds_pass": "A9 A12",
            "the_caller_is_cut_off_for_ten_seconds": "A9 A12",
        }
    )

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

    async def the_clerk_restarts(self) -> None:
        """Restart the clerk where it can reach the two other masters, because it may query them before it serves.

        They may be waiting for the stopped step. The clerk then does nothing, and starts when the step goes on.
        Catches: a restarted clerk whose new requests are mistaken for those from before its restart.
        """
        self.abandon(CLERK)
        await self.cluster.kill(CLERK)
        self.confine(CLERK, *self._cast[1:])
        await self.attempt(CLERK, self.cluster.restart(CLERK), "the start", 3 * A_WHILE * self.cluster.patience)
        await self.write(CLERK, SOON)
        await self.others_write_and_read()

    async def check(self) -> None:
        """Check that each request was executed once, between its start and its answer."""
        await super().check()
        asked = list(self.masters.asked)
        clerks = [Clerk(self.masters, self.at[name]) for name in self.voters]
        check_order(await self.masters.agreed_by(clerks, may_grow=True), asked)
