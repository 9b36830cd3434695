"""The course's original tests of the shard master."""

from common.protocol import DEFAULT_SHARDS, Join, Leave
from labs.cluster import Cluster
from labs.cluster.grading import expect_equal, graded
from labs.services.shardmaster import Masters, shown

SUITE = "shardmaster"


@graded(part="A", points=1.5, within=60.0, rules="A1 A3")
async def test_basic(cluster: Cluster) -> None:
    """Basic leave/join.

    Two groups join, and one leaves. One Join and the Leave are repeated. Catches: groups or shards that get lost;
    shards that are not divided evenly.
    """
    ck = await (await Masters.start(cluster)).clerk("mck")
    await ck.check()
    await ck.join(1, "x", "y", "z")
    await ck.check(1)
    await ck.join(2, "a", "b", "c")
    await ck.check(1, 2)
    await ck.join(2, "a", "b", "c")
    config = await ck.check(1, 2)
    expect_equal("the servers", config.groups, {1: ["x", "y", "z"], 2: ["a", "b", "c"]})
    await ck.leave(1)
    await ck.check(2)
    await ck.leave(1)
    await ck.check(2)


@graded(part="A", points=1, within=60.0, rules="A2")
async def test_historical_queries(cluster: Cluster) -> None:
    """Historical queries.

    A clerk asks for earlier configurations again, by their numbers. Catches: configurations that share a list or dict,
    so that a later change alters earlier ones.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    seen = [await ck.query()]
    for change in (Join(1, ["x", "y", "z"]), Join(2, ["a", "b", "c"]), Join(2, ["a", "b", "c"]), Leave(1), Leave(1)):
        await ck.do(change)
        seen.append(await ck.query())
    expect_equal("the groups of the newest configuration", sorted(seen[-1].groups), [2])
    for config in seen:
        expect_equal(
            f"Query({config.num})",
            await ck.query(config.num),
            config,
            "the first Query for that number returned that, and a configuration never changes",
        )


@graded(part="A", points=1, within=60.0, rules="A4")
async def test_move(cluster: Cluster) -> None:
    """Move.

    The test moves the first half of the shards to one group, and the second half to another. Then both groups leave.
    Catches: a Move that does nothing, makes no new configuration, or also moves other shards.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    await ck.join(503, "3a", "3b", "3c")
    await ck.join(504, "4a", "4b", "4c")
    half = DEFAULT_SHARDS // 2
    wanted = [503] * half + [504] * (DEFAULT_SHARDS - half)
    for shard, gid in enumerate(wanted):
        before = await ck.query()
        await ck.move(shard, gid)
        after = await ck.query()
        if before.shards[shard] != gid and after.num <= before.num:
            raise AssertionError(
                f"Move({shard}, {gid}) made no new configuration: the newest number was {before.num} before it, "
                f"and {after.num} after it"
            )
    expect_equal("the shards after all Moves", (await ck.query()).shards, wanted, "a Move moves one shard only")
    for gid in (503, 504):
        await ck.leave(gid)


async def ten_groups(masters: Masters) -> None:
    """Let groups 1 to 10 join at the same time, while ten others join and leave. Each clerk knows only one master."""

    async def join_and_leave(gid: int) -> None:
        first, then = (gid - 1) % 3, gid % 3
        one, other = await masters.clerk(f"mck-{gid}-a", first), await masters.clerk(f"mck-{gid}-b", then)
        await one.join(gid + 1000, f"s{gid}a", f"s{gid}b", f"s{gid}c")
        await one.join(gid, f"s{gid}a", f"s{gid}b", f"s{gid}c")
        await other.leave(gid + 1000)

    await masters.cluster.gather(*map(join_and_leave, range(1, 11)))


