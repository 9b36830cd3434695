"""Servers with disks: rules that the course's original tests do not check."""

import asyncio
from contextlib import suppress
from itertools import count

from durability_helpers import (
    A_MOMENT,
    RECOVERY,
    SHORT_SYNC,
    DurableService,
    Notebook,
    flip_bit_of,
    kill_during_sync,
    next_requests,
    next_step,
    rage_with_deaths,
    restart_twice,
    until_new_file,
)
from kvpaxos_helpers import expect_tokens, expect_value
from paxos_helpers import Peers, part

from labs.testing import (
    A_WHILE,
    ANSWER_WITHIN,
    Attack,
    Clerk,
    Cluster,
    DiskFaults,
    Faults,
    NotInTime,
    Remains,
    ServerStopped,
    about,
    graded,
    token,
    use_shared_keys,
)

SUITE = "durability"


# --- Paxos -----------------------------------------------------------------------------------------------------------


@graded(part="A+", points=1, within=90.0, rules="D1")
async def test_votes_survive(cluster: Cluster) -> None:
    """A vote survives a restart.

    px-0 and px-1 decide an instance. Before px-1 hears of the decision, it dies. It restarts with its disk, px-0 is cut
    off, and px-2 proposes another value. The test repeats this in six instances. Catches: votes that are not written to
    the disk, or only after the reply; a disk that is never synced.
    """
    peers = await Peers.start(cluster, 3, disks=True)
    cluster.disturb_disk("px-1", DiskFaults(delay=0.05, loses_unsynced=True))  # so it loses a vote that it sent early
    for seq in range(6):
        part(cluster, "01", "2")
        cluster.tap("px-1", Faults(delay=0.1), sources=["px-0"])
        await peers.propose(0, seq, "old")
        await peers.until_decided(seq, ["px-0"])
        await cluster.kill("px-1")
        part(cluster, "0", "12")
        await peers.restart_dead(1)
        cluster.untap("px-1")
        await peers.propose(2, seq, "new")
        await peers.until_decided(seq, ["px-2"])
        part(cluster, "012")


@graded(part="A+", points=1, within=120.0, rules="D1", symptom="wrong")
async def test_promises_survive(cluster: Cluster) -> None:
    """A promise survives a restart.

    px-0 proposes a value, but its messages to px-1 are late. Meanwhile px-1 and px-2 decide another value. Then px-1
    dies and restarts with its disk, px-2 is cut off, and the old messages arrive. The test repeats this in six
    instances. In three of them, the first message of px-0 arrives in time. Catches: promises that are not written to
    the disk, so that an older proposal replaces a decided value.
    """
    peers = await Peers.start(cluster, 3, disks=True)
    cluster.disturb_disk("px-1", DiskFaults(delay=0.05, loses_unsynced=True))  # so it loses an early promise
    for seq in range(0, 12, 2):
        await peers.propose(0, seq, "first")  # px-0 gets promises here, and may use them again for `seq + 1`
        await peers.until_decided(seq)
        cluster.cut("px-0", "px-2")
        cluster.cut("px-2", "px-0")
        cluster.hold("px-0", "px-1")
        await peers.propose(0, seq + 1, "old")
        if seq % 4:  # deliver the Prepare now, so the late message is an Accept
            await next_step(cluster, ("px-0", "px-1"))
        cluster.tap("px-1", Faults(delay=0.1), sources=["px-2"])
        await peers.propose(2, seq + 1, "new")
        await peers.until_decided(seq + 1, ["px-2"])
        await cluster.kill("px-1")
        part(cluster, "01", "2")
        await peers.restart_dead(1)
        cluster.release("px-0", "px-1")
        cluster.untap("px-1")
        await peers.until_decided(seq + 1, ["px-0"])
        part(cluster, "012")


