"""Test the links between processes. Each link is a file. It exists if and only if calls are possible."""

import asyncio

import pytest
from toy_lab.messages import Add, Numbers, Send

from common import links
from labs.cluster.faults import NONE
from labs.processes.process_cluster import ProcessCluster

pytestmark = [pytest.mark.slow, pytest.mark.anyio]

SERVERS = ["a", "b", "c"]


async def start(cluster: ProcessCluster) -> None:
    for name in SERVERS:
        await cluster.start("adder", name)


def existing_links(cluster: ProcessCluster) -> set[str]:
    """Return the links that exist as files, as "src dst"."""
    return {
        f"{file.parent.name} {file.name}"
        for file in cluster.net.glob("*/*")
        if links.NAME.fullmatch(file.parent.name) and links.NAME.fullmatch(file.name)
    }


async def can_call(cluster: ProcessCluster) -> set[str]:
    """Return the links on which a call succeeds, as "src dst"."""
    pairs = [(src, dst) for src in cluster.names for dst in cluster.names if cluster.running(src)]
    outcomes = await cluster.gather(*(cluster.call(src, Send(dst, [1])) for src, dst in pairs))
    return {f"{src} {dst}" for (src, dst), (outcome,) in zip(pairs, outcomes, strict=True) if outcome.isdigit()}


async def expect(cluster: ProcessCluster, *expected: str) -> None:
    """Check that these links exist as files and let calls through, and that no other links do."""
    assert existing_links(cluster) == set(expected)
    assert await can_call(cluster) == set(expected)


def all_links(but: str = "") -> list[str]:
    """Return every link except those in a comma-separated list."""
    return [link for src in SERVERS for dst in SERVERS if (link := f"{src} {dst}") not in but.split(",")]


async def test_every_server_has_a_link_to_every_server(cluster: ProcessCluster) -> None:
    await start(cluster)
    await expect(cluster, *all_links())


async def test_links_are_hard_links_to_the_servers_own_file(cluster: ProcessCluster) -> None:
    await start(cluster)
    assert (cluster.net / "a" / "b").samefile(cluster.net / "b" / "b")
    await cluster.kill("b")
    await cluster.restart("b")
    assert (cluster.net / "a" / "b").samefile(cluster.net / "b" / "b")


async def test_a_cut_is_one_way_until_it_is_joined(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.cut("a", "b")
    await expect(cluster, *all_links(but="a b"))
    cluster.join("a", "b")
    await expect(cluster, *all_links())


async def test_a_partition_leaves_links_within_its_groups(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.partition(["a", "b"], ["c"])
    await expect(cluster, "a a", "a b", "b a", "b b", "c c")
    cluster.partition(["a"], ["b", "c"])
    await expect(cluster, "a a", "b b", "b c", "c b", "c c")
    cluster.heal()
    await expect(cluster, *all_links())


async def test_a_deaf_server_receives_no_calls_but_can_call_others(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.deafen("b")
    await expect(cluster, *all_links(but="a b,b b,c b"))
    cluster.undeafen("b")
    await expect(cluster, *all_links())


async def test_one_link_to_a_deaf_server_can_be_joined(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.deafen("b")
    cluster.join("a", "b")
    await expect(cluster, *all_links(but="b b,c b"))


async def test_a_deaf_server_is_still_deaf_after_a_restart(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.deafen("b")
    await cluster.kill("b")
    await cluster.restart("b")
    await expect(cluster, *all_links(but="a b,b b,c b"))
    cluster.undeafen("b")
    await expect(cluster, *all_links())


async def test_the_harness_reaches_a_deaf_server(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.deafen("b")
    assert await cluster.call("b", Add(3)) == 3


async def test_no_link_leads_to_a_killed_server(cluster: ProcessCluster) -> None:
    """The link from c leads to a tap, which can hold requests until the server is back."""
    await start(cluster)
    cluster.cut("a", "b")
    cluster.tap("b", NONE, ["c"])
    await cluster.kill("b")
    assert existing_links(cluster) == set(all_links(but="a b,b b"))
    cluster.join("a", "b")
    assert existing_links(cluster) == set(all_links(but="a b,b b"))
    await cluster.restart("b")
    await expect(cluster, *all_links())


async def test_a_link_can_also_be_cut_with_rm(cluster: ProcessCluster) -> None:
    await start(cluster)
    (cluster.net / "a" / "b").unlink()
    await expect(cluster, *all_links(but="a b"))


async def test_a_call_that_began_before_the_cut_is_answered(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.hold("a", "b")
    sent = cluster.spawn(cluster.call("a", Send("b", [5])))
    await cluster.until(lambda: cluster.calls("b") == 1, 20.0, "the request at the tap")
    cluster.cut("a", "b")
    cluster.release("a", "b")
    assert await asyncio.wait_for(sent, 20.0) == ["5"]


async def test_tapped_links_are_cut_and_joined_like_others(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.tap("b")
    await expect(cluster, *all_links())
    assert not (cluster.net / "a" / "b").samefile(cluster.net / "b" / "b")
    cluster.partition(["a"], ["b", "c"])
    await expect(cluster, "a a", "b b", "b c", "c b", "c c")
    cluster.heal()
    cluster.untap("b")
    assert (cluster.net / "a" / "b").samefile(cluster.net / "b" / "b")
    await expect(cluster, *all_links())
    numbers = await cluster.call("b", Numbers())
    assert len(numbers) == 8
    assert cluster.calls("b") == 3
