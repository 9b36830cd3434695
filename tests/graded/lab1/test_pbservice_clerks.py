"""The primary/backup key/value service: a clerk keeps trying until it has found the primary.

The starting state is the same as in `test_pbservice.py`.
"""

import math
from collections.abc import Sequence

from pbservice_helpers import MOST_CALLS, VIEW_WITHIN, Service, acknowledges, count_calls, expect_pauses, expect_value
from pbservice_traps import lose_if

from common.protocol import DEAD_PINGS, PING_INTERVAL, View
from labs.testing import Clerk, Cluster, Faults, about, catches, graded

SUITE = "pbservice"


@graded(part="B+", points=0.5, within=60.0, rules="B6")
async def test_clerk_keeps_trying(cluster: Cluster) -> None:
    """A clerk retries until it gets an answer.

    The clerk sends a request before there is any server. Later it cannot reach the primary for five seconds, and after
    the first of them not the view service either. Looks for: a clerk that gives up; a clerk that retries without a
    pause, because the view has no primary or because a call has failed.
    """
    service = Service(cluster)
    await service.start_view_server()
    ck = await service.clerk("ck-1")
    cluster.tap("vs")
    put = cluster.spawn(ck.put("a", "1"))
    await expect_pauses(cluster, [("ck-1", "vs")], "while there was no primary")
    await service.add_server()
    await service.finish(put, 'Put("a", "1") by ck-1, which was sent before there was a server,')
    links = [("ck-1", "pb-1"), ("ck-1", "vs")]
    cluster.tap("pb-1", Faults(request_lost=1.0), sources=["ck-1"])
    get = cluster.spawn(ck.get("a"))
    await expect_pauses(cluster, links, "while it could not reach the primary")
    cluster.tap("vs", Faults(request_lost=1.0), sources=["ck-1"])
    await expect_pauses(cluster, links, "while it could reach no server")
    service.corner(ck)
    await service.unanswered(get, 'Get("a") by ck-1', "the clerk could not reach the primary", 3.0)
    cluster.untap("pb-1")
    cluster.untap("vs")
    cluster.heal()
    value = await service.finish(get, 'Get("a") by ck-1, which had been cut off for 5 s,')
    expect_value(ck, "a", value, "1")


async def replace_primary_and_tell_it(service: Service) -> None:
    """Let pb-2 become primary without a backup. pb-1 hears of that, and is then cut off from the view service.

    It would become backup as soon as it pings. So the view stays unacknowledged until pb-1 seems dead again.
    """
    cluster = service.cluster
    view = View((await service.view()).viewnum + 1, "pb-2", "")
    cluster.tap("vs")
    acknowledgements = lose_if(cluster, lambda message: acknowledges(message, view))
    cluster.cut("pb-1", "vs")
    await service.until_view("pb-2", "")
    cluster.join("pb-1", "vs")
    await cluster.until_sent("pb-1", "vs", 2, VIEW_WITHIN)  # the reply to the first Ping has the new view
    cluster.cut("pb-1", "vs")
    await cluster.sleep((DEAD_PINGS + 2) * PING_INTERVAL)
    acknowledgements.close()


@graded(part="B+", points=0.5, within=60.0, rules="B6 B1")
async def test_clerk_finds_new_primary(cluster: Cluster) -> None:
    """A clerk finds the new primary, whether the old one refuses or cannot be reached.

    Three clerks know pb-1, which is then replaced and hears of that. The first clerk cannot reach pb-1 any more, and
    sends a Put. The other two can, and send a Get and a Put. The test reads only values that were written after the
    change.
    """
    service = await Service.start(cluster, 2)
    ck, reader, writer = [await service.clerk(f"ck-{number}") for number in (1, 2, 3)]
    for each in (ck, reader, writer):
        await service.get(each, "a")  # the clerk learns which server is primary
    await replace_primary_and_tell_it(service)
    cluster.cut(ck.name, "pb-1")
    with catches(hang="a clerk that does not ask the view service again after a failed call."):
        await service.put(ck, "a", "1")
    with catches(
        hang="a clerk that does not ask the view service again after a refusal.",
        lost="a server that answers clerks even when it is not primary.",
    ):
        hint = "that Put was answered after pb-1 had heard that it is no longer primary"
        await service.check(reader, "a", "1", hint)
        await service.put(writer, "a", "2")
        await service.check(ck, "a", "2", hint)


async def expect_steady_retries(cluster: Cluster, ck: Clerk, names: Sequence[str]) -> None:
    """Watch ck-1 for twelve seconds while its requests to these servers are lost. It must keep trying, with pauses."""
    for second in range(0, 12, 3):
        rate = max(await count_calls(cluster, 3.0, *(("ck-1", name) for name in names)))
        if rate == 0.0:
            with about(asked=ck.name, key="k"):
                raise AssertionError(f"ck-1 sent no request between {second} and {second + 3} s after it was cut off")
        if rate > MOST_CALLS:
            with about(servers=[ck.name]):
                raise AssertionError(
                    f"ck-1 called one server {math.ceil(rate)} times a second while it was cut off, "
                    f"expected {MOST_CALLS} at most: it has to pause before it tries again"
                )


@graded(part="B+", points=0.5, within=90.0, rules="B6 B12", long=True)
async def test_long_outage(cluster: Cluster) -> None:
    """A clerk keeps retrying, neither too often nor too rarely.

    First the primary hangs, and the backup takes over. Then everything that the clerk sends is lost for more than ten
    seconds. The clerk should retry every second, and must do so at least every three seconds. Its last GetView gets no
    reply at all. Looks for: a clerk that waits half a minute for the primary or the view service; a clerk that retries
    without a pause, or with pauses that keep doubling.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    await service.put(ck, "k", "1")
    cluster.pause("pb-1")
    # The view changes after half a second, and the clerk must ask again within three seconds.
    await service.finish(cluster.spawn(ck.put("k", "2")), 'Put("k", …) by ck-1, whose primary hangs,', 4.5)
    await cluster.kill("pb-1")
    names = ("vs", "pb-1", "pb-2")
    for name in names:
        cluster.tap(name, Faults(request_lost=1.0), sources=["ck-1"])
    get = cluster.spawn(ck.get("k"))
    await expect_steady_retries(cluster, ck, names)
    cluster.untap("vs")
    unanswered = cluster.trap("ck-1", "vs")
    await unanswered.next(3.0)
    unanswered.close()
    for name in service.servers:
        cluster.untap(name)
    expect_value(ck, "k", await service.finish(get, 'Get("k") by ck-1, which had been cut off,'), "2")
