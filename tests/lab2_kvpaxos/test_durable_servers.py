"""Servers of the key/value service with disks, in the simulation: deaths at every moment, and lost or damaged disks."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final

import pytest
from kvpaxos_helpers import Service

from common.protocol import Decided, DoneUpTo, Min, Start, Status
from labs.cluster import Clerk, Cluster
from labs.cluster.disks import DiskFaults, ServerDisk
from labs.cluster.faults import EVIL
from labs.cluster.operations import ANSWER_WITHIN, use_shared_keys
from labs.simulation.one_run import run
from labs.simulation.worker import checks

VOTES_AGAIN: Final = "This server votes again."


def play(scenario: Callable[[Cluster], Awaitable[None]], seed: int = 0) -> None:
    """Play a scenario, and check that all answers were linearizable."""
    outcome = run(scenario, "lab2_kvpaxos", seed, after=checks())
    assert outcome.status == "passed", f"seed {seed}: {outcome.message}"


async def start(cluster: Cluster, count: int = 3) -> Service:
    """Start servers with disks."""
    service = Service(cluster, count)
    for name in service.servers:
        await cluster.start("kvpaxos", name, disk=True, servers=service.servers)
    return service


async def kill(cluster: Cluster, *names: str, lose_disk: bool = False) -> None:
    """Kill these servers."""
    for name in names:
        await cluster.kill(name)
        if lose_disk:
            cluster.lose_disk(name)


async def recovered(cluster: Cluster, name: str, times: int = 1) -> None:
    """Wait until a server that has lost its disk votes again."""
    await cluster.until(lambda: cluster.log(name).count(VOTES_AGAIN) >= times, 5.0, f"{name} to vote again")


# --- deaths ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("who", ["all", "one", "one, with its disk"])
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
        service = await start(cluster)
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
    """Causes random failures of servers, disks and links. A majority of the servers always keeps its memory."""

    def __init__(self, service: Service, seen: Counter[str]) -> None:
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


def test_no_answer_is_wrong_and_all_comes_back_whatever_happens_to_the_disks(effort: int) -> None:
    seen: Counter[str] = Counter()

    async def scenario(cluster: Cluster) -> None:
        service = await start(cluster, cluster.random.choice([3, 3, 5]))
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


async def write(service: Service, ck: Clerk, *values: str) -> None:
    """Append to the key k."""
    for value in values:
        await service.append(ck, "k", value)


def test_each_server_can_lose_its_disk_after_the_others_have_recovered() -> None:
    async def scenario(cluster: Cluster) -> None:
        service = await start(cluster)
        ck = await service.clerk("ck")
        for name in service.servers:
            await write(service, ck, "x")
            await kill(cluster, name, lose_disk=True)
            await write(service, ck, "y")
            await cluster.restart(name)
            await recovered(cluster, name)
        await kill(cluster, *service.servers)
        for name in service.servers:
            await cluster.restart(name)
        await service.check(ck, "k", "xyxyxy")

    play(scenario)


def test_a_server_without_memory_may_hear_of_the_others_one_after_another() -> None:
    """The first server that replies has old data, and then dies. The second one has all data."""

    async def scenario(cluster: Cluster) -> None:
        service = await start(cluster)
        ck = await service.clerk("ck")
        stale, lost, newest = service.servers
        await write(service, ck, "x")
        await kill(cluster, stale)
        await write(service, ck, "y", "z")
        await kill(cluster, lost, lose_disk=True)
        await kill(cluster, newest)
        await cluster.restart(stale)
        await cluster.restart(lost)
        get = cluster.spawn(ck.get("k"))
        await service.unanswered(get, "Get", "one server remembers nothing, and the other may lack the newest values")
        await kill(cluster, stale)
        await cluster.restart(newest)
        assert await service.finish(get, "Get") == "xyz"

    for seed in range(10):
        play(scenario, seed)


def test_a_flipped_bit_is_found_and_repaired_by_the_others() -> None:
    async def scenario(cluster: Cluster) -> None:
        service = await start(cluster)
        ck = await service.clerk("ck")
        await write(service, ck, *"abcdefgh")
        await cluster.sleep(0.2)
        name = service.servers[1]
        await kill(cluster, name)
        cluster.flip_bit(name)
        await cluster.restart(name)
        assert "The journal is damaged" in cluster.log(name)
        await recovered(cluster, name)
        await kill(cluster, service.servers[0])
        await service.check(ck, "k", "abcdefgh")

    for seed in range(20):
        play(scenario, seed)


def test_a_majority_without_memory_does_not_answer() -> None:
    async def scenario(cluster: Cluster) -> None:
        service = await start(cluster)
        ck = await service.clerk("ck")
        await write(service, ck, "x")
        await kill(cluster, *service.servers[:2], lose_disk=True)
        for name in service.servers[:2]:
            await cluster.restart(name)
        get = cluster.spawn(ck.get("k"))
        await service.unanswered(get, "Get", "a majority has lost its disks", within=5.0)
        get.cancel()

    play(scenario)


# --- costs -----------------------------------------------------------------------------------------------------------


async def use_little_space(cluster: Cluster, length: int) -> None:
    """Do the same steps as the course's tests "Servers don't use too much disk space", with the same limit."""
    service = await start(cluster)
    ck = await service.clerk("ck")
    rounds = cluster.random.randint(100, 119)
    limit = 20_000 + (3 * rounds * length if length > 1 else 0)

    def check() -> None:
        size = sum(cluster.disks[name].size for name in service.servers)
        assert size <= limit, f"{size} bytes on the disks, at most {limit} are allowed"

    for number in range(rounds + 1):
        for key, value in (("k2", "v" * 1000), ("k3", "a" * length)):
            await cluster.sleep(0.1 * (number == rounds))
            await (ck.put if key == "k2" else ck.append)(key, value)
        await ck.get("k4")
    await cluster.sleep(2.1)
    check()
    await kill(cluster, *service.servers)
    check()
    for name in service.servers:
        await cluster.restart(name)
    await cluster.sleep(1.0)
    assert len(await ck.get("k3")) == (rounds + 1) * length
    await cluster.sleep(1.2)
    check()


