"""The sharded key/value service: shards that return, or move again, before an earlier move is over."""

import math
from collections.abc import Awaitable, Callable

from lab3_parameters import plain_changes
from shardkv_helpers import SETTLE_WITHIN, A, B, Service, expect_value, has_state, shards_of

from labs.testing import A_WHILE, Clerk, Cluster, about, catches, graded, token

SUITE = "shardkv"


async def move_back_at_once(service: Service, ck: Clerk, writer: Clerk, moves_again: bool) -> None:
    """Move a shard to group B, write to it, and move it back before group A has heard that it has arrived.

    If it `moves_again`, a third Move to group B follows at once, and the requests of that group arrive first.
    """
    cluster = service.cluster
    shard = await service.shard_at(A)
    key = service.keys[shard]
    await service.put(ck, key, "old")
    requests, replies = await service.move_unconfirmed(shard, writer, "new")
    get = cluster.spawn(ck.get(key))  # it may go to the old copy
    await cluster.finishes(get, A_WHILE / 2)
    confirmations = {message.method for message in (*requests.held, *replies.held)}
    await service.begin_move(shard, A)
    if moves_again:
        await service.begin_move(shard, B)
        requests.release()
    await cluster.sleep(A_WHILE)  # time for both groups to learn of the move
    last_get = cluster.spawn(writer.get(key))
    await cluster.finishes(last_get, A_WHILE / 2)
    end = cluster.now() + (0.0 if moves_again else A_WHILE)
    while cluster.now() < end and not await cluster.finishes(last_get, A_WHILE / 20):
        for message in (*requests.held, *replies.held):
            if message.method not in confirmations:  # so the shard is back before its old copy is deleted
                message.release()
    requests.release()
    replies.release()
    await service.finish_moves()
    for reader, task in (ck, get), (writer, last_get):
        value = await service.finish(task, f'Get("{key}") by {reader.name}')
        expect_value(
            reader, key, value, "new", f"{writer.name} put that between the Move to group {B} and the Move back"
        )
    await service.settle()
    await service.read_at_each_replica(ck, key)


@graded(part="B+", points=1, within=90.0, rules="B4 B3")
async def test_shard_returns_at_once(cluster: Cluster) -> None:
    """A shard that moves back at once has the values that were written in between.

    A shard moves to group 101. The messages between the groups are delivered step by step, until group 101 has executed
    a Put. Further messages are held back, and the shard moves back to group 100. If your masters call the groups, this
    is repeated with a third Move at once.
    """
    service = await Service.start(cluster, 2, A, B)
    ck, writer = await service.clerk("ck-1"), await service.clerk("ck-2")
    with catches(lost="a group that serves its old copy of the shard; a late confirmation that deletes the new one."):
        await move_back_at_once(service, ck, writer, moves_again=False)
        if service.masters_push:  # other courses have this in `test_changes_pile_up`
            await move_back_at_once(service, ck, writer, moves_again=True)


@graded(part="B+", points=1, within=90.0, rules="B4 B1", symptom="wrong")
async def test_late_data_of_a_shard(cluster: Cluster) -> None:
    """A second copy of a shard's data replaces no newer value.

    A shard moves to group 101. At first only kv-101-0 can get the data, and it is cut off from its group. Then the
    other two servers get the data, and execute a Put. Then kv-101-0 is connected again, and may still propose its copy.
    The same happens to a second shard, which has also moved back, and is on its way to group 101 again.
    Also looks for: a group that checks whether it needs a shard's data when the data arrives, but not when it is
    applied.
    """
    service = await Service.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    first, *others = service.groups[B]
    outsiders = [*service.masters, *service.groups[A]]
    with catches(lost="a group that applies a late copy of a shard's data, from this move or from an earlier one."):
        for moves_again in False, True:
            shard = await service.shard_at(A)
            key = service.keys[shard]
            await service.put(ck, key, "old")
            calls = cluster.trap([*outsiders, *others], first, count=math.inf, holds=False)
            service.part_groups(A, B)
            if service.masters_push:
                service.part(service.masters, others)
            await service.begin_move(shard, B)
            await cluster.sleep(A_WHILE)  # time for both groups to learn of the move
            service.part([first, *service.groups[A]], others)
            await cluster.sleep(1.5 * A_WHILE)
            service.part([first], [*outsiders, *others])
            await service.hang_up(calls)
            # A copy of the Put must not wait at kv-101-0.
            # It would be executed after the old data, and repair the value.
            service.corner(ck, *service.masters, *others)
            await service.put(ck, key, "new")
            await service.finish_moves()
            if moves_again:
                await service.move(shard, A)
                service.corner(ck, *outsiders)
                await service.check(ck, key, "new", "that was put before the shard moved back")
                service.part([first], others, service.groups[A])
                await service.begin_move(shard, B)
                await cluster.sleep(A_WHILE)
                service.part([first, *service.masters])
                service.part_groups(A, B)  # the old copy is now the only data that group 101 can get
                await cluster.sleep(1.5 * A_WHILE)
            service.reconnect_groups()
            await service.finish_moves()
            service.corner(ck, first, *service.masters)
            hint = f"that was put after the shard's first Move, while {first} was cut off"
            await service.check(ck, key, "new", hint)
            await cluster.sleep(A_WHILE / 2)
            await service.check(ck, key, "new", hint)
            await service.read_at_each_replica(ck, key)


