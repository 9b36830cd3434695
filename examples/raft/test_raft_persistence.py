"""Step C: peers with disks die and restart. None takes a snapshot."""

import asyncio

from raft_helpers import Group, peers
from raft_messages import AppendEntries, Entry, RequestVote
from raft_stage import MOMENT, REAL, SLOW, about_reply, commands_of, die_while_saving, entries, stage

from labs.testing import EVIL, UNRELIABLE, Cluster, DiskFaults, Faults, Storm, graded

SUITE = "raft"


# --- real peers ------------------------------------------------------------------------------------------------------


@graded(part="C", points=1.5, within=120.0, rules="C1")
async def test_restarts(cluster: Cluster) -> None:
    """The log survives when any peers restart, or all.

    In the end, only a restarted follower has the newest entry. Catches: a log that is not saved, or not read.
    """
    async with peers(cluster, 3, disks=True) as group:
        await group.agree("a")
        await group.restart(*group.names)
        await group.agree("b")
        await group.restart(await group.leader())
        await group.agree("c")
        leader = await group.leader()
        behind, ahead = group.others(leader)
        group.cut_off(behind)
        await group.agree("d")
        await group.kill(leader, ahead)
        group.connect(behind)
        await group.restart(ahead)
        await group.agree("e")
        await group.restart(leader)
        await group.agree("f")


@graded(part="C", points=1, within=180.0, rules="C1")
async def test_rolling_restarts(cluster: Cluster) -> None:
    """Five peers die in turns, so that each majority shares one peer with the last.

    Catches: entries that only some peers have saved.
    """
    async with peers(cluster, 5, disks=True) as group:
        for turn in range(5):
            await group.agree(f"all {turn}")
            leader = await group.leader()
            first, second, *rest = group.others(leader)
            await group.kill(first, second)
            await group.agree(f"three {turn}")
            await group.kill(leader, *rest)
            await group.restart(first, second, rest[0])
            await group.agree(f"others {turn}")
            await group.restart(leader, rest[1])


@graded(part="C", points=1, within=180.0, rules="B1 B6")
async def test_unreliable_agreement(cluster: Cluster) -> None:
    """Five peers agree on five commands at a time, while messages get lost.

    Catches: a leader that does not send again; concurrent commands that disturb each other.
    """
    async with peers(cluster, 5, disks=True) as group:
        group.tap(UNRELIABLE)
        for turn in range(15):
            leader = await group.leader()
            await cluster.gather(*(group.agree(f"{turn}.{number}", [leader], 20.0) for number in range(5)))
        await group.agree("last", within=20.0)


@graded(part="C", points=1, within=180.0, rules="B5 C1")
async def test_leaders_die(cluster: Cluster) -> None:
    """Leaders die just after they have got a command.

    This leaves entries of many terms on some peers each, as in Figure 8. Catches: committed entries that are replaced.
    """
    async with peers(cluster, 5, disks=True) as group:
        for turn in range(10):
            leader = await group.leader()
            await group.submit(leader, str(turn))
            await cluster.sleep(cluster.random.uniform(0.0, cluster.random.choice([0.003, 0.013, 0.2])))
            await group.kill(leader)
            if len(group.connected) < 3:
                await group.restart(cluster.random.choice(group.others(*group.connected)))
        await group.restart(*group.others(*group.connected))
        await group.agree("before all restart")
        await group.restart(*group.names)
        await group.agree("last")


@graded(part="C", points=1, within=180.0, rules="A5 B5 B6")
async def test_leaders_are_cut_off(cluster: Cluster) -> None:
    """Leaders are cut off again and again, while messages are lost or come two seconds late.

    Catches: late replies that are believed; committed entries that are replaced.
    """
    async with peers(cluster, 5, disks=True) as group:
        random, end = cluster.random, cluster.now() + 8.0
        group.tap(Faults(request_lost=0.1, reply_lost=0.1, reorder=0.3, reorder_window=2.0))
        while cluster.now() < end:
            leader = await group.offer(f"{cluster.now():.3f}")
            await cluster.sleep(random.uniform(0.01, random.choice([0.05, 0.05, 0.3])))
            if leader and random.random() < 0.5:
                group.cut_off(leader)
            if len(group.connected) < 3:
                group.connect(random.choice(group.others(*group.connected)))
        group.tap(UNRELIABLE)
        group.connect(*group.names)
        await group.agree("last", within=20.0)


