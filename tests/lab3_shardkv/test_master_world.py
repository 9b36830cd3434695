"""Test details of the shard masters that the graded tests cannot check: local reads, refusals, and the log."""

from typing import Any

import pytest

from common.host import CallFailed, CallRefused
from common.protocol import NOBODY, Config, Join, Leave, Move, Query
from common.wire import Request
from lab3_shardkv.shardmaster.clerk import Clerk, News
from lab3_shardkv.shardmaster.messages import Execute, Found, GetConfig, Op, Unknown
from lab3_shardkv.shardmaster.server import ShardMaster
from labs.cluster import Cluster
from tests.scripted_host import ScriptedHost

pytestmark = [pytest.mark.anyio, pytest.mark.simulated("lab3_shardkv")]

MASTERS = ["sm-0", "sm-1", "sm-2"]
NOTHING = Config(0, [NOBODY] * 10, {})


async def start(cluster: Cluster) -> None:
    """Start three masters, and the clerk `mck` that knows all of them."""
    for name in MASTERS:
        await cluster.start("shardmaster", name, servers=MASTERS)
    await cluster.start("masterclerk", "mck", servers=MASTERS)


@pytest.mark.parametrize(
    ("request_", "why"),
    [
        (Join(0, ["a"]), "Group 0 cannot join. Groups are numbered from 1."),
        (Join(-5, ["a"]), "Group -5 cannot join. Groups are numbered from 1."),
        (Join(1, []), "Group 1 cannot join with .*. Name at least one server, and none twice."),
        (Join(1, ["a", "b", "a"]), "Group 1 cannot join with .*. Name at least one server, and none twice."),
        (Query(-2), "There is no configuration -2. Use -1 for the newest."),
    ],
)
async def test_the_clerk_refuses_invalid_requests(cluster: Cluster, request_: Request[Any], why: str) -> None:
    await start(cluster)
    with pytest.raises(CallRefused, match=why):
        await cluster.call("mck", request_)
    assert await cluster.call("mck", Query(-1)) == NOTHING


async def test_a_master_returns_known_configurations_without_asking_the_others(cluster: Cluster) -> None:
    await start(cluster)
    await cluster.call("mck", Join(1, ["a"]))
    for name in MASTERS:
        await until_newest(cluster, name, 1)
    cluster.partition(["sm-0"], ["sm-1", "sm-2"])
    cluster.partition(["sm-0"], ["mck"])
    await cluster.call("mck", Join(2, ["b"]))
    first = Found(Config(1, [1] * 10, {1: ["a"]}))
    assert await cluster.call("sm-0", GetConfig(0)) == Found(NOTHING)
    assert await cluster.call("sm-0", GetConfig(1)) == await cluster.call("sm-0", GetConfig(-1)) == first
    for num in (2, 1000, -2):
        assert await cluster.call("sm-0", GetConfig(num)) == Unknown(newest=1)
    cluster.heal()
    await until_newest(cluster, "sm-0", 2)


async def until_newest(cluster: Cluster, name: str, num: int) -> None:
    """Wait until this configuration is the newest that a master has."""

    async def has_it() -> bool:
        reply = await cluster.call(name, GetConfig(-1))
        return isinstance(reply, Found) and reply.config.num == num

    await cluster.until(has_it, 5.0, f"{name} to have configuration {num}")


async def test_a_clerk_sends_its_requests_one_at_a_time(cluster: Cluster) -> None:
    await start(cluster)
    requests = [Join(1, ["a"]), Join(2, ["b"]), Move(0, 2), Leave(1), Query(-1)]
    replies = await cluster.gather(*(cluster.call("mck", request) for request in requests))
    assert replies[-1] == Config(4, [2] * 10, {2: ["b"]})


# --- without a cluster -----------------------------------------------------------------------------------------------


async def test_a_repeated_request_is_submitted_to_paxos_only_once() -> None:
    master = ShardMaster(ScriptedHost("sm-0"), MASTERS)
    op = Op("join", client=7, seq=1, gid=1, servers=["a"])
    first = master.execute(Execute(op))
    assert [master.execute(Execute(op)) for _ in range(5)] == [first] * 5
    assert len(master.rsm._queue) == 1
    other = master.execute(Execute(Op("join", client=8, seq=1, gid=1, servers=["a"])))
    assert other is not first, "the same operation of another client needs its own reply"


async def test_a_clerk_repeats_a_request_with_the_same_number() -> None:
    asked: list[tuple[str, int]] = []

    def answer(address: str, request: Request[Any]) -> Any:
        assert isinstance(request, Execute)
        asked.append((address, request.op.seq))
        if len(asked) in (1, 2, 3, 4, 6):
            raise CallFailed("lost")
        return Found(NOTHING)

    clerk = Clerk(ScriptedHost("mck", answer), MASTERS)
    await clerk.leave(1)
    await clerk.query()
    first, second = [("sm-0", 1), ("sm-1", 1), ("sm-2", 1), ("sm-0", 1), ("sm-1", 1)], [("sm-1", 2), ("sm-2", 2)]
    assert asked == first + second


async def test_each_question_for_news_goes_to_another_master() -> None:
    asked: list[str] = []

    def answer(address: str, request: Request[Any]) -> Any:
        asked.append(address)
        if address == "sm-1":
            raise CallFailed("cut off")
        return Found(NOTHING) if address == "sm-2" else Unknown(newest=0)

    news = News(ScriptedHost("mck", answer), MASTERS)
    configs = [await news.get(5) for _ in range(6)]
    assert sorted(asked[:3]) == sorted(asked[3:]) == MASTERS
    assert [config is not None for config in configs] == [address == "sm-2" for address in asked]
