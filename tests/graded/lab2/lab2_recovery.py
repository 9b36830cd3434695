"""The final check of each service of lab 2, after a storm, an attack or a generated scenario.

All faults must have ended. A *voter* is a replica that has never died. If the voters are a majority, they must answer.
Otherwise, and at a restarted replica, only wrong answers count (rule B6).
"""

import asyncio
from collections.abc import Collection, Sequence
from typing import Any

from kvpaxos_helpers import Service
from paxos_helpers import Peers
from paxosrsm_helpers import Replicas

from common.protocol import Forgotten
from labs.testing import A_WHILE, ANSWER_WITHIN, Cluster, NotInTime


def majority_of_voters(cluster: Cluster, group: Sequence[str]) -> list[str]:
    """Return the replicas that have never died, or none if they are no majority."""
    cluster.check()  # a crash is no excuse
    voters = [name for name in group if cluster.running(name) and name not in cluster.restarted]
    return voters if 2 * len(voters) > len(group) else []


async def check_peers(peers: Peers) -> None:
    """Check that each open instance gets decided. If no peer has died, all must then forget the instances."""
    cluster = peers.cluster
    voters = majority_of_voters(cluster, peers.names)
    instances = [seq for seq in peers.proposed if seq > max(peers.done.values())]
    for seq in instances:
        proposers = [name for name in voters if name in peers.proposers[seq]]
        if proposers and cluster.has_rule("A5"):
            await peers.until_decided(seq, proposers, hint="a proposer must try until its instance is decided")
        if voters == peers.names and cluster.has_rule("A9"):
            await peers.until_decided(seq, hint="each peer must learn the decision without proposing")
    for seq in instances:
        await peers.propose_everywhere(seq)
    if not voters:
        await cluster.sleep(A_WHILE / 2)
    for seq in peers.proposed:
        if voters and seq in instances:
            await peers.until_decided(seq, voters)
        await peers.knowing(seq)
    if voters == peers.names and cluster.has_rule("A6") and cluster.has_rule("A12"):
        await _check_forgetting(peers)


async def _check_forgetting(peers: Peers) -> None:
    last = max(0, *peers.proposed, *peers.done.values())
    await peers.forget(last)
    for number, name in enumerate(peers.names):
        await peers.expect_status(name, last, Forgotten(), "Min() is higher there")
        await peers.expect_max(number, max(peers.proposed), "that is the highest instance, and it is decided there")


async def check_replicas(replicas: Replicas, pending: Collection[tuple[str, asyncio.Task[Any]]]) -> None:
    """Check that the voters answer and catch up. `pending` has each task that submits, after its replica's name."""
    cluster = replicas.cluster
    voters = majority_of_voters(cluster, replicas.names)
    for name, task in pending:
        if name in voters and not await cluster.finishes(task, 3 * replicas.answer_within * cluster.patience):
            with replicas.about_submit(task):
                raise NotInTime(f"{name} did not answer Submit, although it never died and all failures had ended")
    if voters:
        if cluster.has_rule("B4"):
            await replicas.until_same(voters)
        await replicas.flush(voters)
    else:
        await cluster.sleep(A_WHILE / 2)
    cluster.cancel(*(task for _, task in pending))  # one of them may have seen a wrong index
    for name in filter(cluster.running, replicas.names):
        await replicas.applied(name)


async def check_servers(service: Service, pending: Collection[asyncio.Task[Any]], keys: Sequence[str]) -> None:
    """Check that the `pending` operations are answered. Read at each server, for the check of the history."""
    cluster = service.cluster
    voters = majority_of_voters(cluster, service.servers)
    if voters:
        within = None if cluster.unhurried else 3 * ANSWER_WITHIN
        await service.finish_after_faults(pending, within)

    async def read_at(name: str) -> None:
        ck = await service.clerk(f"ck-at-{name}", service.servers.index(name))
        for key in keys:
            get = cluster.spawn(ck.get(key))
            if name in voters:
                await service.finish(get, f'Get("{key}") by {ck.name}')
            elif not await cluster.finishes(get, A_WHILE / 2):
                cluster.cancel(get)
                return

    for name in filter(cluster.running, service.servers):
        await read_at(name)
    cluster.cancel(*pending)
