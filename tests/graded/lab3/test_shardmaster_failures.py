"""The shard master: requests that arrive twice or late, and masters that are cut off, paused or dead."""

import asyncio
import math

from catching_up import catches_up
from lab3_parameters import calls_time_out
from lab3_recovery import check_master_recovery
from paxos_helpers import small_slack
from shardmaster_answers import check_answers, check_masters
from shardmaster_helpers import (
    BUSY_LOOP,
    MEGABYTE,
    NEWEST,
    Change,
    Clerk,
    Masters,
    Turns,
    expect_groups,
    expect_retries,
    expect_shards,
    expect_timeout,
    five_clerks,
    make_ties,
    said,
)

from common.protocol import Config, Join, Leave, Move
from labs.testing import (
    A_LONG_WHILE,
    A_WHILE,
    Attack,
    Cluster,
    Faults,
    NotInTime,
    Storm,
    about,
    catches,
    graded,
    live_memory,
    random_text,
    until_freed,
)

SUITE = "shardmaster"


# --- at most once ----------------------------------------------------------------------------------------------------


async def two_groups(masters: Masters, ck: Clerk) -> None:
    """Let groups 1 and 2 join, and give shard 0 to group 1."""
    await ck.join(1)
    await ck.join(2)
    await ck.check_groups(1, 2)
    await ck.move(0, 1)


async def late_copy_of_a_needless_change(ck: Clerk, needless: Change, other: Clerk, opposite: Change) -> None:
    """Let `ck` ask for a change that has no effect, and `other` for its opposite. Then repeat the requests of `ck`.

    No Query shows when such a change is executed. So the test waits for its answer, and makes the copies itself.
    """
    cluster = ck.cluster
    requests = cluster.trap(ck.name, ck.masters.names, count=math.inf, holds=False)
    await ck.query()  # its copy must not lower the clerk's number in the duplicate table
    await ck.do(needless)
    requests.close()
    await other.do(opposite)
    before = await ck.query()
    requests.repeat()
    await cluster.sleep(A_WHILE / 5)
    hint = f"only copies have arrived since: of a Query and of {said(needless)}, both from before {said(opposite)}"
    ck.expect_number(await ck.query(), before.num, hint)


@graded(part="A+", points=0.5, within=60.0, rules="A9", symptom="wrong")
async def test_late_retry_of_a_move(cluster: Cluster) -> None:
    """A Move that is retried late does not undo a newer one.

    sm-0 moves shard 0 to group 2, but its reply is lost. Another clerk moves the shard back. Seconds later the first
    clerk retries at sm-1. Then a Move without effect arrives again after another Move. In the end, each master gets a
    Query.
    """
    masters = await Masters.start(cluster)
    ck, other = await masters.clerk("mck-1", 0, 1), await masters.clerk("mck-2", 1, 2)
    await two_groups(masters, other)
    masters.corner(ck, 0)
    cluster.tap("sm-0", Faults(reply_lost=1.0), sources=[ck.name])
    move = cluster.spawn(ck.ask(Move(0, 2)))

    async def executed() -> bool:
        return (await other.query()).shards[0] == 2

    await masters.until_executed(executed, "Move(0, 2) by mck-1")
    masters.corner(ck)
    await other.move(0, 1)
    await cluster.sleep(A_WHILE)
    masters.corner(ck, 1)
    await masters.finish(move, "Move(0, 2) by mck-1, which could reach sm-1,")
    with (
        catches(wrong="a master that does not recognise a retry, at least if another master got the first copy."),
        about(shard=0, servers=[ck.name]),
    ):
        await other.check_shard(0, 1, "the Move(0, 2) that mck-1 retried had taken effect long before")
    with catches(wrong="masters that do not record a Move that had no effect."):
        await late_copy_of_a_needless_change(ck, Move(0, 1), other, Move(0, 2))
    await check_masters(masters)