@graded(part="A+", points=1, within=60.0, rules="D6 D7", symptom="wrong")
async def test_no_second_vote(cluster: Cluster) -> None:
    """Peers that lost their disks do not vote again.

    px-0, px-1 and px-2 of five decide three instances. Then px-1 and px-2 lose their disks, px-0 is cut off, and the
    others propose other values there. These proposals must wait until px-0 is back. Catches: a peer that still votes
    after it has lost its disk; a peer that votes again after it has asked only one other peer; two such peers that rely
    on each other.
    """
    peers = await Peers.start(cluster, 5, disks=True)
    part(cluster, "012", "34")
    for seq in range(3):
        await peers.propose(0, seq, "old")
        await peers.until_decided(seq, ["px-0"])
    await cluster.gather(cluster.kill("px-1"), cluster.kill("px-2"))
    part(cluster, "0", "1234")
    for number in (1, 2):
        cluster.lose_disk(f"px-{number}")
        await peers.restart_dead(number)
    for seq in range(3):
        for number in (1, 3):
            await peers.propose(number, seq, "new")
    await cluster.sleep(2 * A_WHILE)
    for seq in range(3):
        await peers.knowing(seq, peers.names[1:])  # this fails if "new" was decided
    part(cluster, "01234")
    for seq in range(3):
        await peers.until_decided(seq, ["px-3"])


@graded(part="A+", points=1, within=90.0, rules="D6 D7", symptom="wrong")
async def test_decisions_are_learned_again(cluster: Cluster) -> None:
    """A peer that lost its disk first learns what was decided.

    px-0, px-3 and px-4 of five decide two instances, and px-3 is cut off before the others hear of the second decision.
    px-0 loses its disk, and has time to ask px-1, px-2 and px-4. Then it only reaches px-1 and px-2, which have missed
    everything and propose other values. Catches: a peer that votes again without knowing what the others have accepted
    or decided.
    """
    peers = await Peers.start(cluster, 5, disks=True)
    part(cluster, "034", "12")
    await peers.propose(3, 0, "old")
    await peers.until_decided(0, ["px-0", "px-3", "px-4"])
    for name in ("px-0", "px-4"):
        cluster.tap(name, Faults(delay=0.1), sources=["px-3"])
    await peers.propose(3, 1, "old")
    await peers.until_decided(1, ["px-3"])
    await cluster.kill("px-0")
    cluster.lose_disk("px-0")
    part(cluster, "3", "04", "12")
    for name in ("px-1", "px-2"):
        cluster.join("px-0", name)
        cluster.join(name, "px-0")
    await peers.restart_dead(0)
    await cluster.sleep(RECOVERY * cluster.patience)
    part(cluster, "012", "34")
    for seq in (0, 1):
        await peers.propose(1, seq, "new")
    await cluster.sleep(A_WHILE)
    for seq in (0, 1):
        await peers.knowing(seq)  # this fails if "new" was decided
    part(cluster, "01234")
    for seq in (0, 1):
        await peers.until_decided(seq)


@graded(part="A+", points=1, within=90.0, rules="D15", symptom="wrong")
async def test_vote_on_a_lost_disk(cluster: Cluster) -> None:
    """A vote does not count if its disk was lost before the last vote came.

    px-1 votes for the value of px-0, loses its disk, and recovers with px-2, px-3 and px-4. Then px-2 restarts twice,
    gets the proposal of px-0, and votes, too. But px-1 has forgotten its vote, so px-1, px-3 and px-4 can decide
    another value. Catches: a proposer that still counts a vote after the voter has lost its disk; a peer that forgets
    in a restart that it has helped another one to recover.
    """
    peers = await Peers.start(cluster, 5, disks=True)
    part(cluster, "012", "34")
    cluster.hold("px-0", "px-2")
    await peers.propose(0, 0, "old")
    await next_step(cluster, ("px-0", "px-2"))  # Prepare
    await cluster.sleep(0.05)  # px-1 votes
    await cluster.kill("px-1")
    cluster.lose_disk("px-1")
    part(cluster, "0", "1234")
    await peers.restart_dead(1)
    await cluster.sleep(RECOVERY * cluster.patience)
    part(cluster, "02", "134")
    await restart_twice(cluster, "px-2")
    cluster.release("px-0", "px-2")
    await cluster.sleep(A_WHILE)
    await peers.knowing(0, ["px-0", "px-2"])
    await peers.propose(3, 0, "new")
    await cluster.sleep(A_WHILE)
    await peers.knowing(0, ["px-1", "px-3", "px-4"])  # a second decision fails here
    part(cluster, "01234")
    await peers.until_decided(0, ["px-3"])


# --- deaths ----------------------------------------------------------------------------------------------------------