@graded(part="B+", points=1, within=120.0, rules="B3 B8 B16")
async def test_changes_pile_up(cluster: Cluster) -> None:
    """Many configurations come while the first cannot be carried out.

    Two groups cannot reach each other. Meanwhile new configurations move shards back and forth between them, and each
    group leaves and joins again. Then the links are repaired. At last a shard moves to group 101, back, and to group
    101 again, before group 100 has heard of its first arrival. Looks for: a group that skips a configuration, or that
    begins with one before the previous one is complete.
    """
    service = await Service.start(cluster, 2, A, B)
    clerks = [await service.clerk(f"ck-{client}") for client in range(4)]
    config = await service.config()
    shards = [shards_of(config, A)[0], shards_of(config, B)[0]]
    keys = [service.keys[shards[client % 2]] for client in range(4)]
    for client, ck in enumerate(clerks):
        await service.append(ck, keys[client], token(client, 0))
    service.part_groups(A, B)
    await service.move(shards[0], B)
    appends = [cluster.spawn(ck.append(keys[client], token(client, 1))) for client, ck in enumerate(clerks)]
    for gid in (A, B, A):
        await service.move(shards[1], gid)
        await service.move(shards[0], gid)
    if not plain_changes(cluster.parameters):
        for gid in (B, A):
            await service.leave(gid)
            await service.join(gid)
    await cluster.sleep(A_WHILE)
    service.part()
    await service.settle(within=2 * SETTLE_WITHIN)
    for client, append in enumerate(appends):
        await service.finish(append, f"an Append that ck-{client} sent while the groups could not reach each other")
    for first in (0, 1):
        counts = [2 if client % 2 == first else 0 for client in range(4)]
        await service.check_tokens(clerks[0], keys[first], counts)
    await service.read_at_each_replica(clerks[0], *keys[:2])
    with catches(lost="a group that hands over a shard which it has not got back yet, or an old copy of it."):
        await move_back_at_once(service, clerks[0], clerks[1], moves_again=True)


class Courier:
    """Delivers the requests from group A to group B one by one, except the first two with data.

    It assumes that the very first request contains no data. The same is true for all other requests with the method of
    the first one. Requests with another method may contain data.
    """

    def __init__(self, service: Service) -> None:
        self.cluster = service.cluster
        self.links = [(src, dst) for src in service.groups[A] for dst in service.groups[B]]
        self.first = ""
        self.kept: list[tuple[str, str, int]] = []
        """The sender, receiver and number of each request that is held back.

        One would not be enough, because it may be on its way to a server that refuses it.
        """
        self.loses_data = False
        for src, dst in self.links:
            self.cluster.hold(src, dst)

    async def carry(self, seconds: float, until: Callable[[], Awaitable[bool]] | None = None) -> bool:
        """Deliver requests for `seconds` seconds, or until the condition is true. Return whether it became true."""
        end = self.cluster.now() + seconds
        while self.cluster.now() < end:
            await self.cluster.sleep(0.02)
            for src, dst in self.links:
                for each in self.cluster.held(src, dst):
                    self._carry(src, dst, each.number, each.method)
            if until is not None and await until():
                return True
        return False

    def _carry(self, src: str, dst: str, number: int, method: str) -> None:
        self.first = self.first or method
        if (src, dst, number) in self.kept:
            return
        if method != self.first and len(self.kept) < 2:
            self.kept.append((src, dst, number))
        else:
            lost = self.loses_data and method != self.first
            (self.cluster.drop if lost else self.cluster.deliver)(src, dst, number)

    def deliver_kept(self) -> None:
        """Deliver the requests that were held back."""
        for request in self.kept:
            self.cluster.deliver(*request)


