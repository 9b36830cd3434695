"""Servers of the key/value service with disks, in the simulation: deaths at every moment, and lost or damaged disks."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Final

import pytest
from durability_helpers import DurableService, Notebook

from labs.cluster import Cluster
from labs.cluster.disks import DiskFaults, ServerDisk
from labs.cluster.faults import EVIL
from labs.cluster.operations import ANSWER_WITHIN, append_tokens, use_shared_keys
from labs.cluster.sweep import Stage
from tests.simulating import run

pytestmark = pytest.mark.simulated("lab2_kvpaxos")

VOTES_AGAIN: Final = "This server votes again."


def play(scenario: Callable[[Cluster], Awaitable[None]], seed: int = 0) -> None:
    """Play a scenario, and check that all answers were linearizable."""
    outcome = run(scenario, "lab2_kvpaxos", seed)
    assert outcome.status == "passed", f"seed {seed}: {outcome.message}"


async def start(cluster: Cluster) -> tuple[DurableService, Notebook]:
    """Start three servers with disks, and a clerk that appends to the key k."""
    service = await DurableService.start_with_disks(cluster, 3)
    notebook = await Notebook.open(service)
    await notebook.append("k")
    return service, notebook


async def kill(cluster: Cluster, *names: str, lose_disk: bool = False) -> None:
    """Kill these servers."""
    for name in names:
        await cluster.kill(name)
        if lose_disk:
            cluster.lose_disk(name)


async def recovered(cluster: Cluster, name: str) -> None:
    """Wait until a server that has lost its disk votes again."""
    await cluster.until(lambda: VOTES_AGAIN in cluster.log(name), 5.0, f"{name} to vote again")


# --- deaths ----------------------------------------------------------------------------------------------------------


async def test_a_crash_loses_a_sync_that_hangs(cluster: Cluster) -> None:
    service = await DurableService.start_with_disks(cluster, 1)
    ck, disk = await service.clerk("ck-1"), cluster.disks["kv-0"]
    disk.hangs_until = cluster.now() + 1.0
    put = cluster.spawn(ck.put("k", "unsynced"))
    assert not await cluster.finishes(put, 0.5)
    assert disk.unsynced
    service.corner(ck)
    await Stage(cluster).crash("kv-0")
    await service.check(await service.clerk("ck-2"), "k", "")
    assert disk.faults == DiskFaults()
    cluster.cancel(put)


@pytest.mark.parametrize("who", ["all", "one", "one, with its disk"])
@pytest.mark.slow
def test_servers_can_die_after_every_access_to_a_disk(who: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first run counts the accesses. Then there is a run for each access, in which the servers die right after it.

    The limit for the journal's length is low, so some of the accesses rewrite the whole journal.
    """
    monkeypatch.setattr("lab2_kvpaxos.durable.paxos.LONG", 100)
    accesses = 0
    kill_after = 0
    tell = ServerDisk.tell

    async def scenario(cluster: Cluster) -> None:
        nonlocal accesses
        accesses = 0
        service = await DurableService.start_with_disks(cluster, 3)
        victims = service.servers if who == "all" else service.servers[1:2]
        over = cluster.spawn(asyncio.Event().wait())

        def count(disk: ServerDisk, text: str, is_fault: bool = False) -> None:
            nonlocal accesses
            tell(disk, text, is_fault)
            accesses += 1
            if accesses == kill_after:
                over.cancel()

        async def strike() -> None:
            await asyncio.wait([over])
            await kill(cluster, *victims, lose_disk=who.endswith("disk"))
            for name in victims:
                await cluster.restart(name)

        monkeypatch.setattr(ServerDisk, "tell", count)
        striking = cluster.spawn(strike())
        ck = await service.clerk("ck")
        for number in range(4):
            await service.append(ck, "k", f"<{number}>")
        await cluster.sleep(0.2)
        over.cancel()
        await striking
        await service.check(ck, "k", "<0><1><2><3>")

    play(scenario)
    assert accesses > 40
    for number in range(1, accesses + 1):
        kill_after = number
        play(scenario)


class Rage:
    """Causes random failures of servers, disks and links. A majority of the servers always keeps its memory.

    Unlike the `Attack` of the graded tests, it flips bits, kills all servers at once, and may take any server's disk.
    """

    def __init__(self, service: DurableService, seen: Counter[str]) -> None:
        self.cluster = service.cluster
        self.servers = service.servers
        self.random = self.cluster.random_of("rage")
        self.seen = seen
        self.lost: dict[str, int] = {}
        """The servers that lost their disks and do not vote yet. Each votes again when its log has said so this many
        times."""
        kinds = ["kill", "kill all", "lose disk", "flip bit", "sync fails", "slow", "cut", "tap", "heal"]
        self.kinds = self.random.sample(kinds, self.random.randint(2, len(kinds)))

    async def rage(self, seconds: float) -> None:
        """Cause failures for `seconds` seconds. Then repair everything."""
        cluster, random = self.cluster, self.random
        pace = random.choice([0.003, 0.02, 0.1, 0.3])
        end = cluster.now() + seconds
        while cluster.now() < end:
            await self._strike(random.choice(self.kinds), random.choice(self.servers))
            await cluster.sleep(2 * pace * random.random())
            for name in self.servers:
                if random.random() < 0.5:
                    await self._revive(name)
        for name in self.servers:
            await self._revive(name)
            cluster.untap(name)
        cluster.heal()

    async def _strike(self, kind: str, name: str) -> None:
        cluster = self.cluster
        self.seen[kind] += 1
        match kind:
            case "kill" if cluster.running(name):
                await cluster.kill(name)
            case "kill all":
                await kill(cluster, *filter(cluster.running, self.servers))
            case "lose disk" | "flip bit" if self._may_lose_disk(name):
                if cluster.running(name):
                    await cluster.kill(name)
                (cluster.lose_disk if kind == "lose disk" else cluster.flip_bit)(name)
                self.lost[name] = cluster.log(name).count(VOTES_AGAIN) + 1
            case "sync fails" | "slow" if cluster.running(name):
                cluster.disturb_disk(name, DiskFaults(delay=0.1 * self.random.random(), sync_fails=kind != "slow"))
            case "cut":
                cluster.cut(*self.random.sample(self.servers, 2))
            case "tap":
                cluster.tap(name, EVIL)
            case "heal":
                cluster.heal()

    def _may_lose_disk(self, name: str) -> bool:
        log = self.cluster.log
        self.lost = {other: times for other, times in self.lost.items() if log(other).count(VOTES_AGAIN) < times}
        return len({*self.lost, name}) <= (len(self.servers) - 1) // 2

    async def _revive(self, name: str) -> None:
        self.cluster.disturb_disk(name)
        if self.cluster.disks[name].has_failed:
            await self.cluster.kill(name)
        if not self.cluster.running(name):
            await self.cluster.restart(name)


