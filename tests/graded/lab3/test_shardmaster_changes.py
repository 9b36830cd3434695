"""The shard master: which configurations it makes when clerks ask for changes, one by one or at the same time."""

from lab3_parameters import shard_count
from shardmaster_answers import check_masters
from shardmaster_helpers import (
    Change,
    Clerk,
    Masters,
    Turns,
    expect_groups,
    expect_servers,
    expect_shards,
    five_clerks,
    make_ties,
)

from common.protocol import NOBODY, Config, Join, Leave, Move
from labs.testing import A_WHILE, ANSWER_WITHIN, EVIL, UNRELIABLE, Cluster, about, catches, graded

SUITE = "shardmaster"


# --- one change at a time ---------------------------------------------------------------------------------------------


@graded(part="A+", points=0.5, within=60.0, rules="A2")
async def test_configuration_0(cluster: Cluster) -> None:
    """Configuration 0 has no groups."""
    masters = await Masters.start(cluster)
    nothing = Config(0, [NOBODY] * shard_count(cluster.parameters), {})
    with catches(wrong="a first configuration that exists only after the first Join, or that has another number."):
        for ck in await masters.clerk_each():
            for num in (-1, 0, 1, 1000):
                with about(rules="A1 A2"):
                    await ck.expect(num, nothing, "no group has joined")
    await (await masters.clerk("mck")).join(1)
    for ck in await masters.clerk_each():
        await ck.expect(0, nothing, "a configuration never changes")


@graded(part="A+", points=0.5, within=60.0, rules="A1 A5", symptom="wrong")
async def test_query_beyond_the_newest(cluster: Cluster) -> None:
    """Query beyond the newest configuration gives the newest.

    After each change, a clerk asks another master for a number that does not exist yet. In three turns, the others
    cannot call this master during the change, and in three more it is cut off. Looks for: a master that returns an
    empty configuration; a master that returns an old configuration without an agreement.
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
            expect_groups(newest, range(1, turn + 2))
    for number, ck in enumerate(at):  # one of them has been the leader, if there is one
        await ck.query()
        await cluster.cut_off(masters.names[number], masters.names)
        await at[(number + 1) % 3].leave(number + 1)
        query = cluster.spawn(ck.query(1000))
        await cluster.finishes(query, A_WHILE / 5)
        masters.part("012")
        ck.expect_number(await query, 10 + number, f"Leave({number + 1}) had been answered", 1000)


@graded(part="A+", points=0.5, within=60.0, rules="A5", symptom="wrong")
async def test_every_master_has_what_another_answered(cluster: Cluster) -> None:
    """After one master has answered a change, every other knows it.

    The masters take turns to get a change. Then each master gets a Query. During one more change, the others cannot
    call sm-4, and only sm-4 gets the Query. At last, a master misses two changes, and is asked for the first of them by
    its number.
    """
    masters = await Masters.start(cluster, 5)
    at = await masters.clerk_each()
    with catches(wrong="a master that answers a Query from its own data, without an agreement."):
        for gid in range(1, 7):
            await at[gid % 5].join(gid)
            for ck in reversed(at):
                config = await ck.query()
                ck.expect_number(config, gid, f"Join({gid}) had been answered")
        config = await masters.query_after_missing(4, at[2].join(7))
        at[4].expect_number(config, 7, "Join(7) had been answered")
        for number in (4, 0):
            await cluster.cut_off(masters.names[number], masters.names)
            await at[2].join(10 + number)
            missed = (await at[2].query()).num
            await at[2].join(20 + number)
            query = cluster.spawn(at[number].query(missed))
            await cluster.finishes(query, A_WHILE / 5)
            cluster.partition(masters.names)
            with about(rules="A1 A5"):
                at[number].expect_number(await query, missed, f"{at[2].name} had already got that one", missed)
    await check_masters(masters)


@graded(part="A+", points=0.5, within=60.0, rules="A7", symptom="wrong")
async def test_repeated_join_and_leave(cluster: Cluster) -> None:
    """A Join of a group that is there, or a Leave of one that is not, changes nothing.

    The number, the servers and the shards must all stay the same, even after Moves have made the shards uneven.
    Also looks for: a master that crashes when it does not know a group.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck", 0)
    changes: list[Change] = [Leave(1), Join(1, ["x"]), Join(1, ["x"]), Join(1, ["y", "z"]), Leave(2), Join(2, ["a"])]
    changes += [Move(shard, 2) for shard in range(4)]
    changes += [Join(1, ["x"]), Join(2, ["b"]), Leave(3), Leave(NOBODY), Leave(1), Leave(1)]
    with catches(wrong="a master that makes a new configuration without need, or that divides the shards again."):
        for change in changes:
            await ck.step(change)