class Writers:
    """Clerks that append tokens to one key, each as fast as it can, until they are stopped."""

    def __init__(self, service: DurableService, clerks: list[Clerk]) -> None:
        self.service = service
        self.clerks = clerks
        self.counts = [0] * len(clerks)
        self._over = asyncio.Event()
        self._busy = [service.cluster.spawn(self._write(client)) for client in range(len(clerks))]

    @classmethod
    async def start(cls, service: DurableService, count: int) -> Writers:
        """Start the clerks."""
        return cls(service, [await service.clerk(f"ck-{client}") for client in range(count)])

    async def _write(self, client: int) -> None:
        cluster = self.service.cluster
        while not self._over.is_set():
            await self.clerks[client].append("k", token(client, self.counts[client]))
            self.counts[client] += 1
            await cluster.sleep(0.01 + 0.1 * cluster.random.random() ** 3)

    async def until_written(self) -> None:
        """Wait until each clerk has got at least one more answer."""
        before = list(self.counts)

        def waiting() -> list[str]:
            return [ck.name for ck, now, then in zip(self.clerks, self.counts, before, strict=True) if now <= then]

        def what() -> str:
            return f"each of {len(before)} clerks to get one more answer (still waiting: {', '.join(waiting())})"

        try:
            await self.service.cluster.until(lambda: not waiting(), ANSWER_WITHIN, what, every=0.005)
        except NotInTime:
            with about(key="k", servers=waiting()):
                raise

    async def stop(self) -> None:
        """Wait for the last answers, and check that the value contains each token exactly once."""
        self._over.set()
        for ck, task in zip(self.clerks, self._busy, strict=True):
            await self.service.finish(task, f"the last Append by {ck.name}")
        value = await self.service.get(self.clerks[0], "k")
        expect_tokens(self.clerks[0], "k", value, self.counts)


@graded(part="B+", points=1, within=120.0, rules="D1 D3")
async def test_server_alone(cluster: Cluster) -> None:
    """A single server dies again and again.

    A group of one server has nobody else to ask, so it must recover everything from its own disk. It is killed under
    load, during syncs that take 20 ms: when it adds to a file, at each step of replacing a file, and while it starts.
    Of its unsynced changes, the disk keeps nothing, only the names of files, or half of the data. Last, the server is
    killed at random moments. Catches: an answer before the sync; a file that is overwritten instead of replaced, or
    renamed before its sync; an incomplete record at the end of a log; files that do not match after a crash.
    """
    service = await DurableService.start_with_disks(cluster, 1)
    other, reader = await service.clerk("ck-other"), await service.clerk("ck-reader")
    writers = await Writers.start(service, 3)

    answered = ""

    async def replace_long_values() -> None:
        nonlocal answered
        for number in count():
            await other.put("long", f"{number:06}".ljust(20_000, "x"))
            answered = f"{number:06}"

    async def restart_and_read() -> None:
        service.corner(other)  # its next Put would hide a loss
        await service.restart(0)
        least, kept = answered, (await service.get(reader, "long"))[:6]
        if kept < least:
            with about(asked=reader.name, key="long"):
                raise AssertionError(f'Get("long") by ck-reader gave "{kept}…", but Put "{least}…" had been answered')
        service.corner(other, 0)

    async def restart_in_vain() -> None:
        with suppress(ServerStopped):
            await cluster.restart("kv-0")

    cluster.disturb_disk("kv-0", DiskFaults(delay=SHORT_SYNC))
    remains: Remains
    for remains in ("half", "half and zeros", "nothing"):
        await writers.until_written()
        await kill_during_sync(cluster, "kv-0", remains)
        await service.restart(0)
    busy = cluster.spawn(replace_long_values())  # so the server must shorten its log
    for syncs in range(4):
        for remains in ("nothing", "names"):
            await writers.until_written()
            await until_new_file(cluster, "kv-0", syncs, A_WHILE)
            await kill_during_sync(cluster, "kv-0", remains)
            await restart_and_read()
        await writers.until_written()
        await service.kill(0)
        start = cluster.spawn(restart_in_vain())
        with about(servers=["kv-0"]):
            await cluster.until(lambda: cluster.running("kv-0"), ANSWER_WITHIN, "kv-0 to start", every=0.002)
        await until_new_file(cluster, "kv-0", syncs, A_WHILE)
        await kill_during_sync(cluster, "kv-0", "names")
        await start
        await service.restart(0)
    for _ in range(3):
        await cluster.sleep(cluster.random.uniform(0.0, A_MOMENT))
        await service.kill(0)
        await service.restart(0)
    cluster.cancel(busy)
    await writers.stop()


