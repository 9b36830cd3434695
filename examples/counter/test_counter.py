"""The tutorial's tests, one for each step of README.md. All run in real processes and in the simulation."""

from itertools import pairwise
from typing import Final

from common.protocol import Count, GetCount, Increment
from common.wire import Request
from labs.testing import Cluster, Faults, NotInTime, about, expect_equal, graded

SUITE = "counter"

WITHIN: Final = 10.0
"""Seconds in which a request must be answered if the server can be reached."""
A_WHILE: Final = 1.0
"""Seconds to wait before a test concludes that no answer will come."""
LOSING_REPLIES: Final = Faults(request_lost=0.1, reply_lost=0.5)
COPYING: Final = Faults(reply_lost=0.2, duplicate=0.5, reorder=0.5)


async def start(cluster: Cluster, *clerks: str) -> None:
    """Start the server and these clerks."""
    await cluster.start("server", "counter")
    for name in clerks:
        await cluster.start("clerk", name, server="counter")


async def check_count(cluster: Cluster, name: str, what: str, expected: int, hint: str = "") -> None:
    """Ask the server or a clerk for the value of the counter, and check it."""
    reply = await answer(cluster, name, GetCount())
    with about(answers=[reply]):  # the story of a failure ends with this answer
        expect_equal(what, reply.value, expected, hint)


def check_values(what: str, replies: list[Count], expected: list[int], hint: str = "") -> None:
    """Check the values in these replies."""
    wrong = [reply for reply, value in zip(replies, expected, strict=True) if reply.value != value]
    with about(answers=wrong[:1]):
        expect_equal(what, [reply.value for reply in replies], expected, hint)


async def increment(cluster: Cluster, clerk: str) -> Count:
    """Let a clerk add one, and return its reply with the new value."""
    return await answer(cluster, clerk, Increment())


async def answer(cluster: Cluster, name: str, request: Request[Count]) -> Count:
    """Send a request and return the reply. Raises `NotInTime` if no reply comes within `WITHIN` seconds.

    On a slow machine, the limit is longer.
    """
    task = cluster.spawn(cluster.call(name, request, timeout=None))
    if not await cluster.finishes(task, WITHIN * cluster.patience):
        task.cancel()
        raise NotInTime(f"{type(request).__name__} by {name} was not answered within {WITHIN * cluster.patience:g} s")
    return task.result()


async def increments(cluster: Cluster, clerk: str, times: int) -> list[Count]:
    """Let a clerk increment the counter this many times, and return its answers."""
    return [await increment(cluster, clerk) for _ in range(times)]


async def side_by_side(cluster: Cluster, clerks: list[str], times: int, hint: str) -> None:
    """Let clerks add at the same time. Check that each increment counts once, and returns the new value."""
    told = await cluster.gather(*(increments(cluster, clerk, times) for clerk in clerks))
    total = len(clerks) * times
    await check_count(cluster, clerks[0], f"GetCount by {clerks[0]}, after {total} increments,", total, hint)
    for clerk, answers in zip(clerks, told, strict=True):
        rising = sorted(reply.value for reply in answers)
        check_values(f"the increments by {clerk}", answers, rising, "a counter never goes back")
    every = sorted((reply for answers in told for reply in answers), key=lambda reply: reply.value)
    for one, other in pairwise(every):
        if one.value == other.value:
            with about(answers=[other, one]):
                raise AssertionError(f"two increments both returned {one.value}: each must return a different value")
    check_values("all increments together", every, list(range(1, total + 1)))


@graded(part="1", points=10, within=20.0)
async def test_the_server_answers(cluster: Cluster) -> None:
    """The server answers GetCount."""
    await start(cluster)
    await check_count(cluster, "counter", "GetCount by the server", 0, "nobody has added anything yet")


@graded(part="2", points=10, within=20.0)
async def test_a_clerk_asks_the_server(cluster: Cluster) -> None:
    """A clerk asks the server."""
    await start(cluster, "ck")
    cluster.tap("counter")
    await check_count(cluster, "ck", "GetCount by ck", 0, "nobody has added anything yet")
    assert cluster.calls("counter"), "expected the clerk to call the server: it cannot know the answer by itself"


@graded(part="3", points=20, within=20.0)
async def test_an_increment_counts(cluster: Cluster) -> None:
    """An increment counts."""
    await start(cluster, "ck")
    check_values("five increments by ck", await increments(cluster, "ck", 5), [1, 2, 3, 4, 5])
    await check_count(cluster, "ck", "GetCount by ck", 5)
    await check_count(cluster, "counter", "GetCount by the server", 5, "ck has made five increments")


@graded(part="4", points=15, within=30.0)
async def test_clerks_add_side_by_side(cluster: Cluster) -> None:
    """Clerks add side by side."""
    clerks = ["ck-1", "ck-2", "ck-3", "ck-4"]
    await start(cluster, *clerks)
    await side_by_side(cluster, clerks, 10, "an increment is missing, or counted twice")


@graded(part="5", points=20, within=30.0)
async def test_a_clerk_tries_again(cluster: Cluster) -> None:
    """A clerk tries again until it reaches the server."""
    await start(cluster, "ck")
    cluster.cut("ck", "counter")
    task = cluster.spawn(increment(cluster, "ck"))
    if await cluster.finishes(task, A_WHILE):
        reply = task.result()
        with about(answers=[reply]):
            raise AssertionError(f"ck answered Increment with {reply.value}, although it could not reach the server")
    cluster.join("ck", "counter")
    reply = await task
    with about(answers=[reply]):
        expect_equal("Increment by ck", reply.value, 1, "the server could not be reached before")


@graded(part="6", points=15, within=60.0)
async def test_a_lost_reply_counts_once(cluster: Cluster) -> None:
    """An increment whose reply was lost counts once."""
    clerks = ["ck-1", "ck-2", "ck-3"]
    await start(cluster, *clerks)
    cluster.tap("counter", LOSING_REPLIES)
    hint = "half of the replies were lost, and a request that comes again must not be counted again"
    await side_by_side(cluster, clerks, 10, hint)


@graded(part="7", points=10, within=60.0)
async def test_a_late_copy_counts_once(cluster: Cluster) -> None:
    """A copy of a request that comes late counts once."""
    clerks = ["ck-1", "ck-2"]
    await start(cluster, *clerks)
    cluster.tap("counter", COPYING)
    hint = "the network made copies, and a copy may come after the client's next request"
    await side_by_side(cluster, clerks, 20, hint)
    await cluster.sleep(0.2)
    await check_count(cluster, "ck-1", "GetCount by ck-1, a moment later,", 40, hint)
