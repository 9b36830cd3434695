"""The course's original tests of the shard master.

In the course, the first seven tests ran one after the other on the same masters. Here each test has its own masters,
and begins with the groups that the earlier tests left behind.
"""

from lab3_parameters import shard_count
from shardmaster_helpers import (
    Change,
    Clerk,
    Masters,
    SharedClerk,
    expect_groups,
    expect_servers,
    expect_shards,
    said,
)

from common.protocol import Join, Leave, Move
from labs.testing import Cluster, about, catches, graded

SUITE = "shardmaster"

FIRST_CHANGES: list[Change] = [
    Join(1, ["x", "y", "z"]),
    Join(2, ["a", "b", "c"]),
    Join(2, ["a", "b", "c"]),
    Leave(1),
    Leave(1),
]


def moves(cluster: Cluster) -> list[Move]:
    """Return Moves of the first half of the shards to group 503, and of the second half to group 504."""
    shards = shard_count(cluster.parameters)
    return [Move(shard, 503 if shard < shards // 2 else 504) for shard in range(shards)]


async def start_with_group_2(cluster: Cluster) -> Clerk:
    """Start the masters and a clerk. Let groups 1 and 2 join, and group 1 leave."""
    ck = await (await Masters.start(cluster)).clerk("mck")
    await ck.join(1, "x", "y", "z")
    await ck.join(2, "a", "b", "c")
    await ck.leave(1)
    return ck


@graded(part="A", points=1.5, within=180.0, rules="A1 A3", unhurried=True, symptom="wrong")
async def test_basic(cluster: Cluster) -> None:
    """Basic leave/join.

    Two groups join, and one leaves. One Join and the Leave are repeated. Looks for: groups or shards that get lost;
    shards that are not divided evenly.
    """
    ck = await (await Masters.start(cluster)).clerk("mck")
    config = await ck.query()
    with ck.about_config():
        expect_groups(config, [])
    await ck.join(1, "x", "y", "z")
    await ck.check(1)
    await ck.join(2, "a", "b", "c")
    await ck.check(1, 2)
    await ck.join(2, "a", "b", "c")
    config = await ck.check(1, 2)
    with ck.about_config():
        expect_servers(config, {1: ["x", "y", "z"], 2: ["a", "b", "c"]})
    await ck.leave(1)
    await ck.check(2)
    await ck.leave(1)
    await ck.check(2)


@graded(part="A", points=1, within=180.0, rules="A2", unhurried=True, symptom="wrong")
async def test_historical_queries(cluster: Cluster) -> None:
    """Historical queries.

    A clerk asks for earlier configurations again, by their numbers.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    seen = [await ck.query()]
    for change in FIRST_CHANGES:
        await ck.do(change)
        seen.append(await ck.query())
    with ck.about_config():
        expect_groups(seen[-1], [2])
    with catches(wrong="configurations that share a list or dict, so that a later change alters earlier ones."):
        for config in seen:
            await ck.expect(config.num, config, "an earlier Query gave that")


@graded(part="A", points=1, within=180.0, rules="A4", unhurried=True, symptom="wrong")
async def test_move(cluster: Cluster) -> None:
    """Move.

    Group 2 has all shards, and two more groups join. The test moves the first half of the shards to one of them, and
    the second half to the other. Then both leave.
    """
    ck = await start_with_group_2(cluster)
    await ck.join(503, "3a", "3b", "3c")
    await ck.join(504, "4a", "4b", "4c")
    with catches(wrong="a Move that does nothing, makes no new configuration, or also moves other shards."):
        for move in moves(cluster):
            before = await ck.query()
            await ck.do(move)
            if before.shards[move.shard] != move.gid and (after := await ck.query()).num <= before.num:
                with ck.about_config(move.shard):
                    raise AssertionError(
                        f"Query(-1) after {said(move)} gave configuration {after.num}, expected more than {before.num}"
                    )
        config = await ck.query()
        with ck.about_config():
            expect_shards(config, [move.gid for move in moves(cluster)], "the only Move of this shard named that group")
    for gid in (503, 504):
        await ck.leave(gid)


async def ten_groups(masters: Masters) -> None:
    """Let groups 1 to 10 join at the same time, while ten others join and leave. Each clerk knows only one master."""
    at = [await SharedClerk.start(masters, number, clerks=4) for number in range(3)]

    async def join_and_leave(gid: int) -> None:
        await at[(gid - 1) % 3].do(Join(gid + 1000, ["a", "b", "c"]))
        await at[(gid - 1) % 3].do(Join(gid, ["a", "b", "c"]))
        await at[gid % 3].do(Leave(gid + 1000))

    await masters.cluster.gather(*map(join_and_leave, range(1, 11)))


@graded(part="A", points=1.5, within=180.0, rules="A3 A6", unhurried=True, symptom="wrong")
async def test_concurrent(cluster: Cluster) -> None:
    """Concurrent leave/join.

    Ten groups join at the same time, while ten others join and leave. Group 1 has left before, and group 2 is still
    there. Looks for: a change that is lost because another master made a configuration with the same number at the same
    time.
    """
    ck = await start_with_group_2(cluster)
    await ten_groups(ck.masters)
    await ck.check(*range(1, 11))


@graded(part="A", points=0.5, within=180.0, rules="A8", unhurried=True, symptom="hang")
async def test_min(cluster: Cluster) -> None:
    """Min advances after joins.

    A clerk makes the changes of the earlier tests, with two Queries after each. Then ten groups join at the same time,
    while ten others join and leave. Within ten seconds, Min() must be above 0 at all masters.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    for change in (*FIRST_CHANGES, Join(503, ["3a"]), Join(504, ["4a"]), *moves(cluster), Leave(503), Leave(504)):
        await ck.do(change)
        await ck.query()
        await ck.query()
    await ten_groups(masters)
    await ck.query()
    with catches(hang="masters that never call Done(), so that Paxos cannot forget anything."):
        for name in masters.names:
            await masters.until_forgotten(name, 0, "many changes have been answered since")


@graded(part="A", points=1, within=180.0, rules="A3", unhurried=True, symptom="wrong")
async def test_minimal_after_joins(cluster: Cluster) -> None:
    """Minimal transfers after joins.

    There are ten groups, and five new groups join.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    old = range(1, 11)
    for gid in old:
        await ck.join(gid)
    before = await ck.check(*old)
    for gid in range(11, 16):
        await ck.join(gid)
    after = await ck.query()
    with catches(wrong="a master that moves shards between old groups."):
        for shard, gid in enumerate(after.shards):
            if gid in old and gid != before.shards[shard]:
                with ck.about_config(shard), about(answers=[after, before], is_computation=True):
                    raise AssertionError(
                        f"shard {shard} moved from group {before.shards[shard]} to group {gid}, although only "
                        f"groups 11 to 15 joined"
                    )


@graded(part="A", points=1, within=180.0, rules="A3", unhurried=True, symptom="wrong")
async def test_minimal_after_leaves(cluster: Cluster) -> None:
    """Minimal transfers after leaves.

    There are ten groups. Five more join, and then leave again.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    old = range(1, 11)
    for gid in old:
        await ck.join(gid)
    await ck.check(*old)
    for gid in range(11, 16):
        await ck.join(gid)
    before = await ck.query()
    for gid in range(11, 16):
        await ck.leave(gid)
    after = await ck.query()
    with catches(wrong="a master that takes shards away from a group that stays."):
        for shard, gid in enumerate(before.shards):
            if gid in old and gid != after.shards[shard]:
                with ck.about_config(shard), about(answers=[after, before], is_computation=True):
                    raise AssertionError(
                        f"shard {shard} moved from group {gid} to group {after.shards[shard]}, although only "
                        f"groups 11 to 15 left"
                    )


@graded(part="A", points=1, within=300.0, rules="A3 A10", unhurried=True)
async def test_concurrent_and_failure(cluster: Cluster) -> None:
    """Concurrent leave/join, failure.

    Twenty clients each let two groups join, and one leave. Each request goes to sm-1 or sm-2, at random. When the first
    client is done, nobody can call sm-0 any more. In the end there are more groups than shards. Looks for: a master
    that fails if a group has no shard; a master that waits for all others.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    at = [await SharedClerk.start(masters, number, clerks=10) for number in (1, 2)]

    async def join_and_leave(gid: int) -> None:
        for change in (Join(gid + 1000, ["a", "b", "c"]), Join(gid, ["a", "b", "c"]), Leave(gid + 1000)):
            await cluster.random.choice(at).do(change)
        cluster.deafen("sm-0")

    await cluster.gather(*map(join_and_leave, range(1, 21)))
    await ck.check(*range(1, 21))


@graded(part="A", points=1.5, within=180.0, rules="A5", unhurried=True, symptom="wrong")
async def test_fresh_query(cluster: Cluster) -> None:
    """Query() returns latest configuration.

    No master can call sm-0, but it can call the others. sm-1 answers a Join, and then sm-0 gets a Query.
    """
    masters = await Masters.start(cluster)
    at = await masters.clerk_each()
    for name in masters.names:
        cluster.cut(name, "sm-0")
    await at[1].join(1001, "sm-1")
    config = await at[0].query()
    with catches(wrong="a master that answers a Query from its own data without an agreement."):
        if 1001 not in config.groups:
            with at[0].about_config():
                raise AssertionError(
                    f"Query(-1) by {at[0].name} gave configuration {config.num} without group 1001, whose Join "
                    "was answered"
                )