async def storm(group: Group, faults: Faults | None = None) -> None:
    """Offer commands during a storm with restarts. Afterwards the peers must agree again."""
    cluster, over = group.cluster, asyncio.Event()

    async def offer() -> None:
        while not over.is_set():
            await group.offer(f"{cluster.now():.3f}")
            await cluster.sleep(0.05)

    await group.agree("first")
    if faults:
        group.tap(faults)
    group.is_stormy = True
    offering = cluster.spawn(offer())
    await Storm(cluster, group.names, deaths=4, slowness=2.0, restarts=True).rage(6.0)
    over.set()
    await offering
    group.is_stormy = False
    await group.restart(*group.names)
    await group.agree("last", within=20.0)


@graded(part="C", points=1, within=180.0, rules="B1 C1")
async def test_storm(cluster: Cluster) -> None:
    """Five peers stay safe through random partitions, pauses and restarts.

    Looks for: mistakes that no other test looks for.
    """
    async with peers(cluster, 5, disks=True) as group:
        await storm(group)


@graded(part="C", points=1, within=180.0, rules="B1 C1")
async def test_storm_with_a_bad_network(cluster: Cluster) -> None:
    """Three peers stay safe through random faults that begin with lost, doubled and late messages.

    Catches: a request or a vote that has an effect twice.
    """
    async with peers(cluster, 3, disks=True) as group:
        await storm(group, EVIL)


# --- one peer among puppets ------------------------------------------------------------------------------------------


@graded(part="C", points=1, within=60.0, rules="C1", symptom="wrong")
async def test_vote_survives(cluster: Cluster) -> None:
    """A peer that restarts still knows its term and its vote.

    Catches: a term or a vote that is not synced before the reply; a vote that is saved only together with a new term.
    """
    async with stage(cluster, disk=True) as it:
        await it.give(entries(1, "a"))
        term = await it.new_term()
        await it.ask_vote(term, "p2")  # refused, because its log is empty
        await it.group.restart(REAL)
        assert (await it.state()).term >= term, f"{REAL} had replied in term {term}, and forgot it (Figure 2, State)"
        term = await it.new_term()
        await it.ask_vote(term, "p2")
        vote = await it.ask_vote(term, "p3", (1, 1))
        await it.group.restart(REAL)
        with about_reply(RequestVote):
            assert not (vote.granted and (await it.ask_vote(term, "p2", (1, 1))).granted), (
                f"{REAL} voted for p3, restarted, and voted for p2 in the same term {term} (Figure 2, State)"
            )


@graded(part="C", points=1.5, within=60.0, rules="C1", symptom="wrong")
async def test_acknowledged_entries_survive(cluster: Cluster) -> None:
    """A follower that restarts has all entries that it has acknowledged.

    Catches: entries that are not synced before the reply; a log that is saved only when it gets longer; a repeated
    request that is answered while the first one still waits for the disk; a change during a sync that counts as saved.
    """
    async with stage(cluster, disk=True) as it:
        await it.give(entries(1, "ab"))
        await it.group.restart(REAL)
        hint = "they were acknowledged before the restart (Figure 2, State)"
        await it.expect_log("ab", hint)
        await it.new_term()
        await it.append((1, 1))
        cluster.disturb_disk(REAL, SLOW)
        copies = [cluster.spawn(it.append((1, 1), entries(2, "x"))) for _ in range(2)]
        await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
        cluster.cancel(*copies)
        await cluster.kill(REAL)
        await it.group.restart(REAL)
        await it.expect_log("ax", hint)
        await it.append((2, 2))
        first = cluster.spawn(it.append((2, 2), entries(2, "y")))
        await cluster.sleep(SLOW.delay / 2)
        await it.append((2, 2), entries(2, "yz"))
        await first
        await it.group.restart(REAL)
        await it.expect_log("axyz", hint)