@graded(part="A+", points=1, within=60.0, rules="A9", symptom="wrong")
async def test_late_retries_of_join_and_leave(cluster: Cluster) -> None:
    """A late retry of a Join or Leave does not undo a newer change.

    A Join and a Leave are executed, but the replies are lost, and another clerk undoes both changes. Then the first
    clerk retries the Join at sm-1 and the Leave at sm-2. A Join and a Leave without effect also arrive again after
    their opposites. In the end, each master gets a Query.
    """
    masters = await Masters.start(cluster)
    ck, other = await masters.clerk("mck-1"), await masters.clerk("mck-2", 1, 2)
    await other.join(1, "b")
    await other.join(3)  # this group stays
    requests: tuple[tuple[Change, Change], ...] = ((Join(2, ["a"]), Leave(2)), (Leave(1), Join(1, ["b"])))
    with catches(wrong="masters that do not recognise duplicates because a repeated Join seems harmless."):
        for asked, (request, opposite) in enumerate(requests, 1):
            masters.corner(ck, 0)
            cluster.tap("sm-0", Faults(reply_lost=1.0), sources=[ck.name])
            before = await other.query()
            retried = cluster.spawn(ck.ask(request))

            async def executed(before: Config = before) -> bool:
                return (await other.query()).num > before.num

            what = f"{said(request)} by mck-1"
            await masters.until_executed(executed, what)
            masters.corner(ck)
            await other.do(opposite)
            before = await other.query()
            masters.corner(ck, asked)
            await masters.finish(retried, f"{what}, which could reach sm-{asked},")
            hint = f"the {said(request)} that mck-1 retried had taken effect before"
            with about(servers=[ck.name]):
                other.expect_number(await other.query(), before.num, hint)
    with catches(wrong="masters that do not record a change that had no effect."):
        await late_copy_of_a_needless_change(ck, Join(1, ["b"]), other, Leave(1))
        await late_copy_of_a_needless_change(ck, Leave(2), other, Join(2, ["a"]))
    await check_masters(masters)


@graded(part="A+", points=1, within=90.0, rules="A9", symptom="wrong")
async def test_two_masters_propose_one_move(cluster: Cluster) -> None:
    """A change that two masters propose is executed once.

    A clerk sends a Move to sm-0, which is cut off and cannot answer. Then it sends the Move to sm-1 and gets an answer.
    Another clerk moves the shard back. When sm-0 is connected again, it still has to propose the first Move. The test
    does this twice, then with a Join, and then with the Leave of a group whose Join sm-0 has missed. In the end, each
    master gets a Query.
    """
    masters = await Masters.start(cluster)
    ck, other, at_0 = (
        await masters.clerk("mck-1", 0, 1),
        await masters.clerk("mck-2", 1),
        await masters.clerk("mck-0", 0),
    )
    await two_groups(masters, other)
    moves, join, leave = (Move(0, 2), Move(0, 1)), Join(7, ["x"]), Leave(7)
    turns: list[tuple[Change, Change]] = [moves, moves, (join, leave), (leave, join)]
    for change, opposite in turns:
        masters.part("0", "12")
        if change is leave:
            await other.do(join)
        masters.corner(ck, 0)
        request = cluster.spawn(ck.ask(change))
        await cluster.sleep(cluster.random.uniform(0.1, 0.5))
        masters.corner(ck, 1)
        await masters.finish(request, f"{said(change)} by mck-1, which could reach sm-1,")
        await other.query()
        check_answers(masters.asked)
        await other.do(opposite)
        before = await other.query()
        masters.part("012")
        await at_0.query()
        await cluster.sleep(A_WHILE / 2)
        hint = f"the last change was {said(opposite)} by mck-2, after {said(change)} by mck-1 was answered"
        with (
            catches(wrong="masters that look for duplicates when a request arrives, but not when it is executed."),
            about(shard=change.shard if isinstance(change, Move) else None, servers=[ck.name]),
        ):
            for clerk in (at_0, other):
                clerk.expect_number(await clerk.query(), before.num, hint)
    await check_masters(masters)


