"""The shard masters as the stage of a sweep."""

from collections.abc import Iterator, Sequence
from itertools import count, cycle
from types import MappingProxyType
from typing import Self

from replica_stage import CLERK, MOMENT, SOON, Operation, Replicas
from shardmaster_answers import check_answers
from shardmaster_helpers import NEWEST, Change, Clerk, Masters, said

from common.protocol import Join, Leave, Move, Query
from labs.testing import A_WHILE, Cluster, fixture


def joins_and_leaves() -> Iterator[Change]:
    """Yield Joins of new groups. From the eighth on, the oldest group leaves after each, so that all have shards."""
    for gid in count(1):
        yield Join(gid, [f"kv-{gid}"])
        if gid > 7:
            yield Leave(gid - 7)


class Configurations(Replicas):
    """Three masters. Their clerks make `joins_and_leaves`, or Moves. One change may undo the swept request."""

    episode_rules = MappingProxyType(
        {
            "others_write_and_read": "A5 A10",
            "the_clerk_reads_elsewhere": "A5 A9",
            "the_clerk_writes_elsewhere_and_returns": "A5 A9",
            "the_clerk_restarts": "A9",
            "the_slow_server_restarts": "A10 A11",
            "many_requests_pile_up": "A5 A9",
            "a_rival_answers_and_is_cut_off": "A5 A10",
            "a_rival_answers_with_the_slow_servers_vote": "A5 A10",
            "a_rival_answers_and_its_voter_restarts": "A11",
            "ten_seconds_pass": "A9 A12",
            "the_caller_is_cut_off_for_ten_seconds": "A9 A12",
        }
    )
    episode_symptoms = MappingProxyType(
        {
            **dict.fromkeys(episode_rules, "wrong"),
            "ten_seconds_pass": "",
            "the_caller_is_cut_off_for_ten_seconds": "",
            "the_slow_server_restarts": "",
        }
    )

    def __init__(self, masters: Masters) -> None:
        super().__init__(masters.cluster, masters.names)
        self.masters = masters
        self.newest = NEWEST
        """The request with which clerks read."""
        self._changes = joins_and_leaves()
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

    @fixture
    async def move_from_now_on(self) -> None:
        """Let sm-1 move shard 0 to group 1. Later changes move the other shards between groups 1 and 2."""
        ck = Clerk(self.masters, self.at["sm-1"])
        owners = (await ck.query()).shards
        self._changes = cycle(Move(shard, 1 if owners[shard] == 2 else 2) for shard in reversed(range(len(owners))))
        await ck.move(0, 1)
        await self.cluster.sleep(MOMENT)  # the others hear of the decision

    def change(self, clerk: str) -> Operation:
        ck = Clerk(self.masters, clerk)
        if self._undo and clerk != CLERK:
            return self._look_and_undo(ck, self._undo.pop())
        return ck.ask(next(self._changes))

    async def _look_and_undo(self, ck: Clerk, undo: Change) -> None:
        """Without the Query, a second execution of the swept request would look like a late first one."""
        await ck.ask(NEWEST)
        await ck.ask(undo)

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
        check_answers(self.masters.asked)
