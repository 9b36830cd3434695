"""In the tests of the primary/backup service, a view server may only report the view, and cannot protect a server."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from common.protocol import Value, View
from common.wire import encode
from labs.cluster import Cluster, ForbiddenReply
from labs.services.pbservice import Service, crash_and_restart
from labs.services.views import Views
from labs.simulation.one_run import run

FIRST = View(2, "pb-1", "pb-2")


def simulate(test: Callable[[Cluster, Service], Awaitable[None]], seed: int = 1) -> None:
    """Run a test on the reference solution with three servers."""

    async def started(cluster: Cluster) -> None:
        await test(cluster, await Service.start(cluster, 3))

    outcome = run(started, "lab1_pbservice", seed)
    assert outcome.status == "passed", f"seed {seed}: {outcome.message}"


@pytest.mark.parametrize(
    ("error", "reply", "message"),
    [
        (None, Value("data"), "not a view"),
        (None, [2, "pb-1", "pb-2", "data"], "not a view"),
        ("data", FIRST, "refused a request of pb-1: data"),
        (None, View(3, "pb-1", "data"), "no server has this name"),
        (None, View(123456789, "pb-1", "pb-2"), "grow by one"),
        (None, View(2, "pb-2", "pb-1"), "needs a new number"),
        (None, View(1, "pb-1", ""), "never go back"),
    ],
)
def test_a_reply_must_be_the_current_view(error: str | None, reply: object, message: str) -> None:
    async def test(cluster: Cluster, _: Service) -> None:
        views = Views(cluster)
        views.check_reply("pb-1", None, encode(FIRST))
        with pytest.raises(ForbiddenReply, match=message):
            views.check_reply("pb-1", error, encode(reply))

    simulate(test)


def test_the_view_server_can_call_nobody() -> None:
    async def test(cluster: Cluster, _: Service) -> None:
        cluster.heal()
        assert [name for name in cluster.names if cluster.link("vs", name).up] == ["vs"]

    simulate(test)


@pytest.mark.parametrize(
    "kill", [Service.kill_any_primary, lambda service: crash_and_restart(service, asyncio.Event())], ids=["one", "many"]
)
def test_the_first_primary_dies_even_if_the_views_do_not_name_it(kill: Callable[[Service], Awaitable[None]]) -> None:
    async def test(cluster: Cluster, service: Service) -> None:
        cluster.cut("pb-1", "vs")
        await service.until_view("pb-2", "pb-3")
        cluster.heal()
        await service.settle()
        await kill(service)
        assert "pb-1" in cluster.restarted

    for seed in range(20):
        simulate(test, seed)
