"""The key/value service on Paxos for the graded tests of the suite `kvpaxos`: servers kv-0, kv-1 … and their clerks.

A clerk may know one server, some, or all. Partitions separate servers from each other, but never a clerk from a server.
"""

from collections.abc import Sequence
from typing import Final, Self

from lab2_parameters import allow_for_long_pauses
from majority_scenarios import Scenarios, store_scenarios

from labs.testing import Asking, Clerk, Cluster, Faults, about, check_appends, expect_equal, fixture

MEGABYTE: Final = 1_000_000


class Service(Asking):
    """The servers of one test and its clerks. Operations must be answered while a majority is reachable."""

    def __init__(self, cluster: Cluster, count: int) -> None:
        super().__init__(cluster)
        allow_for_long_pauses(cluster)
        self.servers = [f"kv-{number}" for number in range(count)]
        self._at: list[Clerk] = []

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, count: int, disks: bool = False, prefix: str = "kv") -> Self:
        """Start `count` servers, each with a disk if `disks` is true. A second service needs another `prefix`."""
        service = cls(cluster, count)
        service.servers = [f"{prefix}-{number}" for number in range(count)]
        for name in service.servers:
            await cluster.start("kvpaxos", name, disk=disks, servers=service.servers)
        return service

    async def clerk(self, name: str, *numbers: int) -> Clerk:
        """Start a clerk that knows the servers with these numbers, or by default all of them in random order."""
        known = [self.servers[number] for number in numbers]
        return await self.cluster.clerk(
            name, servers=known or self.cluster.random.sample(self.servers, len(self.servers))
        )

    async def clerk_each(self) -> list[Clerk]:
        """Return one clerk for each server, which knows only that server. They are started when first needed."""
        if not self._at:
            self._at = [await self.clerk(f"ck-at-{number}", number) for number in range(len(self.servers))]
        return self._at

    async def read_at_each_server(self, *keys: str) -> None:
        """Read these keys at each server. The check of the history judges the answers."""
        for ck in await self.clerk_each():
            for key in keys:
                await self.get(ck, key)

    async def dismiss(self, *clerks: Clerk) -> None:
        """End clerks that are no longer needed."""
        await self.cluster.gather(*(self.cluster.dismiss(ck.name) for ck in clerks))

    # --- faults ------------------------------------------------------------------------------------------------------

    def tap(self, faults: Faults) -> None:
        """From now on, apply these faults to all messages that the servers get. They replace any earlier faults."""
        for name in self.servers:
            self.cluster.tap(name, faults)

    def part(self, *groups: str) -> None:
        """Split the servers into groups that cannot reach each other. "02" stands for kv-0 and kv-2."""
        self.cluster.partition(*([self.servers[int(number)] for number in group] for group in groups))

    def corner(self, ck: Clerk, *numbers: int) -> None:
        """From now on, let the clerk reach only the servers with these numbers."""
        for number, name in enumerate(self.servers):
            if number in numbers:
                self.cluster.join(ck.name, name)
            else:
                self.cluster.cut(ck.name, name)

    async def scenarios(self) -> Scenarios:
        """Start a clerk for each server, and return the scenarios. A change is an Append."""
        return store_scenarios(self, self.servers, await self.clerk_each(), "any")

    async def check_any_majority(self) -> None:
        """Play all scenarios. No server may have died."""
        await (await self.scenarios()).play_all()

    async def repartition(self, seconds: float) -> None:
        """Split the servers at random again and again. At the end, all of them can reach each other."""
        random = self.cluster.random
        end = self.cluster.now() + seconds
        while self.cluster.now() < end:
            groups: list[list[str]] = [[], [], []]
            for name in self.servers:
                random.choice(groups).append(name)
            self.cluster.partition(*groups)
            await self.cluster.sleep(random.uniform(0.0, 0.2))
        self.cluster.partition(self.servers)


def expect_value(ck: Clerk, key: str, came: str, expected: str, hint: str = "") -> None:
    """Check `came`, the answer to the clerk's latest Get of this key."""
    with about(asked=ck.name, key=key):
        expect_equal(f'Get("{key}") by {ck.name}', came, expected, hint)


def expect_tokens(ck: Clerk, key: str, came: str, counts: Sequence[int]) -> None:
    """Like `expect_value`, for a value in which client i has appended `counts[i]` tokens. See `check_appends`."""
    with about(asked=ck.name, key=key):
        check_appends(f'Get("{key}") by {ck.name}', came, counts)


def slack(cluster: Cluster) -> int:
    """Return how many bytes a server may keep in addition to those that it needs.

    The simulation measures only objects that are in use. So in the simulation, the only extra values may be a few that
    are still in messages. A real process may keep freed memory for later use, above all if it is not written in Python.
    """
    return 3 * MEGABYTE if cluster.world == "sim" else 30 * MEGABYTE