@graded(part="A", points=1.5, within=90.0, rules="A3 A6")
async def test_concurrent(cluster: Cluster) -> None:
    """Concurrent leave/join.

    Ten groups join at the same time, while ten others join and leave. Group 1 has left before, and group 2 is still
    there. Catches: a change that is lost because another master made a configuration with the same number at the same
    time.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    for change in (Join(1, ["x", "y", "z"]), Join(2, ["a", "b", "c"]), Leave(1)):
        await ck.do(change)
    await ten_groups(masters)
    await ck.check(*range(1, 11))


@graded(part="A", points=0.5, within=90.0, rules="A8")
async def test_min(cluster: Cluster) -> None:
    """Min advances after joins.

    Ten groups join at the same time, while ten others join and leave. Then Min() must rise at all masters. Catches:
    masters that never call Done(), so that Paxos cannot forget anything.
    """
    masters = await Masters.start(cluster)
    await ten_groups(masters)
    for name in masters.names:
        await masters.until_forgotten(
            name, 0, "all masters have applied the first decisions, and have to call Done() for them"
        )


@graded(part="A", points=1, within=60.0, rules="A3")
async def test_minimal_after_joins(cluster: Cluster) -> None:
    """Minimal transfers after joins.

    There are ten groups, and five new groups join. Catches: a master that moves shards between old groups.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    old = range(1, 11)
    for gid in old:
        await ck.join(gid)
    before = await ck.query()
    for gid in range(11, 16):
        await ck.join(gid, f"{gid}a", f"{gid}b", f"{gid}c")
    after = await ck.query()
    expect_equal("the groups of the newest configuration", sorted(after.groups), [*range(1, 16)])
    for shard, gid in enumerate(after.shards):
        if gid in old and gid != before.shards[shard]:
            raise AssertionError(
                f"shard {shard} moved from group {before.shards[shard]} to group {gid}, although only groups 11 to 15 "
                f"joined: from {shown(before)} to {shown(after)}"
            )


@graded(part="A", points=1, within=60.0, rules="A3")
async def test_minimal_after_leaves(cluster: Cluster) -> None:
    """Minimal transfers after leaves.

    Five of fifteen groups leave. Catches: a master that takes shards away from a group that stays.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    for gid in range(15, 0, -1):
        await ck.join(gid)
    before = await ck.query()
    for gid in range(11, 16):
        await ck.leave(gid)
    after = await ck.query()
    expect_equal("the groups of the newest configuration", sorted(after.groups), [*range(1, 11)])
    for shard, gid in enumerate(before.shards):
        if gid <= 10 and gid != after.shards[shard]:
            raise AssertionError(
                f"shard {shard} moved from group {gid} to group {after.shards[shard]}, although only groups 11 to 15 "
                f"left: from {shown(before)} to {shown(after)}"
            )


@graded(part="A", points=1, within=120.0, rules="A3 A10")
async def test_concurrent_and_failure(cluster: Cluster) -> None:
    """Concurrent leave/join, failure.

    Twenty clerks use two of the masters, while nobody can call the third master. In the end there are more groups than
    shards. Catches: a master that fails if a group has no shard; a master that waits for all others.
    """
    masters = await Masters.start(cluster)

    async def join_and_leave(gid: int) -> None:
        ck = await masters.clerk(f"mck-{gid}", 1 + cluster.random.randrange(2))
        await ck.join(gid + 1000, f"s{gid}a", f"s{gid}b", f"s{gid}c")
        await ck.join(gid, f"s{gid}a", f"s{gid}b", f"s{gid}c")
        await ck.leave(gid + 1000)
        cluster.deafen("sm-0")

    await cluster.gather(*map(join_and_leave, range(1, 21)))
    await (await masters.clerk("mck")).check(*range(1, 21))


@graded(part="A", points=1.5, within=60.0, rules="A5")
async def test_fresh_query(cluster: Cluster) -> None:
    """Query() returns latest configuration.

    The other masters cannot call sm-0, but it can call them. Catches: a master that answers a Query from its own data
    without an agreement.
    """
    masters = await Masters.start(cluster)
    at = await masters.clerk_each()
    for name in ("sm-1", "sm-2"):
        cluster.cut(name, "sm-0")
    await at[1].join(1001, "sm-1")
    config = await at[0].query()
    if 1001 not in config.groups:
        raise AssertionError(f"Query(-1) at sm-0 gave {shown(config)}, but sm-1 had already answered Join(1001)")
