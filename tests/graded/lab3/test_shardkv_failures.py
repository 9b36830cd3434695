"""The sharded key/value service: servers and masters that are paused, die, or are cut off for a while."""

import asyncio
from collections.abc import Awaitable, Callable, Collection

from lab3_parameters import calls_time_out, plain_changes
from lab3_recovery import check_group_recovery
from shardkv_helpers import (
    LARGE,
    SETTLE_WITHIN,
    A,
    B,
    C,
    Service,
    change_at_random,
    expect_rest,
    expect_value,
    shards_of,
)
from shardmaster_helpers import BUSY_LOOP, expect_retries

from common.protocol import Join
from labs.testing import (
    A_WHILE,
    ANSWER_WITHIN,
    EVIL,
    Attack,
    Clerk,
    Cluster,
    Faults,
    Storm,
    about,
    catches,
    graded,
    use_shared_keys,
)

SUITE = "shardkv"


async def move_by_few(service: Service, shard: int, givers: Collection[str], takers: Collection[str]) -> None:
    """Move a shard from group A to B, while only these servers of each group are connected to the other group.

    Returns when the shard has arrived. In some solutions, so few servers cannot move a shard, so give up after four
    seconds.
    """
    for few, group, others in (
        (givers, service.groups[A], service.groups[B]),
        (takers, service.groups[B], service.groups[A]),
    ):
        for src in (name for name in group if name not in few):
            for dst in others:
                service.part([src], [dst])
    await service.move(shard, B)
    await service.until_arrived(shard, B, 4 * A_WHILE)


# --- servers that missed a move --------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=90.0, rules="B2", symptom="wrong")
async def test_cut_off_server_of_the_old_group(cluster: Cluster) -> None:
    """A server that was cut off while its shard moved neither reads nor writes its old copy.

    kv-100-0 cannot reach any other server, but clerks can reach kv-100-0. The rest of its group hands the shard over,
    and the new group writes an old and a new key. kv-100-0 gets a Get for each. Just before it is connected again, it
    also gets an Append.
    """
    service = await Service.start(cluster, 2, A, B)
    old, new = await service.clerk("ck-old"), await service.clerk("ck-new")
    shard = await service.shard_at(A)
    key, alone = service.keys[shard], service.groups[A][0]
    await service.put_as_leader(old, alone, key, "1")
    second, writer = await service.clerk("ck-old-2"), await service.clerk("ck-old-3")
    for ck in second, writer, old:
        service.corner(ck, alone, *service.masters)
        await service.check(ck, key, "1")
    for ck in second, writer:
        service.corner(ck, alone)  # so it keeps the old configuration
    service.part([alone], [*service.masters, *service.servers(alone)])
    await service.move(shard, B)
    await service.settle(alone)
    cluster.cut(new.name, alone)  # a Put that waits there could hold up the Gets
    await service.put(new, key, "2")
    await service.put(new, f"{key} new", "1")
    cluster.spawn(second.get(f"{key} new"))  # the check of the history judges any answer
    get = cluster.spawn(old.get(key))
    hint = f"it reaches only {alone} and the masters, and {alone} reaches no other server"
    with catches(wrong="a server that answers Gets from its own data, without its group's log."):
        await service.unanswered(get, f'Get("{key}") by ck-old', hint)
    append = cluster.spawn(writer.append(f"{key} late", "1"))
    await cluster.sleep(A_WHILE / 10)
    service.part([*service.masters, *service.servers()])
    for ck in old, writer:
        service.free(ck)
    value = await service.finish(get, f'Get("{key}") by ck-old, which could reach all servers again,')
    expect_value(old, key, value, "2", "the Get started after the Put by ck-new was answered")
    await service.finish(append, f'Append("{key} late", "1") by {writer.name}, which could reach all servers again,')
    with catches(lost="a server that checks for the shard when a request arrives, but not when it is applied."):
        await service.check(new, f"{key} late", "1", f"the Append of {writer.name} was answered")


