"""Sweeps of the key/value service: each kind of message that your solution sends is stopped in turn.

A sweep first watches one operation without faults. Then it plays episodes, each with new servers: it holds, loses or
repeats one message, or stalls a server from that message on. Other things happen meanwhile, and then the messages go
on. At the end it reads at each server. All answers must be linearizable.
"""

from collections.abc import Sequence
from types import MappingProxyType
from typing import Self

from kvpaxos_helpers import Service
from replica_stage import CLERK, MOMENT, SOON, Operation, Replicas

from labs.testing import Clerk, Cluster, fixture, graded

SUITE = "kvpaxos"


class Store(Replicas):
    """Three servers. A change is an Append to the key "k"."""

    episode_rules = MappingProxyType(
        {
            "others_write_and_read": "B1 B2 B7",
            "the_clerk_reads_elsewhere": "B7 B8",
            "the_clerk_writes_elsewhere_and_returns": "B8",
            "the_clerk_restarts": "B8",
            "the_slow_server_restarts": "B6",
            "many_requests_pile_up": "B1 B2 B8",
            "a_rival_answers_and_is_cut_off": "A2 B1 B10",
            "a_rival_answers_with_the_slow_servers_vote": "A2 A3 A8",
            "a_rival_answers_and_its_voter_restarts": "B6",
            "ten_seconds_pass": "B8 B9 B11",
            "the_caller_is_cut_off_for_ten_seconds": "B8 B9 B11",
        }
    )
    episode_symptoms = MappingProxyType(
        {
            **dict.fromkeys(episode_rules, "wrong"),
            "the_clerk_restarts": "lost",
            "a_rival_answers_and_its_voter_restarts": "lost",
            "ten_seconds_pass": "",
            "the_caller_is_cut_off_for_ten_seconds": "",
            "the_slow_server_restarts": "",
        }
    )

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, last: int = 0) -> Self:
        """Start the servers and their clerks. The server with the number `last` has answered last."""
        stage = cls(cluster, (await Service.start(cluster, 3)).servers)
        await stage.start_clerks(last)
        return stage

    async def start_clerk(self, name: str, servers: Sequence[str]) -> None:
        await self.cluster.clerk(name, servers=servers)

    def change(self, clerk: str) -> Operation:
        return Clerk(self.cluster, clerk).append("k", f"{clerk}:{len(self.cluster.history)} ")

    def look(self, clerk: str) -> Operation:
        return Clerk(self.cluster, clerk).get("k")


class StoreWithNewKey(Store):
    """Like `Store`, but the slow server is also asked for a key that it has never had."""

    async def others_write_and_read(self) -> None:
        """Write at another server, also to a new key. Then read both keys at the slow one.

        Catches: a server that answers from an old state, or that skips or repeats an operation when another one takes
        its instance.
        """
        await super().others_write_and_read()
        slow, rival, _ = self._cast
        writer = Clerk(self.cluster, self.at[rival])
        if self.is_free(writer.name) and await self.attempt(writer.name, writer.put("new", "1"), "a Put", SOON):
            reader = await self.cluster.clerk("reader", servers=[slow])
            await self.cluster.finishes(self.cluster.spawn(reader.get("new")), MOMENT)


@graded(part="B+", points=1, within=60.0, rules="B8 B1", episodes=30)
async def test_sweep_of_an_append(cluster: Cluster) -> None:
    """Each step of an Append may be stopped while the other servers go on.

    ck-1 appends at kv-0. Looks for: a server that answers with the result of another operation; an old request that is
    executed after a newer one of its clerk; votes that count although they are out of date.
    """
    stage = await Store.start(cluster)
    await stage.sweep(stage.write(CLERK), *stage.meanwhiles)
    await stage.check()


@graded(part="B+", points=1, within=60.0, rules="B6 B7", episodes=30)
async def test_sweep_of_a_get(cluster: Cluster) -> None:
    """Each step of a Get may be stopped while the other servers go on.

    ck-1 reads at kv-0. Meanwhile, a server may also restart. Looks for: a Get that is answered from a state that is
    older than the Get; a server that votes although it has lost its memory, or that the others go on waiting for.
    """
    stage = await StoreWithNewKey.start(cluster)
    await stage.sweep(stage.read(CLERK), *stage.meanwhiles, *stage.restarts)
    await stage.check()


@graded(part="B+", points=1, within=60.0, rules="B8 B2", episodes=30)
async def test_sweep_of_catching_up(cluster: Cluster) -> None:
    """Each step of a Put at a server that is behind may be stopped while the other servers go on.

    kv-0 was cut off while kv-1 answered two Appends. It is connected again, and ck-1 puts a value there. Looks for: a
    server that skips or repeats an operation while it catches up, or while it passes a request on to another server.
    """
    stage = await Store.start(cluster, last=1)
    cluster.partition(stage.names[:1], stage.names[1:])
    for _ in range(2):
        await stage.write(stage.at["kv-1"])
        await stage.finish_all()

    async def put() -> None:
        cluster.partition(stage.names)
        await stage.attempt(CLERK, Clerk(cluster, CLERK).put("k", "put "), 'Put("k", "put ")')

    await stage.sweep(put(), *stage.meanwhiles)
    await stage.check()


@graded(part="B+", points=0.5, within=120.0, rules="B8 B9 B11", episodes=3, long=True, unhurried=True)
async def test_sweep_with_a_long_wait(cluster: Cluster) -> None:
    """Each step of an Append may be stopped for ten seconds.

    ck-1 appends at kv-0. Looks for: a clerk or server that gives up after some tries, or that begins again with a new
    request number; a table of executed requests whose entries expire.
    """
    stage = await Store.start(cluster)
    await stage.sweep(stage.write(CLERK), *stage.long_meanwhiles)
    await stage.check()
