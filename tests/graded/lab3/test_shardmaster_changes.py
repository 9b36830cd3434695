"""The shard master: which configurations it makes when clerks ask for changes, one by one or at the same time."""

from lab3_parameters import plain_changes, shard_count
from shardmaster_helpers import (
    Change,
    Clerk,
    Masters,
    Turns,
    check_shared_out,
    expect_servers,
    expect_shards,
    five_clerks,
)

from common.protocol import NOBODY, Config, Join, Leave, Move
from labs.testing import ANSWER_WITHIN, EVIL, UNRELIABLE, Cluster, graded

SUITE = "shardmaster"


# --- one change at a time ---------------------------------------------------------------------------------------------


@graded(part="A+", points=0.5, within=60.0, rules="A2")
async def test_configuration_0(cluster: Cluster) -> None:
    """Configuration 0 has no groups.

    Catches: a first configuration that exists only after the first Join, or that has another number.
    """
    masters = await Masters.start(cluster)
    nothing = Config(0, [NOBODY] * shard_count(cluster.parameters), {})
    for ck in await masters.clerk_each():
        for num in (-1, 0, 1, 1000):
            await ck.expect(num, nothing, "no group has joined")
    await (await masters.clerk("mck")).join(1)
    for ck in await masters.clerk_each():
        await ck.expect(0, nothing, "a configuration never changes")


@graded(part="A+", points=1, within=60.0, rules="A1 A5", symptom="wrong")
async def test_query_beyond_the_newest(cluster: Cluster) -> None:
    """Query beyond the newest configuration gives the newest.

    After each change, a clerk asks another master for a number that does not exist yet. In the last three turns, the
    others cannot call this master during the change. Catches: a master that returns an empty configuration; a master
    that returns an old configuration without an agreement.
    """
    masters = await Masters.start(cluster)
    at = await masters.clerk_each()
    for turn in range(9):
        asked = (turn + 1) % 3
        ck = at[asked]
        join, num = at[turn % 3].join(turn + 1), turn + (2, 3, 1000, 2**31)[turn % 4]
        if turn < 6:
            await join
            newest = await ck.query(num)
        else:
            newest = await masters.query_after_missing(asked, join, num)
        ck.expect_number(newest, turn + 1, f"Join({turn + 1}) had been answered", num)
        with ck.about_config():
            check_shared_out(newest, range(1, turn + 2))


@graded(part="A+", points=1, within=60.0, rules="A5", symptom="wrong")
async def test_every_master_has_what_another_answered(cluster: Cluster) -> None:
    """After one master has answered a change, every other knows it.

    The masters take turns to get a change. Then each master gets a Query. During the last change, the others cannot
    call sm-4, and only sm-4 gets the Query. In the end, all masters must have the same history. Catches: a master that
    answers a Query from its own data without an agreement.
    """
    masters = await Masters.start(cluster, 5)
    at = await masters.clerk_each()
    for gid in range(1, 12):
        await at[gid % 5].join(gid)
        for ck in reversed(at):
            config = await ck.query()
            ck.expect_number(config, gid, f"Join({gid}) had been answered")
    config = await masters.query_after_missing(4, at[2].join(12))
    at[4].expect_number(config, 12, "Join(12) had been answered")
    await masters.check_all()


@graded(part="A+", points=0.5, within=60.0, rules="A7", symptom="wrong")
async def test_repeated_join_and_leave(cluster: Cluster) -> None:
    """A Join of a group that is there, or a Leave of one that is not, changes nothing.

    The number, the servers and the shards must all stay the same, even after Moves have made the shards uneven.
    Catches: a master that makes a new configuration without need, or that divides the shards again; a master that
    crashes when it does not know a group.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    changes: list[Change] = [Leave(1), Join(1, ["x"]), Join(1, ["x"]), Join(1, ["y", "z"]), Leave(2), Join(2, ["a"])]
    changes += [Move(shard, 2) for shard in range(4)]
    changes += [Join(1, ["x"]), Join(2, ["b"]), Leave(3), Leave(NOBODY), Leave(1), Leave(1)]
    if not plain_changes(cluster.parameters):  # the last group leaves
        changes += [Leave(2), Leave(2)]
    for change in changes:
        await ck.change(change)
    config = await ck.query(1)
    with ck.about_config():
        expect_servers(config, {1: ["x"]})


@graded(part="A+", points=0.5, within=60.0, rules="A3 A16", symptom="wrong")
async def test_no_group_is_left(cluster: Cluster) -> None:
    """When the last group leaves, the shards belong to no group, and the next group gets all.

    Catches: a division by zero when there is no group; shards that still belong to a group that has left.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    for turn in range(1, 4):
        await ck.change(Join(turn, ["x"]))
        await ck.change(Join(turn + 10, ["y"]))
        await ck.change(Leave(turn))
        config = await ck.change(Leave(turn + 10))
        with ck.about_config():
            expect_shards(config, [NOBODY] * shard_count(cluster.parameters), "all groups have left")