@graded(part="B+", points=1, within=90.0, rules="B2", symptom="wrong")
async def test_server_slept_while_its_shard_moved(cluster: Cluster) -> None:
    """A server that was paused while its shard moved returns no old values.

    While kv-100-0 is paused (SIGSTOP), its shard moves, and the new group executes a Put. When kv-100-0 resumes, a Get
    is waiting for it, and the messages from the rest of its group do not arrive yet.
    """
    service = await Service.start(cluster, 2, A, B)
    old, new = await service.clerk("ck-old"), await service.clerk("ck-new")
    shard = await service.shard_at(A)
    key, (asleep, *others) = service.keys[shard], service.groups[A]
    await service.put_as_leader(old, asleep, key, "1")
    await service.check(old, key, "1")
    callers = [new.name, *service.masters, *service.servers(asleep)]
    if calls_time_out(cluster.parameters):
        for name in others:
            cluster.hold(name, asleep)
    else:  # a caller would wait for the paused server forever
        service.part_one_way(callers, [asleep])
        await cluster.sleep(A_WHILE)  # time to answer the calls that have begun
    cluster.pause(asleep)
    await service.move(shard, B)
    await service.settle(asleep)
    await service.put(new, key, "2")
    get = cluster.spawn(old.get(key))
    await cluster.sleep(A_WHILE / 5)
    cluster.resume(asleep)
    with catches(lost="a server that answers from its own data because it does not notice the pause."):
        if await cluster.finishes(get, A_WHILE):
            expect_value(old, key, get.result(), "2", "the Get started after the Put by ck-new was answered")
    for name in others:
        cluster.release(name, asleep)
    service.part_one_way(callers, [asleep], up=True)
    service.free(old)
    value = await service.finish(get, f'Get("{key}") by ck-old, which could reach all servers again,')
    expect_value(old, key, value, "2", "the Get started after the Put by ck-new was answered")


@graded(part="B+", points=1, within=90.0, rules="B3 B4 B8", symptom="wrong")
async def test_lagging_server_hands_nothing_over(cluster: Cluster) -> None:
    """A server that has missed the last writes does not hand over its shard.

    kv-100-0 is cut off from its group while a key is written. Then it is the only server of its group that can reach
    the shard's new group. Later the other two can, too, and must hand the shard over. Also looks for: a group that
    keeps asking a server that is behind.
    """
    service = await Service.start(cluster, 2, A, B)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    shard = await service.shard_at(A)
    key, (lagging, *majority) = service.keys[shard], service.groups[A]
    await service.put_as_leader(ck, lagging, key, "old")
    await service.hope_for(lambda said: lagging in said and any(has.keys for has in said[lagging].shards), A_WHILE)
    service.part(majority, [lagging, *service.groups[B]])
    service.corner(ck, *service.masters, *majority)  # a Put that waits at kv-100-0 could keep it from handing over
    await service.put(ck, key, "new")
    await service.begin_move(shard, B)
    service.corner(other, *service.masters, *service.groups[B])
    get = cluster.spawn(other.get(key))
    with catches(lost="a server that sends its own copy of a shard without an agreement in its group."):
        if await cluster.finishes(get, 4 * A_WHILE):  # a server may first wait for its leader, at each step
            expect_value(other, key, get.result(), "new", f"that was put while {lagging} was cut off from its group")
        service.part(service.servers(lagging))
        if not calls_time_out(cluster.parameters):  # a caller may still wait for kv-100-0
            service.part()
        await service.finish_moves()
        value = await service.finish(get, f'Get("{key}") by ck-2, after group {B} could reach all of group {A} again,')
        expect_value(other, key, value, "new", "that was put last")


