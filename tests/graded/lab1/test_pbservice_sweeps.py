"""Sweeps of the primary/backup service: each kind of message that your solution sends is stopped in turn.

A sweep first watches one action without faults. Then it plays episodes, each with new servers: it holds, loses or
repeats one message of the action, lets something happen meanwhile, and lets the message go on. At the end it reads at
the primary, restarts it, and reads at the backup. All answers must be linearizable.
"""

from pbservice_stage import KEY, Pair

from labs.testing import Cluster, graded

SUITE = "pbservice"


@graded(part="B+", points=1, within=60.0, rules="B2 B9", episodes=34, long=True)
async def test_sweep_of_an_append(cluster: Cluster) -> None:
    """Each step of an Append may be stopped while the view changes.

    ck-1 appends, with pb-1 as primary and pb-2 as backup. Looks for: code after an `await` that relies on the view from
    before; a retry or a late message that is executed again.
    """
    stage = await Pair.start(cluster)
    await stage.sweep(stage.write(stage.ck, KEY), *stage.meanwhiles)
    await stage.check()


@graded(part="B+", points=1, within=60.0, rules="B3 B9", episodes=20, long=True)
async def test_sweep_of_a_get(cluster: Cluster) -> None:
    """Each step of a Get may be stopped while the view changes.

    ck-1 reads, with pb-1 as primary and pb-2 as backup. Looks for: a confirmation from an old view, or for another Get,
    that is taken as permission to answer.
    """
    stage = await Pair.start(cluster)
    await stage.add_second_reader()
    await stage.sweep(stage.read(stage.ck, KEY), *stage.meanwhiles)
    await stage.check()


@graded(part="B+", points=1, within=60.0, rules="B5 B9", episodes=28, long=True)
async def test_sweep_of_a_new_backup(cluster: Cluster) -> None:
    """Each step that brings a new backup up to date may be stopped while the view changes.

    pb-2 becomes the backup of pb-1, and ck-1 appends. Looks for: a transfer that counts for another view or another
    life of the backup; old data that replaces new data.
    """
    stage = await Pair.start(cluster, backup=False)
    await stage.sweep(stage.add_backup(), *stage.meanwhiles, until=stage.until_replicated)
    await stage.check()


@graded(part="B+", points=1, within=60.0, rules="B8 B9", episodes=18, long=True)
async def test_sweep_of_a_takeover(cluster: Cluster) -> None:
    """Each step of a takeover may be stopped while the view changes again.

    pb-1 restarts, pb-2 takes over with pb-1 as its backup, and ck-1 puts a value. Looks for: state from an earlier role
    that a server still uses in its new one.
    """
    stage = await Pair.start(cluster)
    await stage.sweep(stage.restart_primary(), *stage.meanwhiles, until=stage.until_replicated)
    await stage.check()


@graded(part="B+", points=0.5, within=120.0, rules="B2 B5 B6", episodes=3, long=True, unhurried=True)
async def test_sweep_with_a_long_wait(cluster: Cluster) -> None:
    """Each step of a transfer and an Append may be stopped for ten seconds.

    pb-2 becomes the backup of pb-1, and ck-1 appends. Afterwards, the primary dies or restarts. Looks for: a clerk or
    server that gives up after some tries, or that begins again with a new request number; a primary that answers
    without its backup in the end.
    """
    stage = await Pair.start(cluster, backup=False)
    await stage.sweep(stage.add_backup(), *stage.long_meanwhiles, until=stage.append_after_the_transfer)
    await stage.check_after_a_long_time()
