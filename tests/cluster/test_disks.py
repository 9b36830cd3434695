"""Test the disks of a cluster's servers, and their faults, in all three worlds."""

from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import suppress

import pytest
from disk_lab.roles import Add, HasDisk, Log

from labs.cluster import CallFailed, Cluster
from labs.cluster.attack import Attack
from labs.cluster.disks import DiskFaults
from labs.cluster.simulated_files import CHANGE_KEPT
from labs.debugger.inspection import snapshot_run
from labs.simulation.sim_cluster import SimCluster
from tests.simulating import run

Scenario = Callable[[Cluster], Awaitable[None]]
LAB = "disk_lab"


def simulated(scenario: Scenario) -> None:
    """Run a scenario in the simulation with several seeds."""
    for seed in range(20):
        outcome = run(scenario, "disk_lab", seed)
        assert outcome.status == "passed", outcome.message


def test_only_servers_that_were_started_with_a_disk_have_one(play: Callable[[Scenario], None]) -> None:
    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        await cluster.start("writer", "b")
        assert [await cluster.call(name, HasDisk()) for name in "ab"] == [True, False]
        with pytest.raises(ValueError, match="choose another name"):
            await cluster.start("writer", "disk")

    play(scenario)


async def kill_and_restart(cluster: Cluster) -> None:
    """Kill and restart a server several times. Its synced data must survive, and the rest can be lost in part."""
    await cluster.start("writer", "a", disk=True)
    expected = ""
    for life in range(10):
        await cluster.call("a", Add(f"<{life}>"))
        expected += f"<{life}>"
        await cluster.call("a", Add("unsynced", sync=False))
        await cluster.kill("a")
        await cluster.restart("a")
        log = await cluster.call("a", Log())
        assert log.startswith(expected)
        rest = log[len(expected) :]
        assert "unsynced".startswith(rest.rstrip("\0"))
        assert len(rest) <= len("unsynced")
        expected = log
    assert expected.count("unsynced") < 10, "nothing was ever lost"
    assert cluster.disks["a"].syncs == 10
    assert cluster.disks["a"].size == len(expected) + len("log")


def test_a_killed_server_keeps_its_synced_data_and_may_lose_the_rest(play: Callable[[Scenario], None]) -> None:
    play(kill_and_restart)


def test_only_a_dead_server_can_lose_its_disk(play: Callable[[Scenario], None]) -> None:
    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        await cluster.call("a", Add("x"))
        with pytest.raises(ValueError, match="still running"):
            cluster.lose_disk("a")
        await cluster.kill("a")
        cluster.lose_disk("a")
        await cluster.restart("a")
        assert await cluster.call("a", Log()) == ""

    play(scenario)


@pytest.mark.parametrize("faults", [DiskFaults(sync_fails=True), DiskFaults(capacity=3)], ids=["sync", "full"])
def test_a_server_that_stops_because_its_disk_failed_can_be_restarted(
    play: Callable[[Scenario], None], faults: DiskFaults
) -> None:
    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        await cluster.call("a", Add("123"))
        cluster.disturb_disk("a", faults)
        with pytest.raises(CallFailed):
            await cluster.call("a", Add("4"))
        await cluster.until(lambda: not cluster.running("a"), within=10, what="a to stop")
        cluster.disturb_disk("a")
        await cluster.restart("a")
        await cluster.call("a", Add("5"))
        assert (await cluster.call("a", Log())).replace("4", "").replace("\0", "") == "1235"

    play(scenario)


def test_a_slow_disk_takes_longer_to_sync(play: Callable[[Scenario], None]) -> None:
    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        cluster.disturb_disk("a", DiskFaults(delay=0.2))
        began = cluster.now()
        await cluster.call("a", Add("x"))
        assert cluster.now() - began >= 0.2

    play(scenario)


def test_one_bit_can_flip(play: Callable[[Scenario], None]) -> None:
    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        await cluster.call("a", Add("xxxx"))
        await cluster.kill("a")
        cluster.flip_bit("a")
        await cluster.restart("a")
        log = (await cluster.call("a", Log())).encode("latin-1")
        assert sum((one ^ other).bit_count() for one, other in zip(log, b"xxxx", strict=True)) == 1

    play(scenario)