@graded(part="B+", points=0.5, within=120.0, rules="A13 B8")
async def test_clerks_find_those_who_can(cluster: Cluster) -> None:
    """A clerk does not keep asking a server that cannot help it.

    Three shards move to group 101. For each move, a different server of this group is cut off from the other servers,
    but not from the clerks. One clerk has just used this server. Also looks for: a clerk that gives up when one server
    refuses, or that keeps asking this server.
    """
    service = await Service.start(cluster, 2, A, B)
    old = await service.clerk("ck-old")
    await service.put_all(old)
    config = await service.config()
    shards, stays = shards_of(config, A, 3), service.keys[shards_of(config, B)[0]]
    for number, away in enumerate(service.groups[B]):
        for other in service.groups[B]:  # if the group has a leader, `away` must take over
            if other != away:
                service.part([away], [other])
                service.corner(old, away, *service.masters)
                await service.check(old, stays, stays, f"ck-old reaches {away}, which reaches a majority of its group")
                service.free(old)
                service.part()
        service.part([away], service.servers(away))
        await service.move(shards[number], B)
        await service.settle(away)
        for ck in (old, await service.clerk(f"ck-{number}")):
            key = service.keys[shards[number]]
            await service.check(ck, key, key, f"its shard moved to group {B} while {away} was cut off")
        service.part()


@graded(part="B+", points=1, within=120.0, rules="B11 A13", symptom="wrong")
async def test_server_without_memory(cluster: Cluster) -> None:
    """A server that lost its memory gives no wrong answer.

    kv-100-0 is killed, some shards move, and kv-100-0 restarts without its data. Then another shard moves. For a while,
    clerks can reach only kv-100-0 of this group, and one retries a request that was executed before the restart. Later
    only kv-100-0 is connected to the new group of a shard. At last it restarts again, and gets more Gets. It need not
    answer or hand anything over, but what it does must be right.
    """
    service = await Service.start(cluster, 2, A, B)
    ck, unheard = await service.clerk("ck-1"), await service.clerk("ck-unheard")
    await service.put_all(ck)
    config = await service.config()
    (shard, stays, *_), restarted = shards_of(config, A, 2), service.groups[A][0]
    key = f"{service.keys[stays]}-too"
    append = await service.write_unheard(unheard, A, key, Clerk.append)
    service.corner(unheard)
    await cluster.kill(restarted)
    for gid, other in ((A, B), (B, A)):
        await service.move(shards_of(config, gid)[0], other)
    await service.settle()
    await cluster.restart(restarted)
    await cluster.sleep(A_WHILE)  # time to fetch the state, for a server that does so
    await service.move(shard, A)
    config = await service.settle(restarted)
    for name in service.groups[A]:
        cluster.untap(name)
    for each in (ck, unheard):
        service.corner(each, restarted, *service.masters)

    async def read() -> None:
        for one, gid in zip(service.keys, config.shards, strict=True):
            if gid == A:
                expect_value(ck, one, await ck.get(one), one, f"{restarted} has restarted without its memory")

    reading = cluster.spawn(read())
    with catches(lost="a restarted server that answers from an empty or incomplete state."):
        await cluster.gather(*(cluster.finishes(task, 2 * A_WHILE) for task in (append, reading)))
        for each in (ck, unheard):
            service.free(each)
        await service.finish(append, f'Append("{key}", "D") by ck-unheard, which could reach all servers again,')
        await service.finish(reading, "a Get by ck-1, which could reach all servers again,", within=2 * ANSWER_WITHIN)
    await move_by_few(service, stays, [restarted], service.groups[B])
    service.part()
    await service.settle(restarted)
    with catches(twice="a restarted server that fetches the state without the duplicate table."):
        await service.check(ck, key, "D", f"ck-unheard did one Append, before {restarted} restarted")
    config = await service.config()
    service.corner(ck, restarted, *service.masters)
    await cluster.kill(restarted)
    await cluster.restart(restarted)
    with catches(lost="a server that takes only its first restart for a loss of memory."):
        await cluster.finishes(cluster.spawn(read()), A_WHILE)