async def confirm_during_a_later_move(service: Service, ck: Clerk) -> None:
    """Move a shard to group B, back, and to B again. A hears of the first arrival before B knows of the last move."""
    cluster = service.cluster
    shard = await service.shard_at(A)
    traps = await service.move_unconfirmed(shard, ck, "last")
    confirmations = {(message.method, message.is_reply) for trap in traps for message in trap.held}
    await service.begin_move(shard, A)
    end = cluster.now() + 2 * A_WHILE
    while cluster.now() < end and not await service.until_arrived(shard, A, A_WHILE / 10):
        for message in [message for trap in traps for message in trap.held]:
            if (message.method, message.is_reply) not in confirmations:
                message.release()
    service.part(service.masters, service.groups[B])
    await service.begin_move(shard, B)
    await cluster.sleep(A_WHILE / 2)  # time for group A to learn of the move
    for trap in traps:
        trap.release()
    await cluster.sleep(A_WHILE / 2)
    service.reconnect_groups()
    await service.settle()
    await service.check(ck, service.keys[shard], "last", "that was put before the shard moved back and forth")


@graded(part="B+", points=1, within=150.0, rules="B6 B4 B16 A13")
async def test_late_messages_of_a_move(cluster: Cluster) -> None:
    """A late message from an earlier move has no effect.

    A shard moves from group 100 to group 101. Two messages with its data are delayed, so it is sent again. The last
    messages of this move are also delayed, such as the request to delete the shard. The shard moves back, and a clerk
    writes to it. Then it must move to group 101 again. The delayed messages arrive there before any new data.

    Then a shard moves there, back, and there again. Group 100 hears of its first arrival only now, before group 101
    knows of the last move.
    """
    service = await Service.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    shard = await service.shard_at(A)
    await service.put(ck, service.keys[shard], "old")
    courier = Courier(service)
    taker, *others = cluster.random.sample(service.groups[B], 3)
    service.part_one_way(others, service.groups[A])

    async def arrived() -> bool:
        return has_state(await service.look(*service.groups[A]), shard, "serving")

    await service.move(shard, B)
    cluster.sometimes("a shard arrives although its data was sent twice", await courier.carry(8 * A_WHILE, arrived))
    giver = courier.kept[0][0] if courier.kept else service.groups[A][0]
    near = [name for name in service.groups[A] if name != giver]
    service.part([giver], near)
    service.part_one_way(others, service.groups[A], up=True)
    for name in service.groups[A]:
        cluster.hold(taker, name)

    carrying = cluster.spawn(courier.carry(60 * A_WHILE))
    await service.settle(giver)
    await service.move(shard, A)
    await service.settle(giver)
    await service.put(ck, service.keys[shard], "new")
    late = [(taker, name, each.number) for name in service.groups[A] for each in cluster.held(taker, name)]
    for src, dst in courier.links:
        cluster.hold(dst, src)
    courier.loses_data = True
    await service.move(shard, B)
    await cluster.sleep(A_WHILE)
    for name in service.groups[A]:
        for each in cluster.held(taker, name):
            if (taker, name, each.number) in late:
                cluster.deliver(taker, name, each.number)
    courier.deliver_kept()
    service.part(service.groups[A])
    await cluster.sleep(A_WHILE)
    cluster.cancel(carrying)
    for src, dst in courier.links:
        cluster.release(src, dst)
        cluster.release(dst, src)
    await service.settle()
    with (
        catches(
            lost="a group that deletes a shard because of a message from an earlier move; a group that mistakes "
            "old data for new data."
        ),
        about(servers=[giver, taker]),
    ):
        await service.check(ck, service.keys[shard], "new", "that was put between the first move and the last")
    await service.read_at_each_replica(ck, service.keys[shard])
    if not service.masters_push:
        with catches(hang="a late confirmation that deletes the copy of a later move."):
            await confirm_during_a_later_move(service, ck)