@graded(part="B+", points=1, within=120.0, rules="D1 D3 D4")
async def test_all_die_at_once(cluster: Cluster) -> None:
    """All servers die at once, under load.

    Three servers are killed at the same moment, as in a power failure. After the restart, all answered operations must
    still be there. The first time, this happens before any request. Then it happens three times right after an answer,
    with slow disks that lose all unsynced changes, and three times at a random moment. Catches: an answer before a
    majority has synced; data that is saved only from time to time; a server that mistakes an empty disk for a lost one.
    """
    service = await DurableService.start(cluster, 3, disks=True)
    await service.kill(0, 1, 2)
    await service.restart(0, 1, 2)
    writers = await Writers.start(service, 4)
    for at_once in (True, False) * 3:
        for name in service.servers:
            cluster.disturb_disk(name, DiskFaults(delay=SHORT_SYNC, loses_unsynced=True) if at_once else DiskFaults())
        await writers.until_written()
        if not at_once:
            await cluster.sleep(cluster.random.uniform(0.0, 0.05))
        await service.kill(0, 1, 2)
        await service.restart(0, 1, 2)
    await writers.stop()


# --- lost disks ------------------------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=90.0, rules="D8")
async def test_two_disks_lost_at_once(cluster: Cluster) -> None:
    """Two of five servers lose their disks at the same time.

    When these two have recovered, two others lose their disks, and then two more. In the end, all servers die at once
    and restart. Catches: two recovering servers that wait for each other; a server that is not a full member again
    after two seconds; a server that does not save on its new disk what it has learned from the others.
    """
    service = await DurableService.start_with_disks(cluster, 5)
    notebook = await Notebook.open(service)
    for pair in ((0, 1), (2, 3), (4, 0)):
        await notebook.append("k1")
        await notebook.put("k2")
        await service.kill(*pair, and_disk=True)
        await notebook.append("k1")
        await service.restart(*pair)
        await service.recover()
    await service.kill(0, 1, 2, 3, 4)
    await service.restart(0, 1, 2, 3, 4)
    await notebook.check("at most two of five servers were without their disks at any time")