@graded(part="A+", points=0.5, within=60.0, rules="A3 A16", symptom="wrong")
async def test_no_group_is_left(cluster: Cluster) -> None:
    """When the last group leaves, the shards belong to no group, and the next group gets all.

    Looks for: a division by zero when there is no group; shards that still belong to a group that has left.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck", 0)
    for turn in range(1, 4):
        await ck.change(Join(turn, ["x"]))
        await ck.join(turn + 10)
        await ck.leave(turn)
        config = await ck.change(Leave(turn + 10))
        with ck.about_config():
            expect_shards(config, [NOBODY] * shard_count(cluster.parameters), "all groups have left")


@graded(part="A+", points=0.5, within=150.0, rules="A3", symptom="wrong")
async def test_fewest_moves(cluster: Cluster) -> None:
    """Joins and Leaves divide the shards evenly, with the fewest moves.

    Groups with random numbers join and leave. After each change, the test counts the shards that have moved. Looks for:
    a master that divides all shards anew after each change, or that takes more shards from a group than necessary.
    """
    masters = await Masters.start(cluster)
    ck, random = await masters.clerk("mck", 0), cluster.random
    gids = random.sample(range(1, 100), 6) + [random.randrange(2**31, 2**53) for _ in range(2)]
    present: set[int] = set()
    for _ in range(40):
        gid = random.choice(gids)
        if present == {gid}:
            continue
        if gid not in present or random.random() < 0.6:
            await ck.change(Leave(gid) if gid in present else Join(gid, [f"kv-{gid}"]))
            present ^= {gid}


@graded(part="A+", points=0.5, within=150.0, rules="A3 A4", symptom="wrong")
async def test_fewest_moves_after_moves(cluster: Cluster) -> None:
    """A Join or Leave after Moves makes the shares even again, with the fewest moves.

    A shard that was moved by a Move must stay at its new group until a group joins or leaves. At last, Moves give all
    shards to one group. One of the others gets a shard back, and another leaves. Looks for: a master that undoes a Move
    at once, or ignores a Move to a group without shards; a master that assumes that the shards were divided evenly
    before the Join or Leave.
    """
    masters = await Masters.start(cluster)
    ck, random = await masters.clerk("mck", 0), cluster.random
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
    await ck.change(Move(0, gids[2]))
    await ck.change(Leave(gids[1]))


@graded(part="A+", points=0.5, within=60.0, rules="A1 A3", symptom="wrong")
async def test_group_comes_again(cluster: Cluster) -> None:
    """A group that left may join again, with other servers.

    Looks for: a master that gives a returning group exactly its former shards, or its former servers.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck", 0)
    await ck.join(1, "a")
    await ck.join(2, "x")
    for letter in "bcd":
        await ck.leave(1)
        config = await ck.change(Join(1, [letter, letter + letter]))
        with ck.about_config():
            expect_servers(config, config.groups | {1: [letter, letter + letter]})


@graded(part="A+", points=0.5, within=150.0, rules="A3", symptom="wrong")
async def test_more_groups_than_shards(cluster: Cluster) -> None:
    """With more groups than shards, a group without a shard gets the next free one.

    Four more groups than shards join. Then groups leave one by one, mostly those that have a shard, until one is left.
    Looks for: a master that forgets groups without shards; a master that moves shards between groups without need.
    """
    masters = await Masters.start(cluster)
    ck, random = await masters.clerk("mck", 0), cluster.random
    for gid in random.sample(range(1, 100), shard_count(cluster.parameters) + 4):
        config = await ck.change(Join(gid, [f"kv-{gid}"]))
    while len(config.groups) > 1:
        have, idle = sorted(set(config.shards)), sorted(config.groups.keys() - set(config.shards))
        config = await ck.change(Leave(random.choice(idle if idle and random.random() < 0.2 else have)))