@pytest.mark.slow
def test_no_answer_is_wrong_and_all_comes_back_whatever_happens_to_the_disks(effort: int) -> None:
    seen: Counter[str] = Counter()

    async def scenario(cluster: Cluster) -> None:
        service = await DurableService.start_with_disks(cluster, cluster.random.choice([3, 3, 5]))
        clerks = [await service.clerk(f"ck-{client}") for client in range(3)]
        over = asyncio.Event()
        busy = [cluster.spawn(use_shared_keys(ck, over)) for ck in clerks]
        await Rage(service, seen).rage(cluster.random.choice([1.0, 3.0]))
        over.set()
        for ck, task in zip(clerks, busy, strict=True):
            await service.finish(task, f"the last request of {ck.name}", within=3 * ANSWER_WITHIN)
        at = await service.clerk_each()
        for key in "abc":
            await service.check_same(at, key)

    for seed in range(8 * effort):
        play(scenario, seed)
    assert len(seen) == 9


# --- lost disks ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", range(10))
async def test_a_server_without_memory_may_hear_of_the_others_one_after_another(cluster: Cluster, seed: int) -> None:
    """The first server that replies has old data, and then dies. The second one has all data."""
    service, notebook = await start(cluster)
    stale, lost, newest = range(3)
    await service.kill(stale)
    for _ in range(2):
        await notebook.append("k")
    await service.kill(lost, and_disk=True)
    await service.kill(newest)
    await service.restart(stale, lost)
    get = cluster.spawn(notebook.ck.get("k"))
    await service.unanswered(get, "Get", "one server remembers nothing, and the other may lack the newest values")
    await service.kill(stale)
    await service.restart(newest)
    assert await service.finish(get, "Get") == notebook.values["k"]


@pytest.mark.parametrize("seed", range(20))
async def test_a_flipped_bit_is_reported_and_repaired_by_the_others(cluster: Cluster, seed: int) -> None:
    service, notebook = await start(cluster)
    for _ in range(7):
        await notebook.append("k")
    await cluster.sleep(0.2)
    await service.kill(1)
    cluster.flip_bit("kv-1")
    await service.restart(1)
    assert "The journal is damaged" in cluster.log("kv-1")
    await recovered(cluster, "kv-1")
    await service.kill(0)
    await notebook.check("kv-1 has recovered")


async def test_a_majority_without_memory_does_not_answer(cluster: Cluster) -> None:
    service, notebook = await start(cluster)
    await service.kill(0, 1, and_disk=True)
    await service.restart(0, 1)
    get = cluster.spawn(notebook.ck.get("k"))
    await service.unanswered(get, "Get", "a majority has lost its disks", within=5.0)
    get.cancel()


# --- costs -----------------------------------------------------------------------------------------------------------


async def test_one_sync_is_for_many_operations(cluster: Cluster) -> None:
    service = await DurableService.start_with_disks(cluster, 3)
    clerks = [await service.clerk(f"ck-{client}") for client in range(32)]
    await cluster.gather(*(append_tokens(ck, client, ck.name, 20) for client, ck in enumerate(clerks)))
    assert max(cluster.disks[name].syncs for name in service.servers) < 32 * 20 / 3


@pytest.mark.parametrize("seed", range(5))
async def test_clerks_do_not_wait_for_one_slow_disk(cluster: Cluster, seed: int) -> None:
    """Unlike in the graded `test_one_slow_disk`, the clerk knows the slow server, which may even be the leader."""
    service, notebook = await start(cluster)
    for name in service.servers:
        cluster.disturb_disk(name, DiskFaults(delay=0.1))
        await notebook.append("k")
        await service.answer(append_tokens(notebook.ck, 0, name, 20), "twenty Appends", within=20 * 0.05)
        cluster.disturb_disk(name)
        await notebook.append("k")


@pytest.mark.parametrize("seed", range(5))
async def test_slow_disks_only_make_a_group_slow(cluster: Cluster, seed: int) -> None:
    """While a proposer waits for the syncs of both phases, no other proposer may begin phase 1."""
    service, notebook = await start(cluster)
    for name in service.servers:
        cluster.disturb_disk(name, DiskFaults(delay=0.3))
    await notebook.append("k")
    await service.kill(0, 1, 2)
    await service.restart(0, 1, 2)
    await notebook.append("k")