@graded(part="B+", points=1, within=90.0, rules="D7", symptom="wrong")
async def test_stale_server_is_not_enough(cluster: Cluster) -> None:
    """A server that lost its disk does not rely on a single other one.

    kv-0 and kv-2 execute one Append. Then kv-2 is cut off, and kv-0 and kv-1 execute twenty more. kv-1 loses its disk,
    and can reach only kv-2. A Get must wait until kv-0 is back. Catches: a server that gets its data, or its promises
    and votes, only from the first server that replies; one that votes again as soon as it hears of a decision.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    ck = await service.clerk("ck-1", 0, 1)
    service.part("02", "1")  # so kv-2 cannot forget this decision: it never hears that kv-1 is done with it
    await service.append(await service.clerk("ck-at-2", 2), "k", "old ")
    await cluster.sleep(A_MOMENT)
    service.part("01", "2")
    expected = "old "
    for number in range(20):
        await service.append(ck, "k", f"{number} ")
        expected += f"{number} "
    await service.kill(1, and_disk=True)
    service.part("0", "12")
    await service.restart(1)
    other = await service.clerk("ck-2", 1, 2)
    get = cluster.spawn(other.get("k"))
    hint = "kv-1 has lost its disk, kv-2 has missed the last Appends, and kv-0 is cut off"
    await service.unanswered(get, 'Get("k") by ck-2', hint, within=2 * A_WHILE)
    service.part("012")
    value = await service.finish(get, 'Get("k") by ck-2, after the partition had ended,')
    expect_value(other, "k", value, expected, "kv-0 took part in all Appends, and has kept its disk")


@graded(part="B+", points=1, within=120.0, rules="D7 D8", symptom="wrong")
async def test_newest_of_the_others(cluster: Cluster) -> None:
    """A server that lost its disk finds the newest data.

    Of the other four servers, two have missed thirty Appends, and reply at once. The other two have these Appends, but
    reply late. After the recovery, these two die. Catches: a server that uses the first or the last reply that it gets,
    and not the one with the newest data.
    """
    service = await DurableService.start_with_disks(cluster, 5)
    notebook = await Notebook.open(service)
    await notebook.append("k")
    await service.kill(1, 2)
    for _ in range(30):
        await notebook.append("k")
    await service.kill(0, and_disk=True)
    for name in ("kv-3", "kv-4"):
        cluster.tap(name, Faults(delay=0.2))
    await service.restart(0, 1, 2)
    reader = await service.clerk("ck-2", 0, 1, 2)
    await notebook.check("kv-3 and kv-4 were alive for all Appends, and have kept their disks", at=reader)
    for name in ("kv-3", "kv-4"):
        cluster.untap(name)
    await service.recover()
    await service.kill(3, 4)
    await notebook.check("kv-0, kv-1 and kv-2 had time to get all Appends", at=reader)


@graded(part="B+", points=1, within=120.0, rules="D8 D10", symptom="wrong")
async def test_killed_while_it_recovers(cluster: Cluster) -> None:
    """A server dies while it recovers.

    kv-2 is cut off and misses 400,000 bytes, and kv-1 loses its disk. While kv-1 gets data from kv-0, it is killed
    four times, each time one step later, but keeps its new disk. Then kv-1 can reach only kv-2, and a Get must wait
    until kv-0 is back. After the recovery, kv-0 dies. Catches: a restarted server that mistakes a part of the data for
    all of it.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    notebook = await Notebook.open(service)
    await notebook.put("k0")
    service.part("01", "2")
    for number in range(20):
        await notebook.put(f"k{number}", 20_000)
    await service.kill(1, and_disk=True)
    links = [("kv-0", "kv-1"), ("kv-1", "kv-0")]
    for steps in range(4):
        for link in links:
            cluster.hold(*link)
        await service.restart(1)
        for _ in range(steps):
            await next_requests(cluster, *links)
        await cluster.sleep(A_MOMENT / 4)  # time to write what it has got
        await service.kill(1)
        for link in links:
            cluster.release(*link)
    service.part("0", "12")
    await service.restart(1)
    other = await service.clerk("ck-2", 1, 2)
    get = cluster.spawn(other.get("k0"))
    hint = "kv-1 was killed early in its recovery, kv-2 has missed the last Puts, and kv-0 is cut off"
    await service.unanswered(get, 'Get("k0") by ck-2', hint, within=2 * A_WHILE)
    service.part("012")
    value = await service.finish(get, 'Get("k0") by ck-2, after the partition had ended,')
    expect_value(other, "k0", value, notebook.values["k0"], "kv-0 took part in all Puts, and has kept its disk")
    await service.recover()
    await service.kill(0)
    await notebook.check("kv-1 and kv-2 had time to get all data from kv-0", at=other)


# --- disks that fail -------------------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=150.0, rules="D11")
async def test_disks_fail(cluster: Cluster) -> None:
    """Disks are full, or cannot sync.

    First the disk of one server fails, and the other two servers must continue. Then all three disks fail. When the
    disks work again, the servers are restarted, and all answered Appends must still be there. Catches: a server that
    ignores the error and continues to answer.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    writers = await Writers.start(service, 3)
    for number, numbers in enumerate([[0], [1], [2], [0, 1, 2], [0, 1, 2]]):
        await writers.until_written()
        for name in (service.servers[number] for number in numbers):
            full = DiskFaults(capacity=cluster.disks[name].size + cluster.random.randrange(1000))
            cluster.disturb_disk(name, full if number % 2 else DiskFaults(sync_fails=True))
        if len(numbers) == 1:
            await writers.until_written()
        await cluster.sleep(A_WHILE / 2)
        await service.kill(0, 1, 2)
        for name in service.servers:
            cluster.disturb_disk(name)
        await service.restart(0, 1, 2)
    await writers.stop()


@graded(part="B+", points=1, within=120.0, rules="D8 D12")
async def test_flipped_bit(cluster: Cluster) -> None:
    """A damaged disk gives no wrong answers.

    Two of three servers execute five Puts. Then one of them dies, and one bit on its disk changes: three times in the
    last value, and three times anywhere. When it restarts, it first reaches only the server that missed the Puts, and
    then both others. Catches: a server that uses data from its disk without a checksum; one that ignores everything
    after the damaged place, although it has voted there.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    notebook = await Notebook.open(service)
    at = await service.clerk_each()
    for turn, damaged in enumerate((0, 1, 2, 0, 1, 2)):
        stale, other = (damaged + 1) % 3, (damaged + 2) % 3
        service.part(f"{damaged}{other}", f"{stale}")
        for number in range(5):
            await notebook.put(f"k{number}", 300)
        await service.put(notebook.ck, "end", "")  # A damaged last record could look like an unfinished write.
        await service.kill(damaged)
        if turn < 3:
            flip_bit_of(cluster, service.servers[damaged], notebook.values["k4"])
        else:
            cluster.flip_bit(service.servers[damaged], near=notebook.values["k4"] if turn == 3 else "")
        service.part(f"{damaged}{stale}", f"{other}")
        await service.restart(damaged)
        get = cluster.spawn(at[damaged].get("k4"))
        await cluster.finishes(get, A_WHILE)
        service.part("012")
        hint = f"one bit on the disk of kv-{damaged} has changed"
        value = await service.finish(get, f'Get("k4") by {at[damaged].name}')
        expect_value(at[damaged], "k4", value, notebook.values["k4"], hint)
        await service.recover()
        await notebook.check(hint, at=at[damaged])


