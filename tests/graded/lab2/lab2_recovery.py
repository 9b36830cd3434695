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
    """Check that the voters learn each instance that they are not done with. If no peer has died, all must forget."""
    cluster = peers.cluster
    voters = majority_of_voters(cluster, peers.names)
    instances = list(peers.proposed)
    for seq in instances:
        await _check_without_a_new_start(peers, seq, voters)
    for seq in instances:
        if peers.needing(seq, peers.names):
            await peers.propose_everywhere(seq)
    if not voters:
        await cluster.sleep(A_WHILE / 2)
    for seq in instances:
        if needing := peers.needing(seq, voters):
            await peers.until_decided(seq, needing)
        await peers.knowing(seq)
    if voters == peers.names and cluster.has_rule("A6") and cluster.has_rule("A12"):
        await _check_forgetting(peers)
    elif voters and cluster.has_rule("A9"):
        seq = max(0, *instances, *peers.done.values()) + 1
        await peers.propose(peers.names.index(voters[0]), seq, "last")
        await peers.until_decided(seq, voters, hint="its proposer is alive, so each peer must learn the decision")


async def _check_without_a_new_start(peers: Peers, seq: int, voters: Sequence[str]) -> None:
    """Check that proposers finish their work. A decision may stay unannounced if some peer has died."""
    cluster, needing = peers.cluster, peers.needing(seq, voters)
    proposers = [name for name in needing if name in peers.proposers[seq]]
    if proposers and cluster.has_rule("A5"):
        await peers.until_decided(seq, proposers, hint="a proposer must try until its instance is decided")
    if needing and voters == peers.names and cluster.has_rule("A9") and (proposers or await peers.knowing(seq)):
        await peers.until_decided(seq, needing, hint="each peer must learn the decision without proposing")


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
            # If only a dead replica knew the last decision, the others need not find it before their next operation.
            await replicas.until_same(voters, is_complete=voters == replicas.names)
        await replicas.flush(voters)
    else:
        await cluster.sleep(A_WHILE / 2)
    cluster.cancel(*(task for _, task in pending))  # one of them may have seen a wrong index
    for name in filter(cluster.running, replicas.names):
        await replicas.applied(name)


async def check_servers(service: Service, pending: Collection[asyncio.Task[Any]], keys: Sequence[str]) -> None:
    """Check that the `pending` operations are answered. Read at each server, and write at each voter.

    The check of the history judges the answers.
    """
    cluster = service.cluster
    voters = majority_of_voters(cluster, service.servers)
    if voters:
        within = None if cluster.unhurried else 3 * ANSWER_WITHIN
        await service.finish_after_faults(pending, within)

    async def use(name: str) -> None:
        ck = await service.clerk(f"ck-at-{name}", service.servers.index(name))
        for key in keys:
            get = cluster.spawn(ck.get(key))
            if name in voters:
                await service.finish(get, f'Get("{key}") by {ck.name}')
            elif not await cluster.finishes(get, A_WHILE / 2):
                cluster.cancel(get)
                return
        if name in voters:
            await service.append(ck, keys[0], f"(at {name})")
            await service.get(ck, keys[0])

    for name in filter(cluster.running, service.servers):
        await use(name)
    cluster.cancel(*pending)
