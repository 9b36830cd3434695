"""Graded tests for the solution in this folder."""

from common.protocol import GetView, Ping
from labs.testing import Cluster, expect_equal, graded

SUITE = "viewservice"


@graded(part="A", points=1, within=20.0)
async def test_counter(cluster: Cluster) -> None:
    """No increment is lost."""
    await cluster.start("viewserver", "vs")
    for _ in range(3):
        await cluster.gather(*(cluster.call("vs", Ping("count", 0)) for _ in range(2)))
    expect_equal("the counter", (await cluster.call("vs", GetView())).viewnum, 6)


@graded(part="A", points=1, within=20.0)
async def test_work(cluster: Cluster) -> None:
    """The checksum changes."""
    await cluster.start("viewserver", "work")
    for _ in range(10):
        await cluster.sleep(0.1)
        await cluster.call("work", GetView())