@graded(part="C", points=1, within=60.0, rules="C1", symptom="wrong")
async def test_candidate_saves_before_it_asks(cluster: Cluster) -> None:
    """A candidate saves its term and its own vote before it asks for others.

    Catches: requests that leave before the sync has ended.
    """
    async with stage(cluster, disk=True) as it:
        await it.append((0, 0))
        cluster.disturb_disk(REAL, SLOW)
        asked = await it.wait_for(lambda call: call.request.term > it.term, "an election (§5.2)", "p2")
        await it.crash()
        term = asked.request.term
        with about_reply(RequestVote):
            assert not (await it.ask_vote(term, "p3")).granted, (
                f"{REAL} was a candidate in term {term}, restarted, and voted for p3 in that term (Figure 2, State)"
            )


@graded(part="C", points=1, within=60.0, rules="C1 C3", symptom="wrong")
async def test_leader_saves_before_it_counts_itself(cluster: Cluster) -> None:
    """A leader commits an entry only if its own copy is on the disk, or it does not count that copy.

    A command comes while the one before is being saved. Catches: a request that is made after the sync, and so has
    entries that the sync did not cover.
    """
    async with stage(cluster, disk=True) as it:
        await it.elect()
        log: list[Entry] = []
        await it.submit("a")
        await it.replicate("p2", log, "a")
        cluster.disturb_disk(REAL, DiskFaults(delay=0.2, loses_unsynced=True))
        await it.submit("b")
        await cluster.sleep(0.15)
        await it.submit("c")
        await it.follow("p2", log, lambda: "c" in it.group.watch.commands.values(), f'{REAL} to commit "c" (§5.3)')
        await it.crash()
        assert "c" in commands_of((await it.state()).log), (
            f'{REAL} applied "c" and restarted. Now only p2 has it, which is no majority (Figure 2, State)'
        )


@graded(part="C", points=1, within=120.0, rules="C2", symptom="wrong")
async def test_death_while_saving(cluster: Cluster) -> None:
    """A peer that dies while it saves keeps what it had before.

    Catches: a file that is overwritten in place; a rename before the sync; half a record that cannot be read.
    """
    async with stage(cluster, disk=True) as it:
        await it.give(entries(1, "ab"))
        async for moment in die_while_saving(it, lambda turn: it.append((2, 1), [Entry(2 + turn, "x" * 100)])):
            log = commands_of((await it.state()).log)
            assert log[:2] == ["a", "b"], f"the log of {REAL} no longer begins with a and b. It died {moment}"


@graded(part="C", points=1, within=60.0, rules="B1 C3", symptom="wrong")
async def test_slow_disk_applies_once(cluster: Cluster) -> None:
    """Requests that wait for a slow disk together apply each entry once.

    Catches: several tasks that apply entries, with an `await` between choosing and applying them.
    """
    async with stage(cluster, disk=True) as it:
        await it.append((0, 0))
        cluster.disturb_disk(REAL, SLOW)
        await cluster.gather(*(it.append((0, 0), entries(1, "abcd"[:count]), count) for count in range(1, 5)))
        await it.until_applied(4)
        await cluster.sleep(MOMENT)


@graded(part="C", points=1, within=60.0, rules="A3 C3", symptom="wrong")
async def test_deposed_while_saving(cluster: Cluster) -> None:
    """A leader that is deposed while it waits for its disk sends nothing in the new term.

    Catches: a peer that checks that it leads before an `await`, and reads its term after it.
    """
    async with stage(cluster, disk=True) as it:
        await it.elect()
        cluster.disturb_disk(REAL, DiskFaults(delay=0.1))
        await it.submit("a")
        term = it.term = (await it.state()).term + 10
        await cluster.sleep(0.02)
        await cluster.call(REAL, RequestVote(term, "p3", 0, 0))
        await cluster.sleep(MOMENT)
        for call in await it.calls():
            assert not (isinstance(call.request, AppendEntries) and call.request.term >= term), (
                f"{REAL} sent AppendEntries in term {call.request.term}, which it has not won (Election Safety, §5.2)"
            )
