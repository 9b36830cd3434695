"""The shard master is replicated: a majority knows each answered change, and no single master is needed."""

from shardmaster_answers import check_answers, check_masters
from shardmaster_helpers import Masters, expect_groups

from common.protocol import Leave, Min
from labs.testing import A_WHILE, Cluster, Faults, about, catches, graded

SUITE = "shardmaster"


@graded(part="A+", points=1, within=90.0, rules="A10", essential=True)
async def test_any_master_may_die(cluster: Cluster) -> None:
    """The configurations survive the death of any one master.

    A group joins, and one of three masters dies. A new clerk lets a second group join, and must find both. The test
    does this three times with new masters, and kills another one each time. Looks for: configurations that only one
    master has; masters or clerks that cannot go on without a certain master.
    """
    for number in range(3):
        masters = await Masters.start(cluster, prefix=f"sm{number}")
        await (await masters.clerk(f"mck{number}-before")).join(1)
        await cluster.kill(masters.names[number])
        ck = await masters.clerk(f"mck{number}-after")
        await ck.join(2)
        config = await ck.query()
        with ck.about_config():
            expect_groups(config, [1, 2])


@graded(part="A+", points=1, within=90.0, rules="A5 A10", symptom="wrong")
async def test_master_is_cut_off_after_answering(cluster: Cluster) -> None:
    """An answered Join is kept when its master is cut off.

    A master is cut off as soon as it has answered a Join. The two others must know this Join. The master gets another
    Join, which must wait until it is connected again. Catches: a master that answers before the Join is decided.
    """
    masters = await Masters.start(cluster)
    scenarios = await masters.scenarios()
    await scenarios.leader_is_cut_off()
    check_answers(masters.asked)


@graded(part="A+", points=1, within=90.0, rules="A5 A10", symptom="wrong")
async def test_master_returns_with_an_older_request(cluster: Cluster) -> None:
    """A Join that waited in a minority replaces no answered Join.

    One master is cut off and gets a Join, while a second master answers another Join. Then the first returns, and the
    second is cut off instead. Both Joins must take effect. Catches: a master that answers although another operation
    was decided in its place in the log.
    """
    masters = await Masters.start(cluster)
    scenarios = await masters.scenarios()
    await scenarios.minority_missed_a_change()
    check_answers(masters.asked)


@graded(part="A+", points=1, within=90.0, rules="A5 A10", symptom="wrong")
async def test_masters_hear_nothing(cluster: Cluster) -> None:
    """A master that hears nothing from the others answers no Join.

    Each of three masters gets a Join, while all messages between them are held back. Then the messages arrive, and all
    Joins must take effect. Catches: a master that reports success when its wait for the others times out.
    """
    masters = await Masters.start(cluster)
    scenarios = await masters.scenarios()
    await scenarios.silence()
    check_answers(masters.asked)


@graded(part="A+", points=0.5, within=90.0, rules="A8", symptom="wrong")
async def test_min_waits_for_a_dead_master(cluster: Cluster) -> None:
    """Min does not advance while a master is dead.

    sm-2 dies, and a clerk makes ten changes. Min() at sm-0 must not follow ten more.
    """
    masters = await Masters.start(cluster)
    ck = await masters.clerk("mck", 0, 1)
    await ck.join(1)
    await cluster.kill("sm-2")
    mins = []
    for gids in (range(2, 7), range(7, 12)):
        for gid in gids:
            await ck.join(gid)
            await ck.leave(gid - 1)
        await cluster.sleep(A_WHILE)
        mins.append(await cluster.call("sm-0", Min()))
    found = [reply.seq for reply in mins]
    config = await ck.query()
    with ck.about_config():
        expect_groups(config, [11])
    with catches(wrong="a Min() that ignores the Done() values of other masters."):
        if (
            found[1] - found[0] >= 5
        ):  # it may still pass the few instances that sm-2 had applied, because it may rise late
            with about(asked="sm-0", request="Min", servers=["sm-2"], answers=reversed(mins), rules="A8 A14"):
                raise AssertionError(
                    f"Min() at sm-0 rose from {found[0]} to {found[1]} during ten more changes, although sm-2 is dead"
                )


@graded(part="A+", points=0.5, within=90.0, rules="A11 A9", symptom="wrong")
async def test_retry_at_a_restarted_master(cluster: Cluster) -> None:
    """A master that lost its memory does not execute a retry again.

    A Leave is executed, but its reply is lost, and the group joins again. Then sm-2 restarts, and the clerk retries the
    Leave there first. sm-2 need not answer, but all masters that do must still have the group.
    """
    masters = await Masters.start(cluster)
    ck, other = await masters.clerk("mck-1"), await masters.clerk("mck-2", 1)
    await other.join(1, "a")
    await other.join(2)  # this group stays
    masters.corner(ck, 0)
    cluster.tap("sm-0", Faults(reply_lost=1.0), sources=[ck.name])
    leave = cluster.spawn(ck.ask(Leave(1)))

    async def executed() -> bool:
        return 1 not in (await other.query()).groups

    await masters.until_executed(executed, "Leave(1) by mck-1")
    masters.corner(ck)
    await other.join(1, "a")
    await masters.restart_after_forgetting(2)
    masters.corner(ck, 2)
    await cluster.finishes(leave, 2 * A_WHILE)
    masters.corner(ck, 1)
    await masters.finish(leave, "Leave(1) by mck-1, which could reach sm-1,")
    with catches(
        wrong="a restarted master that fetches the configurations from the others, but not the duplicate table."
    ):
        await check_masters(masters, restarted=["sm-2"])