@graded(part="A+", points=0.5, within=60.0, rules="A9", symptom="wrong")
async def test_doubled_moves(cluster: Cluster) -> None:
    """A duplicate of a Move made by the network does not undo a newer one.

    Every request of two clerks arrives twice, up to 50 ms apart. The clerks take turns to move a shard back and forth.
    """
    masters = await Masters.start(cluster)
    clerks = [await masters.clerk("mck-1"), await masters.clerk("mck-2")]
    await two_groups(masters, clerks[0])
    before = await clerks[0].query()
    for name in masters.names:
        cluster.tap(name, Faults(duplicate=1.0, reorder=0.5), sources=[ck.name for ck in clerks])
    for turn in range(40):
        await clerks[turn // 2 % 2].move(0, 2 - turn % 2)
    await cluster.sleep(A_WHILE / 5)
    config = await clerks[0].query()
    with (
        catches(wrong="a master that executes the second copy of a Move after it has executed another Move."),
        clerks[0].about_config(shard=0),
    ):
        expect_shards(config, [1, *config.shards[1:]], "the last change was Move(0, 1) by mck-2")
        clerks[0].expect_number(config, before.num + 40, f"the clerks made 40 Moves since configuration {before.num}")


@graded(part="A+", points=1, within=60.0, rules="A1")
async def test_clerk_restarts(cluster: Cluster) -> None:
    """A clerk that restarts is a new clerk.

    The clerk restarts after each of four changes.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck")
    with catches(
        wrong="a clerk that keeps its name and numbers its requests from 1 again, so that new requests look like "
        "duplicates."
    ):
        for gid in range(1, 5):
            await ck.join(gid)
            with about(rules="A1 A9"):
                await ck.check_groups(*range(1, gid + 1))
            await cluster.kill("mck")
            await cluster.restart("mck")


@graded(part="A+", points=0.5, within=150.0, rules="A12")
async def test_long_outage(cluster: Cluster) -> None:
    """A clerk that gets no answer retries with pauses, and does not give up.

    The clerk knows only sm-0, and cannot reach it for nine seconds. Looks for: a clerk that retries without a pause, or
    with pauses that keep growing. In the simulation, the outage lasts another minute, which does not count for points.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck", 0)
    await ck.join(1)
    cluster.tap("sm-0", Faults(request_lost=1.0), sources=[ck.name])
    start = cluster.now()
    join = cluster.spawn(ck.ask(Join(2, ["x"])))
    retrying = cluster.spawn(expect_retries(cluster, ck.name, ["sm-0"], 9 * A_WHILE))
    await cluster.sleep(2 * A_WHILE)
    sent, passed = cluster.calls("sm-0", ck.name), cluster.now() - start
    if sent > BUSY_LOOP * passed:
        with about(servers=[ck.name, "sm-0"]):
            raise AssertionError(
                f"mck sent {sent} requests in {passed:.1f} s for one Join, expected {BUSY_LOOP} a second at most"
            )
    await retrying
    if cluster.world == "sim":
        await cluster.sleep(60.0)
    cluster.untap("sm-0")
    with catches(hang="a clerk that gives up, or whose pauses keep growing."):
        await masters.finish(join, "Join(2) by mck, which could reach sm-0 again,")
    await ck.check_groups(1, 2)


# --- masters that are cut off, paused, dead, or without memory -------------------------------------------------------


@graded(part="A+", points=1, within=60.0, rules="A5 A10")
async def test_minority_waits(cluster: Cluster) -> None:
    """A master that is cut off answers nothing until it is connected again.

    sm-0 is cut off and gets a Join and a Query. The Join is for a group that has just left, but sm-0 does not know this
    yet. The Join's call fails once, so its clerk sends it again. In the end, each master gets a Query. Also looks for:
    a change that is lost; a master that does not catch up.
    """
    masters = await Masters.start(cluster)
    at = await masters.clerk_each()
    changer = await masters.clerk("mck-0", 0)
    await at[0].join(1)
    await at[0].join(2, "x")
    masters.part("0", "12")
    await at[1].leave(2)
    calls = cluster.trap(changer.name, "sm-0", count=math.inf, holds=False)
    join, query = cluster.spawn(changer.ask(Join(2, ["x"]))), cluster.spawn(at[0].ask(NEWEST))
    await at[1].join(3)
    hint = "it knows only sm-0, which reaches no other master"
    with catches(
        wrong="a master that answers without a majority, even a retry or a request that seems to change nothing."
    ):
        await masters.unanswered(join, "Join(2) by mck-0", hint, within=A_WHILE / 2)
        calls.close()
        for call in calls.caught:
            call.hang_up()
        await masters.unanswered(join, "Join(2) by mck-0", hint, within=1.5 * A_WHILE)  # a pause may take a second
        await masters.unanswered(query, f"Query(-1) by {at[0].name}", hint, within=0.0)
    await at[2].join(4)
    await at[1].check_groups(1, 3, 4)
    masters.part("012")
    await masters.finish(join, "Join(2) by mck-0, after the partition had ended,")
    await masters.finish(query, f"Query(-1) by {at[0].name}, after the partition had ended,")
    for ck in at:
        await ck.check_groups(1, 2, 3, 4)
    await check_masters(masters)


@graded(part="A+", points=0.5, within=90.0, rules="A1 A4 A5", symptom="wrong")
async def test_changes_at_a_master_that_is_behind(cluster: Cluster) -> None:
    """A Move or Leave at a master that is behind changes the newest configuration.

    Three times, sm-2 is cut off, misses some changes, and gets a request that depends on them: a Move to a group that
    it does not know, a Move that seems unnecessary to it, and a Leave of a group that it does not know. Then it is
    connected again.
    """
    masters = await Masters.start(cluster)
    ck, _, behind = await masters.clerk_each()
    await behind.join(1)
    turns: list[tuple[list[Change], Change]] = [
        ([Join(2, ["b"]), Move(0, 2), Move(1, 1)], Move(1, 2)),
        ([Move(0, 1), Move(1, 1)], Move(1, 2)),
        ([Join(3, ["c"])], Leave(3)),
    ]
    with catches(wrong="a master that checks a change, or computes its result, before the change is in the log."):
        for missed, change in turns:
            await cluster.cut_off("sm-2", masters.names)
            for each in missed:
                await ck.do(each)
            request = cluster.spawn(behind.do(change))
            await cluster.finishes(request, A_WHILE / 5)
            masters.part("012")
            await request
            await check_masters(masters)


@graded(part="A+", points=1, within=60.0, rules="A5")
async def test_fresh_query_after_a_partition(cluster: Cluster) -> None:
    """A master that was cut off returns the newest configuration, as soon as it answers again.

    Each master in turn misses nine changes and gets a Query right after it is connected again.
    """
    masters = await Masters.start(cluster)
    at = await masters.clerk_each()
    with catches(
        wrong="a Query that is answered while the master is still catching up.", hang="a master that does not catch up."
    ):
        for turn in range(6):
            behind = turn % 3
            others = [number for number in range(3) if number != behind]
            masters.part(str(behind), "".join(map(str, others)))
            gids = range(10 * turn + 1, 10 * turn + 6)
            for gid in gids:
                await at[cluster.random.choice(others)].join(gid)
            for gid in gids[:-1]:
                await at[cluster.random.choice(others)].leave(gid)
            masters.part("012")
            await at[behind].check_groups(*range(5, 10 * turn + 6, 10))
    await check_masters(masters)


@graded(part="A+", points=1, within=60.0, rules="A5", symptom="wrong")
async def test_master_that_slept(cluster: Cluster) -> None:
    """A master that was paused returns no old configuration.

    At first, sm-0 answers all requests. Then it is paused (SIGSTOP) for three seconds, and the other masters let group
    2 join. When sm-0 resumes, a Query is waiting for it, and the messages from the other masters are still delayed. In
    the end, each master gets a Query. If calls need no timeout in your course, sm-0 is also cut off, so that nobody
    waits for it.
    """
    masters = await Masters.start(cluster)
    old, new = await masters.clerk("mck-old", 0), await masters.clerk("mck-new", 1, 2)
    await old.join(1)
    await old.check_groups(1)
    if not calls_time_out(cluster.parameters):
        await cluster.cut_off("sm-0", masters.names)
    cluster.pause("sm-0")
    for name in ("sm-1", "sm-2"):
        cluster.hold(name, "sm-0")
    with about(rules="A10 A13"):
        await new.join(2)
    await cluster.sleep(3 * A_WHILE)
    query = cluster.spawn(old.ask(NEWEST))
    await cluster.sleep(A_WHILE / 5)
    cluster.resume("sm-0")
    await cluster.finishes(query, A_WHILE)
    for name in ("sm-1", "sm-2"):
        cluster.release(name, "sm-0")
    masters.part("012")
    config = await masters.finish(query, "Query(-1) by mck-old, whose master had resumed,")
    assert config is not None
    with (
        catches(wrong="a master that answers from its own data because it does not notice the pause."),
        old.about_config(),
    ):
        expect_groups(config, [1, 2])
    await check_masters(masters)


@graded(part="A+", points=0.5, within=120.0, rules="A8 A14", symptom="hang")
async def test_lagging_master_catches_up(cluster: Cluster) -> None:
    """A master that was cut off catches up without any requests.

    sm-2 misses many changes, which the others must keep for it. Then it is connected again, and no clerk sends it a
    request. sm-2 must still catch up, so that the others can forget the changes.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck", 0, 1)
    await ck.join(1)
    await ck.join(2)
    masters.part("01", "2")
    before = await masters.lowest("sm-0")
    for turn in range(45):
        await ck.join(100 + turn)
        await ck.leave(100 + turn)
    masters.part("012")
    others = ["sm-0", "sm-1"]
    lowest: list[int] = []

    async def have_forgotten() -> bool:
        lowest[:] = [await masters.lowest(name) for name in others]
        return min(lowest) > before + 30

    async def join_more() -> None:
        for gid in range(4, 8):
            await (await masters.clerk_at(gid % 2)).join(gid)

    with catches(hang="a master that catches up only when it gets a request, or hears of a new change."):
        if not await catches_up(cluster, "sm-2", others, have_forgotten, join_more):
            with about(servers=masters.names):
                raise NotInTime(
                    f"long after sm-2 was connected again, Min() was {lowest[0]} at sm-0 and {lowest[1]} at "
                    f"sm-1, expected more than {before + 30}"
                )


@graded(part="A+", points=0.5, within=60.0, rules="A10")
async def test_masters_die(cluster: Cluster) -> None:
    """Two of five masters die, and clerks find the others.

    The first request after the first death comes from a clerk that knows only sm-1. If calls need a timeout in your
    course, one request is held back, and a third master hangs (SIGSTOP) for a while. In the end, each living master
    gets a Query. Also looks for: changes that are lost when a master dies.
    """
    masters = await Masters.start(cluster, 5)
    ck = await masters.clerk("mck-1", 0, 1, 2, 3, 4)
    await ck.join(1)
    if calls_time_out(cluster.parameters):
        await expect_timeout(ck)
    at = await masters.clerk_each()
    for each in at:
        await each.check_groups(1)
    await cluster.sleep(A_WHILE / 2)  # an open instance would make the others take over without a request
    await cluster.kill("sm-0")
    await at[1].check_groups(1)
    await ck.join(2)
    if calls_time_out(cluster.parameters):
        cluster.pause("sm-1")
    else:
        await cluster.kill("sm-1")
    new = await masters.clerk("mck-2", 0, 1, 2, 3, 4)
    with catches(hang="a clerk or master that waits for a dead master, or too long for one that hangs."):
        for gid, clerk in ((3, new), (4, ck)):
            with about(rules="A10 A13"):
                await clerk.join(gid)
            await clerk.check_groups(*range(1, gid + 1))
    if calls_time_out(cluster.parameters):
        cluster.resume("sm-1")
        await cluster.kill("sm-2")
    await ck.leave(1)
    await new.check_groups(2, 3, 4)
    await check_masters(masters)


@graded(part="A+", points=1, within=60.0, rules="A10", symptom="wrong")
async def test_dead_majority(cluster: Cluster) -> None:
    """One of three masters alone answers nothing.

    sm-0 dies. Then sm-1 hangs for five seconds, and dies, too.
    """
    masters = await Masters.start(cluster)
    ck, other = await masters.clerk("mck-1", 2), await masters.clerk("mck-2", 2)
    await ck.join(1)
    await cluster.kill("sm-0")
    await ck.join(2)
    cluster.pause("sm-1")
    join, query = cluster.spawn(ck.ask(Join(3, ["x"]))), cluster.spawn(other.ask(NEWEST))
    with catches(
        wrong="a master that accepts its own vote as a majority when the others are dead; a master that takes a "
        "timeout for a vote."
    ):
        await masters.unanswered(join, "Join(3) by mck-1", "sm-0 is dead and sm-1 hangs", within=A_LONG_WHILE)
        await cluster.kill("sm-1")
        await masters.unanswered(join, "Join(3) by mck-1", "two of three masters are dead", within=2 * A_WHILE)
        await masters.unanswered(query, "Query(-1) by mck-2", "two of three masters are dead", within=0.0)
    cluster.cancel(join, query)


@graded(part="A+", points=1, within=90.0, rules="A11", symptom="wrong")
async def test_master_that_lost_its_memory(cluster: Cluster) -> None:
    """A master that lost its memory does not count towards a majority, and gives no wrong answer.

    sm-0 and sm-2 let group 1 join while sm-1 is cut off. Then sm-2 restarts without memory, and sm-0 is cut off.
    Neither sm-1 nor sm-2 knows about group 1. Then sm-2 restarts a second time. In the end, a new clerk asks sm-2
    first. sm-2 need not answer, but any answer must be right. Also looks for: a clerk that stays with a master that
    refuses.
    """
    masters = await Masters.start(cluster)
    at = await masters.clerk_each()
    await at[1].join(2)
    masters.part("02", "1")
    await at[0].join(1)
    await cluster.kill("sm-2")
    masters.part("12", "0")
    await cluster.restart("sm-2")
    query = cluster.spawn(at[1].ask(NEWEST))
    await cluster.finishes(query, 2 * A_WHILE)
    await cluster.kill("sm-2")
    await cluster.restart("sm-2")
    await cluster.finishes(query, 2 * A_WHILE)
    masters.part("012")
    config = await masters.finish(query, f"Query(-1) by {at[1].name}, after the partition had ended,")
    assert config is not None
    with catches(wrong="a restarted master that votes, or that answers from its empty state."), at[1].about_config():
        expect_groups(config, [1, 2])
    if calls_time_out(cluster.parameters):
        await (await masters.clerk("mck", 2, 0, 1)).join(3)
    await check_masters(masters, restarted=["sm-2"])


@graded(part="A+", points=0.5, within=120.0, rules="A11 A2 A6", symptom="wrong")
async def test_configurations_of_a_restarted_master(cluster: Cluster) -> None:
    """A restarted master has the same old configurations as the others, and divides the shards as they do.

    sm-2 restarts when the start of the log is forgotten. Then many groups join and leave. sm-2 need not answer Queries,
    but if it does, it must return the same configurations as the others do without it.
    """
    masters = await Masters.start(cluster)
    at = await masters.clerk_each()
    for gid in (3, 1, 2):
        await at[gid % 3].join(gid)
    await masters.restart_after_forgetting(2)
    await make_ties(at[0])
    configs = await at[0].history()
    with catches(wrong="a master that gets back only a part of the state."):
        await masters.check_restarted("sm-2", configs)
    with catches(wrong="ties that are broken by an order which differs between masters."):
        await masters.check_without(2, configs)


@graded(part="A+", points=0.5, within=120.0, rules="A8 A7 A9", symptom="wrong")
async def test_memory(cluster: Cluster) -> None:
    """The memory of a master grows only with the number of configurations.

    Four clerks send six hundred requests that make no new configuration: Queries and repeated Joins. Looks for: a
    master that stores all requests forever; instances that are never forgotten. Only the simulation can see a leak of a
    few bytes for each request, such as its number. That check does not count for points.
    """
    masters = await Masters.start(cluster)
    clerks = [await masters.clerk(f"mck-{number}", number % 3) for number in range(4)]
    await clerks[0].join(1)
    allowed = small_slack(cluster) if cluster.world == "sim" else 20 * MEGABYTE
    # A master may still hold its last few requests. But the three hundred Joins together must be far above the limit.
    length = allowed // 20 if cluster.world == "sim" else 100_000

    async def ask(ck: Clerk) -> None:
        await cluster.call(ck.name, NEWEST, timeout=None)
        await cluster.call(ck.name, Join(1, [random_text(cluster, length)]), timeout=None)

    async def ask_all(count: int) -> None:
        # The clerks keep in step, because a master whose clerks finish early may fall hundreds of instances behind.
        # It may then catch up with a goroutine for each instance, and Go never frees their records. That is no leak.
        for _ in range(count):
            await cluster.gather(*map(ask, clerks))
        for ck in 3 * clerks[:3]:  # each master applies everything, and new agreements tell the others that it is done
            await cluster.call(ck.name, NEWEST, timeout=None)
            await cluster.call(ck.name, Join(1, ["x"]), timeout=None)

    await ask_all(25)
    await cluster.sleep(2 * A_WHILE)
    before = await live_memory(cluster, masters.names)
    await ask_all(75)
    with catches(wrong="a master that stores all requests forever; instances that are never forgotten."):
        await until_freed(
            cluster,
            before,
            allowed,
            "the last 600 requests by 4 clerks",
            "these requests made no new configuration",
        )
    await clerks[0].check_groups(1)


# --- everything at once ----------------------------------------------------------------------------------------------


@graded(part="A+", points=0.5, within=180.0, rules="A9 A10")
async def test_masters_in_a_storm(cluster: Cluster) -> None:
    """Whatever happens to five masters, those that survive have one common history.

    Clerks continue while links, messages and masters fail in many ways, and two masters die. Then all others
    recover, and every request must be answered. Each change must have been made exactly once, between its request and
    its answer. Looks for: mistakes that no other test looks for.
    """
    masters = await Masters.start(cluster, 5)
    storm = Storm(cluster, masters.names, deaths=2)
    clerks = await five_clerks(masters)
    turns, over = Turns(masters), asyncio.Event()
    await turns.prepare(clerks[0])
    busy = [cluster.spawn(turns.go_on(ck, over)) for ck in clerks]
    await storm.rage(6.0)
    over.set()
    await check_master_recovery(masters, busy, clerks[0])


@graded(part="A+", points=0.5, within=90.0, rules="A9 A10 A11 A13")
async def test_attack_without_rules(cluster: Cluster) -> None:
    """No failure at any moment makes two masters disagree about a configuration.

    Masters die, restart and are paused, and links fail. Several of these failures happen at the same time. No two
    Queries for the same number may return different groups. Then all failures end. If a majority never died, every
    request must be answered. Each change must have taken effect once. A restarted master need not answer. Looks for:
    mistakes that need two failures at the same time; a master that gets its state from another master and then differs
    from it.
    """
    random = cluster.random
    masters = await Masters.start(cluster, random.choice([3, 3, 5]))
    few = random.sample(masters.names, len(masters.names) // 2)
    attack = Attack(cluster, masters.names if random.random() < 0.3 else few)
    clerks = (await five_clerks(masters))[:3]
    reader = await masters.clerk("reader")  # it may need the masters to start, and they may not survive
    await clerks[0].query()  # after the failures, there may be no more answers
    turns, over = Turns(masters), asyncio.Event()
    await turns.prepare(clerks[0])
    busy = [cluster.spawn(turns.go_on(ck, over)) for ck in clerks]
    await attack.rage(3.0 * 10 ** random.uniform(-1.0, 0.0))
    over.set()
    await check_master_recovery(masters, busy, reader)