@graded(part="A+", points=1, within=150.0, rules="A6", symptom="wrong")
async def test_masters_break_ties_alike(cluster: Cluster) -> None:
    """All masters divide the shards in the same way.

    Many groups join and leave, so there are often several best ways to divide the shards. Then each master in turn is
    cut off, and the next one must return the same configurations as before.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk_at(0)
    await make_ties(ck)
    configs = await ck.history()
    with catches(
        wrong="a tie that is broken by the order of a set or a map, by chance, or by anything else that differs "
        "between masters."
    ):
        for number in range(3):
            await masters.check_without(number, configs)


@graded(part="A+", points=0.5, within=90.0, rules="A1 A2", symptom="wrong")
async def test_old_configurations_stay(cluster: Cluster) -> None:
    """No Join, Leave or Move changes an older configuration.

    A clerk notes the newest configuration after each change. Then it asks for each of them by its number.
    """
    ck = await (await Masters.start(cluster)).clerk_at(0)
    moves = [Move(shard, gid) for gid in (1, 2) for shard in (0, shard_count(cluster.parameters) - 1)]
    changes: list[Change] = [Join(1, ["a"]), Join(2, ["b"]), *moves, Leave(1), Join(1, ["c"]), Leave(2)]
    seen = []
    for change in changes:
        await ck.do(change)
        seen.append(await ck.query())
    with catches(
        wrong="configurations that share their list of shards or their groups; a Query that returns another number."
    ):
        for config in seen:
            await ck.expect(config.num, config, "Query(-1) gave that when it was the newest")


@graded(part="A+", points=0.5, within=60.0, rules="A7", symptom="wrong")
async def test_move_to_nowhere(cluster: Cluster) -> None:
    """A Move that is impossible or unnecessary changes nothing.

    In some Moves, the shard or the group does not exist. In others, the group already has the shard. Also looks for: a
    master that crashes when a shard does not exist.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck", 0)
    await ck.change(Move(0, 1))
    for gid in (1, 2, 3):
        await ck.join(gid)
    await ck.leave(2)
    shards = shard_count(cluster.parameters)
    with catches(
        wrong="a master that makes a new configuration without need; a shard that belongs to an unknown group."
    ):
        for change in (Move(0, 2), Move(0, 77), Move(1, NOBODY)):
            await ck.change(change)
        for shard in (shards, 2**31, -1):
            for gid in (1, 3):  # if the number is taken for another shard, one of these groups has that shard already
                await ck.change(Move(shard, gid))
        for gid in (3, 3, 1, 1):
            await ck.change(Move(4, gid))


@graded(part="A+", points=0.5, within=90.0, rules="A3 A15", symptom="wrong")
async def test_number_of_shards(cluster: Cluster) -> None:
    """The number of shards is the one that the masters are started with.

    The test tries 1, 3, 16 (as in the course EECS 491) and 100 shards. Looks for: code that always assumes the same
    number of shards.
    """
    for shards in (1, 3, 16, 100):
        masters = await Masters.start(cluster, shards=shards, prefix=f"sm{shards}")
        ck = await masters.clerk(f"mck{shards}", 0)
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
    """Let five clerks take eight turns each, and then check all answers."""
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
    await check_masters(masters)


@graded(part="A+", points=0.5, within=90.0, rules="A5", symptom="wrong")
async def test_many_clerks(cluster: Cluster) -> None:
    """Many clerks at all masters.

    Five clerks send Joins, Queries and Leaves. Each change must take effect once, before its answer. Looks for: a
    change that is not based on the newest configuration; a Query that returns an old configuration; masters that
    execute changes in different orders.
    """
    await many_clerks(cluster, await Masters.start(cluster))


@graded(part="A+", points=0.5, within=120.0, rules="A9", symptom="wrong")
async def test_many_clerks_unreliable(cluster: Cluster) -> None:
    """Many clerks, unreliable RPC.

    Five clerks send Joins, Queries and Leaves, while requests and replies get lost. Each change must take effect once,
    before its answer. Looks for: a change that is executed twice because its reply was lost.
    """
    masters = await Masters.start(cluster)
    masters.tap(UNRELIABLE)
    await many_clerks(cluster, masters)


@graded(part="A+", points=0.5, within=120.0, rules="A9", symptom="wrong")
async def test_many_clerks_evil(cluster: Cluster) -> None:
    """Many clerks; lost, doubled and reordered messages.

    Five clerks send Joins, Queries and Leaves, while messages are lost, doubled and reordered. Each change must take
    effect once, before its answer. Looks for: a master that executes a request again when a late copy of it arrives.
    """
    masters = await Masters.start(cluster)
    masters.tap(EVIL)
    await many_clerks(cluster, masters)