@graded(part="B+", points=0.5, within=150.0, rules="D13", symptom="wrong")
async def test_one_slow_disk(cluster: Cluster) -> None:
    """One slow disk does not slow down the others.

    Each server in turn gets a slow disk, which needs 0.3 seconds for a sync. Meanwhile a clerk sends ten Appends to
    the other two servers. These Appends must be fast in at least two of the three rounds. (In the third round, the slow
    server may be the leader.) Catches: a server that waits for all others instead of a majority.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    seconds: list[float] = []
    for slow in range(3):
        ck = await service.clerk(f"ck-{slow}", *(number for number in range(3) if number != slow))
        await service.append(ck, "k", ".")
        cluster.disturb_disk(service.servers[slow], DiskFaults(delay=0.3))
        began = cluster.now()
        for _ in range(10):
            await service.append(ck, "k", ".")
        seconds.append(cluster.now() - began)
        cluster.disturb_disk(service.servers[slow])
    if sorted(seconds)[1] > 2.5 * cluster.patience:
        took = ", ".join(f"{each:.1f} s with a slow kv-{number}" for number, each in enumerate(seconds))
        with about(key="k", servers=service.servers):
            raise AssertionError(f"ten Appends took {took}, although two fast disks are a majority")


@graded(part="B+", points=0.5, within=120.0, rules="D5", symptom="wrong")
async def test_space_under_load(cluster: Cluster) -> None:
    """The log is shortened while requests come.

    Four clerks send six hundred Puts of 1,000 bytes without a pause. No disk may ever hold more than 250,000 bytes.
    Catches: a log that is only shortened when the server is idle or restarts.
    """
    most = 250_000
    service = await DurableService.start_with_disks(cluster, 3)
    clerks = [await service.clerk(f"ck-{client}") for client in range(4)]

    async def put(ck: Clerk) -> None:
        for number in range(150):
            await ck.put(ck.name, f"{number:1000}")
            for name, disk in cluster.disks.items():
                if disk.size > most:
                    with about(servers=[name]):
                        raise AssertionError(f"the disk of {name} holds {disk.size:,} bytes, expected at most {most:,}")

    await cluster.gather(*(put(ck) for ck in clerks))


# --- everything at once ----------------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=150.0, rules="D1 D3 D14")
async def test_attack_on_disks(cluster: Cluster) -> None:
    """No failure at any moment leads to a wrong answer, or to a loss.

    One server loses its disk while another one dies. Before and after that, the seed chooses failures, several at the
    same time: servers die, restart and are paused, links fail, and disks are slow, full or cannot sync. No answer may
    contradict an earlier one. After the failures, all requests must be answered. Looks for: mistakes that need two
    failures at the same time.
    """
    random = cluster.random
    service = await DurableService.start_with_disks(cluster, random.choice([3, 3, 5]))
    attack = Attack(cluster, service.servers, lost_disks=1)
    clerks = [await service.clerk(f"ck-{client}") for client in range(3)]
    over = asyncio.Event()
    busy = [cluster.spawn(use_shared_keys(ck, over)) for ck in clerks]
    await rage_with_deaths(attack, service.servers)
    over.set()
    for ck, task in zip(clerks, busy, strict=True):
        await service.finish(
            task, f"the last request of {ck.name}, after all failures had ended,", within=3 * ANSWER_WITHIN
        )
    at = await service.clerk_each()
    for key in "abc":
        await service.check_same(at, key)
