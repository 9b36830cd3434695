"""Ballots whose messages reach only some peers.

The tests do not know a solution's messages. So the first kind of request that a proposer sends counts as Prepare, the
second as Accept, and all others as announcements. This guess may be wrong, so no test fails because of it alone.
"""

import math
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from paxos_helpers import READ_WITHIN, SENT_WITHIN, Peers

from labs.testing import Cluster, Message, NotInTime

BALLOT_WITHIN: Final = 1.5
"""Seconds that a proposer has to send its Accepts."""


async def isolated_peers(cluster: Cluster, prefix: str = "px", count: int = 5) -> Peers:
    """Start peers that cannot reach each other."""
    peers = await Peers.start(cluster, count, prefix=prefix)
    peers.part(*map(str, range(count)))
    return peers


async def ballot(
    peers: Peers, number: int, seq: int, value: str, promises: str, votes: str = "", late: str = ""
) -> list[Message]:
    """Let an isolated peer propose. Its Prepare reaches only the peers in `promises`, its Accept those in `votes`.

    "12" stands for the peers 1 and 2. Return the Accepts to the peers in `late`, which are still held. All its other
    requests are lost.
    """
    cluster, name = peers.cluster, peers.names[number]
    others = [other for other in peers.names if other != name]
    requests = cluster.trap(name, others, count=math.inf)
    replies = cluster.trap(name, others, replies=True, count=math.inf, holds=False)
    for other in others:
        cluster.join(name, other)
    await peers.propose(number, seq, value)
    kinds: list[str] = []
    accepts: dict[str, Message] = {}
    end = cluster.now() + BALLOT_WITHIN * cluster.patience
    while not (accepts and accepts.keys() >= {*votes, *late}) and (request := await requests.next(end - cluster.now())):
        if request.method not in kinds:
            kinds.append(request.method)
        phase, to = kinds.index(request.method), request.dst[-1]
        if phase == 1 and accepts.setdefault(to, request) is request and to in late:
            continue
        if phase < 2 and to in (promises, votes)[phase]:
            request.release()
        request.drop()
    for other in others:
        cluster.cut(name, other)
    requests.close()
    held = [accepts[to] for to in late if to in accepts]
    for request in requests.held:
        if request not in held:
            request.drop()
    unanswered = {(each.dst, each.method) for to, each in accepts.items() if to in votes}
    while unanswered and (reply := await replies.next(SENT_WITHIN)):
        unanswered.discard((reply.dst, reply.method))
    replies.close()
    await cluster.sleep(READ_WITHIN)
    await peers.knowing(seq)
    return held


@contextmanager
def reaching(
    peers: Peers, number: int, promises: str = "", votes: str = "", learners: str = "", silent: bool = False
) -> Iterator[None]:
    """In this block, the Prepares, Accepts and announcements of an isolated peer each reach only the given peers.

    Its other calls fail at once. If `silent` is true, they hang until the end of the block.
    """
    cluster, name = peers.cluster, peers.names[number]
    others = [other for other in peers.names if other != name]
    requests = cluster.trap(name, others, count=math.inf)

    async def route() -> None:
        receivers: dict[str, str] = {}
        phases = iter((promises, votes))
        while True:
            request = await requests.next(BALLOT_WITHIN)
            if request is None:
                continue
            if request.method not in receivers:
                receivers[request.method] = next(phases, learners)
            if request.dst[-1] in receivers[request.method]:
                request.release()
            elif not silent:
                request.drop()

    for other in others:
        cluster.join(name, other)
    router = cluster.spawn(route())
    yield
    cluster.cancel(router)
    for other in others:
        cluster.cut(name, other)
    requests.drop()


async def announced_ballot(peers: Peers, number: int, seq: int, value: str, voters: str, learners: str) -> None:
    """Let an isolated peer get a value decided with these voters. The learners get only the announcement."""
    with reaching(peers, number, voters, voters, voters + learners):
        await peers.propose(number, seq, value)
        with suppress(NotInTime):
            await peers.until_decided(seq, [peers.names[int(each)] for each in learners], within=BALLOT_WITHIN)


async def arrive_late(cluster: Cluster, requests: list[Message]) -> None:
    """Let held requests arrive one after the other, and wait for each reply."""
    for request in requests:
        reply = cluster.trap(request.src, request.dst, replies=True, holds=False)
        request.release()
        await reply.next(SENT_WITHIN)
        reply.close()
