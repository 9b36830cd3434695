"""The sharded key/value service: a group or a request that is several configurations late."""

import math

from shardkv_helpers import SETTLE_WITHIN, A, B, C, Service, ServiceWithoutTies, shards_of

from labs.testing import A_WHILE, ANSWER_WITHIN, Clerk, Cluster, Trap, catches, graded, token

SUITE = "shardkv"


@graded(part="B+", points=1, within=180.0, rules="B3 B4 B16")
async def test_group_falls_behind(cluster: Cluster) -> None:
    """A group that falls many configurations behind loses no shard and no request that waits for it.

    Group 101 cannot reach the masters. Meanwhile, one shard moves there and back twice, and another moves through it to
    a third group. Two of its own shards leave, and one of them returns. Clerks append to all four. Then the group can
    apply all these configurations at once. Looks for: a group that skips a configuration; a request or a confirmation
    for a shard that is judged by the wrong configuration; a copy of a shard that is replaced or deleted before a slow
    group has got it.
    """
    cluster.lose_replies_at_cuts()
    service = await ServiceWithoutTies.start(cluster, 3, A, B, C)
    config = await service.config()
    visitor, passing, returning, leaving = shards = [*shards_of(config, A, 2)[:2], *shards_of(config, B, 2)[:2]]
    keys = [service.keys[shard] for shard in shards]
    clerks = [await service.clerk(f"ck-{client}") for client in range(4)]
    for ck, key in zip(clerks, keys, strict=True):
        await service.append(ck, key, token(0, 0))
    service.part(service.masters, service.groups[B])
    await service.move(visitor, B)
    await service.move(passing, B)
    await service.move(returning, C)
    await cluster.sleep(A_WHILE / 2)  # the other groups begin these moves
    for shard, gid in (visitor, A), (passing, C), (leaving, A), (visitor, B), (returning, B), (visitor, A):
        await service.move(shard, gid)
    await cluster.sleep(A_WHILE)
    appends = [cluster.spawn(ck.append(key, token(0, 1))) for ck, key in zip(clerks, keys, strict=True)]
    await cluster.sleep(A_WHILE / 2)
    service.reconnect_groups()
    for ck, key, append in zip(clerks, keys, appends, strict=True):
        what = f'Append("{key}", …) by {ck.name}, after group {B} could reach the masters again,'
        await service.finish(append, what, service.limit(3 * ANSWER_WITHIN))
    await service.settle(within=2 * SETTLE_WITHIN)
    for key in keys:
        await service.check_tokens(clerks[0], key, [2])
    await service.read_at_each_replica(clerks[0], *keys)


async def delay_requests(service: Service, ck: Clerk) -> Trap:
    """Hold back the requests of a clerk's new operation on their way to group A, and let its calls there fail.

    Wait for as many requests as the group has servers, because only the leader may accept one.
    """
    requests = service.cluster.trap(ck.name, service.groups[A], count=math.inf)
    for _ in service.groups[A]:
        if request := await requests.next(2 * A_WHILE):
            request.hang_up()
    service.corner(ck, *service.masters, *service.groups[B])
    await service.hang_up(requests)
    return requests


@graded(part="B+", points=1, within=120.0, rules="B5", symptom="wrong")
async def test_clerk_goes_on_before_its_copy_arrives(cluster: Cluster) -> None:
    """A late request does nothing if another group has executed its retry, whatever its clerk has done since.

    The Appends of three clerks to group 100 are delayed. Their shard moves to group 101, which executes the retries.
    There, one clerk then writes to another shard, and one reads. The shard returns, and the delayed requests arrive.
    """
    service = await Service.start(cluster, 2, A, B)
    clerks = [await service.clerk(f"ck-{client}") for client in range(3)]
    shard = await service.shard_at(A)
    key, other_key = service.keys[shard], service.keys[await service.shard_at(B)]
    appends, late = [], []
    for client, ck in enumerate(clerks):
        await service.append(ck, key, token(client, 0))
        appends.append(cluster.spawn(ck.append(key, token(client, 1))))
        late.append(await delay_requests(service, ck))
    await service.move(shard, B)
    await service.settle()
    for ck, append in zip(clerks, appends, strict=True):
        service.free(ck)
        await service.finish(append, f'Append("{key}", …) by {ck.name}, after the move to group {B},')
    await service.put(clerks[0], other_key, "1")
    await service.check(clerks[1], other_key, "1")
    await service.move(shard, A)
    await service.settle()
    for requests in late:
        requests.release()
    await cluster.sleep(A_WHILE / 2)
    with catches(
        twice="a shard that moves with only a part of the duplicate table, such as the clerks that have used it last."
    ):
        await service.check_tokens(clerks[2], key, [2] * 3)
    await service.read_at_each_replica(clerks[2], key)