@graded(part="A+", points=0.5, within=150.0, rules="A3 A6", symptom="wrong")
async def test_fewest_moves(cluster: Cluster) -> None:
    """Joins and Leaves divide the shards evenly, with the fewest moves.

    Groups with random numbers join and leave. After each change, the test counts the shards that have moved. In the
    end, all masters must have the same history, also while each of them in turn is cut off. Catches: a master that
    divides all shards anew after each change, or that takes more shards from a group than necessary; masters that
    compute different results.
    """
    masters = await Masters.start(cluster)
    ck, random = await masters.clerk("mck"), cluster.random
    gids = random.sample(range(1, 100), 6) + [random.randrange(2**31, 2**53) for _ in range(2)]
    present: set[int] = set()
    for _ in range(40):
        gid = random.choice(gids)
        if present == {gid} and plain_changes(cluster.parameters):
            continue
        if gid not in present or random.random() < 0.6:
            await ck.change(Leave(gid) if gid in present else Join(gid, [f"kv-{gid}"]))
            present ^= {gid}
    await masters.agreed_without_each()


@graded(part="A+", points=0.5, within=150.0, rules="A3 A4", symptom="wrong")
async def test_fewest_moves_after_moves(cluster: Cluster) -> None:
    """A Join or Leave after Moves makes the shares even again, with the fewest moves.

    A shard that was moved by a Move must stay at its new group until a group joins or leaves. At last, a group leaves
    after Moves have taken all its shards. All masters must have the same history. Catches: a master that undoes a Move
    at once; a master that assumes that the shards were divided evenly before the Join or Leave.
    """
    masters = await Masters.start(cluster)
    ck, random = await masters.clerk("mck"), cluster.random
    gids = [7, 3, 5]
    for gid in gids:
        await ck.change(Join(gid, [f"kv-{gid}"]))
    for turn in range(8):
        config = await ck.check(*gids)
        favourite = random.choice(gids)
        for shard in random.sample(range(shard_count(cluster.parameters)), random.choice([2, 5, 8])):
            gid = favourite if random.random() < 0.7 else random.choice(gids)
            if gid != config.shards[shard]:
                await ck.change(Move(shard, gid))
        if len(gids) > 4:
            await ck.change(Leave(gids.pop(random.randrange(len(gids)))))
        else:
            gids.append(100 - turn)
            await ck.change(Join(gids[-1], [f"kv-{gids[-1]}"]))
    for shard, gid in enumerate((await ck.check(*gids)).shards):
        if gid != gids[0]:
            await ck.change(Move(shard, gids[0]))
    await ck.change(Leave(gids[1]))
    await masters.agreed()


@graded(part="A+", points=0.5, within=60.0, rules="A1 A3", symptom="wrong")
async def test_group_comes_again(cluster: Cluster) -> None:
    """A group that left may join again, with other servers.

    Catches: a master that gives a returning group exactly its former shards, or its former servers.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    await ck.change(Join(1, ["a"]))
    await ck.change(Join(2, ["x"]))
    for letter in "bcd":
        await ck.change(Leave(1))
        config = await ck.change(Join(1, [letter, letter + letter]))
        with ck.about_config():
            expect_servers(config, config.groups | {1: [letter, letter + letter]})
    config = await ck.query(1)
    with ck.about_config():
        expect_servers(config, {1: ["a"]})


@graded(part="A+", points=0.5, within=150.0, rules="A3", symptom="wrong")
async def test_more_groups_than_shards(cluster: Cluster) -> None:
    """With more groups than shards, a group without a shard gets the next free one.

    Four more groups than shards join. Then groups leave one by one, mostly those that have a shard, until there are
    none. In the end, all masters must have the same history, also while each of them in turn is cut off. Catches: a
    master that forgets groups without shards; a master that moves shards between groups without need; masters that
    choose different groups.
    """
    masters = await Masters.start(cluster)
    ck, random = await masters.clerk("mck"), cluster.random
    for gid in random.sample(range(1, 100), shard_count(cluster.parameters) + 4):
        config = await ck.change(Join(gid, [f"kv-{gid}"]))
    staying = 1 if plain_changes(cluster.parameters) else 0
    while len(config.groups) > staying:
        have, idle = sorted(set(config.shards)), sorted(config.groups.keys() - set(config.shards))
        config = await ck.change(Leave(random.choice(idle if idle and random.random() < 0.2 else have)))
    await masters.agreed_without_each()


@graded(part="A+", points=0.5, within=60.0, rules="A7", symptom="wrong")
async def test_move_to_nowhere(cluster: Cluster) -> None:
    """A Move that is impossible or unnecessary changes nothing.

    In some Moves, the shard or the group does not exist. In others, the group already has the shard. Catches: a master
    that makes a new configuration without need; a shard that belongs to an unknown group; a master that crashes when a
    shard does not exist.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    await ck.change(Move(0, 1))
    for gid in (1, 2, 3):
        await ck.join(gid)
    await ck.leave(2)
    shards = shard_count(cluster.parameters)
    for change in (Move(0, 2), Move(0, 77), Move(1, NOBODY), Move(shards, 1), Move(2**31, 3), Move(-1, 1)):
        await ck.change(change)
    for gid in (3, 3, 1, 1):
        await ck.change(Move(4, gid))