@graded(part="B+", points=1, within=120.0, rules="B3 B5 B8")
async def test_server_that_missed_configurations(cluster: Cluster) -> None:
    """A server that was cut off during many changes catches up.

    kv-101-2 is cut off while shards come to its group, get Appends, and leave. It reaches the masters only during the
    first move. If your course demands timeouts, a clerk that has used kv-101-2 can still call it, and must find another
    server. When kv-101-2 is connected again, it must catch up, and form a majority with either of the other two servers
    of its group. Looks for: a server that applies the configurations but does not get the data of the shards; an old
    copy of a shard that is sent with a newer duplicate table; an old configuration that is applied again; a clerk that
    never asks a group again after one of its servers has refused.
    """
    service = await Service.start(cluster, 2, A, B)
    ck, loyal = await service.clerk("ck-1"), await service.clerk("ck-loyal")
    await service.put_all(ck)
    *others, away = service.groups[B]
    shard, new = await service.shard_at(B), await service.shard_at(A)
    service.corner(loyal, away, *service.masters)
    await service.check(
        loyal, service.keys[shard], service.keys[shard], f"ck-loyal reaches only {away} and the masters"
    )
    service.free(loyal)
    everybody = [*service.masters, *service.servers()]
    service.part([away], [name for name in everybody if name != away])
    service.part_one_way([away], service.masters, up=True)  # so it may propose a configuration that is soon outdated
    if not calls_time_out(cluster.parameters):
        service.part_one_way([ck.name, loyal.name], [away])
    may_rejoin = not plain_changes(cluster.parameters)
    await service.move(shard, A)
    await cluster.gather(service.settle(away), cluster.sleep(A_WHILE / 2))
    service.part([away], service.masters)
    await service.move(shard, B)
    await service.settle(away)
    await (service.leave(A) if may_rejoin else service.move(new, B))
    await service.settle(away)
    await service.check(
        loyal, service.keys[new], service.keys[new], f"its shard moved to group {B} while {away} was cut off"
    )
    for key in service.keys:
        await service.append(ck, key, "+")
    await (service.join(A) if may_rejoin else service.move(shard, A))
    await service.settle(away)
    service.part()
    await cluster.sleep(A_WHILE)  # so it gets the log of its group before it can ask the masters
    service.part(everybody)
    config = await service.settle()
    service.corner(ck, away, *service.masters)
    for other in others:
        service.part([away], [other])
        for key, gid in zip(service.keys, config.shards, strict=True):
            if gid == B:
                await service.check(ck, key, f"{key}+", f"ck-1 reaches {away}, which has a majority without {other}")
        service.part()


@graded(part="B+", points=0.5, within=90.0, rules="B3 B13 A15", symptom="hang")
async def test_group_that_missed_configurations(cluster: Cluster) -> None:
    """A group that was cut off during many changes catches up at once.

    There is only one shard. So another group can join and leave without a move, and one of two groups does nothing. It
    has one server, and is cut off during 150 changes, and during one more that gives it the shard. Then it has ten
    seconds, or three times as long as the changes took.
    """
    service = Service(cluster, 2)
    del service.groups[B][1:]  # three servers that pause could take turns, and be three times as fast
    await service.start_all(shards=1)
    await service.join(A, B)
    ck = await service.clerk("ck-1")
    await service.put(ck, "k", "v")
    service.part(service.groups[B], [*service.masters, *service.groups[A]])
    began = cluster.now()
    for _ in range(75):
        await service.answer(service.change(Join(C, ["nobody"])), f"Join({C}, …) by mck")
        await service.leave(C)
    within = max(ANSWER_WITHIN, 3 * (cluster.now() - began))
    await service.settle(*service.groups[B])
    await service.move(0, B)
    await service.until_leaving(0, A)
    service.part([*service.masters, *service.servers()])
    service.corner(ck, *service.masters, *service.groups[B])  # group A may be behind, too, and still serve the shard
    what = f'Get("k") by ck-1, after group {B} had missed 150 configurations and was connected again,'
    with catches(hang="a group that pauses after each configuration."):
        expect_value(ck, "k", await service.answer(ck.get("k"), what, within), "v")


