"""Tests with the echo lab, which the debugger runs in a worker process."""

import asyncio
import os

from echo_lab.roles import Count, Echo, Keep, Relay

from labs.cluster import Cluster


async def test_two_letters(cluster: Cluster) -> None:
    """Two requests are sent to b at the same time. Their random delays decide which one arrives first."""
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    await cluster.start("echo", "c")
    await cluster.gather(cluster.call("a", Relay("b", "from a")), cluster.call("c", Relay("b", "from c")))
    cluster.cut("a", "b")
    assert await cluster.call("b", Count()) == 2
    print("said by the test")
    assert await cluster.call("a", Relay("b", "x")) == "failed"


async def test_first_letter_wins(cluster: Cluster) -> None:
    """This test fails if the request of c arrives first."""
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    await cluster.start("echo", "c")
    loser = cluster.spawn(cluster.call("c", Relay("b", "from c")))
    winner = await cluster.call("a", Relay("b", "from a", timeout=0.5))
    await asyncio.wait([loser])
    first, *_ = cluster.log("b").splitlines()[2:]
    assert winner == "from a", "no reply came to a"
    assert "from a" in first, "the letter of c came first"


async def test_leaves_something_to_the_next_run(cluster: Cluster) -> None:
    """If this test runs twice in the same process, the second run differs from the first."""
    left = os.environ.setdefault("LEFT_BY_A_RUN", "")
    os.environ["LEFT_BY_A_RUN"] += "x"
    await cluster.start("echo", "a")
    if not left:
        await cluster.call("a", Echo("only the first time"))


async def test_ends_the_process(cluster: Cluster) -> None:
    """The process ends without an exception."""
    await cluster.start("echo", "a")
    os._exit(7)


async def test_restart_between_letters(cluster: Cluster) -> None:
    """The server a gets a letter, loses it in a restart, and gets another one. The server b gets one in between."""
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    await cluster.call("a", Echo("first"))
    await cluster.call("b", Echo("its texts"))
    await cluster.kill("a")
    await cluster.sleep(0.1)
    await cluster.restart("a")
    await cluster.call("a", Echo("again"))
    for size in range(30):
        await cluster.call("b", Keep(size))
        await cluster.sleep(0.1)


async def test_ends_in_an_endless_loop(cluster: Cluster) -> None:
    """The last moment of this run never ends."""
    await cluster.start("echo", "a")
    await cluster.call("a", Echo("first"))
    while True:
        await asyncio.sleep(0)