@graded(part="A+", points=0.5, within=90.0, rules="A3 A15", symptom="wrong")
async def test_number_of_shards(cluster: Cluster) -> None:
    """The number of shards is the one that the masters are started with.

    The test tries 1, 3, 16 (as in the course EECS 491) and 100 shards. Catches: code that always assumes the same
    number of shards.
    """
    for shards in (1, 3, 16, 100):
        masters = await Masters.start(cluster, shards=shards, prefix=f"sm{shards}")
        ck = await masters.clerk(f"mck{shards}")
        config = await ck.query()
        with ck.about_config():
            expect_shards(config, [NOBODY] * shards, "no group has joined")
        for gid in (4, 2, 3, 1):
            config = await ck.change(Join(gid, [f"kv-{gid}"]))
        await ck.change(Move(shards - 1, 3 if config.shards[-1] == 1 else 1))
        for gid in (2, 4):
            await ck.change(Leave(gid))


# --- many clerks -----------------------------------------------------------------------------------------------------


async def many_clerks(cluster: Cluster, masters: Masters) -> None:
    """Let five clerks take eight turns each, and then check the whole history."""
    turns = Turns(masters)
    clerks = await five_clerks(masters)
    await turns.prepare(clerks[0])

    async def take_turns(ck: Clerk) -> None:
        for _ in range(8):
            if cluster.unhurried:
                await masters.answer(turns.take(ck), f"a request by {ck.name}")
            else:
                await turns.take(ck, within=ANSWER_WITHIN * cluster.patience)
            if ck is clerks[0]:
                await masters.keep_up()

    await cluster.gather(*map(take_turns, clerks))
    for name in masters.names:
        cluster.untap(name)
    await masters.check_all()


@graded(part="A+", points=0.5, within=90.0, rules="A5 A6", symptom="wrong")
async def test_many_clerks(cluster: Cluster) -> None:
    """Many clerks at all masters.

    Five clerks send Joins, Moves, Queries and Leaves. In the end, all masters must have the same history, with each
    change in it once. Catches: a change that is not based on the newest configuration; a Query that returns an old
    configuration; masters that execute changes in different orders.
    """
    await many_clerks(cluster, await Masters.start(cluster))


@graded(part="A+", points=0.5, within=120.0, rules="A9", symptom="wrong")
async def test_many_clerks_unreliable(cluster: Cluster) -> None:
    """Many clerks, unreliable RPC.

    Five clerks send Joins, Moves, Queries and Leaves, while requests and replies get lost. In the end, all masters must
    have the same history, with each change in it once. Catches: a change that is executed twice because its reply was
    lost.
    """
    masters = await Masters.start(cluster)
    masters.tap(UNRELIABLE)
    await many_clerks(cluster, masters)


@graded(part="A+", points=0.5, within=120.0, rules="A9", symptom="wrong")
async def test_many_clerks_evil(cluster: Cluster) -> None:
    """Many clerks; lost, doubled and reordered messages.

    Five clerks send Joins, Moves, Queries and Leaves, while messages are lost, doubled and reordered. In the end, all
    masters must have the same history, with each change in it once. Catches: a master that executes a request again
    when a late copy of it arrives.
    """
    masters = await Masters.start(cluster)
    masters.tap(EVIL)
    await many_clerks(cluster, masters)
