"""Test how a primary forwards writes, on a host whose calls the test answers."""

import asyncio
from random import Random
from typing import Any, cast

import pytest

from common.disk import Disk
from common.host import Host
from common.protocol import View
from lab1_pbservice.pbservice.messages import Forward, NotSynced, Transfer, Write
from lab1_pbservice.pbservice.server import PBServer


class BackupWithoutData:
    """A host that records the server's calls and answers them as the backup would."""

    name = "pb-1"
    lives = 0
    disk: Disk | None = None
    random = Random(1)

    def __init__(self) -> None:
        self.asked: list[tuple[str, Any]] = []
        self.server: PBServer | None = None
        self.news = View(2, "pb-2", "pb-3")

    def now(self) -> float:
        return asyncio.get_running_loop().time()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(0)

    def log(self, text: str) -> None:
        """Ignore the text."""

    async def call(self, address: str, request: Any, timeout: float = 0.0) -> Any:
        """Change the view, and then reply that the backup has no data."""
        self.asked.append((address, request))
        assert isinstance(request, Forward)
        assert self.server is not None
        self.server.replica.learn(1, self.news)
        return NotSynced(7)


@pytest.mark.anyio
@pytest.mark.parametrize("news", [View(2, "pb-2", "pb-3"), View(2, "pb-1", ""), View(2, "pb-3", "pb-1")])
async def test_no_data_is_sent_to_a_backup_after_the_view_has_changed(news: View) -> None:
    """This server deletes its data when the view changes. The next backup must not get this empty data."""
    host = BackupWithoutData()
    server = host.server = PBServer(cast(Host, host), "vs")
    server.replica.learn(0, View(1, "pb-1", "pb-2"))
    host.news = news
    assert not await server.forward([Write(7, 1, "k", "v", append=False)])
    assert [address for address, _ in host.asked] == ["pb-2"]
    assert not any(isinstance(request, Transfer) for _, request in host.asked)