# --- masters ---------------------------------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=120.0, rules="A13 B8", symptom="hang")
async def test_master_cut_off(cluster: Cluster) -> None:
    """A master that is cut off from the others holds up nothing.

    sm-0 is cut off from the other masters, but groups and clerks can still reach it. Meanwhile the configuration
    changes.
    """
    service = await Service.start(cluster, 2, A)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    await service.join(B)
    cluster.partition(["sm-0"], ["sm-1", "sm-2"])
    with catches(
        hang="a server or clerk that always asks the same master, or that relies on an old configuration from sm-0."
    ):
        await service.settle()
        await service.leave(A)
        await service.settle()
        new = await cluster.clerk("ck-2", masters=["sm-0", "sm-1", "sm-2"])
        await service.check_all(new)
    cluster.partition(service.masters)
    if not plain_changes(cluster.parameters):  # the group joins again, while sm-0 may still have a copy of its Leave
        await service.join(A)
    await service.settle()
    await service.check_all(ck)


@graded(part="B+", points=0.5, within=120.0, rules="A13 B8", symptom="hang")
async def test_masters_sleep_and_die(cluster: Cluster) -> None:
    """Two of three masters are enough.

    sm-0 is paused while shards move. After it has resumed, sm-1 dies.
    """
    service = await Service.start(cluster, 2, A)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    cluster.pause("sm-0")
    await service.join(B)
    with catches(hang="a server or clerk that waits for a paused or dead master."):
        await service.settle()
        await service.check_all(await cluster.clerk("ck-2", masters=["sm-0", "sm-1", "sm-2"]))
        cluster.resume("sm-0")
        await cluster.kill("sm-1")
        await service.leave(A)
        await service.settle()
        await service.check_all(await cluster.clerk("ck-3", masters=["sm-1", "sm-2", "sm-0"]))
        await service.check_all(ck)


@graded(part="B+", points=0.25, within=60.0, rules="B10", symptom="hang")
async def test_no_master_is_needed(cluster: Cluster) -> None:
    """While the configuration stays the same, no master is needed.

    All masters die. A clerk that knows the configuration goes on reading and writing.
    """
    service = await Service.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    for name in service.masters:
        await cluster.kill(name)
    with catches(hang="a clerk or server that needs an answer from the masters for each operation."):
        await service.check_all(ck)
        for key in service.keys:
            await service.append(ck, key, "+")
        await service.check_all(ck, {key: f"{key}+" for key in service.keys})