def test_useless_files_do_not_protect_the_file_with_the_data(play: Callable[[Scenario], None]) -> None:
    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        await cluster.call("a", Add("the data"))
        await cluster.kill("a")
        for number in range(500):
            cluster.disks["a"].files.write(f"useless-{number}", b"x")
        cluster.disks["a"].files.die(lambda _: CHANGE_KEPT)
        cluster.flip_bit("a", near="the data")
        await cluster.restart("a")
        assert await cluster.call("a", Log()) != "the data"

    play(scenario)


def test_concurrent_syncs_wait_for_each_other() -> None:
    """If syncs could run at the same time, a server would not become faster by syncing many changes at once."""

    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        began = cluster.now()
        await cluster.gather(*(cluster.call("a", Add("x")) for _ in range(100)))
        assert cluster.now() - began >= 0.05

    simulated(scenario)


def test_unsynced_data_can_be_lost_in_every_way() -> None:
    logs: Counter[str] = Counter()

    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        await cluster.call("a", Add("ab", sync=False))
        await cluster.call("a", Add("cd", sync=False))
        await cluster.kill("a")
        await cluster.restart("a")
        logs[await cluster.call("a", Log())] += 1

    for seed in range(400):
        assert run(scenario, "disk_lab", seed).status == "passed"
    assert {"", "abcd", "ab", "a", "ab\0\0", "\0\0cd", "a\0cd", "abc"} <= set(logs)


@pytest.mark.slow
def test_an_attack_loses_unsynced_data_and_a_few_disks() -> None:
    """After the attack, all servers run. Servers that kept their disks still have all confirmed data."""
    names = ["a", "b", "c"]
    seen: Counter[str] = Counter()

    async def scenario(cluster: Cluster) -> None:
        for name in names:
            await cluster.start("writer", name, disk=True)
        attack = Attack(cluster, names, lost_disks=1)
        raging = cluster.spawn(attack.rage(3.0))
        confirmed: dict[str, list[str]] = {name: [] for name in names}
        number = 0
        while not raging.done():
            for name in names:
                number += 1
                with suppress(CallFailed):
                    await cluster.call(name, Add(f"<{number}>"), timeout=0.05)
                    confirmed[name].append(f"<{number}>")
            await cluster.sleep(0.02)
        raging.result()
        for name in names:
            log = await cluster.call(name, Log())
            lost = [text for text in confirmed[name] if text not in log]
            assert not lost or name in attack.may_lose_disk
            seen["lost"] += bool(lost)
        seen["stopped"] += "DiskFailed" in "".join(map(cluster.log, names))
        seen["killed"] += bool(attack.killed)

    for seed in range(40):
        outcome = run(scenario, "disk_lab", seed)
        assert outcome.status == "passed", (seed, outcome.message)
    assert min(seen[each] for each in ("lost", "stopped", "killed")) > 3, seen


def test_files_are_shown_in_the_debugger_but_do_not_count_as_memory() -> None:
    async def scenario(cluster: Cluster) -> None:
        assert isinstance(cluster, SimCluster)
        await cluster.start("writer", "a", disk=True)
        before = cluster.memory("a")
        await cluster.call("a", Add("x" * 100_000))
        assert cluster.memory("a") - before < 1000
        await cluster.call("a", Add("y"))
        await cluster.kill("a")
        (look,) = snapshot_run(cluster, {}).servers
        text = look.variables.parts["disk"].parts['"log"'].text
        assert text.startswith("b'xx")
        assert "y' (100001 bytes" in text
        restart = cluster.spawn(cluster.restart("a"))
        await cluster.sleep(0.001)
        assert list(cluster.variables("a").parts) == ["disk"], "before it serves, there are only its files"
        await restart

    simulated(scenario)


def test_lost_data_can_be_left_out_of_a_schedule() -> None:
    """A run loses no data if its schedule has no choices about lost data. `lab shrink` needs this."""
    logs: list[str] = []

    async def scenario(cluster: Cluster) -> None:
        await cluster.start("writer", "a", disk=True)
        for _ in range(20):
            await cluster.call("a", Add("x", sync=False))
            await cluster.kill("a")
            await cluster.restart("a")
        logs.append(await cluster.call("a", Log()))

    choices = run(scenario, "disk_lab", 1, record_choices=True).sim.choices
    run(scenario, "disk_lab", 1, schedule=choices)
    run(scenario, "disk_lab", 1, schedule=[])
    assert logs[0] == logs[1] != logs[2] == "x" * 20
