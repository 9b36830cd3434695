"""Step D: snapshots. With real peers, the machine takes one after every ten entries."""

from raft_helpers import Group, peers
from raft_messages import AppendEntries, Entry, InstallSnapshot
from raft_stage import MOMENT, REAL, SLOW, Call, Stage, about_reply, commands_of, die_while_saving, entries, stage

from labs.testing import NONE, UNRELIABLE, Cluster, Faults, about, graded, random_text, shown

SUITE = "raft"
EVERY = 10


# --- real peers ------------------------------------------------------------------------------------------------------


async def many(group: Group, count: int, length: int = 8) -> None:
    """Let the connected peers apply about this many commands."""
    leader = await group.leader()
    for _ in range(count - 1):
        await group.submit(leader, random_text(group.cluster, length))
    await group.agree(random_text(group.cluster, length), within=20.0)


@graded(part="D", points=1, within=120.0, rules="D1")
async def test_log_stays_short(cluster: Cluster) -> None:
    """Snapshots keep the log and the disk small.

    Catches: entries that stay in memory or on the disk; indexes that are wrong once the log begins later.
    """
    async with peers(cluster, 3, disks=True, snapshot_every=EVERY) as group:
        for _ in range(12):
            await many(group, 13, length=100)
        await group.agree("last")
        await cluster.sleep(MOMENT)
        for name in group.names:
            length, size = len((await group.state(name)).log), cluster.disks[name].size
            with about(servers=[name]):
                assert length <= 2 * EVERY, f"{name} keeps {length} entries, with a snapshot after every ten (§7)"
                assert size <= 6000, f"{name} has {size:,} bytes on its disk, and 6,000 are allowed (§7)"


async def fall_behind(cluster: Cluster, faults: Faults, by_dying: bool) -> None:
    """Again and again, let a peer miss entries that the others then have only in their snapshots."""
    async with peers(cluster, 3, disks=True, snapshot_every=EVERY) as group:
        group.tap(faults)
        for turn in range(5):
            leader = await group.leader()
            victim = leader if turn % 3 == 1 else group.others(leader)[turn % 2]
            if by_dying:
                await group.kill(victim)
            else:
                group.cut_off(victim)
            await many(group, cluster.random.randint(EVERY + 1, 2 * EVERY))
            if by_dying:
                await group.restart(victim)
            group.connect(victim)
            await group.agree(f"back {turn}", within=20.0)


@graded(part="D", points=1, within=180.0, rules="D2")
async def test_snapshot_after_a_partition(cluster: Cluster) -> None:
    """A peer that was cut off gets a snapshot.

    Catches: a leader that sends no snapshot, or does not go on after it; a snapshot that does not reach the machine.
    """
    await fall_behind(cluster, NONE, by_dying=False)


@graded(part="D", points=1, within=180.0, rules="D2")
async def test_snapshot_after_a_partition_unreliable(cluster: Cluster) -> None:
    """A peer that was cut off gets a snapshot, while messages get lost.

    Catches: a snapshot that is not sent again, or is installed twice.
    """
    await fall_behind(cluster, UNRELIABLE, by_dying=False)


@graded(part="D", points=1, within=180.0, rules="D2 D4")
async def test_snapshot_after_a_restart(cluster: Cluster) -> None:
    """A peer that was dead gets a snapshot.

    Catches: a restarted peer that applies from index 1, or does not give its own snapshot to the machine.
    """
    await fall_behind(cluster, NONE, by_dying=True)


@graded(part="D", points=1, within=180.0, rules="D2 D4")
async def test_snapshot_after_a_restart_unreliable(cluster: Cluster) -> None:
    """A peer that was dead gets a snapshot, while messages get lost.

    Looks for: mistakes that need a restart and a lost message together.
    """
    await fall_behind(cluster, UNRELIABLE, by_dying=True)


@graded(part="D", points=2, within=180.0, rules="D4")
async def test_all_restart_with_snapshots(cluster: Cluster) -> None:
    """All peers restart from their snapshots, also twice in a row.

    Catches: a snapshot that is not saved; a save after a restart that drops it.
    """
    async with peers(cluster, 3, disks=True, snapshot_every=EVERY) as group:
        for turn in range(2):
            await many(group, EVERY + 2)
            for again in "ab":
                await group.restart(*group.names)
                await group.agree(f"{turn}{again}")


# --- one peer among puppets ------------------------------------------------------------------------------------------


async def expect_after_snapshot(it: Stage, index: int, commands: str, hint: str) -> None:
    """Check the real peer's snapshot, and the commands after it."""
    state = await it.state()
    log = commands_of(state.log)
    assert (state.snapshot_index, log) == (index, [*commands]), (
        f"{REAL} has a snapshot of index {state.snapshot_index} and then {shown(log)}, expected {index} and "
        f"{[*commands]}: {hint}"
    )