@pytest.mark.parametrize("length", [1, 1000])
def test_old_values_leave_the_disk(length: int, effort: int) -> None:
    for seed in range(effort):
        play(partial(use_little_space, length=length), seed)


def test_one_sync_is_for_many_operations() -> None:
    async def scenario(cluster: Cluster) -> None:
        service = await start(cluster)
        clerks = [await service.clerk(f"ck-{client}") for client in range(32)]

        async def work(ck: Clerk) -> None:
            for _ in range(20):
                await ck.append(ck.name, "x")

        await cluster.gather(*map(work, clerks))
        assert max(cluster.disks[name].syncs for name in service.servers) < 32 * 20 / 3

    play(scenario)


def test_clerks_do_not_wait_for_one_slow_disk() -> None:
    async def scenario(cluster: Cluster) -> None:
        service = await start(cluster)
        ck = await service.clerk("ck")
        for name in service.servers:
            await write(service, ck, "x")
            cluster.disturb_disk(name, DiskFaults(delay=0.1))
            await write(service, ck, "x")
            began = cluster.now()
            await write(service, ck, *"x" * 20)
            assert cluster.now() - began < 20 * 0.05
            cluster.disturb_disk(name)

    for seed in range(5):
        play(scenario, seed)


def test_slow_disks_only_make_a_group_slow() -> None:
    """While a proposer waits for the syncs of both phases, no other proposer may begin phase 1."""

    async def scenario(cluster: Cluster) -> None:
        service = await start(cluster)
        ck = await service.clerk("ck")
        await write(service, ck, "x")
        for name in service.servers:
            cluster.disturb_disk(name, DiskFaults(delay=0.3))
        await write(service, ck, "y")
        await kill(cluster, *service.servers)
        for name in service.servers:
            await cluster.restart(name)
        await write(service, ck, "z")

    for seed in range(5):
        play(scenario, seed)


# --- Paxos alone -----------------------------------------------------------------------------------------------------


def test_peers_remember_their_decisions_and_tell_those_who_missed_them() -> None:
    async def scenario(cluster: Cluster) -> None:
        names = ["a", "b", "c"]
        for name in names:
            await cluster.start("paxos", name, disk=True, peers=names)

        async def expect(seq: int, value: str) -> None:
            async def known() -> bool:
                return all([await cluster.call(name, Status(seq)) == Decided(value) for name in names])

            await cluster.until(known, 5.0, f"all to know instance {seq}")

        cluster.partition(["a", "b"], ["c"])
        await cluster.call("a", Start(0, "x"))
        await cluster.until(lambda: _is_decided(cluster, "a", 0), 5.0, "a decision")
        await kill(cluster, *names)
        cluster.heal()
        for name in names:
            await cluster.restart(name)
        await cluster.call("b", Start(0, "another value"))
        await expect(0, "x")
        await cluster.call("b", Start(1, "y"))
        await expect(1, "y")
        for name in names:
            await cluster.call(name, DoneUpTo(0))
        await cluster.sleep(0.2)
        await kill(cluster, *names)
        for name in names:
            await cluster.restart(name)
        await cluster.call("a", Start(2, "z"))
        await expect(2, "z")
        await cluster.call("b", Start(3, "z"))
        await expect(3, "z")
        assert (await cluster.call("b", Min())).seq == 1

    for seed in range(10):
        play(scenario, seed)


async def _is_decided(cluster: Cluster, name: str, seq: int) -> Any:
    return isinstance(await cluster.call(name, Status(seq)), Decided)
