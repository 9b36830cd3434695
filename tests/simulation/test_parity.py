"""Check that both worlds behave the same: a long script gets the same results from processes and the simulation."""

import asyncio
import uuid
from collections.abc import Awaitable
from pathlib import Path
from typing import Any, Final

import pytest
from echo_lab.roles import Count, Echo, Keep, Misbehave, Relay, Texts, Unknown
from plays import play

from common.main import new_event_loop
from labs.cluster import Cluster
from labs.cluster.faults import Faults
from labs.processes.process_cluster import ProcessCluster
from labs.processes.servers import Keepers

HERE: Final = Path(__file__).parent


async def result_of(answer: Awaitable[Any]) -> object:
    """Return the result, or the type of the exception."""
    try:
        return await answer
    except Exception as error:
        return type(error).__name__


async def script(cluster: Cluster) -> list[object]:
    """Use every function of a cluster whose result does not depend on chance or speed."""
    heard: list[object] = []

    async def hear(*answers: Awaitable[Any]) -> None:
        heard.extend([await result_of(answer) for answer in answers])

    async def ask_b(count: int, timeout: float = 60.0) -> None:
        """Let server a ask server b for an echo. Then wait until b has received `count` requests."""

        async def has_counted() -> bool:
            return await cluster.call("b", Count(), timeout=None) == count

        await hear(cluster.call("a", Relay("b", "x", timeout=timeout), timeout=None))
        await cluster.until(has_counted, within=60, what=f"b to count {count} requests after replying {heard[-1]} to a")

    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    await cluster.start("clerk", "ck", servers=["a"])
    await hear(*(cluster.call(src, Relay(dst, "x")) for src, dst in (("a", "ck"), ("ck", "a"), ("ck", "b"))))
    await ask_b(1)
    await hear(
        cluster.start("echo", "a"),
        cluster.restart("a"),
        cluster.call("a", Relay("nobody", "x")),
        cluster.call("a", Unknown()),
        cluster.call("a", Echo(7)),  # type: ignore[arg-type]
        cluster.call("a", Keep(-1)),
        cluster.call("a", Echo("x", seconds=60), timeout=0.1),
        cluster.call("b", Texts()),
    )
    cluster.cut("a", "b")
    await ask_b(1)
    cluster.join("a", "b")
    await ask_b(2)
    cluster.partition(["a"], ["b"])
    await ask_b(2)
    cluster.heal()
    cluster.deafen("b")
    await ask_b(2)
    await hear(cluster.call("b", Relay("b", "itself")), cluster.call("b", Relay("a", "out")))
    cluster.undeafen("b")
    cluster.tap("b", Faults())
    await ask_b(3)
    cluster.tap("b", Faults(request_lost=1))
    await ask_b(3)
    cluster.tap("b", Faults(reply_lost=1))
    await ask_b(4)
    cluster.tap("b", Faults(duplicate=1))
    await ask_b(6)
    cluster.tap("b", Faults(delay=0.05))
    await ask_b(7)
    cluster.tap("b", Faults(reply_lost=1, silent=True))
    await ask_b(8, timeout=1.0)
    heard.append(cluster.calls("b"))
    cluster.untap("b")
    cluster.hold("a", "b")
    await ask_b(8, timeout=1.0)
    cluster.release("a", "b")
    await ask_b(10)
    cluster.hold("a", "b")
    relayed: list[asyncio.Task[object]] = []
    for text in ["x", "y"]:
        relayed.append(cluster.spawn(result_of(cluster.call("a", Relay("b", text, timeout=60)))))
        await cluster.until(lambda: len(cluster.held("a", "b")) == len(relayed), 60.0, "the request to be held back")
    heard.extend((each.number, each.method, each.params) for each in cluster.held("a", "b"))
    first, second = (each.number for each in cluster.held("a", "b"))
    cluster.deliver("a", "b", second)
    cluster.drop("a", "b", first)
    with pytest.raises(ValueError, match="held from a to b"):
        cluster.deliver("a", "b", first)
    await hear(*relayed)
    cluster.release("a", "b")
    cluster.tap("b")
    async with cluster.slowly(cluster.call("a", Relay("b", "in time"), timeout=None), ["b", "a"]) as busiest:
        heard.append(busiest)
    cluster.pause("b")
    sent = cluster.calls("b")
    late = cluster.spawn(result_of(cluster.call("a", Relay("b", "answered too late"))))
    await cluster.until(lambda: cluster.calls("b") > sent, 60.0, "a to send its request")
    async with cluster.slowly(cluster.call("a", Count(), timeout=None), ["b", "a"]):
        cluster.resume("b")
        await hear(late, cluster.call("a", Relay("b", "asked too late")))
    await ask_b(14)
    cluster.pause("b")
    sent = cluster.calls("b")
    late = cluster.spawn(cluster.call("a", Relay("b", "answered in the silence", timeout=60)))
    await cluster.until(lambda: cluster.calls("b") > sent, 60.0, "a to send its request")
    with cluster.silence(["a", "b"]):
        cluster.resume("b")
        assert await late == "failed"
        held = cluster.spawn(cluster.call("a", Relay("b", "asked in the silence", timeout=60)))
        await cluster.until(lambda: cluster.held("a", "b"), 60.0, "the request to be held back")
    assert await held == "asked in the silence"
    cluster.untap("b")
    cluster.pause("b")
    await hear(cluster.call("a", Relay("b", "x", timeout=1.0)), cluster.call("b", Count(), timeout=0.1))
    heard.append(cluster.running("b"))
    cluster.resume("b")
    await ask_b(18)
    under_way = [cluster.spawn(result_of(cluster.call("a", Relay("b", "x", seconds=60)))) for _ in range(3)]
    await cluster.sleep(0.1)
    await cluster.kill("b")
    await hear(*under_way)
    await hear(cluster.call("a", Relay("b", "x")), cluster.call("b", Count()))
    heard.append(cluster.running("b"))
    for change in (cluster.pause, cluster.resume):
        with pytest.raises(ValueError, match="b is not running"):
            change("b")
    cluster.cut("b", "a")
    await cluster.restart("b")
    await ask_b(1)
    await hear(cluster.call("b", Relay("a", "x")))
    await hear(cluster.call("b", Misbehave("exits")))
    heard.append(cluster.running("b"))
    await hear(cluster.call("a", Relay("b", "x")), cluster.call("b", Count()), cluster.restart("b"))
    return heard


def results_from_processes() -> list[object]:
    """Return the results of the script with real processes."""

    async def play(keepers: Keepers) -> list[object]:
        async with ProcessCluster("echo_lab", keepers.get("echo_lab", [HERE])) as cluster:
            return await script(cluster)

    keepers = Keepers(f"test-{uuid.uuid4().hex}")
    try:
        with asyncio.Runner(loop_factory=new_event_loop) as runner:
            return runner.run(play(keepers))
    finally:
        keepers.close()


def results_from_simulation() -> list[object]:
    """Return the results of the script in the simulation."""
    heard: list[object] = []

    async def scenario(cluster: Cluster) -> None:
        heard.extend(await script(cluster))

    outcome = play(scenario)
    assert "b (echo) ended by itself" in outcome.message  # the end of the script stops b
    return heard


def test_both_worlds_give_the_same_results() -> None:
    assert results_from_simulation() == results_from_processes()