@graded(part="D", points=1.5, within=60.0, rules="D3", symptom="wrong")
async def test_old_snapshot(cluster: Cluster) -> None:
    """A late snapshot does not move a peer backwards.

    Catches: a snapshot that is installed although the peer has applied more.
    """
    async with stage(cluster, disk=True) as it:
        await it.give(entries(1, "abcdef"), commit=6)
        await it.until_applied(6)
        await it.install(3, 1, it.group.watch.digest(3))
        await cluster.sleep(MOMENT)
        reply = await it.append((6, 1), entries(1, "g"), commit=7)
        with about_reply(AppendEntries):
            assert reply.success, f"after a late snapshot of index 3, {REAL} refused entry 7 (Figure 13, step 6)"
        await it.until_applied(7)
        await it.install(20, 1, "newer")
        await it.until_applied(20)
        await it.install(10, 1, "older")
        await cluster.sleep(MOMENT)
        await expect_after_snapshot(it, 20, "", "a late snapshot must not replace a newer one (§7)")


@graded(part="D", points=1.5, within=60.0, rules="D3")
async def test_entries_around_a_snapshot(cluster: Cluster) -> None:
    """Entries stay if they continue a snapshot, and go if they do not.

    Catches: acknowledged entries that a snapshot removes; wrong ones that it leaves; a late request that reaches back
    into the snapshot; a vote that ignores the snapshot.
    """
    async with stage(cluster, disk=True) as it:
        await it.give(entries(1, "abcdef"))
        await it.install(2, 1, "two")
        await it.until_applied(2)
        log = commands_of((await it.state()).log)
        assert log[-4:] == [*"cdef"], (
            f"the log of {REAL} has {shown(log)}, but c to f were acknowledged and continue the snapshot (Figure 13)"
        )
        await it.new_term()
        await it.install(4, 2, "four")
        await it.until_applied(4)
        await expect_after_snapshot(it, 4, "", "its entry 4 had another term (Figure 13, step 7)")
        await it.append((4, 2), entries(2, "z"))
        await it.append((1, 1), [Entry(1, "b"), *entries(2, "xy")])
        await expect_after_snapshot(it, 4, "z", "the late request had only entries that are in the snapshot (§7)")
        await it.install(9, 2, "nine")
        for last, granted in ((8, 2), False), ((20, 1), False), ((9, 2), True):
            await it.expect_vote(last, granted, "its own snapshot ends at index 9 with term 2 (§5.4.1)")


@graded(part="D", points=1, within=60.0, rules="B6 D2", symptom="hang")
async def test_reply_covers_only_its_snapshot(cluster: Cluster) -> None:
    """A reply acknowledges only the snapshot of its request.

    The leader takes a newer snapshot while the reply is on its way. Catches: a `match_index` from the present snapshot.
    """
    async with stage(cluster, disk=True, snapshot_every=EVERY) as it:
        await it.elect()
        log: list[Entry] = []
        applied = it.group.watch.commands.values()

        async def commit_many(name: str) -> None:
            for number in range(EVERY + 1):
                await it.submit(f"{name}{number}")
            await it.follow("p3", log, lambda: f"{name}{EVERY}" in applied, f"{REAL} to commit its commands (§5.3)")

        def has_snapshot(call: Call) -> bool:
            return isinstance(call.request, InstallSnapshot)

        await commit_many("a")
        lost, what = len(await it.calls("p2")), f"{REAL} to send a snapshot (§7)"
        await it.follow("p2", [], lambda: any(map(has_snapshot, it.heard("p2"))), what, lambda call: call.number < lost)
        late = next(filter(has_snapshot, it.heard("p2")))
        await commit_many("b")
        await it.answer(late, True)
        await cluster.sleep(MOMENT)
        known = len(await it.calls("p2"))
        what = f"{REAL} to send its newer snapshot: p2 has acknowledged only the one of index {EVERY} (§7)"
        await it.wait_for(lambda call: call.number >= known and has_snapshot(call), what, "p2")


@graded(part="D", points=2, within=120.0, rules="C2 D4")
async def test_death_while_saving_a_snapshot(cluster: Cluster) -> None:
    """A snapshot and its log are saved together.

    The peer dies while it installs a snapshot. Catches: a log that begins at one index, with the snapshot of another;
    a snapshot that is acknowledged before it is synced.
    """
    async with stage(cluster, disk=True) as it:
        await it.append((0, 0))
        cluster.disturb_disk(REAL, SLOW)
        await it.install(10, 1, "up to 10")
        await it.group.restart(REAL)
        await expect_after_snapshot(it, 10, "", "it was acknowledged before the restart (Figure 13, step 5)")
        watch = it.group.watch
        for index in range(10, 110, 10):
            watch.expects(index, f"up to {index}")
        async for moment in die_while_saving(it, lambda turn: it.install(20 + 10 * turn, 1, f"up to {20 + 10 * turn}")):
            index = (await it.state()).snapshot_index
            assert index >= 10, f"{REAL} has lost its snapshot. It died {moment} (§7)"
            await it.until_applied(index)