@graded(part="B+", points=0.5, within=60.0, rules="B10", symptom="hang")
async def test_clerk_retries_without_masters(cluster: Cluster) -> None:
    """A clerk that gets no answer from its group asks the masters, but does not wait for them.

    A clerk knows the configuration. It sends an Append while it can reach only the masters, and must ask one of them,
    because the group may have left. Then it can reach no server. A second later it can reach the group again, but still
    no master.
    """
    service = await Service.start(cluster, 1)
    await service.join(A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")
    service.corner(ck, *service.masters)
    queries = cluster.trap(ck.name, service.masters, holds=False)
    append = cluster.spawn(ck.append("a", "2"))
    what = f"ck-1 to send a request to a master, while it could reach no server of group {A}"
    with catches(hang="a clerk that asks the masters only after a refusal."), about(asked=ck.name, rules="B8 B10"):
        await cluster.until(lambda: bool(queries.caught) or append.done(), ANSWER_WITHIN, what)
    service.corner(ck)
    await service.unanswered(append, 'Append("a", "2") by ck-1', "it can reach no server")
    service.corner(ck, *service.groups[A])
    with catches(
        hang="a clerk that waits for an answer from the masters, or forgets the configuration, when no server of the "
        "group has answered."
    ):
        await service.finish(append, f'Append("a", "2") by ck-1, which could reach group {A} again, but no master,')
    await service.check(ck, "a", "12")


# --- number of calls -------------------------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=180.0, rules="B12 B13")
async def test_pauses_between_questions(cluster: Cluster) -> None:
    """Servers and clerks pause between calls, and never give up.

    There is one master, and each group has one server. The test counts requests in several situations. At first,
    nothing changes. Then a shard should move, but its new group cannot reach the master. Then no group can reach
    another group or the master, and one clerk can reach no server at all. After that, all must work again. Then a group
    waits for a shard that it cannot get, although there is a newer configuration. Then a group dies while it gets a
    shard. Finally, all groups leave, and a new clerk waits for the next one. All this time, another clerk reaches no
    server, and must keep trying. Looks for: servers or clerks that call again without a pause, or that give up; a clerk
    that makes longer and longer pauses. In the simulation, the outage lasts a minute, which also shows growing pauses
    of servers. That check does not count for points.
    """
    service = Service(cluster, 2)
    service.masters, service.groups = ["sm-0"], {A: ["kv-100-0"], B: ["kv-101-0"]}
    await service.start_all()
    await service.join(A, B)
    await service.settle()
    ck, waiting, lost, outside = [await service.clerk(f"ck-{name}") for name in ("1", "waiting", "lost", "outside")]
    await service.put_all(ck)
    shard = await service.shard_at(A)
    await service.put(ck, f"{service.keys[shard]}-long", "x" * LARGE)
    for each in (waiting, lost, outside):
        await service.check(each, service.keys[shard], service.keys[shard])
    servers, everybody = service.servers(), [*service.masters, *service.servers()]
    to_masters = [(name, master) for name in servers for master in service.masters]
    between = [(a, b) for a in servers for b in servers if service.group_of(a) != service.group_of(b)]

    async def expect_pauses(*links: tuple[str, str]) -> None:
        await cluster.gather(*(expect_rest(cluster, A_WHILE, BUSY_LOOP, [link]) for link in links))

    for name in everybody:
        cluster.tap(name)
        cluster.tap(name, Faults(request_lost=1.0), sources=[outside.name])
    cluster.spawn(outside.get(service.keys[shard]))
    retrying = cluster.spawn(expect_retries(cluster, outside.name, everybody, 10 * A_WHILE))
    await expect_pauses(*to_masters, *between)

    for src, dst in to_masters:
        if service.group_of(src) == B:
            cluster.tap(dst, Faults(request_lost=1.0), sources=[src])
    await service.move(shard, B)
    await service.until_leaving(shard, A)
    await expect_pauses(*between)
    for src, dst in between:
        cluster.tap(dst, Faults(request_lost=1.0), sources=[src])
    of_lost = [(lost.name, name) for name in everybody]
    for src, dst in (*to_masters, *of_lost):
        cluster.tap(dst, Faults(request_lost=1.0), sources=[src])
    appends = [cluster.spawn(each.append(service.keys[shard], "+")) for each in (waiting, lost)]
    await expect_pauses(*to_masters, *between, *of_lost, *((waiting.name, name) for name in everybody))
    if cluster.world == "sim":
        await cluster.sleep(60.0)
    for name in everybody:
        cluster.tap(name, sources=[*everybody, waiting.name, lost.name])
    for each, append in zip((waiting, lost), appends, strict=True):
        await service.finish(
            append, f'Append("{service.keys[shard]}", "+") by {each.name}, after all links were repaired,'
        )
    await service.settle()
    await service.check(ck, service.keys[shard], f"{service.keys[shard]}++")

    service.part_groups(A, B)
    await service.move(shard, A)
    await service.move(shard, B)
    await cluster.sleep(A_WHILE / 2)
    await expect_pauses(*to_masters)
    service.part()
    await service.settle()
    service.part_groups(A, B)
    await service.move(shard, A)
    await service.start_slow_move(B, A, delay=0.2)
    for name in service.groups[A]:
        await cluster.kill(name)
    await expect_pauses(*between)
    if not plain_changes(cluster.parameters):
        await service.leave(A, B)
        new = await service.clerk("ck-new")
        cluster.spawn(new.get(service.keys[shard]))
        await expect_pauses((new.name, "sm-0"))
    await retrying


# --- everything at once ----------------------------------------------------------------------------------------------


async def share_keys(
    service: Service, masters: int, during: Callable[[], Awaitable[None]], patience: int = 1
) -> list[Clerk]:
    """Let five clerks use four keys in different shards, while `masters` other clerks change the configuration.

    They continue until `during` returns. Then every request must be answered, and the last configuration must be
    carried out.
    """
    cluster = service.cluster
    clerks = [await service.clerk(f"ck-{client}") for client in range(5)]
    changing = [f"mck-{number}" for number in range(masters)]
    for name in changing:
        await service.master_clerk(name)
    over = asyncio.Event()
    busy = [cluster.spawn(use_shared_keys(ck, over, service.keys[:4])) for ck in clerks]
    busy += [cluster.spawn(change_at_random(service, name, over)) for name in changing]
    await during()
    over.set()
    for name, task in zip([*(ck.name for ck in clerks), *changing], busy, strict=True):
        await service.finish(task, f"the last request of {name}", service.limit((1 + patience) * ANSWER_WITHIN))
    await service.settle_after_faults(clerks[0], within=(1 + patience) * SETTLE_WITHIN)
    return clerks


@graded(part="B+", points=0.25, within=120.0, rules="B4 B1", symptom="wrong")
async def test_shared_keys(cluster: Cluster) -> None:
    """Clients that share keys while shards move.

    Five clerks read and write four keys, while shards move and a group leaves and joins. Looks for: a group that serves
    a shard slightly too long, or before it has all the data.
    """
    service = await Service.start(cluster, 2, A, B)
    clerks = await share_keys(service, 1, lambda: cluster.sleep(4.0))
    await service.read_at_each_replica(clerks[0], *service.keys[:4])


@graded(part="B+", points=0.25, within=150.0, rules="B5 B1", symptom="wrong")
async def test_shared_keys_evil(cluster: Cluster) -> None:
    """Clients that share keys while shards move; lost, doubled and reordered messages.

    The faults also affect messages to the masters, while two master clerks change configurations. Looks for: an old
    request that is executed again; a late part of a shard that overwrites newer data.
    """
    service = await Service.start(cluster, 2, A, B)
    service.tap(EVIL, *service.masters)
    await share_keys(service, 2, lambda: cluster.sleep(4.0), patience=2)


@graded(part="B+", points=0.5, within=180.0, rules="B8 B1")
async def test_storm(cluster: Cluster) -> None:
    """Whatever happens to masters and groups, the service stays linearizable.

    Clerks that share keys continue while shards move, and links, messages and servers fail in many ways. One master
    and one server of each group die. Then all others recover. Every request must be answered, and each shard must be
    served by its group. If your course has the deletion of shards, GetShards must show it as gone from the others.
    Looks for: mistakes that no other test looks for.
    """
    service = await Service.start(cluster, 2, A, B)
    storm = Storm(cluster, service.masters, *service.groups.values(), deaths=3)
    clerks = await share_keys(service, 2, lambda: storm.rage(6.0), patience=2)
    await check_group_recovery(service, [], clerks[0], service.keys[:4])


@graded(part="B+", points=0.5, within=120.0, rules="B8 B11 B1 A11 A13")
async def test_attack_without_rules(cluster: Cluster) -> None:
    """No failure at any moment leads to a wrong answer.

    While shards move, masters and servers die, restart and are paused, and links fail. Several of these failures happen
    at the same time. No answer may contradict an earlier one. Then all failures end. If a majority of the masters and
    of each group never died, every request must be answered, and each shard must be served by its group alone. Looks
    for: mistakes that need two failures at the same time; late and duplicated messages.
    """
    random = cluster.random
    service = Service(cluster, random.choice([2, 2, 3]))
    await service.start_all()
    everybody = [service.masters, *service.groups.values()]
    mortal = [name for group in everybody for name in (group if random.random() < 0.2 else [random.choice(group)])]
    attack = Attack(cluster, mortal)
    await service.master_clerk("mck-1")
    await service.join(A)
    if plain_changes(cluster.parameters):  # then the random changes are only Moves
        await service.join(B)
    reader = await service.clerk("reader")  # it may need the masters to start, and they may not survive
    over = asyncio.Event()
    changing = [cluster.spawn(change_at_random(service, name, over)) for name in ("mck", "mck-1")]
    clerks = [await service.clerk(f"ck-{number}") for number in range(3)]
    busy = [cluster.spawn(use_shared_keys(ck, over, service.keys[:4])) for ck in clerks]
    await attack.rage(3.0 * 10 ** random.uniform(-1.0, 0.0))
    over.set()
    await check_group_recovery(service, [*changing, *busy], reader, service.keys[:4])
